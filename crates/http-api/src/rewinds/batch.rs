//! Combines the plans of a sample of a batch job's instances.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_http_types::{
    BatchRewindWarning, BatchRewinds, BatchRewoundStep, ErrorCode, LateEvents, Phrase, RewindPlan,
    RewindWarning, RewoundKind, RewoundOutcome,
};

use super::Wanted;
use super::warnings::warning;
use crate::api_error::ApiError;
use crate::state::ApiState;

/// Maximum number of instances whose plans are read.
const CHECKED_MAX: usize = 100;
/// No further plans are read after this time.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Number of plans that are read concurrently. Each one holds a history in memory.
const AT_ONCE: usize = 4;
/// Maximum number of step names.
const STEPS_MAX: usize = 50;

/// Chooses the instances to check. Orchestration names take turns, so that a frequent one hides no other.
pub(crate) fn sample<'a>(eligible: impl Iterator<Item = &'a InstanceView>) -> Vec<InstanceKey> {
    let mut seen = BTreeMap::<&str, usize>::new();
    let mut ranked = Vec::from_iter(eligible.map(|view| {
        let rank = seen
            .entry(&view.name)
            .and_modify(|it| *it += 1)
            .or_default();
        (*rank, view)
    }));
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked
        .into_iter()
        .take(CHECKED_MAX)
        .map(|(_, view)| view.key.clone())
        .collect()
}

/// Returns the combined plans of a [`sample`].
pub(crate) async fn preview(
    api: &ApiState,
    hub: &str,
    wanted: &Wanted,
    sample: Vec<InstanceKey>,
) -> Result<BatchRewinds, ApiError> {
    let _permit = api.budget().take().await?;
    let plans = sample.into_iter().map(|key| async move {
        let plan = super::plan(api, (hub, &key), wanted).await;
        (key, plan)
    });
    let plans = futures::stream::iter(Vec::from_iter(plans)).buffered(AT_ONCE);
    let mut plans = std::pin::pin!(plans.take_until(tokio::time::sleep(TIMEOUT)));
    let mut combined = Combined::default();
    while let Some((key, plan)) = plans.next().await {
        combined.add(key.id.as_str(), plan);
    }
    Ok(combined.finish())
}

#[derive(Default)]
pub(super) struct Combined {
    rewinds: BatchRewinds,
    /// The number of steps, and of those that had succeeded.
    steps: BTreeMap<(RewoundKind, String), (u64, u64)>,
}

impl Combined {
    pub(super) fn add(&mut self, id: &str, plan: Result<RewindPlan, ApiError>) {
        let plan = match plan {
            Ok(plan) => plan,
            Err(rejection)
                if matches!(
                    rejection.code(),
                    ErrorCode::FailedPrecondition | ErrorCode::InvalidArgument
                ) =>
            {
                self.rewinds.checked += 1;
                let why = rejection
                    .message()
                    .rsplit("\": ")
                    .next()
                    .unwrap_or_default();
                return self.skip(id, why);
            }
            // The instance does not count as checked.
            Err(_) => return,
        };
        self.rewinds.checked += 1;
        if self.rewinds.choices.is_empty() {
            self.rewinds
                .choices
                .extend(plan.choices.into_iter().filter(|it| it.instance_id == id));
        }
        if let Some(why) = &plan.rejection {
            return self.skip(id, why);
        }
        let activities = plan
            .activities
            .into_iter()
            .map(|it| (RewoundKind::Activity, it.name, it.outcome));
        let children = plan
            .sub_orchestrations
            .into_iter()
            .map(|it| (RewoundKind::SubOrchestration, it.name, None));
        let messages = plan
            .messages
            .into_iter()
            .map(|it| (it.kind, it.name, Some(it.outcome)));
        for (kind, name, outcome) in activities.chain(children).chain(messages) {
            let (count, succeeded) = self.steps.entry((kind, name)).or_default();
            *count += 1;
            *succeeded += u64::from(outcome == Some(RewoundOutcome::Succeeded));
        }
        let events = [self.rewinds.late_events.take(), plan.late_events];
        self.rewinds.late_events = LateEvents::sum(events.into_iter().flatten());
        for warning in plan.warnings {
            self.warn(id, warning);
        }
    }

    fn skip(&mut self, id: &str, why: &str) {
        let text = Phrase::from("It will be skipped: ") + Phrase::quote(why);
        self.warn(id, warning("skipped", text));
    }

    fn warn(&mut self, id: &str, warning: RewindWarning) {
        let warnings = &mut self.rewinds.warnings;
        match warnings
            .iter_mut()
            .find(|it| it.warning.kind == warning.kind)
        {
            Some(known) => known.count += 1,
            None => warnings.push(BatchRewindWarning {
                count: 1,
                instance_id: id.to_owned(),
                warning,
            }),
        }
    }

    pub(super) fn finish(self) -> BatchRewinds {
        let steps = self
            .steps
            .into_iter()
            .map(|((kind, name), (count, succeeded))| BatchRewoundStep {
                kind,
                name,
                count,
                succeeded,
            });
        let mut steps = Vec::from_iter(steps);
        steps.sort_by_key(|it| std::cmp::Reverse((it.succeeded, it.count)));
        steps.truncate(STEPS_MAX);
        BatchRewinds {
            steps,
            ..self.rewinds
        }
    }
}
