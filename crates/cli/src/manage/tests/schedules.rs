//! `longhaul schedule`: requests, outcomes and tables.

use clap::Parser;
use serde_json::{Value, json};

use super::server::FakeApi;
use super::{Cli, row, typed};
use crate::golden;

const PATH: &str = "POST /api/v1/hubs/default/schedules";

/// Returns an interval schedule.
fn interval(id: &str, next: &str) -> Value {
    let permit = json!({ "allowed": true });
    json!({
        "id": id, "entityId": format!("@schedule@{id}"), "status": "Active", "orchestration": "Report",
        "intervalSeconds": 3600.0, "nextRunAt": next, "actions": { "pause": permit, "resume": permit, "delete": permit },
    })
}

/// Returns a cron schedule whose next runs lie on both sides of a daylight saving change.
fn cron(id: &str) -> Value {
    let upcoming = ["2027-03-26T05:00:00Z", "2027-03-29T04:00:00Z"];
    let mut schedule = interval(id, upcoming[0]);
    schedule["intervalSeconds"] = json!(0.0);
    schedule["cron"] = json!({
        "expression": "0 6 * * MON-FRI", "timeZone": "Europe/Berlin", "overlap": "skip", "catchUpSeconds": 86400.0,
        "description": "At 06:00, Monday through Friday", "upcoming": upcoming, "skipped": 0, "missed": 0, "gaps": [],
        "upcomingLocal": ["2027-03-26T06:00:00+01:00", "2027-03-29T06:00:00+02:00"],
    });
    schedule
}

fn problem(kind: &str, what: &str, advice: &str) -> Value {
    json!([{ "kind": kind, "what": what, "whatParts": [], "advice": advice, "adviceParts": [] }])
}

fn skipping() -> Value {
    let mut schedule = cron("skipping");
    schedule["version"] = json!("2.0");
    schedule["tags"] = json!({ "team": "sales" });
    schedule["runs"] = json!([row("skipping-2026-12-15T05:00:00Z", "Running")]);
    schedule["problems"] = problem(
        "runsSkipped",
        "an earlier run is still in progress",
        "terminate it",
    );
    schedule["cron"]["skipped"] = json!(7);
    schedule["cron"]["missed"] = json!(1);
    schedule["cron"]["gaps"] = json!([
        { "first": "2026-12-16T05:00:00Z", "last": "2026-12-18T05:00:00Z", "count": 3, "kind": "runsSkipped",
          "reason": "the previous run was still in progress" },
        { "first": "2026-12-01T05:00:00Z", "last": "2026-12-01T05:00:00Z", "count": 1, "kind": "runsMissed",
          "reason": "the catch-up window had passed" },
    ]);
    schedule
}

/// Returns the body of the only request.
fn body(api: &FakeApi, path: &str) -> Value {
    let [request] = <[String; 1]>::try_from(api.asked()).expect("one request");
    let body = request.strip_prefix(path).expect("the path");
    serde_json::from_str(body).expect("JSON")
}

#[tokio::test]
async fn creation_prints_the_next_runs_in_the_zone_of_the_schedule() {
    let api = FakeApi::start().await;
    let change =
        json!({ "instanceId": "@schedule@sales", "outcome": "applied", "schedule": cron("sales") });
    api.respond(200, change);
    let line = "schedule create sales --orchestration Report --time-zone Europe/Berlin --input [1] --version 2.0 \
                --tag a=b --tag c=d --overlap allow --catch-up 2h --start 10m --cron";
    let words = Vec::from_iter(line.split(' ').chain(["0 6 * * MON-FRI"]));
    let ended = typed(&api, &words).await;
    assert_eq!(ended.code, 0, "{}", ended.message);
    golden::check("manage/schedule-created", &ended.results);
    let expected = json!({
        "id": "sales", "orchestration": "Report", "cron": "0 6 * * MON-FRI", "timeZone": "Europe/Berlin", "inputText": "[1]",
        "version": "2.0", "tags": { "a": "b", "c": "d" }, "overlap": "allow", "catchUpSeconds": 7200.0,
        "startAt": "2026-12-18T12:10:00.000Z",
    });
    assert_eq!(body(&api, &format!("{PATH}?wait=5")), expected);
}

#[tokio::test]
async fn an_update_sends_only_what_it_changes() {
    for (options, expected) in [
        ("--every 1m", json!({ "intervalSeconds": 60.0 })),
        ("--clear tags", json!({ "tags": {} })),
        (
            "--clear input,version --clear start,end",
            json!({ "clear": ["input", "version", "startAt", "endAt"] }),
        ),
    ] {
        let api = FakeApi::start().await;
        api.respond(
            202,
            json!({ "instanceId": "@schedule@a", "outcome": "queued" }),
        );
        let line = format!("schedule set a {options}");
        let ended = typed(&api, &Vec::from_iter(line.split(' '))).await;
        assert_eq!(ended.code, 0, "{}", ended.message);
        assert_eq!(body(&api, &format!("{PATH}/a?wait=5")), expected);
    }
}

#[tokio::test]
async fn only_a_rejected_change_fails() {
    for (mut change, code, printed) in [
        (json!({ "outcome": "applied" }), 0, "a: paused\n"),
        (
            json!({ "outcome": "queued", "reason": "no worker is connected" }),
            0,
            "a: pause queued; no worker is connected\n",
        ),
        (
            json!({ "outcome": "queued" }),
            0,
            "a: pause queued; a worker will apply it\n",
        ),
        (
            json!({ "outcome": "rejected", "reason": "bad\nstate" }),
            5,
            "cannot pause schedule a: bad\\nstate",
        ),
    ] {
        let api = FakeApi::start().await;
        change["instanceId"] = json!("@schedule@a");
        api.respond(200, change);
        let ended = typed(&api, &["schedule", "pause", "a"]).await;
        let output = ended.results + &ended.message;
        assert_eq!((ended.code, &*output), (code, printed));
    }
}

#[tokio::test]
async fn a_warning_goes_to_standard_error() {
    let api = FakeApi::start().await;
    let change = json!({ "instanceId": "@schedule@a", "outcome": "applied", "warning": "runs receive a string" });
    api.respond(200, change);
    let ended = typed(&api, &["schedule", "set", "a", "--input", "{}"]).await;
    assert_eq!((ended.code, &*ended.results), (0, "a: updated\n"));
    assert_eq!(ended.progress, "warning: runs receive a string\n");
}

#[tokio::test]
async fn a_new_schedule_is_of_exactly_one_kind() {
    let api = FakeApi::start().await;
    let ended = typed(&api, &["schedule", "create", "a", "--orchestration", "R"]).await;
    assert_eq!((ended.code, api.asked().len()), (2, 0));
    assert!(ended.message.contains("--cron or --every"));
    let both = "longhaul schedule create a --orchestration R --every 1d --cron @daily";
    assert!(Cli::try_parse_from(both.split(' ')).is_err());
}

#[tokio::test]
async fn the_list_shows_both_kinds_and_explains_problems_on_standard_error() {
    let mut stopped = interval("stopped", "2026-12-18T11:58:00Z");
    stopped["problems"] = problem("stopped", "its timer is lost", "pause and resume it");
    let mut queued = interval("queued", "2026-12-18T12:30:00Z");
    queued["queuedChanges"] = json!(["resume", "pause"]);
    let mut ended = cron("ended");
    ended["nextRunAt"] = Value::Null;
    let items = [
        cron("weekdays"),
        skipping(),
        ended,
        interval("due", "2026-12-18T11:59:58Z"),
        interval("late", "2026-12-18T11:59:29Z"),
        queued,
        stopped,
    ];
    let api = FakeApi::start().await;
    api.respond(200, json!({ "items": items }));
    let ended = typed(&api, &["schedule", "list"]).await;
    assert_eq!(ended.code, 0, "{}", ended.message);
    golden::check("manage/schedules", &ended.results);
    assert_eq!(
        ended.progress,
        "stopped: its timer is lost; pause and resume it\n\
         skipping runs: an earlier run is still in progress; terminate it\n"
    );
}

#[tokio::test]
async fn a_schedule_is_shown_with_its_problems_and_the_runs_that_did_not_start() {
    let api = FakeApi::start().await;
    api.respond(200, skipping());
    let ended = typed(&api, &["schedule", "get", "skipping"]).await;
    assert_eq!(ended.code, 0, "{}", ended.message);
    golden::check("manage/schedule", &ended.results);
}

#[tokio::test]
async fn a_backfill_sends_its_range_and_says_which_runs_were_queued() {
    let api = FakeApi::start().await;
    api.respond(
        200,
        json!({ "instanceIds": ["a-1", "a-2", "a-4"], "existing": 1 }),
    );
    let line = "schedule backfill a --from 2026-12-01T06:00:00+01:00 --to 2026-12-04T05:00:00Z";
    let ended = typed(&api, &Vec::from_iter(line.split(' '))).await;
    assert_eq!(
        body(&api, &format!("{PATH}/a/backfill ")),
        json!({ "from": "2026-12-01T05:00:00.000Z", "to": "2026-12-04T05:00:00.000Z" })
    );
    assert_eq!(
        ended.results,
        "a: queued 3 runs, from a-1 to a-4; 1 due time already has a run\n"
    );
}
