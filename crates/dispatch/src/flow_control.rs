//! A leader's part in task queues: holds limited items at a gate, and counts leases and instances against the limits.
//!
//! ```text
//!   queued ──► unsorted ──sort──┬─► the ordinary queue ─────────────┬─claim─► leased ──► counted
//!                               └─► the gate of its hub ──permit────┘
//! ```
//!
//! Selecting a task queue needs the tables. So items, leases and instances are only noted where they change, and
//! [`Dispatcher::sort`](crate::Dispatcher::sort) handles them before the partition's lock is released. Hubs without task queues skip all of this.

pub mod deadlocks;
mod failures;
mod hub;
mod instance_slots;
mod sorting;
mod usage;
mod waiting_children;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use longhaul_engine::InstanceKey;
use longhaul_limiter::{Gate, HubQueues, QueueName, Waiter};
use longhaul_types::{HubId, Timestamp};
use tokio::sync::Notify;

pub use self::failures::{Failure, FailureCause};
use self::hub::LimitedHub;
pub(crate) use self::sorting::ignored_priority;
pub(crate) use self::usage::CountedLease;
use crate::lease::Charge;
use crate::queue::fair_queue::Taken;
use crate::queue::tiers::Tier;
use crate::queue::{Entry, Queued, ReadyQueue};
use crate::{ClaimRequest, Class, Effects, LeaseTable, ReadyCounts, WorkKind};

/// The gate of a task hub.
pub type HubGate = Gate<(WorkKind, Class), Queued>;

/// The state of all task queues.
#[derive(Debug, Default)]
pub struct FlowControl {
    /// The hubs that have task queues or a pause, or whose items are being sorted after they had some.
    hubs: BTreeMap<HubId, LimitedHub>,
    /// Those among them that have changed since the last [`FlowControl::publish`].
    touched: BTreeSet<HubId>,
    unsorted: Vec<Entry>,
    /// How often the items of a hub were taken out of their queues to be sorted again.
    resortings: u64,
    uncounted_leases: Vec<u64>,
    uncounted_instances: Vec<InstanceKey>,
    /// The leases of activities and batches that count, by number.
    leases: BTreeMap<u64, CountedLease>,
    /// When activities time out, with the numbers of their leases.
    deadlines: BTreeSet<(Instant, u64)>,
    failures: Vec<Failure>,
    /// The last tag of each hub that has named no task queue.
    unknown_tags: BTreeMap<HubId, (String, Timestamp)>,
}

impl Waiter for Queued {
    type Flow = InstanceKey;

    fn flow(&self) -> &InstanceKey {
        self.item.key()
    }

    fn ticket(&self) -> u64 {
        self.ticket
    }

    fn since(&self) -> i64 {
        self.since
    }

    fn tokens(&self) -> u32 {
        self.operations.into()
    }
}

/// Returns the elapsed time, which tests and the simulation control.
pub fn instant() -> Instant {
    tokio::time::Instant::now().into_std()
}

impl FlowControl {
    fn hub_mut(&mut self, hub: HubId) -> Option<&mut LimitedHub> {
        let limited = self.hubs.get_mut(&hub)?;
        self.touched.insert(hub);
        Some(limited)
    }

    pub(crate) fn gate(&self, hub: HubId) -> Option<&HubGate> {
        self.hubs.get(&hub).map(|it| &it.gate)
    }

    /// Returns the hubs that have task queues or a pause.
    pub(crate) fn hubs(&self) -> &BTreeMap<HubId, LimitedHub> {
        &self.hubs
    }

    pub(crate) fn gates(&self) -> impl Iterator<Item = (HubId, &HubGate)> {
        self.hubs.iter().map(|(hub, it)| (*hub, &it.gate))
    }

    /// Returns whether no work of a hub is handed out.
    pub(crate) fn is_paused(&self, hub: HubId) -> bool {
        self.gate(hub)
            .is_some_and(|it| it.queues().pause().is_some())
    }

    /// Returns whether any task queue of a hub fails activities that were delivered too often.
    pub(crate) fn limits_deliveries(&self, hub: HubId) -> bool {
        let mut queues = self.gate(hub).into_iter().flat_map(|it| it.queues().all());
        queues.any(|it| it.definition.max_deliveries.is_some())
    }

    /// Returns the classes at a gate for which streams should ask, each with a number of items.
    pub(crate) fn offered(
        &self,
        hub: HubId,
        kind: WorkKind,
    ) -> impl Iterator<Item = (&Class, usize)> {
        let lanes = self.gate(hub).into_iter().flat_map(HubGate::offered);
        lanes
            .filter(move |(lane, _)| lane.class.0 == kind)
            .map(|(lane, items)| (&lane.class.1, items))
    }

    /// Takes the next item that has a permit and whose class the stream `takes`, unless one from the ordinary queue goes first. Also
    /// returns the tokens of the permit.
    pub(crate) fn take_permitted(
        &mut self,
        request: &ClaimRequest<'_>,
        takes: &impl Fn(&Class) -> bool,
        queue: &ReadyQueue,
    ) -> Option<(Taken<Queued>, Option<Box<Charge>>)> {
        let tier = Some(request.share.tier).filter(|it| *it != Tier::Backlog)?;
        let ordinary = || {
            let waiting = queue.get(request.hub(), request.kind)?;
            waiting.first_priority(tier, takes)
        };
        self.hub_mut(request.hub())?
            .take_permitted(request, takes, ordinary)
    }

    /// Gives back the tokens of an item that reaches no worker.
    pub(crate) fn refund(&mut self, hub: HubId, charge: Option<&Charge>) {
        if let Some(Charge { account, tokens }) = charge
            && let Some(limited) = self.hub_mut(hub)
        {
            limited.gate.refund(account, *tokens);
        }
    }

    /// Removes the entries of an instance whose ticket matches.
    pub(crate) fn purge(
        &mut self,
        key: &InstanceKey,
        kind: WorkKind,
        matches: impl Fn(u64) -> bool,
    ) {
        if let Some(limited) = self.hub_mut(key.hub) {
            limited
                .gate
                .remove(key, |(of, _), ticket| *of == kind && matches(ticket));
        }
    }

    /// Counts an item of a task queue that is dispatched. Returns false if its hub no longer has task queues.
    pub(crate) fn count_dispatch(&mut self, hub: HubId, queue: &QueueName, now: Timestamp) -> bool {
        let totals = self
            .hubs
            .get_mut(&hub)
            .map(|it| it.totals.entry(queue.clone()).or_default());
        totals.map(|it| it.count_dispatch(now)).is_some()
    }

    /// Undoes that for an item that was leased at this time.
    pub(crate) fn retract_dispatch(&mut self, hub: HubId, queue: &QueueName, at: Timestamp) {
        if let Some(totals) = self
            .hubs
            .get_mut(&hub)
            .and_then(|it| it.totals.get_mut(queue))
        {
            totals.retract_dispatch(at);
        }
    }

    /// Uses these definitions from now on. Hubs that are missing have none. Returns the changed hubs that were paused before.
    pub(crate) fn define(
        &mut self,
        definitions: &BTreeMap<HubId, Arc<HubQueues>>,
        queue: &mut ReadyQueue,
        leases: &LeaseTable,
    ) -> Vec<HubId> {
        let mut were_paused = Vec::new();
        for hub in BTreeSet::from_iter(definitions.keys().chain(self.hubs.keys()).copied()) {
            let new = definitions.get(&hub).cloned().unwrap_or_default();
            let old = self.gate(hub).map(HubGate::queues);
            if old.map_or(new.is_empty(), |old| old.revision() == new.revision()) {
                continue;
            }
            let limited = self.hubs.entry(hub).or_default();
            let old = limited.define(new.clone());
            if old.sorted_at() != new.sorted_at() && old.all().len() + new.all().len() > 0 {
                self.resortings += 1;
                limited.begin_resorting(queue.drain(hub));
                self.uncounted_instances
                    .extend(limited.begin_counting(hub, &old));
            }
            self.touched.insert(hub);
            self.uncounted_leases
                .extend(leases.numbers(|it| it.item.key().hub == hub));
            were_paused.extend(old.pause().map(|_| hub));
        }
        were_paused
    }

    /// Returns whether [`Dispatcher::sort`](crate::Dispatcher::sort) has something to do.
    pub fn has_changes(&self) -> bool {
        !self.touched.is_empty()
    }

    /// Returns the instances and the leases that have changed since the last call.
    pub(crate) fn take_uncounted(&mut self) -> (Vec<InstanceKey>, Vec<u64>) {
        let instances = std::mem::take(&mut self.uncounted_instances);
        (instances, std::mem::take(&mut self.uncounted_leases))
    }

    /// Tells streams and sessions of the changes at the gates. Returns when the changed hubs have to be tended.
    pub(crate) fn publish(
        &mut self,
        ready: &ReadyCounts,
        effects: &mut Effects,
    ) -> Option<Instant> {
        let mut due = self.next_failure();
        for hub in std::mem::take(&mut self.touched) {
            let of_hub = self
                .hubs
                .get_mut(&hub)
                .and_then(|it| it.publish(hub, ready, effects));
            due = due.into_iter().chain(of_hub).min();
        }
        due
    }

    /// Returns a hub's expired permits, and forgets the hub once it has neither definitions nor items to sort. `has_workers` says
    /// whether any connected worker accepts a class.
    pub(crate) fn tend(
        &mut self,
        hub: HubId,
        has_workers: impl Fn(WorkKind, &Class) -> bool,
        (ready, effects): (&ReadyCounts, &mut Effects),
    ) {
        let Some(limited) = self.hub_mut(hub) else {
            return;
        };
        limited
            .gate
            .expire(instant(), |(kind, class)| has_workers(*kind, class));
        if limited.gate.queues().is_empty() && limited.resorting.is_empty() {
            limited.publish(hub, ready, effects);
            self.leases.retain(|_, it| it.hub != hub);
            self.hubs.remove(&hub);
        }
    }

    /// Sets the task queues of all hubs that are [crowded](longhaul_limiter::Report::crowded).
    pub(crate) fn set_crowded<'a>(
        &mut self,
        queues: impl Iterator<Item = &'a (HubId, QueueName)> + Clone,
    ) {
        for (hub, limited) in &mut self.hubs {
            let of_hub = queues.clone().filter(|(of, _)| of == hub);
            let names = of_hub.map(|(_, name)| name.clone()).collect();
            if limited.gate.set_crowded(names) {
                self.touched.insert(*hub);
            }
        }
    }

    /// Removes the lanes that have been empty since the last call.
    pub fn sweep_gates(&mut self) {
        self.hubs.values_mut().for_each(|it| it.gate.sweep());
    }

    /// Returns the hubs that need a session with their limiter and have no job for that yet, each with the identity of its job.
    pub fn take_new_sessions(&mut self) -> Vec<(HubId, Arc<Notify>)> {
        let hubs = self.hubs.iter_mut();
        let new =
            hubs.filter(|(_, it)| it.session_job.is_none() && it.gate.queues().needs_limiter());
        new.map(|(hub, it)| (*hub, it.session_job.insert(Arc::default()).clone()))
            .collect()
    }

    /// Returns the gate of a session's job, and whether all its instances are counted; `None` if the job has to end.
    pub fn gate_of(&mut self, hub: HubId, job: &Arc<Notify>) -> Option<(&mut HubGate, bool)> {
        let limited = self.hub_mut(hub)?;
        let is_its_job = limited
            .session_job
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, job));
        is_its_job.then(|| (&mut limited.gate, limited.instance_slots.are_counted()))
    }
}
