//! Responses with which an SDK reports that its code cannot run an item.

use longhaul_engine::batch::{self, BatchResponse};
use longhaul_engine::history::failure::mentions;
use longhaul_proto::sidecar::operation_result::ResultType;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType as Action;
use longhaul_proto::sidecar::{
    ActivityResponse, CompleteOrchestrationAction, EntityBatchResult, OperationResult,
    OperationResultFailure, OrchestrationStatus, OrchestrationTraceContext, OrchestratorAction,
    OrchestratorResponse, TaskFailureDetails,
};

use super::deliveries::{Delivery, Work};
use super::handler::Call;

/// Takes the place of the delivery's number in these responses, so that the recorder does not count them as accepted.
pub(super) const SIGNATURE: &str = "code mismatch";

/// Returns the response of a .NET worker that lacks the item's name. No invariant expects it to have an effect.
pub(super) fn unknown_name(delivery: &Delivery) -> Call {
    let (item, completion_token) = (&delivery.item, delivery.token.clone());
    let failure = |error_type: &str, kind: &str, name: &str| TaskFailureDetails {
        error_type: error_type.to_owned(),
        error_message: format!("No {kind} task named '{name}' was found: {SIGNATURE}"),
        ..Default::default()
    };
    match &item.work {
        Work::Turn(_) => {
            let details = failure("OrchestratorTaskNotFound", "orchestrator", item.name());
            let fail = CompleteOrchestrationAction {
                orchestration_status: OrchestrationStatus::Failed.into(),
                failure_details: Some(details),
                ..Default::default()
            };
            Call::Turn(OrchestratorResponse {
                instance_id: item.instance.clone(),
                actions: vec![OrchestratorAction {
                    id: 0,
                    orchestrator_action_type: Some(Action::CompleteOrchestration(fail)),
                }],
                completion_token,
                orchestration_trace_context: Some(OrchestrationTraceContext {
                    span_id: Some(SIGNATURE.to_owned()),
                    span_start_time: None,
                }),
                ..Default::default()
            })
        }
        Work::Activity(activity) => Call::Activity(ActivityResponse {
            instance_id: item.instance.clone(),
            task_id: activity.task_or_alias,
            result: None,
            failure_details: Some(failure("ActivityTaskNotFound", "activity", item.name())),
            completion_token,
        }),
        Work::Batch(batch) => {
            let name = item.instance.split('@').nth(1).unwrap_or_default();
            let failed = OperationResult {
                result_type: Some(ResultType::Failure(OperationResultFailure {
                    failure_details: Some(failure("EntityTaskNotFound", "entity", name)),
                    ..Default::default()
                })),
            };
            Call::Batch(EntityBatchResult {
                results: vec![failed; batch.operations.len()],
                completion_token,
                ..Default::default()
            })
        }
    }
}

/// Returns whether this is such a response to a batch.
pub(super) fn is_in_batch(response: &BatchResponse) -> bool {
    matches!(response.results.first(), Some(batch::OperationResult::Failed(details)) if mentions(details, SIGNATURE))
}
