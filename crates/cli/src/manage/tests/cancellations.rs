//! Tests of `instance cancel`, and of cancellations in other commands.

use super::*;

const PATH: &str = "/api/v1/hubs/default/orchestrations/a";

fn plan(effect: &str) -> Value {
    let summary = "Its open calls fail.";
    json!({
        "instanceId": "a", "effect": effect, "summary": summary, "summaryParts": [{ "kind": "text", "text": summary }], "calls": [],
    })
}

fn canceled(mut instance: Value, state: &str) -> Value {
    instance["cancellation"] = json!({ "state": state, "at": "2026-12-18T11:30:00.000Z", "by": "ann", "reason": "customer withdrew" });
    instance
}

#[tokio::test]
async fn a_dry_run_lists_the_calls() {
    let api = FakeApi::start().await;
    let mut plan = plan("fails-calls");
    plan["more"] = json!(2);
    plan["calls"] = json!([
        { "kind": "activity", "name": "BookHotel", "outcome": "awaited" },
        { "kind": "activity", "name": "BookCar", "outcome": "dropped" },
        { "kind": "activity", "name": "WriteLedger", "outcome": "kept" },
        { "kind": "sub-orchestration", "name": "Flight", "instanceId": "a:1", "outcome": "canceled" },
        { "kind": "entity", "name": "reserve", "instanceId": "@stock@b", "outcome": "awaited" },
    ]);
    api.respond(200, plan);
    let words = [
        "instance",
        "cancel",
        "a",
        "--reason",
        "late",
        "--force",
        "--dry-run",
    ];
    let ended = typed(&api, &words).await;
    let request = r#"{"reason":"late","force":true,"dryRun":true}"#;
    assert_eq!(api.asked(), [format!("POST {PATH}/cancel {request}")]);
    golden::check("manage/cancel-plan", &ended.results);
}

#[tokio::test]
async fn a_wait_succeeds_only_if_the_cancellation_ends_the_instance() {
    let ignored = "a: Running; its code ignored the cancellation, see `longhaul instance why a --hub default`\n";
    for (effect, status, state, code, printed) in [
        (
            "fails-calls",
            "Terminated",
            Some("finished"),
            0,
            "a: Terminated\n",
        ),
        (
            "fails-calls",
            "Completed",
            Some("finished"),
            0,
            "a: Completed\n",
        ),
        (
            "deferred",
            "Completed",
            Some("finished"),
            7,
            "a: Completed\n",
        ),
        ("fails-calls", "Failed", Some("finished"), 7, "a: Failed\n"),
        ("needs-listener", "Running", Some("ignored"), 7, ignored),
        (
            "needs-listener",
            "Running",
            None,
            7,
            "a: Running; it is no longer canceled\n",
        ),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, plan(effect));
        api.respond(200, canceled(instance("a", "Running"), "stopping"));
        api.respond(200, state.into_iter().fold(instance("a", status), canceled));
        let ended = typed(&api, &["instance", "cancel", "a", "--wait"]).await;
        assert_eq!((ended.code, &*ended.results), (code, printed), "{effect}");
        assert!(ended.progress.contains("Its open calls fail."), "{ended:?}");
    }
}

#[tokio::test]
async fn instances_show_their_cancellation() {
    let api = FakeApi::start().await;
    let items = [
        canceled(row("a", "Running"), "stopping"),
        canceled(row("b", "Running"), "cleaning-up"),
        canceled(row("c", "Terminated"), "finished"),
        row("d", "Terminated"),
    ];
    api.respond(
        200,
        json!({ "items": items, "asOf": "2026-12-18T12:00:00.000Z", "terms": [] }),
    );
    api.respond(200, canceled(instance("c", "Terminated"), "finished"));
    let list = typed(&api, &["instance", "list"]).await.results;
    let one = typed(&api, &["instance", "get", "c"]).await.results;
    golden::check("manage/canceled", &format!("{list}\n{one}"));
}

#[tokio::test]
async fn a_batch_job_can_force_cancellations() {
    let api = FakeApi::start().await;
    api.respond(
        200,
        json!({ "matches": 2, "complete": true, "eligible": 2, "sample": [], "terms": [] }),
    );
    let words = [
        "batch",
        "create",
        "--op",
        "cancel",
        "-q",
        "name:Trip",
        "--force",
        "--dry-run",
    ];
    let ended = typed(&api, &words).await;
    assert!(ended.results.contains("compensation"), "{ended:?}");
    let request = r#"{"action":"cancel","q":"name:Trip","force":true,"dryRun":true}"#;
    assert_eq!(
        api.asked(),
        [format!("POST /api/v1/hubs/default/batches {request}")]
    );
}

#[tokio::test]
async fn a_task_queue_is_made_uncancelable_and_cancelable_again() {
    for (flag, value) in [("--uncancelable", "true"), ("--uncancelable=false", "null")] {
        let api = FakeApi::start().await;
        api.respond(200, json!({ "created": [], "changed": ["ledger"], "deleted": [], "unconfirmedPartitions": [], "notes": [] }));
        let ended = typed(&api, &["queue", "set", flag, "ledger"]).await;
        assert_eq!(ended.code, 0, "{ended:?}");
        let path = "/api/v1/hubs/default/queues/ledger?keepPauses=true";
        assert_eq!(
            api.asked(),
            [format!(r#"POST {path} {{"uncancelable":{value}}}"#)]
        );
    }
}
