//! Runs a batch of entity operations and builds its completion for `BackendService`: the new state, and the replies to
//! the callers as messages.

use longhaul_contract::{
    backend::v1::{CompleteEntityWorkItemRequest, OrchestratorMessage},
    sidecar::{
        EntityOperationCompletedEvent, EntityOperationFailedEvent, EntityRequest, OperationInfo,
        OperationResult, history_event::EventType, operation_result::ResultType,
    },
};
use prost_types::Timestamp;

use super::event_at;
use crate::worker::{Entity, entity::run_batch};

/// Runs the operations in order. Returns `None` if the batch contains another event than an operation.
pub(super) fn run(
    entity: &dyn Entity,
    request: &EntityRequest,
    completion_token: String,
    now: Timestamp,
) -> Option<CompleteEntityWorkItemRequest> {
    let batch = run_batch(entity, request, completion_token)?;
    let results = batch.results.iter().zip(&batch.operation_infos);
    Some(CompleteEntityWorkItemRequest {
        completion_token: batch.completion_token,
        execution_id: request.execution_id.clone(),
        instance_id: request.instance_id.clone(),
        number_operations_executed: i32::try_from(batch.results.len()).ok()?,
        messages: results
            .filter_map(|(result, info)| reply(result, info, now))
            .collect(),
        entity_state: batch.entity_state,
        completion_count: 0,
    })
}

/// Returns the reply to the caller of an operation, or `None` for a signal, which has no caller.
fn reply(
    result: &OperationResult,
    info: &OperationInfo,
    now: Timestamp,
) -> Option<OrchestratorMessage> {
    let caller = info.response_destination.clone()?;
    let request_id = info.request_id.clone();
    let event = match result.result_type.clone()? {
        ResultType::Success(success) => {
            EventType::EntityOperationCompleted(EntityOperationCompletedEvent {
                request_id,
                output: success.result,
            })
        }
        ResultType::Failure(failure) => {
            EventType::EntityOperationFailed(EntityOperationFailedEvent {
                request_id,
                failure_details: failure.failure_details,
            })
        }
    };
    Some(OrchestratorMessage {
        instance: Some(caller),
        event: Some(event_at(now, event)),
    })
}

#[cfg(test)]
mod tests;
