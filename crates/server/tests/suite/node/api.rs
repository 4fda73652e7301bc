//! Tests of a node's HTTP API, as the dashboard, the command line and Azure's tools use it.

mod batches;
mod caller_traces;
mod cancellations;
mod compensations;
mod counts;
mod hung;
mod numbers;
mod problems;
mod retention;
mod schedules;
mod starts;

use std::num::NonZeroU32;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::Parser;
use http::{Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use longhaul_cli::manage;
use longhaul_client::Client;
use longhaul_client::worker::{History, Progress, Registry, Slots, Turn, Worker, actions};
use longhaul_server::args::{Cli, Command};
use longhaul_server::server::Server;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::node::support::{connect_to, dashboard_port, new_dir, start, start_in};

const TIMEOUT: Duration = Duration::from_secs(60);
const HUB: &str = "/api/v1/hubs/default";

type Headers<'a> = &'a [(&'a str, &'a str)];

async fn send(
    port: u16,
    method: Method,
    path: &str,
    headers: Headers<'_>,
    body: Option<Value>,
) -> http::Response<Incoming> {
    send_text(port, method, path, headers, body.map(|it| it.to_string())).await
}

async fn send_text(
    port: u16,
    method: Method,
    path: &str,
    headers: Headers<'_>,
    body: Option<String>,
) -> http::Response<Incoming> {
    let stream = TcpStream::connect(("127.0.0.1", port)).await;
    let io = TokioIo::new(stream.expect("listening"));
    let (mut requests, connection) = http1::handshake(io).await.expect("HTTP/1");
    tokio::spawn(connection);
    let mut request = Request::builder().method(method).uri(path);
    let of_test = |name: &str| headers.iter().any(|(other, _)| *other == name);
    if !of_test("host") {
        request = request.header(header::HOST, format!("localhost:{port}"));
    }
    if body.is_some() && !of_test("content-type") {
        request = request.header(header::CONTENT_TYPE, "application/json");
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let body = body.map(Bytes::from);
    let request = request.body(Full::new(body.unwrap_or_default()));
    let sent = requests.send_request(request.expect("valid"));
    sent.await.expect("a response")
}

async fn content(response: http::Response<Incoming>) -> (StatusCode, Value) {
    let (head, body) = response.into_parts();
    let body = body.collect().await.expect("whole").to_bytes();
    let text = String::from_utf8_lossy(&body).into_owned();
    let json = serde_json::from_slice(&body).unwrap_or(Value::String(text));
    (head.status, json)
}

async fn get(node: &Server, path: &str) -> Value {
    let response = send(dashboard_port(node), Method::GET, path, &[], None).await;
    let (status, body) = content(response).await;
    assert_eq!(status, StatusCode::OK, "{path}: {body}");
    body
}

async fn post(node: &Server, path: &str, body: Value) -> (StatusCode, Value) {
    let port = dashboard_port(node);
    content(send(port, Method::POST, path, &[], Some(body)).await).await
}

async fn done(node: &Server, path: &str, body: Value) -> Value {
    let (status, response) = post(node, path, body).await;
    assert!(status.is_success(), "{path}: {status} {response}");
    response
}

/// Repeats a request until `is_there` accepts the response.
async fn until(node: &Server, path: &str, is_there: impl Fn(&Value) -> bool) -> Value {
    let asking = async {
        loop {
            let response = get(node, path).await;
            if is_there(&response) {
                return response;
            }
            tokio::task::yield_now().await;
        }
    };
    let asked = tokio::time::timeout(TIMEOUT, asking).await;
    asked.unwrap_or_else(|_| panic!("{path} does not return the expected response"))
}

/// Starts a worker with the orchestration `Flow`, which runs the activity `Step`, waits for the event `go`, starts a
/// child, and completes.
fn work(client: Client) -> Worker {
    let registry = Registry::default()
        .orchestrator("Flow", |turn: &Turn<'_>| {
            let progress = Progress::of(turn);
            let id = progress.next_action_id();
            match (progress.activities_scheduled, progress.children_created) {
                (0, _) => vec![actions::schedule_activity(id, "Step", None)],
                (_, 0) if progress.events_raised > 0 => {
                    let child = format!("{}:child", turn.instance_id);
                    vec![actions::create_child(id, "Child", child, None)]
                }
                _ if progress.children_completed == 1 => {
                    vec![actions::complete(id, Some("\"done\"".to_owned()))]
                }
                _ => Vec::new(),
            }
        })
        .orchestrator("Child", |turn: &Turn<'_>| {
            let id = Progress::of(turn).next_action_id();
            vec![actions::fail(
                id,
                actions::failure("Broken", "it never works"),
            )]
        })
        .orchestrator("Quick", |turn: &Turn<'_>| {
            let id = Progress::of(turn).next_action_id();
            vec![actions::complete(id, None)]
        });
    let slots = Slots::of_each(NonZeroU32::new(16).expect("positive"));
    Worker::start(client, registry, slots, History::Inline)
}

fn ids(list: &Value) -> Vec<&str> {
    let items = list["items"].as_array().expect("a list").iter();
    items
        .filter_map(|item| item["instanceId"].as_str())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_without_a_worker_is_explained_and_controlled() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let start = json!({
        "name": "OrderFlow", "instanceId": "order/1", "version": "2.0", "input": { "id": 17 },
        "tags": { "team": "pay" },
    });
    let started = done(&node, &format!("{HUB}/orchestrations"), start.clone()).await;
    assert_eq!(started, json!({ "instanceId": "order/1" }));
    let (status, rejected) = post(&node, &format!("{HUB}/orchestrations"), start).await;
    assert_eq!(status, StatusCode::CONFLICT, "{rejected}");

    for query in [
        "",
        "?q=status:pending",
        "?q=order",
        "?q=name:Order*%20tag:team%3Dpay%20version:2.0&root=true",
        "?q=created%3E-1h&sort=created&limit=1",
    ] {
        let list = get(&node, &format!("{HUB}/orchestrations{query}")).await;
        assert_eq!(ids(&list), ["order/1"], "{query}");
    }
    let others = get(&node, &format!("{HUB}/orchestrations?q=status:failed")).await;
    assert!(ids(&others).is_empty());
    for (path, pointer) in [
        ("/api/v1/hubs", "/items/0/counts/byStatus"),
        ("/api/v1/overview", "/hubs/0/counts/byStatus"),
        (HUB, "/counts/byStatus"),
        (&format!("{HUB}/orchestrations/counts"), "/byStatus"),
    ] {
        let counted = get(&node, path).await;
        let expected = json!({ "Pending": 1 });
        assert_eq!(counted.pointer(pointer), Some(&expected), "{path}");
    }

    let one = format!("{HUB}/orchestrations/order%2F1");
    let why = get(&node, &format!("{one}/why")).await;
    assert_eq!(why["severity"], "attention", "{why}");
    assert_eq!(why["reasons"][0]["kind"], "no-worker", "{why}");
    let backlog = get(&node, &format!("{HUB}/backlog")).await;
    assert_eq!(backlog["items"][0]["name"], "OrderFlow", "{backlog}");
    assert_eq!(backlog["items"][0]["queued"], 1);
    assert_eq!(backlog["items"][0]["workers"], 0);
    for (query, pending) in [
        ("", 1),
        ("?kind=orchestration&name=OrderFlow", 1),
        ("?kind=activity", 0),
        ("?name=Other", 0),
        ("?version=1.0", 0),
        ("?version=2.0", 1),
        ("?unversioned=true", 0),
    ] {
        let load = get(&node, &format!("{HUB}/load{query}")).await;
        assert_eq!(load["pending"], pending, "{query}: {load}");
        assert_eq!(load["total"], pending, "{query}: {load}");
        assert_eq!(load["workers"], 0);
    }

    done(
        &node,
        &format!("{one}/suspend"),
        json!({ "reason": "wait" }),
    )
    .await;
    // Its status stays Pending until its first turn.
    let why = get(&node, &format!("{one}/why")).await;
    assert_eq!(why["reasons"][0]["kind"], "suspended", "{why}");
    assert_eq!(why["reasons"][1]["kind"], "no-worker", "{why}");
    done(
        &node,
        &format!("{one}/terminate"),
        json!({ "reason": "enough" }),
    )
    .await;
    let ended = until(&node, &one, |it| it["status"] == "Terminated").await;
    assert_eq!(ended["input"]["text"], "{\"id\":17}");
    assert_eq!(ended["actions"]["purge"]["allowed"], true);
    assert_eq!(ended["actions"]["suspend"]["allowed"], false);
    let (status, rejected) = post(&node, &format!("{one}/suspend"), json!({})).await;
    assert_eq!(status, StatusCode::CONFLICT, "{rejected}");
    let again = done(&node, &format!("{one}/restart"), json!({})).await;
    assert_ne!(again["instanceId"], "order/1");
    let purged = done(&node, &format!("{one}/purge"), json!({})).await;
    assert_eq!(purged["deleted"], 1);
    let port = dashboard_port(&node);
    let gone = content(send(port, Method::GET, &one, &[], None).await).await;
    assert_eq!(gone.0, StatusCode::NOT_FOUND);
    assert!(gone.1["error"]["hint"].is_string(), "{}", gone.1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_causes_ends_with_the_work_that_lacks_a_worker() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let registry =
        Registry::default().orchestrator("Flow", |turn: &Turn<'_>| match turn.instance_id {
            "parent" => vec![actions::create_child(0, "Flow", "child".to_owned(), None)],
            _ => vec![actions::schedule_activity(0, "Step", None)],
        });
    let (client, slots) = (
        connect_to(&node, "default").await,
        Slots::of_each(NonZeroU32::MIN),
    );
    let worker = Worker::start(client, registry, slots, History::Inline);
    let start = json!({ "name": "Flow", "instanceId": "parent" });
    done(&node, &format!("{HUB}/orchestrations"), start).await;
    let parent = format!("{HUB}/orchestrations/parent/why");
    let why = until(&node, &parent, |it| it["chain"][1]["work"] == "activity").await;
    assert_eq!(why["chain"][1]["instanceId"], "child", "{why}");
    assert_eq!(why["chain"][0].get("work"), None, "{why}");
    assert_eq!(why["chain"][0].get("advice"), None, "{why}");
    let advice = why["chain"][1]["advice"].as_str().expect("an advice");
    assert!(advice.contains("worker"), "{why}");
    drop(worker);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_followed_from_its_start_to_its_end() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(connect_to(&node, "default").await);
    let workers = until(&node, &format!("{HUB}/workers"), |it| {
        it["items"].as_array().is_some_and(|items| items.len() == 1)
    })
    .await;
    let address = workers["items"][0]["address"].as_str().expect("known");
    let address: std::net::SocketAddr = address.parse().expect("an address with a port");
    assert!(address.ip().is_loopback(), "{address}");
    let start = json!({ "name": "Flow", "instanceId": "a" });
    done(&node, &format!("{HUB}/orchestrations"), start).await;
    let one = format!("{HUB}/orchestrations/a");
    // No worker has completed the activity yet that it waits for.
    let why = until(&node, &format!("{one}/why"), |it| {
        it["reasons"][0]["work"] == "activity"
    })
    .await;
    assert_eq!(why["reasons"][0]["name"], "Step", "{why}");
    let pending = get(&node, &format!("{one}/pending")).await;
    assert_eq!(pending["items"][0]["kind"], "activity", "{pending}");
    let event = json!({ "name": "go", "input": [1] });
    done(&node, &format!("{one}/raise-event"), event).await;
    let children = until(&node, &format!("{one}/children"), |it| {
        it["items"][0]["status"] == "Failed"
    })
    .await;
    assert_eq!(children["items"][0]["instanceId"], "a:child");
    assert_eq!(children["items"][0]["failure"], "Broken: it never works");
    let child = get(&node, &format!("{HUB}/orchestrations/a:child")).await;
    assert_eq!(child["ancestors"][0]["instanceId"], "a");
    assert_eq!(child["failureDetails"]["type"], "Broken");

    let history = get(&node, &format!("{one}/history")).await;
    let total = history["total"].as_u64().expect("a number");
    let types = |history: &Value| -> Vec<String> {
        let items = history["items"].as_array().expect("events").iter();
        items
            .filter_map(|it| Some(it["type"].as_str()?.to_owned()))
            .collect()
    };
    let all = types(&history);
    for expected in [
        "ExecutionStarted",
        "TaskScheduled",
        "EventRaised",
        "SubOrchestrationCreated",
    ] {
        assert!(all.iter().any(|it| it == expected), "{expected} in {all:?}");
    }
    let mut paged = Vec::new();
    while (paged.len() as u64) < total {
        let after = match paged.len() {
            0 => String::new(),
            count => format!("&after={}", count - 1),
        };
        let page = get(&node, &format!("{one}/history?limit=2{after}")).await;
        paged.extend(types(&page));
    }
    assert_eq!(paged, all);
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_job_is_planned_done_and_accounted_for() {
    const INSTANCES: usize = 25;
    let dir = new_dir();
    let node = start_in(&dir).await;
    for number in 0..INSTANCES {
        let start = json!({ "name": "OrderFlow", "instanceId": format!("order-{number}") });
        done(&node, &format!("{HUB}/orchestrations"), start).await;
    }
    let start = json!({ "name": "Other", "instanceId": "other" });
    done(&node, &format!("{HUB}/orchestrations"), start).await;
    done(
        &node,
        &format!("{HUB}/orchestrations/order-0/terminate"),
        json!({}),
    )
    .await;
    let batches = format!("{HUB}/batches");
    let request = |more: Value| {
        let mut request = json!({ "action": "suspend", "q": "name:OrderFlow", "reason": "price" });
        let more = more.as_object().expect("a table").clone();
        request.as_object_mut().expect("a table").extend(more);
        request
    };
    let plan = done(&node, &batches, request(json!({ "dryRun": true }))).await;
    assert_eq!(plan["matches"], INSTANCES, "{plan}");
    assert_eq!(plan["eligible"], INSTANCES - 1, "{plan}");
    let (status, _) = post(&node, &batches, request(json!({}))).await;
    assert_eq!(
        status,
        StatusCode::BAD_REQUEST,
        "the task hub is not confirmed"
    );
    let job = done(&node, &batches, request(json!({ "confirm": "default" }))).await;
    let id = job["id"].as_str().expect("an id");
    let ended = until(&node, &format!("{batches}/{id}"), |it| {
        it["state"] != "running"
    })
    .await;
    assert_eq!(ended["state"], "completed", "{ended}");
    assert_eq!(ended["done"], INSTANCES - 1, "{ended}");
    assert_eq!(ended["skipped"], 1, "{ended}");
    let failures = get(&node, &format!("{batches}/{id}/failures")).await;
    assert_eq!(failures["items"][0]["instanceId"], "order-0");
    let list = get(&node, &batches).await;
    assert_eq!(list["items"][0]["id"], id);
    let other = get(&node, &format!("{HUB}/orchestrations/other")).await;
    assert_eq!(other["status"], "Pending");
    // The internal task hub of batch jobs is not listed.
    let hubs = get(&node, "/api/v1/hubs").await;
    let names = hubs["items"].as_array().expect("a list").iter();
    let names: Vec<&Value> = names.map(|hub| &hub["name"]).collect();
    assert_eq!(names, ["default"]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_other_sites_change_nothing() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let port = dashboard_port(&node);
    let body = || Some(json!({ "name": "Flow" }));
    let own = format!("http://localhost:{port}");
    let path = format!("{HUB}/orchestrations");
    for (headers, expected) in [
        (
            &[("origin", "https://evil.example")][..],
            StatusCode::FORBIDDEN,
        ),
        (&[("origin", "null")], StatusCode::FORBIDDEN),
        (&[("sec-fetch-site", "cross-site")], StatusCode::FORBIDDEN),
        (&[("host", "rebound.example")], StatusCode::FORBIDDEN),
        (
            &[("content-type", "text/plain")],
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
        ),
        (
            &[("origin", &own), ("sec-fetch-site", "same-origin")],
            StatusCode::CREATED,
        ),
    ] {
        let (status, returned) =
            content(send(port, Method::POST, &path, headers, body()).await).await;
        assert_eq!(status, expected, "{headers:?}: {returned}");
    }
    // Behind a proxy, a page that knows the cluster id counts as one of the same origin, because other pages cannot
    // read it.
    let about = get(&node, "/api/v1/about").await;
    let cluster = about["clusterId"].as_str().expect("an id");
    let proxied = [
        ("origin", "http://dash.example"),
        ("x-longhaul-cluster", cluster),
    ];
    let response = send(port, Method::POST, &path, &proxied, body()).await;
    assert_eq!(response.status(), StatusCode::CREATED);
    let (_, rejection) =
        content(send(port, Method::POST, &path, &proxied[..1], body()).await).await;
    let hint = rejection["error"]["hint"].as_str().unwrap_or_default();
    assert!(hint.contains("dashboard.hosts"), "{rejection}");

    let reading = [("host", "rebound.example")];
    let response = send(port, Method::GET, &path, &reading, None).await;
    assert_eq!(response.status(), StatusCode::FORBIDDEN, "not even read");
    for page in ["/status", "/metrics"] {
        let response = send(port, Method::GET, page, &reading, None).await;
        assert_eq!(response.status(), StatusCode::FORBIDDEN, "{page}");
    }
    let response = send(port, Method::GET, &path, &[], None).await;
    assert_eq!(response.headers()["x-content-type-options"], "nosniff");
    node.stop().await;

    let node = start(&dir, |config| {
        config.dashboard.read_only = true;
        config.listen.grpc.host = "0.0.0.0".to_owned();
    });
    let node = node.await.expect("starts");
    let (status, _) = post(&node, &path, json!({ "name": "Flow" })).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    // An open node checks names on a network address too, because a container's published port arrives there.
    for port in [dashboard_port(&node), node.ports().grpc.port] {
        let response = send(port, Method::GET, &path, &reading, None).await;
        assert_eq!(response.status(), StatusCode::FORBIDDEN);
    }
    let of_container = [("host", "longhaul")];
    let response = send(
        node.ports().grpc.port,
        Method::GET,
        &path,
        &of_container,
        None,
    )
    .await;
    assert_eq!(response.status(), StatusCode::OK);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn live_updates_report_changes_and_end_with_the_node() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let live = "/api/v1/live?hub=default&topics=list,overview&instance=a";
    let response = send(dashboard_port(&node), Method::GET, live, &[], None).await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    assert_eq!(response.headers()["x-accel-buffering"], "no");
    let mut body = response.into_body();
    let mut heard = String::new();
    let mut hear = async |event: &str| {
        let wanted = format!("event: {event}\n");
        let heard = async {
            while !heard.contains(&wanted) {
                let frame = body
                    .frame()
                    .await
                    .expect("the stream is open")
                    .expect("whole");
                let data = frame.into_data().expect("data");
                heard.push_str(std::str::from_utf8(&data).expect("text"));
            }
        };
        let heard = tokio::time::timeout(TIMEOUT, heard).await;
        heard.unwrap_or_else(|_| panic!("no {event}"));
    };
    hear("hello").await;
    let start = json!({ "name": "Flow", "instanceId": "a" });
    done(&node, &format!("{HUB}/orchestrations"), start).await;
    hear("list").await;
    hear("instance").await;
    node.stop().await;
    let end = async { while body.frame().await.is_some_and(|frame| frame.is_ok()) {} };
    tokio::time::timeout(TIMEOUT, end)
        .await
        .expect("it ends with the node");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_returns_its_resource() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(connect_to(&node, "default").await);
    for number in 0..5 {
        let start = json!({ "name": "Quick", "instanceId": format!("q{number}") });
        done(&node, &format!("{HUB}/orchestrations"), start).await;
    }
    until(
        &node,
        &format!("{HUB}/orchestrations?q=status:completed"),
        |it| ids(it).len() == 5,
    )
    .await;
    for (path, pointer) in [
        ("/api/v1/about", "/clusterId"),
        ("/api/v1/diagnostics", "/log"),
        (
            "/api/v1/connect?hub=default&host=example.org",
            "/snippets/0/code",
        ),
        ("/api/v1/overview", "/health/severity"),
        (
            "/api/v1/overview?hub=default&minutes=120",
            "/series/stepSeconds",
        ),
        ("/api/v1/health", "/findings"),
        ("/api/v1/hubs/default", "/retention/description"),
        ("/api/v1/hubs/default/names", "/orchestrations/0/name"),
        (
            "/api/v1/hubs/default/workers",
            "/items/0/slots/activity/total",
        ),
        ("/api/v1/hubs/default/entities", "/items"),
        ("/api/v1/hubs/default/schedules", "/items"),
        ("/api/v1/cluster", "/partitions/0/voters/0"),
        ("/openapi.json", "/paths"),
    ] {
        let body = get(&node, path).await;
        assert!(
            body.pointer(pointer).is_some(),
            "{pointer} in {path}: {body}"
        );
    }
    let connect = get(&node, "/api/v1/connect?hub=default&host=example.org").await;
    let port = node.ports().grpc.port;
    let expected =
        format!("Endpoint=http://example.org:{port};TaskHub=default;Authentication=None");
    assert_eq!(connect["connectionString"], expected);
    let port = dashboard_port(&node);
    for path in ["/api/v1/nothing", "/api/v1/hubs/nobodys/workers"] {
        let (status, body) = content(send(port, Method::GET, path, &[], None).await).await;
        assert_eq!(status, StatusCode::NOT_FOUND, "{path}");
        assert_eq!(body["error"]["code"], "not_found", "{path}");
    }
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_of_azure_find_their_routes() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let start = json!({ "name": "Flow", "instanceId": "a" });
    done(&node, &format!("{HUB}/orchestrations"), start).await;
    let port = dashboard_port(&node);
    let headers = [("x-taskhub", "default")];
    for base in ["/v1/taskhubs", "/api/v1/taskhubs"] {
        let path = format!("{base}/ping");
        let response = send(port, Method::GET, &path, &headers, None).await;
        assert!(response.status().is_success(), "{path}");
        // Programs send this request before the first use, which creates the task hub.
        let headers_of_new = [("x-taskhub", "new")];
        let response = send(port, Method::GET, &path, &headers_of_new, None).await;
        assert!(response.status().is_success(), "{path}");
        let path = format!("{base}/orchestrations/query");
        let response = send(port, Method::POST, &path, &headers, Some(json!({}))).await;
        let (status, body) = content(response).await;
        assert_eq!(status, StatusCode::OK, "{path}: {body}");
        assert!(body.to_string().contains("\"a\""), "{path}: {body}");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_ids_can_equal_names_of_routes() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let path = format!("{HUB}/orchestrations");
    assert_eq!(get(&node, &format!("{path}/counts")).await["total"], 0);
    let actions = ["query", "purge", "forceterminate", "addhistoryevents"];
    let ids = [&actions[..], &["counts", "why", "history"]].concat();
    for id in &ids {
        done(&node, &path, json!({ "name": "Flow", "instanceId": id })).await;
        let instance = get(&node, &format!("{path}/{id}")).await;
        assert_eq!(instance["instanceId"], *id);
        assert!(get(&node, &format!("{path}/{id}/why")).await["summary"].is_string());
    }
    let counts = format!("{path}/counts");
    let counted = until(&node, &counts, |it| it["total"] == ids.len()).await;
    assert_eq!(counted["instanceId"], "counts");

    let port = dashboard_port(&node);
    for id in ids {
        let path = format!("/v1/taskhubs/orchestrations/{id}");
        let (status, body) = content(send(port, Method::GET, &path, &[], None).await).await;
        assert_eq!(status, StatusCode::OK, "{path}: {body}");
        assert!(body.to_string().contains(id), "{path}: {body}");
    }
    node.stop().await;
}

/// Runs a command as typed on the command line, and returns its exit code.
async fn typed(node: &Server, words: &[&str]) -> u8 {
    let endpoint = format!("--endpoint=http://127.0.0.1:{}", node.ports().grpc.port);
    let words = ["longhaul"]
        .iter()
        .chain(words)
        .map(|&word| word.to_owned());
    let words: Vec<String> = words.chain([endpoint]).collect();
    let run = move || {
        let command = match Cli::try_parse_from(words).expect("valid").command {
            Command::Instance(it) => manage::Command::Instance(it),
            Command::Hub(it) => manage::Command::Hub(it),
            Command::Worker(it) => manage::Command::Worker(it),
            Command::Backlog(it) => manage::Command::Backlog(it),
            Command::Batch(it) => manage::Command::Batch(it),
            Command::Entity(it) => manage::Command::Entity(it),
            Command::Schedule(it) => manage::Command::Schedule(it),
            other => panic!("{other:?} is not a client command"),
        };
        manage::run(command).expect("a runtime")
    };
    let ended = tokio::task::spawn_blocking(run).await.expect("no panic");
    let found = (0..=u8::MAX).find(|code| ExitCode::from(*code) == ended);
    found.expect("a code")
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_do_what_they_say() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(connect_to(&node, "default").await);
    for (words, code) in [
        (
            &["instance", "start", "Quick", "--id", "q", "--wait"][..],
            0,
        ),
        (&["instance", "start", "Child", "--id", "c", "--wait"], 7),
        (&["instance", "start", "Nobody", "--id", "n"], 0),
        (&["instance", "wait", "n", "--timeout", "10ms"], 6),
        (&["instance", "wait", "q"], 0),
        (&["instance", "wait", "c", "--for", "ended"], 0),
        (
            &["instance", "list", "-o", "yaml", "-q", "status:completed"],
            0,
        ),
        (&["instance", "list", "-q", "colour:red"], 2),
        (&["instance", "get", "c"], 0),
        (&["instance", "get", "none"], 3),
        (&["instance", "why", "n"], 0),
        (&["instance", "history", "q"], 0),
        (&["instance", "history", "q", "-o", "jsonl", "--follow"], 0),
        (&["instance", "export", "q"], 0),
        (&["instance", "tree", "q", "-o", "json"], 0),
        (&["instance", "suspend", "q"], 5),
        (&["instance", "suspend", "n", "--reason", "later"], 0),
        (&["instance", "suspend", "n"], 5),
        (&["instance", "resume", "n"], 0),
        (&["instance", "resume", "n"], 5),
        (&["instance", "raise-event", "n", "go", "--input", "1"], 0),
        (&["instance", "terminate", "n"], 0),
        (&["instance", "wait", "n"], 7),
        (&["instance", "restart", "c", "--same-id"], 0),
        (&["instance", "purge", "q"], 0),
        // With JSON output, the command does not ask for confirmation, even if the tests run in a terminal.
        (
            &[
                "batch", "create", "--op", "purge", "-q", "id:c", "-o", "json",
            ],
            5,
        ),
        (
            &[
                "batch", "create", "--op", "purge", "-q", "id:n", "--yes", "--wait",
            ],
            0,
        ),
        (&["batch", "list"], 0),
        (&["hub", "list"], 0),
        (&["hub", "get", "default"], 0),
        (&["hub", "create", "other"], 0),
        (&["hub", "delete", "other", "-o", "json"], 5),
        (&["hub", "delete", "other", "--yes"], 0),
        (&["worker", "list", "-o", "wide"], 0),
        (&["backlog"], 0),
        (&["entity", "list"], 0),
        (
            &["entity", "signal", "@counter@a", "add", "--input", "1"],
            0,
        ),
        (&["entity", "why", "@counter@a"], 0),
        (&["schedule", "list"], 0),
    ] {
        assert_eq!(typed(&node, words).await, code, "{words:?}");
    }
    worker.stop().await;
    node.stop().await;
}
