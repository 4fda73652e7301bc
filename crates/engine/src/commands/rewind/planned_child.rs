//! Predicts what becomes of a child when its parent is rewound, by the rules of [`super::children`].

use std::sync::Arc;

use longhaul_types::InstanceId;

use super::children::Reaction;
use super::plan::Condition;
use crate::cause::Cause;
use crate::instance::Status;
use crate::rewind::RewindOptions;
use crate::view::InstanceView;

/// A child as far as its parent's history describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedChild {
    /// Action id.
    pub task_id: i32,
    /// Its id.
    pub instance: InstanceId,
    /// Its name.
    pub name: Arc<str>,
    /// Index in the history of the event that started it.
    pub index: usize,
    /// The innermost error with which it has failed, according to the parent's history.
    pub failure: Option<Cause>,
    /// The condition under which the parent waits for it or starts it again.
    pub condition: Condition,
    pub(super) call: CallState,
    pub(super) reopen: bool,
}

/// The state of the call that a parent has made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallState {
    /// The rewind removes the call.
    Removed,
    /// It has no result.
    Open,
    /// Its child has failed.
    Failed,
    /// The instance with its id stems from another call.
    Displaced,
}

/// The outcome for a child when its parent is rewound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildOutcome {
    /// It has failed, and is rewound, too.
    Rewound,
    /// It was terminated, and continues where it was stopped.
    Reopened,
    /// It is live, and continues.
    Continues,
    /// It has completed, and gives its result.
    GivesResult,
    /// It was terminated after its parent had failed, and the parent learns of that now.
    GivesFailure,
    /// The call fails, because another instance that is live has the id.
    Blocked,
    /// It starts again from its beginning, so its steps that had succeeded run again.
    StartsAgain(Restart),
}

/// The reason why a child starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It does not exist.
    Purged,
    /// It was terminated.
    Terminated,
    /// Another instance has its id.
    Replaced,
    /// It was canceled, so it cannot be reopened.
    Canceled,
    /// The rewind goes back to before its call.
    CalledAgain,
}

impl PlannedChild {
    /// Returns the options with which the child is rewound if its outcome is [`ChildOutcome::Rewound`] or [`ChildOutcome::Reopened`].
    #[must_use]
    pub fn options(&self) -> RewindOptions {
        RewindOptions {
            reopen: self.reopen,
            ..RewindOptions::default()
        }
    }

    /// Returns what becomes of this child of `parent`, if `found` is the instance with its id.
    #[must_use]
    pub fn outcome(&self, parent: &InstanceView, found: Option<&InstanceView>) -> ChildOutcome {
        let found = match (self.call, found) {
            (CallState::Removed, None) => return ChildOutcome::StartsAgain(Restart::CalledAgain),
            (_, None) => return ChildOutcome::StartsAgain(Restart::Purged),
            (_, Some(found)) => found,
        };
        let is_child = found.may_be_child_of(parent);
        let is_canceled = found.status == Status::Terminated && found.cancellation.is_some();
        let restart = match self.call {
            CallState::Failed if is_child && is_canceled && self.reopen => Restart::Canceled,
            CallState::Open | CallState::Failed if is_child => {
                return self.outcome_by_status(found.status);
            }
            CallState::Removed => Restart::CalledAgain,
            _ => Restart::Replaced,
        };
        match found.status.is_terminal() {
            true => ChildOutcome::StartsAgain(restart),
            false => ChildOutcome::Blocked,
        }
    }

    fn outcome_by_status(&self, status: Status) -> ChildOutcome {
        let failed = self.call == CallState::Failed;
        let reaction = Reaction::of(status, failed, self.reopen);
        match (reaction, status) {
            (Reaction::Rewind, Status::Terminated) => ChildOutcome::Reopened,
            (Reaction::Rewind, _) => ChildOutcome::Rewound,
            (Reaction::Continue, _) => ChildOutcome::Continues,
            (Reaction::ReportEnd, Status::Completed) => ChildOutcome::GivesResult,
            (Reaction::ReportEnd, _) => ChildOutcome::GivesFailure,
            (Reaction::StartAgain, _) => ChildOutcome::StartsAgain(Restart::Terminated),
        }
    }
}
