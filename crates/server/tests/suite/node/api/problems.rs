//! Instances in backoff are found and retried together, exclusions that match nothing are reported, and handled events need no
//! attention.

use std::num::NonZeroU32;
use std::time::Duration;

use http::Method;
use longhaul_client::worker::{
    ActivityCall, History, Orchestrator, Progress, Registry, Slots, Turn, Worker, actions,
};
use longhaul_proto::sidecar::OrchestratorAction;
use longhaul_server::server::Server;
use serde_json::{Value, json};

use super::{HUB, content, done, get, ids, post, send, until};
use crate::node::support::{connect_to, dashboard_port, new_dir, start, start_in};

/// Calls `Charge` with its input, then starts a long timer, and completes when that fires. Meanwhile, the large result of `Fill` seals
/// the history.
struct Renewal;

impl Orchestrator for Renewal {
    fn turn(&self, turn: &Turn<'_>) -> Vec<OrchestratorAction> {
        let progress = Progress::of(turn);
        let id = progress.next_action_id();
        let input = turn.started().and_then(|it| it.input.clone());
        if progress.activities_scheduled == 0 {
            return vec![actions::schedule_activity(id, "Charge", input)];
        }
        if progress.timers_fired > 0 {
            return vec![actions::complete(id, None)];
        }
        if progress.timers_created > 0 {
            return Vec::new();
        }
        let due = prost_types::Timestamp {
            seconds: 4_000_000_000,
            nanos: 0,
        };
        let fill = actions::schedule_activity(id + 1, "Fill", None);
        vec![actions::create_timer(id, due), fill]
    }
}

/// Counts its external events in its custom status if its input is `counts`.
struct Approvals;

impl Orchestrator for Approvals {
    fn turn(&self, _: &Turn<'_>) -> Vec<OrchestratorAction> {
        Vec::new()
    }

    fn custom_status(&self, turn: &Turn<'_>) -> Option<String> {
        let counts = turn.started()?.input.as_deref() == Some("counts");
        counts.then(|| Progress::of(turn).events_raised.to_string())
    }
}

async fn work(node: &Server) -> Worker {
    let registry = Registry::default()
        .orchestrator("Renewal", Renewal)
        .orchestrator("Approvals", Approvals)
        .activity("Charge", |call: ActivityCall| async move {
            match call.input.filter(|it| it != "ok") {
                Some(message) => Err(actions::failure("Refused", message)),
                None => Ok(None),
            }
        })
        .activity("Fill", |_: ActivityCall| async {
            Ok(Some("x".repeat(100_000)))
        });
    let slots = Slots::of_each(NonZeroU32::new(16).expect("positive"));
    Worker::start(
        connect_to(node, "default").await,
        registry,
        slots,
        History::Inline,
    )
}

fn list(q: &str) -> String {
    let q: String = url::form_urlencoded::byte_serialize(q.as_bytes()).collect();
    format!("{HUB}/orchestrations?sort=created&q={q}")
}

async fn begin(node: &Server, name: &str, id: &str, input: &str) {
    let start = json!({ "name": name, "instanceId": id, "inputText": input });
    done(node, &format!("{HUB}/orchestrations"), start).await;
}

/// Runs a batch job to its end, and returns the numbers of changed and skipped instances.
async fn run(node: &Server, mut request: Value) -> Value {
    request["confirm"] = json!("default");
    let job = done(node, &format!("{HUB}/batches"), request).await;
    let path = format!("{HUB}/batches/{}", job["id"].as_str().expect("an id"));
    let job = until(node, &path, |it| it["state"] != "running").await;
    json!([job["done"], job["skipped"]])
}

async fn check_last_errors(node: &Server) {
    for (q, expected) in [
        ("last-error:503", &["a", "b"][..]),
        ("last-error:REFUSED -last-error:503", &["c"]),
        ("last-error:*", &["a", "b", "c"]),
        ("-last-error:*", &["d"]),
        ("id:a last-error:503", &["a"]),
        ("id:c last-error:503", &[]),
        ("id:a -last-error:503", &[]),
        ("last-error:503 -attention:suspended", &["a", "b"]),
        ("error:503", &[]),
        ("attention:retrying", &[]),
    ] {
        assert_eq!(ids(&get(node, &list(q)).await), expected, "{q}");
    }
    let error = &get(node, &format!("{HUB}/orchestrations/c")).await["lastError"];
    let shown = json!([error["step"], error["failures"], error["cause"]]);
    assert_eq!(shown, json!(["Charge", 1, "Refused: HTTP 402"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_in_their_first_backoff_are_found_and_retried_together() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let worker = work(&node).await;
    for (id, input) in [
        ("a", "HTTP 503"),
        ("b", "HTTP 503"),
        ("c", "HTTP 402"),
        ("d", "ok"),
    ] {
        begin(&node, "Renewal", id, input).await;
        let history = format!("{HUB}/orchestrations/{id}/history");
        until(&node, &history, |it| it.to_string().contains("xxxxxxxx")).await;
    }
    // The sealed runs are still in memory at first, and in rows after the restart.
    check_last_errors(&node).await;
    worker.stop().await;
    node.stop().await;
    let node = start_in(&dir).await;
    check_last_errors(&node).await;

    let worker = work(&node).await;
    let mut request = json!({ "action": "retry", "q": "last-error:503" });
    assert_eq!(run(&node, request.clone()).await, json!([0, 2]));
    request["force"] = json!(true);
    assert_eq!(run(&node, request.clone()).await, json!([2, 0]));
    until(&node, &list("status:completed"), |it| ids(it) == ["a", "b"]).await;
    assert_eq!(ids(&get(&node, &list("last-error:*")).await), ["c"]);
    request["action"] = json!("terminate");
    assert_eq!(post(&node, &format!("{HUB}/batches"), request).await.0, 400);
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_reports_exclusions_that_match_nothing_and_its_suggestions_work() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    for (id, name, region) in [
        ("x", "Order", "eu"),
        ("y", "Order", "us"),
        ("z", "Refund", "asia"),
    ] {
        let start = json!({ "name": name, "instanceId": id, "tags": { "region": region } });
        done(&node, &format!("{HUB}/orchestrations"), start).await;
    }
    let batches = format!("{HUB}/batches");
    let plan = async |q: &str| {
        done(
            &node,
            &batches,
            json!({ "action": "terminate", "q": q, "dryRun": true }),
        )
        .await
    };
    for (q, left) in [
        ("-tag:region=\"eu,us\"", 1),
        ("-id:\"x,y\"", 1),
        ("-tag:\"region:eu\"", 2),
        ("-name:order", 1),
    ] {
        let literal = plan(q).await;
        assert_eq!(literal["matches"], 3, "{q}");
        let warning = literal["terms"][0]["unmatched"].as_str().expect(q);
        assert_eq!(get(&node, &list(q)).await["terms"][0]["unmatched"], warning);
        let job = json!({ "action": "terminate", "q": q, "confirm": "default" });
        let (_, rejection) = super::post(&node, &batches, job).await;
        assert_eq!(rejection["error"]["message"], warning, "{rejection}");
        let followed = plan(warning.split('`').nth(3).expect("a suggestion")).await;
        assert_eq!(followed["matches"], left, "{warning}");
        assert!(
            !followed["terms"].to_string().contains("unmatched"),
            "{followed}"
        );
    }
    let q = "name:Order -name:Refund";
    let expected = "`-name:Refund` excludes none of the selected instances";
    assert_eq!(plan(q).await["terms"][1]["unmatched"], expected);
    assert_eq!(
        get(&node, &list(q)).await["terms"][1].get("unmatched"),
        None
    );
    let job = done(
        &node,
        &batches,
        json!({ "action": "suspend", "q": q, "confirm": "default" }),
    )
    .await;
    assert_eq!(job["terms"][1]["unmatched"], expected);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_changes_the_custom_status_needs_no_attention() {
    let dir = new_dir();
    let node = start(&dir, |config| {
        config.attention.waiting_after = Duration::from_secs(1)
    });
    let node = node.await.expect("starts");
    let worker = work(&node).await;
    for id in ["counts", "ignores"] {
        let path = format!("{HUB}/orchestrations/{id}-events");
        begin(&node, "Approvals", &format!("{id}-events"), id).await;
        until(&node, &path, |it| it["status"] == "Running").await;
        done(
            &node,
            &format!("{path}/raise-event"),
            json!({ "name": "Approval" }),
        )
        .await;
        until(&node, &format!("{path}/history"), |it| {
            it.to_string().contains("EventRaised")
        })
        .await;
        let why = get(&node, &format!("{path}/why")).await;
        assert_eq!(
            why.to_string().contains("did not trigger"),
            id == "ignores",
            "{why}"
        );
    }
    let flagged = until(&node, &list("attention:ignored-event"), |it| {
        ids(it).contains(&"ignores-events")
    })
    .await;
    assert_eq!(ids(&flagged), ["ignores-events"]);
    worker.stop().await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_instance_is_found_in_another_task_hub() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    begin(&node, "Order", "other", "").await;
    let start = json!({ "name": "Order", "instanceId": "order-17" });
    done(&node, "/api/v1/hubs/billing/orchestrations", start).await;
    let found = "`longhaul instance get order-17 --hub billing`";
    for (route, hint) in [
        ("order-17", found),
        ("order-17/why", found),
        ("order-18", "purged"),
        ("order-18/why", "purged"),
    ] {
        let path = format!("{HUB}/orchestrations/{route}");
        let (status, response) =
            content(send(dashboard_port(&node), Method::GET, &path, &[], None).await).await;
        assert!(
            status == 404 && response.to_string().contains(hint),
            "{response}"
        );
    }
    node.stop().await;
}
