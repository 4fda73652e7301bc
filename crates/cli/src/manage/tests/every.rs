//! Properties of all commands: output formats, requests, and confirmations.

use serde_json::{Value, json};

use super::server::FakeApi;
use super::{answered, instance, row, typed};
use crate::session::ReadLine;

/// Returns the commands that only read, each with a response of the API and the name of the item in it.
pub(super) fn looks() -> Vec<(&'static str, Value, &'static str)> {
    let now = "2026-12-18T12:00:00.000Z";
    let permit = json!({ "allowed": true });
    let slots = json!({ "used": 0, "total": 1 });
    let entity = json!({ "id": "@counter@a", "name": "counter", "key": "a", "modifiedAt": now, "backlog": 0 });
    let event = json!({ "index": 0, "eventId": -1, "type": "ExecutionStarted", "name": "Flow" });
    let schedule = json!({
        "id": "nightly", "entityId": "@schedule@nightly", "status": "Active", "orchestration": "Report",
        "intervalSeconds": 3600.0, "actions": { "pause": permit, "resume": permit, "delete": permit },
    });
    let agent = json!({
        "id": "@dafx-a@b", "agent": "a", "key": "b", "modifiedAt": now, "backlog": 0, "messages": 2, "toolCalls": 0,
        "size": { "bytes": 10, "limit": 100, "nearLimit": false }, "tokens": { "input": 1, "output": 2 },
    });
    let retention = json!({ "description": "30 days", "byStatus": {}, "origin": "default" });
    let hub = json!({
        "name": "orders", "queued": 0, "held": 0, "out": 0, "parked": 0, "workers": 0, "retention": retention, "manageable": true,
    });
    let job = json!({
        "id": "b1", "hub": "default", "action": "purge", "state": "running", "createdAt": now, "updatedAt": now,
        "done": 1, "skipped": 0, "failed": 0,
    });
    let failure = json!({ "instanceId": "order-9", "skipped": true, "reason": "it runs" });
    let worker = json!({
        "id": "w1", "node": 1, "slots": { "orchestration": slots, "activity": slots, "entity": slots },
    });
    let work = json!({
        "kind": "activity", "name": "Pay", "queued": 1, "out": 0, "delayed": 0, "parked": 0, "workers": 0,
    });
    let failed = json!({
        "instanceId": "order-1", "name": "OrderFlow", "status": "Failed", "createdAt": now, "updatedAt": now,
        "completedAt": now, "failure": "TaskFailed: task 1 failed", "cause": "card declined",
    });
    vec![
        (
            "instance causes",
            json!({
                "asOf": now, "total": 2, "complete": true, "byStatus": { "Failed": 2 }, "terms": [],
                "causes": [{
                    "cause": "card declined", "count": 2, "orchestrations": ["OrderFlow"], "first": now, "last": now,
                    "instanceId": "order-1", "step": "Pay", "q": "cause:17",
                }],
            }),
            "card declined",
        ),
        (
            "instance attention",
            json!({
                "asOf": now, "total": 2, "complete": true,
                "groups": [{
                    "reason": "no-worker", "name": "Pay", "text": "no worker accepts Pay", "count": 2, "since": now,
                    "remedy": "Start a worker that has this activity, or correct the name in the code of the orchestration.",
                    "instanceId": "order-1", "q": "attention:no-worker",
                }],
            }),
            "no worker accepts Pay",
        ),
        (
            "instance compare order-1 order-2",
            json!({
                "asOf": now, "left": failed, "right": row("order-2", "Completed"), "firstDifference": 0,
                "steps": [{
                    "kind": "activity", "name": "Pay", "difference": "only-left",
                    "left": { "index": 2, "outcome": "failed", "failure": "card declined" },
                }],
            }),
            "Pay",
        ),
        (
            "instance rewind order-1 --dry-run",
            json!({
                "asOf": now, "subOrchestrations": [], "kept": 3, "steps": ["Reserve", "Pay"],
                "messages": [], "calls": {}, "warnings": [], "choices": [],
                "activities": [{ "taskId": 1, "name": "Pay", "failure": "card declined" }],
            }),
            "Pay",
        ),
        (
            "batch outcome b1",
            json!({
                "asOf": now, "changed": 2, "followed": 2, "gone": 0, "byStatus": { "Completed": 1, "Failed": 1 },
                "items": [failed],
            }),
            "order-1",
        ),
        (
            "instance versions",
            super::versions::counted(3, true),
            "OrderFlow",
        ),
        (
            "instance list",
            json!({ "items": [row("order-1", "Running")], "asOf": now, "terms": [] }),
            "order-1",
        ),
        (
            "instance get order-1",
            instance("order-1", "Completed"),
            "order-1",
        ),
        (
            "instance history order-1",
            json!({ "executionId": "e1", "items": [event], "total": 1, "asOf": now }),
            "Flow",
        ),
        ("entity list", json!({ "items": [entity] }), "@counter@a"),
        ("entity get @counter@a", entity, "@counter@a"),
        ("agent list", json!({ "items": [agent] }), "@dafx-a@b"),
        ("schedule list", json!({ "items": [schedule] }), "nightly"),
        ("schedule get nightly", schedule, "nightly"),
        (
            "hub list",
            json!({ "items": [hub], "dynamic": true }),
            "orders",
        ),
        ("batch list", json!({ "items": [job] }), "b1"),
        ("batch get b1", job, "b1"),
        (
            "batch failures b1",
            json!({ "items": [failure] }),
            "order-9",
        ),
        (
            "worker list",
            json!({ "asOf": now, "items": [worker], "unreachableNodes": [] }),
            "w1",
        ),
        (
            "backlog",
            json!({ "asOf": now, "items": [work], "unreachablePartitions": [] }),
            "Pay",
        ),
    ]
}

#[tokio::test]
async fn reading_commands_have_every_format_and_their_json_keeps_its_shape() {
    async fn printed(line: &str, response: &Value, output: &str) -> String {
        let api = FakeApi::start().await;
        api.respond(200, response.clone());
        let words: Vec<&str> = line.split(' ').chain(["-o", output]).collect();
        let ended = typed(&api, &words).await;
        assert_eq!((ended.code, &*ended.message), (0, ""), "{words:?}");
        ended.results
    }
    let json_of = |line: &str, response: &Value| match line.contains("history") {
        true => response["items"].clone(),
        false if line == "instance causes" => {
            let mut response = response.clone();
            response["causes"][0]["q"] = json!("status:failed root:true cause:17");
            response
        }
        false => response.clone(),
    };
    for (line, mut response, name) in looks() {
        for output in ["table", "wide", "yaml"] {
            let text = printed(line, &response, output).await;
            assert!(text.contains(name), "{line} -o {output}: {text}");
        }
        if response["items"].is_array() || response["id"].is_string() {
            let names = printed(line, &response, "name").await;
            assert_eq!(names, format!("{name}\n"), "{line}");
        }
        let lines = printed(line, &response, "jsonl").await;
        assert_eq!(lines.lines().count(), 1, "{line}: {lines}");
        let text = printed(line, &response, "json").await;
        let value: Value = serde_json::from_str(&text).expect(line);
        assert_eq!(value, json_of(line, &response), "{line}");

        if response["items"].is_array() {
            response["items"] = json!([]);
            let text = printed(line, &response, "json").await;
            let value: Value = serde_json::from_str(&text).expect(line);
            assert_eq!(value, json_of(line, &response), "{line}, empty");
            for output in ["jsonl", "name"] {
                assert_eq!(printed(line, &response, output).await, "", "{line}, empty");
            }
        }
    }
}

#[tokio::test]
async fn changing_commands_send_the_right_requests() {
    let instance = json!({ "instanceId": "a" });
    let looks = looks();
    let told = |line: &str| {
        let found = looks.iter().find(|(it, _, _)| *it == line);
        found.expect("there").1.clone()
    };
    let in_hub = "POST /api/v1/hubs/default";
    for (line, response, asked) in [
        (
            "instance resume a",
            instance.clone(),
            format!("{in_hub}/orchestrations/a/resume {{}}"),
        ),
        (
            "instance terminate a",
            instance.clone(),
            format!("{in_hub}/orchestrations/a/terminate {{\"recursive\":true}}"),
        ),
        (
            "instance restart a --same-id",
            instance.clone(),
            format!("{in_hub}/orchestrations/a/restart {{\"newInstanceId\":false}}"),
        ),
        (
            "instance raise-event a Paid --input 17",
            instance.clone(),
            format!(
                "{in_hub}/orchestrations/a/raise-event {{\"name\":\"Paid\",\"inputText\":\"17\"}}"
            ),
        ),
        (
            "instance purge a",
            json!({ "instanceId": "a", "deleted": 1 }),
            format!("{in_hub}/orchestrations/a/purge {{\"recursive\":false}}"),
        ),
        (
            "entity signal e add --input 1",
            instance,
            format!("{in_hub}/entities/e/signal {{\"operation\":\"add\",\"inputText\":\"1\"}}"),
        ),
        (
            "schedule pause nightly",
            json!({ "instanceId": "a", "outcome": "queued" }),
            format!("{in_hub}/schedules/nightly/pause?wait=5 {{}}"),
        ),
        (
            "batch cancel b1",
            told("batch get b1"),
            format!("{in_hub}/batches/b1/cancel {{}}"),
        ),
        (
            "hub create orders",
            told("hub list")["items"][0].clone(),
            "POST /api/v1/hubs {\"name\":\"orders\"}".to_owned(),
        ),
        (
            "hub delete orders --yes",
            json!({}),
            "DELETE /api/v1/hubs/orders {\"confirm\":\"orders\"}".to_owned(),
        ),
        (
            "debug log-level debug",
            json!({ "level": "debug" }),
            "POST /api/v1/log-level {\"level\":\"debug\"}".to_owned(),
        ),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, response);
        let words: Vec<&str> = line.split(' ').collect();
        let ended = typed(&api, &words).await;
        assert_eq!((ended.code, &*ended.message), (0, ""), "{line}");
        assert!(!ended.results.is_empty(), "{line}");
        assert_eq!(api.asked(), [asked], "{line}");
    }
    let api = FakeApi::start().await;
    let ended = typed(&api, &["hub", "delete", "orders"]).await;
    assert_eq!((ended.code, api.asked().len()), (5, 0));
    assert!(ended.message.contains("--yes"), "{}", ended.message);
}

#[tokio::test]
async fn an_incomplete_list_is_reported_on_standard_error() {
    for output in ["table", "name", "json"] {
        let api = FakeApi::start().await;
        let list = looks().into_iter().find(|it| it.0 == "instance list");
        let (_, mut page, _) = list.expect("there");
        page["next"] = json!("p2");
        api.respond(200, page);
        let words = ["instance", "list", "--limit", "1", "-o", output];
        let ended = typed(&api, &words).await;
        assert_eq!(ended.code, 0, "{}", ended.message);
        assert!(ended.progress.contains("--limit"), "{}", ended.progress);
        assert!(!ended.results.contains("--limit"), "{}", ended.results);
    }
}

#[tokio::test]
async fn a_terminal_is_asked_for_confirmation_unless_the_format_is_for_programs() {
    let hub: ReadLine = || Ok("default\n".to_owned());
    let nothing: ReadLine = || Ok(String::new());
    let plan = json!({ "matches": 2, "complete": true, "eligible": 2, "sample": [], "terms": [] });
    let looks = looks();
    let job = looks.iter().find(|(line, _, _)| *line == "batch get b1");
    let (_, job, _) = job.expect("there");
    for (answers, output, code, requests) in [
        (hub, "table", 0, 2),
        (nothing, "table", 5, 1),
        (hub, "json", 5, 1),
    ] {
        let api = FakeApi::start().await;
        api.respond(200, plan.clone());
        api.respond(202, job.clone());
        let words = ["batch", "create", "--op", "purge", "--all", "-o", output];
        let ended = answered(&api, &words, Some(answers)).await;
        assert_eq!(ended.code, code, "{}", ended.message);
        assert_eq!(api.asked().len(), requests);
        let question = "To purge 2 instances of task hub default, type the name of the task hub: ";
        assert_eq!(ended.progress.contains(question), output == "table");
    }
}

#[tokio::test]
async fn an_empty_filter_is_rejected() {
    let api = FakeApi::start().await;
    let words = ["batch", "create", "--op", "terminate", "--yes", "-q", " "];
    let ended = typed(&api, &words).await;
    assert_eq!((ended.code, api.asked().len()), (2, 0));
    assert!(ended.message.contains("--all"), "{}", ended.message);
}

#[tokio::test]
async fn ids_with_commas_are_not_split() {
    let api = FakeApi::start().await;
    let plan = json!({ "matches": 2, "complete": true, "eligible": 2, "sample": [], "terms": [] });
    api.respond(200, plan);
    let words = ["batch", "create", "--op", "purge", "--dry-run"];
    let ids = ["--ids", "a,b", "--ids", "c"];
    let ended = typed(&api, &[&words[..], &ids[..]].concat()).await;
    assert_eq!(ended.code, 0, "{}", ended.message);
    let asked = r#"{"action":"purge","instanceIds":["a,b","c"],"dryRun":true}"#;
    assert_eq!(
        api.asked(),
        [format!("POST /api/v1/hubs/default/batches {asked}")]
    );
}
