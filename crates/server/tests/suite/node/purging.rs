//! Ending instances without a worker, and removing their data: from the files, and from the storage of large payloads.

use std::fs;
use std::path::Path;
use std::time::Duration;

use longhaul_client::{Client, Reach};
use longhaul_proto::large_payloads::large_payload_purge_client::LargePayloadPurgeClient;
use longhaul_proto::large_payloads::{
    GetLargePayloadTombstonesRequest, LargePayloadPurgeDisposition, LargePayloadPurgeResult,
    ReportLargePayloadPurgeResultsRequest, SetLargePayloadAutoPurgeRequest,
};
use longhaul_proto::sidecar::{CreateInstanceRequest, GetWorkItemsRequest, OrchestratorResponse};

use crate::node::support::{channel, connect_to, new_dir, next_turn, start, start_in, until};

async fn create(client: &Client, id: &str, input: &str) {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Flow".to_owned(),
        input: Some(input.to_owned()),
        ..CreateInstanceRequest::default()
    };
    client.start(request).await.expect("started");
}

async fn terminate_and_purge(client: &Client, id: &str) {
    client
        .terminate(id, None, Reach::Instance)
        .await
        .expect("accepted");
    let purged = until(async || client.purge(id, Reach::Instance).await.ok()).await;
    assert_eq!(purged, 1);
}

/// Returns whether a file below `path` contains the text.
fn contains(path: &Path, text: &str) -> bool {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().any(|entry| contains(&entry.path(), text));
    }
    fs::read(path).is_ok_and(|content| memchr::memmem::find(&content, text.as_bytes()).is_some())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_whose_worker_is_gone_can_be_terminated_and_purged() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let client = connect_to(&node, "default").await;
    create(&client, "a", "1").await;
    let mut stream = client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("open");
    let (instance_id, completion_token) = next_turn(&mut stream).await.expect("a turn");
    let waits = OrchestratorResponse {
        instance_id,
        completion_token,
        ..OrchestratorResponse::default()
    };
    client
        .complete_orchestration(waits)
        .await
        .expect("accepted");
    drop(stream);
    terminate_and_purge(&client, "a").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn purged_data_leaves_all_files() {
    // Without repetitions, so that compression leaves them as they are.
    let (purged, kept) = ("q7Zk2XwP9vLr4TnB8yHc", "M3dF6gJs1aUe5RoV0iQx");
    let dir = new_dir();
    let node = start(&dir, |config| {
        config.cluster.partitions = 1;
        config.wal.segment_size.0 = 16 << 20;
        config.storage.erase_within = Duration::from_secs(20);
    });
    let node = node.await.expect("starts");
    let client = connect_to(&node, "default").await;
    // The id has the text, too, because ids often name a person.
    create(&client, purged, purged).await;
    create(&client, "b", kept).await;
    assert!(contains(dir.path(), purged));
    terminate_and_purge(&client, purged).await;
    let is_erased = async || {
        // tidy: erasure follows the clock of the node, and each look reads all files
        tokio::time::sleep(Duration::from_secs(1)).await;
        (!contains(dir.path(), purged)).then_some(())
    };
    until(is_erased).await;

    node.stop().await;
    assert!(!contains(dir.path(), purged));
    let node = start(&dir, |config| config.cluster.partitions = 1)
        .await
        .expect("starts");
    let instance = connect_to(&node, "default")
        .await
        .get("b", longhaul_client::Detail::Payloads)
        .await;
    assert_eq!(
        instance.expect("read").expect("kept").input.as_deref(),
        Some(kept)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_gets_the_blobs_of_purged_instances_until_it_has_deleted_them() {
    let blob = |name: &str| format!("blob:v2:https://account.example/payloads/{name}");
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (client, stub) = (
        connect_to(&node, "default").await,
        LargePayloadPurgeClient::new(channel(&node).await),
    );
    let enable = SetLargePayloadAutoPurgeRequest { enabled: true };
    until(async || stub.clone().set_large_payload_auto_purge(enable).await.ok()).await;
    for id in ["purged", "kept"] {
        create(&client, id, &blob(id)).await;
    }
    terminate_and_purge(&client, "purged").await;

    let due = async || {
        let due = stub
            .clone()
            .get_large_payload_tombstones(GetLargePayloadTombstonesRequest { limit: 100 })
            .await;
        due.expect("listed").into_inner().tombstones
    };
    let [tombstone] = &due().await[..] else {
        panic!("one blob is due")
    };
    assert_eq!(tombstone.payload_token, blob("purged"));
    let results = vec![LargePayloadPurgeResult {
        tombstone_token: tombstone.tombstone_token.clone(),
        disposition: LargePayloadPurgeDisposition::Deleted.into(),
    }];
    let report = ReportLargePayloadPurgeResultsRequest { results };
    stub.clone()
        .report_large_payload_purge_results(report)
        .await
        .expect("accepted");
    assert_eq!(due().await, []);
}
