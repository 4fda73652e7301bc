//! Work streams whose credential expires or is revoked.

use http::{Method, StatusCode};
use longhaul_client::Code;
use longhaul_proto::sidecar::{GetWorkItemsRequest, OrchestratorResponse};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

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
    let refused = expiring.hello().await.expect_err("expired");
    assert_eq!(refused.code, Code::Unauthenticated, "{refused}");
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
    let answer = OrchestratorResponse {
        instance_id,
        completion_token,
        ..OrchestratorResponse::default()
    };
    let refused = worker
        .complete_orchestration(answer)
        .await
        .expect_err("expired");
    assert_eq!(refused.code, Code::Unauthenticated, "{refused}");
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
