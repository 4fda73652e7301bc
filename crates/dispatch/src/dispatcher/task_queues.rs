//! The dispatcher's part in task queues: holds limited items at a gate, and counts leases and instances against the limits.
//!
//! ```text
//!   queued ──► unsorted ──sort──┬─► the ordinary queue ─────────────┬─claim─► leased ──► counted
//!                               └─► the gate of its hub ──permit────┘
//! ```
//!
//! Selecting a task queue needs the tables. So items, leases and instances are only noted where they change, and
//! [`Dispatcher::sort`] handles them before the partition's lock is released. Hubs without task queues skip all of this.

mod failures;
mod figures;
mod holders;
mod places;
mod sorting;
mod usage;
mod waiting_children;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_limiter::{Gate, HubQueues, Priority, QueueName, Waiter};
use longhaul_types::{HubId, Timestamp};
use tokio::sync::Notify;

pub use self::failures::Failure;
pub use self::failures::FailureCause;
use self::figures::Totals;
pub use self::figures::{QueueFigures, TenantFigures};
pub use self::holders::{Holders, Orphans, RunningItem};
use self::places::Places;
use self::sorting::Resorting;
pub use self::sorting::ignored_priority;
use self::usage::CountedLease;
use super::{Dispatcher, Entry, Queued};
use crate::ready_counts::Offered;
use crate::{Class, WorkKind};

/// The gate of a task hub.
pub type HubGate = Gate<(WorkKind, Class), Queued>;

/// The state of all task queues.
#[derive(Debug, Default)]
pub(super) struct TaskQueues {
    /// The hubs that have task queues or a pause, or whose items are being sorted after they had some.
    hubs: BTreeMap<HubId, LimitedHub>,
    /// Those among them that have changed since the last [`Dispatcher::sort`].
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

#[derive(Debug)]
struct LimitedHub {
    gate: HubGate,
    places: Places,
    totals: BTreeMap<QueueName, Totals>,
    /// Items from before a change of the definitions.
    resorting: Resorting,
    offered: Offered,
    /// Whether the gate goes before the ordinary queue at the next claim, by kind. They take turns.
    has_turn: [bool; 3],
    /// Wakes the job for the session with the limiter, and identifies it.
    session_job: Option<Arc<Notify>>,
}

impl Drop for LimitedHub {
    fn drop(&mut self) {
        self.session_job.iter().for_each(|it| it.notify_one());
    }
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

impl TaskQueues {
    fn hub_mut(&mut self, hub: HubId) -> Option<&mut LimitedHub> {
        let limited = self.hubs.get_mut(&hub)?;
        self.touched.insert(hub);
        Some(limited)
    }

    pub(super) fn gate(&self, hub: HubId) -> Option<&HubGate> {
        self.hubs.get(&hub).map(|it| &it.gate)
    }

    pub(super) fn gate_mut(&mut self, hub: HubId) -> Option<&mut HubGate> {
        self.hub_mut(hub).map(|it| &mut it.gate)
    }

    pub(super) fn gates(&self) -> impl Iterator<Item = (HubId, &HubGate)> {
        self.hubs.iter().map(|(hub, it)| (*hub, &it.gate))
    }

    /// Returns the number of instances that count against a limit.
    pub(super) fn place_count(&self) -> usize {
        self.hubs.values().map(|it| it.places.len()).sum()
    }

    /// Returns whether no work of a hub is handed out.
    pub(super) fn is_paused(&self, hub: HubId) -> bool {
        self.gate(hub)
            .is_some_and(|it| it.queues().pause().is_some())
    }

    /// Returns whether any task queue of a hub fails activities that were delivered too often.
    pub(super) fn limits_deliveries(&self, hub: HubId) -> bool {
        let mut queues = self.gate(hub).into_iter().flat_map(|it| it.queues().all());
        queues.any(|it| it.definition.max_deliveries.is_some())
    }

    /// Returns the classes at a gate for which streams should ask, each with a number of items.
    pub(super) fn offered(
        &self,
        hub: HubId,
        kind: WorkKind,
    ) -> impl Iterator<Item = (&Class, usize)> {
        let lanes = self.gate(hub).into_iter().flat_map(HubGate::offered);
        lanes
            .filter(move |(lane, _)| lane.class.0 == kind)
            .map(|(lane, items)| (&lane.class.1, items))
    }

    /// Returns whether the gate or the ordinary queue goes first, given the first priority that each has for a stream.
    pub(super) fn gate_goes_first(
        &mut self,
        hub: HubId,
        kind: WorkKind,
        gate: Priority,
        other: Option<Priority>,
    ) -> bool {
        match (other, self.hubs.get_mut(&hub)) {
            (Some(other), Some(limited)) if other == gate => {
                limited.has_turn[kind as usize] ^= true;
                limited.has_turn[kind as usize]
            }
            _ => other.is_none_or(|other| gate < other),
        }
    }
}

impl Dispatcher {
    /// Uses these definitions from now on. Hubs that are missing have none.
    pub fn define(&mut self, definitions: &BTreeMap<HubId, Arc<HubQueues>>) {
        let hubs: BTreeSet<HubId> = definitions
            .keys()
            .chain(self.task_queues.hubs.keys())
            .copied()
            .collect();
        for hub in hubs {
            let new = definitions.get(&hub).cloned().unwrap_or_default();
            match self.task_queues.gate(hub).map(HubGate::queues) {
                Some(old) if old.revision() == new.revision() => {}
                None if new.is_empty() => {}
                _ => self.define_hub(hub, new),
            }
        }
    }

    fn define_hub(&mut self, hub: HubId, new: Arc<HubQueues>) {
        let limited = self
            .task_queues
            .hubs
            .entry(hub)
            .or_insert_with(|| LimitedHub {
                gate: Gate::new(Arc::default()),
                places: Places::default(),
                totals: BTreeMap::new(),
                resorting: Resorting::default(),
                offered: Offered::default(),
                has_turn: [false; 3],
                session_job: None,
            });
        let old = limited.gate.queues().clone();
        limited.gate.define(new.clone());
        limited.totals.retain(|name, _| new.get(name).is_some());
        limited.places.waiting.forget_deadlocks();
        limited.session_job.iter().for_each(|it| it.notify_one());
        if !new.needs_limiter() {
            limited.session_job = None;
        }
        self.task_queues.touched.insert(hub);
        if old.sorted_at() != new.sorted_at() && old.all().len() + new.all().len() > 0 {
            self.begin_resorting(hub);
            self.begin_counting_instances(hub);
        }
        let leases = self.leases.values().filter(|it| it.item.key().hub == hub);
        let mut numbers = Vec::from_iter(leases.map(|it| it.id.number));
        numbers.sort_unstable();
        self.task_queues.uncounted_leases.extend(numbers);
        if old.pause().is_some() {
            let resumed = self.claimable().into_iter().filter(|(of, ..)| *of == hub);
            self.woken
                .extend(resumed.map(|(hub, kind, class, _)| (hub, kind, class)));
        }
    }

    /// Returns whether [`Dispatcher::sort`] has something to do.
    pub fn has_unsorted(&self) -> bool {
        !self.task_queues.touched.is_empty()
    }

    /// Selects the task queues of the items, leases and instances that have changed. Returns by when
    /// [`Dispatcher::tend_task_queues`] has to be called because of the changes.
    pub fn sort(&mut self, tables: &mut dyn Tables) -> Result<Option<Instant>, TableFault> {
        self.count_changes(tables)?;
        for entry in std::mem::take(&mut self.task_queues.unsorted) {
            self.sort_entry(tables, entry)?;
        }
        let mut due = self.task_queues.next_failure();
        for hub in std::mem::take(&mut self.task_queues.touched) {
            due = due.into_iter().chain(self.publish(hub)).min();
        }
        Ok(due)
    }

    /// Counts the instances and leases that have changed. That must precede the sorting of items, whose needs depend on it.
    fn count_changes(&mut self, tables: &mut dyn Tables) -> Result<(), TableFault> {
        for key in std::mem::take(&mut self.task_queues.uncounted_instances) {
            self.count_instance(tables, &key)?;
        }
        for number in std::mem::take(&mut self.task_queues.uncounted_leases) {
            self.count_lease(tables, number)?;
        }
        Ok(())
    }

    /// Tells streams and the session of a gate's changes. Returns when the hub has to be tended.
    fn publish(&mut self, hub: HubId) -> Option<Instant> {
        let limited = self.task_queues.hubs.get_mut(&hub)?;
        let mut offered = Offered::default();
        for (lane, items) in limited.gate.offered() {
            offered.all[lane.class.0 as usize][lane.priority.index()] += items;
        }
        for (lane, items) in limited.gate.passing() {
            let (kind, priority) = (lane.class.0 as usize, lane.priority.index());
            offered.passing[kind][priority] += items;
            if offered.passing[kind][priority] > limited.offered.passing[kind][priority] {
                let (kind, mut class) = lane.class.clone();
                class.passes = true;
                self.woken.push((hub, kind, class));
            }
        }
        self.ready.replace(
            hub,
            &std::mem::replace(&mut limited.offered, offered),
            &offered,
        );
        self.woken.extend(
            limited
                .gate
                .take_woken()
                .into_iter()
                .map(|(kind, class)| (hub, kind, class)),
        );
        if limited.gate.has_urgent_news() {
            limited.session_job.iter().for_each(|it| it.notify_one());
        }
        if !limited.resorting.is_empty() || !limited.places.are_counted() {
            return Some(instant() + sorting::SLICE_PAUSE);
        }
        let due = [
            limited.gate.next_expiry(),
            limited.places.waiting.next_search(),
        ];
        due.into_iter().flatten().min()
    }

    /// Returns the permits that have expired, and sorts and counts up to `limit` items and instances from before a change of the
    /// definitions. `has_workers` says whether any connected worker accepts a class.
    pub fn tend_task_queues(
        &mut self,
        tables: &mut dyn Tables,
        limit: usize,
        has_workers: impl Fn(HubId, WorkKind, &Class) -> bool,
    ) -> Result<(), TableFault> {
        let now = instant();
        self.count_changes(tables)?;
        for hub in Vec::from_iter(self.task_queues.hubs.keys().copied()) {
            self.count_instances(tables, hub, limit)?;
            self.resort(tables, hub, limit)?;
            let limited = self.task_queues.hub_mut(hub).expect("just listed");
            limited
                .gate
                .expire(now, |(kind, class)| has_workers(hub, *kind, class));
            if limited.gate.queues().is_empty() && limited.resorting.is_empty() {
                self.publish(hub);
                self.task_queues.leases.retain(|_, it| it.hub != hub);
                self.task_queues.hubs.remove(&hub);
            }
        }
        Ok(())
    }

    /// Removes the lanes that have been empty since the last call.
    pub fn sweep_gates(&mut self) {
        self.task_queues
            .hubs
            .values_mut()
            .for_each(|it| it.gate.sweep());
    }

    /// Returns the hubs that need a session with their limiter and have no job for that yet, each with the identity of its job.
    pub fn take_new_sessions(&mut self) -> Vec<(HubId, Arc<Notify>)> {
        let hubs = self.task_queues.hubs.iter_mut();
        let new =
            hubs.filter(|(_, it)| it.session_job.is_none() && it.gate.queues().needs_limiter());
        new.map(|(hub, it)| (*hub, it.session_job.insert(Arc::default()).clone()))
            .collect()
    }

    /// Returns the gate of a session's job, and whether all its instances are counted; `None` if the job has to end.
    pub fn gate_of(&mut self, hub: HubId, job: &Arc<Notify>) -> Option<(&mut HubGate, bool)> {
        let limited = self.task_queues.hub_mut(hub)?;
        let is_its_job = limited
            .session_job
            .as_ref()
            .is_some_and(|it| Arc::ptr_eq(it, job));
        is_its_job.then(|| (&mut limited.gate, limited.places.are_counted()))
    }
}
