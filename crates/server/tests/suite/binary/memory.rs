//! Tests of a server with little memory: it rejects inputs that do not fit, keeps running, and starts again with the
//! same limit.

use std::path::Path;
use std::process::{Command, Stdio};

use futures::future::join_all;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, InstanceQuery, PurgeInstancesRequest, QueryInstancesRequest,
    purge_instances_request,
};
use longhaul_proto::sidecar::{InstanceBatch, TerminateRequest};
use tonic::Code;

use crate::binary::dev::{Dev, Stub};

/// Limit of the address space, of which an idle server uses 300 MiB.
const ADDRESS_SPACE: u64 = 1 << 30;

const INPUTS: usize = 200;

/// A `longhaul dev` whose address space is limited.
fn limited(data: &Path) -> Dev {
    let mut command = Command::new("/usr/bin/prlimit");
    command
        .arg(format!("--as={ADDRESS_SPACE}"))
        .arg(env!("CARGO_BIN_EXE_longhaul"))
        .args(["dev", "--port", "0", "--dashboard-port", "0", "--data"])
        .arg(data)
        .env_clear()
        .stderr(Stdio::piped());
    Dev::ready(&mut command)
}

async fn start(mut stub: Stub, id: usize, input: &str) -> Code {
    let request = CreateInstanceRequest {
        instance_id: id.to_string(),
        name: "Order".to_owned(),
        input: Some(input.to_owned()),
        ..CreateInstanceRequest::default()
    };
    let started = stub.start_instance(request).await;
    started.map_or_else(|rejected| rejected.code(), |_| Code::Ok)
}

async fn ids(stub: &mut Stub) -> Vec<String> {
    let query = InstanceQuery {
        max_instance_count: 1_000,
        ..InstanceQuery::default()
    };
    let request = QueryInstancesRequest { query: Some(query) };
    let page = stub.query_instances(request).await.expect("a response");
    let found = page.into_inner().orchestration_state.into_iter();
    found.map(|state| state.instance_id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn more_inputs_than_fit_are_rejected_and_the_others_survive_a_crash() {
    let data = tempfile::tempdir().expect("a directory");
    let dev = limited(data.path());
    let stub = dev.stub("orders").await;
    let input = "x".repeat((1 << 20) - 2);
    let codes = join_all((0..INPUTS).map(|id| start(stub.clone(), id, &input))).await;
    let count = |code| codes.iter().filter(|it| **it == code).count();
    let started = count(Code::Ok);
    assert!(started > 0);
    assert_eq!(
        started + count(Code::ResourceExhausted),
        INPUTS,
        "{codes:?}"
    );
    let rejected = dev.metric("longhaul_memory_refused_total");
    assert!(
        (rejected - count(Code::ResourceExhausted) as f64).abs() < 0.5,
        "{rejected}"
    );
    assert!(
        dev.metric("longhaul_memory_messages_bytes") < 0.5,
        "no call is pending"
    );
    // Killed, as by the system when memory runs out.
    drop(dev);

    let dev = limited(data.path());
    let mut stub = dev.stub("orders").await;
    let there = ids(&mut stub).await;
    assert_eq!(there.len(), started);
    // Even a small change rewrites a large record completely.
    let terminated = there.iter().map(|id| {
        let mut stub = stub.clone();
        let request = TerminateRequest {
            instance_id: id.clone(),
            ..TerminateRequest::default()
        };
        async move { stub.terminate_instance(request).await }
    });
    for terminated in join_all(terminated).await {
        terminated.expect("terminated");
    }
    let batch = InstanceBatch {
        instance_ids: there,
    };
    let request = PurgeInstancesRequest {
        request: Some(purge_instances_request::Request::InstanceBatch(batch)),
        ..PurgeInstancesRequest::default()
    };
    stub.purge_instances(request).await.expect("purged");
    assert_eq!(ids(&mut stub).await.len(), 0);
}
