//! Parses the lines under `batch` and `answer-batch`: the results of an entity's operations.

use longhaul_engine::batch::{BatchResponse, EntityAction, OperationResult};
use longhaul_types::Timestamp;

use super::line::{Line, moment};

/// Parses `done result=1`, `failed failure=Type:text`, `signal @b@2 add input=1`, `start ID NAME`, `state 5`. The last
/// `state` line gives the state; without one, there is none.
pub(crate) fn batch_response(line: &Line, lines: &[&str], now: Timestamp) -> BatchResponse {
    let mut response = BatchResponse {
        failure: line.failure(),
        requires_state: line.has("stateless"),
        ..BatchResponse::default()
    };
    for text in lines {
        let line = Line::parse(text);
        match line.word(0) {
            "state" => response.state = Some(line.word(1).to_owned().into()),
            "done" => {
                let result = OperationResult::Completed(line.bytes("result"));
                response.results.push(result);
            }
            "failed" => {
                let failure = line.failure().expect("failure=Type:text");
                response.results.push(OperationResult::Failed(failure));
            }
            _ => response.actions.push(action(&line, now)),
        }
    }
    response
}

fn action(line: &Line, now: Timestamp) -> EntityAction {
    let scheduled = line.get("due").map(|due| moment(due, now));
    match line.word(0) {
        "signal" => EntityAction::Signal {
            target: line.word(1).to_owned(),
            operation: line.word(2).to_owned(),
            input: line.bytes("input"),
            scheduled,
        },
        "start" => EntityAction::Start {
            instance: line.text("instance").unwrap_or_default(),
            name: line.word(1).to_owned(),
            version: line.text("version"),
            input: line.bytes("input"),
            scheduled,
            tags: line.tags(),
            trace: line.trace(),
        },
        verb => panic!("{verb:?} is nothing that an operation does"),
    }
}
