//! Every gRPC method and every HTTP route, with every role, in the task hub of the role and in another one.

use std::collections::BTreeSet;
use std::path::Path;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use longhaul_auth::calls::{HTTP, RPCS};
use longhaul_auth::{Needs, Role};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::Guarded;

/// A role has its rights in the first of these task hubs.
const HUBS: [&str; 2] = ["own", "other"];

/// Returns who may make a call, from the committed table: the roles in their own task hub, and in another one.
fn expected(call: &str) -> [Vec<String>; 2] {
    let table = include_str!("../../../../../auth/testdata/matrix.txt");
    let line = table
        .lines()
        .find_map(|line| line.strip_prefix(call)?.strip_prefix(" | "));
    let line = line.unwrap_or_else(|| panic!("{call} is not in the table"));
    let mut sides = line.split(" | ");
    std::array::from_fn(|_| match sides.next().expect("two sides") {
        "everyone" => Role::ALL
            .iter()
            .map(|role| role.name().to_owned())
            .collect(),
        "-" => Vec::new(),
        roles => roles.split(' ').map(str::to_owned).collect(),
    })
}

async fn keys(node: &Guarded) -> Vec<(Role, String)> {
    let mut keys = Vec::new();
    for role in Role::ALL {
        let hubs: &[&str] = if role.is_of_cluster() {
            &[]
        } else {
            &HUBS[..1]
        };
        keys.push((role, node.key(role.name(), role.name(), hubs, None).await));
    }
    keys
}

/// Calls a method with an empty message. Returns whether the caller may do that.
async fn may_call(
    connection: &mut SendRequest<Full<Bytes>>,
    path: &str,
    key: &str,
    hub: &str,
) -> bool {
    let empty = Bytes::from_static(&[0; 5]);
    let request = Request::post(format!("http://localhost{path}"))
        .header("content-type", "application/grpc")
        .header("authorization", format!("Bearer {key}"))
        .header("taskhub", hub)
        .body(Full::new(empty));
    let response = connection.send_request(request.expect("valid")).await;
    let response = response.unwrap_or_else(|error| panic!("{path}: {error}"));
    let status = response.headers().get("grpc-status");
    status.is_none_or(|status| status != "7" && status != "16")
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_methods_are_open_to_the_roles_in_the_table() {
    let node = Guarded::start(|_| {}).await;
    let keys = keys(&node).await;
    let port = node.node.ports().grpc.port;
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("listening");
    let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
    let (mut connection, running) = handshake.expect("HTTP/2");
    tokio::spawn(running);
    let mut wrong = Vec::new();
    for (service, methods) in RPCS {
        for (method, rule) in *methods {
            let mut expected = expected_rpc(service, method);
            if rule.needs == Needs::Nothing {
                expected = expected_all();
            }
            for (hub, expected) in HUBS.iter().zip(expected) {
                for (role, key) in &keys {
                    let path = format!("/{service}/{method}");
                    let may = may_call(&mut connection, &path, key, hub).await;
                    if may != expected.iter().any(|it| it == role.name()) {
                        wrong.push(format!("{path} by {role} in {hub}: {may}"));
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn expected_all() -> [Vec<String>; 2] {
    let all = || {
        Role::ALL
            .iter()
            .map(|role| role.name().to_owned())
            .collect()
    };
    [all(), all()]
}

/// Methods of both services of the SDKs have the same names, but not always the same needs.
fn expected_rpc(service: &str, method: &str) -> [Vec<String>; 2] {
    let table = include_str!("../../../../../auth/testdata/matrix.txt");
    let (_, of_service) = table
        .split_once(&format!("\n{service}\n"))
        .expect("in the table");
    let of_service = of_service.split("\n\n").next().unwrap_or_default();
    let line = of_service
        .lines()
        .find(|line| line.starts_with(&format!("{method} | ")));
    expected(
        line.unwrap_or_else(|| panic!("{service}/{method} is missing"))
            .split(" | ")
            .next()
            .unwrap_or_default(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn http_routes_are_open_to_the_roles_in_the_table() {
    let node = Guarded::start(|_| {}).await;
    let keys = keys(&node).await;
    let mut wrong = Vec::new();
    for (method, route, _) in HTTP {
        let expected = expected(&format!("{method} {route}"));
        for (hub, expected) in HUBS.iter().zip(expected) {
            let path = route
                .replace("taskhubs/", "/v1/taskhubs/")
                .replace("{hub}", hub);
            let path = path
                .replace("{id}", "1")
                .replace("{index}", "0")
                .replace("{name}", "none");
            let path = path.replace(['{', '}'], "");
            for (role, key) in &keys {
                let mut headers = http::HeaderMap::new();
                let value = format!("Bearer {key}").parse().expect("a header");
                headers.insert("authorization", value);
                headers.insert("x-taskhub", hub.parse().expect("a header"));
                let method: Method = method.parse().expect("a method");
                let body = (method != Method::GET).then(|| json!({}));
                let (head, response) = node.send(method, &path, headers, body).await;
                let rejected = [StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED];
                let is_sign_in = route.contains("oauth2")
                    || *route == "/identity/token"
                    || *route == "/api/v1/session";
                let may = is_sign_in || !rejected.contains(&head.status);
                if may != expected.iter().any(|it| it == role.name()) {
                    wrong.push(format!(
                        "{route} by {role} in {hub}: {} {response}",
                        head.status
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the methods of the services in a `.proto` file, as `Service/Method`.
fn methods_in(file: &str) -> BTreeSet<String> {
    let path = Path::new("../../proto").join(file);
    let text = std::fs::read_to_string(path).expect("readable");
    let mut service = "";
    let mut methods = BTreeSet::new();
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("service ") {
            service = name.trim_end_matches([' ', '{']);
        }
        if let Some(method) = line.strip_prefix("rpc ") {
            let name = method.split('(').next().unwrap_or_default();
            methods.insert(format!("{service}/{name}"));
        }
    }
    methods
}

#[test]
fn every_call_is_in_the_table() {
    let files = [
        ("orchestrator_service.proto", ""),
        ("backend_service.proto", "durabletask.protos.backend.v1."),
        ("longhaul/admin/v1/admin.proto", "longhaul.admin.v1."),
        (
            "durable-task-scheduler/large_payload_purge.proto",
            "microsoft.durabletask.largepayloads.",
        ),
        ("keda/externalscaler.proto", "externalscaler."),
    ];
    let served = files.iter().flat_map(|(file, package)| {
        methods_in(file)
            .into_iter()
            .map(move |method| format!("{package}{method}"))
    });
    let served: BTreeSet<String> = served.collect();
    let listed = RPCS.iter().flat_map(|(service, methods)| {
        methods
            .iter()
            .map(move |(method, _)| format!("{service}/{method}"))
    });
    let listed: BTreeSet<String> = listed.filter(|it| !it.starts_with("grpc.")).collect();
    assert_eq!(served, listed);

    let described: Value = serde_json::from_str(&longhaul_http_api::openapi()).expect("JSON");
    let paths = described["paths"].as_object().expect("paths");
    let described = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    let described: BTreeSet<String> = described.collect();
    let listed = HTTP
        .iter()
        .map(|(method, path, _)| format!("{method} {path}"));
    let listed: BTreeSet<String> = listed.filter(|it| it.contains(" /api/")).collect();
    assert_eq!(described, listed);
}
