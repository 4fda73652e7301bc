//! Finds the activities that have to fail, because they have timed out or were delivered too often.

use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_engine::InstanceKey;
use longhaul_limiter::QueueName;

use super::{FlowControl, instant};
use crate::{Class, Item, LeaseTable};

/// An activity that has to fail.
#[derive(Debug)]
pub struct Failure {
    /// Its instance.
    pub key: InstanceKey,
    /// Its number in the instance.
    pub seq: u64,
    /// Its name.
    pub name: Arc<str>,
    /// Its task queue.
    pub queue: QueueName,
    /// The limit that it has exceeded.
    pub cause: FailureCause,
}

/// The reason why a task queue fails an activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureCause {
    /// It has been at a worker for this time.
    Timeout(Duration),
    /// It was lost or abandoned this often in a row.
    Deliveries(u32),
}

impl FlowControl {
    /// Returns when [`FlowControl::take_failures`] has to be called.
    pub(super) fn next_failure(&self) -> Option<Instant> {
        match self.failures.is_empty() {
            true => self.deadlines.first().map(|(at, _)| *at),
            false => Some(instant()),
        }
    }

    /// Returns how often in a row an item may be lost or abandoned before it fails.
    pub(crate) fn deliveries_max(&self, item: &Item, class: &Class) -> Option<u32> {
        let queue = class
            .queue
            .as_ref()
            .filter(|_| matches!(item, Item::Activity(..)))?;
        self.gate(item.key().hub)?
            .queues()
            .get(queue)?
            .definition
            .max_deliveries
    }

    pub(crate) fn fail(&mut self, item: &Item, class: &Class, cause: FailureCause) {
        if let (Item::Activity(key, seq), Some(queue)) = (item, &class.queue) {
            self.touched.insert(key.hub);
            self.failures.push(Failure {
                key: key.clone(),
                seq: *seq,
                name: class.name.clone(),
                queue: queue.clone(),
                cause,
            });
        }
    }

    /// Returns the activities that have to fail by now. Those that have timed out no longer count, and stay leased until their
    /// failure or a result is committed.
    pub fn take_failures(&mut self, leases: &LeaseTable) -> Vec<Failure> {
        let now = instant();
        while let Some(&(deadline, number)) = self.deadlines.first().filter(|(at, _)| *at <= now) {
            self.deadlines.pop_first();
            if let (Some(counted), Some(lease)) =
                (self.remove_lease(number), leases.by_number(number))
            {
                self.fail(
                    &lease.item,
                    &lease.class,
                    FailureCause::Timeout(deadline - counted.since),
                );
            }
        }
        std::mem::take(&mut self.failures)
    }
}
