//! Tests of the requests and warnings of `instance rewind`.

use serde_json::{Value, json};

use super::server::FakeApi;
use super::{answered, typed};
use crate::session::ReadLine;

const PATH: &str = "/api/v1/hubs/default/orchestrations/a/rewind";

/// Returns a plan in which nothing runs again.
fn plan() -> Value {
    json!({ "asOf": "2026-12-18T12:00:00.000Z", "activities": [], "subOrchestrations": [], "kept": 0, "executionId": "e1" })
}

#[tokio::test]
async fn a_rewind_prints_the_warnings_of_its_plan_without_asking() {
    let api = FakeApi::start().await;
    let mut plan = plan();
    plan["warnings"] = json!([{ "kind": "repeats", "text": "", "textParts": [{ "kind": "text", "text": "Pay runs again." }] }]);
    api.respond(200, plan);
    api.respond(200, json!({ "instanceId": "a" }));
    let ended = typed(
        &api,
        &[
            "instance", "rewind", "a", "--from", "Pay", "--call", "failed", "--reopen",
        ],
    )
    .await;
    assert_eq!(
        (ended.code, &*ended.results, &*ended.progress),
        (0, "a: rewound\n", "warning: Pay runs again.\n")
    );
    let expected = [
        format!("GET {PATH}-plan?from=Pay&failedCall=true&reopen=true"),
        format!(r#"POST {PATH} {{"from":"Pay","failedCall":true,"reopen":true}}"#),
    ];
    assert_eq!(api.asked(), expected);
}

#[tokio::test]
async fn a_rewind_says_which_late_events_it_delivers_or_drops() {
    let events = json!({ "kept": 5, "names": { "approval": 1, "payment": 2 } });
    for (flags, field, outcome) in [
        (&[][..], "deliveredEvents", "delivered"),
        (&["--drop-events"], "droppedEvents", "dropped"),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, plan());
        api.respond(200, json!({ "instanceId": "a", field: events }));
        let ended = typed(&api, &[&["instance", "rewind", "a"], flags].concat()).await;
        let names = "approval, payment (2), and 2 more";
        assert_eq!(
            ended.results,
            format!("a: rewound; 5 late events {outcome}: {names}\n")
        );
    }
}

#[tokio::test]
async fn only_a_confirmed_rewind_goes_ahead_without_its_plan() {
    let api = FakeApi::start().await;
    let denied = json!({ "error": { "code": "permission_denied", "message": "no" } });
    api.respond(403, denied.clone());
    let ended = typed(&api, &["instance", "rewind", "a"]).await;
    assert_ne!(ended.code, 0);

    api.respond(403, denied);
    api.respond(200, json!({ "instanceId": "a" }));
    let ended = typed(
        &api,
        &["instance", "rewind", "a", "--reason", "paid", "--yes"],
    )
    .await;
    assert_eq!((ended.code, &*ended.progress), (0, ""));
    assert_eq!(
        api.asked().pop(),
        Some(format!(r#"POST {PATH} {{"reason":"paid"}}"#))
    );
}

#[tokio::test]
async fn a_rewind_that_starts_sub_orchestrations_over_needs_a_confirmation() {
    let cases: [(&[&str], Option<ReadLine>, _); 4] = [
        (&[], None, None),
        (&[], Some(|| Ok("n\n".to_owned())), None),
        (
            &[],
            Some(|| Ok("y\n".to_owned())),
            Some(r#"{"executionId":"e1"}"#),
        ),
        (&["--yes"], None, Some("{}")),
    ];
    for (flags, answers, body) in cases {
        let api = FakeApi::start().await;
        let mut plan = plan();
        plan["warnings"] = json!([{ "kind": "restarts", "text": "", "textParts": [{ "kind": "text", "text": "Ship starts over." }] }]);
        api.respond(200, plan);
        api.respond(200, json!({ "instanceId": "a" }));
        let ended = answered(
            &api,
            &[&["instance", "rewind", "a"][..], flags].concat(),
            answers,
        )
        .await;
        assert_eq!(ended.code, if body.is_some() { 0 } else { 5 });
        assert_eq!(
            api.asked().get(1),
            body.map(|it| format!("POST {PATH} {it}")).as_ref()
        );
    }
}
