//! Work streams whose credential expires or is revoked.

use http::{Method, StatusCode};
use longhaul_client::{Code, WorkItemStream};
use longhaul_proto::sidecar::{GetWorkItemsRequest, OrchestratorResponse};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::issuer::{Issuer, claims};
use super::{Guarded, end_of, start_instance, until};
use crate::node::support::{complete_turn, dashboard_port, next_turn};

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_stream_gets_no_work_and_ends_when_it_has_none() {
    let node = Guarded::start(|_| {}).await;
    let brief = node.key("brief", "contributor", &["*"], Some(3)).await;
    let lasting = node.key("lasting", "contributor", &["*"], None).await;
    let (expiring, client) = (
        node.client(&brief, "a").await,
        node.client(&lasting, "a").await,
    );
    let mut first = expiring
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    start_instance(&client, "one").await.expect("allowed");
    let held = next_turn(&mut first).await.expect("a turn");
    until(async || {
        let workers = node
            .as_admin(Method::GET, "/api/v1/hubs/a/workers", Value::Null)
            .await;
        (workers["items"][0]["draining"] == true).then_some(())
    })
    .await;
    let rejected = expiring.hello().await.expect_err("expired");
    assert_eq!(rejected.code, Code::Unauthenticated, "{rejected}");
    // The stream stays open for the turn that it holds, and others get new work.
    let mut second = client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    start_instance(&client, "two").await.expect("allowed");
    let turn = next_turn(&mut second).await.expect("a turn");
    assert_eq!(turn.0, "two");
    complete_turn(&client, turn).await;
    complete_turn(&client, held).await;
    assert_eq!(next_turn(&mut first).await, None, "it ends with OK");
    start_instance(&client, "three").await.expect("allowed");
    let turn = next_turn(&mut second).await.expect("a turn");
    assert_eq!(turn.0, "three", "nothing is delivered twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_work_of_an_expired_key_goes_to_others_once_its_result_is_rejected() {
    let node = Guarded::start(|_| {}).await;
    let mut workers = Vec::new();
    for name in ["one", "two"] {
        let key = node.key(name, "contributor", &["*"], Some(5)).await;
        let worker = node.client(&key, "a").await;
        let one_at_a_time = GetWorkItemsRequest {
            max_concurrent_orchestration_work_items: 1,
            ..GetWorkItemsRequest::default()
        };
        let mut stream = worker.work_items(one_at_a_time).await.expect("allowed");
        start_instance(&worker, name).await.expect("allowed");
        let turn = next_turn(&mut stream).await.expect("a turn");
        workers.push((worker, stream, turn));
    }
    let (worker, stream, (instance_id, completion_token)) = workers.pop().expect("two workers");
    until(async || worker.hello().await.err()).await;
    let completion = OrchestratorResponse {
        instance_id,
        completion_token,
        ..OrchestratorResponse::default()
    };
    let rejected = worker
        .complete_orchestration(completion)
        .await
        .expect_err("expired");
    assert_eq!(rejected.code, Code::Unauthenticated, "{rejected}");
    assert_eq!(end_of(stream).await.code, Code::Unauthenticated);

    let client = node.client(&node.admin, "a").await;
    let mut valid = client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    assert_eq!(next_turn(&mut valid).await.expect("a turn").0, "two");
    let (_, mut other, turn) = workers.pop().expect("two workers");
    complete_turn(&client, turn).await;
    assert_eq!(next_turn(&mut other).await, None, "it has kept its turn");
}

/// A stream that holds a turn, and that was renewed with a second token. Both tokens have expired.
struct Renewed {
    node: Guarded,
    stream: WorkItemStream,
    turn: (String, String),
}

impl Renewed {
    /// Returns it after a result with the first (0) or the second (1) token was rejected.
    async fn after_rejecting(token: usize) -> Self {
        let issuer = Issuer::start().await;
        let node = Guarded::start(|config| issuer.configure(config)).await;
        let mut clients = Vec::new();
        for seconds in [5, 7] {
            let mut claims = claims(&issuer.url);
            // The claims are valid for an hour, and the server allows another minute.
            claims["exp"] = json!(claims["exp"].as_u64().expect("a time") - 3660 + seconds);
            clients.push(node.client(&issuer.sign(&claims), "orders").await);
        }
        let stream = clients[0].work_items(GetWorkItemsRequest::default());
        let mut stream = stream.await.expect("allowed");
        start_instance(&clients[0], "one").await.expect("allowed");
        let turn = next_turn(&mut stream).await.expect("a turn");
        clients[1].hello().await.expect("renews the stream");
        until(async || clients[token].hello().await.err()).await;
        let completion = OrchestratorResponse {
            instance_id: turn.0.clone(),
            completion_token: turn.1.clone(),
            ..OrchestratorResponse::default()
        };
        let completed = clients[token].complete_orchestration(completion).await;
        assert_eq!(completed.expect_err("expired").code, Code::Unauthenticated);
        until(async || clients[1].hello().await.err()).await;
        Self { node, stream, turn }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_stream_ends_when_a_result_with_its_newer_token_is_rejected() {
    let renewed = Renewed::after_rejecting(1).await;
    assert_eq!(end_of(renewed.stream).await.code, Code::Unauthenticated);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_stream_keeps_its_work_when_a_result_with_its_older_token_is_rejected() {
    let Renewed {
        node,
        mut stream,
        turn,
    } = Renewed::after_rejecting(0).await;
    until(async || {
        let workers = node.as_admin(Method::GET, "/api/v1/hubs/orders/workers", Value::Null);
        (workers.await["items"][0]["draining"] == true).then_some(())
    })
    .await;
    complete_turn(&node.client(&node.admin, "orders").await, turn).await;
    assert_eq!(next_turn(&mut stream).await, None, "it ends with OK");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_and_waits_of_a_revoked_key_end_at_once() {
    let node = Guarded::start(|_| {}).await;
    let key = node.key("leaked", "contributor", &["*"], None).await;
    let client = node.client(&key, "a").await;
    let mut stream = client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("allowed");
    stream.next().await.expect("open");
    let waiting = tokio::spawn(async move {
        client
            .wait_for_start("never", longhaul_client::Detail::Summary)
            .await
    });
    let revoked = node.ask(
        Some(&node.admin),
        Method::DELETE,
        "/api/v1/keys/leaked",
        Some(json!({})),
    );
    revoked.await;
    let ended = end_of(stream).await;
    assert_eq!(ended.code, Code::PermissionDenied, "{ended}");
    let ended = waiting.await.expect("no panic").expect_err("ended");
    assert!(
        [Code::PermissionDenied, Code::Unauthenticated].contains(&ended.code),
        "{ended}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn live_events_end_when_their_key_is_revoked() {
    let guarded = Guarded::start(|_| {}).await;
    let key = guarded.key("viewer", "reader", &["*"], None).await;
    let address = ("127.0.0.1", dashboard_port(&guarded.node));
    let mut stream = TcpStream::connect(address).await.expect("listening");
    let request = format!(
        "GET /api/v1/live?hub=default&topics=list HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {key}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut events = BufReader::new(stream).lines();
    loop {
        let line = events.next_line().await.expect("text").expect("open");
        if line.contains("event: list") {
            break;
        }
    }
    let (status, _) = guarded
        .ask(
            Some(&guarded.admin),
            Method::DELETE,
            "/api/v1/keys/viewer",
            None,
        )
        .await;
    assert_eq!(status, StatusCode::NO_CONTENT);
    // The last chunk of a response is empty.
    while events
        .next_line()
        .await
        .expect("text")
        .is_some_and(|line| line != "0")
    {}
}
