//! The metrics for autoscalers.

use longhaul_proto::backend::v1::WorkItemMetrics;

use crate::backend_service::{
    raw::RawWorker,
    stage::{Stage, found, patiently, start},
};

const INSTANCES: i32 = 3;

pub(crate) async fn work_is_counted_until_it_is_taken(stage: &mut Stage) {
    let client = stage.client().await.backend();
    let orchestrations = async || -> WorkItemMetrics {
        let load = patiently(|| client.metrics()).await;
        load.orchestrator_work_items.expect("always present")
    };
    let before = orchestrations().await;
    for nth in 0..INSTANCES {
        start(&client, "counted", &format!("counted-{nth}"), "").await;
    }
    stage.strike().await;
    let queued = |more: i32, out: i32| {
        let (before, orchestrations) = (&before, &orchestrations);
        found("such a load", move || async move {
            let now = orchestrations().await;
            let is_so = now.pending == before.pending + more && now.active == before.active + out;
            is_so.then_some(())
        })
    };
    queued(INSTANCES, 0).await;

    let mut worker = RawWorker::of(&client, "counted").await;
    for _ in 0..INSTANCES {
        worker.next_turn().await;
    }
    queued(0, INSTANCES).await;
    let connected = patiently(|| client.metrics()).await.connected_workers;
    assert!(connected.expect("always present").count >= 1);
    drop(worker);
    queued(INSTANCES, 0).await;
}
