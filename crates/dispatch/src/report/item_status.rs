//! Describes one work item, in memory or on disk, for inspections.

use std::time::Duration;

use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::history::read::activity_tags;
use longhaul_engine::instance::Activity;
use longhaul_engine::{Entity, Instance, InstanceKey, Now};
use longhaul_limiter::{Hold, Work};
use longhaul_types::{NodeId, Timestamp};
use longhaul_waiting::{batch_since, turn_since, work};
use tokio::time::Instant;

use crate::flow_control::ignored_priority;
use crate::lease::{Body, Holder, Lease};
use crate::queue::tracker::ItemState;
use crate::{Dispatcher, Item, LastHeartbeat, StreamAddress, WorkKind};

/// The state of a work item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemStatus {
    /// Whether it is queued, delayed or leased.
    pub location: ItemLocation,
    /// When it entered this state.
    pub since: Timestamp,
    /// Whether an earlier leader has leased it. The lease is then older than `since`.
    pub is_taken_over: bool,
    /// Whether it is an activity that a worker may have had before `since`.
    pub is_redelivered: bool,
    /// How often in a row it was abandoned, or lost with its worker.
    pub failed_deliveries: u32,
    /// Whether it is parked, because that happened too often.
    pub parked: bool,
    /// Its size in bytes, if it was too long for a worker to receive.
    pub overlong_bytes: Option<u64>,
    /// The latest explanation of a worker that abandoned it.
    pub abandon_reason: Option<String>,
    /// Its task queue and tenant, if it waits for a permit or for the end of a pause.
    pub hold: Option<Hold>,
    /// The value of its tag for the priority, if that is invalid.
    pub ignored_priority: Option<String>,
    /// Set if it is held because of a code mismatch. It is then queued, unless a worker is trying it.
    pub mismatch: Option<Box<MismatchHold>>,
    /// The latest heartbeat of a running activity.
    pub heartbeat: Option<Box<LastHeartbeat>>,
    /// Set if it is leased, but its worker may no longer have it.
    pub uncertainty: Option<LeaseUncertainty>,
}

/// The reason why the leader cannot tell whether a worker is running a leased item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseUncertainty {
    /// The worker has not reconnected since its node stopped. The lease ends after this time, unless there is a sign of the worker.
    Reconnecting(Duration),
    /// The worker has a stream, but may have dropped the item or its result during a restart or while stopping.
    InDoubt,
}

/// The reason why a work item is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MismatchHold {
    /// When this leader first held it.
    pub since: Timestamp,
    /// The latest error of a worker.
    pub error: CodeMismatch,
}

/// The location of a work item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ItemLocation {
    /// It waits for a worker.
    Queued,
    /// It is offered again at this time.
    Delayed(Timestamp),
    /// It is leased to this stream. `None` if the stream was lost while the completion is being committed, or while the
    /// worker reconnects.
    Leased(Option<StreamAddress>),
}

/// Returns the state of an instance's turn in real time, or `None` if there is none. `here` is this node.
pub fn turn_status(
    dispatcher: &Dispatcher,
    (key, instance): (&InstanceKey, &Instance),
    (here, now): (NodeId, Now),
) -> Option<ItemStatus> {
    let item = Item::Turn(key.clone());
    let status = in_memory(dispatcher, &item, here).or_else(|| {
        let work = work((item.kind(), key), &instance.name, Some(instance), None);
        let since = turn_ready(instance, now.real()).then(|| turn_since(instance))?;
        on_disk(dispatcher, &item, &work, Some(instance), since + now.ahead)
    })?;
    Some(ItemStatus {
        ignored_priority: ignored_priority(&item, instance, None),
        ..status.in_real_time(now.ahead)
    })
}

/// Does the same for an activity.
pub fn activity_status(
    dispatcher: &Dispatcher,
    (key, instance): (&InstanceKey, &Instance),
    (seq, activity): (u64, &Activity),
    (here, now): (NodeId, Now),
) -> Option<ItemStatus> {
    let item = Item::Activity(key.clone(), seq);
    let status = in_memory(dispatcher, &item, here).or_else(|| {
        let tags = activity_tags(&activity.event);
        let work = work(
            (item.kind(), key),
            &activity.name,
            Some(instance),
            Some(&tags),
        );
        on_disk(
            dispatcher,
            &item,
            &work,
            Some(instance),
            activity.scheduled_at + now.ahead,
        )
    })?;
    Some(ItemStatus {
        ignored_priority: ignored_priority(&item, instance, Some(activity)),
        ..status.in_real_time(now.ahead)
    })
}

/// Does the same for the batch of an entity.
pub fn batch_status(
    dispatcher: &Dispatcher,
    (key, entity): (&InstanceKey, &Entity),
    (here, now): (NodeId, Now),
) -> Option<ItemStatus> {
    let item = Item::Batch(key.clone());
    let status = in_memory(dispatcher, &item, here).or_else(|| {
        let work = work((item.kind(), key), key.id.entity_name()?, None, None);
        let since = entity.batch_ready().then(|| batch_since(entity))?;
        on_disk(dispatcher, &item, &work, None, since + now.ahead)
    })?;
    Some(status.in_real_time(now.ahead))
}

/// Returns the number of the entity's operations that are leased.
pub fn operations_out(dispatcher: &Dispatcher, key: &InstanceKey) -> usize {
    let lease = match dispatcher.tracker.state(&Item::Batch(key.clone())) {
        Some(ItemState::Leased { lease }) => dispatcher.leases.by_number(lease),
        Some(ItemState::Queued { .. } | ItemState::Delayed { .. }) | None => None,
    };
    match lease.map(|lease| &lease.body) {
        Some(Body::Batch(context)) => context.operations.len(),
        _ => 0,
    }
}

fn in_memory(dispatcher: &Dispatcher, item: &Item, here: NodeId) -> Option<ItemStatus> {
    let mismatch = dispatcher.holds.get(item).map(|it| MismatchHold {
        since: it.since,
        error: (*it.error).clone(),
    });
    let held_since = mismatch.as_ref().map(|it| it.since);
    let since = dispatcher.tracker.since(item).or(held_since)?;
    let (mut is_taken_over, mut heartbeat, mut uncertainty) = (false, None, None);
    let location = match dispatcher.tracker.state(item) {
        None | Some(ItemState::Queued { .. }) => ItemLocation::Queued,
        Some(ItemState::Delayed { .. }) if mismatch.is_some() => ItemLocation::Queued,
        Some(ItemState::Delayed { ticket, .. }) => {
            let delay = dispatcher.tracker.delays().get(&ticket);
            ItemLocation::Delayed(delay.map_or(since, |delay| delay.until))
        }
        Some(ItemState::Leased { lease }) => {
            let lease = dispatcher.leases.by_number(lease);
            if lease.is_some_and(Lease::is_idle) {
                return None;
            }
            is_taken_over = lease.is_some_and(|lease| !dispatcher.leases.is_own(lease.id));
            heartbeat = lease.and_then(|it| dispatcher.heartbeats.of(it));
            uncertainty = lease.and_then(uncertainty_of);
            ItemLocation::Leased(lease.and_then(Lease::stream).map(|it| it.address(here)))
        }
    };
    let (failed_deliveries, parked) = dispatcher.tracker.failures(item);
    let hold = match (
        dispatcher.tracker.state(item),
        dispatcher.flow_control.gate(item.key().hub),
    ) {
        (Some(ItemState::Queued { ticket, .. }), Some(gate)) => gate.find(item.key(), ticket),
        _ => None,
    };
    Some(ItemStatus {
        hold,
        ignored_priority: None,
        mismatch: mismatch.map(Box::new),
        heartbeat: heartbeat.map(|it| Box::new(it.last.clone())),
        uncertainty,
        is_taken_over,
        is_redelivered: dispatcher.tracker.is_redelivered(item),
        location,
        since,
        failed_deliveries,
        parked,
        overlong_bytes: dispatcher.tracker.overlong(item),
        abandon_reason: dispatcher.tracker.abandon_reason(item).map(str::to_owned),
    })
}

fn uncertainty_of(lease: &Lease) -> Option<LeaseUncertainty> {
    if !lease.is_running() {
        return None;
    }
    if let Holder::Reconnecting { until, .. } = lease.holder {
        let left = until.saturating_duration_since(Instant::now());
        return Some(LeaseUncertainty::Reconnecting(left));
    }
    lease.doubt.is_some().then_some(LeaseUncertainty::InDoubt)
}

fn on_disk(
    dispatcher: &Dispatcher,
    item: &Item,
    work: &Work<'_>,
    instance: Option<&Instance>,
    since: Timestamp,
) -> Option<ItemStatus> {
    (dispatcher.paging.index().is_some() && dispatcher.tracker.state(item).is_none()).then(|| {
        ItemStatus {
            location: ItemLocation::Queued,
            since,
            is_taken_over: false,
            is_redelivered: item.kind() == WorkKind::Activity && since <= dispatcher.led_since,
            failed_deliveries: 0,
            parked: false,
            overlong_bytes: None,
            abandon_reason: None,
            hold: dispatcher.flow_control.hold_of(item, work, instance),
            ignored_priority: None,
            mismatch: None,
            heartbeat: None,
            uncertainty: None,
        }
    })
}

impl ItemStatus {
    /// Converts the times to the real time. The partition's time is ahead of it by `ahead`.
    fn in_real_time(mut self, ahead: Duration) -> Self {
        self.since = self.since - ahead;
        if let Some(hold) = &mut self.mismatch {
            hold.since = hold.since - ahead;
        }
        if let Some(heartbeat) = &mut self.heartbeat {
            heartbeat.at = heartbeat.at - ahead;
        }
        if let ItemLocation::Delayed(until) = &mut self.location {
            *until = *until - ahead;
        }
        self
    }
}
