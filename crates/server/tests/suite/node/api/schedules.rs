//! Cron schedules are managed through the HTTP API without a worker, and their problems reach health and metrics.

use http::StatusCode;
use longhaul_server::server::Server;
use serde_json::{Value, json};

use super::{HUB, done, get, post, typed, until};
use crate::node::support::{self, Http, new_dir, start};

const YEARLY: &str = "0 6 1 1 *";

async fn node(dir: &tempfile::TempDir) -> Server {
    let node = start(dir, |it| it.dashboard.searches_per_second = 100_000);
    node.await.expect("starts")
}

/// Sends a change, and returns the schedule after it.
async fn applied(node: &Server, path: &str, body: Value) -> Value {
    let (status, change) = post(node, &format!("{HUB}/schedules{path}?wait=30"), body).await;
    assert_eq!(
        (status, &change["outcome"]),
        (StatusCode::OK, &json!("applied")),
        "{change}"
    );
    change["schedule"].clone()
}

async fn create(node: &Server, id: &str, cron: &str) -> Value {
    applied(
        node,
        "",
        json!({ "id": id, "orchestration": "Report", "cron": cron }),
    )
    .await
}

async fn rejected(node: &Server, path: &str, body: Value) -> (u16, String) {
    let (status, response) = post(node, &format!("{HUB}/schedules{path}"), body).await;
    let message = response["error"]["message"].as_str().unwrap_or_default();
    (status.as_u16(), message.to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cron_schedule_is_created_changed_run_and_deleted() {
    let dir = new_dir();
    let node = node(&dir).await;
    let settings = json!({ "id": "report", "orchestration": "Report", "cron": YEARLY, "timeZone": "Europe/Berlin",
        "startAt": "2100-01-01T00:00:00Z", "inputText": "{\"b\": 1.0}", "version": "2", "tags": { "team": "sales" } });
    let created = applied(&node, "", settings.clone()).await;
    assert_eq!(created["nextRunAt"], "2100-01-01T05:00:00.000Z");
    let query = "cron=0+6+1+1+*&timeZone=Europe/Berlin&startAt=2100-01-01T00:00:00Z";
    let preview = get(&node, &format!("{HUB}/cron-preview?{query}")).await;
    assert_eq!(preview["upcoming"], created["cron"]["upcoming"]);
    assert_eq!(preview["upcoming"][4], "2104-01-01T05:00:00.000Z");
    assert_eq!(preview["upcomingLocal"][4], "2104-01-01T06:00:00+01:00");
    assert_eq!(preview["upcomingLocal"], created["cron"]["upcomingLocal"]);

    for (path, body, status, says) in [
        ("", settings, 409, "already exists"),
        ("/report/resume", json!({}), 409, "not paused"),
        (
            "/report",
            json!({ "intervalSeconds": 5 }),
            400,
            "does not support an interval",
        ),
        (
            "/report",
            json!({ "endAt": "2099-01-01T00:00:00Z" }),
            400,
            "would end before",
        ),
        (
            "/report",
            json!({ "version": "v".repeat(10_000) }),
            400,
            "version",
        ),
        ("/other/pause", json!({}), 404, "no schedule other"),
    ] {
        let (found, message) = rejected(&node, path, body).await;
        assert!(
            found == status && message.contains(says),
            "{path}: {found} {message}"
        );
    }

    let started = done(&node, &format!("{HUB}/schedules/report/run"), json!({})).await;
    let runs = get(&node, &format!("{HUB}/schedules/report")).await["runs"].clone();
    assert_eq!(runs[0]["instanceId"], started["instanceId"]);
    assert_eq!(
        (&runs[0]["version"], &runs[0]["tags"]),
        (&json!("2"), &json!({ "team": "sales" }))
    );
    assert_eq!(
        get(&node, &format!("{HUB}/schedules?runs=true")).await["items"][0]["runs"],
        runs
    );

    let (status, queued) = post(
        &node,
        &format!("{HUB}/schedules/report"),
        json!({ "version": "3" }),
    )
    .await;
    assert_eq!(
        (status, queued),
        (
            StatusCode::ACCEPTED,
            json!({ "instanceId": created["entityId"] })
        )
    );
    let paused = applied(&node, "/report/pause", json!({})).await;
    assert_eq!(
        (&paused["status"], &paused["cron"]["upcoming"]),
        (&json!("Paused"), &json!([]))
    );
    let cleared = applied(
        &node,
        "/report",
        json!({ "clear": ["version", "startAt"], "overlap": "allow" }),
    )
    .await;
    assert!(
        cleared["version"].is_null() && cleared["startAt"].is_null(),
        "{cleared}"
    );
    assert_eq!(cleared["orchestrationInput"]["text"], "{\"b\": 1.0}");
    assert_eq!(
        applied(&node, "/report/delete", json!({})).await,
        Value::Null
    );
    assert_eq!(
        get(&node, &format!("{HUB}/schedules")).await["items"],
        json!([])
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_several_concurrent_creations_is_applied() {
    let dir = new_dir();
    let node = node(&dir).await;
    let path = format!("{HUB}/schedules?wait=30");
    let create = |n: u32| {
        post(
            &node,
            &path,
            json!({ "id": "a", "orchestration": format!("Report{n}"), "cron": YEARLY }),
        )
    };
    let responses = futures::future::join_all((0..8).map(create)).await;
    let applied = Vec::from_iter(
        responses
            .iter()
            .filter(|(_, it)| it["outcome"] == "applied"),
    );
    assert_eq!(applied.len(), 1, "{responses:?}");
    let others = responses
        .iter()
        .filter(|(_, it)| it.to_string().contains("already exists"));
    assert_eq!(others.count(), 7, "{responses:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn skipped_runs_are_reported_until_the_advice_is_followed() {
    let dir = new_dir();
    let node = node(&dir).await;
    let settings = json!({ "id": "sync", "orchestration": "Report", "cron": "* * * * * *", "overlap": "skip" });
    applied(&node, "", settings).await;
    let is_skipping = |it: &Value| it["problems"].to_string().contains("runsSkipped");
    let schedule = until(&node, &format!("{HUB}/schedules/sync"), is_skipping).await;
    assert_eq!(
        schedule["runs"].as_array().map(Vec::len),
        Some(1),
        "{schedule}"
    );
    assert!(schedule["cron"]["skipped"].as_u64() > Some(0), "{schedule}");

    let is_reported = |it: &Value| it.to_string().contains("schedule-runs-skipped");
    let health = until(&node, "/api/v1/health", is_reported).await;
    assert!(
        health
            .to_string()
            .contains("schedule set sync --overlap queue --hub default"),
        "{health}"
    );
    let port = support::dashboard_port(&node);
    let gauge = async |value: u32| {
        let page = support::get(port, Http::One, "/metrics").await.1;
        let line = format!(
            r#"longhaul_schedule_problems{{hub="default",problem="runs_skipped"}} {value}"#
        );
        assert!(page.lines().any(|it| it == line), "{page}");
    };
    gauge(1).await;

    applied(&node, "/sync", json!({ "overlap": "queue" })).await;
    until(&node, "/api/v1/health", |it| !is_reported(it)).await;
    gauge(0).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn past_due_times_run_once_and_in_order_and_a_restart_keeps_the_due_time() {
    let dir = new_dir();
    let node = node(&dir).await;
    let created = create(&node, "report", "0 6 1 January *").await;
    let cron = &created["cron"];
    assert_eq!(
        (&cron["expression"], &cron["overlap"]),
        (&json!("0 6 1 Jan *"), &json!("queue"))
    );
    let id = |year: u32| format!("report-{year}-01-01T06:00:00Z");
    let path = |year: u32| format!("{HUB}/orchestrations/{}", id(year));
    let schedule = format!("{HUB}/schedules/report");
    let backfill = async |to: &str| {
        let range = json!({ "from": "2020-01-01T00:00:00Z", "to": to, "allowRepeats": true });
        done(&node, &format!("{schedule}/backfill"), range).await
    };
    let has_runs = |count| move |it: &Value| it["runs"].as_array().map(Vec::len) == Some(count);
    assert_eq!(
        backfill("2021-06-01T00:00:00Z").await,
        json!({ "instanceIds": [id(2020), id(2021)], "existing": 0 })
    );
    let first = until(&node, &schedule, has_runs(1)).await;
    assert_eq!(
        (&first["runs"][0]["instanceId"], &first["cron"]["queued"]),
        (&json!(id(2020)), &json!(1))
    );
    done(&node, &format!("{}/terminate", path(2020)), json!({})).await;
    until(&node, &schedule, has_runs(2)).await;
    assert_eq!(
        backfill("2022-06-01T00:00:00Z").await,
        json!({ "instanceIds": [id(2022)], "existing": 2 })
    );

    let restart = format!("{}/restart", path(2020));
    let (status, response) = post(&node, &restart, json!({ "newInstanceId": true })).await;
    assert_eq!(status, StatusCode::CONFLICT, "{response}");
    assert_eq!(
        done(&node, &restart, json!({})).await["instanceId"],
        id(2020)
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backfill_repeats_a_purged_run_only_if_that_is_confirmed() {
    let dir = new_dir();
    let node = node(&dir).await;
    create(&node, "report", YEARLY).await;
    let schedule = format!("{HUB}/schedules/report");
    let backfill = format!("{schedule}/backfill");
    let run = format!("{HUB}/orchestrations/report-2020-01-01T06:00:00Z");
    let range = json!({ "from": "2020-01-01T00:00:00Z", "to": "2021-06-01T00:00:00Z" });
    let has_runs = |count| move |it: &Value| it["runs"].as_array().map(Vec::len) == Some(count);
    let confirmed = json!({ "from": range["from"], "to": range["to"], "allowRepeats": true });
    done(&node, &backfill, confirmed).await;
    until(&node, &schedule, has_runs(1)).await;
    done(&node, &format!("{run}/terminate"), json!({})).await;
    until(&node, &schedule, has_runs(2)).await;
    done(&node, &format!("{run}/purge"), json!({})).await;

    let (status, rejection) = post(&node, &backfill, range.clone()).await;
    assert_eq!(
        (status, &rejection["error"]["field"]),
        (StatusCode::CONFLICT, &json!("allowRepeats"))
    );
    let line = "schedule backfill report --from 2020-01-01T06:00:00Z -o json --yes";
    let words = Vec::from_iter(line.split(' '));
    for (words, code, queued) in [(&words[..7], 5, 0), (&words[..], 0, 1)] {
        assert_eq!(typed(&node, words).await, code);
        assert_eq!(get(&node, &schedule).await["cron"]["queued"], queued);
    }

    let cancel = ["schedule", "backfill", "report", "--cancel"];
    assert_eq!(typed(&node, &cancel).await, 0);
    assert_eq!(get(&node, &schedule).await["cron"]["queued"], 0);

    // A new schedule with the same ID knows nothing of the purged run.
    applied(&node, "/report/delete", json!({})).await;
    create(&node, "report", YEARLY).await;
    assert_eq!(post(&node, &backfill, range).await.0, StatusCode::CONFLICT);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_that_do_not_begin_and_dropped_runs_reach_health() {
    let dir = new_dir();
    let node = start(&dir, |it| {
        it.dashboard.searches_per_second = 100_000;
        it.attention.waiting_after = std::time::Duration::from_secs(1);
    });
    let node = node.await.expect("starts");
    let settings = json!({ "id": "sync", "orchestration": "Report", "cron": "* * * * * *", "catchUpSeconds": 10 });
    applied(&node, "", settings).await;
    for kind in ["pending", "late", "dropped"] {
        let is_reported = |it: &Value| it.to_string().contains(&format!("schedule-runs-{kind}"));
        until(&node, "/api/v1/health", is_reported).await;
    }

    let schedule = applied(&node, "/sync", json!({ "catchUpSeconds": 3_600 })).await;
    let advice = schedule["problems"][1]["advice"].as_str().expect("advice");
    let words = Vec::from_iter(advice.split(' '));
    let [.., "--from", from, "--to", to, "--hub", _] = words[..] else {
        panic!("{advice}");
    };
    let range = json!({ "from": from, "to": to });
    done(&node, &format!("{HUB}/schedules/sync/backfill"), range).await;
    let schedule = get(&node, &format!("{HUB}/schedules/sync")).await;
    assert_eq!(schedule["cron"]["missed"], 0, "{schedule}");
    assert!(!schedule.to_string().contains("runsDropped"), "{schedule}");
    node.stop().await;
}
