//! Batches of operations and the replies to their callers.

use longhaul_contract::sidecar::{
    EntityOperationCalledEvent, EntityOperationSignaledEvent, HistoryEvent,
};

use super::*;
use crate::{
    testing::event,
    worker::{Operated, Operation, actions},
};

fn call(operation: &str) -> HistoryEvent {
    event(EventType::EntityOperationCalled(
        EntityOperationCalledEvent {
            request_id: format!("id of {operation}"),
            operation: operation.to_owned(),
            parent_instance_id: Some("caller".to_owned()),
            parent_execution_id: Some("first".to_owned()),
            ..EntityOperationCalledEvent::default()
        },
    ))
}

fn signal(operation: &str) -> HistoryEvent {
    event(EventType::EntityOperationSignaled(
        EntityOperationSignaledEvent {
            operation: operation.to_owned(),
            ..EntityOperationSignaledEvent::default()
        },
    ))
}

#[test]
fn calls_get_a_reply_and_signals_do_not() {
    let entity = |state: Option<&str>, operation: &Operation<'_>| match operation.name {
        "fail" => Err(actions::failure("Broken", "so sad")),
        name => Ok(Operated {
            state: Some(format!("{}{name}", state.unwrap_or_default())),
            result: Some(name.to_owned()),
        }),
    };
    let request = EntityRequest {
        instance_id: "@e@1".to_owned(),
        execution_id: "any".to_owned(),
        entity_state: Some("0".to_owned()),
        operation_requests: vec![
            call("a"),
            signal("b"),
            signal("fail"),
            call("fail"),
            call("c"),
        ],
    };
    let now = Timestamp::default();
    let done = run(&entity, &request, "token".to_owned(), now).expect("only operations");
    assert_eq!(
        (
            done.completion_token.as_str(),
            done.execution_id.as_str(),
            done.instance_id.as_str()
        ),
        ("token", "any", "@e@1")
    );
    assert_eq!(
        (
            done.number_operations_executed,
            done.entity_state.as_deref()
        ),
        (5, Some("0abc"))
    );
    let replies: Vec<String> = done
        .messages
        .iter()
        .map(|message| {
            let caller = message.instance.clone().unwrap_or_default();
            assert_eq!(
                (caller.instance_id.as_str(), caller.execution_id.as_deref()),
                ("caller", Some("first"))
            );
            match message.event.clone().and_then(|event| event.event_type) {
                Some(EventType::EntityOperationCompleted(done)) => {
                    format!("{}: {}", done.request_id, done.output.unwrap_or_default())
                }
                Some(EventType::EntityOperationFailed(failed)) => {
                    let failure = failed.failure_details.unwrap_or_default();
                    format!("{}: {}", failed.request_id, failure.error_type)
                }
                other => panic!("not a reply: {other:?}"),
            }
        })
        .collect();
    assert_eq!(replies, ["id of a: a", "id of fail: Broken", "id of c: c"]);
}
