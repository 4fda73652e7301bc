//! Tests that a server with little memory stays within its limit while clients read large amounts of data.

use std::path::Path;
use std::pin::pin;
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, InstanceQuery, QueryInstancesRequest, QueryInstancesResponse,
};

use crate::binary::dev::{Dev, Stub, longhaul};

const LIMIT_MIB: usize = 256;
const PAYLOAD_BYTES: usize = 1_000_000;

fn limited(data: &Path) -> Dev {
    let mut command = longhaul(&["dev", "--port", "0", "--dashboard-port", "0", "--data"]);
    command
        .arg(data)
        .env("LONGHAUL_MEMORY__LIMIT", format!("{LIMIT_MIB}MiB"))
        .env("LONGHAUL_CLUSTER__PARTITIONS", "16")
        .stderr(Stdio::piped());
    Dev::ready(&mut command)
}

/// Returns the resident memory of the server without its mapped files, in MiB.
fn resident_mib(dev: &Dev) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", dev.child.id()));
    let status = status.expect("the server runs");
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
    let kib = line.and_then(|it| it.trim_end_matches("kB").trim().parse::<usize>().ok());
    kib.expect("a size") >> 10
}

/// Returns the result of `reads`, and the server's highest [`resident_mib`] while they ran.
async fn with_peak<T>(dev: &Dev, reads: impl Future<Output = T>) -> (T, usize) {
    let (mut reads, mut peak) = (pin!(reads), 0);
    loop {
        let result = tokio::time::timeout(Duration::from_millis(2), &mut reads).await;
        peak = resident_mib(dev).max(peak);
        if let Ok(result) = result {
            return (result, peak);
        }
    }
}

async fn start(stub: &mut Stub, id: &str, input: Option<String>) {
    let request = CreateInstanceRequest {
        instance_id: id.to_owned(),
        name: "Report".to_owned(),
        input,
        ..CreateInstanceRequest::default()
    };
    stub.start_instance(request).await.expect("started");
}

async fn page(mut stub: Stub, has_inputs: bool, token: Option<String>) -> QueryInstancesResponse {
    let query = InstanceQuery {
        max_instance_count: 1_000,
        fetch_inputs_and_outputs: has_inputs,
        continuation_token: token,
        ..InstanceQuery::default()
    };
    let request = QueryInstancesRequest { query: Some(query) };
    let page = stub.query_instances(request).await;
    page.expect("a page").into_inner()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_lists_of_large_records_stay_within_the_limit() {
    const INSTANCES: usize = 32;
    let data = tempfile::tempdir().expect("a directory");
    let dev = limited(data.path());
    let mut stub = dev.stub("reports").await;
    let ids = Vec::from_iter((0..INSTANCES).map(|id| format!("{id:02}")));
    for id in &ids {
        start(&mut stub, id, Some("x".repeat(PAYLOAD_BYTES))).await;
    }
    // The records are on disk after a restart, so every list reads a copy of its own.
    dev.stop(rustix::process::Signal::TERM);
    let dev = limited(data.path());
    let stub = dev.stub("reports").await;

    let lists = (0..16).map(|_| page(stub.clone(), true, None));
    let (pages, peak) = with_peak(&dev, join_all(lists)).await;
    assert!(peak <= LIMIT_MIB, "{peak} MiB");
    assert!(pages.iter().all(|it| it.orchestration_state.len() == 3));

    let without_inputs = page(stub.clone(), false, None).await;
    assert_eq!(without_inputs.orchestration_state.len(), INSTANCES);
    assert_eq!(without_inputs.continuation_token, None);

    let (mut listed, mut token) = (Vec::new(), None);
    loop {
        let page = page(stub.clone(), true, token).await;
        listed.extend(
            page.orchestration_state
                .into_iter()
                .map(|it| it.instance_id),
        );
        token = page.continuation_token;
        if token.is_none() {
            break;
        }
    }
    listed.sort();
    assert_eq!(listed, ids);
}
