//! CompleteOrchestratorTask: the completion of a turn.
//!
//! Invalid content never makes the call fail. A worker would send the same content again after each delivery, and the
//! Java worker closes its stream on any error. Instead, the orchestration fails with a message that says why.

mod entities;

use longhaul_engine::Status;
use longhaul_engine::history::event::INBOUND;
use longhaul_engine::turn::{Action, Decided, TurnResponse};
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType;
use longhaul_proto::sidecar::{
    CompleteOrchestrationAction, HistoryEvent, OrchestrationStatus, OrchestratorAction,
    OrchestratorResponse,
};
use longhaul_types::Timestamp;
use prost::Message;

use super::encoded;
use super::failure::encoded_failure;
use crate::limits::Limits;
use crate::validation::RuleViolation;
use crate::validation::fields::{
    CHILD_INPUT, CHILD_NAME, CHILD_TAGS, CHILD_VERSION, END_REASON, END_RESULT, END_STATUS,
    END_VERSION, REWIND_ACTION, SEND_DATA, SEND_NAME, SEND_TARGET, TASK_INPUT, TASK_NAME,
    TASK_TAGS, TASK_VERSION, TIMER_AT, TURN_ACTION, TURN_EVENTS, TURN_STATUS,
};
use crate::validation::rules::{
    ACTION_UNAVAILABLE, ACTION_UNKNOWN, EVENT_TO_ENTITY, NEGATIVE_EVENTS, NO_END, NO_FIRE_AT,
};

/// Converts the completion of a turn, or one part of it. `now` is the time of carried-over events that have none.
pub(crate) fn turn_response(
    response: OrchestratorResponse,
    now: Timestamp,
    limits: &Limits,
) -> TurnResponse {
    let first_part = is_first_part(&response);
    let mut actions: Vec<Decided> = response
        .actions
        .into_iter()
        .map(|action| decided(action, now, limits))
        .collect();
    let mut reject = |rejection: RuleViolation| actions.push(rejected(rejection.to_string()));
    let custom_status = TURN_STATUS
        .payload(response.custom_status, limits)
        .unwrap_or_else(|rejection| {
            reject(rejection);
            None
        });
    // Later parts carry a 0 that does not mean "none".
    let events_processed = match response.num_events_processed.filter(|_| first_part) {
        None => None,
        Some(count) => u32::try_from(count).map(Some).unwrap_or_else(|_| {
            reject(TURN_EVENTS.reject(&NEGATIVE_EVENTS, count));
            None
        }),
    };
    TurnResponse {
        actions,
        custom_status,
        trace: encoded(response.orchestration_trace_context),
        events_processed,
    }
}

/// Checks the number of actions in a whole completion, and replaces them with a rejection if there are too many. A completion
/// with an earlier rejection stays as it is.
pub(crate) fn whole(turn: TurnResponse, limits: &Limits) -> TurnResponse {
    let is_rejected = |it: &Decided| matches!(it.action, Action::Rejected(_));
    match TURN_ACTION.actions(turn.actions.len(), limits) {
        Err(rejection) if !turn.actions.iter().any(is_rejected) => TurnResponse {
            actions: vec![rejected(rejection.to_string())],
            ..turn
        },
        Ok(()) | Err(_) => turn,
    }
}

/// Returns the action with which the server fails the orchestration because of an invalid completion.
pub(crate) fn rejected(reason: String) -> Decided {
    Decided {
        id: INBOUND,
        action: Action::Rejected(reason),
    }
}

#[expect(
    deprecated,
    reason = "the .NET and Java SDKs still send completions in parts"
)]
fn is_first_part(response: &OrchestratorResponse) -> bool {
    response.chunk_index.is_none_or(|index| index <= 0)
}

fn decided(action: OrchestratorAction, now: Timestamp, limits: &Limits) -> Decided {
    let id = action.id;
    let action = match action.orchestrator_action_type {
        Some(kind) => self::action(kind, now, limits),
        None => Err(TURN_ACTION.reject(&ACTION_UNKNOWN, id)),
    };
    Decided {
        id,
        action: action.unwrap_or_else(|rejection| Action::Rejected(rejection.to_string())),
    }
}

fn action(
    kind: OrchestratorActionType,
    now: Timestamp,
    limits: &Limits,
) -> Result<Action, RuleViolation> {
    use OrchestratorActionType as Kind;
    Ok(match kind {
        Kind::ScheduleTask(task) => Action::ScheduleTask {
            name: TASK_NAME.name_if_any(task.name, limits)?,
            version: TASK_VERSION.version(task.version, limits)?,
            input: TASK_INPUT.payload(task.input, limits)?,
            tags: TASK_TAGS.tags(task.tags, limits)?,
            trace: encoded(task.parent_trace_context),
        },
        Kind::CreateTimer(timer) => {
            let fire_at = timer
                .fire_at
                .ok_or_else(|| TIMER_AT.reject(&NO_FIRE_AT, ""))?;
            Action::CreateTimer {
                fire_at: TIMER_AT.timestamp(fire_at)?,
            }
        }
        Kind::CreateSubOrchestration(child) => Action::CreateChild {
            instance: child.instance_id,
            name: CHILD_NAME.name_if_any(child.name, limits)?,
            version: CHILD_VERSION.version(child.version, limits)?,
            input: CHILD_INPUT.payload(child.input, limits)?,
            tags: CHILD_TAGS.tags(child.tags, limits)?,
            trace: encoded(child.parent_trace_context),
        },
        Kind::SendEvent(event) => {
            let instance = event.instance.unwrap_or_default().instance_id;
            if instance.starts_with('@') {
                return Err(SEND_TARGET.reject(&EVENT_TO_ENTITY, format_args!("'{instance}'")));
            }
            let data = SEND_DATA.payload(event.data, limits)?;
            Action::SendEvent {
                instance,
                name: SEND_NAME.name_if_any(event.name, limits)?,
                data,
            }
        }
        Kind::TerminateOrchestration(terminate) => Action::Terminate {
            instance: terminate.instance_id,
            reason: END_REASON.payload(terminate.reason, limits)?,
            recurse: terminate.recurse,
        },
        Kind::CompleteOrchestration(complete) => completion(complete, now, limits)?,
        Kind::SendEntityMessage(message) => entities::entity_message(message, limits)?,
        Kind::RewindOrchestration(_) => return Err(REWIND_ACTION.reject(&ACTION_UNAVAILABLE, "")),
    })
}

fn completion(
    complete: CompleteOrchestrationAction,
    now: Timestamp,
    limits: &Limits,
) -> Result<Action, RuleViolation> {
    let number = complete.orchestration_status;
    let result = END_RESULT.payload(complete.result, limits)?;
    if number == OrchestrationStatus::ContinuedAsNew as i32 {
        let carryover = complete.carryover_events.into_iter();
        return Ok(Action::ContinueAsNew {
            input: result,
            version: END_VERSION.version(complete.new_version, limits)?,
            carryover: carryover
                .filter_map(|event| carried_over(event, now))
                .collect(),
        });
    }
    match Status::from_wire(number) {
        Some(status) if status.is_terminal() => Ok(Action::Complete {
            status,
            result,
            failure: complete.failure_details.map(encoded_failure),
        }),
        Some(_) | None => Err(END_STATUS.reject(&NO_END, number)),
    }
}

/// Converts an event for the next generation. Returns `None` if its type is unknown to this server, because no worker
/// could read it.
fn carried_over(mut event: HistoryEvent, now: Timestamp) -> Option<bytes::Bytes> {
    event.event_type.as_ref()?;
    event.event_id = INBOUND;
    event
        .timestamp
        .get_or_insert_with(|| crate::to_proto::timestamp(now));
    Some(event.encode_to_vec().into())
}

#[cfg(test)]
mod tests;
