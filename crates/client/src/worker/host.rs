//! The interface between a worker's stream and the code that runs its work items.

use longhaul_contract::sidecar::{
    ActivityRequest, EntityBatchResult, EntityRequest, OrchestratorRequest, OrchestratorResponse,
    TaskFailureDetails, WorkItemFilters,
};

/// The result of an activity, or its failure.
pub type ActivityOutcome = Result<Option<String>, TaskFailureDetails>;

/// Runs work items. `None` gives a work item back to the server. The worker adds the completion tokens.
pub trait Host: Send + Sync + 'static {
    /// Returns the names and versions of the work that it runs.
    fn filters(&self) -> WorkItemFilters;

    /// Runs a turn. The request has the past events, unless `requires_history_streaming` is still set because the worker
    /// was started with [`History::Unneeded`](super::History::Unneeded).
    fn run_turn(
        &self,
        request: OrchestratorRequest,
    ) -> impl Future<Output = Option<OrchestratorResponse>> + Send;

    /// Runs an activity.
    fn run_activity(
        &self,
        request: ActivityRequest,
    ) -> impl Future<Output = Option<ActivityOutcome>> + Send;

    /// Runs an activity like [`Host::run_activity`], for a host that also needs the completion token, which identifies the
    /// delivery in heartbeats.
    fn run_activity_with_token(
        &self,
        request: ActivityRequest,
        _completion_token: &str,
    ) -> impl Future<Output = Option<ActivityOutcome>> + Send {
        self.run_activity(request)
    }

    /// Runs a batch of operations.
    fn run_batch(
        &self,
        request: EntityRequest,
    ) -> impl Future<Output = Option<EntityBatchResult>> + Send;

    /// Returns why a work item of this instance or entity was just given back. Longhaul shows it to operators.
    fn reason_for_giving_back(&self, _instance_id: &str) -> Option<String> {
        None
    }
}
