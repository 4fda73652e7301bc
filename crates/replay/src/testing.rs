//! Histories and replies for tests, written as words such as `act:Charge:INPUT`. Steps get their ids in order, `skip`
//! leaves one out, `done:ID:RESULT` completes one, and `|` begins a turn.

use longhaul_contract::sidecar as proto;
use longhaul_contract::sidecar::orchestrator_action::OrchestratorActionType as Action;
use serde_json::json;

use crate::history::{Export, History};
use crate::verdict::{Loss, Reply};

fn parts(word: &str) -> [&str; 3] {
    let mut parts = word.splitn(3, ':');
    [(); 3].map(|()| parts.next().unwrap_or("1"))
}

/// Returns the export of `order-1`, which has these events after its start.
pub(crate) fn export(words: &str) -> String {
    let (mut ids, mut lines) = (0.., Vec::new());
    for [kind, name, input] in format!("| start:Order {words}")
        .split_whitespace()
        .map(parts)
    {
        let is_step = ["act", "blob", "child", "timer", "signal", "skip"].contains(&kind);
        let id = if is_step { ids.next() } else { Some(-1) };
        let input = json!({ "text": input, "bytes": 1, "external": kind == "blob" });
        let mut line = match kind {
            "|" => json!({ "type": "OrchestratorStarted" }),
            "start" => json!({ "type": "ExecutionStarted", "instanceId": "order-1" }),
            "act" | "blob" => json!({ "type": "TaskScheduled", "input": input }),
            "done" => {
                json!({ "type": "TaskCompleted", "scheduledId": name.parse::<i32>().expect("an id"), "result": input })
            }
            "child" => json!({ "type": "SubOrchestrationCreated", "input": input }),
            "timer" => json!({ "type": "TimerCreated", "fireAt": "1970-01-01T00:00:01Z" }),
            "signal" => json!({ "type": "EntitySignaled" }),
            "event" => json!({ "type": "EventRaised" }),
            "suspend" => json!({ "type": "ExecutionSuspended" }),
            "resume" => json!({ "type": "ExecutionResumed" }),
            "rewind" => json!({ "type": "ExecutionRewound" }),
            "error" => json!({ "type": "TaskFailed", "failure": { "type": "E", "message": name } }),
            "failed" => {
                json!({ "type": "ExecutionCompleted", "status": "Failed", "failure": { "type": "E", "message": name } })
            }
            "end" => json!({ "type": "ExecutionCompleted", "status": name }),
            "skip" => continue,
            other => panic!("{other} is no event"),
        };
        line["index"] = json!(lines.len());
        line["eventId"] = json!(id);
        line["name"] = json!(name);
        lines.push(format!("{line}\n"));
    }
    lines.concat()
}

pub(crate) fn history(words: &str) -> History {
    Export::parse(&export(words)).expect("a history").history()
}

/// Returns the history of an instance that was started with `input`.
pub(crate) fn history_with_input(input: &str, words: &str) -> History {
    let input = json!({ "text": input, "bytes": input.len(), "external": false });
    let start = r#""type":"ExecutionStarted""#;
    let export = export(words).replacen(start, &format!(r#"{start},"input":{input}"#), 1);
    Export::parse(&export).expect("a history").history()
}

pub(crate) fn reply(words: &str) -> Reply {
    match words {
        "excluded" => Reply::Excluded,
        "rejected" => Reply::Rejected,
        "fault" => Reply::GivenBack("a fault".to_owned()),
        "large" => Reply::TooLarge,
        "no-store" => Reply::NoBlobStore,
        "silence" => Reply::Lost(Loss::Silence),
        "crash" => Reply::Lost(Loss::Crash {
            how: "ended with exit status: 2".to_owned(),
            output: "panic".to_owned(),
        }),
        _ => {
            let words = (0..).zip(words.split_whitespace());
            let actions = words.map(|(id, word)| proto::OrchestratorAction {
                id,
                orchestrator_action_type: action(word),
            });
            Reply::Actions(actions.collect())
        }
    }
}

fn action(word: &str) -> Option<Action> {
    let [kind, name, input] = parts(word);
    let (name, input) = (name.to_owned(), Some(input.to_owned()));
    Some(match kind {
        "act" => Action::ScheduleTask(proto::ScheduleTaskAction {
            name,
            input,
            ..Default::default()
        }),
        "child" => Action::CreateSubOrchestration(proto::CreateSubOrchestrationAction {
            name,
            input,
            ..Default::default()
        }),
        "timer" => Action::CreateTimer(proto::CreateTimerAction {
            fire_at: Some(prost_types::Timestamp {
                seconds: name.parse().expect("seconds"),
                nanos: 0,
            }),
        }),
        "signal" => Action::SendEntityMessage(Default::default()),
        "end" => Action::CompleteOrchestration(Default::default()),
        "fail" => Action::CompleteOrchestration(proto::CompleteOrchestrationAction {
            orchestration_status: proto::OrchestrationStatus::Failed.into(),
            failure_details: Some(proto::TaskFailureDetails {
                error_type: name,
                error_message: input.unwrap_or_default(),
                ..Default::default()
            }),
            ..Default::default()
        }),
        "skip" => return None,
        other => panic!("{other} is no action"),
    })
}
