//! Follows a failure down to the step in which it began.

use std::sync::Arc;

use longhaul_engine::code_mismatch::{CodeMismatch, MismatchKind};
use longhaul_engine::history::failure::mentions;
use longhaul_engine::{InstanceKey, Status};
use longhaul_http_types::{FailedStep, RunStep, StepKind};
use longhaul_proto::sidecar::TaskFailureDetails;
use longhaul_routing::{ReadError, Router};
use longhaul_types::{InstanceId, WorkKind};
use prost::Message;

use super::Run;
use super::attempts::Group;
use super::calls::Calls;
use super::other_failures::beside;

/// Maximum number of levels that are followed.
const DEPTH_MAX: usize = 25;

/// The error of Java's `allOf`, which repeats none of the errors of its tasks.
const COMPOSITE_FAILURE: &str = "CompositeTaskFailedException";

/// Length from which a message is not found in another one by chance.
const DISTINCT_BYTES_MIN: usize = 20;

/// The way from a failed instance to the step in which its failure began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The ids and names of the sub-orchestrations that have failed with it, the topmost first.
    pub(crate) descendants: Vec<(InstanceId, Arc<str>)>,
    pub(crate) step: FailedStep,
    /// Set if the step failed because the deployed code could not run it.
    pub(crate) mismatch: Option<MismatchKind>,
    /// Whether parallel branches may have failed too, at any level.
    pub(crate) has_other_branches: bool,
}

/// Finds the origin of an instance's failure; `None` if it has failed in its own code.
pub(crate) async fn find(router: &Router, root: &InstanceKey) -> Result<Option<Origin>, ReadError> {
    let (mut key, mut descendants, mut deepest) = (root.clone(), Vec::new(), None);
    let mut has_other_branches = false;
    while descendants.len() < DEPTH_MAX {
        let Some(history) = router.client(&key).outline(&key).await? else {
            break;
        };
        let Run {
            mut steps,
            failed_step,
            ..
        } = Run::of(history.runs);
        has_other_branches |= failed_step.is_some_and(|it| beside(&steps, it).next().is_some());
        let Some(step) = failed_step.map(|position| steps.swap_remove(position)) else {
            break;
        };
        let child = step
            .attempts
            .last()
            .and_then(|it| it.instance_id.as_deref());
        let child = child.filter(|_| step.kind == StepKind::SubOrchestration);
        let child = child.map(|id| InstanceKey::new(key.hub, InstanceId::trusted(id)));
        deepest = Some((code_mismatch(&step), describe(&key.id, step)));
        let Some(child) = child else {
            break;
        };
        // The child may have been rewound, purged or replaced since.
        let view = router.client(&child).view(&child).await?;
        let Some(view) =
            view.filter(|it| it.status == Status::Failed && it.parent.as_ref() == Some(&key.id))
        else {
            break;
        };
        descendants.push((child.id.clone(), view.name));
        key = child;
    }
    Ok(deepest.map(|(mismatch, step)| Origin {
        descendants,
        step,
        mismatch,
        has_other_branches,
    }))
}

/// Returns the kind of code mismatch that the error of a step's last attempt reports.
fn code_mismatch(step: &RunStep) -> Option<MismatchKind> {
    let last = step.attempts.last()?;
    let (error_type, message) = last.failure.as_deref()?.split_once(": ")?;
    let target = last.instance_id.as_deref().map(InstanceId::trusted);
    let (kind, name) = match step.kind {
        StepKind::Activity => (WorkKind::Activity, &*step.name),
        StepKind::SubOrchestration => (WorkKind::Orchestration, &*step.name),
        StepKind::Entity => (WorkKind::Entity, target.as_ref()?.entity_name()?),
        _ => return None,
    };
    CodeMismatch::kind_of_error(kind, name, error_type, message)
}

pub(super) fn describe(instance: &InstanceId, mut step: RunStep) -> FailedStep {
    let attempts = step.attempts.len() as u64;
    let last = step.attempts.pop();
    let (failure, worker) = last.map(|it| (it.failure, it.worker)).unwrap_or_default();
    FailedStep {
        instance_id: instance.as_str().to_owned(),
        index: step.index,
        number: step.number,
        kind: step.kind,
        name: step.name,
        display_name: step.display_name,
        input: step.input,
        attempts,
        failure,
        worker,
    }
}

/// Returns the position of the step whose error the failure of the instance repeats. Other errors were handled.
///
/// Several steps may have the same error. The SDKs' messages have the number or the name of the step; without these, it is the first.
pub(super) fn failed_step(calls: &Calls, groups: &[Group]) -> Option<usize> {
    let details = calls.failure.as_ref()?;
    let failure = details.encode_to_vec();
    let failed = groups.iter().enumerate().filter_map(|(position, group)| {
        let call = group.last(calls);
        Some((
            call.end.as_ref()?.location.index,
            position,
            call,
            call.error()?,
        ))
    });
    let mut failed = Vec::from_iter(failed);
    failed.sort_by_key(|(index, ..)| *index);
    let number = first_number(&details.error_message);
    let repeated = failed.iter().filter_map(|(_, position, call, cause)| {
        let text = [&cause.message, &cause.kind]
            .into_iter()
            .find(|it| !it.is_empty())?;
        if !mentions(&failure, text) {
            return None;
        }
        let evidence = if number.is_some() && number == call.id {
            Evidence::Number
        } else if details.error_message.contains(&format!("'{}'", call.name)) {
            Evidence::Name
        } else if cause.message.is_empty() || repeats(details, text) {
            Evidence::Error
        } else {
            return None;
        };
        Some((evidence, *position))
    });
    let last_of_many = || {
        let last = failed
            .last()
            .filter(|_| mentions(&failure, COMPOSITE_FAILURE));
        last.map(|(_, position, ..)| *position)
    };
    let best = repeated.min_by_key(|(evidence, _)| *evidence);
    best.map(|(_, position)| position).or_else(last_of_many)
}

/// The part of a step that a failure has besides its error, the strongest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    Number,
    Name,
    Error,
}

/// Returns the number after the first `#` of a message. Later ones are those of steps in sub-orchestrations.
fn first_number(message: &str) -> Option<i32> {
    let (_, rest) = message.split_once('#')?;
    rest.split(|it: char| !it.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// Returns whether a failure, or one inside it, has a message as its own or as a cause, and not as a part of other words.
fn repeats(failure: &TaskFailureDetails, message: &str) -> bool {
    let mut chain = std::iter::successors(Some(failure), |it| it.inner_failure.as_deref());
    let as_cause = format!(": {message}");
    message.len() >= DISTINCT_BYTES_MIN
        || chain.any(|it| it.error_message == message || it.error_message.contains(&as_cause))
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use longhaul_engine::history::{event, frame};
    use longhaul_engine::instance::Tags;
    use longhaul_types::Timestamp;

    use super::*;

    #[test]
    fn only_an_activity_that_is_itself_unknown_is_a_code_mismatch() {
        for (name, expected) in [
            ("Ship", Some(MismatchKind::NotRegistered)),
            ("Charge", None),
        ] {
            let error = event::failure_details(
                "ActivityTaskNotFound",
                "No activity task named 'Ship' was found.",
            );
            let (mut run, at) = (BytesMut::new(), Timestamp::EPOCH);
            frame(
                &mut run,
                &event::task_scheduled(1, at, name, None, None, None, &Tags::new()),
            );
            frame(&mut run, &event::task_failed(at, 1, &error));
            let steps = Run::of(vec![run.freeze()]).steps;
            assert_eq!(code_mismatch(&steps[0]), expected);
        }
    }
}
