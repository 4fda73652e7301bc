//! Coordinates the components that queue the work items of one partition, lease them to worker streams, and offer them again after a
//! failure.
//!
//! ```text
//!   ready ──► queued ──claim──► leased ──committed──► removed (ready again if there is new work)
//!               ▲                 │
//!               ├── stream lost ──┤  at once, at the front
//!               └─ delayed ◄──────┘  abandoned: after 1, 2, 4 … 60 s; parked after too many times in a row
//! ```
//!
//! An abandoned item is delayed only for the streams that have abandoned it. Any other stream may claim it at once,
//! also one that opens later. So two versions of an application can run side by side, each rejecting the other's
//! instances.
//!
//! An item is in one of these states, or the dispatcher does not know it. Items beyond the [windows](crate::paging) wait only on disk,
//! and most [held](crate::holds) items only have a small record.
//!
//! Other crates change the components only through the dispatcher. They read them through shared references, or with
//! [`report`](crate::report).

mod cancellation;
mod claim;
mod completion;
mod components;
mod events;
mod extended_sessions;
mod heartbeats;
mod held_items;
mod ready_work;
mod redelivery;
mod releasing;
mod responses;
mod slow_workers;
mod superseded;
mod takeover;
mod task_queues;

use longhaul_engine::{Instance, InstanceKey};
use longhaul_types::{HashRange, PartitionId, Timestamp};

pub use self::claim::{ClaimRequest, Served};
pub use self::completion::Settled;
pub use self::components::QueueWork;
pub use self::extended_sessions::Continued;
pub use self::held_items::{HeldItems, NextMismatch};
pub use self::ready_work::Activities;
pub use self::superseded::Superseded;
pub use self::takeover::{RECONNECT_MAX, Takeover, UNSEEN_MAX};
use crate::lease::{Lease, Stalls};
use crate::queue::tracker::ItemState;
use crate::queue::{End, Entry, ReadyQueue};
use crate::{
    Backlogs, BatchLimits, Class, EarlyTurns, Effects, FlowControl, Heartbeats, Holds, Item,
    ItemTracker, LeaseTable, LedPartition, Paging, ReadyCounts, Recorder, RedeliveryPolicy,
    Tokenless, Tokens, WorkKind,
};

/// The work items of one partition, at its leader.
#[derive(Debug)]
pub struct Dispatcher {
    /// The state of each item.
    pub(crate) tracker: ItemTracker,
    pub(crate) queue: ReadyQueue,
    /// The items that wait only on disk.
    pub(crate) paging: Paging,
    /// The items that are at workers.
    pub(crate) leases: LeaseTable,
    pub(crate) stalls: Stalls,
    /// The items that are held because of a code mismatch.
    pub(crate) holds: Holds,
    pub(crate) heartbeats: Heartbeats,
    /// The limits of task queues.
    pub(crate) flow_control: FlowControl,
    /// Sizes of the next batches of entities whose batches were lost.
    pub(crate) batch_limits: BatchLimits,
    /// Turns whose message is not committed yet.
    pub(crate) early: EarlyTurns,
    /// The responses of workers that echo no completion tokens.
    pub(crate) tokenless: Tokenless,
    /// Statistics.
    pub(crate) recorder: Recorder,
    /// The things that the partition has to do.
    pub(crate) effects: Effects,
    /// The latest time that was passed to [`Dispatcher::time_is`].
    pub(crate) now: Timestamp,
    /// Whether the node's memory for waiting work has no room for more leases.
    pub(crate) is_memory_full: bool,
    /// Items that were ready by this time may have been leased by an earlier leader.
    pub(crate) led_since: Timestamp,
    partition: PartitionId,
    first_partition: PartitionId,
    tokens: Tokens,
    redelivery: RedeliveryPolicy,
}

/// The circumstances in which a replica begins to lead.
#[derive(Debug)]
pub struct LeaderTerm {
    /// A random number that distinguishes its leases from those of earlier leaders.
    pub number: u64,
    /// The partition's time now.
    pub began_at: Timestamp,
    /// The partition's time at the last entry of earlier leaders.
    pub inherited_clock: Timestamp,
    /// The partition.
    pub partition: PartitionId,
    /// The partition that had the instances before any split. Tokens name it, so that they stay valid.
    pub first_partition: PartitionId,
    /// The instances of the partition.
    pub range: HashRange,
    /// Counts its first work together with that of the other partitions that its node leads.
    pub led: LedPartition,
    /// The numbers of waiting items that streams read.
    pub ready: ReadyCounts,
}

impl LeaderTerm {
    /// Returns the leader_term of the leader of an empty partition that has all instances.
    #[must_use]
    pub fn of_whole(number: u64) -> Self {
        Self {
            number,
            began_at: Timestamp::EPOCH,
            inherited_clock: Timestamp::EPOCH,
            partition: PartitionId(0),
            first_partition: PartitionId(0),
            range: HashRange::around(0, 0),
            led: Backlogs::default().lead(HashRange::around(0, 0)),
            ready: ReadyCounts::default(),
        }
    }
}

/// Where an item enters its queue.
#[derive(Clone, Copy, Debug)]
enum Position {
    Front,
    Back,
    /// Among the items that have been ready since this time.
    Since(Timestamp),
}

impl Dispatcher {
    /// Creates the dispatcher of a replica that begins to lead.
    pub fn new(leader_term: LeaderTerm, tokens: Tokens, redelivery: RedeliveryPolicy) -> Self {
        Self {
            tracker: ItemTracker::default(),
            queue: ReadyQueue::new(leader_term.ready, leader_term.led),
            paging: Paging::default(),
            leases: LeaseTable::new(leader_term.number),
            stalls: Stalls::default(),
            holds: Holds::new(leader_term.range),
            heartbeats: Heartbeats::default(),
            flow_control: FlowControl::default(),
            batch_limits: BatchLimits::default(),
            early: EarlyTurns::default(),
            tokenless: Tokenless::succeeding(leader_term.inherited_clock),
            recorder: Recorder::new(leader_term.partition),
            effects: Effects::default(),
            now: leader_term.began_at,
            is_memory_full: false,
            led_since: leader_term.began_at,
            partition: leader_term.partition,
            first_partition: leader_term.first_partition,
            tokens,
            redelivery,
        }
    }

    /// Sets the time for the calls that follow. It never goes backwards.
    pub fn time_is(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
    }

    /// Queues an item that has just become ready, unless it is known already.
    pub fn offer(&mut self, item: Item, class: Class) {
        self.offer_at(item, class, Position::Back);
    }

    fn offer_at(&mut self, item: Item, mut class: Class, position: Position) {
        match self.tracker.state(&item) {
            None if self.holds.contains(&item) => {}
            None => self.queue(item, class, None, position),
            Some(ItemState::Leased { lease }) => self.leases.wake_keeper(lease),
            // The new message may terminate the instance, which needs no worker. The next claim finds out: see
            // [`Dispatcher::park_overlong`].
            Some(ItemState::Delayed { ticket, lost }) if self.tracker.overlong(&item).is_some() => {
                if let Some(delay) = self.tracker.end_delay(ticket) {
                    class.suspicion = delay.class.suspicion;
                }
                self.purge(item.key(), item.kind(), |it| it == ticket);
                self.queue(item, class, lost, position);
            }
            Some(ItemState::Queued { .. } | ItemState::Delayed { .. }) => {}
        }
    }

    /// Queues an item for all streams. `lost` is the lease under which it may still be completed.
    fn queue(&mut self, item: Item, class: Class, lost: Option<u64>, position: Position) {
        let (since, end) = match position {
            Position::Front => (self.now, End::Front),
            Position::Back => (self.now, End::Back),
            Position::Since(since) => (since, End::Back),
        };
        let ticket = self.leases.next_number();
        let state = ItemState::Queued { ticket, lost };
        let tracked = self.tracker.put(&item, state, since);
        if matches!(position, Position::Since(it) if it <= self.led_since) {
            tracked.inherit();
        }
        self.flow_control.note_item(&item);
        self.enqueue(Entry {
            item,
            class: class.for_all_streams(),
            ticket,
            since,
            end,
        });
    }

    /// Adds an entry to the ordinary queue, unless its task queue has to be selected first.
    fn enqueue(&mut self, entry: Entry) {
        if let Some(entry) = self.flow_control.intercept(entry) {
            self.queue.push(entry, &mut self.effects);
        }
    }

    /// Removes the entries of an instance whose ticket matches, from the ordinary queue and from the gate.
    pub(crate) fn purge(
        &mut self,
        key: &InstanceKey,
        kind: WorkKind,
        matches: impl Fn(u64) -> bool,
    ) {
        self.queue.purge(key, kind, &matches);
        self.flow_control.purge(key, kind, &matches);
    }

    /// Records that an instance was created or has changed its status.
    pub fn status_changed(&mut self, key: &InstanceKey, instance: &Instance) {
        self.recorder.status_changed(key, instance);
        self.flow_control.note_instance(key);
        self.tracker.set_ended(key, instance.status.is_terminal());
        self.holds.set_ended(key, instance.status.is_terminal());
    }

    /// Removes the instance's turn or the entity's batch, which is no longer wanted, and ends its lease.
    pub fn void_turn(&mut self, key: &InstanceKey) {
        self.remove(&Item::main_of(key));
        self.flow_control.note_voided_turn(key);
        self.tokenless.note_voided_turn(key);
    }

    /// Removes the instance's activities, which are no longer wanted, and ends their leases.
    pub fn void_activities(&mut self, key: &InstanceKey) {
        self.holds.remove_activities(key);
        let states = self.tracker.remove_activities(key);
        if states
            .iter()
            .any(|it| !matches!(it, ItemState::Leased { .. }))
        {
            self.purge(key, WorkKind::Activity, |_| true);
        }
        for number in states.into_iter().filter_map(ItemState::delivery) {
            if let Some(lease) = self.take_lease(number) {
                self.flow_control.void_lease(&lease);
            }
        }
    }

    /// Removes an item. Returns its lease if it had one, which ends with it.
    fn remove(&mut self, item: &Item) -> Option<Lease> {
        self.holds.remove(item);
        let state = self.tracker.remove(item)?;
        if let ItemState::Queued { ticket, .. } | ItemState::Delayed { ticket, .. } = state {
            self.purge(item.key(), item.kind(), |it| it == ticket);
        }
        self.end_lease(state.delivery()?)
    }

    /// Forgets an item that still waits, because it is kept only on disk from now on. The caller removes its queue entry. Returns
    /// the state that it was in.
    pub(crate) fn untrack(&mut self, item: &Item) -> Option<ItemState> {
        match item {
            Item::Turn(key) => self.flow_control.note_evicted(key),
            Item::Batch(key) => self.batch_limits.remove(key),
            Item::Activity(..) => {}
        }
        self.tracker.unwatch(item);
        self.tracker.remove(item)
    }

    fn add_lease(&mut self, lease: Lease) {
        let state = ItemState::Leased {
            lease: lease.id.number,
        };
        self.tracker.put(&lease.item, state, self.now);
        self.holds.begin_trial(&lease.item);
        if let Some(stream) = lease.stream().filter(|_| lease.class.is_held()) {
            let work = (lease.item.kind(), &lease.class.name);
            self.holds.trials.begin(stream.id, work, self.now);
        }
        self.flow_control.note_lease(&lease);
        self.leases.add(lease);
    }

    /// Ends a lease in all components. If its item is still leased under it, the caller must remove or requeue the item.
    fn end_lease(&mut self, number: u64) -> Option<Lease> {
        self.flow_control.end_lease(number);
        self.take_lease(number)
    }

    /// Does the same, except that the lease still counts in its task queue.
    fn take_lease(&mut self, number: u64) -> Option<Lease> {
        let lease = self.leases.end(number, &mut self.effects)?;
        if lease.is_offered {
            self.purge(lease.item.key(), lease.item.kind(), |it| it == number);
        }
        if lease.is_lost() {
            self.tracker.forget_lost(&lease.item, number);
        }
        self.tokenless.note_ended(&lease);
        self.flow_control.note_item(&lease.item);
        self.heartbeats.note_ended(&lease, &self.tracker);
        Some(lease)
    }
}

#[cfg(test)]
mod tests;
