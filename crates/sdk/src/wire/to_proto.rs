//! Writes the messages that a worker sends.

use std::time::SystemTime;

use longhaul_contract::sidecar::history_event::EventType;
use longhaul_contract::sidecar::operation_action::OperationActionType;
use longhaul_contract::sidecar::operation_result::ResultType;
use longhaul_contract::sidecar::orchestrator_action::OrchestratorActionType as ActionType;
use longhaul_contract::sidecar::send_entity_message_action::EntityMessageType;
use longhaul_contract::sidecar::{self as proto, OrchestrationStatus};

use super::{DATA, RUST_TYPE, tags};
use crate::Failure;
use crate::entity::EntityEffect;
use crate::history::{Action, Decision, Ending, ExternalEvent, Outcome};

/// The id of an event that no action has caused.
pub(crate) const NO_ACTION: i32 = -1;

/// The execution whose decisions are sent.
pub(crate) struct Sender {
    pub(crate) instance: String,
    pub(crate) execution: Option<String>,
    /// The trace with which it was started. Activities and sub-orchestrations continue it.
    pub(crate) trace: Option<proto::TraceContext>,
}

impl Sender {
    pub(crate) fn response(self, decision: Decision) -> proto::OrchestratorResponse {
        let actions = decision
            .actions
            .into_iter()
            .map(|(id, it)| (id, self.action(it)));
        let actions = actions.chain(decision.ending.map(|(id, it)| (id, ending(it))));
        let actions = actions.map(|(id, it)| proto::OrchestratorAction {
            id,
            orchestrator_action_type: Some(it),
        });
        proto::OrchestratorResponse {
            actions: actions.collect(),
            custom_status: decision.status,
            instance_id: self.instance,
            ..Default::default()
        }
    }

    fn action(&self, action: Action) -> ActionType {
        let to_entity = |message| {
            ActionType::SendEntityMessage(proto::SendEntityMessageAction {
                entity_message_type: Some(message),
            })
        };
        match action {
            Action::Activity(call) => ActionType::ScheduleTask(proto::ScheduleTaskAction {
                name: call.name.into_owned(),
                version: call.version,
                input: call.input,
                parent_trace_context: self.trace.clone(),
                tags: tags::of(call.marks),
            }),
            Action::Child { instance, call } => {
                ActionType::CreateSubOrchestration(proto::CreateSubOrchestrationAction {
                    instance_id: instance,
                    name: call.name.into_owned(),
                    version: call.version,
                    input: call.input,
                    parent_trace_context: self.trace.clone(),
                    ..Default::default()
                })
            }
            Action::Timer(at) => ActionType::CreateTimer(proto::CreateTimerAction {
                fire_at: Some(at.into()),
            }),
            Action::Raise { instance, event } => ActionType::SendEvent(proto::SendEventAction {
                instance: Some(proto::OrchestrationInstance {
                    instance_id: instance,
                    execution_id: None,
                }),
                name: event.name,
                data: event.data,
            }),
            Action::Call { request, message } => to_entity(
                EntityMessageType::EntityOperationCalled(proto::EntityOperationCalledEvent {
                    request_id: request,
                    operation: message.operation.into_owned(),
                    scheduled_time: None,
                    input: message.input,
                    parent_instance_id: Some(self.instance.clone()),
                    parent_execution_id: self.execution.clone(),
                    target_instance_id: Some(message.entity),
                }),
            ),
            Action::Signal { request, message } => to_entity(
                EntityMessageType::EntityOperationSignaled(proto::EntityOperationSignaledEvent {
                    request_id: request,
                    operation: message.operation.into_owned(),
                    scheduled_time: message.at.map(Into::into),
                    input: message.input,
                    target_instance_id: Some(message.entity),
                }),
            ),
            Action::Lock { section, entities } => to_entity(
                EntityMessageType::EntityLockRequested(proto::EntityLockRequestedEvent {
                    critical_section_id: section,
                    lock_set: entities,
                    position: 0,
                    parent_instance_id: Some(self.instance.clone()),
                }),
            ),
            Action::Unlock { section, entity } => to_entity(EntityMessageType::EntityUnlockSent(
                proto::EntityUnlockSentEvent {
                    critical_section_id: section,
                    parent_instance_id: Some(self.instance.clone()),
                    target_instance_id: Some(entity),
                },
            )),
        }
    }
}

fn ending(ending: Ending) -> ActionType {
    let with = |status: OrchestrationStatus, result| proto::CompleteOrchestrationAction {
        orchestration_status: status.into(),
        result,
        ..Default::default()
    };
    ActionType::CompleteOrchestration(match ending {
        Ending::Returned(Ok(output)) => with(OrchestrationStatus::Completed, output),
        Ending::Returned(Err(failed)) => proto::CompleteOrchestrationAction {
            failure_details: Some(failure(failed)),
            ..with(OrchestrationStatus::Failed, None)
        },
        Ending::Terminated(output) => with(OrchestrationStatus::Terminated, output),
        Ending::ContinuedAsNew {
            input,
            version,
            carried,
        } => proto::CompleteOrchestrationAction {
            new_version: version,
            carryover_events: carried.into_iter().map(raised).collect(),
            ..with(OrchestrationStatus::ContinuedAsNew, input)
        },
    })
}

fn raised(event: ExternalEvent) -> proto::HistoryEvent {
    proto::HistoryEvent {
        event_id: NO_ACTION,
        timestamp: Some(SystemTime::now().into()),
        event_type: Some(EventType::EventRaised(proto::EventRaisedEvent {
            name: event.name,
            input: event.data,
        })),
    }
}

pub(crate) fn failure(failed: Failure) -> proto::TaskFailureDetails {
    let properties = [(RUST_TYPE, failed.rust_type), (DATA, failed.data)].into_iter();
    let properties =
        properties.filter_map(|(name, text)| Some((name.to_owned(), String::from(text?).into())));
    proto::TaskFailureDetails {
        properties: properties.collect(),
        error_type: failed.kind,
        error_message: failed.message,
        inner_failure: failed.cause.map(|it| Box::new(failure(*it))),
        is_non_retriable: failed.non_retriable,
        ..Default::default()
    }
}

pub(crate) fn operation_result(outcome: Outcome) -> proto::OperationResult {
    let result = match outcome {
        Ok(result) => ResultType::Success(proto::OperationResultSuccess {
            result,
            ..Default::default()
        }),
        Err(failed) => ResultType::Failure(proto::OperationResultFailure {
            failure_details: Some(failure(failed)),
            ..Default::default()
        }),
    };
    proto::OperationResult {
        result_type: Some(result),
    }
}

pub(crate) fn operation_action((id, effect): (i32, EntityEffect)) -> proto::OperationAction {
    let action = match effect {
        EntityEffect::Signal(message) => OperationActionType::SendSignal(proto::SendSignalAction {
            instance_id: message.entity,
            name: message.operation.into_owned(),
            input: message.input,
            scheduled_time: message.at.map(Into::into),
            ..Default::default()
        }),
        EntityEffect::Start { instance, call } => {
            OperationActionType::StartNewOrchestration(proto::StartNewOrchestrationAction {
                instance_id: instance,
                name: call.name.into_owned(),
                version: call.version,
                input: call.input,
                ..Default::default()
            })
        }
    };
    proto::OperationAction {
        id,
        operation_action_type: Some(action),
    }
}
