//! Heartbeats, hung workers, and the commands that take work away from them.

use serde_json::json;

use super::server::FakeApi;
use super::{instance, typed};
use crate::golden;

#[tokio::test]
async fn hung_workers_are_shown_and_released() {
    let at = "2026-12-18T11:58:00Z";
    let slots = json!({ "used": 0, "total": 2 });
    let worker = json!({
        "id": "encoder-2", "node": 1, "draining": true, "released": true, "occupied": { "count": 2, "since": at },
        "slots": { "orchestration": slots, "activity": { "used": 0, "total": 2, "window": 0 }, "entity": slots },
    });
    let mut running = instance("video", "Running");
    running["heartbeats"] = json!([
        { "taskId": 3, "name": "Encode", "at": at, "progress": "frame 40\nof 900" }, { "taskId": 4, "name": "Scan", "at": at },
    ]);
    let why = json!({ "asOf": at, "summary": "Activity Encode is running.", "waiting": false, "severity": "ok", "reasons": [] });
    let mut transcript = Vec::new();
    for (line, response) in [
        (
            "worker list",
            json!({ "asOf": at, "items": [worker], "unreachableNodes": [] }),
        ),
        (
            "worker get encoder-2",
            json!({ "asOf": at, "streams": [worker], "running": [], "occupied": [{ "instanceId": "video", "since": at }] }),
        ),
        (
            "worker release stream-4 --node 2",
            json!({ "id": "stream-4", "streams": 1, "items": 3 }),
        ),
        (
            "instance retry video --force --task 3",
            json!({ "instanceId": "video", "steps": 0, "parked": 0, "redelivered": 1 }),
        ),
        ("instance get video", running),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, response);
        api.respond(200, why.clone());
        let ended = typed(&api, &Vec::from_iter(line.split(' '))).await;
        assert_eq!(ended.code, 0, "{ended:?}");
        transcript.push(format!("$ {line}\n{}\n{}", api.asked()[0], ended.results));
    }
    golden::check("manage/hung", &transcript.join("\n"));
}

#[tokio::test]
async fn a_forced_retry_redelivers_an_activity_only_if_no_other_one_runs() {
    let running = |task: i32| json!({ "kind": "activity", "taskId": task, "state": "at-worker" });
    for (items, code, requests) in [
        (vec![running(3)], 0, 3),
        (vec![running(3), running(4)], 5, 2),
    ] {
        let api = FakeApi::start().await;
        api.respond(
            409,
            json!({ "error": { "code": "failed_precondition", "message": "nothing waits" } }),
        );
        api.respond(
            200,
            json!({ "asOf": "2026-12-18T11:58:00Z", "items": items }),
        );
        api.respond(
            200,
            json!({ "instanceId": "video", "steps": 0, "parked": 0, "redelivered": 1 }),
        );
        let ended = typed(&api, &["instance", "retry", "video", "--force"]).await;
        let asked = api.asked();
        assert_eq!((ended.code, asked.len()), (code, requests), "{ended:?}");
        assert!(asked.get(2).is_none_or(|it| it.contains(r#""task":3"#)));
    }
}
