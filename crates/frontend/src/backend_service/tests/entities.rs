//! Tests entities that clients run, and orchestrations that call them with either protocol.

use longhaul_dispatch::NextMismatch;
use longhaul_engine::InstanceKey;
use longhaul_proto::backend::v1::complete_instance_work_item_response::Request as Told;
use longhaul_types::{HubId, InstanceId};

use super::*;

fn signal(operation: &str) -> HistoryEvent {
    let signal = EventType::EntityOperationSignaled(EntityOperationSignaledEvent {
        operation: operation.to_owned(),
        ..Default::default()
    });
    event(-1, signal)
}

fn done(batch: &EntityRequest, token: &str) -> CompleteEntityWorkItemRequest {
    CompleteEntityWorkItemRequest {
        completion_token: token.to_owned(),
        execution_id: batch.execution_id.clone(),
        instance_id: batch.instance_id.clone(),
        number_operations_executed: i32::try_from(batch.operation_requests.len()).expect("few"),
        entity_state: Some("1".to_owned()),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_classic_call_gets_its_result_in_the_classic_manner() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    let mut call = completion(&turn, &token);
    let request = r#"{"op":"add","id":"7b1e","parent":"a","parentExecution":"execution of a"}"#;
    let asked = EventType::EventRaised(EventRaisedEvent {
        name: "op".to_owned(),
        input: Some(request.to_owned()),
    });
    call.new_messages.push(OrchestratorMessage {
        instance: Some(OrchestrationInstance {
            instance_id: "@Counter@a".to_owned(),
            execution_id: None,
        }),
        event: Some(event(-1, asked)),
    });
    host.complete(call).await;

    let (batch, token) = host.batch().await;
    assert_eq!(batch.instance_id, "@counter@a");
    let called = match &batch.operation_requests[0].event_type {
        Some(EventType::EntityOperationCalled(called)) => called.clone(),
        other => panic!("{other:?}"),
    };
    let mut outcome = done(&batch, &token);
    outcome.messages.push(OrchestratorMessage {
        instance: Some(OrchestrationInstance {
            instance_id: called.parent_instance_id.expect("a caller"),
            execution_id: called.parent_execution_id,
        }),
        event: Some(event(
            -1,
            EventType::EntityOperationCompleted(EntityOperationCompletedEvent {
                request_id: called.request_id,
                output: Some("3".to_owned()),
            }),
        )),
    });
    client
        .complete_entity_work_item(outcome)
        .await
        .expect("committed");
    let (turn, _) = host.turn().await;
    assert_eq!(
        turn.new_events[0].event_type,
        Some(EventType::EventRaised(EventRaisedEvent {
            name: "7b1e".to_owned(),
            input: Some(r#"{"result":"3"}"#.to_owned()),
        }))
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_ends_when_the_entity_replies_in_the_classic_manner() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    let mut call = completion(&turn, &token);
    let asked = EventType::EntityOperationCalled(EntityOperationCalledEvent {
        request_id: "7b1e".to_owned(),
        operation: "add".to_owned(),
        ..Default::default()
    });
    call.new_messages.push(OrchestratorMessage {
        instance: Some(OrchestrationInstance {
            instance_id: "@counter@a".to_owned(),
            execution_id: None,
        }),
        event: Some(event(-1, asked)),
    });
    host.complete(call).await;

    let (batch, token) = host.batch().await;
    let mut outcome = done(&batch, &token);
    let reply = EventType::EventRaised(EventRaisedEvent {
        name: "7b1e".to_owned(),
        input: Some(r#"{"result":"3"}"#.to_owned()),
    });
    outcome.messages.push(OrchestratorMessage {
        instance: Some(OrchestrationInstance {
            instance_id: "a".to_owned(),
            execution_id: None,
        }),
        event: Some(event(-1, reply)),
    });
    client
        .complete_entity_work_item(outcome)
        .await
        .expect("committed");
    let (turn, _) = host.turn().await;
    assert_eq!(
        turn.new_events[0].event_type,
        Some(EventType::EntityOperationCompleted(
            EntityOperationCompletedEvent {
                request_id: "7b1e".to_owned(),
                output: Some("3".to_owned()),
            }
        ))
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entity_can_be_kept_too() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    add(&mut client, "@counter@a", signal("one"))
        .await
        .expect("signalled");
    let (batch, token) = host.batch().await;
    let session = client.complete_entity_work_item_with_extended_session(done(&batch, &token));
    let mut session = session.await.expect("committed").into_inner();
    let mut next = async || {
        let told = tokio::time::timeout(TIMEOUT, session.message()).await;
        let told = told.expect("in time").expect("no error");
        told.and_then(|told| told.request)
    };
    assert!(matches!(next().await, Some(Told::EntityResponse(_))));
    add(&mut client, "@counter@a", signal("two"))
        .await
        .expect("signalled");
    let Some(Told::NewMessages(chunk)) = next().await else {
        panic!("no operations")
    };
    assert_eq!(chunk.events.len(), 1);
    let last = CompleteEntityWorkItemRequest {
        completion_count: 1,
        entity_state: None,
        ..done(&batch, &token)
    };
    client
        .complete_entity_work_item(last)
        .await
        .expect("committed");
    assert_eq!(next().await, None);
    let read = client.get_entity(GetEntityRequest {
        instance_id: "@counter@a".to_owned(),
        include_state: true,
    });
    assert!(!read.await.expect("read").into_inner().exists);
    node.stop().await;
}

/// Source: clients repeat a call by themselves when they have not received the response.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_classic_signal_that_is_sent_twice_is_one() {
    let node = node().await;
    let mut client = node.backend();
    let request = r#"{"op":"add","signal":true,"id":"7b1e"}"#;
    let signal = EventType::EventRaised(EventRaisedEvent {
        name: "op".to_owned(),
        input: Some(request.to_owned()),
    });
    for _ in 0..2 {
        add(&mut client, "@counter@a", event(-1, signal.clone()))
            .await
            .expect("signalled");
    }
    let mut host = Host::connect(node.backend()).await;
    let (batch, _) = host.batch().await;
    assert_eq!(batch.operation_requests.len(), 1);
    node.stop().await;
}

/// The client has the rejected state in its memory, and would run the next operation on it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_that_is_too_large_ends_the_session_and_holds_one_signal() {
    let node = node().await;
    let mut client = node.backend();
    for operation in ["large", "small"] {
        add(&mut client, "@counter@a", signal(operation))
            .await
            .expect("signalled");
    }
    let mut host = Host::connect(node.backend()).await;
    for (operations, is_held) in [(2, false), (1, false), (1, true)] {
        if is_held {
            let rejected = add(&mut client, "@counter@a", signal("new")).await;
            let rejected = rejected.expect_err("the entity is blocked");
            assert_eq!(rejected.code(), tonic::Code::ResourceExhausted);
            let key = InstanceKey::new(HubId(1), InstanceId::trusted("@counter@a"));
            let partitions = node.partitions.all_hosted().into_iter();
            let given_up = partitions.flat_map(|it| it.retry_held(&key, NextMismatch::Fails));
            assert_eq!(given_up.sum::<u32>(), 1);
        }
        let (batch, token) = host.batch().await;
        assert_eq!(batch.operation_requests.len(), operations);
        let large = CompleteEntityWorkItemRequest {
            entity_state: Some("x".repeat(longhaul_types::limits::PAYLOAD_BYTES_DEFAULT + 1)),
            ..done(&batch, &token)
        };
        let session = client.complete_entity_work_item_with_extended_session(large);
        let mut session = session.await.expect("accepted").into_inner();
        while let Some(told) = session.message().await.expect("no error") {
            assert!(!matches!(told.request, Some(Told::NewMessages(_))));
        }
    }
    let (batch, _) = host.batch().await;
    let [
        HistoryEvent {
            event_type: Some(EventType::EntityOperationSignaled(left)),
            ..
        },
    ] = &batch.operation_requests[..]
    else {
        panic!("{batch:?}")
    };
    assert_eq!(
        (left.operation.as_str(), batch.entity_state.as_deref()),
        ("small", None)
    );
    node.stop().await;
}
