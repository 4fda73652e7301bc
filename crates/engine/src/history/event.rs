//! Encodes the history events that the server itself creates: one function per event.
//!
//! Field numbers are those of `HistoryEvent` and its parts in `proto/orchestrator_service.proto`. Inbound events have
//! event id -1; the order of fields within an event carries no meaning.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use super::framing::{Frames, frame};
use super::read::{body_of, kind_of};
use super::wire::{
    message, put_bool, put_bytes, put_int32, put_map_entry, put_message, put_string_value,
    put_text, put_timestamp, put_varint,
};
use crate::instance::{Status, Tags};
use crate::message::Creation;

/// Event id of events that no action of the orchestrator has caused.
pub const INBOUND: i32 = -1;

pub(super) fn event(id: i32, at: Timestamp, kind: u32, body: impl FnOnce(&mut BytesMut)) -> Bytes {
    event_with_body(id, at, kind, &message(body)).freeze()
}

fn event_with_body(id: i32, at: Timestamp, kind: u32, body: &[u8]) -> BytesMut {
    /// Room for the id, the time, and the fields that [`Executed`] appends.
    const OTHER_FIELDS_BYTES: usize = 48;
    let mut out = BytesMut::with_capacity(body.len() + OTHER_FIELDS_BYTES);
    put_int32(&mut out, 1, id);
    put_timestamp(&mut out, 2, at);
    put_bytes(&mut out, kind, body);
    out
}

/// Encodes ExecutionStarted, the first event of an execution.
#[must_use]
pub fn execution_started(at: Timestamp, instance: &InstanceId, creation: &Creation) -> Bytes {
    event(INBOUND, at, 3, |out| {
        put_text(out, 1, &creation.name);
        put_string_value(out, 2, creation.version.as_deref().map(str::as_bytes));
        put_string_value(out, 3, creation.input.as_deref());
        put_message(out, 4, |id| {
            put_text(id, 1, instance.as_str());
            put_string_value(id, 2, Some(creation.execution.as_str().as_bytes()));
        });
        if let Some(parent) = &creation.parent {
            put_bytes(out, 5, &parent.info);
        }
        if let Some(start) = creation.scheduled_start {
            put_timestamp(out, 6, start);
        }
        if let Some(trace) = &creation.parent_trace {
            put_bytes(out, 7, trace);
        }
        put_tags(out, 9, creation.tags.as_deref());
    })
}

/// Encodes ExecutionCompleted, the last event of an execution. `id` is the complete action's, or [`INBOUND`] if the
/// server forced the end.
#[must_use]
pub fn execution_completed(
    id: i32,
    at: Timestamp,
    status: Status,
    result: Option<&[u8]>,
    failure: Option<&[u8]>,
) -> Bytes {
    event(id, at, 4, |out| {
        put_int32(out, 1, status.to_wire());
        put_string_value(out, 2, result);
        if let Some(failure) = failure {
            put_bytes(out, 3, failure);
        }
    })
}

/// Encodes ExecutionTerminated: the execution is to be terminated.
#[must_use]
pub fn execution_terminated(at: Timestamp, input: Option<&[u8]>, recurse: bool) -> Bytes {
    event(INBOUND, at, 5, |out| {
        put_string_value(out, 1, input);
        put_bool(out, 2, recurse);
    })
}

/// Encodes TaskScheduled. `name` to `tags` are the action's; `trace` is an encoded `TraceContext`.
#[must_use]
pub fn task_scheduled(
    id: i32,
    at: Timestamp,
    name: &str,
    version: Option<&str>,
    input: Option<&[u8]>,
    trace: Option<&[u8]>,
    tags: &Tags,
) -> Bytes {
    event(id, at, 6, |out| {
        put_text(out, 1, name);
        put_string_value(out, 2, version.map(str::as_bytes));
        put_string_value(out, 3, input);
        if let Some(trace) = trace {
            put_bytes(out, 4, trace);
        }
        put_tags(out, 5, Some(tags));
    })
}

/// The number of the field with the time for which a worker has had an activity, in microseconds. Workers ignore it: it is
/// not part of the SDKs' contract.
pub(super) const EXECUTION_MICROS: u32 = 50_001;

/// The number of the field that marks the result of an activity that another worker may have had before. Workers ignore it, too.
pub(super) const REDELIVERED: u32 = 50_002;

/// The numbers of the fields with the name of the worker that has run an activity, and with its task queue. Workers ignore them, too.
/// They are in the body of the event, because all releases take an event's last field with a length for its body.
pub(super) const WORKER: u32 = 50_003;
pub(super) const TASK_QUEUE: u32 = 50_004;

/// The number of the field with the caller that has terminated, suspended, resumed or rewound an instance. It is in the body, too.
pub(super) const CALLER: u32 = 50_005;

/// Encodes an inbound event again, with the name of its caller.
pub(crate) fn with_caller(inbound: &[u8], at: Timestamp, caller: &str) -> Bytes {
    event(INBOUND, at, kind_of(inbound), |out| {
        out.extend_from_slice(body_of(inbound).unwrap_or_default());
        put_text(out, CALLER, caller);
    })
}

/// When an activity ended, which worker has had it, and for how long.
#[derive(Clone, Copy, Debug)]
pub struct Executed<'a> {
    /// When its result was received.
    pub at: Timestamp,
    /// Time since a worker received it; `None` if that is not known.
    pub took: Option<Duration>,
    /// Whether a worker may have had it before that, so that the earlier time is not all queue time.
    pub is_redelivered: bool,
    /// Name or address of the worker that has sent the result.
    pub worker: Option<&'a str>,
    /// Its task queue.
    pub queue: Option<&'a str>,
}

impl From<Timestamp> for Executed<'_> {
    fn from(at: Timestamp) -> Self {
        Self {
            at,
            took: None,
            is_redelivered: false,
            worker: None,
            queue: None,
        }
    }
}

impl Executed<'_> {
    fn event(self, kind: u32, body: impl FnOnce(&mut BytesMut)) -> Bytes {
        let body = message(|out| {
            body(out);
            put_text(out, WORKER, self.worker.unwrap_or_default());
            put_text(out, TASK_QUEUE, self.queue.unwrap_or_default());
        });
        let mut out = event_with_body(INBOUND, self.at, kind, &body);
        if let Some(took) = self.took {
            let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
            put_varint(&mut out, u64::from(EXECUTION_MICROS) << 3);
            put_varint(&mut out, micros);
            if self.is_redelivered {
                put_varint(&mut out, u64::from(REDELIVERED) << 3);
                put_varint(&mut out, 1);
            }
        }
        out.freeze()
    }
}

/// Encodes TaskCompleted: an activity succeeded.
#[must_use]
pub fn task_completed<'a>(
    at: impl Into<Executed<'a>>,
    task_id: i32,
    result: Option<&[u8]>,
) -> Bytes {
    at.into().event(7, |out| {
        put_int32(out, 1, task_id);
        put_string_value(out, 2, result);
    })
}

/// Encodes TaskFailed: an activity failed. `failure` is an encoded `TaskFailureDetails`.
#[must_use]
pub fn task_failed<'a>(at: impl Into<Executed<'a>>, task_id: i32, failure: &[u8]) -> Bytes {
    at.into().event(8, |out| {
        put_int32(out, 1, task_id);
        put_bytes(out, 2, failure);
    })
}

/// Encodes SubOrchestrationInstanceCreated: a child was started.
#[must_use]
pub fn child_created(id: i32, at: Timestamp, instance: &InstanceId, child: &Creation) -> Bytes {
    event(id, at, 9, |out| {
        put_text(out, 1, instance.as_str());
        put_text(out, 2, &child.name);
        put_string_value(out, 3, child.version.as_deref().map(str::as_bytes));
        put_string_value(out, 4, child.input.as_deref());
        if let Some(trace) = &child.parent_trace {
            put_bytes(out, 5, trace);
        }
        put_tags(out, 6, child.tags.as_deref());
    })
}

/// Encodes SubOrchestrationInstanceCompleted: a child succeeded.
#[must_use]
pub fn child_completed(at: Timestamp, task_id: i32, result: Option<&[u8]>) -> Bytes {
    event(INBOUND, at, 10, |out| {
        put_int32(out, 1, task_id);
        put_string_value(out, 2, result);
    })
}

/// Encodes SubOrchestrationInstanceFailed: a child failed, was terminated, or could not be started.
#[must_use]
pub fn child_failed(at: Timestamp, task_id: i32, failure: &[u8]) -> Bytes {
    event(INBOUND, at, 11, |out| {
        put_int32(out, 1, task_id);
        put_bytes(out, 2, failure);
    })
}

/// Encodes TimerCreated.
#[must_use]
pub fn timer_created(id: i32, at: Timestamp, fire_at: Timestamp) -> Bytes {
    event(id, at, 12, |out| put_timestamp(out, 1, fire_at))
}

/// Encodes TimerFired. `fire_at` is the time in TimerCreated.
#[must_use]
pub fn timer_fired(at: Timestamp, timer_id: i32, fire_at: Timestamp) -> Bytes {
    event(INBOUND, at, 13, |out| {
        put_timestamp(out, 1, fire_at);
        put_int32(out, 2, timer_id);
    })
}

/// Encodes OrchestratorStarted, with which a turn begins. Its timestamp is the orchestrator's clock.
#[must_use]
pub fn orchestrator_started(at: Timestamp) -> Bytes {
    event(INBOUND, at, 14, |_| {})
}

/// The number of the field that marks a turn in which an external event has changed the custom status. It is in the body of
/// OrchestratorStarted, and workers ignore it.
pub(super) const STATUS_CHANGED: u32 = 50_010;

/// Returns the framed events of a turn, marked as having changed the custom status. Returns `None` if the turn has no external
/// event, or cannot be read.
pub(crate) fn mark_status_change(episode: &Bytes) -> Option<Bytes> {
    const TURN_STARTED: u32 = 14;
    const RAISED: u32 = 17;
    let events: Result<Vec<Bytes>, _> = Frames::new(episode.clone()).collect();
    let mut events = events.ok()?;
    events.iter().find(|it| kind_of(it) == RAISED)?;
    let started = events.iter_mut().find(|it| kind_of(it) == TURN_STARTED)?;
    // Protobuf merges a repeated message field, so the event keeps everything that a client has written.
    let mut marked = BytesMut::from(&started[..]);
    put_message(&mut marked, TURN_STARTED, |out| {
        put_bool(out, STATUS_CHANGED, true);
    });
    *started = marked.freeze();
    let mut framed = BytesMut::new();
    events.iter().for_each(|it| frame(&mut framed, it));
    Some(framed.freeze())
}

/// Encodes EventSent: an event was sent to another instance.
#[must_use]
pub fn event_sent(id: i32, at: Timestamp, target: &str, name: &str, input: Option<&[u8]>) -> Bytes {
    event(id, at, 16, |out| {
        put_text(out, 1, target);
        put_text(out, 2, name);
        put_string_value(out, 3, input);
    })
}

/// Encodes EventRaised: an external event arrived.
#[must_use]
pub fn event_raised(at: Timestamp, name: &str, input: Option<&[u8]>) -> Bytes {
    event(INBOUND, at, 17, |out| {
        put_text(out, 1, name);
        put_string_value(out, 2, input);
    })
}

/// Encodes ExecutionSuspended: the execution is to be suspended.
#[must_use]
pub fn execution_suspended(at: Timestamp, reason: Option<&[u8]>) -> Bytes {
    event(INBOUND, at, 21, |out| put_string_value(out, 1, reason))
}

/// Encodes ExecutionResumed: the execution is to be resumed.
#[must_use]
pub fn execution_resumed(at: Timestamp, reason: Option<&[u8]>) -> Bytes {
    event(INBOUND, at, 22, |out| put_string_value(out, 1, reason))
}

/// Encodes ExecutionRewound: the failed execution was rewound.
#[must_use]
pub fn execution_rewound(at: Timestamp, reason: Option<&[u8]>) -> Bytes {
    event(INBOUND, at, 30, |out| put_string_value(out, 1, reason))
}

/// Encodes `TaskFailureDetails` for a failure that the server itself reports. It is marked as not worth a retry.
#[must_use]
pub fn failure_details(error_type: &str, message: &str) -> Bytes {
    let mut out = BytesMut::from(retriable_failure(error_type, message));
    put_bool(&mut out, 5, true);
    out.freeze()
}

/// Does the same for a failure to which retry policies apply.
#[must_use]
pub fn retriable_failure(error_type: &str, message: &str) -> Bytes {
    let mut out = BytesMut::new();
    put_text(&mut out, 1, error_type);
    put_text(&mut out, 2, message);
    out.freeze()
}

/// Encodes `ParentInstanceInfo`.
#[must_use]
pub fn parent_info(
    task_id: i32,
    name: &str,
    version: Option<&str>,
    instance: &InstanceId,
    execution: &ExecutionId,
) -> Bytes {
    let mut out = BytesMut::new();
    put_int32(&mut out, 1, task_id);
    put_string_value(&mut out, 2, Some(name.as_bytes()));
    put_string_value(&mut out, 3, version.map(str::as_bytes));
    put_message(&mut out, 4, |id| {
        put_text(id, 1, instance.as_str());
        put_string_value(id, 2, Some(execution.as_str().as_bytes()));
    });
    out.freeze()
}

fn put_tags(out: &mut BytesMut, field: u32, tags: Option<&Tags>) {
    for (key, value) in tags.into_iter().flatten() {
        put_map_entry(out, field, key, value);
    }
}
