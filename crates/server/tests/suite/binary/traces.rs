//! Tests of traces of real calls, and of collectors that do not respond or are misconfigured.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType;
use longhaul_proto::sidecar::work_item::Request;
use longhaul_proto::sidecar::{
    ActivityResponse, CompleteOrchestrationAction, CreateInstanceRequest, GetWorkItemsRequest,
    OrchestrationStatus, OrchestrationTraceContext, OrchestratorAction, OrchestratorResponse,
    ScheduleTaskAction, TraceContext, WorkItem,
};
use opentelemetry_proto::tonic::trace::v1::Span;
use rustix::process::Signal;
use tonic::Streaming;

use crate::binary::collector::{Collector, Manner, text};
use crate::binary::dev::{Dev, Stub, longhaul, path_text};

const START: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const ORCHESTRATION_SPAN: &str = "00f067aa0ba902b7";
const ACTIVITY: &str = "00-0af7651916cd43dd8448eb211c80319c-c8ad6b7169203331-01";

fn context(traceparent: &str) -> TraceContext {
    TraceContext {
        trace_parent: traceparent.to_owned(),
        trace_state: Some("vendor=1".to_owned()),
        ..TraceContext::default()
    }
}

/// Starts a `longhaul dev` that sends its traces to `endpoint`.
fn traced(endpoint: &str) -> Dev {
    with_variables(&[("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)])
}

fn with_variables(variables: &[(&str, &str)]) -> Dev {
    let args = ["dev", "--port", "0", "--dashboard-port", "0", "--ephemeral"];
    let mut command = longhaul(&args);
    let variables = variables.iter().copied();
    Dev::ready(command.envs(variables).stderr(std::process::Stdio::piped()))
}

async fn next(stream: &mut Streaming<WorkItem>) -> WorkItem {
    stream
        .message()
        .await
        .expect("the stream is open")
        .expect("a stream of work items never ends well")
}

async fn complete_turn(stub: &mut Stub, item: &WorkItem, action: OrchestratorActionType) {
    let response = OrchestratorResponse {
        instance_id: "a".to_owned(),
        completion_token: item.completion_token.clone(),
        orchestration_trace_context: Some(OrchestrationTraceContext {
            span_id: Some(ORCHESTRATION_SPAN.to_owned()),
            span_start_time: None,
        }),
        actions: vec![OrchestratorAction {
            id: 1,
            orchestrator_action_type: Some(action),
        }],
        ..OrchestratorResponse::default()
    };
    stub.complete_orchestrator_task(response)
        .await
        .expect("taken");
}

/// Runs one orchestration with one activity, with the trace contexts that an SDK would send.
async fn run_orchestration(stub: &mut Stub, (of_start, of_activity): (&str, &str)) {
    let opened = stub.get_work_items(GetWorkItemsRequest::default()).await;
    let mut stream = opened.expect("served").into_inner();
    let ping = next(&mut stream).await;
    assert!(matches!(ping.request, Some(Request::HealthPing(_))));
    let start = CreateInstanceRequest {
        instance_id: "a".to_owned(),
        name: "Order".to_owned(),
        parent_trace_context: Some(context(of_start)),
        ..CreateInstanceRequest::default()
    };
    stub.start_instance(start).await.expect("started");

    let turn = next(&mut stream).await;
    let schedule = OrchestratorActionType::ScheduleTask(ScheduleTaskAction {
        name: "Pay".to_owned(),
        parent_trace_context: Some(context(of_activity)),
        ..ScheduleTaskAction::default()
    });
    complete_turn(stub, &turn, schedule).await;

    let item = next(&mut stream).await;
    let Some(Request::ActivityRequest(activity)) = &item.request else {
        panic!("{item:?}");
    };
    assert_eq!(activity.parent_trace_context, Some(context(of_activity)));
    let response = ActivityResponse {
        instance_id: "a".to_owned(),
        task_id: activity.task_id,
        completion_token: item.completion_token.clone(),
        ..ActivityResponse::default()
    };
    stub.complete_activity_task(response).await.expect("taken");

    let turn = next(&mut stream).await;
    let Some(Request::OrchestratorRequest(request)) = &turn.request else {
        panic!("{turn:?}");
    };
    let own = request.orchestration_trace_context.as_ref();
    let own = own.expect("given before").span_id.as_deref();
    assert_eq!(own, Some(ORCHESTRATION_SPAN));
    let complete = OrchestratorActionType::CompleteOrchestration(CompleteOrchestrationAction {
        orchestration_status: OrchestrationStatus::Completed.into(),
        ..CompleteOrchestrationAction::default()
    });
    complete_turn(stub, &turn, complete).await;
}

fn links(span: &Span) -> Vec<String> {
    let hex = |bytes: &[u8]| -> String { bytes.iter().map(|it| format!("{it:02x}")).collect() };
    let links = span.links.iter();
    links
        .map(|it| format!("00-{}-{}-01", hex(&it.trace_id), hex(&it.span_id)))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_and_work_items_are_linked_to_the_traces_of_sdks() {
    let collector = Collector::start(Manner::Takes).await;
    let dev = traced(&collector.url);
    let mut stub = dev.stub("default").await;
    run_orchestration(&mut stub, (START, ACTIVITY)).await;
    // The server sends all remaining spans when it stops.
    let (status, log) = dev.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{log}");

    let spans = collector.spans();
    let calls = |method: &str| -> Vec<Vec<String>> {
        let name = format!("TaskHubSidecarService/{method}");
        spans
            .iter()
            .filter(|span| span.name == name)
            .map(links)
            .collect()
    };
    assert_eq!(calls("StartInstance"), [[START]]);
    assert_eq!(calls("GetWorkItems"), [[""; 0]]);
    let own = START.replace("b7ad6b7169203331", ORCHESTRATION_SPAN);
    assert_eq!(calls("CompleteOrchestratorTask"), [[START], [&own]]);
    assert_eq!(calls("CompleteActivityTask"), [[ACTIVITY]]);

    let dispatched: Vec<&Span> = spans
        .iter()
        .filter(|span| span.name == "longhaul.dispatch")
        .collect();
    let told = dispatched.iter().map(|span| {
        let text = |key| text(&span.attributes, key).unwrap_or_default();
        let (kind, name) = (text("durabletask.type"), text("durabletask.task.name"));
        (kind, name, links(span))
    });
    let expected = [
        ("orchestration", "Order", START),
        ("activity", "Pay", ACTIVITY),
        ("orchestration", "Order", &own),
    ];
    let expected = expected.map(|(kind, name, link)| {
        let link = vec![link.to_owned()];
        (kind.to_owned(), name.to_owned(), link)
    });
    assert_eq!(told.collect::<Vec<_>>(), expected);

    for span in &spans {
        assert!(span.parent_span_id.is_empty(), "{span:?}");
        assert_ne!(span.trace_id, dispatched[0].links[0].trace_id, "{span:?}");
        assert!(
            span.start_time_unix_nano <= span.end_time_unix_nano,
            "{span:?}"
        );
    }
    let senders = collector.told_by_senders("service.name");
    assert!(!senders.is_empty() && senders.iter().all(|name| name == "longhaul"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unsampled_orchestration_causes_no_spans() {
    let collector = Collector::start(Manner::Takes).await;
    let dev = traced(&collector.url);
    let [start, activity] = [START, ACTIVITY].map(|it| it.replace("-01", "-00"));
    run_orchestration(&mut dev.stub("default").await, (&start, &activity)).await;
    let (status, log) = dev.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{log}");
    let names = Vec::from_iter(collector.spans().into_iter().map(|span| span.name));
    assert_eq!(names, ["TaskHubSidecarService/GetWorkItems"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn collector_that_never_responds_does_not_keep_the_node_from_ending() {
    let collector = Collector::start(Manner::Hangs).await;
    let dev = traced(&collector.url);
    dev.stub("default")
        .await
        .hello(())
        .await
        .expect("a response");
    let asked = Instant::now();
    let (status, log) = dev.stop(Signal::TERM);
    assert!(asked.elapsed() < Duration::from_secs(10));
    assert_eq!(status.code(), Some(0), "{log}");
    assert!(log.contains("stopped before all traces were sent"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_that_no_collector_accepts_are_counted_and_logged_once() {
    let port = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let closed = port.local_addr().expect("bound");
    drop(port);
    let dev = traced(&format!("http://{closed}"));
    let mut stub = dev.stub("default").await;
    let dropped = || dev.metric("longhaul_trace_spans_dropped_total{reason=\"export\"}");
    for _ in 0..2 {
        let before = dropped();
        stub.hello(()).await.expect("a response");
        let deadline = Instant::now() + Duration::from_secs(30);
        while dropped() <= before {
            assert!(Instant::now() < deadline, "still {before}");
            tokio::task::yield_now().await;
        }
    }
    assert!(dev.metric("longhaul_trace_spans_exported_total") < 0.5);
    let (status, log) = dev.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{log}");
    assert_eq!(log.matches("does not accept traces").count(), 1, "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_are_sent_over_http_and_with_tls() {
    let collector = Collector::start(Manner::Takes).await;
    let dir = tempfile::tempdir().expect("a directory");
    let (tls, authority) = collector.with_tls(dir.path()).await;
    for (endpoint, protocol) in [
        (&collector.url, "http/protobuf"),
        (&tls, "http/protobuf"),
        (&tls, "grpc"),
    ] {
        collector.clear();
        let dev = with_variables(&[
            ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
            ("OTEL_EXPORTER_OTLP_CERTIFICATE", path_text(&authority)),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ]);
        dev.stub("default")
            .await
            .hello(())
            .await
            .expect("a response");
        let (status, log) = dev.stop(Signal::TERM);
        assert_eq!(status.code(), Some(0), "{log}");
        let spans = collector.spans();
        let is_hello = |span: &Span| span.name == "TaskHubSidecarService/Hello";
        assert!(spans.iter().any(is_hello), "{endpoint} {protocol}: {log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_shared_variables_do_not_prevent_a_start() {
    let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://localhost:1");
    for (variables, told) in [
        (
            &[("OTEL_EXPORTER_OTLP_ENDPOINT", "no URL")][..],
            "so it is ignored",
        ),
        (
            &[endpoint, ("OTEL_EXPORTER_OTLP_CERTIFICATE", "/nowhere.pem")],
            "traces are not exported",
        ),
        (&[("RUST_LOG", "loud")], "RUST_LOG"),
        (
            &[("LONGHAUL_LISTEN_GRPC", "localhost:1")],
            "did you mean LONGHAUL_LISTEN__GRPC?",
        ),
    ] {
        let dev = with_variables(variables);
        dev.stub("default")
            .await
            .hello(())
            .await
            .expect("a response");
        let (status, log) = dev.stop(Signal::TERM);
        assert_eq!(status.code(), Some(0), "{log}");
        assert!(log.contains(told), "{variables:?}: {log}");
    }
}
