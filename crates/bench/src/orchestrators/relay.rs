//! A sequence of activities whose orchestrator needs no history.
//!
//! The input and the result of every step contain its number and the number of steps, so each turn decides from the
//! newest event alone. A worker can therefore run it without receiving the history, and makes the same decisions with
//! it.

use longhaul_client::worker::{Turn, actions};
use longhaul_proto::sidecar::{OrchestratorAction, TaskFailureDetails, history_event::EventType};

use super::{
    ECHO, bad_input,
    plan::{Leg, Plan},
};

pub(super) fn decide(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let newest = turn
        .new
        .iter()
        .rev()
        .find_map(|event| step(event.event_type.as_ref()?));
    match newest {
        None => Vec::new(),
        Some(Ok(leg)) => vec![after(leg)],
        // The ids in use are unknown here. `i32::MAX` is free, and no further action follows.
        Some(Err(failure)) => vec![actions::fail(i32::MAX, failure)],
    }
}

fn after(leg: Leg<'_>) -> OrchestratorAction {
    let of = leg.of;
    match leg.next() {
        Some(next) => actions::schedule_activity(next.nth, ECHO, Some(next.to_json())),
        None => actions::complete(of.saturating_add(1), Some(of.to_string())),
    }
}

/// Returns the step that `event` completes, or `None` for an event that completes no step.
fn step(event: &EventType) -> Option<Result<Leg<'_>, TaskFailureDetails>> {
    Some(match event {
        EventType::ExecutionStarted(started) => {
            Plan::from_json(started.input.as_deref().unwrap_or_default())
                .map(Leg::start)
                .map_err(bad_input)
        }
        EventType::TaskCompleted(done) => {
            Leg::from_json(done.result.as_deref().unwrap_or_default()).map_err(bad_input)
        }
        EventType::TaskFailed(failed) => Err(failed.failure_details.clone().unwrap_or_default()),
        _ => return None,
    })
}
