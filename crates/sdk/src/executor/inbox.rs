//! Matches external events with the steps that wait for them: by name without case, each in the order of arrival.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::Key;
use crate::history::ExternalEvent;

/// An event with its position in the order of arrival.
pub(super) type Numbered = (u64, ExternalEvent);

#[derive(Default)]
pub(super) struct Inbox {
    arrived: u64,
    by_name: BTreeMap<String, Queues>,
}

/// At most one of the two has entries.
#[derive(Default)]
struct Queues {
    events: BTreeMap<u64, ExternalEvent>,
    steps: BTreeSet<Key>,
}

impl Inbox {
    pub(super) fn number(&mut self, event: ExternalEvent) -> Numbered {
        self.arrived += 1;
        (self.arrived, event)
    }

    /// Returns the event with the step that gets it, or keeps it if no step waits.
    pub(super) fn offer(&mut self, (number, event): Numbered) -> Option<(Key, Numbered)> {
        let queues = self.queues(&event.name);
        if let Some(step) = queues.steps.pop_first() {
            return Some((step, (number, event)));
        }
        queues.events.insert(number, event);
        None
    }

    /// Returns the oldest event with this name, or lets the step wait for the next one.
    pub(super) fn take_or_wait(&mut self, name: &str, step: Key) -> Option<Numbered> {
        let queues = self.queues(name);
        let event = queues.events.pop_first();
        if event.is_none() {
            queues.steps.insert(step);
        }
        event
    }

    pub(super) fn is_awaited(&mut self, name: &str) -> bool {
        !self.queues(name).steps.is_empty()
    }

    pub(super) fn stop_waiting(&mut self, name: &str, step: Key) {
        self.queues(name).steps.remove(&step);
    }

    /// Removes all events, and returns them in the order of their arrival.
    pub(super) fn take_all(&mut self) -> Vec<ExternalEvent> {
        let queues = mem::take(&mut self.by_name).into_values();
        let events: BTreeMap<_, _> = queues.flat_map(|it| it.events).collect();
        events.into_values().collect()
    }

    fn queues(&mut self, name: &str) -> &mut Queues {
        self.by_name.entry(name.to_lowercase()).or_default()
    }
}
