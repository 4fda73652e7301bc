//! Reads and writes the history events of a cancellation.

use bytes::Bytes;
use longhaul_types::Timestamp;

use super::{Cancellation, EVENT, FAILURE, is_event};
use crate::history::event::{self, Executed};
use crate::history::failure::{self, Outermost};
use crate::history::read::{self, Stored, failure_of, raised_input};
use crate::history::{classic, entity_event};

/// Returns whether an event is the external event of a cancellation.
pub(crate) fn is_notice(event: &[u8]) -> bool {
    read::raised_name(event).is_some_and(is_event)
}

/// Returns the reason in an encoded event that requests a cancellation; `None` for any other event.
#[must_use]
pub fn reason_in(event: &Bytes) -> Option<Option<Bytes>> {
    is_notice(event).then(|| raised_input(event).map(|it| event.slice_ref(it)))
}

/// Encodes the event that tells the orchestrator about a cancellation.
pub(crate) fn notice(at: Timestamp, cancellation: &Cancellation) -> Bytes {
    let raised = event::event_raised(at, EVENT, cancellation.request.reason.as_deref());
    match &cancellation.caller {
        Some(caller) => event::with_caller(&raised, at, caller),
        None => raised,
    }
}

/// Returns whether an event is the failure of a canceled call.
pub(crate) fn is_canceled(event: &Bytes) -> bool {
    match read::read(event) {
        Stored::TaskFailed(_) | Stored::ChildFailed(_) | Stored::OperationFailed(_) => {
            failure_of(event).is_some_and(|it| Outermost::of(&it).error_type == FAILURE)
        }
        Stored::Raised(_) => {
            let failure = raised_input(event).and_then(classic::failure_type);
            failure.is_some_and(|it| it == FAILURE)
        }
        _ => false,
    }
}

/// Encodes the failure of a canceled activity that is not at a worker.
pub(super) fn dropped(at: Timestamp, task_id: i32, may_have_started: bool) -> Bytes {
    let message = match may_have_started {
        true => "the instance was canceled; the step may have started",
        false => "the instance was canceled; the step never started",
    };
    event::task_failed(at, task_id, &event::failure_details(FAILURE, message))
}

/// Encodes the failure with which a canceled child ends for its parent. A parent's retry policy would start it again after any other.
pub(crate) fn failure_for_parent(cause: &[u8]) -> Bytes {
    let details = event::failure_details(FAILURE, "the sub-orchestration was canceled");
    failure::with_cause(&details, cause)
}

/// Encodes the failure that replaces the result of a call. An external event is taken for the reply of an entity. Returns `None` for
/// other events.
pub(crate) fn instead_of(result: &Bytes, now: Timestamp) -> Option<Bytes> {
    let at = read::time_of(result).unwrap_or(now);
    let after_failure = || {
        let cause = failure_of(result).unwrap_or_default();
        match Outermost::of(&cause) {
            it if it.error_type == FAILURE => event::failure_details(FAILURE, it.message),
            _ => failure::with_cause(&details(true), &failure::shortened(&cause)),
        }
    };
    let executed = || Executed {
        at,
        took: read::execution_time(result),
        is_redelivered: read::is_redelivered(result),
        worker: read::worker_of(result),
        queue: read::task_queue_of(result),
    };
    Some(match read::read(result) {
        Stored::TaskCompleted(id) => event::task_failed(executed(), id, &details(false)),
        Stored::TaskFailed(id) => event::task_failed(executed(), id, &after_failure()),
        Stored::ChildCompleted(id) => event::child_failed(at, id, &details(false)),
        Stored::ChildFailed(id) => event::child_failed(at, id, &after_failure()),
        Stored::OperationCompleted(id) => entity_event::operation_failed(at, &id, &details(false)),
        Stored::OperationFailed(id) => entity_event::operation_failed(at, &id, &after_failure()),
        Stored::Raised(id) => {
            let has_failed = raised_input(result).is_some_and(classic::is_failure);
            let reply = classic::failure(FAILURE, message(has_failed));
            event::event_raised(at, &id, Some(reply.as_bytes()))
        }
        _ => return None,
    })
}

fn details(has_failed: bool) -> Bytes {
    event::failure_details(FAILURE, message(has_failed))
}

fn message(has_failed: bool) -> &'static str {
    match has_failed {
        true => "the instance was canceled; the step failed",
        false => "the instance was canceled; the step completed",
    }
}
