//! The table of versions, and the wait until a version has drained.

use clap::Parser;
use serde_json::{Value, json};

use super::server::FakeApi;
use super::{Cli, row, typed};

const WAIT: [&str; 3] = ["instance", "versions", "--wait-drained"];

/// Returns a response in which version 1.0 has this many open instances.
pub(super) fn counted(open: u64, complete: bool) -> Value {
    let state = match (open, complete) {
        (0, true) => "drained",
        (0, false) => "unknown",
        _ => "active",
    };
    let row = json!({
        "name": "OrderFlow", "version": "1.0", "state": state, "open": open, "workers": 1, "workersOfAnyVersion": 0, "workerIds": ["a"],
    });
    let total = json!({
        "version": "1.0", "state": state, "open": open, "activities": 0, "activitiesByName": [],
        "workers": 1, "workersOfAnyVersion": 0, "workerIds": ["a"],
    });
    json!({
        "asOf": "2026-12-18T12:00:00.000Z", "items": [row], "complete": complete, "unreachableNodes": [],
        "summary": { "versions": [total], "complete": complete },
    })
}

/// Returns a response in which version 1.0 has only three activities left, which no worker accepts.
fn with_receipts() -> Value {
    let mut found = counted(0, true);
    let total = &mut found["summary"]["versions"][0];
    total["state"] = json!("no-worker");
    total["activities"] = json!(3);
    total["activitiesByName"] = json!([{ "name": "Receipt", "count": 3, "workers": 0 }]);
    found
}

#[tokio::test]
async fn the_wait_continues_while_activities_remain_or_cannot_be_counted() {
    let mut incomplete = counted(0, true);
    incomplete["summary"]["complete"] = json!(false);
    incomplete["summary"]["incompleteBecause"] = json!("an index is being built");
    let api = FakeApi::start().await;
    for found in [with_receipts(), incomplete, counted(0, true)] {
        api.respond(200, found.clone());
        api.respond(200, found);
    }
    let ended = typed(&api, &[&WAIT[..], &["--version", "1.0"]].concat()).await;
    assert_eq!((ended.code, api.asked().len()), (0, 6), "{ended:?}");
    for told in [
        "0 open, 3 activities queued or running; some of this work has no worker",
        "an index is being built",
    ] {
        assert!(ended.progress.contains(told), "{ended:?}");
    }
}

#[tokio::test]
async fn only_a_whole_version_has_a_state() {
    for (found, output, expected) in [
        (counted(0, true), "table", &["1.0 0 0 - 1 drained"][..]),
        (
            counted(2, true),
            "table",
            &["1.0 2 0 - 1 active", "OrderFlow 2 - - 1"],
        ),
        (
            with_receipts(),
            "wide",
            &[
                "1.0 0 3 - 1 no worker a",
                "OrderFlow 0 - - 1 a",
                "Receipt - 3 - 0 no worker",
            ],
        ),
        (counted(0, false), "table", &["1.0 0+ 0+ - 1 unknown"]),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, found);
        let ended = typed(&api, &["instance", "versions", "-o", output]).await;
        let rows = ended.results.lines().skip(1);
        let rows = rows.filter(|it| !it.starts_with("The count is incomplete"));
        let rows = rows.map(|it| Vec::from_iter(it.split_whitespace()).join(" "));
        assert_eq!(Vec::from_iter(rows), expected, "{ended:?}");
    }
}

#[tokio::test]
async fn only_two_complete_counts_in_a_row_end_the_wait() {
    let api = FakeApi::start().await;
    for (open, complete) in [(0, true), (2, true), (0, false), (0, false), (0, true)] {
        api.respond(200, counted(open, complete));
    }
    api.respond(
        503,
        json!({ "error": { "code": "unavailable", "message": "no majority" } }),
    );
    api.respond(200, counted(0, true));
    api.respond(200, counted(0, true));
    let ended = typed(
        &api,
        &[&WAIT[..], &["--name", "OrderFlow", "--version", "1.0"]].concat(),
    )
    .await;
    assert_eq!((ended.code, &*ended.results), (0, "drained\n"), "{ended:?}");
    assert_eq!(
        api.asked(),
        ["GET /api/v1/hubs/default/versions?name=OrderFlow"; 8]
    );
    assert!(ended.progress.starts_with("2 open\n"), "{ended:?}");
}

#[tokio::test]
async fn a_version_that_nothing_has_is_taken_for_a_mistake() {
    let page = |items: &[Value], next: Option<&str>| json!({ "items": items, "next": next, "asOf": "2026-12-18T12:00:00.000Z", "terms": [] });
    for (flags, stored, code) in [
        (&["--version=1"][..], None, 3),
        (&["--unversioned"], None, 3),
        (&["--version=1", "--allow-unknown"], None, 0),
        (&["--version=1.2"], Some(row("a", "Completed")), 0),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, counted(2, true));
        api.respond(200, counted(2, true));
        api.respond(200, page(&[], Some("p2")));
        api.respond(200, page(stored.as_slice(), None));
        let ended = typed(&api, &[&WAIT[..], flags].concat()).await;
        assert_eq!(ended.code, code, "{ended:?}");
    }
}

#[test]
fn a_wait_needs_a_selection_that_is_not_empty() {
    for (flag, is_valid) in [
        ("--version=1", true),
        ("--version=", false),
        ("--name=", false),
        ("--timeout=1s", false),
    ] {
        let words = ["longhaul"].into_iter().chain(WAIT).chain([flag]);
        assert_eq!(Cli::try_parse_from(words).is_ok(), is_valid, "{flag}");
    }
}
