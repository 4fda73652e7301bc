//! Runs one episode: passes messages to the orchestrator until it waits or ends, and returns the new history and the
//! tasks, timers and messages to send.
//!
//! Continue-as-new does not end an episode. The next execution starts at once and replaces the history, so only the
//! history of the last execution is sent. The server tells from its execution id that it is a new one.

use longhaul_contract::sidecar::{
    CompleteOrchestrationAction, ExecutionStartedEvent, HistoryEvent, OrchestrationStatus,
    OrchestratorAction, OrchestratorCompletedEvent, OrchestratorStartedEvent,
    history_event::EventType, orchestrator_action::OrchestratorActionType,
};
use prost_types::Timestamp;

use super::{
    decisions::{Decider, Outgoing},
    event_at,
};
use crate::worker::{
    Registry, Turn,
    orchestrator::{custom_status, decide},
};

/// An orchestrator that continues as new this often in one episode without waiting is taken for an endless loop.
const EXECUTIONS_MAX: u32 = 10_000;

/// The outcome of an episode.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Episode {
    /// All events of the current execution.
    pub(super) history: Vec<HistoryEvent>,
    /// The number of events in `history` that the server already has; 0 after continue-as-new.
    pub(super) committed: usize,
    pub(super) outgoing: Outgoing,
    pub(super) status: OrchestrationStatus,
    pub(super) custom_status: Option<String>,
}

/// Why an episode has no outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Rejected {
    /// No orchestrator is registered under the name of the orchestration.
    #[error("the orchestrator is not registered at this worker")]
    UnknownOrchestrator,
    /// The orchestrator never waits, so the episode would not end.
    #[error("the orchestrator continued as new {EXECUTIONS_MAX} times without waiting")]
    Endless,
}

/// Runs `messages` through the orchestrator of the instance whose committed history is `history`.
///
/// The episode's time is the latest of `now`, the time of the previous episode and the due times of the timers that
/// fired, so time never goes back. Messages for an instance that was never started are dropped.
pub(super) fn run(
    registry: &Registry,
    instance_id: &str,
    history: Vec<HistoryEvent>,
    mut messages: Vec<HistoryEvent>,
    now: Timestamp,
) -> Result<Episode, Rejected> {
    // `ExecutionRewound` reports a change that the server has made to the history, which already contains the event.
    messages.retain(|message| !matches!(message.event_type, Some(EventType::ExecutionRewound(_))));
    let now = latest(&history, &messages, now);
    let mut episode = Episode {
        committed: history.len(),
        history,
        outgoing: Outgoing::default(),
        status: OrchestrationStatus::Pending,
        custom_status: None,
    };
    for _ in 0..EXECUTIONS_MAX {
        match episode.advance(registry, instance_id, messages, now)? {
            None => return Ok(episode),
            Some(first_messages) => {
                messages = first_messages;
                episode.history.clear();
                episode.committed = 0;
            }
        }
    }
    Err(Rejected::Endless)
}

impl Episode {
    /// Runs the orchestrator of one execution over its messages. If it continues as new, returns the first messages of
    /// the next execution.
    fn advance(
        &mut self,
        registry: &Registry,
        instance_id: &str,
        messages: Vec<HistoryEvent>,
        now: Timestamp,
    ) -> Result<Option<Vec<HistoryEvent>>, Rejected> {
        let past = self.history.len();
        let opened = EventType::OrchestratorStarted(OrchestratorStartedEvent {});
        self.history.push(event_at(now, opened));
        let Some(started) = started(self.history.iter().chain(&messages)) else {
            return Ok(None);
        };
        let decider = Decider {
            instance_id: instance_id.to_owned(),
            started: started.clone(),
            now,
        };
        self.history.extend(messages);

        let orchestrator = registry
            .find_orchestrator(&decider.started.name)
            .ok_or(Rejected::UnknownOrchestrator)?;
        let turn = Turn {
            instance_id,
            past: &self.history[..past],
            new: &self.history[past..],
        };
        self.status = match turn.is_suspended() {
            true => OrchestrationStatus::Suspended,
            false => OrchestrationStatus::Running,
        };
        self.custom_status = custom_status(orchestrator, &turn);
        let (ends, others): (Vec<_>, Vec<_>) = decide(orchestrator, &turn)
            .into_iter()
            .partition(|action| end_of(action).is_some());
        for action in others {
            let event = decider.carry_out(action, &mut self.outgoing);
            self.history.extend(event);
        }
        if let Some(action) = ends.into_iter().next() {
            let end = end_of(&action).expect("`ends` holds only completions");
            if end.orchestration_status() == OrchestrationStatus::ContinuedAsNew {
                return Ok(Some(decider.next_execution(end.clone())));
            }
            self.status = end.orchestration_status();
            let event = decider.carry_out(action, &mut self.outgoing);
            self.history.extend(event);
        }
        let closed = EventType::OrchestratorCompleted(OrchestratorCompletedEvent {});
        self.history.push(event_at(now, closed));
        Ok(None)
    }
}

fn end_of(action: &OrchestratorAction) -> Option<&CompleteOrchestrationAction> {
    match action.orchestrator_action_type.as_ref()? {
        OrchestratorActionType::CompleteOrchestration(complete) => Some(complete),
        _ => None,
    }
}

fn started<'a>(
    mut events: impl Iterator<Item = &'a HistoryEvent>,
) -> Option<&'a ExecutionStartedEvent> {
    events.find_map(|event| match &event.event_type {
        Some(EventType::ExecutionStarted(started)) => Some(started),
        _ => None,
    })
}

fn latest(history: &[HistoryEvent], messages: &[HistoryEvent], now: Timestamp) -> Timestamp {
    let last = history
        .iter()
        .rev()
        .find(|event| matches!(event.event_type, Some(EventType::OrchestratorStarted(_))))
        .and_then(|event| event.timestamp);
    let due = messages.iter().filter_map(|event| match &event.event_type {
        Some(EventType::TimerFired(fired)) => fired.fire_at,
        _ => None,
    });
    due.chain(last)
        .chain([now])
        .max_by_key(|time| (time.seconds, time.nanos))
        .unwrap_or(now)
}

#[cfg(test)]
mod tests;
