//! Finds the actions that error handling may have undone, and the rewind that repeats them.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;

use super::actions::{Entry, WorkKind, entries};
use super::advice::{Advice, advise};
use super::plan::{Before, Repeat, RewindPlan};
use super::steps::Step;
use crate::rewind::{FromStep, Subject};

/// Actions that followed a failure, and may have undone earlier ones whose results a rewind keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compensation {
    /// The step that has failed.
    pub failed: Step,
    /// The actions after its failure.
    pub later: Vec<Repeat>,
    /// The actions that they may have undone.
    pub undoable: Undoable,
}

impl Compensation {
    /// Returns the one that the plain rewind with this `plan` ignores, because it runs the failed step again and not the earlier ones.
    #[must_use]
    pub fn ignored_by(subject: &Subject, plan: &RewindPlan) -> Option<Self> {
        let advice = advise(subject)?;
        // The failure stays in the history, so the code does not get past it.
        if matches!(advice, Advice::FromCall { .. }) {
            return None;
        }
        Self::of(subject, advice).filter(|it| !it.undoable.kept_by(plan).is_empty())
    }

    /// Returns the one with which a failed instance has reacted to the failure of a child. A rewind of the child ignores it.
    #[must_use]
    pub fn for_child(parent: &Subject) -> Option<Self> {
        let found = Self::of(parent, advise(parent)?);
        found.filter(|it| it.failed.kind == WorkKind::Child && !it.undoable.is_empty())
    }

    fn of(subject: &Subject, advice: Advice) -> Option<Self> {
        match advice {
            Advice::Rewind | Advice::FixCode => None,
            Advice::RewindUnlessUndone { failed, later }
            | Advice::RewindOrFromCall { failed, later }
            | Advice::FromCall { failed, later, .. } => Some(Self {
                undoable: Undoable::before(&subject.events, later.first()?.index),
                failed,
                later,
            }),
        }
    }
}

/// The actions that had taken effect when the error handling began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Undoable {
    /// The earliest step from which a rewind repeats some of them.
    pub first: Option<FromStep>,
    /// Whether some of them precede that step, so that only a restart repeats all. No rewind starts at a signal or sent event, or at
    /// several parallel entity calls.
    pub needs_restart: bool,
    /// Their names, in the order of the history.
    names: Vec<Arc<str>>,
    /// Index of the first action of the error handling.
    end: usize,
}

impl Undoable {
    /// Finds those that precede the index `end`.
    #[must_use]
    pub fn before(events: &[Bytes], end: usize) -> Self {
        let mut entries = entries(events);
        entries.retain(|it| it.index < end);
        let has_effect = |it: &&Entry| match it.action.kind {
            WorkKind::Signal | WorkKind::SentEvent => true,
            WorkKind::Activity | WorkKind::Child | WorkKind::EntityCall => {
                it.end.is_none_or(|end| !end.has_failed)
            }
        };
        let done = Vec::from_iter(entries.iter().filter(has_effect).map(|it| it.index));
        let start = match &entries[..] {
            [call, next, ..]
                if call.action.kind == WorkKind::EntityCall
                    && call.end.is_some_and(|it| it.index < next.index) =>
            {
                Some(call)
            }
            all => all
                .iter()
                .find(|it| matches!(it.action.kind, WorkKind::Activity | WorkKind::Child)),
        };
        let start = start.filter(|it| done.last().is_some_and(|last| it.index <= *last));
        Self {
            first: start.map(|it| FromStep {
                // Without a number, the steps that ran in parallel with it run again, too.
                call: (it.action.kind == WorkKind::EntityCall).then_some(NonZeroU32::MIN),
                ..FromStep::first(&*it.action.name)
            }),
            needs_restart: done
                .first()
                .is_some_and(|first| start.is_none_or(|it| *first < it.index)),
            names: entries
                .iter()
                .filter(has_effect)
                .map(|it| it.action.name.clone())
                .collect(),
            end,
        }
    }

    /// Returns whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns the names of those that a rewind does not repeat, and so takes to be still in effect.
    #[must_use]
    pub fn kept_by(&self, plan: &RewindPlan) -> Vec<&str> {
        let repeats = plan
            .repeats
            .iter()
            .filter(|it| it.index < self.end && it.before != Before::Failed);
        let children = plan
            .children
            .iter()
            .filter(|it| it.index < self.end && it.failure.is_none());
        let mut repeated = BTreeMap::<&str, usize>::new();
        for name in repeats
            .map(|it| &it.name)
            .chain(children.map(|it| &it.name))
        {
            *repeated.entry(name).or_default() += 1;
        }
        let is_kept = |name: &&str| match repeated.get_mut(*name) {
            Some(count @ 1..) => {
                *count -= 1;
                false
            }
            _ => true,
        };
        self.names.iter().map(|it| &**it).filter(is_kept).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::failures::tests::history;
    use super::*;

    #[test]
    fn a_restart_is_needed_for_actions_at_which_no_rewind_can_start() {
        for (words, first, needs_restart) in [
            (
                "| start other:1 | done:1 run:2 | failed:2",
                Some("Other"),
                false,
            ),
            (
                "| start run:1 other:2 | done:2 | failed:1",
                Some("Work"),
                false,
            ),
            (
                "| start signal:1 other:2 | done:2 run:3 | failed:3",
                Some("Other"),
                true,
            ),
            ("| start signal:1 run:2 | failed:2", None, true),
            (
                "| start call:1 call:2 | called:1 called:2 run:3 | failed:3",
                None,
                true,
            ),
            (
                "| start call:1 | called:1 run:2 | failed:2",
                Some("get"),
                false,
            ),
            ("| start run:1 | failed:1", None, false),
        ] {
            let events = history(words);
            let undoable = Undoable::before(&events, events.len());
            assert_eq!(
                (
                    undoable.first.as_ref().map(|it| &*it.name),
                    undoable.needs_restart
                ),
                (first, needs_restart),
                "{words}"
            );
        }
    }
}
