//! Tests of the requests and warnings of `instance rewind`.

use serde_json::{Value, json};

use super::server::FakeApi;
use super::typed;

const PATH: &str = "/api/v1/hubs/default/orchestrations/a/rewind";

/// Returns a plan as release 0.4 sends it.
fn plan() -> Value {
    json!({ "asOf": "2026-12-18T12:00:00.000Z", "activities": [], "subOrchestrations": [], "kept": 0 })
}

#[tokio::test]
async fn a_rewind_prints_the_warnings_of_its_plan_without_asking() {
    let api = FakeApi::start().await;
    let mut plan = plan();
    plan["executionId"] = json!("e1");
    plan["warnings"] = json!([{ "kind": "repeats", "text": "", "textParts": [{ "kind": "text", "text": "Pay runs again." }] }]);
    api.answer(200, plan);
    api.answer(200, json!({ "instanceId": "a" }));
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
async fn a_rewind_does_not_depend_on_its_plan() {
    let api = FakeApi::start().await;
    api.answer(
        403,
        json!({ "error": { "code": "permission_denied", "message": "no" } }),
    );
    api.answer(200, json!({ "instanceId": "a" }));
    let ended = typed(&api, &["instance", "rewind", "a", "--reason", "paid"]).await;
    assert_eq!((ended.code, &*ended.progress), (0, ""));
    assert_eq!(
        api.asked()[1],
        format!(r#"POST {PATH} {{"reason":"paid"}}"#)
    );
}

#[tokio::test]
async fn a_plan_that_has_ignored_an_option_is_not_shown() {
    let api = FakeApi::start().await;
    api.answer(200, plan());
    let ended = typed(
        &api,
        &[
            "instance",
            "rewind",
            "a",
            "--from",
            "Pay",
            "--call",
            "2",
            "--dry-run",
        ],
    )
    .await;
    assert_eq!((ended.code, &*ended.results), (5, ""));
}
