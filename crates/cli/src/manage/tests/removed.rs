//! Tests of the output about the events that rewinds have removed.

use serde_json::{Value, json};

use super::server::FakeApi;
use super::{instance, typed};
use crate::golden;

const AT: &str = "2026-12-18T11:00:00.000Z";

fn rewinds() -> Value {
    json!({ "dropped": 1, "items": [{
        "number": 2, "at": AT, "executionId": "e0", "status": "Failed",
        "failure": { "type": "Declined", "message": "the bank returned 503" },
        "steps": [{ "name": "Charge", "calls": 3 }, { "name": "Release", "calls": 1 }],
        "otherCalls": 0, "events": 2, "droppedEvents": 7,
    }] })
}

fn respond_with_events(api: &FakeApi) {
    api.respond(200, rewinds());
    for (index, name, next) in [(0, "Charge", Some("more")), (1, "Release", None)] {
        let event = json!({ "index": index, "eventId": index + 2, "timestamp": AT, "type": "TaskScheduled", "name": name });
        api.respond(
            200,
            json!({ "executionId": "e0", "items": [event], "next": next, "total": 2, "asOf": AT }),
        );
    }
}

#[tokio::test]
async fn removed_steps_are_shown_with_what_was_dropped() {
    let api = FakeApi::start().await;
    let mut rewound = instance("o", "Completed");
    rewound["recordedRewinds"] = json!(2);
    api.respond(200, rewound);
    api.respond(200, rewinds());
    let shown = typed(&api, &["instance", "get", "o"]).await;
    respond_with_events(&api);
    let listed = typed(&api, &["instance", "history", "o", "--removed"]).await;
    golden::check(
        "manage/removed",
        &[shown.results, listed.results, listed.progress].join("----\n"),
    );

    respond_with_events(&api);
    let listed = typed(
        &api,
        &["instance", "history", "o", "--removed", "-o", "json"],
    )
    .await;
    let listed: Value = serde_json::from_str(&listed.results).expect("JSON");
    assert_eq!(listed[0]["number"], 2);
    assert_eq!(listed[0]["history"][1]["name"], "Release");
}
