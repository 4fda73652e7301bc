//! Numbers the calls in a history, so that a rewind can start from one of them.
//!
//! Commands in the log name steps by these numbers, so other rules need a [`longhaul_types::Feature`].

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;

use super::actions::{End, Entry, WorkKind, entries};
use super::failures;
use crate::cause::Cause;
use crate::history::read::failure_of;
use crate::rewind::FromStep;

/// A call of an activity, a child or an entity, with all its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The kind of the call.
    pub kind: WorkKind,
    /// Name of the activity, orchestration or operation.
    pub name: Arc<str>,
    /// Its number among the steps with this name, in the order of the history.
    pub call: NonZeroU32,
    /// Indexes in the history of the events that began its attempts; never empty.
    pub attempts: Vec<usize>,
    /// The outcome of its last attempt.
    pub outcome: StepOutcome,
    /// The innermost error of its last attempt.
    pub failure: Option<Cause>,
    pub(super) end: Option<End>,
}

/// The outcome of a step according to the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// It has succeeded.
    Succeeded,
    /// It has failed.
    Failed,
    /// It has no result.
    Open,
}

impl Step {
    /// Returns the option that rewinds from this call.
    #[must_use]
    pub fn as_start(&self) -> FromStep {
        FromStep {
            call: Some(self.call),
            ..FromStep::first(&*self.name)
        }
    }

    pub(super) fn last_attempt(&self) -> usize {
        *self.attempts.last().expect("a step has an attempt")
    }
}

/// Returns the steps of a history, in order.
#[must_use]
pub fn steps(events: &[Bytes]) -> Vec<Step> {
    of_entries(events, &entries(events))
}

pub(super) fn of_entries(events: &[Bytes], entries: &[Entry]) -> Vec<Step> {
    let retries = failures::retries(events);
    let mut steps: Vec<Step> = Vec::new();
    let mut calls = BTreeMap::<&str, NonZeroU32>::new();
    // The step that each result belongs to, by the index of the result.
    let mut by_end = BTreeMap::new();
    for entry in entries {
        let Entry { action, end, .. } = entry;
        if matches!(action.kind, WorkKind::Signal | WorkKind::SentEvent) {
            continue;
        }
        let retried = retries.get(&entry.index).and_then(|it| by_end.get(it));
        let step_index = retried.copied().unwrap_or_else(|| {
            let call = calls.entry(&action.name);
            let call = call.and_modify(|it| *it = it.saturating_add(1));
            steps.push(Step {
                kind: action.kind,
                name: action.name.clone(),
                call: *call.or_insert(NonZeroU32::MIN),
                attempts: Vec::new(),
                outcome: StepOutcome::Open,
                failure: None,
                end: None,
            });
            steps.len() - 1
        });
        let step = &mut steps[step_index];
        step.attempts.push(entry.index);
        step.end = *end;
        (step.outcome, step.failure) = match end {
            None => (StepOutcome::Open, None),
            Some(end) if end.has_failed => {
                by_end.insert(end.index, step_index);
                let failure = failure_of(&events[end.index]);
                (StepOutcome::Failed, failure.and_then(|it| Cause::of(&it)))
            }
            Some(_) => (StepOutcome::Succeeded, None),
        };
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::super::failures::tests::history;
    use super::*;

    #[test]
    fn calls_are_numbered_by_name_and_retries_count_once() {
        let events = history(
            "| start run:1:a | done:1 other:2 run:3:b | done:2 failed:3 delay:4 | fired:4 run:5:b | done:5 signal:6 call:7 run:8:c \
             | failed:8 end:9",
        );
        let steps = steps(&events);
        let found = steps.iter();
        let found = found.map(|it| (&*it.name, it.call.get(), it.attempts.len(), it.outcome));
        let expected = [
            ("Work", 1, 1, StepOutcome::Succeeded),
            ("Other", 1, 1, StepOutcome::Succeeded),
            ("Work", 2, 2, StepOutcome::Succeeded),
            ("get", 1, 1, StepOutcome::Open),
            ("Work", 3, 1, StepOutcome::Failed),
        ];
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}
