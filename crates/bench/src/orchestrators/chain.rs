//! A sequence of activities in which each one receives the previous result and returns a new [`Document`].
//!
//! The first document is the orchestration's input, and the last one is its output.

use longhaul_client::worker::{Progress, Turn, actions};
use longhaul_proto::sidecar::{OrchestratorAction, TaskFailureDetails};

use super::{Decision, Document, Steps, TRANSFORM};

pub(super) fn decide(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let input = turn.input();
    let Some(first) = input.and_then(Document::from_header) else {
        return vec![actions::fail(id, bad_document())];
    };
    if let Some(failure) = progress.first_failure {
        return vec![actions::fail(id, failure.clone())];
    }
    let latest = || progress.last_result.or(input).map(str::to_owned);
    let schedule = || actions::schedule_activity(id, TRANSFORM, latest());
    match Steps::activities(&progress).one_by_one(first.steps_left, schedule) {
        Decision::Wait => Vec::new(),
        Decision::Begin(scheduled) => scheduled,
        Decision::Finish => vec![actions::complete(id, latest())],
    }
}

/// Returns the document that follows `input`, or `None` if `input` is damaged or has no step left.
pub(super) fn transform(input: &str) -> Option<String> {
    let document = Document::from_header(input).filter(|it| it.to_json() == input)?;
    Some(document.successor()?.to_json())
}

pub(super) fn bad_document() -> TaskFailureDetails {
    actions::failure(
        "BadInput",
        "the input is not a document that this version of the benchmark generates",
    )
}
