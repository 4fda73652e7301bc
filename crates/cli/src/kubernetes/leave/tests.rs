//! Runs the hook against mocks of the API server and of a node.

use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Json;
use axum::routing::get;
use clap::Parser;
use longhaul_proto::admin::v1 as wire;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::{ContainerLog, End, LeaveArgs, Log, leave};
use crate::operate::tests::server::{FakeCluster, cluster, serve};
use crate::session::Session;

const SET: &str = "longhaul";
const TOKEN: &str = "token-of-the-pod";

#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    args: LeaveArgs,
}

/// Starts an API server with this StatefulSet, or with none if it is `null`, and returns its URL.
async fn api_server(set: Value) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let path = format!("/apis/apps/v1/namespaces/shop/statefulsets/{SET}");
    let handler = async move |headers: HeaderMap| {
        let credential = headers.get("authorization").map(|it| it.as_bytes());
        let rejection = |message: &str| Json(json!({ "kind": "Status", "message": message }));
        if credential != Some(format!("Bearer {TOKEN}").as_bytes()) {
            (StatusCode::UNAUTHORIZED, rejection("Unauthorized"))
        } else if set == json!("forbidden") {
            (
                StatusCode::FORBIDDEN,
                rejection("statefulsets is forbidden"),
            )
        } else if set.is_null() {
            (StatusCode::NOT_FOUND, rejection("not found"))
        } else {
            (StatusCode::OK, Json(set))
        }
    };
    let routes = Router::new().route(&path, get(handler));
    tokio::spawn(async move { axum::serve(listener, routes).await });
    format!("http://{address}")
}

/// Returns the directory of a service account.
fn service_account() -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text);
    write("token", TOKEN).expect("written");
    write("namespace", "shop").expect("written");
    write("ca.crt", "").expect("written");
    dir
}

/// Runs the hook in the pod `longhaul-NUMBER`, and returns its end and its progress.
async fn run(cluster: &FakeCluster, set: Value, number: u32, more: &[&str]) -> (End, String) {
    let account = service_account();
    let (node, api) = (serve(cluster.clone()).await, api_server(set).await);
    let pod = format!("{SET}-{number}");
    let words = [
        "leave",
        "--stateful-set",
        SET,
        "--endpoint",
        &node,
        "--api-server",
        &api,
        "--service-account",
        account.path().to_str().expect("text"),
    ];
    let cli = Cli::try_parse_from(words.iter().chain(more)).expect("valid");
    let (mut results, mut progress) = (Vec::new(), Vec::new());
    let mut session = Session::of_test(&mut results, &mut progress);
    let mut log = Log {
        session: &mut session,
        container: ContainerLog::none(),
        pod: pod.clone(),
    };
    let end = leave(&cli.args, &pod, &mut log).await;
    drop(session);
    assert!(
        results.is_empty(),
        "Kubernetes does not show standard output"
    );
    (end, String::from_utf8(progress).expect("text"))
}

/// Returns a cluster whose nodes 1 to 3 are the pods `longhaul-0` to `longhaul-2`, all up.
fn pods() -> FakeCluster {
    let mut cluster = cluster();
    cluster.change(|it| {
        it.nodes.truncate(3);
        for (number, node) in it.nodes.iter_mut().enumerate() {
            node.name = format!("{SET}-{number}");
            node.contact = it_is_up();
        }
    });
    cluster
}

fn it_is_up() -> Option<wire::Contact> {
    Some(wire::Contact {
        up: true,
        milliseconds: 1,
    })
}

fn scaled_to(replicas: u32) -> Value {
    json!({ "spec": { "replicas": replicas } })
}

fn reason(end: End) -> String {
    match end {
        End::Stays(why) => why,
        End::Left(how) => panic!("{how}"),
    }
}

#[tokio::test]
async fn a_pod_that_is_scaled_away_hands_its_replicas_over() {
    let mut cluster = pods();
    cluster.then(|_| {});
    cluster.then(|it| it.nodes[2].state = wire::NodeState::Leaving.into());
    cluster.then(|it| it.nodes[2].replicas_held = 0);
    cluster.then(|it| it.nodes.truncate(2));
    let (end, progress) = run(&cluster, scaled_to(2), 2, &[]).await;
    assert_eq!(end, End::Left("has left the cluster".to_owned()));
    let expected = "longhaul-2 leaves the cluster: the StatefulSet is scaled to 2\n\
                    longhaul-2 leaves the cluster; replicas left: 2\n\
                    longhaul-2 leaves the cluster; replicas left: 0\n";
    assert_eq!(progress, expected);
    let asked = cluster.asked();
    assert_eq!(asked.len(), 1);
    assert_eq!(asked[0].state(), wire::NodeState::Leaving);
}

#[tokio::test]
async fn a_pod_that_returns_keeps_its_replicas() {
    for (set, number, says) in [
        (scaled_to(3), 2, "keeps this pod"),
        (scaled_to(0), 2, "scaled to zero"),
        (Value::Null, 2, "deleted"),
        (json!("forbidden"), 2, "grant this permission in a Role"),
    ] {
        let cluster = pods();
        let (end, _) = run(&cluster, set, number, &[]).await;
        let why = reason(end);
        assert!(why.contains(says), "{why}");
        assert!(cluster.asked().is_empty(), "{says}");
    }
}

#[tokio::test]
async fn a_cluster_that_would_be_too_small_keeps_the_data() {
    let mut cluster = pods();
    cluster.reject(tonic::Status::failed_precondition(
        "each partition has 3 replicas",
    ));
    let (end, _) = run(&cluster, scaled_to(2), 2, &[]).await;
    let why = reason(end);
    assert!(
        why.contains("scaled to 2, but each partition has 3 replicas"),
        "{why}"
    );
}

#[tokio::test]
async fn the_hook_ends_in_time() {
    let cluster = pods();
    let (end, _) = run(&cluster, scaled_to(2), 2, &["--timeout", "300ms"]).await;
    let why = reason(end);
    assert!(why.contains("after 300ms"), "{why}");
    assert_eq!(cluster.asked().len(), 1);
}

#[tokio::test]
async fn pods_leave_in_the_order_of_their_numbers() {
    let mut cluster = pods();
    // Two states in which longhaul-2 has not begun to leave, and one in which it has.
    cluster.then(|_| {});
    cluster.then(|_| {});
    cluster.then(|it| it.nodes[2].state = wire::NodeState::Leaving.into());
    cluster.then(|it| drop(it.nodes.remove(1)));
    cluster.then(|it| it.nodes.truncate(1));
    let (end, _) = run(&cluster, scaled_to(1), 1, &[]).await;
    assert_eq!(end, End::Left("has left the cluster".to_owned()));
}

#[tokio::test]
async fn a_deleted_set_hands_its_replicas_only_to_other_nodes() {
    let deleted = || {
        json!({
            "metadata": { "deletionTimestamp": "2026-12-24T08:00:00Z", "finalizers": ["foregroundDeletion"] },
            "spec": { "replicas": 3, "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Delete" } },
        })
    };
    let (end, _) = run(&pods(), deleted(), 2, &[]).await;
    let why = reason(end);
    assert!(why.contains("no node remains"), "{why}");

    let mut cluster = pods();
    cluster.change(|it| it.nodes[0].name = "other-0".to_owned());
    cluster.then(|_| {});
    cluster.then(|it| it.nodes.truncate(2));
    let (end, _) = run(&cluster, deleted(), 2, &[]).await;
    assert_eq!(end, End::Left("has left the cluster".to_owned()));
}

#[tokio::test]
async fn a_pod_of_another_set_is_named() {
    let account = service_account();
    let words = ["leave", "--stateful-set", "other", "--service-account"];
    let words = words.into_iter().chain(account.path().to_str());
    let cli = Cli::try_parse_from(words).expect("valid");
    assert_eq!(cli.args.timeout, Duration::from_secs(600));
    let (mut results, mut progress) = (Vec::new(), Vec::new());
    let mut session = Session::of_test(&mut results, &mut progress);
    let mut log = Log {
        session: &mut session,
        container: ContainerLog::none(),
        pod: String::new(),
    };
    let why = reason(leave(&cli.args, "longhaul-0", &mut log).await);
    assert!(why.contains("--stateful-set"), "{why}");
}
