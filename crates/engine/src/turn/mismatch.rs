//! Reduces a turn to its failure if the code failed before it had replayed the whole history.
//!
//! SDKs collect actions during a replay, and cross each one off when they reach its event. If the replay is cut short, they send the
//! remaining actions along with the failure. These are not new decisions: they repeat recorded steps, or come from code that does
//! not match the history.
//!
//! ```text
//!   history            response
//!   Sched(0, A)        Schedule(0, B)  Failed(1)     .NET, after two steps were swapped
//!   Sched(0, A)        Completed(0)    Failed(1)     Go, after the code returned early
//!   Signaled(1)        Signal(1)       Failed(2)     any SDK, if the code throws between two recorded steps
//! ```
//!
//! Actions that precede an ordinary failure, such as a signal from an error handler, still take effect. Dropping an unlock is safe,
//! because an instance releases all its locks when it ends.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Action, Answer, ComputedTurn, Decided};
use crate::client_messages::Content;
use crate::dispatch::TurnContext;
use crate::history::read::{Stored, id_of, read};
use crate::history::{Frames, failure};
use crate::instance::Status;
use crate::tables::{TableFault, Tables};

/// The start of the Durable Task Framework's error message. Apps that run in process report only this text, as their output.
const FRAMEWORK_MESSAGE: &str = "Non-Deterministic workflow detected";

/// The type of each SDK's nondeterminism error, and the start of its message where application errors can have the same type.
const ERRORS: [(&str, &str); 6] = [
    (
        "DurableTask.Core.Exceptions.NonDeterministicOrchestrationException",
        "",
    ),
    ("durabletask.task.NonDeterminismError", ""),
    (
        "com.microsoft.durabletask.NonDeterministicOrchestratorException",
        "",
    ),
    ("NonDeterminismError", "A previous execution called"),
    (
        "NonDeterminismError",
        "Failed to restore orchestration state",
    ),
    ("*errors.errorString", "a previous execution called"),
];

fn is_nondeterminism(details: &Bytes) -> bool {
    let mut errors = ERRORS.iter();
    errors.any(|(error_type, start)| failure::starts_with(details, error_type, start))
}

impl Decided {
    fn is_failure(&self) -> bool {
        matches!(
            self.action,
            Action::Complete {
                status: Status::Failed,
                ..
            }
        )
    }

    fn reports_nondeterminism(&self) -> bool {
        match &self.action {
            Action::Complete {
                failure: Some(details),
                ..
            } => self.is_failure() && is_nondeterminism(details),
            _ => false,
        }
    }
}

impl Answer {
    /// Drops all other actions if one of them reports nondeterminism.
    pub(super) fn drop_mismatched_actions(&mut self) {
        self.keep_only_first(Decided::reports_nondeterminism);
    }

    /// Returns whether the turn fails and has other actions that would take effect. Only such a turn needs
    /// [`Answer::drop_replayed_actions`].
    #[must_use]
    pub fn fails_with_actions(&self) -> bool {
        let has_effect =
            |it: &Decided| !it.is_failure() && !matches!(it.action, Action::UnlockEntity { .. });
        self.actions.iter().any(Decided::is_failure) && self.actions.iter().any(has_effect)
    }

    /// Drops everything but the failure if an action has the ID of a recorded step, which shows that the code failed during its
    /// replay. Reads the whole history.
    ///
    /// # Errors
    /// [`TableFault`] if the history cannot be read.
    pub fn drop_replayed_actions(
        &mut self,
        tables: &mut dyn Tables,
        context: &TurnContext,
    ) -> Result<(), TableFault> {
        self.drop_mismatched_actions();
        if self.fails_with_actions() && self.repeats_a_step(tables, context)? {
            self.keep_only_first(Decided::is_failure);
        }
        Ok(())
    }

    fn repeats_a_step(
        &self,
        tables: &mut dyn Tables,
        context: &TurnContext,
    ) -> Result<bool, TableFault> {
        let instance = tables.instance(&context.key)?;
        let Some(instance) = instance.filter(|it| it.execution == context.execution) else {
            return Ok(false);
        };
        let (sealed, tail) = (instance.history.sealed, instance.history.tail.clone());
        let ids = self.actions.iter().map(|it| (it.id, Recorded::No));
        let mut steps = BTreeMap::from_iter(ids);
        for number in 0..sealed {
            let run = tables.history(&context.key, &context.execution, number)?;
            note_steps(&mut steps, run)?;
        }
        for run in tail {
            note_steps(&mut steps, run)?;
        }
        Ok(self.actions.iter().any(|it| match steps[&it.id] {
            Recorded::No => false,
            Recorded::Yes => true,
            // Source: Python retries an activity or a sub-orchestration under the ID of its first attempt.
            Recorded::AsFailed => !matches!(
                it.action,
                Action::ScheduleTask { .. } | Action::CreateChild { .. }
            ),
        }))
    }

    /// Keeps only the matching action with the lowest ID, if any action matches.
    fn keep_only_first(&mut self, matches: fn(&Decided) -> bool) {
        let matching = self.actions.iter().filter(|it| matches(it));
        if let Some(first) = matching.min_by_key(|it| it.id).cloned() {
            self.actions = vec![first];
        }
    }
}

/// Whether a history has a step with a certain action ID.
#[derive(Clone, Copy)]
enum Recorded {
    No,
    Yes,
    /// Its last attempt has failed.
    AsFailed,
}

/// Updates `steps` from a run of framed events.
fn note_steps(steps: &mut BTreeMap<i32, Recorded>, run: Bytes) -> Result<(), TableFault> {
    for event in Frames::new(run) {
        let event = event.map_err(|damage| TableFault {
            place: "history".to_owned(),
            reason: damage.to_string(),
        })?;
        let (id, recorded) = match read(&event) {
            Stored::TaskFailed(id) | Stored::ChildFailed(id) => (id, Recorded::AsFailed),
            stored if is_step(&stored) => (id_of(&event), Recorded::Yes),
            _ => continue,
        };
        steps.entry(id).and_modify(|it| *it = recorded);
    }
    Ok(())
}

/// Returns whether an event records an action that does not end the execution.
fn is_step(event: &Stored) -> bool {
    matches!(
        event,
        Stored::TaskScheduled { .. }
            | Stored::ChildCreated(_)
            | Stored::TimerCreated(..)
            | Stored::Sent { .. }
            | Stored::OperationCalled { .. }
            | Stored::OperationSignaled
            | Stored::LockRequested { .. }
            | Stored::Unlocked { .. }
    )
}

impl ComputedTurn {
    /// Drops the steps of a turn that reports nondeterminism. The message that tells the parent of the failure stays.
    pub(super) fn drop_mismatched_steps(&mut self) {
        let has_message = |output: &Bytes| output.starts_with(FRAMEWORK_MESSAGE.as_bytes());
        let is_mismatch = self.status == Status::Failed
            && (self.failure.as_ref().is_some_and(is_nondeterminism)
                || self.output.as_ref().is_some_and(has_message));
        // A generation that starts in this turn has no history to replay, and the steps of earlier ones are valid.
        if !is_mismatch || self.generation.is_some() {
            return;
        }
        self.history.retain(|event| !is_step(&read(event)));
        self.activities.clear();
        self.timers.clear();
        self.messages
            .retain(|it| matches!(it.content, Content::ChildEnded(..)));
    }
}
