//! Tests that a server with little memory stays within its limit while clients read large amounts of data.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::pin::pin;
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use longhaul_proto::backend::v1::GetOrchestrationRuntimeStateRequest;
use longhaul_proto::backend::v1::backend_service_client::BackendServiceClient;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType;
use longhaul_proto::sidecar::{
    ActivityResponse, CompleteOrchestrationAction, CreateInstanceRequest, GetWorkItemsRequest,
    InstanceQuery, OrchestrationInstance, OrchestrationStatus, OrchestratorAction,
    OrchestratorResponse, QueryInstancesRequest, QueryInstancesResponse, ScheduleTaskAction,
    StreamInstanceHistoryRequest, WorkerCapability, work_item,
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

/// Runs an instance to its end, with `steps` activities that each return a large result. `turns` counts its completed turns.
async fn work(mut stub: Stub, streams_histories: bool, steps: i32, turns: &mut i32) {
    let streaming = i32::from(WorkerCapability::HistoryStreaming);
    let request = GetWorkItemsRequest {
        capabilities: Vec::from_iter(streams_histories.then_some(streaming)),
        ..GetWorkItemsRequest::default()
    };
    let items = stub.get_work_items(request).await;
    let mut items = items.expect("a stream").into_inner();
    while *turns <= steps {
        let item = items.message().await.expect("open").expect("an item");
        let completion_token = item.completion_token;
        match item.request {
            Some(work_item::Request::OrchestratorRequest(turn)) => {
                let action = match *turns < steps {
                    true => OrchestratorActionType::ScheduleTask(ScheduleTaskAction {
                        name: "Step".to_owned(),
                        ..ScheduleTaskAction::default()
                    }),
                    false => {
                        OrchestratorActionType::CompleteOrchestration(CompleteOrchestrationAction {
                            orchestration_status: OrchestrationStatus::Completed.into(),
                            ..CompleteOrchestrationAction::default()
                        })
                    }
                };
                let response = OrchestratorResponse {
                    instance_id: turn.instance_id,
                    completion_token,
                    actions: vec![OrchestratorAction {
                        id: *turns,
                        orchestrator_action_type: Some(action),
                    }],
                    ..OrchestratorResponse::default()
                };
                let completed = stub.complete_orchestrator_task(response).await;
                completed.expect("accepted");
                *turns += 1;
            }
            Some(work_item::Request::ActivityRequest(activity)) => {
                let response = ActivityResponse {
                    instance_id: activity
                        .orchestration_instance
                        .unwrap_or_default()
                        .instance_id,
                    completion_token,
                    task_id: activity.task_id,
                    result: Some("x".repeat(PAYLOAD_BYTES)),
                    ..ActivityResponse::default()
                };
                let completed = stub.complete_activity_task(response).await;
                completed.expect("accepted");
            }
            _ => {}
        }
    }
}

/// Returns the number of whole results in the streamed history of `long`.
async fn streamed_results(mut stub: Stub, for_work_item_processing: bool) -> usize {
    let request = StreamInstanceHistoryRequest {
        instance_id: "long".to_owned(),
        execution_id: None,
        for_work_item_processing,
    };
    let chunks = stub.stream_instance_history(request).await;
    let (mut chunks, mut results) = (chunks.expect("a stream").into_inner(), 0);
    while let Some(chunk) = chunks.message().await.expect("a chunk") {
        for event in chunk.events {
            if let Some(EventType::TaskCompleted(completed)) = event.event_type {
                results +=
                    usize::from(completed.result.is_some_and(|it| it.len() == PAYLOAD_BYTES));
            }
        }
    }
    results
}

/// Returns at most the first megabyte of the response to a `GET` below the instance `long`.
async fn get(dev: &Dev, path: &str) -> String {
    let address = dev
        .told("Dashboard")
        .trim_start_matches("http://")
        .to_owned();
    let request = format!(
        "GET /api/v1/hubs/reports/orchestrations/long{path} HTTP/1.0\r\nHost: {address}\r\n\r\n"
    );
    let response = tokio::task::spawn_blocking(move || {
        let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
        stream.write_all(request.as_bytes())?;
        stream.take(1 << 20).read_to_string(&mut response)?;
        Ok::<_, std::io::Error>(response)
    });
    response.await.expect("no panic").expect("a response")
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_of_a_long_history_never_hold_all_of_it() {
    const STEPS: usize = 64;
    let data = tempfile::tempdir().expect("a directory");
    let dev = limited(data.path());
    let mut stub = dev.stub("reports").await;
    start(&mut stub, "long", None).await;
    work(stub, true, STEPS as i32, &mut 0).await;
    // Reads must not find memory that the allocator has kept from the writes.
    dev.stop(rustix::process::Signal::TERM);
    let dev = limited(data.path());
    let stub = dev.stub("reports").await;
    page(stub.clone(), false, None).await;
    let below = resident_mib(&dev) + ((STEPS * PAYLOAD_BYTES) >> 20);

    let streams = [false, true].map(|is_for_worker| streamed_results(stub.clone(), is_for_worker));
    let (results, peak) = with_peak(&dev, join_all(streams)).await;
    assert_eq!(results, [STEPS; 2]);
    assert!(peak < below, "streams took {peak} MiB");

    for (path, expected) in [
        ("", r#""status":"Completed""#),
        ("/steps", r#""call":64"#),
        ("/children", r#""items":[]"#),
        ("/history?order=desc&cut=10", r#""index":0"#),
        ("/history/export", "ExecutionStarted"),
        ("/rewind-plan?reopen=true&from=Step&call=64", "Step"),
    ] {
        let (responses, peak) = with_peak(&dev, join_all([get(&dev, path), get(&dev, path)])).await;
        for response in responses {
            let status = response.lines().next().unwrap_or_default();
            assert!(status.ends_with("200 OK"), "{path}: {response}");
            assert!(response.contains(expected), "{path}: {response}");
        }
        assert!(peak < below, "{path} took {peak} MiB");
    }
}

/// Requests the history of `long` in one message, as a Durable Functions host without streaming does.
async fn runtime_state(dev: &Dev) -> Result<(), tonic::Code> {
    let url = format!("http://127.0.0.1:{}", dev.port());
    let endpoint = tonic::transport::Channel::from_shared(url).expect("a valid URL");
    let client = BackendServiceClient::new(endpoint.connect().await.expect("listening"));
    let mut client = client.max_decoding_message_size(usize::MAX);
    let mut request = tonic::Request::new(GetOrchestrationRuntimeStateRequest {
        instance: Some(OrchestrationInstance {
            instance_id: "long".to_owned(),
            execution_id: None,
        }),
    });
    let hub = "reports".parse().expect("a header value");
    request.metadata_mut().insert("taskhub", hub);
    let response = client.get_orchestration_runtime_state(request).await;
    response.map(drop).map_err(|status| status.code())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_that_exceeds_the_memory_for_messages_can_only_be_streamed() {
    const STEPS: i32 = 8;
    let mut command = longhaul(&["dev", "--port", "0", "--dashboard-port", "0"]);
    command
        .arg("--ephemeral")
        .env("LONGHAUL_MEMORY__MESSAGES", "2MiB")
        .stderr(Stdio::piped());
    let dev = Dev::ready(&mut command);
    // Like a worker for Node.js, this one accepts messages of any size.
    let stub = dev.stub("reports").await;
    let mut stub = stub.max_decoding_message_size(usize::MAX);
    start(&mut stub, "long", None).await;
    assert_eq!(runtime_state(&dev).await, Ok(()));

    let mut turns = 0;
    let parked = async {
        while !get(&dev, "/why").await.contains("memory.messages") {
            // tidy: polls another process
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        () = work(stub.clone(), false, STEPS, &mut turns) => panic!("the whole history was sent"),
        () = parked => {}
    }
    // A turn with six results fits into `memory.messages` plus `work_items.message_max`.
    assert_eq!(turns, 7);
    let rejected = Err(tonic::Code::ResourceExhausted);
    assert_eq!(runtime_state(&dev).await, rejected);

    work(stub.clone(), true, STEPS, &mut turns).await;
    let results = streamed_results(stub, false).await;
    assert_eq!(i32::try_from(results), Ok(STEPS));
}
