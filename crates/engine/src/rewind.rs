//! The options of a rewind, and the functions that preview one or advise one.
//!
//! A rewind gives an ended instance a new execution, whose history lacks the steps that are to run again. [`plan`] makes the same
//! checks and removes the same events as the command, so a preview cannot disagree with it.

use std::num::NonZeroU32;

use bytes::Bytes;
use longhaul_types::ExecutionId;

pub use crate::commands::rewind::actions::WorkKind;
pub use crate::commands::rewind::advice::{
    Advice, ParentCall, ParentCallState, advise, parent_call,
};
pub use crate::commands::rewind::late::{Leftovers, leftovers};
pub use crate::commands::rewind::plan::{
    Before, Condition, OverdueTimer, Repeat, RewindPlan, plan, plan_restart,
};
pub use crate::commands::rewind::planned_child::{ChildOutcome, PlannedChild, Restart};
pub use crate::commands::rewind::steps::{Step, StepOutcome, steps};
pub use crate::commands::rewind::undoable::{Compensation, Undoable};
use crate::instance::{LateEvents, Status};

/// The options of a rewind. By default, only a failed instance is rewound, and only the steps that failed it run again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RewindOptions {
    /// The step that runs again.
    pub from: Option<FromStep>,
    /// Whether completed and terminated instances are accepted. Terminated children then continue instead of starting over.
    pub reopen: bool,
    /// The rewind is rejected unless this is the instance's execution. This makes it safe to repeat a request at any later time.
    pub if_execution: Option<ExecutionId>,
    /// Whether the instance and its rewound descendants drop the external events that they have kept, instead of getting them. Needs
    /// [`longhaul_types::Feature::AcknowledgedEvents`].
    pub drop_kept_events: bool,
}

/// The step from which an instance runs again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FromStep {
    /// Name of an activity or a child. With `call`, it can also be the name of an entity operation.
    pub name: String,
    /// The [`Step::call`] that runs again, together with the steps that began after it had ended. Without it, the first call runs
    /// again, together with all steps that began after it, including parallel ones.
    pub call: Option<NonZeroU32>,
    /// Whether the external events that arrived after the step are removed.
    pub drop_events: bool,
}

/// The reason why an instance cannot be rewound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It has not failed, and [`RewindOptions::reopen`] is not set.
    NotFailed(Status),
    /// It has not ended.
    Open(Status),
    /// It has completed, so there is nothing to continue without [`RewindOptions::from`].
    NeedsStep,
    /// It was terminated before its first turn.
    NeverRan,
    /// It has no step with the name.
    NoSuchStep,
    /// It has called the step, but not that often.
    NoSuchCall {
        /// Number of calls with the name.
        calls: u32,
    },
    /// Its execution is not [`RewindOptions::if_execution`].
    ExecutionChanged,
}

/// The state of an instance on which a rewind depends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Its status.
    pub status: Status,
    /// Its history.
    pub events: Vec<Bytes>,
    /// The work that has outlived its execution.
    pub leftovers: Leftovers,
    /// The external events that it has kept for a rewind.
    pub late_events: LateEvents,
}

impl RewindOptions {
    /// Returns whether the options give at most the name of a step.
    #[must_use]
    pub fn is_basic(&self) -> bool {
        let is_refined = |from: &FromStep| from.call.is_some() || from.drop_events;
        !(self.from.as_ref().is_some_and(is_refined)
            || self.reopen
            || self.if_execution.is_some()
            || self.drop_kept_events)
    }

    /// Returns whether the instance itself drops the external events that it has kept.
    #[must_use]
    pub fn drops_late_events(&self) -> bool {
        self.drop_kept_events || self.from.as_ref().is_some_and(|it| it.drop_events)
    }
}

impl FromStep {
    /// Chooses the first call with this name, and everything that began after it.
    #[must_use]
    pub fn first(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            call: None,
            drop_events: false,
        }
    }
}

impl From<FromStep> for RewindOptions {
    fn from(from: FromStep) -> Self {
        Self {
            from: Some(from),
            ..Self::default()
        }
    }
}
