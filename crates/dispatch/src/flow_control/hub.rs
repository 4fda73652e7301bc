//! The gate of one task hub, and the numbers of its task queues.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_limiter::{Account, Gate, HubQueues, Permitted, Priority, QueueName, Usage};
use longhaul_types::{HubId, Timestamp};
use tokio::sync::Notify;

use super::instance_slots::InstanceSlots;
use super::sorting::Resorting;
use super::{HubGate, instant};
use crate::lease::Charge;
use crate::queue::Queued;
use crate::queue::fair_queue::Taken;
use crate::queue::ready_counts::Offered;
use crate::queue::tiers::Tier;
use crate::{ClaimRequest, Class, Effects, ReadyCounts, WorkKind};

/// Pause between two slices of the work after a change of the definitions, in which commands get the partition's lock.
const SLICE_PAUSE: Duration = Duration::from_millis(1);

/// The rate is the average of this many whole seconds.
const RATE_SECONDS: usize = 5;

/// A hub that has task queues or a pause, or whose items are being sorted after it had some.
#[derive(Debug)]
pub(crate) struct LimitedHub {
    pub(crate) gate: HubGate,
    pub(crate) instance_slots: InstanceSlots,
    pub(crate) totals: BTreeMap<QueueName, Totals>,
    /// Items from before a change of the definitions.
    pub(super) resorting: Resorting,
    offered: Offered,
    /// Whether the gate goes before the ordinary queue at the next claim, by kind. They take turns.
    has_turn: [bool; 3],
    /// Wakes the job for the session with the limiter, and identifies it.
    pub(super) session_job: Option<Arc<Notify>>,
}

impl Drop for LimitedHub {
    fn drop(&mut self) {
        self.session_job.iter().for_each(|it| it.notify_one());
    }
}

impl Default for LimitedHub {
    fn default() -> Self {
        Self {
            gate: Gate::new(Arc::default()),
            instance_slots: InstanceSlots::default(),
            totals: BTreeMap::new(),
            resorting: Resorting::default(),
            offered: Offered::default(),
            has_turn: [false; 3],
            session_job: None,
        }
    }
}

impl LimitedHub {
    /// Replaces the definitions, and returns the old ones.
    pub(super) fn define(&mut self, new: Arc<HubQueues>) -> Arc<HubQueues> {
        let old = self.gate.queues().clone();
        self.totals.retain(|name, _| new.get(name).is_some());
        self.instance_slots.waiting.forget_deadlocks();
        self.session_job.iter().for_each(|it| it.notify_one());
        if !new.needs_limiter() {
            self.session_job = None;
        }
        self.gate.define(new);
        old
    }

    /// Takes the next item that has a permit, unless the first priority of the `ordinary` queue goes before it.
    pub(super) fn take_permitted(
        &mut self,
        request: &ClaimRequest<'_>,
        takes: &impl Fn(&Class) -> bool,
        ordinary: impl FnOnce() -> Option<Priority>,
    ) -> Option<(Taken<Queued>, Option<Box<Charge>>)> {
        let (kind, share, now) = (request.kind, request.share, instant());
        let accepts = |(of, class): &(WorkKind, Class)| *of == kind && takes(class);
        let slots = share.free.saturating_mul(share.streams);
        self.gate.expire(now, |_| true);
        let priority = self
            .gate
            .ask(request.stream.pools[kind as usize], accepts, slots)?;
        let goes_first = match ordinary() {
            Some(other) if other == priority => {
                self.has_turn[kind as usize] ^= true;
                self.has_turn[kind as usize]
            }
            other => other.is_none_or(|other| priority < other),
        };
        let Permitted {
            class: (_, class),
            item,
            waited,
            tokens,
            account,
        } = match share.tier {
            _ if !goes_first => return None,
            Tier::Passing => self.gate.take_passing(accepts, slots, now)?,
            _ => self.gate.take(accepts, slots, now)?,
        };
        let charge = tokens.map(|tokens| Box::new(Charge { account, tokens }));
        Some((
            Taken {
                class,
                item,
                waited,
            },
            charge,
        ))
    }

    /// Tells streams and the session of the gate's changes. Returns when the hub has to be tended.
    pub(super) fn publish(
        &mut self,
        hub: HubId,
        ready: &ReadyCounts,
        effects: &mut Effects,
    ) -> Option<Instant> {
        let mut offered = Offered::default();
        for (lane, items) in self.gate.offered() {
            offered.all[lane.class.0 as usize][lane.priority.index()] += items;
        }
        for (lane, items) in self.gate.passing() {
            let (kind, priority) = (lane.class.0 as usize, lane.priority.index());
            offered.passing[kind][priority] += items;
            if offered.passing[kind][priority] > self.offered.passing[kind][priority] {
                let (kind, mut class) = lane.class.clone();
                class.passes = true;
                effects.woken.push((hub, kind, class));
            }
        }
        ready.replace(
            hub,
            &std::mem::replace(&mut self.offered, offered),
            &offered,
        );
        effects.woken.extend(
            self.gate
                .take_woken()
                .into_iter()
                .map(|(kind, class)| (hub, kind, class)),
        );
        if self.gate.has_urgent_news() {
            self.session_job.iter().for_each(|it| it.notify_one());
        }
        if !self.resorting.is_empty() || !self.instance_slots.are_counted() {
            return Some(instant() + SLICE_PAUSE);
        }
        let due = [
            self.gate.next_expiry(),
            self.instance_slots.waiting.next_search(),
        ];
        due.into_iter().flatten().min()
    }

    pub(super) fn add_running(&mut self, account: &Account) {
        self.gate.add_usage(account, Usage::RUNNING);
        self.totals
            .entry(account.queue.clone())
            .or_default()
            .running += 1;
    }

    pub(super) fn subtract_running(&mut self, account: &Account) {
        self.gate.subtract_usage(account, Usage::RUNNING);
        if let Some(totals) = self.totals.get_mut(&account.queue) {
            totals.running = totals.running.saturating_sub(1);
        }
    }
}

/// The numbers of a task queue in one partition.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    pub(crate) running: u64,
    pub(crate) instances: u64,
    /// The last seconds, each with the number of items that were handed out in it.
    dispatched: [(i64, u32); RATE_SECONDS + 1],
}

impl Totals {
    pub(super) fn count_dispatch(&mut self, now: Timestamp) {
        let slot = now.seconds.rem_euclid(self.dispatched.len() as i64) as usize;
        let (second, count) = &mut self.dispatched[slot];
        *count = if *second == now.seconds {
            *count + 1
        } else {
            1
        };
        *second = now.seconds;
    }

    pub(super) fn retract_dispatch(&mut self, at: Timestamp) {
        if let Some((_, count)) = self.dispatched.iter_mut().find(|it| it.0 == at.seconds) {
            *count = count.saturating_sub(1);
        }
    }

    pub(crate) fn per_second(&self, now: Timestamp) -> f64 {
        let whole = now.seconds - RATE_SECONDS as i64..now.seconds;
        let counts = self
            .dispatched
            .iter()
            .filter(|(second, _)| whole.contains(second));
        // The sum of no floats would be a negative zero, which is printed with its sign.
        let items = counts.fold(0.0, |sum, (_, count)| sum + f64::from(*count));
        items / RATE_SECONDS as f64
    }
}
