//! CompleteEntityTask: the completion of a batch of entity operations.
//!
//! Invalid content never makes the call fail, for the reason given in [`super::turn`]. A result that is too large fails
//! its operation. Anything else that is invalid cannot be traced to an operation, so the whole completion is rejected: see
//! [`longhaul_partition::Partition::reject_batch`].

use bytes::Bytes;
use longhaul_engine::batch::{BatchResponse, EntityAction, OperationResult};
use longhaul_engine::history::event;
use longhaul_engine::history::failure::{PAYLOAD_TOO_LARGE, with_cause};
use longhaul_proto::sidecar::operation_action::OperationActionType;
use longhaul_proto::sidecar::{EntityBatchResult, OperationAction, operation_result};

use super::encoded;
use super::failure::encoded_failure;
use crate::limits::Limits;
use crate::validation::RuleViolation;
use crate::validation::fields::{
    BATCH_ACTION, BATCH_RESULT, BATCH_SIGNAL_AT, BATCH_SIGNAL_INPUT, BATCH_SIGNAL_NAME,
    BATCH_START_AT, BATCH_START_INPUT, BATCH_START_NAME, BATCH_START_TAGS, BATCH_START_VERSION,
    BATCH_STATE,
};
use crate::validation::rules::{ACTION_UNKNOWN, PAYLOAD_SIZE, RESULT_UNKNOWN};

pub(crate) fn batch_response(
    result: EntityBatchResult,
    limits: &Limits,
) -> Result<BatchResponse, RuleViolation> {
    let results = result.results.into_iter();
    Ok(BatchResponse {
        actions: entity_actions(result.actions, limits)?,
        state: BATCH_STATE.payload(result.entity_state, limits)?,
        results: results
            .map(|result| operation_result(result.result_type, limits))
            .collect(),
        failure: result.failure_details.map(encoded_failure),
        requires_state: result.requires_state,
    })
}

fn operation_result(
    result: Option<operation_result::ResultType>,
    limits: &Limits,
) -> OperationResult {
    use operation_result::ResultType as Kind;
    match result {
        Some(Kind::Success(success)) => match BATCH_RESULT.payload(success.result, limits) {
            Ok(result) => OperationResult::Completed(result),
            Err(rejection) => OperationResult::TooLarge(failure(&rejection)),
        },
        Some(Kind::Failure(failed)) => {
            let details = failed.failure_details.unwrap_or_default();
            OperationResult::Failed(encoded_failure(details))
        }
        None => OperationResult::Failed(failure(&BATCH_RESULT.reject(&RESULT_UNKNOWN, ""))),
    }
}

fn entity_actions(
    actions: Vec<OperationAction>,
    limits: &Limits,
) -> Result<Vec<EntityAction>, RuleViolation> {
    BATCH_ACTION.actions(actions.len(), limits)?;
    let actions = actions.into_iter();
    actions
        .map(|action| entity_action(action, limits))
        .collect()
}

fn entity_action(action: OperationAction, limits: &Limits) -> Result<EntityAction, RuleViolation> {
    use OperationActionType as Kind;
    match action.operation_action_type {
        Some(Kind::SendSignal(signal)) => Ok(EntityAction::Signal {
            target: signal.instance_id,
            operation: BATCH_SIGNAL_NAME.name_if_any(signal.name, limits)?,
            input: BATCH_SIGNAL_INPUT.payload(signal.input, limits)?,
            scheduled: BATCH_SIGNAL_AT.timestamp_if_any(signal.scheduled_time)?,
        }),
        Some(Kind::StartNewOrchestration(start)) => Ok(EntityAction::Start {
            instance: start.instance_id,
            name: BATCH_START_NAME.name_if_any(start.name, limits)?,
            version: BATCH_START_VERSION.version(start.version, limits)?,
            input: BATCH_START_INPUT.payload(start.input, limits)?,
            scheduled: BATCH_START_AT.timestamp_if_any(start.scheduled_time)?,
            tags: BATCH_START_TAGS.tags(start.tags, limits)?,
            trace: encoded(start.parent_trace_context),
        }),
        None => Err(BATCH_ACTION.reject(&ACTION_UNKNOWN, action.id)),
    }
}

/// Returns encoded failure details that say why a completion cannot be committed. If a payload is too large, they have a cause
/// of the type [`PAYLOAD_TOO_LARGE`].
pub(crate) fn failure(rejection: &RuleViolation) -> Bytes {
    let message = rejection.to_string();
    let details = event::failure_details("InvalidEntityAnswer", &message);
    if rejection.breaks(&PAYLOAD_SIZE) {
        with_cause(
            &details,
            &event::failure_details(PAYLOAD_TOO_LARGE, &message),
        )
    } else {
        details
    }
}

#[cfg(test)]
mod tests;
