//! The differences between what a reader at a terminal gets, and what a script does.

use serde_json::{Value, json};
use unicode_width::UnicodeWidthStr;

use super::server::FakeApi;
use super::{instance, row, run_in};

const AT: &str = "2026-12-18T11:00:00.123456789Z";

/// Runs a command in Berlin. Returns its output and its request.
async fn printed(line: &str, response: &Value, width: Option<usize>) -> (String, String) {
    let api = FakeApi::start().await;
    api.respond(200, response.clone());
    let ended = run_in(&api, &Vec::from_iter(line.split(' ')), |session| {
        session.terminal.width = width;
        session.zone = "Europe/Berlin".parse().expect("a zone");
    })
    .await;
    assert_eq!(ended.code, 0, "{ended:?}");
    (ended.results, api.asked().remove(0))
}

fn entity() -> Value {
    json!({ "id": "@counter@a", "name": "counter", "key": "a", "modifiedAt": AT, "backlog": 0 })
}

fn keys() -> Value {
    json!({ "items": [{ "id": "k17", "name": "shop", "role": "worker", "hubs": ["*"], "createdAt": AT }] })
}

#[tokio::test]
async fn only_a_plain_list_on_a_terminal_leaves_out_children() {
    let page = json!({ "items": [row("a", "Running")], "asOf": AT, "terms": [] });
    for (line, width, hides) in [
        ("instance list", Some(80), true),
        ("instance list", None, false),
        ("instance list -o name", Some(80), false),
        ("instance list --children", Some(80), false),
        ("instance list --attention", Some(80), false),
        ("instance list -q status:failed", Some(80), false),
    ] {
        let (text, asked) = printed(line, &page, width).await;
        assert_eq!(
            (asked.contains("root=true"), text.contains("--children")),
            (hides, hides),
            "{line}"
        );
    }
}

#[tokio::test]
async fn payloads_and_failures_fit_a_terminal_and_stay_on_one_line_in_a_pipe() {
    let long = "東".repeat(900);
    let (mut entity, mut failed) = (entity(), instance("a", "Failed"));
    entity["state"] = json!({ "text": long, "bytes": long.len() });
    failed["failureDetails"] = json!({ "type": "Error", "message": long });
    for (line, response) in [
        ("entity get @counter@a", entity),
        ("instance get a", failed),
    ] {
        let (text, _) = printed(line, &response, Some(80)).await;
        assert!(
            text.lines().all(|it| it.width() <= 80) && text.contains("-o json shows more"),
            "{text}"
        );
        assert!(
            printed(line, &response, None).await.0.contains(&long),
            "{line}"
        );
    }
}

#[tokio::test]
async fn keys_and_entities_have_the_times_of_the_reader() {
    for (line, response) in [("entity get @counter@a", entity()), ("key list", keys())] {
        let (text, _) = printed(line, &response, None).await;
        assert!(text.contains("2026-12-18 12:00:00+01:00"), "{text}");
    }
}

#[tokio::test]
async fn keys_are_named_as_the_other_commands_take_them() {
    assert_eq!(printed("key list -o name", &keys(), None).await.0, "shop\n");
}

#[tokio::test]
async fn only_a_table_on_a_terminal_leaves_out_the_beginnings_of_turns() {
    let event = json!({ "index": 0, "eventId": -1, "type": "OrchestratorStarted" });
    let page = json!({ "executionId": "e1", "items": [event], "total": 1, "asOf": AT });
    assert!(
        printed("instance history a", &page, None)
            .await
            .0
            .contains("OrchestratorStarted")
    );
    for output in ["table", "wide", "json", "jsonl"] {
        let (text, _) = printed(&format!("instance history a -o {output}"), &page, Some(80)).await;
        assert_eq!(
            text.contains("OrchestratorStarted"),
            output != "table",
            "{output}"
        );
    }
}

#[tokio::test]
async fn an_instance_says_when_it_continued_as_new_and_who_intervened() {
    let mut ended = instance("a", "Terminated");
    let at = "2026-12-18T11:00:00Z";
    ended["continuedAt"] = json!(at);
    ended["intervention"] =
        json!({ "action": "terminated", "at": at, "by": "ada", "reason": "wrong price" });
    let (text, _) = printed("instance get a", &ended, None).await;
    let fact = |label| {
        text.lines()
            .find_map(|it| it.strip_prefix(label))
            .map(str::trim)
    };
    assert_eq!(
        fact("continued"),
        Some("as new, last at 2026-12-18 12:00:00+01:00 (1h ago)")
    );
    assert_eq!(
        fact("terminated"),
        Some("2026-12-18 12:00:00+01:00 (1h ago) by ada: \"wrong price\"")
    );
}
