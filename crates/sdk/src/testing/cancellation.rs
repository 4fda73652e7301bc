//! Cancels instances in the hub for tests, by the rules of the server.

use std::collections::BTreeMap;
use std::time::SystemTime;

use super::instance::{ExecutionId, Instance};
use super::scheduler::{Due, Scheduler};
use crate::data::Payload;
use crate::history::{Action, Decision, Ending, ExternalEvent, HistoryEvent};
use crate::{Failure, Fault};

pub(super) struct Cancellation {
    event: ExternalEvent,
    phase: Phase,
}

enum Phase {
    /// The instance waits for a lock, or only for uncancelable activities. Its next wait is canceled.
    Requested,
    /// The instance gets no turn until these calls have ended.
    Stopping(BTreeMap<CallId, Action>),
    /// The instance may be compensating. It keeps running, and gets the event once it has no open call.
    Deferred,
    /// The instance has the event.
    Delivered,
    /// The instance has not reacted to the event, and gets no more turns.
    Ignored,
}

/// The id by which a result refers to its call.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum CallId {
    Action(i32),
    Request(String),
}

/// Returns the call that an event ends.
fn ended_call(event: &HistoryEvent) -> Option<CallId> {
    match event {
        HistoryEvent::Ended { id, .. } => Some(CallId::Action(*id)),
        HistoryEvent::Answered { request, .. } => Some(CallId::Request(request.clone())),
        _ => None,
    }
}

impl Scheduler {
    pub(super) fn cancel(&mut self, execution: &ExecutionId, event: &ExternalEvent) {
        let instance = self.running(execution);
        let Some(instance) = instance.filter(|it| it.cancellation.is_none()) else {
            return;
        };
        let phase = match instance.has_failure() {
            true => Phase::Deferred,
            false => Phase::Requested,
        };
        let event = event.clone();
        instance.cancellation = Some(Cancellation { event, phase });
        self.stop_calls(execution);
        self.schedule(self.now, Due::Turn(execution.clone()));
    }

    /// Sends the event of a deferred cancellation, unless a call is open.
    fn send_deferred(&mut self, execution: &ExecutionId) {
        let Some(instance) = self.running(execution) else {
            return;
        };
        let Some(Cancellation {
            event,
            phase: phase @ Phase::Deferred,
        }) = &mut instance.cancellation
        else {
            return;
        };
        if instance.history.is_empty() || !open_calls(&instance.history).is_empty() {
            return;
        }
        *phase = Phase::Delivered;
        instance
            .inbox
            .insert(0, HistoryEvent::Raised(event.clone()));
        self.schedule(self.now, Due::Turn(execution.clone()));
    }

    /// Applies a requested cancellation to the open calls, unless it has to wait for the next turn.
    pub(super) fn stop_calls(&mut self, execution: &ExecutionId) {
        self.send_deferred(execution);
        let Some(instance) = self.running(execution) else {
            return;
        };
        let Some(Cancellation {
            event,
            phase: phase @ Phase::Requested,
        }) = &mut instance.cancellation
        else {
            return;
        };
        let event = event.clone();
        if instance.history.is_empty() {
            *phase = Phase::Delivered;
            return self.end(
                execution,
                Ending::Returned(Err(Failure::canceled("it never started"))),
            );
        }
        let calls = open_calls(&instance.history);
        let has_lock = calls.values().any(|it| matches!(it, Action::Lock { .. }));
        if has_lock || !calls.is_empty() && calls.values().all(Action::is_uncancelable) {
            return;
        }
        let children = calls.values().filter_map(|action| match action {
            Action::Child { instance, .. } => Some(instance.clone()),
            _ => None,
        });
        let children: Vec<_> = children.collect();
        *phase = Phase::Stopping(calls);
        for child in children {
            self.schedule(
                self.now,
                Due::ForInstance(child, HistoryEvent::Raised(event.clone())),
            );
        }
        self.schedule(self.now, Due::Turn(execution.clone()));
    }
}

fn open_calls(history: &[HistoryEvent]) -> BTreeMap<CallId, Action> {
    let mut calls = BTreeMap::new();
    for event in history {
        if let HistoryEvent::Decided { id, action } = event {
            let id = match (action, action.request()) {
                (_, Some(request)) => CallId::Request(request.to_owned()),
                (Action::Activity(_) | Action::Child { .. }, None) => CallId::Action(*id),
                _ => continue,
            };
            calls.insert(id, action.clone());
        } else if let Some(id) = ended_call(event) {
            calls.remove(&id);
        }
    }
    calls
}

impl Instance {
    /// Returns whether the result of the activity with this id is still wanted.
    pub(super) fn wants(&self, id: i32) -> bool {
        let Some(Phase::Stopping(calls)) = self.cancellation.as_ref().map(|it| &it.phase) else {
            return true;
        };
        calls
            .get(&CallId::Action(id))
            .is_none_or(Action::is_uncancelable)
    }

    /// Runs a turn, unless a cancellation holds it back.
    pub(super) fn turn_unless_held(&mut self, now: SystemTime) -> Result<Option<Decision>, Fault> {
        let is_terminated = |it: &HistoryEvent| matches!(it, HistoryEvent::Terminated(_));
        let Some(cancellation) = &mut self.cancellation else {
            return self.turn(now);
        };
        let calls = match &cancellation.phase {
            _ if self.inbox.iter().any(is_terminated) => {
                self.inbox.retain(is_terminated);
                return self.turn(now);
            }
            Phase::Requested | Phase::Deferred | Phase::Delivered if !self.inbox.is_empty() => {
                return self.turn(now);
            }
            Phase::Stopping(calls) => calls,
            _ => return Ok(None),
        };
        let is_result =
            |it: &HistoryEvent| ended_call(it).is_some_and(|id| calls.contains_key(&id));
        if self.inbox.iter().filter(|it| is_result(it)).count() < calls.len() {
            return Ok(None);
        }
        // The stable sort puts the results directly after the event.
        self.inbox.sort_by_key(|it| !is_result(it));
        for result in &mut self.inbox[..calls.len()] {
            if ended_call(result).is_some_and(|id| !calls[&id].is_uncancelable())
                && let HistoryEvent::Ended { outcome, .. } | HistoryEvent::Answered { outcome, .. } =
                    result
            {
                *outcome = Err(Failure::canceled("the instance was canceled"));
            }
        }
        self.inbox
            .insert(0, HistoryEvent::Raised(cancellation.event.clone()));
        let had_only_waits = calls.is_empty();
        let decision = self.turn(now)?;
        let is_idle = |it: &Decision| it.actions.is_empty() && it.ending.is_none();
        if let Some(cancellation) = &mut self.cancellation {
            cancellation.phase = match had_only_waits && decision.as_ref().is_some_and(is_idle) {
                true => Phase::Ignored,
                false => Phase::Delivered,
            };
        }
        Ok(decision)
    }

    /// Returns the reason of the cancellation if this ending makes the instance count as terminated.
    pub(super) fn reason_for_ending_as_canceled(&self, ending: &Ending) -> Option<Payload> {
        let cancellation = self.cancellation.as_ref()?;
        let is_canceled = matches!(cancellation.phase, Phase::Delivered)
            && matches!(ending, Ending::Returned(Err(_)))
            && !self.has_failure();
        is_canceled.then(|| cancellation.event.data.clone())
    }
}
