//! Bad input from clients that compute turns: events in the wrong position, and events with invalid parts.

use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    EntityOperationCalledEvent, EventRaisedEvent, ExecutionCompletedEvent, ExecutionStartedEvent,
    HistoryEvent, OrchestrationInstance, TaskScheduledEvent, TimerFiredEvent,
};
use prost::Message;

use super::requests::good;
use super::values::Named;
use super::world::PAYLOAD_BYTES_MAX;
use crate::rpc::Rpc;
use crate::testing::wire::{Value, at, put};
use crate::validation::Row;
use crate::validation::fields;
use crate::validation::rules::{self, Rule};

/// Returns messages that break the rule; none if the rule is not about events.
pub(super) fn spoilt(row: &Row, rule: &Rule, rpc: Rpc) -> Vec<Named> {
    if *rule == rules::NO_WORK_ITEM {
        return vec![("never given out".to_owned(), good(rpc))];
    }
    if *row == fields::SENT_EVENT || *row == fields::SENT_VERSION {
        return sent(rule, rpc);
    }
    let events: Vec<(&str, Vec<u8>)> = if *rule == rules::EVENT_UNDECODABLE {
        vec![("cut off", vec![0x0A]), ("a text", b"text".to_vec())]
    } else if *row == fields::NEW_RESULT {
        let completed = ExecutionCompletedEvent {
            result: Some("x".repeat(PAYLOAD_BYTES_MAX + 1)),
            ..Default::default()
        };
        let completed = event(EventType::ExecutionCompleted(completed));
        vec![("one byte too many", completed.encode_to_vec())]
    } else if *row == fields::TASK_TEXTS {
        vec![("one byte too many", task(rule))]
    } else if *row == fields::NEW_TIMERS && *rule != rules::EVENT_KIND {
        timers(rule)
    } else if *row == fields::NEW_HISTORY && *rule == rules::TIMESTAMP {
        let started = EventType::OrchestratorStarted(Default::default());
        let event = HistoryEvent {
            timestamp: Some(no_time()),
            ..event(started)
        };
        vec![("no time of this world", event.encode_to_vec())]
    } else if *row == fields::ACTIVITY_EVENT {
        let started = EventType::OrchestratorStarted(Default::default());
        vec![("no result", event(started).encode_to_vec())]
    } else if *rule == rules::EVENT_KIND {
        vec![("of no type", HistoryEvent::default().encode_to_vec())]
    } else {
        return Vec::new();
    };
    let path = row.field.split('.').next().unwrap_or_default();
    let way = at(rpc, path).expect("a field");
    let message = |event| [good(rpc), put(&way, &Value::Message(event))].concat();
    let events = events.into_iter();
    events
        .map(|(what, event)| (what.to_owned(), message(event)))
        .collect()
}

fn event(event_type: EventType) -> HistoryEvent {
    HistoryEvent {
        event_type: Some(event_type),
        ..Default::default()
    }
}

fn no_time() -> prost_types::Timestamp {
    prost_types::Timestamp {
        seconds: 0,
        nanos: -1,
    }
}

fn task(rule: &Rule) -> Vec<u8> {
    let long = || "x".repeat(1025);
    let mut task = TaskScheduledEvent::default();
    if *rule == rules::NAME_LENGTH {
        task.name = long();
    } else if *rule == rules::VERSION_LENGTH {
        task.version = Some(long());
    } else {
        task.input = Some("x".repeat(PAYLOAD_BYTES_MAX + 1));
    }
    event(EventType::TaskScheduled(task)).encode_to_vec()
}

fn timers(rule: &Rule) -> Vec<(&'static str, Vec<u8>)> {
    let fire_at = (*rule == rules::TIMESTAMP).then(no_time);
    let timer = TimerFiredEvent {
        fire_at,
        timer_id: 1,
    };
    vec![("one", event(EventType::TimerFired(timer)).encode_to_vec())]
}

/// Returns a message with an invalid event for another instance, in the field that the call has for such events.
fn sent(rule: &Rule, rpc: Rpc) -> Vec<Named> {
    let long = || "x".repeat(1025);
    let called = |operation: String, scheduled_time| {
        event(EventType::EntityOperationCalled(
            EntityOperationCalledEvent {
                operation,
                scheduled_time,
                ..Default::default()
            },
        ))
    };
    let raised = |name: &str, input: String| {
        event(EventType::EventRaised(EventRaisedEvent {
            name: name.to_owned(),
            input: Some(input),
        }))
    };
    let (target, event) = if *rule == rules::EVENT_KIND {
        ("live", HistoryEvent::default())
    } else if *rule == rules::CLASSIC_MESSAGE {
        ("@counter@a", raised("Paid", "{}".to_owned()))
    } else if *rule == rules::NAME_LENGTH {
        ("@counter@a", called(long(), None))
    } else if *rule == rules::TIMESTAMP {
        ("@counter@a", called("add".to_owned(), Some(no_time())))
    } else if *rule == rules::VERSION_LENGTH {
        let started = ExecutionStartedEvent {
            name: "Order".to_owned(),
            version: Some(long()),
            ..Default::default()
        };
        ("child", event(EventType::ExecutionStarted(started)))
    } else {
        ("live", raised("Paid", "x".repeat(PAYLOAD_BYTES_MAX + 1)))
    };
    let instance = OrchestrationInstance {
        instance_id: target.to_owned(),
        execution_id: None,
    };
    // AddEventRequest and OrchestratorMessage have the same fields.
    let message = longhaul_proto::backend::v1::OrchestratorMessage {
        instance: Some(instance),
        event: Some(event),
    }
    .encode_to_vec();
    let message = match rpc {
        Rpc::AddEvent => message,
        _ => {
            let messages = at(rpc, "newMessages").or_else(|| at(rpc, "messages"));
            let way = messages.expect("it has messages");
            [good(rpc), put(&way, &Value::Message(message))].concat()
        }
    };
    vec![("one".to_owned(), message)]
}
