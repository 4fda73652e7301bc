//! Tests the formats that a node writes before and after an upgrade has been finalized.

use std::fs;
use std::sync::atomic::{AtomicU32, Ordering};

use longhaul_proto::sidecar::CreateInstanceRequest;
use longhaul_server::server::Server;
use longhaul_types::Release;
use tempfile::TempDir;

use crate::node::support::{connect_to, new_dir, start, until};

/// Starts a node, and waits until its data directory has `format`.
async fn start_as(dir: &TempDir, release: Release, format: u32) -> Server {
    let node = start(dir, |config| {
        config.node.compatible_with = release;
        config.wal.segment_size.0 = 1 << 20;
        config.wal.batch_size.0 = 1 << 20;
    });
    let node = node.await.expect("starts");
    let expected = format!("\"format\": {format},");
    until(async || {
        let identity = fs::read_to_string(dir.path().join("data/identity.json")).ok()?;
        identity.contains(&expected).then_some(())
    })
    .await;
    node
}

/// Starts an instance with a large, repetitive input. Returns whether the log lacks a verbatim copy of it.
async fn compresses_log(node: &Server, dir: &TempDir) -> bool {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let instance_id = format!("order-{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let input = instance_id.repeat(1000);
    let request = CreateInstanceRequest {
        instance_id,
        name: "Flow".to_owned(),
        input: Some(input.clone()),
        ..CreateInstanceRequest::default()
    };
    let client = connect_to(node, "default").await;
    client.start(request).await.expect("started");
    let files = fs::read_dir(dir.path().join("data/wal")).expect("listed");
    let mut contents = files.flatten().filter_map(|it| fs::read(it.path()).ok());
    contents.all(|content| memchr::memmem::find(&content, input.as_bytes()).is_none())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_directory_has_the_previous_format_until_the_upgrade_is_finalized() {
    let dir = new_dir();
    for (release, format) in [
        (Release::V0_5, 5),
        (Release::Current, 6),
        (Release::V0_5, 6),
    ] {
        let node = start_as(&dir, release, format).await;
        assert!(compresses_log(&node, &dir).await);
        node.stop().await;
    }
}
