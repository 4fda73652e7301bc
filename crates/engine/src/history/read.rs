//! Decodes the fields of stored history events that the engine needs, without the protobuf library.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{InstanceId, Timestamp};

use super::event::{CALLER, EXECUTION_MICROS, REDELIVERED, STATUS_CHANGED, TASK_QUEUE, WORKER};
use super::fields::{Field, Fields, Value};
use crate::instance::Tags;

/// A stored event, with the fields that the engine needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// ExecutionStarted, with the fields that do not follow from the instance and its execution.
    Started {
        /// Timestamp.
        at: Timestamp,
        /// Not before this time.
        scheduled_start: Option<Timestamp>,
    },
    /// ExecutionCompleted.
    Completed,
    /// TaskScheduled, with the fields that tell activities apart.
    TaskScheduled {
        /// Action id.
        id: i32,
        /// Name.
        name: Arc<str>,
        /// The activity's own version.
        version: Option<Arc<str>>,
        /// Input.
        input: Option<Bytes>,
    },
    /// TaskCompleted of this action id.
    TaskCompleted(i32),
    /// TaskFailed of this action id.
    TaskFailed(i32),
    /// SubOrchestrationInstanceCreated.
    ChildCreated(ChildCreated),
    /// SubOrchestrationInstanceCompleted of this action id.
    ChildCompleted(i32),
    /// SubOrchestrationInstanceFailed of this action id.
    ChildFailed(i32),
    /// TimerCreated: action id and due time.
    TimerCreated(i32, Timestamp),
    /// TimerFired of this action id.
    TimerFired(i32),
    /// EntityOperationCalled, with the fields that are needed to send the call again.
    OperationCalled {
        /// Id of the request.
        request_id: Arc<str>,
        /// Operation.
        operation: String,
        /// Not before this time.
        scheduled: Option<Timestamp>,
        /// Input.
        input: Option<Bytes>,
        /// The entity.
        target: String,
    },
    /// EntityOperationSignaled.
    OperationSignaled,
    /// EntityOperationCompleted of this request.
    OperationCompleted(Arc<str>),
    /// EntityOperationFailed of this request.
    OperationFailed(Arc<str>),
    /// EntityLockRequested, with the fields that are needed to request the locks again.
    LockRequested {
        /// Id of the critical section.
        section: Arc<str>,
        /// Entities as the worker named them.
        lock_set: Vec<String>,
    },
    /// EntityLockGranted of this critical section.
    LockGranted(Arc<str>),
    /// EntityUnlockSent.
    Unlocked {
        /// Id of the critical section; if empty, any section that holds the entity.
        section: Arc<str>,
        /// The entity as the worker named it.
        target: String,
    },
    /// EventSent. It may be a message to an entity: see [`super::classic`].
    Sent {
        /// Id of the target.
        target: String,
        /// Name.
        name: String,
        /// Input.
        input: Option<Bytes>,
    },
    /// EventRaised of this name.
    Raised(Arc<str>),
    /// OrchestratorStarted, with which a turn begins.
    TurnStarted,
    /// ExecutionRewound.
    Rewound,
    /// Any other event, or a malformed one.
    Other,
}

/// A child as its parent's history describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildCreated {
    /// Action id.
    pub id: i32,
    /// The child.
    pub instance: InstanceId,
    /// Name.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Input.
    pub input: Option<Bytes>,
    /// Encoded `TraceContext`.
    pub trace: Option<Bytes>,
    /// Tags: the parent's and the action's.
    pub tags: Vec<(String, String)>,
}

/// Returns the ID of an event. For a step, that is the ID of its action.
pub(crate) fn id_of(event: &[u8]) -> i32 {
    int32(event, 1)
}

/// Returns when an event happened.
#[must_use]
pub fn time_of(event: &[u8]) -> Option<Timestamp> {
    let at = fields(event).find(|field| field.number == 2)?;
    Some(timestamp(at.content()))
}

/// Returns for how long a worker has had an activity, from the event with its result.
#[must_use]
pub fn execution_time(event: &[u8]) -> Option<Duration> {
    let time = fields(event).find(|field| field.number == EXECUTION_MICROS)?;
    match time.value {
        Value::Varint(micros) => Some(Duration::from_micros(micros)),
        Value::Bytes(_) | Value::Fixed => None,
    }
}

/// Returns whether a worker may have had an activity before its [`execution_time`], from the event with its result.
#[must_use]
pub fn is_redelivered(event: &[u8]) -> bool {
    fields(event).any(|field| field.number == REDELIVERED)
}

/// Returns whether a turn with an external event has changed the custom status, from its OrchestratorStarted.
pub(super) fn has_changed_status(event: &[u8]) -> bool {
    fields(body_of(event).unwrap_or_default()).any(|field| field.number == STATUS_CHANGED)
}

/// Returns the name or address of the worker that has run an activity, from the event with its result.
#[must_use]
pub fn worker_of(event: &[u8]) -> Option<&str> {
    str::from_utf8(content(body_of(event)?, WORKER)?).ok()
}

/// Returns the task queue of an activity, from the event with its result.
#[must_use]
pub fn task_queue_of(event: &[u8]) -> Option<&str> {
    str::from_utf8(content(body_of(event)?, TASK_QUEUE)?).ok()
}

/// Returns the name of the caller that has terminated, suspended, resumed or rewound an instance, from that event.
#[must_use]
pub fn caller_of(event: &[u8]) -> Option<&str> {
    str::from_utf8(content(body_of(event)?, CALLER)?).ok()
}

/// Returns the indexes of the ExecutionSuspended events that no ExecutionResumed follows.
pub(crate) fn open_suspensions(events: &[Bytes]) -> impl Iterator<Item = usize> {
    const SUSPENDED: u32 = 21;
    const RESUMED: u32 = 22;
    let kinds = events.iter().map(|it| kind_of(it)).enumerate().rev();
    let since_resumed = kinds.take_while(|(_, kind)| *kind != RESUMED);
    since_resumed.filter_map(|(index, kind)| (kind == SUSPENDED).then_some(index))
}

/// Returns whether an event is an ExecutionTerminated.
pub(crate) fn is_termination(event: &[u8]) -> bool {
    kind_of(event) == 5
}

/// Returns the encoded `TaskFailureDetails` in an ExecutionCompleted event.
pub(crate) fn final_failure(event: &[u8]) -> Option<&[u8]> {
    content(content(event, 4)?, 3)
}

/// Returns the time at which the timer of a TimerFired event was due.
pub(crate) fn timer_due(event: &[u8]) -> Option<Timestamp> {
    content(content(event, 13)?, 1).map(timestamp)
}

/// Returns the name of an EventRaised event.
pub(crate) fn raised_name(event: &[u8]) -> Option<&str> {
    str::from_utf8(content(content(event, 17)?, 1)?).ok()
}

/// Returns the input of an EventRaised event.
pub(crate) fn raised_input(event: &[u8]) -> Option<&[u8]> {
    wrapped(content(event, 17)?, 2)
}

/// Returns the input and the scheduled time of an EntityOperationSignaled event.
pub(crate) fn signal_details(event: &Bytes) -> (Option<Bytes>, Option<Timestamp>) {
    let body = content(event, 23).unwrap_or_default();
    let input = wrapped(body, 4).map(|it| event.slice_ref(it));
    (input, content(body, 3).map(timestamp))
}

/// Returns the fields that belong to an event's kind.
pub(super) fn body_of(event: &[u8]) -> Option<&[u8]> {
    content(event, kind_of(event))
}

/// Returns the field number of an event's kind, without decoding the event.
pub(super) fn kind_of(event: &[u8]) -> u32 {
    let bodies = fields(event).filter(|it| it.number > 2 && matches!(it.value, Value::Bytes(_)));
    bodies.last().map_or(0, |it| it.number)
}

/// Returns whether an event is a TaskFailed.
#[must_use]
pub fn is_task_failure(event: &[u8]) -> bool {
    kind_of(event) == 8
}

/// Returns the encoded `TaskFailureDetails` in a TaskFailed, SubOrchestrationInstanceFailed or EntityOperationFailed event.
#[must_use]
pub fn failure_of(event: &Bytes) -> Option<Bytes> {
    let failure = content(body_of(event)?, 2)?;
    Some(event.slice_ref(failure))
}

/// Reads one unframed event.
#[must_use]
pub fn read(event: &Bytes) -> Stored {
    read_event(event).unwrap_or(Stored::Other)
}

/// Returns the tags in the TaskScheduled event of an activity.
#[must_use]
pub fn activity_tags(event: &[u8]) -> Tags {
    let entries = contents(content(event, 6).unwrap_or_default(), 5);
    entries
        .map(|entry| (text(entry, 1), text(entry, 2)))
        .collect()
}

/// Returns the name in an encoded `ParentInstanceInfo`.
#[must_use]
pub fn parent_name(info: &[u8]) -> String {
    wrapped_text(info, 2).unwrap_or_default()
}

/// Returns the output that an ExecutionTerminated event gives the instance.
pub(crate) fn termination_output(event: &Bytes) -> Option<Bytes> {
    let output = wrapped(content(event, 5)?, 1)?;
    Some(event.slice_ref(output))
}

/// Returns the entity that an EntityOperationSignaled event is for.
pub(crate) fn signal_target(event: &[u8]) -> Option<String> {
    wrapped_text(content(event, 23)?, 5)
}

/// Returns the name of the operation in an EntityOperationSignaled or EntityOperationCalled event.
pub(crate) fn operation_name(event: &[u8]) -> String {
    text(content(event, kind_of(event)).unwrap_or_default(), 2)
}

/// Returns the input of an entity's signal or call.
#[must_use]
pub fn operation_input(event: &[u8]) -> Option<&[u8]> {
    wrapped(body_of(event)?, 4)
}

fn read_event(event: &Bytes) -> Option<Stored> {
    let (mut id, mut at, mut kind, mut body) = (0, None, 0, &[][..]);
    for field in fields(event) {
        match (field.number, field.value) {
            (1, Value::Varint(value)) => id = value as i32,
            (2, Value::Bytes(value)) => at = Some(timestamp(value)),
            (number, Value::Bytes(value)) => (kind, body) = (number, value),
            _ => {}
        }
    }
    let number = |field| int32(body, field);
    let text = |field| text(body, field);
    let kept = |content| event.slice_ref(content);
    Some(match kind {
        3 => Stored::Started {
            at: at?,
            scheduled_start: content(body, 6).map(timestamp),
        },
        4 => Stored::Completed,
        6 => Stored::TaskScheduled {
            id,
            name: text(1).into(),
            version: wrapped_text(body, 2).map(Into::into),
            input: wrapped(body, 3).map(kept),
        },
        7 => Stored::TaskCompleted(number(1)),
        8 => Stored::TaskFailed(number(1)),
        9 => Stored::ChildCreated(ChildCreated {
            id,
            instance: InstanceId::trusted(text(1)),
            name: text(2).into(),
            version: wrapped_text(body, 3).map(Into::into),
            input: wrapped(body, 4).map(kept),
            trace: content(body, 5).map(kept),
            tags: map_entries(body, 6),
        }),
        10 => Stored::ChildCompleted(number(1)),
        11 => Stored::ChildFailed(number(1)),
        12 => Stored::TimerCreated(id, timestamp(content(body, 1)?)),
        13 => Stored::TimerFired(number(2)),
        14 => Stored::TurnStarted,
        16 => Stored::Sent {
            target: text(1),
            name: text(2),
            input: wrapped(body, 3).map(kept),
        },
        17 => Stored::Raised(text(1).into()),
        23 => Stored::OperationSignaled,
        24 => Stored::OperationCalled {
            request_id: text(1).into(),
            operation: text(2),
            scheduled: content(body, 3).map(timestamp),
            input: wrapped(body, 4).map(kept),
            target: wrapped_text(body, 7)?,
        },
        25 => Stored::OperationCompleted(text(1).into()),
        26 => Stored::OperationFailed(text(1).into()),
        27 => Stored::LockRequested {
            section: text(1).into(),
            lock_set: contents(body, 2).filter_map(utf8).collect(),
        },
        28 => Stored::LockGranted(text(1).into()),
        29 => Stored::Unlocked {
            section: text(1).into(),
            target: wrapped_text(body, 3)?,
        },
        30 => Stored::Rewound,
        _ => Stored::Other,
    })
}

fn fields(message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    Fields::of(message).map_while(Result::ok)
}

/// Returns the content of each occurrence of a length-delimited field.
fn contents(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    fields(message).filter_map(move |field| match field.value {
        Value::Bytes(content) if field.number == number => Some(content),
        _ => None,
    })
}

/// Returns the content of the last occurrence of a length-delimited field.
fn content(message: &[u8], number: u32) -> Option<&[u8]> {
    contents(message, number).last()
}

fn int32(message: &[u8], number: u32) -> i32 {
    let values = fields(message).filter_map(|field| match field.value {
        Value::Varint(value) if field.number == number => Some(value as i32),
        _ => None,
    });
    values.last().unwrap_or(0)
}

fn utf8(content: &[u8]) -> Option<String> {
    String::from_utf8(content.to_vec()).ok()
}

fn text(message: &[u8], number: u32) -> String {
    content(message, number).and_then(utf8).unwrap_or_default()
}

/// Returns the content of a `StringValue` field.
fn wrapped(message: &[u8], number: u32) -> Option<&[u8]> {
    Some(content(content(message, number)?, 1).unwrap_or_default())
}

fn wrapped_text(message: &[u8], number: u32) -> Option<String> {
    utf8(wrapped(message, number)?)
}

fn map_entries(message: &[u8], number: u32) -> Vec<(String, String)> {
    let entries = contents(message, number);
    entries
        .map(|entry| (text(entry, 1), text(entry, 2)))
        .collect()
}

fn timestamp(message: &[u8]) -> Timestamp {
    let mut at = Timestamp::EPOCH;
    for field in fields(message) {
        match (field.number, field.value) {
            (1, Value::Varint(seconds)) => at.seconds = seconds as i64,
            (2, Value::Varint(nanos)) => at.nanos = u32::try_from(nanos).unwrap_or(0),
            _ => {}
        }
    }
    at
}
