//! Tests late, repeated and wrong completions, and abandoned items.

use tonic::Code;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_93_only_the_last_completion_may_be_repeated() {
    let (node, neighbour) = Node::start_beside(Config::default()).await;
    for (id, client) in [("here", node.backend()), ("there", neighbour.backend())] {
        let mut host = Host::connect(client.clone()).await;
        let mut client = client;
        create(&mut client, id).await;
        let (turn, token) = host.turn().await;
        let first = completion(&turn, &token);
        host.complete(first.clone()).await;
        host.complete(first.clone()).await;
        let counted = CompleteOrchestrationWorkItemRequest {
            completion_count: 1,
            ..first.clone()
        };
        let rejected = client.complete_orchestration_work_item(counted).await;
        let rejected = rejected.expect_err("not leased");
        assert_eq!(rejected.code(), Code::NotFound);
        let text = format!("Work item '{token}' with completion count '1' not found");
        assert!(rejected.message().starts_with(&text), "{rejected:?}");

        add(&mut client, id, raised("Go")).await.expect("raised");
        let (turn, next) = host.turn().await;
        host.complete(completion(&turn, &next)).await;
        let rejected = client.complete_orchestration_work_item(first).await;
        assert_eq!(rejected.expect_err("long over").code(), Code::NotFound);
        // Trap 95: releasing or abandoning a completed item is not an error.
        let released =
            client.release_orchestration_work_item(ReleaseOrchestrationWorkItemRequest {
                completion_token: token.clone(),
            });
        released.await.expect("nothing to release");
        let abandoned =
            client.abandon_orchestration_work_item(AbandonOrchestrationWorkItemRequest {
                completion_token: token,
            });
        abandoned.await.expect("nothing to abandon");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_activity_has_one_result_and_it_is_its_own() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    let mut first = completion(&turn, &token);
    let task = event(
        3,
        EventType::TaskScheduled(TaskScheduledEvent {
            name: "Charge".to_owned(),
            ..Default::default()
        }),
    );
    first.new_tasks.push(task);
    host.complete(first).await;
    let (_, token) = host.activity().await;
    let completed = |task_scheduled_id| CompleteActivityWorkItemRequest {
        completion_token: token.clone(),
        response_event: Some(event(
            -1,
            EventType::TaskFailed(TaskFailedEvent {
                task_scheduled_id,
                failure_details: None,
            }),
        )),
    };
    let rejected = client.complete_activity_work_item(completed(4)).await;
    assert_eq!(
        rejected.expect_err("another one").code(),
        Code::InvalidArgument
    );
    client
        .complete_activity_work_item(completed(3))
        .await
        .expect("committed");
    let rejected = client.complete_activity_work_item(completed(3)).await;
    let rejected = rejected.expect_err("it is over");
    assert_eq!(rejected.code(), Code::NotFound);
    assert!(rejected.message().contains(&token), "{rejected:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_impossible_turn_is_rejected_and_the_item_stays_leased() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    let no_beginning = taken(&[], &token);
    let rejected = client.complete_orchestration_work_item(no_beginning).await;
    let rejected = rejected.expect_err("it does not begin");
    assert_eq!(rejected.code(), Code::InvalidArgument);
    assert!(
        rejected.message().contains("executionStarted"),
        "{rejected:?}"
    );
    host.complete(ending(completion(&turn, &token))).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_94_what_was_out_on_a_lost_stream_comes_again() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let signal = EventType::EntityOperationSignaled(EntityOperationSignaledEvent {
        operation: "add".to_owned(),
        ..Default::default()
    });
    host.turn().await;
    add(&mut client, "@counter@a", event(-1, signal))
        .await
        .expect("signalled");
    let (batch, _) = host.batch().await;
    drop(host);
    let mut host = Host::connect(node.backend()).await;
    let mut again = [host.next().await.0, host.next().await.0];
    again.sort_by_key(|item| matches!(item, Item::EntityRequestV2(_)));
    assert!(matches!(again[0], Item::OrchestratorRequest(_)));
    assert_eq!(again[1], Item::EntityRequestV2(batch));
    node.stop().await;
}
