//! Starts nodes in temporary directories, connects to them, and checks the metrics page.

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use longhaul_client::worker::actions;
use longhaul_client::{Client, Endpoint, WorkItemStream};
use longhaul_config::{Config, Loaded};
use longhaul_gateway::ports::PlainGrpc;
use longhaul_node::DataLocation;
use longhaul_node::fault::FaultHandler;
use longhaul_proto::admin::v1::HealthRequest;
use longhaul_proto::admin::v1::admin_client::AdminClient;
use longhaul_proto::sidecar::{OrchestratorResponse, work_item};
use longhaul_server::server::{Server, ServerSetup};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tonic::transport::Channel;

/// Creates a directory that is deleted when it is dropped.
pub(crate) fn new_dir() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

/// Starts a node in `dir`, on free ports.
pub(crate) async fn start(
    dir: &TempDir,
    change: impl FnOnce(&mut Config),
) -> anyhow::Result<Server> {
    Server::start(setup(dir, change)?).await
}

/// Starts a node in `dir` that waits this long for its workers when it stops.
pub(crate) async fn start_with_grace(dir: &TempDir, grace: Duration) -> Server {
    let setup = setup(dir, |_| {}).expect("valid");
    let started = Server::start(ServerSetup { grace, ..setup }).await;
    started.expect("starts")
}

pub(crate) fn setup(
    dir: &TempDir,
    change: impl FnOnce(&mut Config),
) -> anyhow::Result<ServerSetup> {
    let mut config = Config::dev();
    config.node.data_dir = dir.path().join("data");
    config.listen.grpc.port = 0;
    config.listen.dashboard = "localhost:0".parse()?;
    config.listen.metrics = "localhost:0".parse()?;
    change(&mut config);
    let loaded = Loaded::of(config);
    loaded.validate()?;
    let mut setup = ServerSetup::of_process(&loaded, DataLocation::Configured, PlainGrpc::Off)?;
    setup.machine.on_fault = FaultHandler::new(|cause| panic!("{cause}"));
    // Tests start the node again in the same process.
    setup.close_timeout = Duration::from_secs(60);
    Ok(setup)
}

/// Starts a node in `dir`, with the defaults of `longhaul dev`.
pub(crate) async fn start_in(dir: &TempDir) -> Server {
    start(dir, |_| {}).await.expect("starts")
}

/// Connects a client to one task hub of a node.
pub(crate) async fn connect_to(node: &Server, hub: &str) -> Client {
    let port = node.ports().grpc.port;
    let endpoint = Endpoint::new(&format!("http://127.0.0.1:{port}")).expect("a valid URL");
    Client::connect(&endpoint.with_task_hub(hub))
        .await
        .expect("listening")
}

/// Opens a gRPC channel to a node, for tools and plain stubs.
pub(crate) async fn channel(node: &Server) -> Channel {
    let url = format!("http://127.0.0.1:{}", node.ports().grpc.port);
    Channel::from_shared(url)
        .expect("a valid URL")
        .connect()
        .await
        .expect("listening")
}

/// Returns the texts of the node's health findings of one kind.
pub(crate) async fn findings(node: &Server, kind: &str) -> Vec<String> {
    let mut admin = AdminClient::new(channel(node).await);
    let report = admin.health(HealthRequest {}).await.expect("a response");
    let findings = report.into_inner().findings.into_iter();
    findings
        .filter(|it| it.kind == kind)
        .map(|it| it.what)
        .collect()
}

pub(crate) fn dashboard_port(node: &Server) -> u16 {
    node.ports().dashboard.as_ref().expect("it is on").port
}

/// The version of HTTP.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Http {
    One,
    /// HTTP/2 with prior knowledge.
    Two,
}

/// Requests a page on this machine, and returns its status and body.
pub(crate) async fn get(port: u16, version: Http, path: &str) -> (StatusCode, String) {
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("listening");
    let io = TokioIo::new(stream);
    let request = Request::get(format!("http://127.0.0.1:{port}{path}"))
        .header("host", "localhost")
        .body(Empty::<Bytes>::new())
        .expect("a valid request");
    let response = match version {
        Http::One => {
            let (mut requests, connection) = http1::handshake(io).await.expect("HTTP/1");
            tokio::spawn(connection);
            requests.send_request(request).await
        }
        Http::Two => {
            let (mut requests, connection) = http2::handshake(TokioExecutor::new(), io)
                .await
                .expect("HTTP/2");
            tokio::spawn(connection);
            requests.send_request(request).await
        }
    };
    let (head, body) = response.expect("a response").into_parts();
    let body = body.collect().await.expect("whole").to_bytes();
    (head.status, String::from_utf8(body.to_vec()).expect("text"))
}

/// Units that are not base units, and must not be the last word of a name.
const OTHER_UNITS: [&str; 12] = [
    "ms",
    "millis",
    "milliseconds",
    "us",
    "micros",
    "microseconds",
    "ns",
    "nanos",
    "nanoseconds",
    "kb",
    "mb",
    "percent",
];

/// Checks that every metric on the page follows OpenMetrics' naming and has a description.
pub(crate) fn check_metrics_page(page: &str) {
    let families: Vec<(&str, &str)> = page
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '))
        .collect();
    assert!(families.len() > 10, "{page}");
    for (name, kind) in families {
        let words: Vec<&str> = name.split('_').collect();
        let (base, is_total) = match words.split_last() {
            Some((&"total", base)) => (base, true),
            _ => (words.as_slice(), false),
        };
        assert_eq!(words[0], "longhaul", "{name} begins with another word");
        assert_eq!(is_total, kind == "counter", "{name} is a {kind}");
        let lower = |word: &&str| {
            !word.is_empty()
                && word
                    .chars()
                    .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
        };
        assert!(words.iter().all(lower), "{name} is not in snake case");
        let unit = base.last().expect("a name has words");
        assert!(!OTHER_UNITS.contains(unit), "{name} is not in a base unit");
        if kind == "histogram" {
            assert!(
                ["seconds", "bytes"].contains(unit) || unit.ends_with('s'),
                "{name} has no unit"
            );
        }
        assert!(
            ["counter", "gauge", "histogram"].contains(&kind),
            "{name} is a {kind}"
        );
        assert!(
            page.contains(&format!("# HELP {name} ")),
            "{name} is not described"
        );
        check_reference(page, name, kind);
    }
}

/// Checks that the reference lists a metric with its type, and with the labels of its first series on the page.
fn check_reference(page: &str, name: &str, kind: &str) {
    let reference = include_str!("../../../../../docs/reference/metrics.md");
    let row = format!("| `{name}` | {kind} |");
    let row = reference.lines().find_map(|line| line.strip_prefix(&row));
    let row = row.unwrap_or_else(|| panic!("the reference lacks the {kind} {name}"));
    let listed = row
        .split('|')
        .next()
        .unwrap_or_default()
        .split('`')
        .skip(1)
        .step_by(2);
    let series = if kind == "histogram" {
        format!("{name}_count{{")
    } else {
        format!("{name}{{")
    };
    let labels = page
        .lines()
        .find_map(|line| line.strip_prefix(&series))
        .unwrap_or_default();
    let labels = labels
        .split("\",")
        .filter_map(|label| Some(label.split_once('=')?.0));
    assert_eq!(
        std::collections::BTreeSet::from_iter(labels),
        listed.collect(),
        "labels of {name}"
    );
}

/// Returns the id and the completion token of the next turn; `None` if the stream ends with OK.
pub(crate) async fn next_turn(stream: &mut WorkItemStream) -> Option<(String, String)> {
    loop {
        let item = stream.next().await.expect("no error")?;
        if let Some(work_item::Request::OrchestratorRequest(turn)) = item.request {
            return Some((turn.instance_id, item.completion_token));
        }
    }
}

/// Completes a turn and its orchestration.
pub(crate) async fn complete_turn(
    client: &Client,
    (instance_id, completion_token): (String, String),
) {
    let done = OrchestratorResponse {
        instance_id,
        completion_token,
        actions: vec![actions::complete(0, None)],
        ..OrchestratorResponse::default()
    };
    client.complete_orchestration(done).await.expect("accepted");
}

/// Returns the first value that `look` finds. Panics if there is none for two minutes.
pub(crate) async fn until<T>(look: impl AsyncFn() -> Option<T>) -> T {
    let found = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            // tidy: expiries and jobs are events of the server, and are polled
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    let found = tokio::time::timeout(std::time::Duration::from_secs(120), found).await;
    found.expect("the condition never held")
}
