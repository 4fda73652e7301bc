//! The trait of orchestrators, and the handling of termination, suspension and panics that they share.

use std::panic::{AssertUnwindSafe, catch_unwind};

use longhaul_contract::sidecar::OrchestratorAction;

use super::{actions, progress::Progress, turn::Turn};

/// Decides the next actions of an orchestration from its history alone.
///
/// It must be deterministic: no clock (but [`Turn::now`]), no randomness, no state. It is called again for every turn
/// and must not repeat decisions that are already in the history. It is not called while the instance is suspended or
/// after a request to terminate it.
pub trait Orchestrator: Send + Sync + 'static {
    /// Returns the next actions. An empty list means that the orchestration waits.
    fn turn(&self, turn: &Turn<'_>) -> Vec<OrchestratorAction>;

    /// Returns the custom status, as JSON, that clients see when they read the instance; `None` by default.
    fn custom_status(&self, _turn: &Turn<'_>) -> Option<String> {
        None
    }
}

impl<F> Orchestrator for F
where
    F: Fn(&Turn<'_>) -> Vec<OrchestratorAction> + Send + Sync + 'static,
{
    fn turn(&self, turn: &Turn<'_>) -> Vec<OrchestratorAction> {
        self(turn)
    }
}

/// Returns the actions of one turn. Terminates the instance if that was requested, returns no action while it is
/// suspended, and fails it if the orchestrator panics.
pub(crate) fn decide(orchestrator: &dyn Orchestrator, turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    if let Some(output) = turn.termination() {
        let id = Progress::of(turn).next_action_id();
        return vec![actions::terminate(id, output.map(str::to_owned))];
    }
    if turn.is_suspended() {
        return Vec::new();
    }
    catch_unwind(AssertUnwindSafe(|| orchestrator.turn(turn))).unwrap_or_else(|_| {
        let id = Progress::of(turn).next_action_id();
        vec![actions::fail(
            id,
            actions::failure("Panic", "the orchestrator panicked"),
        )]
    })
}

/// Returns the custom status after a turn, or `None` if the orchestrator panics while it computes the status.
pub(crate) fn custom_status(orchestrator: &dyn Orchestrator, turn: &Turn<'_>) -> Option<String> {
    catch_unwind(AssertUnwindSafe(|| orchestrator.custom_status(turn))).unwrap_or_default()
}

#[cfg(test)]
mod tests;
