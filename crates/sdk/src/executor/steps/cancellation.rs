//! Interrupts the waits of an instance that is canceled.
//!
//! The server sends an event, and then fails the open calls. It cannot fail timers and event waits, so that happens here:
//!
//! - Only steps from before the event are interrupted, so that cleanup code can wait.
//! - They are interrupted after the calls from before the event have ended, so that cleanup never overtakes a call.
//! - If a call has failed and was not repeated, the orchestration may be compensating. The server then sends only the event,
//!   which interrupts nothing. A forced cancellation shows by a canceled call, or by a second event.

use std::collections::BTreeMap;
use std::task::Waker;

use super::{Key, Kind, Step, Steps};
use crate::data::{Payload, decode};
use crate::history::{Action, ExternalEvent, Outcome};
use crate::{Error, Failure};

pub(super) struct Cancellation {
    reason: String,
    /// The steps from before the event that may still be running.
    calls: Vec<Key>,
    /// The steps from before the event that may still have to be interrupted, the oldest last.
    waits: Vec<Key>,
    /// Whether the orchestration may have been compensating when the event arrived.
    is_deferred: bool,
    is_forced: bool,
}

/// Counts the calls whose failures the orchestration has received, and that it has not made again, by name and input.
#[derive(Default)]
pub(in crate::executor) struct Failures(BTreeMap<(String, Payload), usize>);

impl Failures {
    pub(in crate::executor) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, action: &Action) {
        *self.0.entry(identity(action)).or_default() += 1;
    }

    pub(super) fn note_call(&mut self, action: &Action) {
        if self.is_empty() {
            return;
        }
        let call = identity(action);
        if let Some(count @ 2..) = self.0.remove(&call) {
            self.0.insert(call, count - 1);
        }
    }
}

fn identity(action: &Action) -> (String, Payload) {
    let input = match action {
        Action::Activity(call) | Action::Child { call, .. } => call.input.clone(),
        Action::Call { message, .. } => message.input.clone(),
        _ => None,
    };
    (action.to_string(), input)
}

/// How a cancellation treats a step.
#[derive(PartialEq)]
enum Treatment {
    WaitFor,
    Interrupt,
    Ignore,
}

impl Step {
    fn treatment(&self) -> Treatment {
        match &self.kind {
            _ if self.result.is_some() => Treatment::Ignore,
            Kind::Event { received: None, .. } => Treatment::Interrupt,
            Kind::Action {
                action: Action::Timer(_),
                ..
            } if self.is_fallible_timer => Treatment::Interrupt,
            Kind::Action {
                action: Action::Timer(_),
                ..
            } => Treatment::Ignore,
            Kind::Action {
                action,
                attempts: Some(attempts),
                ..
            } if attempts.pause.is_some() && !action.is_uncancelable() => Treatment::Interrupt,
            Kind::Action { .. } => Treatment::WaitFor,
            Kind::Event { .. } | Kind::Condition | Kind::UnwantedLock { .. } => Treatment::Ignore,
        }
    }
}

impl Steps {
    pub(crate) fn cancel_reason(&self) -> Option<&str> {
        self.cancellation.as_ref().map(|it| &*it.reason)
    }

    /// Records a cancellation. Repeating it changes nothing, unless it was deferred.
    pub(super) fn cancel(&mut self, event: &ExternalEvent) {
        let is_forced = match &self.cancellation {
            Some(earlier) if !earlier.is_deferred || earlier.is_forced => return,
            earlier => earlier.is_some(),
        };
        // Code that waits for the event itself decides which of its waits end.
        let keys = match self.inbox.is_awaited(&event.name) {
            true => Vec::new(),
            false => self.steps.keys().rev().copied().collect(),
        };
        // Clients of other languages may give any value as the reason.
        let data = event.data.as_deref();
        let reason = decode(data).unwrap_or_else(|_| event.data.clone());
        self.cancellation = Some(Cancellation {
            reason: reason.unwrap_or_default(),
            calls: keys.clone(),
            waits: keys,
            is_deferred: !self.failures.is_empty(),
            is_forced,
        });
    }

    pub(super) fn note_outcome(&mut self, outcome: &Outcome) {
        if let (Some(cancellation), Err(failure)) = (&mut self.cancellation, outcome) {
            cancellation.is_forced |= failure.is_canceled();
        }
    }

    /// Interrupts the waits that are due, up to the first one that is awaited, and returns its waker.
    pub(in crate::executor) fn interrupt_next(&mut self) -> Option<Waker> {
        let cancellation = self.cancellation.as_mut()?;
        let may_be_compensating = cancellation.is_deferred || !self.failures.is_empty();
        if self.closed || may_be_compensating && !cancellation.is_forced {
            return None;
        }
        let is_over = |key: &mut Key| {
            let step = self.steps.get(key);
            step.is_none_or(|it| it.treatment() != Treatment::WaitFor)
        };
        while cancellation.calls.pop_if(is_over).is_some() {}
        if !cancellation.calls.is_empty() {
            return None;
        }
        loop {
            let key = self.cancellation.as_mut()?.waits.pop()?;
            if let Some(waker) = self.interrupt(key) {
                return Some(waker);
            }
        }
    }

    fn interrupt(&mut self, key: Key) -> Option<Waker> {
        let step = self.steps.get_mut(&key);
        let step = step.filter(|it| it.treatment() == Treatment::Interrupt)?;
        let awaited = match &step.kind {
            Kind::Event { name, .. } => {
                self.inbox.stop_waiting(name, key);
                format!("event `{name}`")
            }
            Kind::Action {
                id,
                action,
                attempts,
            } => {
                let pause = attempts.as_ref().and_then(|it| it.pause);
                self.by_id.remove(&pause.unwrap_or(*id));
                match pause {
                    Some(_) => format!("the next attempt of {action}"),
                    None => action.to_string(),
                }
            }
            Kind::Condition | Kind::UnwantedLock { .. } => return None,
        };
        let message = format!("the instance was canceled while it waited for {awaited}");
        step.result = Some(Err(Error::from(Failure::canceled(message))));
        self.waiting.remove(step.waker.take())
    }
}
