//! Checks that histories consist of whole turns, each applied once, and that the time of turns never goes back.
//!
//! A turn is `OrchestratorStarted`, at least one event that had arrived, and then the orchestration's decisions.

use longhaul_proto::sidecar::{HistoryEvent, history_event::EventType};

use crate::record::Record;

/// The id of all events but decisions, in the history that workers read.
const ARRIVAL_ID: i32 = -1;

/// The role of an event in its turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Beginning,
    Start,
    Arrival,
    Decision,
    End,
}

impl Role {
    fn of(event: &HistoryEvent) -> Self {
        match event.event_type {
            Some(EventType::OrchestratorStarted(_)) => Self::Beginning,
            Some(EventType::ExecutionStarted(_)) => Self::Start,
            Some(EventType::ExecutionCompleted(_)) => Self::End,
            Some(
                EventType::TaskScheduled(_)
                | EventType::TimerCreated(_)
                | EventType::SubOrchestrationInstanceCreated(_)
                | EventType::EventSent(_)
                | EventType::EntityOperationCalled(_)
                | EventType::EntityLockRequested(_)
                | EventType::EntityUnlockSent(_),
            ) => Self::Decision,
            _ => Self::Arrival,
        }
    }

    fn may_follow(self, before: Self) -> bool {
        match before {
            Self::Beginning => matches!(self, Self::Start | Self::Arrival),
            Self::Start | Self::Arrival => true,
            Self::Decision => !matches!(self, Self::Start | Self::Arrival),
            Self::End => false,
        }
    }
}

pub(super) fn malformed(record: &Record) -> Vec<String> {
    if record.has_computed_turns {
        return Vec::new();
    }
    let completed = record.everything().filter(|it| it.is_completed());
    completed
        .filter_map(|instance| {
            let defect = defect(&instance.history)?;
            let events = instance.history.iter();
            let events: Vec<_> = events.map(|it| (Role::of(it), it.event_id)).collect();
            Some(format!("{}: {defect} in {events:?}", instance.id))
        })
        .collect()
}

fn defect(history: &[HistoryEvent]) -> Option<String> {
    let roles: Vec<Role> = history.iter().map(Role::of).collect();
    if !roles.starts_with(&[Role::Beginning, Role::Start]) {
        return Some("the first turn lacks the start".to_owned());
    }
    if let Some(nth) = roles.windows(2).position(|it| !it[1].may_follow(it[0])) {
        return Some(format!("event {} is out of place", nth + 1));
    }
    let mut last_decision = -1;
    for (nth, (event, role)) in history.iter().zip(roles).enumerate() {
        let id = event.event_id;
        let is_right = match role {
            Role::Beginning | Role::Start | Role::Arrival => id == ARRIVAL_ID,
            Role::Decision | Role::End => id > std::mem::replace(&mut last_decision, id),
        };
        if !is_right {
            return Some(format!("event {nth} has a wrong id"));
        }
    }
    None
}

/// A turn's time is the orchestration's clock, so it must also have reached the time of each timer that fires in it.
pub(super) fn wrong_times(record: &Record) -> Vec<String> {
    let moment = |at: Option<prost_types::Timestamp>| at.map(|at| (at.seconds, at.nanos));
    let mut violations = Vec::new();
    for instance in record.everything() {
        let mut now = None;
        for (nth, event) in instance.history.iter().enumerate() {
            let earliest = match &event.event_type {
                Some(EventType::OrchestratorStarted(_)) => {
                    std::mem::replace(&mut now, moment(event.timestamp))
                }
                Some(EventType::TimerFired(fired)) => moment(fired.fire_at),
                _ => continue,
            };
            if now < earliest {
                violations.push(format!(
                    "{}: the turn of event {nth} is at {now:?}, before {earliest:?}",
                    instance.id
                ));
            }
        }
    }
    violations
}
