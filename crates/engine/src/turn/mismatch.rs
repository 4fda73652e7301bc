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

use bytes::Bytes;

use super::{Action, ComputedTurn, Decided, TurnResponse};
use crate::client_messages::Content;
use crate::code_mismatch;
use crate::history::failure::Outermost;
use crate::history::read::read;
use crate::history::steps::{Recorded, find_steps, is_step};
use crate::instance::Status;

/// The start of the Durable Task Framework's error message. Apps that run in process report only this text, as their output.
const FRAMEWORK_MESSAGE: &str = "Non-Deterministic workflow detected";

fn is_nondeterminism(details: &Bytes) -> bool {
    code_mismatch::is_nondeterminism(&Outermost::of(details))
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

    fn failure_details(&self) -> Option<&Bytes> {
        match &self.action {
            Action::Complete { failure, .. } if self.is_failure() => failure.as_ref(),
            _ => None,
        }
    }

    fn reports_nondeterminism(&self) -> bool {
        self.failure_details().is_some_and(is_nondeterminism)
    }
}

impl TurnResponse {
    /// Returns the details of the actions that fail the orchestration, each with its action ID.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (i32, &Bytes)> {
        let actions = self.actions.iter();
        actions.filter_map(|it| Some((it.id, it.failure_details()?)))
    }

    /// Drops all other actions if one of them reports nondeterminism.
    pub(super) fn drop_mismatched_actions(&mut self) {
        self.keep_only_first(Decided::reports_nondeterminism);
    }

    /// Returns whether the turn fails and has other actions that would take effect. Only such a turn needs
    /// [`TurnResponse::drop_replayed_actions`].
    #[must_use]
    pub fn fails_with_actions(&self) -> bool {
        let has_effect =
            |it: &Decided| !it.is_failure() && !matches!(it.action, Action::UnlockEntity { .. });
        self.actions.iter().any(Decided::is_failure) && self.actions.iter().any(has_effect)
    }

    /// Drops everything but the failure if an action has the ID of a step in `history`, which shows that the code failed during its
    /// replay.
    pub fn drop_replayed_actions(&mut self, history: &[Bytes]) {
        self.drop_mismatched_actions();
        if self.fails_with_actions() && self.repeats_a_step(history) {
            self.keep_only_first(Decided::is_failure);
        }
    }

    fn repeats_a_step(&self, history: &[Bytes]) -> bool {
        let steps = find_steps(history, self.actions.iter().map(|it| it.id));
        self.actions.iter().any(|it| match steps[&it.id] {
            Recorded::No => false,
            Recorded::Yes => true,
            // Source: Python retries an activity or a sub-orchestration under the ID of its first attempt.
            Recorded::AsFailed => !matches!(
                it.action,
                Action::ScheduleTask { .. } | Action::CreateChild { .. }
            ),
        })
    }

    /// Keeps only the matching action with the lowest ID, if any action matches.
    fn keep_only_first(&mut self, matches: fn(&Decided) -> bool) {
        let matching = self.actions.iter().filter(|it| matches(it));
        if let Some(first) = matching.min_by_key(|it| it.id).cloned() {
            self.actions = vec![first];
        }
    }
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
