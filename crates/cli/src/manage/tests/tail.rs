//! `longhaul tail`, and the questions before an action.

use serde_json::{Value, json};

use super::server::FakeApi;
use super::{answered, instance, typed};
use crate::session::ReadLine;

#[tokio::test]
async fn each_start_and_end_is_printed_once_in_order() {
    let page = |as_of: &str, items: Value| json!({ "items": items, "asOf": as_of, "terms": [] });
    let order = |id: &str, created: &str, ended: Option<&str>| {
        let mut row = json!({
            "instanceId": id, "name": "OrderFlow", "status": "Running", "createdAt": created, "updatedAt": created,
        });
        if let Some(ended) = ended {
            row["status"] = json!("Failed");
            row["completedAt"] = json!(ended);
            row["cause"] = json!("card declined");
        }
        row
    };
    let a = order("a", "2026-12-18T11:59:59Z", Some("2026-12-18T12:00:01Z"));
    let b = order("b", "2026-12-18T12:00:00Z", None);
    let old = order("old", "2026-12-18T11:59:52Z", None);
    let api = FakeApi::start().await;
    api.respond(200, page("2026-12-18T11:59:58Z", json!([old])));
    api.respond(200, page("2026-12-18T11:59:58Z", json!([])));
    api.respond(200, page("2026-12-18T12:00:02Z", json!([old, a, b])));
    api.respond(200, page("2026-12-18T12:00:02Z", json!([a])));
    api.respond(200, page("2026-12-18T12:00:03Z", json!([a, b])));
    api.respond(200, page("2026-12-18T12:00:03Z", json!([a])));
    // An error of this kind ends the command.
    api.respond(
        400,
        json!({ "error": { "code": "invalid_argument", "message": "enough" } }),
    );
    let ended = typed(&api, &["tail", "-q", "name:OrderFlow"]).await;
    let expected = "started     2026-12-18 11:59:59 UTC  a  OrderFlow\n\
                    started     2026-12-18 12:00:00 UTC  b  OrderFlow\n\
                    failed      2026-12-18 12:00:01 UTC  a  OrderFlow  after 2.0 s  card declined\n";
    assert_eq!(ended.results, expected, "{}", ended.message);
    let asked = api.asked();
    assert!(
        asked[0].contains("name%3AOrderFlow%20created%3E-10s&"),
        "{}",
        asked[0]
    );
    assert!(
        asked[3].contains("ended%3E2026-12-18T11%3A59%3A48.000Z&"),
        "{}",
        asked[3]
    );
}

#[tokio::test]
async fn a_second_run_of_an_instance_that_has_not_ended_needs_consent() {
    let yes: ReadLine = || Ok("y\n".to_owned());
    let no: ReadLine = || Ok("\n".to_owned());
    for (status, answers, code, requests) in [
        ("Completed", Some(no), 0, 2),
        ("Running", Some(no), 5, 1),
        ("Running", Some(yes), 0, 2),
        ("Running", None, 5, 1),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, instance("a", status));
        api.respond(200, json!({ "instanceId": "b" }));
        let ended = answered(&api, &["instance", "restart", "a"], answers).await;
        assert_eq!(
            (ended.code, api.asked().len()),
            (code, requests),
            "{}",
            ended.message
        );
        let is_told = format!("{ended:?}").contains("start a second instance");
        assert_eq!(is_told, status == "Running", "{}", ended.progress);
    }
}
