//! The numbers of task queues and tenants in one partition, for people and autoscalers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_limiter::{QueueName, Tenant};
use longhaul_types::{HubId, InstanceId, Timestamp};

use super::on_disk::unread_work;
use crate::Dispatcher;
use crate::deadlocks::Deadlock;

/// Maximum number of instances that are named as holding slots.
const HOLDERS_MAX: usize = 3;

/// Maximum number of deadlocks that are listed for a task hub.
const DEADLOCKS_MAX: usize = 100;

/// Number of tenants that [`UnreadTenants::add_to`] keeps at least: those with the most waiting items.
const TENANTS_MAX: usize = 4_096;

/// For how long a tag that names no task queue is reported.
const UNKNOWN_TAG_AGE_MAX: Duration = Duration::from_secs(600);

/// The numbers of a task queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TaskQueueStats {
    /// Items that wait for the limits or for a worker.
    pub waiting: u64,
    /// Since when the oldest of them has waited.
    pub oldest: Option<Timestamp>,
    /// Activities and batches at workers.
    pub running: u64,
    /// Instances that count against a limit.
    pub instances: u64,
    /// Some of those.
    pub holders: Vec<InstanceId>,
    /// The deadlocks on its slots, each with a sub-orchestration that waits in it.
    pub deadlocks: Vec<(Deadlock, InstanceId)>,
    /// Items that were handed out in each of the last seconds, on average.
    pub per_second: f64,
}

/// The numbers of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantStats {
    /// Items that wait.
    pub waiting: u64,
    /// Activities and batches at workers.
    pub running: u64,
    /// Instances that count against a limit.
    pub instances: u64,
}

impl TenantStats {
    /// Adds up the numbers of several partitions by tenant.
    pub fn add_up(parts: impl Iterator<Item = (Tenant, Self)>) -> BTreeMap<Tenant, Self> {
        let mut all: BTreeMap<Tenant, Self> = BTreeMap::new();
        for (tenant, part) in parts {
            let sum = all.entry(tenant).or_default();
            sum.waiting += part.waiting;
            sum.running += part.running;
            sum.instances += part.instances;
        }
        all
    }

    /// Drops the smallest tenants if there are many thousands.
    pub(super) fn drop_smallest(all: &mut BTreeMap<Tenant, Self>) {
        if all.len() > 2 * TENANTS_MAX {
            let mut sorted = Vec::from_iter(std::mem::take(all));
            sorted.sort_by_key(|(_, it)| Reverse((it.waiting, it.running, it.instances)));
            all.extend(sorted.into_iter().take(TENANTS_MAX));
        }
    }
}

/// Returns the numbers of the task queues that have work here, of one hub or of all.
pub fn queue_stats(
    dispatcher: &Dispatcher,
    only: Option<HubId>,
) -> BTreeMap<(HubId, QueueName), TaskQueueStats> {
    let mut all: BTreeMap<_, TaskQueueStats> = BTreeMap::new();
    let is_wanted = |hub: &HubId| only.is_none_or(|it| it == *hub);
    let mut add_waiting = |hub, queue: &QueueName, items: usize, since: Option<i64>| {
        let stats: &mut TaskQueueStats = all.entry((hub, queue.clone())).or_default();
        stats.waiting += items as u64;
        let since = since.map(|seconds| Timestamp { seconds, nanos: 0 });
        stats.oldest = stats.oldest.into_iter().chain(since).min();
    };
    for (hub, gate) in dispatcher
        .flow_control
        .gates()
        .filter(|(hub, _)| is_wanted(hub))
    {
        for lane in gate.lanes() {
            add_waiting(hub, &lane.key.queue, lane.items, lane.oldest);
        }
    }
    for (hub, _, waiting) in dispatcher.queue.all().filter(|(hub, ..)| is_wanted(hub)) {
        for (class, items, first) in waiting.queue.classes() {
            class
                .queue
                .iter()
                .for_each(|queue| add_waiting(hub, queue, items, Some(first.since)));
        }
    }
    for unread in unread_work(dispatcher).filter(|it| is_wanted(&it.hub())) {
        if let Some(queue) = &unread.queue {
            add_waiting(unread.hub(), &queue.name, unread.items as usize, None);
        }
    }
    for (hub, limited) in dispatcher
        .flow_control
        .hubs()
        .iter()
        .filter(|(hub, _)| is_wanted(hub))
    {
        for (queue, totals) in &limited.totals {
            let stats = all.entry((*hub, queue.clone())).or_default();
            (stats.running, stats.instances) = (totals.running, totals.instances);
            stats.per_second = totals.per_second(dispatcher.now);
            let holders = limited.gate.holders().of(queue, None).take(HOLDERS_MAX);
            stats.holders = holders.map(|(_, id)| id).collect();
        }
        for (deadlock, id) in limited
            .instance_slots
            .waiting
            .deadlocks()
            .take(DEADLOCKS_MAX)
        {
            let stats = all.entry((*hub, deadlock.scope.queue.clone())).or_default();
            stats.deadlocks.push((deadlock.clone(), id.clone()));
        }
    }
    all
}

/// Returns the numbers of a task queue's tenants, or of one of them. Looks at all its items and instances that are in memory.
pub fn tenant_stats(
    dispatcher: &Dispatcher,
    hub: HubId,
    queue: &str,
    only: Option<&str>,
) -> BTreeMap<Tenant, TenantStats> {
    let mut all: BTreeMap<Tenant, TenantStats> = BTreeMap::new();
    let Some(limited) = dispatcher.flow_control.hubs().get(&hub) else {
        return all;
    };
    let mut count = |tenant: &Tenant, number: fn(&mut TenantStats) -> &mut u64| {
        if only.is_none_or(|it| it == &**tenant) {
            *number(all.entry(tenant.clone()).or_default()) += 1;
        }
    };
    for tenant in limited.gate.tenants(queue) {
        count(tenant, |it| &mut it.waiting);
    }
    for lease in dispatcher
        .flow_control
        .counted_leases()
        .values()
        .filter(|it| it.hub == hub && &*it.account.queue == queue)
    {
        count(&lease.account.tenant, |it| &mut it.running);
    }
    let holders = limited.gate.holders();
    for (account, instances) in holders.accounts_in(queue, only) {
        all.entry(account.tenant).or_default().instances += u64::from(instances);
        TenantStats::drop_smallest(&mut all);
    }
    all
}

/// Returns for each hub a recent value of the tag for task queues that has named none.
pub fn unknown_queues(dispatcher: &Dispatcher) -> impl Iterator<Item = (HubId, String)> {
    let recent = dispatcher
        .flow_control
        .unknown_tags()
        .iter()
        .filter(|(_, (_, at))| dispatcher.now.since(*at) < UNKNOWN_TAG_AGE_MAX);
    recent.map(|(hub, (name, _))| (*hub, name.clone()))
}
