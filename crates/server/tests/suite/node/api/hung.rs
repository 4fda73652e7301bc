//! Activities report their progress and time out when they are silent, and an operator takes work away from workers.

use http::StatusCode;
use longhaul_client::WorkItemStream;
use longhaul_client::worker::actions;
use longhaul_proto::sidecar::{
    ActivityResponse, GetWorkItemsRequest, OrchestratorResponse, work_item,
};
use longhaul_server::server::Server;
use serde_json::{Value, json};

use super::{HUB, done, get, post, until};
use crate::node::support::{connect_to, new_dir, next_turn, start_in};

async fn connect(node: &Server) -> WorkItemStream {
    let client = connect_to(node, "default").await;
    client
        .work_items(GetWorkItemsRequest::default())
        .await
        .expect("opened")
}

/// Returns the task ID and the completion token of the next activity.
async fn next_activity(stream: &mut WorkItemStream) -> (i32, String) {
    loop {
        let item = stream.next().await.expect("no error").expect("open");
        if let Some(work_item::Request::ActivityRequest(activity)) = item.request {
            return (activity.task_id, item.completion_token);
        }
    }
}

/// Starts the instance `video` with two activities, and returns the stream of the worker that hangs in both, and their tokens.
async fn hang(node: &Server) -> (WorkItemStream, [String; 2]) {
    let (client, mut stream) = (connect_to(node, "default").await, connect(node).await);
    let start = json!({ "name": "Video", "instanceId": "video" });
    done(node, &format!("{HUB}/orchestrations"), start).await;
    let (instance_id, completion_token) = next_turn(&mut stream).await.expect("a turn");
    let turn = OrchestratorResponse {
        instance_id,
        completion_token,
        actions: Vec::from([0, 1].map(|id| actions::schedule_activity(id, "Encode", None))),
        ..Default::default()
    };
    client.complete_orchestration(turn).await.expect("accepted");
    let tokens = [
        next_activity(&mut stream).await.1,
        next_activity(&mut stream).await.1,
    ];
    (stream, tokens)
}

async fn act(node: &Server, action: &str, body: Value) -> (StatusCode, Value) {
    post(node, &format!("{HUB}/orchestrations/video/{action}"), body).await
}

async fn heartbeat(node: &Server, data: Value) -> StatusCode {
    let event = json!({ "name": "longhaul.heartbeat", "input": data });
    act(node, "raise-event", event).await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_is_shown_and_a_silent_activity_times_out() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let hung = hang(&node).await;
    let path = format!("{HUB}/orchestrations/video");
    let before = get(&node, &path).await;
    let data = json!({ "task": 1, "progress": "frame 40" });
    assert_eq!(heartbeat(&node, data.clone()).await, StatusCode::OK);
    let after = get(&node, &path).await;
    let shown = &after["heartbeats"][0];
    assert_eq!(
        (&shown["taskId"], &shown["progress"]),
        (&json!(1), &json!("frame 40"))
    );
    assert_eq!(after["historyEvents"], before["historyEvents"]);
    let pending = get(&node, &format!("{path}/pending")).await;
    assert_eq!(pending["items"][1]["heartbeat"]["progress"], "frame 40");

    let queue = json!({ "activities": ["Encode"], "heartbeatTimeout": "1s" });
    done(&node, &format!("{HUB}/queues/encoding"), queue).await;
    let workers = format!("{HUB}/workers");
    until(&node, &workers, |it| {
        it["items"][0]["occupied"]["count"] == 2
    })
    .await;
    assert_eq!(heartbeat(&node, data).await, StatusCode::CONFLICT);
    drop(hung);
    let mut other = connect(&node).await;
    let turn = loop {
        let item = other.next().await.expect("no error").expect("open");
        if let Some(work_item::Request::OrchestratorRequest(turn)) = item.request {
            break format!("{turn:?}");
        }
    };
    assert!(turn.contains("Longhaul.HeartbeatTimeout"), "{turn}");
    drop(other);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_heartbeat_succeeds_after_a_restart() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (stream, [token, _]) = hang(&node).await;
    drop(stream);
    node.stop().await;
    let node = start_in(&dir).await;
    for data in [
        json!({ "task": 1 }),
        json!({ "token": token }),
        json!("any"),
    ] {
        assert_eq!(heartbeat(&node, data).await, StatusCode::OK);
    }
    assert_eq!(
        heartbeat(&node, json!({ "task": 2 })).await,
        StatusCode::CONFLICT
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_redelivers_one_activity_and_releases_the_worker() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (mut hung, tokens) = hang(&node).await;
    let mut other = connect(&node).await;
    let (status, error) = act(&node, "retry", json!({ "force": true })).await;
    assert_eq!(status, StatusCode::CONFLICT);
    assert!(
        error.to_string().contains("0 (Encode), 1 (Encode)"),
        "{error}"
    );
    let (_, retried) = act(&node, "retry", json!({ "force": true, "task": 1 })).await;
    assert_eq!(retried["redelivered"], 1);
    assert_eq!(next_activity(&mut other).await.0, 1);

    let workers = format!("{HUB}/workers");
    let listed = until(&node, &workers, |it| {
        it["items"][0]["occupied"]["count"] == 1
    })
    .await;
    let worker = format!(
        "{workers}/{}",
        listed["items"][0]["id"].as_str().expect("an ID")
    );
    let released = done(&node, &format!("{worker}/release"), json!({})).await;
    assert_eq!(released["items"], 1);
    assert_eq!(next_activity(&mut other).await.0, 0);
    let shown = until(&node, &worker, |it| {
        it["streams"][0]["occupied"]["count"] == 2
    })
    .await;
    assert_eq!(shown["streams"][0]["released"], true);
    assert_eq!(shown["occupied"][0]["instanceId"], "video");

    let client = connect_to(&node, "default").await;
    for completion_token in tokens {
        let late = ActivityResponse {
            instance_id: "video".to_owned(),
            completion_token,
            ..Default::default()
        };
        client.complete_activity(late).await.expect("accepted");
    }
    while let Ok(item) = hung.next().await {
        let request = item.expect("an error makes workers reconnect").request;
        assert!(matches!(request, Some(work_item::Request::HealthPing(_))));
    }
    drop(other);
    node.stop().await;
}
