//! Turns each action of an orchestrator into an event of its history and a task, timer or message for the server.
//!
//! | action | history | server |
//! |---|---|---|
//! | schedule an activity | `TaskScheduled` | the same event, as a task |
//! | create a timer | `TimerCreated` | `TimerFired`, to be delivered when it is due |
//! | create a child | `SubOrchestrationInstanceCreated` | `ExecutionStarted`, to the child |
//! | send an event | `EventSent` | `EventRaised`, to the other instance |
//! | terminate another instance | – | `ExecutionTerminated`, to it |
//! | signal, call, lock or unlock an entity | the event | the event, to the entity |
//! | complete | `ExecutionCompleted` | the outcome, to the parent if there is one |

use longhaul_contract::{
    backend::v1::OrchestratorMessage,
    sidecar::{
        CompleteOrchestrationAction, CreateSubOrchestrationAction, EventRaisedEvent,
        EventSentEvent, ExecutionCompletedEvent, ExecutionStartedEvent, ExecutionTerminatedEvent,
        HistoryEvent, OrchestrationInstance, OrchestrationStatus, OrchestratorAction,
        ParentInstanceInfo, SubOrchestrationInstanceCompletedEvent,
        SubOrchestrationInstanceCreatedEvent, SubOrchestrationInstanceFailedEvent,
        TaskScheduledEvent, TimerCreatedEvent, TimerFiredEvent, history_event::EventType,
        orchestrator_action::OrchestratorActionType, send_entity_message_action::EntityMessageType,
    },
};
use prost_types::Timestamp;

use crate::{request_id::request_id, worker::actions};

/// The tasks, timers and messages that an episode sends to the server besides the history.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Outgoing {
    pub(super) tasks: Vec<HistoryEvent>,
    pub(super) timers: Vec<HistoryEvent>,
    pub(super) messages: Vec<OrchestratorMessage>,
}

/// The execution whose actions are carried out, and the time of the episode.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Decider {
    pub(super) instance_id: String,
    /// The event that started the current execution.
    pub(super) started: ExecutionStartedEvent,
    /// The time of the episode.
    pub(super) now: Timestamp,
}

impl Decider {
    /// Returns the event that the action adds to the history, if any, and adds the tasks, timers and messages to
    /// `outgoing`.
    pub(super) fn carry_out(
        &self,
        action: OrchestratorAction,
        outgoing: &mut Outgoing,
    ) -> Option<HistoryEvent> {
        let id = action.id;
        let event = match action.orchestrator_action_type? {
            OrchestratorActionType::ScheduleTask(task) => {
                let event = self.event(
                    id,
                    EventType::TaskScheduled(TaskScheduledEvent {
                        name: task.name,
                        version: task.version,
                        input: task.input,
                        parent_trace_context: task.parent_trace_context,
                        tags: task.tags,
                    }),
                );
                outgoing.tasks.push(event.clone());
                return Some(event);
            }
            OrchestratorActionType::CreateTimer(timer) => {
                let fire_at = timer.fire_at;
                let fired = EventType::TimerFired(TimerFiredEvent {
                    fire_at,
                    timer_id: id,
                });
                outgoing.timers.push(self.event(-1, fired));
                EventType::TimerCreated(TimerCreatedEvent { fire_at })
            }
            OrchestratorActionType::CreateSubOrchestration(child) => {
                self.create_child(id, child, outgoing)
            }
            OrchestratorActionType::SendEvent(sent) => {
                let instance_id = sent.instance.unwrap_or_default().instance_id;
                let raised = EventType::EventRaised(EventRaisedEvent {
                    name: sent.name.clone(),
                    input: sent.data.clone(),
                });
                self.send(outgoing, to(&instance_id), raised);
                EventType::EventSent(EventSentEvent {
                    instance_id,
                    name: sent.name,
                    input: sent.data,
                })
            }
            OrchestratorActionType::TerminateOrchestration(other) => {
                let terminated = EventType::ExecutionTerminated(ExecutionTerminatedEvent {
                    input: other.reason,
                    recurse: other.recurse,
                });
                self.send(outgoing, to(&other.instance_id), terminated);
                return None;
            }
            OrchestratorActionType::SendEntityMessage(message) => {
                let (entity_id, event) = self.address(message.entity_message_type?)?;
                self.send(outgoing, to(&entity_id), event.clone());
                event
            }
            OrchestratorActionType::CompleteOrchestration(complete) => {
                self.complete(complete, outgoing)
            }
            // Only the server rewinds an instance. An orchestrator hosted here never returns this action.
            OrchestratorActionType::RewindOrchestration(_) => return None,
        };
        Some(self.event(id, event))
    }

    /// Returns the first messages of the next execution: its start, and the events carried over from this execution.
    pub(super) fn next_execution(&self, end: CompleteOrchestrationAction) -> Vec<HistoryEvent> {
        let instance = OrchestrationInstance {
            instance_id: self.instance_id.clone(),
            execution_id: Some(execution_id(&format!("after {}", self.execution_id()), 0)),
        };
        let started = ExecutionStartedEvent {
            input: end.result,
            version: end.new_version.or(self.started.version.clone()),
            orchestration_instance: Some(instance),
            scheduled_start_timestamp: None,
            ..self.started.clone()
        };
        let carried = end.carryover_events.into_iter().map(|event| HistoryEvent {
            event_id: -1,
            timestamp: event.timestamp.or(Some(self.now)),
            ..event
        });
        let started = self.event(-1, EventType::ExecutionStarted(started));
        std::iter::once(started).chain(carried).collect()
    }

    /// Returns an event with the time of this episode.
    pub(super) fn event(&self, event_id: i32, event: EventType) -> HistoryEvent {
        HistoryEvent {
            event_id,
            timestamp: Some(self.now),
            event_type: Some(event),
        }
    }

    fn execution_id(&self) -> &str {
        let instance = self.started.orchestration_instance.as_ref();
        instance
            .and_then(|instance| instance.execution_id.as_deref())
            .unwrap_or_default()
    }

    fn create_child(
        &self,
        id: i32,
        child: CreateSubOrchestrationAction,
        outgoing: &mut Outgoing,
    ) -> EventType {
        let instance_id = match child.instance_id.is_empty() {
            true => format!("{}:{id:04x}", self.execution_id()),
            false => child.instance_id,
        };
        let mut tags = self.started.tags.clone();
        tags.extend(child.tags);
        let parent = ParentInstanceInfo {
            task_scheduled_id: id,
            name: Some(self.started.name.clone()),
            version: self.started.version.clone(),
            orchestration_instance: Some(OrchestrationInstance {
                instance_id: self.instance_id.clone(),
                execution_id: Some(self.execution_id().to_owned()),
            }),
        };
        let instance = OrchestrationInstance {
            instance_id: instance_id.clone(),
            execution_id: Some(execution_id(
                &format!("child of {}", self.execution_id()),
                id.unsigned_abs(),
            )),
        };
        let started = EventType::ExecutionStarted(ExecutionStartedEvent {
            name: child.name.clone(),
            version: child.version.clone(),
            input: child.input.clone(),
            orchestration_instance: Some(instance.clone()),
            parent_instance: Some(parent),
            parent_trace_context: child.parent_trace_context.clone(),
            tags: tags.clone(),
            ..ExecutionStartedEvent::default()
        });
        self.send(outgoing, instance, started);
        EventType::SubOrchestrationInstanceCreated(SubOrchestrationInstanceCreatedEvent {
            instance_id,
            name: child.name,
            version: child.version,
            input: child.input,
            parent_trace_context: child.parent_trace_context,
            tags,
        })
    }

    /// Adds the sender to a message for an entity. Returns the entity's id and the message as an event.
    fn address(&self, message: EntityMessageType) -> Option<(String, EventType)> {
        let sender = || Some(self.instance_id.clone());
        Some(match message {
            EntityMessageType::EntityOperationSignaled(signal) => (
                signal.target_instance_id.clone()?,
                EventType::EntityOperationSignaled(signal),
            ),
            EntityMessageType::EntityOperationCalled(mut call) => {
                call.parent_instance_id = sender();
                call.parent_execution_id = Some(self.execution_id().to_owned());
                (
                    call.target_instance_id.clone()?,
                    EventType::EntityOperationCalled(call),
                )
            }
            EntityMessageType::EntityLockRequested(mut lock) => {
                lock.parent_instance_id = sender();
                (
                    lock.lock_set.first()?.clone(),
                    EventType::EntityLockRequested(lock),
                )
            }
            EntityMessageType::EntityUnlockSent(mut unlock) => {
                unlock.parent_instance_id = sender();
                (
                    unlock.target_instance_id.clone()?,
                    EventType::EntityUnlockSent(unlock),
                )
            }
        })
    }

    /// Returns the event that ends the execution, and sends the outcome to the parent if there is one. The server
    /// notifies the parent only when it ends an instance by force.
    fn complete(
        &self,
        complete: CompleteOrchestrationAction,
        outgoing: &mut Outgoing,
    ) -> EventType {
        let status = complete.orchestration_status();
        let parent = self.started.parent_instance.as_ref();
        if let Some(parent) = parent
            && let Some(instance) = &parent.orchestration_instance
        {
            let task_scheduled_id = parent.task_scheduled_id;
            let outcome = match status {
                OrchestrationStatus::Completed => EventType::SubOrchestrationInstanceCompleted(
                    SubOrchestrationInstanceCompletedEvent {
                        task_scheduled_id,
                        result: complete.result.clone(),
                    },
                ),
                _ => {
                    let failure = complete.failure_details.clone().unwrap_or_else(|| {
                        let said = complete.result.clone().unwrap_or_default();
                        actions::failure(status.as_str_name(), said)
                    });
                    EventType::SubOrchestrationInstanceFailed(SubOrchestrationInstanceFailedEvent {
                        task_scheduled_id,
                        failure_details: Some(failure),
                    })
                }
            };
            self.send(outgoing, instance.clone(), outcome);
        }
        EventType::ExecutionCompleted(ExecutionCompletedEvent {
            orchestration_status: complete.orchestration_status,
            result: complete.result,
            failure_details: complete.failure_details,
        })
    }

    fn send(&self, outgoing: &mut Outgoing, instance: OrchestrationInstance, event: EventType) {
        outgoing.messages.push(OrchestratorMessage {
            instance: Some(instance),
            event: Some(self.event(-1, event)),
        });
    }
}

/// Addresses the instance's current execution.
fn to(instance_id: &str) -> OrchestrationInstance {
    OrchestrationInstance {
        instance_id: instance_id.to_owned(),
        execution_id: None,
    }
}

/// Returns the id for a new execution. It is the same when the episode runs again, and unique among executions.
fn execution_id(maker: &str, nth: u32) -> String {
    request_id(maker, u64::from(nth)).replace('-', "")
}

#[cfg(test)]
mod tests;
