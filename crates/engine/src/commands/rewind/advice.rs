//! Chooses the rewind that repairs a failed instance, and tells what a parent has made of its child's end.

use std::cmp::Reverse;

use longhaul_types::InstanceId;

use super::actions::{WorkKind, entries};
use super::failures;
use super::plan::{self, Repeat};
use super::steps::{self, Step, StepOutcome};
use crate::history::failure::mentions;
use crate::history::read::final_failure;
use crate::instance::Status;
use crate::rewind::{RewindOptions, Subject};

/// Maximum number of failures that are looked for in the final error.
const COMPARED_MAX: usize = 100;

/// The way to repair a failed instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// A plain rewind runs the failed steps again.
    Rewind,
    /// The same, but the turn that failed has started actions that the code did not await, such as signals. If they have undone earlier
    /// steps, the instance has to be rewound from the first of those.
    RewindUnlessUndone {
        /// The last step that has failed.
        failed: Step,
        /// The actions.
        later: Vec<Repeat>,
    },
    /// No step has failed, so the code has to be fixed before a plain rewind.
    FixCode,
    /// The code has handled the failure of a step, so a plain rewind does not run it again. The instance can be rewound from that
    /// call or, if the later steps have undone earlier ones, from the first of those.
    FromCall {
        /// The step.
        failed: Step,
        /// The actions after its failure, which may be compensations.
        later: Vec<Repeat>,
        /// Whether the final error names or quotes the failure. If it only follows it, [`Advice::FixCode`] may be right as well.
        is_cause: bool,
    },
    /// The final error names a step, but the history does not show whether the actions after its failure have reacted to it. If they
    /// are independent, a plain rewind is right. Otherwise the choices are those of [`Advice::FromCall`].
    RewindOrFromCall {
        /// The step.
        failed: Step,
        /// The actions after its failure.
        later: Vec<Repeat>,
    },
}

impl Advice {
    /// Returns the options of the first choice.
    #[must_use]
    pub fn options(&self) -> RewindOptions {
        match self {
            Self::FromCall { failed, .. } => failed.as_start().into(),
            Self::Rewind
            | Self::RewindUnlessUndone { .. }
            | Self::FixCode
            | Self::RewindOrFromCall { .. } => RewindOptions::default(),
        }
    }
}

/// Returns the advice for an instance; `None` unless it has failed.
#[must_use]
pub fn advise(subject: &Subject) -> Option<Advice> {
    if subject.status != Status::Failed {
        return None;
    }
    let events = &subject.events;
    let undone = failures::undone(events, None);
    let entries = entries(events);
    let steps = steps::of_entries(events, &entries);
    let end = |step: &Step| step.end.map(|it| it.index);
    let later = |step: &Step| -> Vec<Repeat> {
        let later = entries.iter().filter(|it| Some(it.index) > end(step));
        let later = plan::repeats(later, &steps).into_iter();
        later.map(|(_, repeat)| repeat).collect()
    };
    let from_call = |step: &Step, is_cause| Advice::FromCall {
        failed: step.clone(),
        later: later(step),
        is_cause,
    };
    let failed = steps.iter().filter(|it| it.outcome == StepOutcome::Failed);
    let is_removed = |step: &Step| end(step).is_some_and(|it| undone.indexes.contains(&it));
    Some(match failed.clone().find(|it| end(it) == undone.named) {
        Some(named) if !is_removed(named) => from_call(named, true),
        Some(named) if undone.is_doubtful => Advice::RewindOrFromCall {
            failed: named.clone(),
            later: later(named),
        },
        _ if !undone.indexes.is_empty() => {
            let is_in_last_turn = |it: &Repeat| undone.last_turn.binary_search(&it.index).is_ok();
            let last = failed.filter(|it| is_removed(it)).max_by_key(|it| end(it));
            let last = last.map(|step| {
                (
                    step,
                    Vec::from_iter(later(step).into_iter().filter(is_in_last_turn)),
                )
            });
            match last {
                Some((step, later)) if !later.is_empty() => Advice::RewindUnlessUndone {
                    failed: step.clone(),
                    later,
                },
                _ => Advice::Rewind,
            }
        }
        _ => {
            let error = events.last().and_then(|it| final_failure(it));
            let is_quoted = |step: &Step| {
                let cause = step.failure.as_ref().filter(|it| !it.message.is_empty());
                cause.is_some_and(|it| mentions(error.unwrap_or_default(), &it.message))
            };
            let mut failed: Vec<&Step> = failed.collect();
            failed.sort_by_key(|it| Reverse(end(it)));
            let quoted = failed.iter().take(COMPARED_MAX).find(|it| is_quoted(it));
            match (quoted, failed.first()) {
                (Some(quoted), _) => from_call(quoted, true),
                (None, Some(last)) => from_call(last, false),
                (None, None) => Advice::FixCode,
            }
        }
    })
}

/// The call of a child, as its parent's history describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParentCall {
    /// The parent's step.
    pub step: Step,
    /// The parent's reaction to the end of the child.
    pub state: ParentCallState,
}

/// The reaction of a parent to the end of its child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParentCallState {
    /// The parent is live, and has not processed the result yet.
    Awaited,
    /// The parent is live, and waits for a timer after the failure, as a retry policy does before it starts the child over.
    Retrying,
    /// The parent has seen the failure, and has continued or made another attempt.
    Handled,
    /// The parent has handled the failure, and has then failed because of another step.
    Recovered,
    /// The parent has failed, and its plain rewind reaches the child.
    Unhandled,
    /// The parent has the child's output.
    Succeeded,
    /// The parent has completed or was terminated without the result.
    Abandoned,
}

impl ParentCall {
    /// Returns whether the parent has the child's result or is about to get it, so that another result would not reach it.
    #[must_use]
    pub fn has_result(&self) -> bool {
        match self.state {
            ParentCallState::Abandoned => false,
            ParentCallState::Unhandled => self.step.outcome != StepOutcome::Open,
            ParentCallState::Awaited
            | ParentCallState::Retrying
            | ParentCallState::Handled
            | ParentCallState::Recovered
            | ParentCallState::Succeeded => true,
        }
    }
}

/// Returns the last call of `child` in the history of its parent; `None` if there is none.
#[must_use]
pub fn parent_call(parent: &Subject, child: &InstanceId) -> Option<ParentCall> {
    let events = &parent.events;
    let entries = entries(events);
    let entry = entries.iter().rfind(|it| {
        it.action.kind == WorkKind::Child && it.action.target.as_deref() == Some(child.as_str())
    })?;
    let mut steps = steps::of_entries(events, &entries).into_iter();
    let step = steps.find(|it| it.attempts.contains(&entry.index))?;
    let (is_live, has_failed) = (
        !parent.status.is_terminal(),
        parent.status == Status::Failed,
    );
    let is_undone = |index| {
        let undone = failures::undone(events, None);
        undone.indexes.contains(&index)
    };
    let state = match entry.end {
        None if is_live => ParentCallState::Awaited,
        None if has_failed => ParentCallState::Unhandled,
        None => ParentCallState::Abandoned,
        Some(end) if !end.has_failed => ParentCallState::Succeeded,
        Some(end) if has_failed && is_undone(end.index) => ParentCallState::Unhandled,
        Some(end) if is_live && failures::is_backing_off(events, end.index) => {
            ParentCallState::Retrying
        }
        Some(end) if has_recovered(parent, end.index) => ParentCallState::Recovered,
        Some(_) => ParentCallState::Handled,
    };
    Some(ParentCall { step, state })
}

/// Returns whether an instance has failed, and its repair does not go back to the handled failure at this index.
fn has_recovered(subject: &Subject, failure: usize) -> bool {
    match advise(subject) {
        None | Some(Advice::FixCode) => false,
        Some(Advice::Rewind) => true,
        Some(
            Advice::RewindUnlessUndone { failed, .. }
            | Advice::FromCall { failed, .. }
            | Advice::RewindOrFromCall { failed, .. },
        ) => failed.last_attempt() > failure,
    }
}

#[cfg(test)]
mod tests;
