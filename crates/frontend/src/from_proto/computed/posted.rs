//! Events that clients send to instances and entities.

use bytes::Bytes;
use longhaul_engine::client_messages::{ClientMessage, Content, Parent, Request, Start};
use longhaul_engine::command::Undo;
use longhaul_engine::entity::Caller;
use longhaul_engine::history::event::INBOUND;
use longhaul_engine::message::ChildEnd;
use longhaul_engine::{Command, Dialect, InstanceKey};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    EventRaisedEvent, ExecutionStartedEvent, HistoryEvent, OrchestrationInstance,
    ParentInstanceInfo, TaskFailureDetails,
};
use longhaul_types::{ExecutionId, InstanceId, Timestamp};
use prost::Message;

use super::{encoded, execution};
use crate::classic;
use crate::limits::Limits;
use crate::validation::RuleViolation;
use crate::validation::fields::{SENT_EVENT, SENT_VERSION};
use crate::validation::rules::EVENT_KIND;

/// Tag of a child for which its parent does not wait. Source: `OrchestrationTags` of the framework.
const FIRE_AND_FORGET: &str = "FireAndForget";

/// Converts an event to a message. Also returns the dialect in which it is written.
pub(crate) fn posted(
    instance: OrchestrationInstance,
    event: Option<HistoryEvent>,
    now: Timestamp,
    limits: &Limits,
) -> Result<(ClientMessage, Dialect), RuleViolation> {
    let event = event.ok_or_else(|| SENT_EVENT.reject(&EVENT_KIND, "none"))?;
    let target = instance.instance_id;
    let mut dialect = Dialect::Framework;
    let content = match event.event_type.clone() {
        Some(EventType::ExecutionStarted(started)) => {
            Content::Start(Box::new(start(started, limits)?))
        }
        Some(EventType::EventRaised(raised)) if target.starts_with('@') => {
            dialect = Dialect::ClassicFramework;
            classic::request(&raised.name, raised.input.as_deref(), limits)?
        }
        Some(EventType::EventSent(sent)) if target.starts_with('@') => {
            dialect = Dialect::ClassicFramework;
            classic::request(&sent.name, sent.input.as_deref(), limits)?
        }
        Some(EventType::EventRaised(raised)) => {
            SENT_EVENT.fits(raised.input.as_deref(), limits)?;
            Content::Event(inbound(event, now))
        }
        // Source: the runtime state of one engine has the event as it was sent, and not as it arrives.
        Some(EventType::EventSent(sent)) => {
            SENT_EVENT.fits(sent.input.as_deref(), limits)?;
            let raised = EventType::EventRaised(EventRaisedEvent {
                name: sent.name,
                input: sent.input,
            });
            let event = HistoryEvent {
                event_type: Some(raised),
                ..event
            };
            Content::Event(inbound(event, now))
        }
        Some(EventType::SubOrchestrationInstanceCompleted(completed)) => {
            let end = ChildEnd::Completed(completed.result.map(Into::into));
            Content::ChildEnded(inbound(event, now), end)
        }
        Some(EventType::SubOrchestrationInstanceFailed(failed)) => {
            let end = ChildEnd::Failed(failure(failed.failure_details));
            Content::ChildEnded(inbound(event, now), end)
        }
        Some(EventType::ExecutionTerminated(terminated)) => Content::Terminate {
            output: SENT_EVENT.payload(terminated.input, limits)?,
            recurse: terminated.recurse,
        },
        Some(EventType::EntityOperationSignaled(signal)) => Content::Operation(Request {
            caller: None,
            id: signal.request_id,
            operation: SENT_EVENT.name_if_any(signal.operation, limits)?,
            input: SENT_EVENT.payload(signal.input, limits)?,
            scheduled: SENT_EVENT.timestamp_if_any(signal.scheduled_time)?,
        }),
        Some(EventType::EntityOperationCalled(call)) => Content::Operation(Request {
            caller: Some(caller(
                call.parent_instance_id.unwrap_or_default(),
                call.parent_execution_id,
            )),
            id: call.request_id,
            operation: SENT_EVENT.name_if_any(call.operation, limits)?,
            input: SENT_EVENT.payload(call.input, limits)?,
            scheduled: SENT_EVENT.timestamp_if_any(call.scheduled_time)?,
        }),
        Some(EventType::EntityLockRequested(lock)) => Content::Lock {
            section: lock.critical_section_id,
            lock_set: lock.lock_set,
            owner: lock.parent_instance_id.map(|id| caller(id, None)),
        },
        Some(EventType::EntityUnlockSent(unlock)) => Content::Unlock {
            section: unlock.critical_section_id,
            owner: unlock.parent_instance_id.map(|id| caller(id, None)),
        },
        Some(
            EventType::TaskCompleted(_)
            | EventType::TaskFailed(_)
            | EventType::TimerFired(_)
            | EventType::EntityOperationCompleted(_)
            | EventType::EntityOperationFailed(_)
            | EventType::EntityLockGranted(_),
        ) => Content::Event(inbound(event, now)),
        Some(_) | None => {
            return Err(SENT_EVENT.reject(&EVENT_KIND, "clients cannot send events of this type"));
        }
    };
    let posted = ClientMessage {
        target,
        execution: execution(instance.execution_id),
        content,
    };
    Ok((posted, dialect))
}

/// Returns the command for an event that terminates, suspends, resumes or rewinds an orchestration; `None` for other
/// events. `fresh` creates the execution id for a rewind.
pub(crate) fn steering(
    key: &InstanceKey,
    event: &HistoryEvent,
    limits: &Limits,
    fresh: impl FnOnce() -> ExecutionId,
) -> Result<Option<Command>, RuleViolation> {
    let key = || key.clone();
    let reason = |text: &Option<String>| SENT_EVENT.payload(text.clone(), limits);
    Ok(Some(match &event.event_type {
        Some(EventType::ExecutionTerminated(terminated)) => Command::Terminate {
            key: key(),
            output: reason(&terminated.input)?,
            recurse: terminated.recurse,
        },
        Some(EventType::ExecutionSuspended(suspended)) => Command::Suspend {
            key: key(),
            reason: reason(&suspended.input)?,
        },
        Some(EventType::ExecutionResumed(resumed)) => Command::Resume {
            key: key(),
            reason: reason(&resumed.input)?,
        },
        Some(EventType::ExecutionRewound(rewound)) => Command::Rewind {
            key: key(),
            execution: fresh(),
            reason: reason(&rewound.reason)?,
            undo: Undo::UnhandledFailures,
        },
        Some(_) | None => return Ok(None),
    }))
}

/// Encodes an event in the form that it has in an inbox.
fn inbound(mut event: HistoryEvent, now: Timestamp) -> Bytes {
    event.event_id = INBOUND;
    event
        .timestamp
        .get_or_insert_with(|| crate::to_proto::timestamp(now));
    event.encode_to_vec().into()
}

/// Encodes failure details. Replaces missing ones, because SDKs read them without checking that they exist.
fn failure(details: Option<TaskFailureDetails>) -> Bytes {
    let unexplained = || TaskFailureDetails {
        error_type: "OrchestrationFailed".into(),
        error_message: "the sub-orchestration failed without saying why".into(),
        ..Default::default()
    };
    details.unwrap_or_else(unexplained).encode_to_vec().into()
}

/// Returns the caller. Without an execution id, it is the sender's own execution.
fn caller(instance: String, execution_id: Option<String>) -> Caller {
    Caller {
        instance: InstanceId::trusted(instance),
        execution: execution(execution_id).unwrap_or_else(|| ExecutionId::new("")),
    }
}

fn start(started: ExecutionStartedEvent, limits: &Limits) -> Result<Start, RuleViolation> {
    let is_awaited = !started.tags.contains_key(FIRE_AND_FORGET);
    let instance = started.orchestration_instance.unwrap_or_default();
    Ok(Start {
        execution: execution(instance.execution_id),
        name: SENT_EVENT.name_if_any(started.name, limits)?,
        version: SENT_VERSION.version(started.version, limits)?,
        input: SENT_EVENT.payload(started.input, limits)?,
        scheduled: SENT_EVENT.timestamp_if_any(started.scheduled_start_timestamp)?,
        tags: started.tags,
        trace: encoded(started.parent_trace_context),
        parent: started.parent_instance.filter(|_| is_awaited).map(parent),
    })
}

fn parent(info: ParentInstanceInfo) -> Parent {
    let instance = info.orchestration_instance.clone().unwrap_or_default();
    Parent {
        caller: caller(instance.instance_id, instance.execution_id),
        task_id: info.task_scheduled_id,
        info: info.encode_to_vec().into(),
    }
}
