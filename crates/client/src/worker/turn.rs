//! One turn of an orchestration: the committed and the new events of an execution.

use longhaul_contract::sidecar::{ExecutionStartedEvent, HistoryEvent, history_event::EventType};
use prost_types::Timestamp;

/// The input of an orchestrator's decision: the execution's events so far.
#[derive(Debug, Clone, Copy)]
pub struct Turn<'a> {
    /// The instance's id.
    pub instance_id: &'a str,
    /// Events of committed turns.
    pub past: &'a [HistoryEvent],
    /// Events that have arrived since the last committed turn.
    pub new: &'a [HistoryEvent],
}

impl<'a> Turn<'a> {
    /// Returns every event of this execution, in order.
    pub fn events(&self) -> impl Iterator<Item = &'a EventType> + use<'a> {
        self.past
            .iter()
            .chain(self.new)
            .filter_map(|event| event.event_type.as_ref())
    }

    /// Returns the event that started this execution. It is absent only if the history is incomplete.
    pub fn started(&self) -> Option<&'a ExecutionStartedEvent> {
        self.events().find_map(|event| match event {
            EventType::ExecutionStarted(started) => Some(started),
            _ => None,
        })
    }

    /// Returns the input of this execution.
    pub fn input(&self) -> Option<&'a str> {
        self.started()?.input.as_deref()
    }

    /// Returns the orchestration's time: the time at which the current turn started. It is part of the turn's events,
    /// so it is the same when the turn is delivered again.
    pub fn now(&self) -> Option<Timestamp> {
        self.new
            .iter()
            .chain(self.past.iter().rev())
            .find_map(|event| match event.event_type {
                Some(EventType::OrchestratorStarted(_)) => event.timestamp,
                _ => None,
            })
    }

    /// Returns whether the instance is suspended, so that it must decide nothing until it is resumed.
    pub fn is_suspended(&self) -> bool {
        self.events().fold(false, |suspended, event| match event {
            EventType::ExecutionSuspended(_) => true,
            EventType::ExecutionResumed(_) => false,
            _ => suspended,
        })
    }

    /// Returns the requested output if termination was requested.
    pub fn termination(&self) -> Option<Option<&'a str>> {
        self.events().find_map(|event| match event {
            EventType::ExecutionTerminated(terminated) => Some(terminated.input.as_deref()),
            _ => None,
        })
    }
}
