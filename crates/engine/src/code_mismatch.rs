//! Recognizes the responses with which SDKs report that the deployed code cannot run a work item.
//!
//! The protocol has no field for this, so the failure itself has to match: its outermost type, and the start of its message with the
//! item's own name. A substring search would be wrong, because parents quote the errors of their children, and applications can define
//! error types with the same names.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_types::{WorkKind, excerpt};

use crate::batch::{BatchContext, BatchResponse, OperationResult};
use crate::history::failure::{Outermost, innermost};
use crate::history::steps::{Recorded, find_steps};
use crate::instance::Status;
use crate::turn::{Action, TurnResponse};

/// Maximum lengths of an error's type and message in a [`CodeMismatch`], in characters.
const TYPE_CHARS_MAX: usize = 200;
const MESSAGE_CHARS_MAX: usize = 600;

/// The way in which the code does not match its work. The numbers go over the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum MismatchKind {
    /// The orchestrator took other steps than its history records, or ended before one of them.
    Nondeterminism = 0,
    /// The orchestrator threw an exception before it reached a recorded step.
    FailedReplay = 1,
    /// The worker has no orchestrator, activity or entity with this name.
    NotRegistered = 2,
    /// Workers cannot run a signal, or its outcome exceeds a limit. All task hubs hold it, because no caller could get the failure.
    Signal = 3,
}

impl MismatchKind {
    /// All kinds, by their numbers.
    pub const ALL: [Self; 4] = [
        Self::Nondeterminism,
        Self::FailedReplay,
        Self::NotRegistered,
        Self::Signal,
    ];
}

/// A worker's report that its code cannot run a work item.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CodeMismatch {
    /// The kind of mismatch.
    pub kind: MismatchKind,
    /// The type of the worker's error.
    pub error_type: String,
    /// The beginning of its message.
    pub message: String,
}

/// An error type, and the start of its message. `{}` stands for the name of the work item.
type Signature = (&'static str, &'static str);

#[rustfmt::skip]
const NONDETERMINISM: &[Signature] = &[
    ("durabletask.task.NonDeterminismError", "A previous execution called "),
    ("durabletask.task.NonDeterminismError", "Failed to restore orchestration state due to a history mismatch"),
    ("NonDeterminismError", "A previous execution called "),
    ("NonDeterminismError", "Failed to restore orchestration state due to a history mismatch"),
    ("DurableTask.Core.Exceptions.NonDeterministicOrchestrationException", ""),
    ("com.microsoft.durabletask.NonDeterministicOrchestratorException", ""),
    ("*errors.errorString", "a previous execution called "),
];

#[rustfmt::skip]
const UNKNOWN_ORCHESTRATOR: &[Signature] = &[
    ("durabletask.worker.OrchestratorNotRegisteredError", "A '{}' orchestrator was not registered"),
    ("OrchestratorNotRegisteredError", "Orchestrator '{}' does not exist"),
    ("OrchestratorTaskNotFound", "No orchestrator task named '{}'"),
    (JAVA_NULL_POINTER, "Cannot invoke \"com.microsoft.durabletask.TaskOrchestrationFactory.create()\""),
    ("java.lang.IllegalStateException", "No orchestration factory registered"),
    ("*errors.errorString", "orchestrator named '{}' is not registered"),
];

#[rustfmt::skip]
const UNKNOWN_ACTIVITY: &[Signature] = &[
    ("durabletask.worker.ActivityNotRegisteredError", "Activity function named '{}' was not registered"),
    ("ActivityNotRegisteredError", "Activity function '{}' is not registered"),
    ("ActivityTaskNotFound", "No activity task named '{}'"),
    ("java.lang.IllegalStateException", "No activity task named '{}' is registered"),
    ("TaskActivityNotRegistered", "no task activity named '{}' was registered"),
];

#[rustfmt::skip]
const UNKNOWN_ENTITY: &[Signature] = &[
    ("durabletask.worker.EntityNotRegisteredError", "Entity function named '{}' was not registered"),
    ("EntityTaskNotFound", "No entity task named '{}' was found"),
];

const JAVA_NULL_POINTER: &str = "java.lang.NullPointerException";

/// The method of the Java SDK that looks up an orchestrator.
const JAVA_LOOKUP: &str =
    "com.microsoft.durabletask.TaskOrchestrationExecutor$ContextImplTask.processEvent";

/// The failure of a worker that is configured to fail instances of other versions.
const VERSION_MISMATCH: &str = "VersionMismatch";

impl CodeMismatch {
    fn new(kind: MismatchKind, failure: &Outermost<'_>) -> Self {
        Self {
            kind,
            error_type: excerpt::beginning(failure.error_type, TYPE_CHARS_MAX).into_owned(),
            message: excerpt::beginning(failure.message, MESSAGE_CHARS_MAX).into_owned(),
        }
    }

    /// Returns the mismatch that an SDK reports in its response to a turn of the orchestration `name`. See also [`Self::of_replay`].
    #[must_use]
    pub fn of_turn(name: &str, response: &TurnResponse) -> Option<Self> {
        response.failures().find_map(|(id, details)| {
            let failure = Outermost::of(details);
            if is_nondeterminism(&failure) {
                Some(Self::new(MismatchKind::Nondeterminism, &failure))
            } else if matches(UNKNOWN_ORCHESTRATOR, name, &failure)
                || (id == 0 && is_silent_java_lookup(&failure))
            {
                Some(Self::new(MismatchKind::NotRegistered, &failure))
            } else {
                None
            }
        })
    }

    /// Returns whether [`Self::of_replay`] can find a mismatch in this response, so that reading the history is worthwhile.
    #[must_use]
    pub fn may_be_in_replay(response: &TurnResponse) -> bool {
        exceptions(response).next().is_some() || returns(response).next().is_some()
    }

    /// Returns the mismatch if the code threw an exception or returned while it replayed this history. SDKs give the ending the next
    /// action ID, so that ID then belongs to a recorded step.
    #[must_use]
    pub fn of_replay(response: &TurnResponse, history: &[Bytes]) -> Option<Self> {
        let thrown = BTreeMap::from_iter(exceptions(response));
        let steps = find_steps(history, thrown.keys().copied().chain(returns(response)));
        let is_recorded = |id: &i32| steps[id] != Recorded::No;
        if let Some((_, failure)) = thrown.iter().find(|(id, _)| is_recorded(id)) {
            return Some(Self::new(MismatchKind::FailedReplay, failure));
        }
        // Source: Python drops its own nondeterminism error once the code has returned.
        returns(response).find(is_recorded).map(|id| Self {
            kind: MismatchKind::Nondeterminism,
            error_type: String::new(),
            message: format!("the orchestrator ended before it reached step {id} of its history"),
        })
    }

    /// Returns the mismatch that these failure details of the activity `name` report.
    #[must_use]
    pub fn of_activity(name: &str, details: &[u8]) -> Option<Self> {
        let failure = Outermost::of(details);
        matches(UNKNOWN_ACTIVITY, name, &failure)
            .then(|| Self::new(MismatchKind::NotRegistered, &failure))
    }

    /// Returns the mismatch if a worker has failed all operations of a batch because it lacks their entity.
    #[must_use]
    pub fn of_batch(context: &BatchContext, response: &BatchResponse) -> Option<Self> {
        let name = context.key.id.entity_name()?;
        let mut first = None;
        for result in &response.results {
            let OperationResult::Failed(details) = result else {
                return None;
            };
            let failure = Outermost::of(details);
            if !matches(UNKNOWN_ENTITY, name, &failure) {
                return None;
            }
            first.get_or_insert(failure);
        }
        Some(Self::new(MismatchKind::NotRegistered, &first?))
    }

    /// Returns the reason to hold a batch that would otherwise fail with these encoded `TaskFailureDetails`; `None` if it has no signal.
    #[must_use]
    pub fn of_signal(context: &BatchContext, details: &[u8]) -> Option<Self> {
        let has_signal = context.operations.iter().any(|(_, waits)| !waits);
        let (error_type, message) = innermost(details).unwrap_or_default();
        has_signal.then(|| Self {
            kind: MismatchKind::Signal,
            error_type: excerpt::beginning(error_type, TYPE_CHARS_MAX).into_owned(),
            message: excerpt::beginning(message, MESSAGE_CHARS_MAX).into_owned(),
        })
    }

    /// Returns the kind of mismatch that has failed work with this name, as far as its own error shows.
    #[must_use]
    pub fn kind_of_error(
        work: WorkKind,
        name: &str,
        error_type: &str,
        message: &str,
    ) -> Option<MismatchKind> {
        let failure = Outermost {
            error_type,
            message,
            stack: "",
        };
        let unknown = match work {
            WorkKind::Orchestration if is_nondeterminism(&failure) => {
                return Some(MismatchKind::Nondeterminism);
            }
            WorkKind::Orchestration => UNKNOWN_ORCHESTRATOR,
            WorkKind::Activity => UNKNOWN_ACTIVITY,
            WorkKind::Entity => UNKNOWN_ENTITY,
        };
        matches(unknown, name, &failure).then_some(MismatchKind::NotRegistered)
    }
}

/// Returns whether a failure is an SDK's nondeterminism error.
pub(crate) fn is_nondeterminism(failure: &Outermost<'_>) -> bool {
    matches(NONDETERMINISM, "", failure)
}

fn matches(signatures: &[Signature], name: &str, failure: &Outermost<'_>) -> bool {
    signatures.iter().any(|(error_type, start)| {
        *error_type == failure.error_type && starts_with(failure.message, start, name)
    })
}

/// Returns whether a message starts like a signature. The name may differ in case, because some SDKs normalize it.
fn starts_with(message: &str, start: &str, name: &str) -> bool {
    let Some((before, after)) = start.split_once("{}") else {
        return message.starts_with(start);
    };
    let named = message.strip_prefix(before);
    named
        .and_then(|it| it.split_at_checked(name.len()))
        .is_some_and(|(found, rest)| found.eq_ignore_ascii_case(name) && rest.starts_with(after))
}

/// Returns whether this is Java's error for an unknown orchestrator without its message. Some JVMs never add one, and a JVM also drops
/// the stack trace of an exception that it has thrown a few thousand times.
fn is_silent_java_lookup(failure: &Outermost<'_>) -> bool {
    let first_frame = failure.stack.lines().find(|it| !it.trim().is_empty());
    failure.error_type == JAVA_NULL_POINTER
        && failure.message.is_empty()
        && first_frame.is_none_or(|it| it.contains(JAVA_LOOKUP))
}

/// Returns the failures of a response that the orchestrator's code has thrown, with their action IDs.
fn exceptions(response: &TurnResponse) -> impl Iterator<Item = (i32, Outermost<'_>)> {
    let failures = response.failures();
    failures
        .map(|(id, details)| (id, Outermost::of(details)))
        .filter(|(_, it)| !it.stack.is_empty() && it.error_type != VERSION_MISMATCH)
}

/// Returns the IDs of the actions that complete the orchestration or continue it as new. Zero is left out, because a worker that does
/// not number its ending sends that.
fn returns(response: &TurnResponse) -> impl Iterator<Item = i32> {
    let is_return = |action: &Action| match action {
        Action::Complete { status, .. } => *status == Status::Completed,
        other => matches!(other, Action::ContinueAsNew { .. }),
    };
    let endings = response
        .actions
        .iter()
        .filter(move |it| is_return(&it.action));
    endings.map(|it| it.id).filter(|id| *id > 0)
}

#[cfg(test)]
mod tests;
