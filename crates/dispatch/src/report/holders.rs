//! Lists the instances and the work items that use up the limits of a task queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use longhaul_limiter::{Need, QueueName, Tenant};
use longhaul_types::{HubId, InstanceId, NodeId, Timestamp};

use crate::deadlocks::Scope;
use crate::flow_control::CountedLease;
use crate::lease::Lease;
use crate::{Dispatcher, Item, StreamAddress};

/// Some of the holders of one limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holders {
    /// Instances with a slot, each with its tenant.
    pub instances: Vec<(InstanceId, Tenant)>,
    /// Items that count against the concurrency: the orphaned ones first, and then the oldest.
    pub running: Vec<RunningItem>,
}

/// An activity or a batch that counts against the concurrency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunningItem {
    /// Its instance or entity.
    pub id: InstanceId,
    /// Its name.
    pub name: Arc<str>,
    /// When it was leased.
    pub since: Timestamp,
    /// The stream that has it; `None` while its worker reconnects.
    pub stream: Option<StreamAddress>,
    /// Whether its instance has ended, or was purged or replaced.
    pub is_orphaned: bool,
}

/// The [orphaned](RunningItem::is_orphaned) items of a task queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Orphans {
    /// Their number.
    pub count: u64,
    /// The one that has run for the longest time.
    pub oldest: RunningItem,
    /// Whether that time is so long that it needs attention.
    pub is_hanging: bool,
}

impl Holders {
    /// Adds those of another partition, and keeps at most `limit` of each kind.
    #[must_use]
    pub fn and(mut self, other: Self, limit: usize) -> Self {
        self.instances.extend(other.instances);
        self.instances.truncate(limit);
        self.running.extend(other.running);
        self.running.sort_by_key(|it| (!it.is_orphaned, it.since));
        self.running.truncate(limit);
        self
    }
}

/// Returns up to `limit` holders of the limit for which work with this need waits. `here` is this node.
pub fn holders(
    dispatcher: &Dispatcher,
    (hub, scope, need): (HubId, &Scope, Need),
    limit: usize,
    here: NodeId,
) -> Holders {
    let mut all = Holders::default();
    match need {
        Need::Start => {
            let gate = dispatcher.flow_control.gate(hub).into_iter();
            let holders =
                gate.flat_map(|it| it.holders().of(&scope.queue, scope.tenant.as_deref()));
            all.instances.extend(
                holders
                    .take(limit)
                    .map(|(account, id)| (id, account.tenant)),
            );
        }
        Need::Run => {
            let leases = dispatcher.flow_control.counted_leases().iter();
            let leases = leases.filter(|(_, it)| it.hub == hub && scope.covers(&it.account));
            all.running.extend(
                leases.filter_map(|(number, it)| running_item(dispatcher, *number, it, here)),
            );
        }
        Need::Turn => {}
    }
    Holders::default().and(all, limit)
}

/// Returns the oldest `limit` work items that a stream has. `here` is this node.
pub fn leased_to(
    dispatcher: &Dispatcher,
    stream: &StreamAddress,
    limit: usize,
    here: NodeId,
) -> Holders {
    let leases = dispatcher
        .leases
        .all()
        .filter(|it| !it.is_idle() && it.stream().is_some_and(|of| of.address(here) == *stream));
    let running = leases
        .map(|lease| leased_item(dispatcher, lease, here))
        .collect();
    Holders::default().and(
        Holders {
            instances: Vec::new(),
            running,
        },
        limit,
    )
}

/// Returns the orphaned items by task queue, of one hub or of all.
pub fn orphans(
    dispatcher: &Dispatcher,
    only: Option<HubId>,
    hanging_after: Duration,
    here: NodeId,
) -> BTreeMap<(HubId, QueueName), Orphans> {
    let mut all: BTreeMap<_, Orphans> = BTreeMap::new();
    let leases = dispatcher.flow_control.counted_leases().iter();
    for (number, counted) in leases.filter(|(_, it)| only.is_none_or(|hub| hub == it.hub)) {
        let Some(item) =
            running_item(dispatcher, *number, counted, here).filter(|it| it.is_orphaned)
        else {
            continue;
        };
        let of = (counted.hub, counted.account.queue.clone());
        let orphans = all.entry(of).or_insert_with(|| Orphans {
            count: 0,
            oldest: item.clone(),
            is_hanging: false,
        });
        orphans.count += 1;
        orphans.is_hanging |= dispatcher.now.since(item.since) >= hanging_after;
        if item.since < orphans.oldest.since {
            orphans.oldest = item;
        }
    }
    all
}

fn running_item(
    dispatcher: &Dispatcher,
    number: u64,
    counted: &CountedLease,
    here: NodeId,
) -> Option<RunningItem> {
    if let Some(voided) = &counted.voided {
        let (node, stream) = voided.origin.unwrap_or((here, voided.stream));
        return Some(RunningItem {
            id: voided.key.id.clone(),
            name: voided.name.clone(),
            since: voided.leased_at,
            stream: Some(StreamAddress { node, stream }),
            is_orphaned: true,
        });
    }
    Some(leased_item(
        dispatcher,
        dispatcher.leases.by_number(number)?,
        here,
    ))
}

fn leased_item(dispatcher: &Dispatcher, lease: &Lease, here: NodeId) -> RunningItem {
    RunningItem {
        id: lease.item.key().id.clone(),
        name: lease.class.name.clone(),
        since: lease.since,
        stream: lease.stream().map(|it| it.address(here)),
        is_orphaned: matches!(&lease.item, Item::Activity(key, _) if !dispatcher.tracker.is_live(key)),
    }
}
