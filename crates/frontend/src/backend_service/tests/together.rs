//! Tests workers with SDKs and clients that compute turns, with the same instances.

use super::*;
use crate::testing::{Worker, completes};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_stays_with_its_kind_of_worker_while_there_is_one() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    host.complete(completion(&turn, &token)).await;
    let mut worker = Worker::connect(node.client()).await;
    for _ in 0..5 {
        add(&mut client, "a", raised("Go")).await.expect("raised");
        let (turn, token) = host.turn().await;
        host.complete(completion(&turn, &token)).await;
    }
    drop(host);
    add(&mut client, "a", raised("Go")).await.expect("raised");
    worker
        .turn(|turn| {
            let first = turn
                .past_events
                .first()
                .and_then(|it| it.event_type.clone());
            assert!(matches!(first, Some(EventType::OrchestratorStarted(_))));
            assert_eq!(turn.new_events.len(), 2);
            vec![completes("done")]
        })
        .await;
    let ended = state(&mut client, "a").await.expect("there");
    assert_eq!(ended.orchestration_status(), OrchestrationStatus::Completed);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_numbers_its_start_as_each_kind_of_client_expects() {
    let node = node().await;
    let mut client = node.backend();
    let mut host = Host::connect(node.backend()).await;
    create(&mut client, "a").await;
    let (turn, token) = host.turn().await;
    host.complete(completion(&turn, &token)).await;

    let request = |for_work_item_processing| StreamInstanceHistoryRequest {
        instance_id: "a".to_owned(),
        for_work_item_processing,
        ..Default::default()
    };
    let ids = async |response: Result<tonic::Response<Streaming<HistoryChunk>>, tonic::Status>| {
        let mut chunks = response.expect("there").into_inner();
        let chunk = chunks.message().await.expect("goes on").expect("one");
        let ids = chunk.events.iter().map(|event| event.event_id);
        ids.collect::<Vec<_>>()
    };
    let mut sidecar = node.client();
    let shown = sidecar.stream_instance_history(request(false)).await;
    assert_eq!(ids(shown).await, [-1, 0]);
    let replayed = sidecar.stream_instance_history(request(true)).await;
    assert_eq!(ids(replayed).await, [-1, -1]);
    let stored = client.stream_instance_history(request(false)).await;
    assert_eq!(ids(stored).await, [-1, -1]);
    node.stop().await;
}
