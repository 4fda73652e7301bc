//! Tests the metrics for autoscalers, and workers that are about to shut down.

use super::*;

async fn metrics(client: &mut BackendClient) -> BackendMetrics {
    let metrics = client.get_metrics(GetMetricsRequest {}).await;
    metrics.expect("read").into_inner().metrics.expect("there")
}

fn counts(items: Option<WorkItemMetrics>) -> (i32, i32) {
    let items = items.expect("of every kind");
    (items.pending, items.active)
}

pub(super) async fn drain(client: &mut BackendClient, worker_id: &'static str) -> bool {
    let mut request = tonic::Request::new(BeginWorkerDrainRequest::default());
    let name = MetadataValue::from_static(worker_id);
    request.metadata_mut().insert("workerid", name);
    let drained = client.begin_worker_drain(request).await;
    drained.expect("a response").into_inner().worker_found
}

/// Waits until a node counts this many workers. Its link to a neighbour may come up later than the neighbour's link to it.
async fn until_counted(client: &mut BackendClient, workers: i32) {
    let is_counted = async {
        while metrics(client)
            .await
            .connected_workers
            .expect("there")
            .count
            < workers
        {
            tokio::task::yield_now().await;
        }
    };
    let counted = tokio::time::timeout(std::time::Duration::from_secs(30), is_counted).await;
    counted.expect("the workers are counted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_goes_is_given_nothing_more_and_keeps_what_it_has() {
    let (node, neighbour) = Node::start_beside(Config::default()).await;
    let mut client = node.backend();
    for id in ["a", "b"] {
        create(&mut client, id).await;
    }
    let waiting = metrics(&mut client).await;
    assert_eq!(counts(waiting.orchestrator_work_items), (2, 0));
    assert_eq!(counts(waiting.activity_work_items), (0, 0));
    assert_eq!(waiting.connected_workers.expect("there").count, 0);

    let mut going = Host::named(neighbour.backend(), "going").await;
    let held = [going.turn().await, going.turn().await];
    until_counted(&mut client, 1).await;
    assert!(drain(&mut client, "going").await, "on another node");
    assert!(drain(&mut client, "going").await);
    assert!(!drain(&mut client, "missing").await);
    create(&mut client, "c").await;
    let mut other = Host::named(node.backend(), "other").await;
    let (turn, _) = other.turn().await;
    assert_eq!(turn.instance_id, "c");
    let busy = metrics(&mut client).await;
    assert_eq!(counts(busy.orchestrator_work_items), (0, 3));
    assert_eq!(busy.connected_workers.expect("there").count, 2);
    for (turn, token) in held {
        going.complete(ending(completion(&turn, &token))).await;
    }
    let after = metrics(&mut client).await;
    assert_eq!(counts(after.orchestrator_work_items), (0, 1));
    node.stop().await;
}
