//! Converts messages between orchestrations and entities from and to the first protocol of the Durable Task Framework:
//! external events with JSON payloads.
//!
//! ```text
//!   to an entity         op, op@<time>, release   see longhaul_engine::history::classic
//!   to an orchestration  <id>                     {"result"}, or {"result", "exceptionType", "failureDetails"}
//! ```
//!
//! An orchestration that uses this protocol gets its results in it, too. Source: `Entities/EventFormat` of the
//! framework. Its fields for detecting repeated and reordered messages are ignored, because neither occurs here.

use bytes::Bytes;
use longhaul_engine::client_messages::{Content, Request};
use longhaul_engine::entity::Caller;
use longhaul_engine::history::classic::{ToEntity, to_entity};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    EntityOperationCompletedEvent, EntityOperationFailedEvent, EventRaisedEvent, HistoryEvent,
    TaskFailureDetails,
};
use longhaul_types::{ExecutionId, InstanceId};
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::limits::Limits;
use crate::validation::RuleViolation;
use crate::validation::fields::SENT_EVENT;
use crate::validation::rules::CLASSIC_MESSAGE;

/// Result that an orchestration gets when it has its locks.
const LOCKED: &str = "Lock Acquisition Completed";

#[derive(Serialize, Deserialize)]
struct EntityResponse {
    result: Option<String>,
    #[serde(rename = "exceptionType", skip_serializing_if = "Option::is_none")]
    exception_type: Option<String>,
    #[serde(rename = "failureDetails", skip_serializing_if = "Option::is_none")]
    failure_details: Option<Failure>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Failure {
    error_type: String,
    error_message: String,
    stack_trace: Option<String>,
    inner_failure: Option<Box<Failure>>,
    is_non_retriable: bool,
}

/// Returns the request to an entity that an external event contains.
pub(crate) fn request(
    name: &str,
    input: Option<&str>,
    limits: &Limits,
) -> Result<Content, RuleViolation> {
    let input = input.unwrap_or_default();
    SENT_EVENT.fits(Some(input), limits)?;
    let Some(message) = to_entity(name, input.as_bytes()) else {
        let rejection =
            SENT_EVENT.reject(&CLASSIC_MESSAGE, format_args!("an event named {name:?}"));
        return Err(rejection);
    };
    let message = message.map_err(|error| SENT_EVENT.reject(&CLASSIC_MESSAGE, error))?;
    let asked = match message {
        ToEntity::Asked(asked) => asked,
        ToEntity::Released(released) => {
            return Ok(Content::Unlock {
                section: released.id.unwrap_or_default(),
                owner: released.parent.map(|id| caller(id, None)),
            });
        }
    };
    let lock_set = asked.lock_set();
    let sender = asked.parent.map(|id| caller(id, asked.parent_execution));
    if let Some(lock_set) = lock_set {
        return Ok(Content::Lock {
            section: asked.id,
            lock_set,
            owner: sender,
        });
    }
    let due: Option<prost_types::Timestamp> = match asked.due {
        Some(due) => Some(due.parse().map_err(|_| {
            SENT_EVENT.reject(&CLASSIC_MESSAGE, format_args!("a time that is {due:?}"))
        })?),
        None => None,
    };
    Ok(Content::Operation(Request {
        caller: sender.filter(|_| !asked.signal),
        id: asked.id,
        operation: asked.op.unwrap_or_default(),
        input: asked.input.map(Into::into),
        scheduled: SENT_EVENT.timestamp_if_any(due)?,
    }))
}

/// Converts an event from the inbox of an orchestration that uses this protocol. Results from entities become external
/// events; other events stay as they are.
pub(crate) fn result_as_event(event: &Bytes) -> Bytes {
    let Ok(decoded) = HistoryEvent::decode(event.clone()) else {
        return event.clone();
    };
    let done = |result| EntityResponse {
        result,
        exception_type: None,
        failure_details: None,
    };
    let (id, response) = match decoded.event_type {
        Some(EventType::EntityOperationCompleted(completed)) => {
            (completed.request_id, done(completed.output))
        }
        Some(EventType::EntityLockGranted(granted)) => {
            (granted.critical_section_id, done(Some(LOCKED.to_owned())))
        }
        Some(EventType::EntityOperationFailed(failed)) => {
            let details = failed.failure_details.unwrap_or_default();
            let response = EntityResponse {
                // Durable Functions in the process of the host send and expect the serialized exception here.
                result: Some(details.error_message.clone()),
                exception_type: Some(details.error_type.clone()),
                failure_details: Some(failure(details)),
            };
            (failed.request_id, response)
        }
        Some(_) | None => return event.clone(),
    };
    let input = serde_json::to_string(&response).expect("texts can be written");
    let raised = EventType::EventRaised(EventRaisedEvent {
        name: id,
        input: Some(input),
    });
    let event = HistoryEvent {
        event_type: Some(raised),
        ..decoded
    };
    event.encode_to_vec().into()
}

/// Converts a result that an entity's client has sent as an external event to an EntityOperationCompleted or
/// EntityOperationFailed event. Returns `None` for any other event.
pub(crate) fn plain_result(event: &Bytes) -> Option<Bytes> {
    let event = HistoryEvent::decode(event.clone()).ok()?;
    let Some(EventType::EventRaised(EventRaisedEvent {
        name: request_id,
        input,
    })) = event.event_type
    else {
        return None;
    };
    let response: EntityResponse = serde_json::from_str(&input?).ok()?;
    let failure = match (response.failure_details, response.exception_type) {
        (Some(failure), _) => Some(details(failure)),
        (None, Some(error_type)) => Some(TaskFailureDetails {
            error_type,
            error_message: response.result.clone().unwrap_or_default(),
            ..Default::default()
        }),
        (None, None) => None,
    };
    let event_type = match failure {
        None => EventType::EntityOperationCompleted(EntityOperationCompletedEvent {
            request_id,
            output: response.result,
        }),
        Some(_) => EventType::EntityOperationFailed(EntityOperationFailedEvent {
            request_id,
            failure_details: failure,
        }),
    };
    let event = HistoryEvent {
        event_type: Some(event_type),
        ..event
    };
    Some(event.encode_to_vec().into())
}

fn details(failure: Failure) -> TaskFailureDetails {
    let inner = failure.inner_failure;
    TaskFailureDetails {
        error_type: failure.error_type,
        error_message: failure.error_message,
        stack_trace: failure.stack_trace,
        inner_failure: inner.map(|inner| Box::new(details(*inner))),
        is_non_retriable: failure.is_non_retriable,
        ..Default::default()
    }
}

fn failure(details: TaskFailureDetails) -> Failure {
    Failure {
        error_type: details.error_type,
        error_message: details.error_message,
        stack_trace: details.stack_trace,
        inner_failure: details.inner_failure.map(|inner| Box::new(failure(*inner))),
        is_non_retriable: details.is_non_retriable,
    }
}

fn caller(instance: String, execution: Option<String>) -> Caller {
    Caller {
        instance: InstanceId::trusted(instance),
        execution: ExecutionId::new(execution.unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::history::{entity_event, event};
    use longhaul_types::Timestamp;

    use super::*;

    fn ask(name: &str, json: &str) -> Result<Content, RuleViolation> {
        request(name, Some(json), &Limits::default())
    }

    #[test]
    fn calls_signals_locks_and_releases_are_told_apart() {
        let parent = |execution: &str| Caller {
            instance: InstanceId::trusted("order-1"),
            execution: ExecutionId::new(execution),
        };
        let operation = |caller, scheduled| {
            Ok(Content::Operation(Request {
                caller,
                id: "7b1e".into(),
                operation: "add".into(),
                input: Some("\"3\"".into()),
                scheduled,
            }))
        };
        let call = r#"{"op":"add","input":"\"3\"","id":"7b1e","parent":"order-1","parentExecution":"e1","Timestamp":"0001-01-01T00:00:00","pos":0}"#;
        assert_eq!(ask("op", call), operation(Some(parent("e1")), None));
        let signal = r#"{"op":"add","signal":true,"input":"\"3\"","id":"7b1e","parent":"order-1","due":"1970-01-01T00:01:00Z"}"#;
        let minute = Timestamp {
            seconds: 60,
            nanos: 0,
        };
        assert_eq!(
            ask("op@1970-01-01T00:01:00.0000000Z", signal),
            operation(None, Some(minute))
        );
        let lock = r#"{"op":null,"id":"7b1e","parent":"order-1","parentExecution":"e1","lockset":[{"name":"account","key":"a"},{"name":"account","key":"b"}]}"#;
        assert_eq!(
            ask("op", lock),
            Ok(Content::Lock {
                section: "7b1e".into(),
                lock_set: vec!["@account@a".into(), "@account@b".into()],
                owner: Some(parent("e1")),
            })
        );
        assert_eq!(
            ask("release", r#"{"parent":"order-1","id":"7b1e"}"#),
            Ok(Content::Unlock {
                section: "7b1e".into(),
                owner: Some(parent("")),
            })
        );
    }

    #[test]
    fn what_is_no_message_to_an_entity_is_rejected() {
        for (name, json) in [
            ("op", ""),
            ("op", "{}"),
            ("op", r#"{"op":"add","id":"7b1e","due":"tomorrow"}"#),
            ("release", "["),
            ("Paid", r#"{"op":"add","id":"7b1e"}"#),
        ] {
            let rejection = ask(name, json).expect_err(json);
            assert!(rejection.is(&SENT_EVENT, &CLASSIC_MESSAGE), "{rejection}");
        }
    }

    #[test]
    fn results_of_entities_become_external_events_and_nothing_else_does() {
        let at = Timestamp::EPOCH;
        let raised = |event: Bytes| {
            let event = HistoryEvent::decode(result_as_event(&event)).expect("decodes");
            match event.event_type {
                Some(EventType::EventRaised(raised)) => (raised.name, raised.input),
                other => panic!("{other:?}"),
            }
        };
        let cases = [
            (
                entity_event::operation_completed(at, "7b1e", Some(b"3")),
                r#"{"result":"3"}"#,
            ),
            (
                entity_event::operation_completed(at, "7b1e", None),
                r#"{"result":null}"#,
            ),
            (
                entity_event::lock_granted(at, "7b1e"),
                r#"{"result":"Lock Acquisition Completed"}"#,
            ),
            (
                entity_event::operation_failed(at, "7b1e", &event::failure_details("E", "why")),
                r#"{"result":"why","exceptionType":"E","failureDetails":{"ErrorType":"E","ErrorMessage":"why","StackTrace":null,"InnerFailure":null,"IsNonRetriable":true}}"#,
            ),
        ];
        for (event, json) in cases {
            let classic = result_as_event(&event);
            assert_eq!(raised(event), ("7b1e".to_owned(), Some(json.to_owned())));
            let plain = plain_result(&classic).expect("a response");
            assert_eq!(result_as_event(&plain), classic, "there and back");
        }
        let other = event::event_raised(at, "Paid", None);
        assert_eq!(result_as_event(&other), other);
        assert_eq!(plain_result(&other), None);
    }
}
