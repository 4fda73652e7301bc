//! Timers, and entity operations that are not due.

use std::time::Duration;

use longhaul_types::Timestamp;

use super::Model;
use super::slip::Slip;
use crate::model::values::{Event, Id, What};

/// A timer that has not fired.
#[derive(Clone)]
pub(super) struct Timer {
    pub(super) task: i32,
    pub(super) due: Timestamp,
}

impl Model {
    pub(crate) fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    /// Returns the timers that have not fired, as (instance, number, due).
    pub(crate) fn timers(&self) -> Vec<(Id, u64, Timestamp)> {
        let all = self.instances.iter();
        all.flat_map(|(id, it)| {
            let timers = it.timers.iter();
            timers.map(|(number, timer)| (id.clone(), *number, timer.due))
        })
        .collect()
    }

    /// Fires a timer once, and never before it is due. Timers are dropped with the execution that created them.
    pub(crate) fn fire(&mut self, id: &str, number: u64) {
        let (now, early) = (self.now, self.slips(Slip::TimersFireEarly));
        let Some(instance) = self.instances.get_mut(id) else {
            return;
        };
        let timer = instance.timers.get(&number);
        let Some(timer) = timer.filter(|it| it.due <= now || early).cloned() else {
            return;
        };
        instance.timers.remove(&number);
        let execution = instance.execution.clone();
        self.tell(id, Some(&execution), fired(&timer));
    }

    /// Fires new timers that are due already, so that the next turn includes them.
    pub(super) fn fire_if_due(&mut self, id: &str, made_after: u64) {
        let (now, timers) = (self.now, self.instances[id].timers.range(made_after..));
        let due = timers.filter(|(_, timer)| timer.due <= now);
        let mut due: Vec<_> = due.map(|(number, timer)| (timer.due, *number)).collect();
        due.sort_unstable();
        for (_, number) in due {
            self.fire(id, number);
        }
    }

    /// Returns the operations that are not due, as (entity, number, due).
    pub(crate) fn scheduled_operations(&self) -> Vec<(Id, u64, Timestamp)> {
        let all = self.entities.iter();
        all.flat_map(|(id, it)| {
            let scheduled = it.scheduled.iter();
            scheduled.map(|(number, it)| (id.clone(), *number, it.request_due()))
        })
        .collect()
    }

    /// Adds an operation to the queue when it is due, as if it arrived at that time.
    pub(crate) fn release(&mut self, entity: &str, number: u64) {
        let now = self.now;
        let Some(it) = self.entities.get_mut(entity) else {
            return;
        };
        let operation = it.scheduled.get(&number);
        if operation.is_some_and(|operation| operation.request_due() <= now) {
            let operation = it.scheduled.remove(&number).expect("it was there");
            self.enqueue(entity, operation);
            self.settle();
        }
    }
}

/// Returns the TimerFired event. It repeats the timer's due time.
pub(super) fn fired(timer: &Timer) -> Event {
    Event::inbound(What::TimerFired {
        of: timer.task,
        due: timer.due,
    })
}
