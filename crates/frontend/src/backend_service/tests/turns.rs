//! Tests an orchestration from its start to its end.

use longhaul_proto::backend::v1::*;

use super::*;
use crate::limits::Limits;

fn scheduled(id: i32, name: &str) -> HistoryEvent {
    event(
        id,
        EventType::TaskScheduled(TaskScheduledEvent {
            name: name.to_owned(),
            ..Default::default()
        }),
    )
}

async fn history(client: &mut BackendClient, id: &str) -> Vec<HistoryEvent> {
    let request = GetOrchestrationRuntimeStateRequest {
        instance: Some(OrchestrationInstance {
            instance_id: id.to_owned(),
            execution_id: None,
        }),
    };
    let response = client.get_orchestration_runtime_state(request).await;
    response.expect("there").into_inner().history
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_89_a_turn_is_opened_by_its_client_and_kept_word_for_word() {
    let (node, neighbour) = Node::start_beside(Config::default()).await;
    for (id, client) in [("here", node.backend()), ("there", neighbour.backend())] {
        let mut host = Host::connect(client.clone()).await;
        let mut client = client;
        create(&mut client, id).await;
        // Trap 92: the instance exists, and has no history yet.
        assert!(history(&mut client, id).await.is_empty());

        let (turn, token) = host.turn().await;
        assert_eq!(
            turn.execution_id.as_deref(),
            Some(&*format!("execution of {id}"))
        );
        assert!(turn.past_events.is_empty());
        let [started] = &turn.new_events[..] else {
            panic!("{turn:?}")
        };
        assert!(matches!(
            started.event_type,
            Some(EventType::ExecutionStarted(_))
        ));
        let mut first = completion(&turn, &token);
        first.new_history.push(scheduled(0, "Charge"));
        first.new_tasks.push(scheduled(0, "Charge"));
        let expected = first.new_history.clone();
        host.complete(first).await;
        assert_eq!(history(&mut client, id).await, expected);

        let (activity, token) = host.activity().await;
        assert_eq!((activity.name.as_str(), activity.task_id), ("Charge", 0));
        let completed = CompleteActivityWorkItemRequest {
            completion_token: token,
            response_event: Some(event(
                -1,
                EventType::TaskCompleted(TaskCompletedEvent {
                    task_scheduled_id: 0,
                    result: Some("1".to_owned()),
                }),
            )),
        };
        client
            .complete_activity_work_item(completed)
            .await
            .expect("committed");

        let (turn, token) = host.turn().await;
        assert_eq!(turn.past_events, expected);
        assert!(matches!(
            turn.new_events[0].event_type,
            Some(EventType::TaskCompleted(_))
        ));
        host.complete(ending(completion(&turn, &token))).await;
        let ended = client.wait_for_instance(WaitForInstanceRequest {
            instance_id: id.to_owned(),
            get_inputs_and_outputs: true,
        });
        let ended = ended.await.expect("ended").into_inner();
        let ended = ended.orchestration_state.expect("there");
        assert_eq!(ended.orchestration_status(), OrchestrationStatus::Completed);
        assert_eq!(ended.output.as_deref(), Some("done"));
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(deprecated, reason = "clients may still send completions in parts")]
async fn parts_are_committed_as_one() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    let mut whole = completion(&turn, &token);
    whole.new_history.push(scheduled(0, "Charge"));
    let expected = whole.new_history.clone();
    let later = whole.new_history.split_off(1);
    let first = CompleteOrchestrationWorkItemRequest {
        is_partial: true,
        chunk_index: Some(0),
        ..whole
    };
    host.complete(first).await;
    assert!(history(&mut client, "a").await.is_empty());
    let last = CompleteOrchestrationWorkItemRequest {
        completion_token: token,
        new_history: later,
        chunk_index: Some(1),
        num_events_processed: Some(0),
        ..Default::default()
    };
    host.complete(last).await;
    assert_eq!(history(&mut client, "a").await, expected);
    node.stop().await;
}

type TurnCompletion = CompleteOrchestrationWorkItemRequest;
type Spoil = fn(&mut TurnCompletion);

const PAYLOAD_BYTES_MAX: usize = 100;

fn too_large() -> Option<String> {
    Some("x".repeat(PAYLOAD_BYTES_MAX + 1))
}

fn sent(target: &str, event_type: EventType) -> OrchestratorMessage {
    OrchestratorMessage {
        instance: Some(OrchestrationInstance {
            instance_id: target.to_owned(),
            execution_id: None,
        }),
        event: Some(event(-1, event_type)),
    }
}

fn large_task(completion: &mut TurnCompletion) {
    completion.new_tasks.push(event(
        1,
        EventType::TaskScheduled(TaskScheduledEvent {
            name: "Charge".to_owned(),
            input: too_large(),
            ..Default::default()
        }),
    ));
}

fn large_child(completion: &mut TurnCompletion) {
    let started = EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "Child".to_owned(),
        input: too_large(),
        ..Default::default()
    });
    completion.new_messages.push(sent("child", started));
}

fn event_to_an_entity(completion: &mut TurnCompletion) {
    let raised = EventType::EventRaised(EventRaisedEvent {
        name: "Paid".to_owned(),
        input: None,
    });
    completion.new_messages.push(sent("@counter@a", raised));
}

fn large_output(completion: &mut TurnCompletion) {
    let completed = EventType::ExecutionCompleted(ExecutionCompletedEvent {
        orchestration_status: OrchestrationStatus::Completed as i32,
        result: too_large(),
        failure_details: None,
    });
    completion.new_history.push(event(1, completed));
    completion.runtime_status = OrchestrationStatus::Completed as i32;
}

fn large_next_input(completion: &mut TurnCompletion) {
    let started = EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "Order".to_owned(),
        input: too_large(),
        orchestration_instance: Some(OrchestrationInstance {
            instance_id: "next".to_owned(),
            execution_id: Some("another".to_owned()),
        }),
        ..Default::default()
    });
    completion.new_history = vec![event(-1, started)];
}

/// If the call were rejected, the client would compute the same turn again and again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_completion_that_cannot_be_committed_fails_its_orchestration() {
    let node = Node::start(Config {
        limits: Limits::of_payload(PAYLOAD_BYTES_MAX),
        ..Config::default()
    })
    .await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    let cases: [(&str, Spoil, &str); 6] = [
        ("task", large_task, "newTasks.taskScheduled has 101 bytes"),
        ("child", large_child, "event has 101 bytes"),
        (
            "status",
            |completion| completion.custom_status = too_large(),
            "customStatus has 101 bytes",
        ),
        ("entity", event_to_an_entity, "not a message that an entity"),
        (
            "output",
            large_output,
            "newHistory.executionCompleted has 101 bytes",
        ),
        ("next", large_next_input, "an input of 101 bytes"),
    ];
    for (id, spoil, reason) in cases {
        create(&mut client, id).await;
        let (turn, token) = host.turn().await;
        let mut completion = completion(&turn, &token);
        spoil(&mut completion);
        host.complete(completion).await;
        let failed = state(&mut client, id).await.expect("there");
        assert_eq!(
            failed.orchestration_status(),
            OrchestrationStatus::Failed,
            "{id}"
        );
        let message = failed.failure_details.expect("a reason").error_message;
        assert!(message.contains(reason), "{id}: {message}");
    }
    node.stop().await;
}
