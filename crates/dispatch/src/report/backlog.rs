//! Counts the queued, delayed and leased items of a partition.

use std::sync::Arc;

use foldhash::HashMap;
use longhaul_limiter::{HubQueues, Need, QueueName};
use longhaul_types::{HubId, InstanceId, Timestamp};

use super::on_disk::unread_work;
use super::queue_stats;
use crate::lease::Lease;
use crate::{Class, DispatchStats, Dispatcher, Load, WorkKind};

/// Numbers of work items of one kind, name and version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// The task hub.
    pub hub: HubId,
    /// The kind of work.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Items that wait for a worker.
    pub queued: u64,
    /// Leased items.
    pub out: u64,
    /// Items that are offered again later, because they were abandoned or lost too often.
    pub delayed: u64,
    /// Parked items, which are included in `delayed`.
    pub parked: u64,
    /// Items that have come back several times in a row and are not parked. They are included in `delayed`.
    pub repeated: u64,
    /// The instance of one item that has come back several times in a row.
    pub repeated_in: Option<InstanceId>,
    /// Since when the first item in the queue has waited, and its instance.
    pub oldest: Option<(Timestamp, InstanceId)>,
    /// Items that a limit or a pause holds back. They are not included in `queued`.
    pub held: Vec<HeldWork>,
    /// Items that are held because of a code mismatch. Only those that a worker is trying also count as `out` or `queued`.
    pub mismatched: u64,
    /// The instance or entity of one of them.
    pub mismatched_in: Option<InstanceId>,
}

/// Work items that are held back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldWork {
    /// Their task queue and need; `None` if they wait only because their task hub is paused.
    pub by: Option<(QueueName, Need)>,
    /// Their number.
    pub items: u64,
}

/// Returns the number of items that need no permit and wait for a worker, in memory or on disk.
pub fn queued(dispatcher: &Dispatcher) -> usize {
    let unread = unread_work(dispatcher).filter(|it| it.need.is_none());
    let queued = dispatcher.queue.all().map(|(.., it)| it.queue.len());
    queued.chain(unread.map(|it| it.items as usize)).sum()
}

/// Returns the number of a task hub's items that wait in memory for a worker or a permit.
pub fn queued_in(dispatcher: &Dispatcher, hub: HubId) -> usize {
    let queued = WorkKind::ALL.map(|kind| dispatcher.queue.get(hub, kind).map_or(0, |it| it.len()));
    let gated = dispatcher
        .flow_control
        .gate(hub)
        .map_or(0, |it| it.size().1);
    queued.iter().sum::<usize>() + gated
}

/// Returns the numbers of queued, delayed and leased items, of one hub or of all.
pub fn backlog(dispatcher: &Dispatcher, hub: Option<HubId>) -> Vec<Backlog> {
    let mut rows = Rows {
        only: hub,
        by_name: HashMap::default(),
    };
    for (of, kind, waiting) in dispatcher.queue.all() {
        for (class, queued, first) in waiting.queue.classes() {
            let Some(row) = rows.of(of, kind, class) else {
                break;
            };
            if dispatcher.flow_control.is_paused(of) {
                row.held.push(HeldWork {
                    by: None,
                    items: queued as u64,
                });
                continue;
            }
            row.queued += queued as u64;
            let since = dispatcher.tracker.since(&first.item);
            let first = since.map(|since| (since, first.item.key().id.clone()));
            row.oldest = row.oldest.take().into_iter().chain(first).min();
        }
    }
    for (of, gate) in dispatcher.flow_control.gates() {
        // Items that some streams have given back count as delayed.
        for lane in gate
            .lanes()
            .filter(|it| it.items > 0 && !it.key.class.1.is_given_back())
        {
            let Some(row) = rows.of(of, lane.key.class.0, &lane.key.class.1) else {
                break;
            };
            row.queued += lane.offered as u64;
            let by = Some((lane.key.queue.clone(), lane.key.need));
            row.held.push(HeldWork {
                by,
                items: (lane.items - lane.offered) as u64,
            });
            let example = lane.example.filter(|_| !lane.is_asked_for);
            let first = example.and_then(|it| {
                Some((
                    dispatcher.tracker.since(&it.item)?,
                    it.item.key().id.clone(),
                ))
            });
            row.oldest = row.oldest.take().into_iter().chain(first).min();
        }
    }
    for unread in unread_work(dispatcher) {
        let Some(row) = rows.of(unread.hub(), unread.kind, &unread.class()) else {
            continue;
        };
        let (is_paused, items) = (
            dispatcher.flow_control.is_paused(unread.hub()),
            unread.items,
        );
        match unread.queue.map(|it| it.name.clone()).zip(unread.need) {
            None if !is_paused => row.queued += items,
            by => row.held.push(HeldWork { by, items }),
        }
    }
    for lease in dispatcher
        .leases
        .all()
        .filter(|lease| is_active(dispatcher, lease))
    {
        let item = &lease.item;
        if let Some(row) = rows.of(item.key().hub, item.kind(), &lease.class) {
            row.out += 1;
        }
    }
    for delay in dispatcher.tracker.delays().values() {
        if let Some(row) = rows.of(delay.hub, delay.kind, &delay.class) {
            row.delayed += 1;
            row.parked += u64::from(delay.parked);
            row.repeated += u64::from(delay.repeated_in.is_some() && !delay.parked);
            row.repeated_in = row.repeated_in.take().max(delay.repeated_in.clone());
        }
    }
    for group in dispatcher.holds.groups() {
        if let Some(row) = rows.of(group.hub, group.kind, &group.class) {
            row.mismatched += group.len() as u64;
            let example = group.example().map(|key| key.id.clone());
            row.mismatched_in = row.mismatched_in.take().max(example);
        }
    }
    let mut rows: Vec<Backlog> = rows.by_name.into_values().collect();
    rows.sort_unstable_by(|a, b| {
        let sort_key = |row: &Backlog| (row.hub, row.kind as u8);
        sort_key(a)
            .cmp(&sort_key(b))
            .then_with(|| a.name.cmp(&b.name))
            .then_with(|| a.version.cmp(&b.version))
    });
    rows
}

/// Returns the load of a hub. The cost depends on the number of leases, not on the number of queued items.
pub fn load(dispatcher: &Dispatcher, hub: HubId, now: Timestamp) -> Load {
    let mut load = Load::default();
    for kind in WorkKind::ALL {
        if let Some(waiting) = dispatcher
            .queue
            .get(hub, kind)
            .filter(|_| !dispatcher.flow_control.is_paused(hub))
        {
            let oldest = waiting.oldest();
            let age = oldest.map_or(0, |since| now.seconds.saturating_sub(since).max(0));
            load.pending[kind as usize] = waiting.queue.len() as u64;
            load.oldest_secs[kind as usize] = age.unsigned_abs();
        }
        load.pending[kind as usize] += dispatcher
            .flow_control
            .offered(hub, kind)
            .map(|(_, items)| items as u64)
            .sum::<u64>();
    }
    let unread = unread_work(dispatcher).filter(|it| it.hub() == hub && it.need.is_none());
    for unread in unread.filter(|_| !dispatcher.flow_control.is_paused(hub)) {
        load.pending[unread.kind as usize] += unread.items;
    }
    let leases = dispatcher.leases.all();
    for lease in leases.filter(|it| it.item.key().hub == hub && it.stream().is_some()) {
        load.active[lease.item.kind() as usize] += 1;
    }
    load
}

/// Returns the statistics since the last call, and the numbers of items that are queued and parked now.
pub fn take_stats(dispatcher: &mut Dispatcher) -> DispatchStats {
    let mut stats = std::mem::take(&mut dispatcher.recorder.stats);
    for (hub, _, waiting) in dispatcher.queue.all() {
        if waiting.queue.len() > 0 {
            stats.hubs.entry(hub).or_default().queued += waiting.queue.len() as u64;
        }
    }
    for unread in unread_work(dispatcher).filter(|it| it.need.is_none()) {
        stats.hubs.entry(unread.hub()).or_default().queued += unread.items;
    }
    for delay in dispatcher
        .tracker
        .delays()
        .values()
        .filter(|delay| delay.parked)
    {
        stats.hubs.entry(delay.hub).or_default().parked += 1;
    }
    for ((hub, queue), current) in queue_stats(dispatcher, None) {
        let queue = stats.queue(hub, &queue);
        (queue.waiting, queue.running) = (current.waiting, current.running);
    }
    stats
}

/// Returns whether a lease is the current one of its item and has work.
pub(super) fn is_active(dispatcher: &Dispatcher, lease: &Lease) -> bool {
    dispatcher
        .tracker
        .is_leased_as(&lease.item, lease.id.number)
        && !lease.is_idle()
}

/// Hub, kind, name and version.
type Name = (HubId, WorkKind, Arc<str>, Option<Arc<str>>);

/// The rows of a backlog that is being computed.
struct Rows {
    /// The requested hub; `None` for all.
    only: Option<HubId>,
    by_name: HashMap<Name, Backlog>,
}

impl Rows {
    /// Returns the row of a class, which all dialects share, or `None` if its hub was not requested.
    fn of(&mut self, hub: HubId, kind: WorkKind, class: &Class) -> Option<&mut Backlog> {
        if self.only.is_some_and(|only| only != hub) {
            return None;
        }
        let name = (hub, kind, class.name.clone(), class.version.clone());
        let row = self.by_name.entry(name);
        Some(row.or_insert_with(|| Backlog::none(hub, kind, class)))
    }
}

impl Backlog {
    /// Returns the number of items that wait only for a worker. That includes the `held` ones to which no limit or pause applies, which
    /// are at a gate only so that their tenants take turns.
    #[must_use]
    pub fn pending(&self, queues: &HubQueues) -> u64 {
        let is_unlimited = |(name, need): &(QueueName, Need)| {
            let definition = queues.get(name).map(|it| &it.definition);
            definition.is_some_and(|it| it.pause.is_none() && !it.has_limit_for(*need))
                && queues.pause().is_none()
        };
        let unlimited = self
            .held
            .iter()
            .filter(|it| it.by.as_ref().is_some_and(is_unlimited));
        self.queued + unlimited.map(|it| it.items).sum::<u64>()
    }

    fn none(hub: HubId, kind: WorkKind, class: &Class) -> Self {
        Self {
            hub,
            kind,
            name: class.name.clone(),
            version: class.version.clone(),
            queued: 0,
            out: 0,
            delayed: 0,
            parked: 0,
            repeated: 0,
            repeated_in: None,
            oldest: None,
            held: Vec::new(),
            mismatched: 0,
            mismatched_in: None,
        }
    }
}
