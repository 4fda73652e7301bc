//! Compares two runs of an orchestration step by step, to find where the slow or failed one differs.

use longhaul_http_types::{ComparedStep, Difference, Step, StepKind, StepOutcome};
use longhaul_proto::sidecar::HistoryEvent;
use similar::{Algorithm, DiffOp, capture_diff_slices};

use crate::history::Delivery;
use crate::steps::calls::{self, Call};

/// Minimum difference between the durations of two steps, in milliseconds.
const SLOWER_MS: i64 = 100;

/// Returns the steps of both histories side by side. Each event has the delivery of the activity that it ends.
pub(crate) fn compare(
    left: impl Iterator<Item = (HistoryEvent, Delivery)>,
    right: impl Iterator<Item = (HistoryEvent, Delivery)>,
) -> Vec<ComparedStep> {
    let (left, right) = (steps(left), steps(right));
    let mut compared = Vec::with_capacity(left.len().max(right.len()));
    for operation in capture_diff_slices(Algorithm::Myers, &labels(&left), &labels(&right)) {
        match operation {
            DiffOp::Equal {
                old_index,
                new_index,
                len,
            } => {
                let pairs = left[old_index..].iter().zip(&right[new_index..]).take(len);
                compared.extend(pairs.map(|(left, right)| pair(Some(left), Some(right))));
            }
            _ => {
                let removed = left[operation.old_range()].iter();
                compared.extend(removed.map(|left| pair(Some(left), None)));
                let added = right[operation.new_range()].iter();
                compared.extend(added.map(|right| pair(None, Some(right))));
            }
        }
    }
    compared
}

/// Returns the attempts that are compared, in the order in which they were scheduled.
fn steps(events: impl Iterator<Item = (HistoryEvent, Delivery)>) -> Vec<Call> {
    let mut all = calls::read(events).all;
    all.retain(|it| {
        !matches!(
            it.kind,
            StepKind::Lock | StepKind::Suspension | StepKind::Rewind
        )
    });
    all
}

/// Returns the properties by which the steps of two instances are matched.
fn labels(steps: &[Call]) -> Vec<(StepKind, &str)> {
    steps.iter().map(|it| (it.kind, &*it.name)).collect()
}

/// Returns the position of the first step that explains why two runs end differently. Payloads differ in most runs, so
/// they do not count. Durations count only if both runs took the same steps with the same outcomes.
pub(crate) fn first_difference(steps: &[ComparedStep]) -> Option<u64> {
    use Difference::{Duration, OnlyLeft, OnlyRight, Outcome};
    let first = |wanted: &[Difference]| {
        let has_one = |step: &ComparedStep| step.difference.is_some_and(|it| wanted.contains(&it));
        steps.iter().position(has_one)
    };
    first(&[Outcome, OnlyLeft, OnlyRight])
        .or_else(|| first(&[Duration]))
        .map(|position| position as u64)
}

fn pair(left: Option<&Call>, right: Option<&Call>) -> ComparedStep {
    let difference = match (left, right) {
        (Some(left), Some(right)) => difference(left, right),
        (Some(_), None) => Some(Difference::OnlyLeft),
        _ => Some(Difference::OnlyRight),
    };
    let either = left.or(right).expect("one of them has the step");
    ComparedStep {
        kind: either.kind,
        name: either.name.clone(),
        left: left.map(step),
        right: right.map(step),
        difference,
    }
}

fn step(call: &Call) -> Step {
    let end = call.end.as_ref();
    Step {
        index: call.begin.index,
        task_id: call.id,
        scheduled_at: Some(call.begin.at),
        started_at: end.and_then(|it| it.delivery.started_at),
        redelivered: end.and_then(|it| it.delivery.redelivered),
        ended_at: end.map(|it| it.location.at),
        outcome: outcome(call),
        failure: call.error().map(|it| it.in_short()),
        instance_id: call.instance_id.clone(),
    }
}

fn outcome(call: &Call) -> StepOutcome {
    match call.end.as_ref().map(|it| &it.outcome) {
        Some(Ok(_)) => StepOutcome::Completed,
        Some(Err(_)) => StepOutcome::Failed,
        None => StepOutcome::Pending,
    }
}

/// Returns the most important difference between two steps with the same label.
fn difference(left: &Call, right: &Call) -> Option<Difference> {
    if outcome(left) != outcome(right) {
        return Some(Difference::Outcome);
    }
    let duration = |call: &Call| {
        Some(call.end.as_ref()?.location.at.milliseconds() - call.begin.at.milliseconds())
    };
    if let (Some(a), Some(b)) = (duration(left), duration(right)) {
        let (short, long) = (a.min(b), a.max(b));
        if long - short >= SLOWER_MS && long >= 2 * short {
            return Some(Difference::Duration);
        }
    }
    if left.input_hash != right.input_hash {
        return Some(Difference::Input);
    }
    let result = |call: &Call| call.end.as_ref()?.outcome.as_ref().ok().copied();
    (result(left) != result(right)).then_some(Difference::Result)
}

#[cfg(test)]
mod tests;
