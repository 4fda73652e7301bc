//! Finds the activities that have to fail, because they have timed out or were delivered too often.

use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_engine::InstanceKey;
use longhaul_limiter::QueueName;

use super::{FlowControl, instant};
use crate::{Class, Heartbeats, Item, LeaseTable};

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
    /// It has sent no heartbeat for this time.
    HeartbeatTimeout(Duration),
    /// It was lost or abandoned this often in a row.
    Deliveries(u32),
}

/// The timeouts that apply to a lease.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timeouts {
    pub(super) total: Option<Duration>,
    /// The heartbeat timeout, and since when the lease has had one.
    pub(super) silence: Option<(Duration, Instant)>,
}

impl Timeouts {
    /// Returns when and why an activity fails that was leased at `since`, unless it sends a heartbeat after the one at `heard_at`.
    pub(super) fn first(
        self,
        since: Instant,
        heard_at: Option<Instant>,
    ) -> Option<(Instant, FailureCause)> {
        let total = self.total.map(|it| (since + it, FailureCause::Timeout(it)));
        let silence = self.silence.map(|(timeout, began)| {
            let silent_since = heard_at.map_or(began, |it| it.max(began));
            (
                silent_since + timeout,
                FailureCause::HeartbeatTimeout(timeout),
            )
        });
        total.into_iter().chain(silence).min_by_key(|(at, _)| *at)
    }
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
    pub(crate) fn take_failures(
        &mut self,
        leases: &LeaseTable,
        heartbeats: &Heartbeats,
    ) -> Vec<Failure> {
        let now = instant();
        while let Some(&(_, number)) = self.deadlines.first().filter(|(at, _)| *at <= now) {
            self.deadlines.pop_first();
            let (Some(counted), Some(lease)) =
                (self.leases.get_mut(&number), leases.by_number(number))
            else {
                self.remove_lease(number);
                continue;
            };
            // Heartbeats do not move the deadline themselves, because one of them can count for thousands of leases.
            let heard_at = heartbeats.of(lease).map(|it| it.instant);
            match counted.timeouts.first(counted.since, heard_at) {
                Some((at, cause)) if at <= now => {
                    self.remove_lease(number);
                    self.fail(&lease.item, &lease.class, cause);
                }
                later => {
                    counted.deadline = later.map(|(at, _)| at);
                    self.deadlines.extend(later.map(|(at, _)| (at, number)));
                }
            }
        }
        std::mem::take(&mut self.failures)
    }
}
