//! Turns of orchestrations: completed whole or in parts, for all new events or for the first ones.

use std::time::Duration;

use longhaul_dispatch::WorkKind;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType as Action;
use longhaul_proto::sidecar::send_entity_message_action::EntityMessageType as ToEntity;
use longhaul_proto::sidecar::{
    OrchestrationTraceContext, OrchestratorAction, OrchestratorResponse, SendEntityMessageAction,
};

use super::deliveries::{Item, Turn};
use super::handler::{Call, Handler, Manner};
use crate::plan::{Plan, Quirk};
use crate::sabotage::Sabotage;
use crate::trace_event::{TraceEvent, WorkerMishap};

/// Long enough for a client to suspend and resume an instance.
const SUSPENDED_TURN: Duration = Duration::from_millis(1_500);

/// Returns how long a turn runs, beside the time that every item takes.
pub(super) fn duration(item: &Item, plan: &Plan) -> Duration {
    if item.is_first_turn() && plan.quirks.get(&item.instance) == Some(&Quirk::Suspended) {
        SUSPENDED_TURN
    } else {
        Duration::ZERO
    }
}

impl Handler {
    pub(super) async fn orchestrate(&mut self, turn: &Turn, manner: Manner) {
        if manner == Manner::Fails {
            self.world
                .note(TraceEvent::WorkerMishap(WorkerMishap::Abandoned));
            let response = OrchestratorResponse {
                requires_history: true,
                ..self.response(vec![])
            };
            return self.call(Call::Turn(response)).await;
        }
        // A worker may respond to only some of the new events, beginning with the first.
        let all = turn.new.len();
        let seen = if self.rng.percent(self.world.plan().trouble) && all > 1 {
            usize::try_from(self.rng.between(1, all as u64 - 1)).expect("few")
        } else {
            all
        };
        let Some(mut response) = self.run_orchestrator(turn, seen) else {
            return;
        };
        if seen < all {
            response.num_events_processed = Some(i32::try_from(seen).expect("few"));
        }
        match self.world.sabotage() {
            Sabotage::LooseLock => loosen(&mut response.actions),
            Sabotage::EarlyActivity => self.run_early(&response.actions),
            Sabotage::AnyToken => response.completion_token = self.latest_token(),
            _ => {}
        }
        let calls = if manner == Manner::InParts && response.actions.len() > 1 {
            in_two_parts(response)
        } else {
            vec![Call::Turn(response)]
        };
        self.complete(&calls, manner).await;
    }

    /// Runs the orchestrator over the first `seen` new events, and records its completion.
    pub(super) fn run_orchestrator(
        &self,
        turn: &Turn,
        seen: usize,
    ) -> Option<OrchestratorResponse> {
        let actions = turn
            .actions(seen)
            .map_err(|problem| self.world.broken("histories replay", problem))
            .ok()?;
        self.note(turn_done(&self.delivery.item, &actions));
        Some(self.response(actions))
    }

    /// Returns a response whose span names the delivery.
    fn response(&self, actions: Vec<OrchestratorAction>) -> OrchestratorResponse {
        OrchestratorResponse {
            instance_id: self.delivery.item.instance.clone(),
            actions,
            completion_token: self.delivery.token.clone(),
            orchestration_trace_context: Some(OrchestrationTraceContext {
                span_id: Some(format!("#{}", self.delivery.number)),
                span_start_time: None,
            }),
            ..Default::default()
        }
    }

    /// Returns the token of the instance's latest turn.
    pub(super) fn latest_token(&self) -> String {
        let (deliveries, instance) = (self.world.deliveries(), &self.delivery.item.instance);
        let latest = deliveries.latest(instance, |it| it.item.kind() == WorkKind::Orchestration);
        latest.expect("this one at least").token.clone()
    }

    /// Begins the activities that a completion schedules, before it is committed.
    fn run_early(&self, actions: &[OrchestratorAction]) {
        for action in actions {
            if let Some(Action::ScheduleTask(task)) = &action.orchestrator_action_type {
                self.note(TraceEvent::ActivityOut {
                    late: false,
                    delivery: self.delivery.number,
                    instance: self.delivery.item.instance.clone(),
                    execution: self.delivery.item.execution.clone(),
                    task: action.id,
                    input: task.input.clone().unwrap_or_default(),
                });
            }
        }
    }
}

#[expect(
    deprecated,
    reason = "the .NET and Java SDKs still send completions in parts"
)]
fn in_two_parts(mut last: OrchestratorResponse) -> Vec<Call> {
    let half = last.actions.len() / 2;
    let first = OrchestratorResponse {
        actions: last.actions.drain(..half).collect(),
        is_partial: true,
        chunk_index: Some(0),
        ..last.clone()
    };
    last.chunk_index = Some(1);
    vec![Call::Turn(first), Call::Turn(last)]
}

/// Returns the event of a turn's completion, which the invariant of critical sections needs.
pub(super) fn turn_done(item: &Item, actions: &[OrchestratorAction]) -> TraceEvent {
    let (mut locks, mut unlocks) = (vec![], vec![]);
    let mut ends = false;
    for action in actions {
        match &action.orchestrator_action_type {
            Some(Action::SendEntityMessage(message)) => match &message.entity_message_type {
                Some(ToEntity::EntityLockRequested(lock)) => {
                    locks.push((lock.critical_section_id.clone(), lock.lock_set.clone()));
                }
                Some(ToEntity::EntityUnlockSent(unlock)) => {
                    unlocks.extend(unlock.target_instance_id.clone());
                }
                _ => {}
            },
            Some(Action::CompleteOrchestration(_)) => ends = true,
            _ => {}
        }
    }
    TraceEvent::TurnDone {
        instance: item.instance.clone(),
        execution: item.execution.clone(),
        locks,
        unlocks,
        ends,
    }
}

/// Removes all but the first entity from the lock set of each critical section.
fn loosen(actions: &mut [OrchestratorAction]) {
    for action in actions {
        if let Some(Action::SendEntityMessage(SendEntityMessageAction {
            entity_message_type: Some(ToEntity::EntityLockRequested(lock)),
        })) = &mut action.orchestrator_action_type
        {
            lock.lock_set.truncate(1);
        }
    }
}
