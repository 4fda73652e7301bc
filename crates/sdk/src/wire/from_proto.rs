//! Reads the messages that a server sends.

use std::time::SystemTime;

use longhaul_contract::sidecar as proto;
use longhaul_contract::sidecar::history_event::EventType;
use prost_types::Timestamp;
use prost_types::value::Kind;

use super::{DATA, RUST_TYPE};
use crate::Failure;
use crate::data::Payload;
use crate::history::{Action, EntityMessage, ExternalEvent, HistoryEvent, Invocation};

/// Converts the events that matter to an orchestration, and leaves out the others.
pub(crate) fn events(events: Vec<proto::HistoryEvent>) -> impl Iterator<Item = HistoryEvent> {
    events.into_iter().filter_map(event)
}

fn event(event: proto::HistoryEvent) -> Option<HistoryEvent> {
    let ended = |id, outcome| HistoryEvent::Ended { id, outcome };
    let replied = |request, outcome| HistoryEvent::Answered { request, outcome };
    let failed = |details: Option<_>| Err(failure(details.unwrap_or_default()));
    Some(match event.event_type? {
        EventType::OrchestratorStarted(_) => HistoryEvent::TurnStarted(time(event.timestamp)),
        EventType::ExecutionStarted(it) => HistoryEvent::Started {
            call: invocation(it.name, it.version, it.input),
            at: time(event.timestamp),
        },
        EventType::TaskCompleted(it) => ended(it.task_scheduled_id, Ok(it.result)),
        EventType::TaskFailed(it) => ended(it.task_scheduled_id, failed(it.failure_details)),
        EventType::SubOrchestrationInstanceCompleted(it) => {
            ended(it.task_scheduled_id, Ok(it.result))
        }
        EventType::SubOrchestrationInstanceFailed(it) => {
            ended(it.task_scheduled_id, failed(it.failure_details))
        }
        EventType::TimerFired(it) => HistoryEvent::TimerFired { id: it.timer_id },
        EventType::EventRaised(it) => HistoryEvent::Raised(ExternalEvent {
            name: it.name,
            data: it.input,
        }),
        EventType::EntityOperationCompleted(it) => replied(it.request_id, Ok(it.output)),
        EventType::EntityOperationFailed(it) => replied(it.request_id, failed(it.failure_details)),
        EventType::EntityLockGranted(it) => replied(it.critical_section_id, Ok(None)),
        EventType::ExecutionSuspended(_) => HistoryEvent::Suspended,
        EventType::ExecutionResumed(_) => HistoryEvent::Resumed,
        EventType::ExecutionTerminated(it) => HistoryEvent::Terminated(it.input),
        other => HistoryEvent::Decided {
            id: event.event_id,
            action: action(other)?,
        },
    })
}

/// Returns the action that an event records.
fn action(event: EventType) -> Option<Action> {
    Some(match event {
        EventType::TaskScheduled(it) => Action::Activity(invocation(it.name, it.version, it.input)),
        EventType::SubOrchestrationInstanceCreated(it) => Action::Child {
            instance: it.instance_id,
            call: invocation(it.name, it.version, it.input),
        },
        EventType::TimerCreated(it) => Action::Timer(time(it.fire_at)),
        EventType::EventSent(it) => Action::Raise {
            instance: it.instance_id,
            event: ExternalEvent {
                name: it.name,
                data: it.input,
            },
        },
        EventType::EntityOperationCalled(it) => Action::Call {
            request: it.request_id,
            message: message(
                it.target_instance_id,
                it.operation,
                it.input,
                it.scheduled_time,
            ),
        },
        EventType::EntityOperationSignaled(it) => Action::Signal {
            request: it.request_id,
            message: message(
                it.target_instance_id,
                it.operation,
                it.input,
                it.scheduled_time,
            ),
        },
        EventType::EntityLockRequested(it) => Action::Lock {
            section: it.critical_section_id,
            entities: it.lock_set,
        },
        EventType::EntityUnlockSent(it) => Action::Unlock {
            section: it.critical_section_id,
            entity: it.target_instance_id.unwrap_or_default(),
        },
        _ => return None,
    })
}

/// Returns an operation of an entity's batch, and where its result goes; `None` if the event is not an operation.
pub(crate) fn operation(
    entity: &str,
    event: proto::HistoryEvent,
) -> Option<(EntityMessage, proto::OperationInfo)> {
    let (operation, input, request_id, response_destination) = match event.event_type? {
        EventType::EntityOperationSignaled(it) => (it.operation, it.input, it.request_id, None),
        EventType::EntityOperationCalled(it) => {
            let caller = proto::OrchestrationInstance {
                instance_id: it.parent_instance_id.unwrap_or_default(),
                execution_id: it.parent_execution_id,
            };
            (it.operation, it.input, it.request_id, Some(caller))
        }
        _ => return None,
    };
    let message = message(Some(entity.to_owned()), operation, input, None);
    Some((
        message,
        proto::OperationInfo {
            request_id,
            response_destination,
        },
    ))
}

fn message(
    entity: Option<String>,
    operation: String,
    input: Payload,
    at: Option<Timestamp>,
) -> EntityMessage {
    EntityMessage {
        entity: entity.unwrap_or_default(),
        operation: operation.into(),
        input,
        at: at.map(|at| time(Some(at))),
    }
}

pub(crate) fn invocation(name: String, version: Option<String>, input: Payload) -> Invocation {
    // Source: the .NET SDK sends an empty version instead of none.
    let version = version.filter(|it| !it.is_empty());
    Invocation::new(name.into(), version, input)
}

pub(crate) fn failure(mut details: proto::TaskFailureDetails) -> Failure {
    let mut property = |name| match details.properties.remove(name)?.kind? {
        Kind::StringValue(text) => Some(text.into()),
        _ => None,
    };
    Failure {
        rust_type: property(RUST_TYPE),
        data: property(DATA),
        kind: details.error_type,
        message: details.error_message,
        cause: details.inner_failure.map(|it| Box::new(failure(*it))),
        non_retriable: details.is_non_retriable,
    }
}

/// Converts a time. A missing one, or one before 1970, becomes the epoch.
pub(crate) fn time(at: Option<Timestamp>) -> SystemTime {
    let at = at
        .filter(|at| at.seconds >= 0)
        .and_then(|at| at.try_into().ok());
    at.unwrap_or(SystemTime::UNIX_EPOCH)
}
