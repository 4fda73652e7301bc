//! Compares two runs of an orchestration step by step, to find where the slow or failed one differs.

mod steps;

use longhaul_http_types::{ComparedStep, Difference, Time};
use longhaul_proto::sidecar::HistoryEvent;
use similar::{Algorithm, DiffOp, capture_diff_slices};

use crate::history::Delivery;
use steps::{Label, Taken, steps};

/// Minimum difference between the durations of two steps, in milliseconds.
const SLOWER_MS: i64 = 100;

/// Returns the steps of both histories side by side. Each event has the delivery of the activity that it ends.
pub(crate) fn compare(
    left: impl Iterator<Item = (HistoryEvent, Delivery)>,
    right: impl Iterator<Item = (HistoryEvent, Delivery)>,
) -> Vec<ComparedStep> {
    let (left, right) = (steps(left), steps(right));
    let labels =
        |steps: &[Taken]| -> Vec<Label> { steps.iter().map(|it| it.label.clone()).collect() };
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

fn pair(left: Option<&Taken>, right: Option<&Taken>) -> ComparedStep {
    let difference = match (left, right) {
        (Some(left), Some(right)) => difference(left, right),
        (Some(_), None) => Some(Difference::OnlyLeft),
        _ => Some(Difference::OnlyRight),
    };
    let label = left.or(right).map(|taken| taken.label.clone());
    let Label { kind, name } = label.expect("one of them has the step");
    ComparedStep {
        kind,
        name,
        left: left.map(|taken| taken.step.clone()),
        right: right.map(|taken| taken.step.clone()),
        difference,
    }
}

/// Returns the most important difference between two steps with the same label.
fn difference(left: &Taken, right: &Taken) -> Option<Difference> {
    if left.step.outcome != right.step.outcome {
        return Some(Difference::Outcome);
    }
    let duration = |taken: &Taken| -> Option<i64> {
        let begin: Time = taken.step.scheduled_at?;
        Some(taken.step.ended_at?.milliseconds() - begin.milliseconds())
    };
    if let (Some(a), Some(b)) = (duration(left), duration(right)) {
        let (short, long) = (a.min(b), a.max(b));
        if long - short >= SLOWER_MS && long >= 2 * short {
            return Some(Difference::Duration);
        }
    }
    if left.input != right.input {
        return Some(Difference::Input);
    }
    (left.result != right.result).then_some(Difference::Result)
}

#[cfg(test)]
mod tests;
