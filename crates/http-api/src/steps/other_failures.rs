//! Finds the failures in parallel branches of a failed instance. The instance's own error repeats only one of them.

use std::collections::{BTreeSet, VecDeque};

use longhaul_engine::cause::{Cause, CauseId, Kept};
use longhaul_engine::{InstanceKey, Status};
use longhaul_http_types::{FailedStep, RunStep, StepKind, StepState};
use longhaul_routing::{ReadError, Router};
use longhaul_types::InstanceId;

use super::Run;
use super::origin::{Origin, describe};

/// Maximum number of failures that are returned.
const FAILURES_MAX: usize = 20;
/// Maximum number of sub-orchestrations whose status is looked up, and of those whose history is read.
const LOOKUPS_MAX: usize = 200;
const HISTORIES_MAX: usize = 40;

/// A sub-orchestration that may have failed.
struct Child {
    id: InstanceId,
    /// Its step in the parent.
    step: FailedStep,
    /// Whether the parent shows the same name and error for an earlier one.
    is_repeat: bool,
}

/// The state of a search through a tree of instances.
#[derive(Default)]
struct Search {
    /// Children with new errors come first, so that a large fan-out with one error does not hide a rare one.
    children: VecDeque<Child>,
    child_errors: BTreeSet<(String, CauseId)>,
    errors: BTreeSet<(String, CauseId)>,
    found: Vec<FailedStep>,
}

/// Returns one failed step for each step name and error, except for those of the origin.
pub(crate) async fn find(
    router: &Router,
    root: &InstanceKey,
    origin: &Origin,
) -> Result<Vec<FailedStep>, ReadError> {
    if !origin.has_other_branches {
        return Ok(Vec::new());
    }
    let mut search = Search::default();
    search.errors.insert(error_of(&origin.step));
    if let Some(history) = router.client(root).outline(root).await? {
        search.add_run(&root.id, &Run::of(history.runs));
    }
    let (mut lookups, mut histories) = (0, 0);
    while let Some(mut child) = search.children.pop_front() {
        let key = InstanceKey::new(root.hub, child.id);
        let can_read = histories < HISTORIES_MAX;
        if lookups < LOOKUPS_MAX && (can_read || child.step.failure.is_none()) {
            lookups += 1;
            // The child may have been rewound, purged or replaced since, or may still be running.
            let view = router.client(&key).view(&key).await?.filter(|it| {
                let parent = it.parent.as_ref().map(InstanceId::as_str);
                it.status == Status::Failed && parent == Some(&*child.step.instance_id)
            });
            if let Some(view) = view {
                if can_read && let Some(history) = router.client(&key).outline(&key).await? {
                    histories += 1;
                    let run = Run::of(history.runs);
                    if run.failed_step.is_some() {
                        search.add_run(&key.id, &run);
                        continue;
                    }
                }
                if child.step.failure.is_none() {
                    let cause = view.failure.as_deref().and_then(Cause::of);
                    child.step.failure = cause.map(|it| it.in_short());
                    child.is_repeat = !search.child_errors.insert(error_of(&child.step));
                }
            }
        }
        if !child.is_repeat {
            search.add_failure(child.step);
        }
    }
    Ok(search.found)
}

impl Search {
    fn add_run(&mut self, instance: &InstanceId, run: &Run) {
        let Some(failed) = run.failed_step else {
            return;
        };
        let mut new = Vec::new();
        for step in [&run.steps[failed]]
            .into_iter()
            .chain(beside(&run.steps, failed))
        {
            let child = step.attempts.last().and_then(|it| it.instance_id.clone());
            let child = child.filter(|_| step.kind == StepKind::SubOrchestration);
            let step = describe(instance, step.clone());
            let Some(id) = child.map(InstanceId::trusted) else {
                self.add_failure(step);
                continue;
            };
            let is_repeat = step.failure.is_none() || !self.child_errors.insert(error_of(&step));
            let child = Child {
                id,
                step,
                is_repeat,
            };
            match is_repeat {
                true => self.children.push_back(child),
                false => new.push(child),
            }
        }
        for child in new.into_iter().rev() {
            self.children.push_front(child);
        }
    }

    fn add_failure(&mut self, step: FailedStep) {
        if self.found.len() < FAILURES_MAX && self.errors.insert(error_of(&step)) {
            self.found.push(step);
        }
    }
}

/// Identifies the error of a step, regardless of the IDs and numbers in its message.
fn error_of(step: &FailedStep) -> (String, CauseId) {
    let error = Cause::new("", step.failure.as_deref().unwrap_or_default());
    (step.name.clone(), error.pattern().id(Kept::NONE))
}

/// Returns the steps that ran at the same time as the one at `position` and have failed too, and the sub-orchestrations that
/// may have failed after their parent. A failure before or after that step was handled by the code, or was its consequence.
pub(super) fn beside(steps: &[RunStep], position: usize) -> impl Iterator<Item = &RunStep> {
    let end = |step: &RunStep| {
        let result = step.attempts.last().and_then(|it| it.result_index);
        result.unwrap_or(u64::MAX)
    };
    let failed = &steps[position];
    steps.iter().filter(move |step| {
        let may_have_failed = step.state == StepState::Failed
            || (step.state, step.kind) == (StepState::Abandoned, StepKind::SubOrchestration);
        let overlaps = step.index < end(failed) && failed.index < end(step);
        may_have_failed && overlaps && step.index != failed.index
    })
}
