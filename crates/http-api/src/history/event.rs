//! Converts stored history events to the type of the API.

use longhaul_http_types::{HistoryEvent, HistoryEventType as Type, Payload};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{HistoryEvent as Stored, OrchestrationStatus, TraceContext};

use crate::render::{self, Cut, failure, payload};

/// Options for the conversion of an event.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Context<'a> {
    /// Maximum size of payload texts.
    pub(crate) cut: Cut,
    /// Path of the history in the API, for links to whole payloads.
    pub(crate) path: &'a str,
}

/// Converts an event. `index` is its position in the history, counted from 0.
pub(crate) fn render(index: u64, event: Stored, context: Context<'_>) -> HistoryEvent {
    let to_json = HistoryEvent {
        index,
        event_id: event.event_id,
        timestamp: event
            .timestamp
            .map(|at| render::time(render::from_wire(at))),
        ..HistoryEvent::default()
    };
    let Some(kind) = event.event_type else {
        return to_json;
    };
    let text = |text: Option<String>| text.map(|text| context.payload(index, &text));
    let time =
        |at: Option<prost_types::Timestamp>| at.map(|at| render::time(render::from_wire(at)));
    let tags = |tags: std::collections::BTreeMap<String, String>| {
        Some(tags).filter(|tags| !tags.is_empty())
    };
    match kind {
        EventType::OrchestratorStarted(_) => to_json.of(Type::OrchestratorStarted),
        EventType::OrchestratorCompleted(_) => to_json.of(Type::OrchestratorCompleted),
        EventType::ExecutionStarted(it) => HistoryEvent {
            name: Some(it.name),
            version: it.version,
            input: text(it.input),
            parent_instance: it
                .parent_instance
                .and_then(|parent| parent.orchestration_instance)
                .map(|parent| parent.instance_id),
            scheduled_start: time(it.scheduled_start_timestamp),
            tags: tags(it.tags),
            trace_id: it.parent_trace_context.as_ref().and_then(trace_id),
            ..to_json.of(Type::ExecutionStarted)
        },
        EventType::ExecutionCompleted(it) => HistoryEvent {
            status: Some(status(it.orchestration_status())),
            result: text(it.result),
            failure: it.failure_details.map(failure),
            ..to_json.of(Type::ExecutionCompleted)
        },
        EventType::ExecutionTerminated(it) => HistoryEvent {
            reason: text(it.input),
            recurse: Some(it.recurse),
            ..to_json.of(Type::ExecutionTerminated)
        },
        EventType::ExecutionSuspended(it) => HistoryEvent {
            reason: text(it.input),
            ..to_json.of(Type::ExecutionSuspended)
        },
        EventType::ExecutionResumed(it) => HistoryEvent {
            reason: text(it.input),
            ..to_json.of(Type::ExecutionResumed)
        },
        EventType::ExecutionRewound(it) => HistoryEvent {
            reason: text(it.reason),
            ..to_json.of(Type::ExecutionRewound)
        },
        EventType::TaskScheduled(it) => HistoryEvent {
            name: Some(it.name),
            version: it.version,
            input: text(it.input),
            tags: tags(it.tags),
            ..to_json.of(Type::TaskScheduled)
        },
        EventType::TaskCompleted(it) => HistoryEvent {
            scheduled_id: Some(it.task_scheduled_id),
            result: text(it.result),
            ..to_json.of(Type::TaskCompleted)
        },
        EventType::TaskFailed(it) => HistoryEvent {
            scheduled_id: Some(it.task_scheduled_id),
            failure: it.failure_details.map(failure),
            ..to_json.of(Type::TaskFailed)
        },
        EventType::SubOrchestrationInstanceCreated(it) => HistoryEvent {
            instance_id: Some(it.instance_id),
            name: Some(it.name),
            version: it.version,
            input: text(it.input),
            tags: tags(it.tags),
            ..to_json.of(Type::SubOrchestrationCreated)
        },
        EventType::SubOrchestrationInstanceCompleted(it) => HistoryEvent {
            scheduled_id: Some(it.task_scheduled_id),
            result: text(it.result),
            ..to_json.of(Type::SubOrchestrationCompleted)
        },
        EventType::SubOrchestrationInstanceFailed(it) => HistoryEvent {
            scheduled_id: Some(it.task_scheduled_id),
            failure: it.failure_details.map(failure),
            ..to_json.of(Type::SubOrchestrationFailed)
        },
        EventType::TimerCreated(it) => HistoryEvent {
            fire_at: time(it.fire_at),
            ..to_json.of(Type::TimerCreated)
        },
        EventType::TimerFired(it) => HistoryEvent {
            timer_id: Some(it.timer_id),
            fire_at: time(it.fire_at),
            ..to_json.of(Type::TimerFired)
        },
        EventType::EventSent(it) => HistoryEvent {
            instance_id: Some(it.instance_id),
            name: Some(it.name),
            input: text(it.input),
            ..to_json.of(Type::EventSent)
        },
        EventType::EventRaised(it) => HistoryEvent {
            name: Some(it.name),
            input: text(it.input),
            ..to_json.of(Type::EventRaised)
        },
        EventType::EntityOperationSignaled(it) => HistoryEvent {
            request_id: Some(it.request_id),
            entity_id: it.target_instance_id,
            operation: Some(it.operation),
            input: text(it.input),
            scheduled_time: time(it.scheduled_time),
            ..to_json.of(Type::EntitySignaled)
        },
        EventType::EntityOperationCalled(it) => HistoryEvent {
            request_id: Some(it.request_id),
            entity_id: it.target_instance_id,
            operation: Some(it.operation),
            input: text(it.input),
            scheduled_time: time(it.scheduled_time),
            ..to_json.of(Type::EntityCalled)
        },
        EventType::EntityOperationCompleted(it) => HistoryEvent {
            request_id: Some(it.request_id),
            result: text(it.output),
            ..to_json.of(Type::EntityCompleted)
        },
        EventType::EntityOperationFailed(it) => HistoryEvent {
            request_id: Some(it.request_id),
            failure: it.failure_details.map(failure),
            ..to_json.of(Type::EntityFailed)
        },
        EventType::EntityLockRequested(it) => HistoryEvent {
            section_id: Some(it.critical_section_id),
            entities: Some(it.lock_set),
            ..to_json.of(Type::EntityLockRequested)
        },
        EventType::EntityLockGranted(it) => HistoryEvent {
            section_id: Some(it.critical_section_id),
            ..to_json.of(Type::EntityLockGranted)
        },
        EventType::EntityUnlockSent(it) => HistoryEvent {
            section_id: Some(it.critical_section_id),
            entity_id: it.target_instance_id,
            ..to_json.of(Type::EntityUnlocked)
        },
        EventType::ContinueAsNew(it) => HistoryEvent {
            input: text(it.input),
            ..to_json.of(Type::ContinuedAsNew)
        },
        EventType::GenericEvent(_) => to_json.other("GenericEvent"),
        EventType::HistoryState(_) => to_json.other("HistoryState"),
    }
}

impl Context<'_> {
    fn payload(&self, index: u64, text: &str) -> Payload {
        payload(text.as_bytes(), self.cut, || {
            Some(format!("{}/{index}/payload", self.path))
        })
    }
}

trait Typed: Sized {
    fn of(self, kind: Type) -> Self;
    fn other(self, name: &str) -> Self;
}

impl Typed for HistoryEvent {
    fn of(self, kind: Type) -> Self {
        Self { kind, ..self }
    }

    fn other(self, name: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            ..self
        }
    }
}

fn status(status: OrchestrationStatus) -> String {
    let name = match status {
        OrchestrationStatus::Running => "Running",
        OrchestrationStatus::Completed => "Completed",
        OrchestrationStatus::ContinuedAsNew => "ContinuedAsNew",
        OrchestrationStatus::Failed => "Failed",
        OrchestrationStatus::Canceled => "Canceled",
        OrchestrationStatus::Terminated => "Terminated",
        OrchestrationStatus::Pending => "Pending",
        OrchestrationStatus::Suspended => "Suspended",
    };
    name.to_owned()
}

/// Returns the trace id: the second field of the W3C `traceparent`.
pub(crate) fn trace_id(context: &TraceContext) -> Option<String> {
    let id = context.trace_parent.split('-').nth(1)?;
    let is_id = id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id.then(|| id.to_owned())
}

/// Returns the whole payload of an event: its input, result or reason.
pub(crate) fn payload_of(event: Stored) -> Option<String> {
    match event.event_type? {
        EventType::ExecutionStarted(it) => it.input,
        EventType::ExecutionCompleted(it) => it.result,
        EventType::ExecutionTerminated(it) => it.input,
        EventType::ExecutionSuspended(it) => it.input,
        EventType::ExecutionResumed(it) => it.input,
        EventType::ExecutionRewound(it) => it.reason,
        EventType::TaskScheduled(it) => it.input,
        EventType::TaskCompleted(it) => it.result,
        EventType::SubOrchestrationInstanceCreated(it) => it.input,
        EventType::SubOrchestrationInstanceCompleted(it) => it.result,
        EventType::EventSent(it) => it.input,
        EventType::EventRaised(it) => it.input,
        EventType::EntityOperationSignaled(it) => it.input,
        EventType::EntityOperationCalled(it) => it.input,
        EventType::EntityOperationCompleted(it) => it.output,
        EventType::ContinueAsNew(it) => it.input,
        EventType::GenericEvent(it) => it.data,
        EventType::OrchestratorStarted(_)
        | EventType::OrchestratorCompleted(_)
        | EventType::TaskFailed(_)
        | EventType::SubOrchestrationInstanceFailed(_)
        | EventType::TimerCreated(_)
        | EventType::TimerFired(_)
        | EventType::HistoryState(_)
        | EventType::EntityOperationFailed(_)
        | EventType::EntityLockRequested(_)
        | EventType::EntityLockGranted(_)
        | EventType::EntityUnlockSent(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::{TaskCompletedEvent, TaskScheduledEvent};

    use super::*;

    fn event(event_id: i32, kind: EventType) -> Stored {
        Stored {
            event_id,
            timestamp: Some(prost_types::Timestamp {
                seconds: 1,
                nanos: 0,
            }),
            event_type: Some(kind),
        }
    }

    fn to_json(event: Stored) -> serde_json::Value {
        let context = Context {
            cut: Cut(4),
            path: "/h",
        };
        serde_json::to_value(render(7, event, context)).expect("JSON")
    }

    #[test]
    fn events_have_only_the_fields_of_their_type() {
        let scheduled = TaskScheduledEvent {
            name: "Charge".to_owned(),
            input: Some("123456".to_owned()),
            ..TaskScheduledEvent::default()
        };
        assert_eq!(
            to_json(event(3, EventType::TaskScheduled(scheduled))),
            serde_json::json!({
                "index": 7, "eventId": 3, "timestamp": "1970-01-01T00:00:01.000Z", "type": "TaskScheduled",
                "name": "Charge",
                "input": { "text": "1234", "bytes": 6, "truncated": true, "href": "/h/7/payload" },
            })
        );
        let completed = TaskCompletedEvent {
            task_scheduled_id: 3,
            result: None,
        };
        assert_eq!(
            to_json(event(-1, EventType::TaskCompleted(completed))),
            serde_json::json!({
                "index": 7, "eventId": -1, "timestamp": "1970-01-01T00:00:01.000Z", "type": "TaskCompleted",
                "scheduledId": 3,
            })
        );
    }

    #[test]
    fn trace_ids_are_read_from_the_trace_context() {
        let trace = |parent: &str| {
            trace_id(&TraceContext {
                trace_parent: parent.to_owned(),
                ..TraceContext::default()
            })
        };
        let id = "4bf92f3577b34da6a3ce929d0e0e4736";
        let parent = format!("00-{id}-00f067aa0ba902b7-01");
        assert_eq!(trace(&parent).as_deref(), Some(id));
        assert_eq!(trace(""), None);
        assert_eq!(trace("00-xyz-1-01"), None);
    }
}
