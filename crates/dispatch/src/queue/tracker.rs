//! Tracks queued, delayed and leased items by instance. Other items have no entry.

use std::collections::btree_map;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use longhaul_engine::InstanceKey;
use longhaul_types::{HubId, InstanceId, Timestamp};

use crate::{Class, Item, WorkKind};

/// Failed deliveries in a row from which an item is reported to operators. With the delays between them, they take 15 s.
const REPEATED_FAILED_DELIVERIES: u32 = 5;

/// The state of each item in a leader's memory.
#[derive(Debug, Default)]
pub struct ItemTracker {
    instances: HashMap<InstanceKey, Items>,
    size: Size,
    /// Number of parked items by kind.
    parked: [u64; 3],
    /// The tracked instances of which an item has been rejected.
    rejected: BTreeSet<InstanceKey>,
    /// Numbers of the items by [`Entry::kept_after`].
    kept: [usize; 2],
    /// The watched items that have changed their state or were removed.
    vacated: Vec<Item>,
    /// Delayed items by ticket.
    delays: HashMap<u64, Delay>,
}

/// A delayed item, as the dashboard and the CLI show it.
#[derive(Debug)]
pub(crate) struct Delay {
    pub(crate) hub: HubId,
    pub(crate) kind: WorkKind,
    pub(crate) class: Class,
    pub(crate) until: Timestamp,
    pub(crate) parked: bool,
    /// The item's instance, if the item has come back several times in a row.
    pub(crate) repeated_in: Option<InstanceId>,
}

/// The numbers of a tracker's entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) instances: usize,
    pub(crate) instances_with_activities: usize,
    pub(crate) activities: usize,
}

impl Size {
    /// Follows a change of the number of an instance's activities.
    fn count_activities(&mut self, before: usize, after: usize) {
        self.activities = self.activities + after - before;
        self.instances_with_activities =
            self.instances_with_activities + usize::from(after > 0) - usize::from(before > 0);
    }
}

/// The tracked items of one instance; at least one.
#[derive(Debug, Default)]
struct Items {
    /// Its turn, or its batch if it is an entity.
    turn: Option<Entry>,
    activities: BTreeMap<u64, Entry>,
    /// Whether the instance has ended. Its activities still run.
    has_ended: bool,
}

impl Items {
    fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.turn.iter().chain(self.activities.values())
    }
}

/// An item that workers keep giving back.
#[derive(Debug)]
pub(crate) struct ReturnedItem<'a> {
    pub(crate) name: &'a Arc<str>,
    /// Since when it counts as rejected.
    pub(crate) since: Timestamp,
    pub(crate) is_parked: bool,
    /// Since when a worker has had it again.
    pub(crate) leased_at: Option<Timestamp>,
}

/// A tracked item.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) state: ItemState,
    /// When it entered this state.
    since: Timestamp,
    /// Whether it has come back from a worker, or is older than this leadership.
    is_redelivered: bool,
    /// After how many failed deliveries it was last delayed in memory.
    kept_after: Option<FailedDeliveries>,
    /// Whether it is queued and has room in a window, which has to learn when that ends.
    is_watched: bool,
    /// Recent failures. Few items have any.
    failures: Option<Box<FailureHistory>>,
}

/// How often an item has come back. Both kinds have their own room in memory, so that items which keep coming back leave some for those
/// that a stopping worker has given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailedDeliveries {
    One,
    Several,
}

/// The state of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ItemState {
    /// In the queue.
    Queued {
        /// Must match the ticket of the queue entry.
        ticket: u64,
        /// The lease whose stream was lost and under which the item may still be completed.
        lost: Option<u64>,
    },
    /// Waits until it is offered again.
    Delayed {
        /// Must match the ticket of the [`Offer`](crate::Offer).
        ticket: u64,
        /// The lease whose stream was lost and under which the item may still be completed.
        lost: Option<u64>,
    },
    /// Leased to a worker.
    Leased {
        /// Number of the lease.
        lease: u64,
    },
}

#[derive(Debug, Default)]
struct FailureHistory {
    /// How often it was abandoned or lost since it was last completed.
    failed_deliveries: u32,
    /// Number of completions in a row that reported that the worker could not run it.
    failures: u32,
    /// The stream that abandoned it last. Other streams may take it first.
    abandoned_by: Option<u64>,
    /// When it is offered to every stream again, including those that have abandoned it.
    next_round: Timestamp,
    parked: bool,
    /// Its size in bytes, if it was too long for a worker.
    overlong: Option<u64>,
    /// The latest explanation of a worker that abandoned it.
    abandon_reason: Option<Box<str>>,
    /// Its name, and since when it counts as rejected.
    rejected: Option<(Arc<str>, Timestamp)>,
}

impl ItemState {
    /// Returns the newest lease under which the item may be completed.
    pub(crate) fn delivery(self) -> Option<u64> {
        match self {
            Self::Queued { lost, .. } | Self::Delayed { lost, .. } => lost,
            Self::Leased { lease } => Some(lease),
        }
    }
}

impl Entry {
    fn new(state: ItemState, since: Timestamp) -> Self {
        Self {
            state,
            since,
            is_redelivered: false,
            kept_after: None,
            is_watched: false,
            failures: None,
        }
    }

    fn go_to(&mut self, state: ItemState, now: Timestamp) -> &mut Self {
        self.is_redelivered |= matches!(self.state, ItemState::Leased { .. });
        self.state = state;
        self.since = now;
        self
    }

    /// Records that an earlier leader may have leased the item.
    pub(crate) fn inherit(&mut self) {
        self.is_redelivered = true;
    }

    /// Counts that the item was abandoned or lost. Returns how often in a row that has happened.
    pub(crate) fn count_failed_delivery(&mut self) -> u32 {
        let failures = self.failures.get_or_insert_default();
        failures.failed_deliveries = failures.failed_deliveries.saturating_add(1);
        failures.failed_deliveries
    }

    pub(crate) fn set_abandon_reason(&mut self, reason: &str) {
        self.failures.get_or_insert_default().abandon_reason = Some(reason.into());
    }

    pub(crate) fn set_abandoned_by(&mut self, stream: u64) {
        self.failures.get_or_insert_default().abandoned_by = Some(stream);
    }

    /// Returns the stream that abandoned the item last, and forgets it.
    pub(crate) fn take_abandoned_by(&mut self) -> Option<u64> {
        self.failures.as_mut()?.abandoned_by.take()
    }

    /// Sets the time from which the item, which was abandoned, is offered to every stream again.
    pub(crate) fn begin_round(&mut self, at: Timestamp) {
        self.failures.get_or_insert_default().next_round = at;
    }

    /// Returns how long the item is still offered only to streams that have not abandoned it.
    pub(crate) fn rest_of_round(&self, now: Timestamp) -> Duration {
        let failures = self.failures.as_ref();
        failures.map_or(Duration::ZERO, |it| it.next_round.since(now))
    }

    fn failed_deliveries(&self) -> FailedDeliveries {
        match self.failures.as_ref().map_or(0, |it| it.failed_deliveries) {
            0 | 1 => FailedDeliveries::One,
            _ => FailedDeliveries::Several,
        }
    }

    fn is_parked(&self) -> bool {
        self.failures.as_ref().is_some_and(|it| it.parked)
    }
}

impl ItemTracker {
    pub(crate) fn size(&self) -> Size {
        self.size
    }

    pub(crate) fn get_mut(&mut self, item: &Item) -> Option<&mut Entry> {
        let items = self.instances.get_mut(item.key())?;
        match item {
            Item::Turn(_) | Item::Batch(_) => items.turn.as_mut(),
            Item::Activity(_, seq) => items.activities.get_mut(seq),
        }
    }

    fn get(&self, item: &Item) -> Option<&Entry> {
        let items = self.instances.get(item.key())?;
        match item {
            Item::Turn(_) | Item::Batch(_) => items.turn.as_ref(),
            Item::Activity(_, seq) => items.activities.get(seq),
        }
    }

    pub(crate) fn state(&self, item: &Item) -> Option<ItemState> {
        self.get(item).map(|entry| entry.state)
    }

    /// Returns when the item entered its state.
    pub(crate) fn since(&self, item: &Item) -> Option<Timestamp> {
        self.get(item).map(|entry| entry.since)
    }

    /// Returns whether the item is an activity that a worker may have had before it entered its state.
    pub fn is_redelivered(&self, item: &Item) -> bool {
        matches!(item, Item::Activity(..)) && self.get(item).is_some_and(|it| it.is_redelivered)
    }

    /// Returns how often in a row the item was abandoned or lost, and whether it is parked.
    pub(crate) fn failures(&self, item: &Item) -> (u32, bool) {
        let failures = self.get(item).and_then(|entry| entry.failures.as_ref());
        failures.map_or((0, false), |failures| {
            (failures.failed_deliveries, failures.parked)
        })
    }

    /// Returns whether the item is leased under this number. It is not if the lease was lost, even if it may still be completed.
    pub(crate) fn is_leased_as(&self, item: &Item, number: u64) -> bool {
        self.state(item) == Some(ItemState::Leased { lease: number })
    }

    /// Forgets that an item can still be completed under a lease whose stream was lost. The item stays queued or delayed.
    pub(crate) fn forget_lost(&mut self, item: &Item, number: u64) {
        if let Some(entry) = self.get_mut(item)
            && let ItemState::Queued { lost, .. } | ItemState::Delayed { lost, .. } =
                &mut entry.state
        {
            lost.take_if(|it| *it == number);
        }
    }

    /// Counts a completion that reports that the worker could not run the entity's batch. Returns how many there were in a row.
    pub fn count_failure(&mut self, key: &InstanceKey) -> u32 {
        let Some(entry) = self.get_mut(&Item::Batch(key.clone())) else {
            return 1;
        };
        let failures = entry.failures.get_or_insert_default();
        failures.failures = failures.failures.saturating_add(1);
        failures.failures
    }

    /// Delays an item until a time. `lost` is the lease under which it may still be completed.
    pub(crate) fn delay(
        &mut self,
        (item, class): (&Item, Class),
        (ticket, lost): (u64, Option<u64>),
        (now, until): (Timestamp, Timestamp),
    ) {
        self.put(item, ItemState::Delayed { ticket, lost }, now);
        self.keep(item);
        let (failed_deliveries, parked) = self.failures(item);
        let is_repeated = failed_deliveries >= REPEATED_FAILED_DELIVERIES;
        if parked || is_repeated || self.abandon_reason(item).is_some() {
            self.reject(item, &class.name, now);
        }
        let delay = Delay {
            hub: item.key().hub,
            kind: item.kind(),
            class,
            until,
            parked,
            repeated_in: is_repeated.then(|| item.key().id.clone()),
        };
        self.delays.insert(ticket, delay);
    }

    /// Returns the delayed items by ticket, except those that are withheld.
    pub(crate) fn delays(&self) -> &HashMap<u64, Delay> {
        &self.delays
    }

    pub(crate) fn end_delay(&mut self, ticket: u64) -> Option<Delay> {
        self.delays.remove(&ticket)
    }

    /// Sets the state that the item enters now. Its failures are kept.
    pub(crate) fn put(&mut self, item: &Item, state: ItemState, now: Timestamp) -> &mut Entry {
        if !self.instances.contains_key(item.key()) {
            self.instances.insert(item.key().clone(), Items::default());
            self.size.instances += 1;
        }
        let items = self.instances.get_mut(item.key()).expect("just made sure");
        let activities = items.activities.len();
        let entry = match item {
            Item::Turn(_) | Item::Batch(_) => match &mut items.turn {
                Some(entry) => entry.go_to(state, now),
                vacant => vacant.insert(Entry::new(state, now)),
            },
            Item::Activity(_, seq) => match items.activities.entry(*seq) {
                btree_map::Entry::Occupied(entry) => entry.into_mut().go_to(state, now),
                btree_map::Entry::Vacant(entry) => {
                    self.size.count_activities(activities, activities + 1);
                    entry.insert(Entry::new(state, now))
                }
            },
        };
        if std::mem::take(&mut entry.is_watched) {
            self.vacated.push(item.clone());
        }
        entry
    }

    /// Returns whether an item is queued and has neither a lost lease nor failures; `None` if it is not tracked.
    pub(crate) fn is_plainly_queued(&self, item: &Item) -> Option<bool> {
        let entry = self.get(item)?;
        Some(
            matches!(entry.state, ItemState::Queued { lost: None, .. }) && entry.failures.is_none(),
        )
    }

    /// Lets [`ItemTracker::take_vacated`] return the item after its next change.
    pub(crate) fn watch(&mut self, item: &Item) {
        self.get_mut(item)
            .into_iter()
            .for_each(|it| it.is_watched = true);
    }

    pub(crate) fn unwatch(&mut self, item: &Item) {
        self.get_mut(item)
            .into_iter()
            .for_each(|it| it.is_watched = false);
    }

    pub(crate) fn has_vacated(&self) -> bool {
        !self.vacated.is_empty()
    }

    /// Returns the watched items that have changed their state or were removed since the last call.
    pub(crate) fn take_vacated(&mut self) -> Vec<Item> {
        std::mem::take(&mut self.vacated)
    }

    /// Counts an item among those that are delayed in memory after as many failed deliveries, until it is removed.
    fn keep(&mut self, item: &Item) {
        let Some(entry) = self.get_mut(item) else {
            return;
        };
        let failed_deliveries = entry.failed_deliveries();
        if let Some(before) = entry.kept_after.replace(failed_deliveries) {
            self.kept[before as usize] -= 1;
        }
        self.kept[failed_deliveries as usize] += 1;
    }

    /// Returns whether another delay would raise that number above a limit.
    pub(crate) fn would_exceed(&self, item: &Item, limit: usize) -> bool {
        self.get(item).is_some_and(|it| {
            it.kept_after != Some(it.failed_deliveries())
                && self.kept[it.failed_deliveries() as usize] >= limit
        })
    }

    /// Returns that number for items with several failed deliveries.
    pub(crate) fn kept_after_several_failed_deliveries(&self) -> usize {
        self.kept[FailedDeliveries::Several as usize]
    }

    /// Stops counting an entry that was removed.
    fn release(&mut self, item: &Item, entry: &Entry) {
        self.parked[item.kind() as usize] -= u64::from(entry.is_parked());
        if let Some(failed_deliveries) = entry.kept_after {
            self.kept[failed_deliveries as usize] -= 1;
        }
        if let ItemState::Delayed { ticket, .. } = entry.state {
            self.delays.remove(&ticket);
        }
        self.vacated.extend(entry.is_watched.then(|| item.clone()));
    }

    /// Removes the item. Returns the state that it was in.
    pub(crate) fn remove(&mut self, item: &Item) -> Option<ItemState> {
        let items = self.instances.get_mut(item.key())?;
        let activities = items.activities.len();
        let entry = match item {
            Item::Turn(_) | Item::Batch(_) => items.turn.take(),
            Item::Activity(_, seq) => items.activities.remove(seq),
        }?;
        self.size
            .count_activities(activities, items.activities.len());
        if items.turn.is_none() && items.activities.is_empty() {
            self.forget(item.key());
        }
        self.release(item, &entry);
        Some(entry.state)
    }

    /// Removes the activities of an instance. Returns the states that they were in, in order.
    pub(crate) fn remove_activities(&mut self, key: &InstanceKey) -> Vec<ItemState> {
        let Some(items) = self.instances.get_mut(key) else {
            return Vec::new();
        };
        let removed = std::mem::take(&mut items.activities);
        self.size.count_activities(removed.len(), 0);
        if items.turn.is_none() {
            self.forget(key);
        }
        for (seq, entry) in &removed {
            self.release(&Item::Activity(key.clone(), *seq), entry);
        }
        removed.into_values().map(|entry| entry.state).collect()
    }

    fn forget(&mut self, key: &InstanceKey) {
        self.instances.remove(key);
        self.size.instances -= 1;
        self.rejected.remove(key);
    }

    /// Records whether an instance has ended, for as long as it has items.
    pub fn set_ended(&mut self, key: &InstanceKey, has_ended: bool) {
        if let Some(items) = self.instances.get_mut(key) {
            items.has_ended = has_ended;
        }
    }

    /// Returns whether an instance has items and has not ended.
    pub(crate) fn is_live(&self, key: &InstanceKey) -> bool {
        self.instances.get(key).is_some_and(|it| !it.has_ended)
    }

    /// Counts an item as rejected until it is removed.
    fn reject(&mut self, item: &Item, name: &Arc<str>, now: Timestamp) {
        if let Some(entry) = self.get_mut(item) {
            let failures = entry.failures.get_or_insert_default();
            failures.rejected.get_or_insert_with(|| (name.clone(), now));
            self.rejected.insert(item.key().clone());
        }
    }

    /// Returns the instances that may have [`ItemTracker::rejections`].
    pub(crate) fn rejected(&self) -> &BTreeSet<InstanceKey> {
        &self.rejected
    }

    /// Returns the rejected items of an instance.
    pub(crate) fn rejections(&self, key: &InstanceKey) -> impl Iterator<Item = ReturnedItem<'_>> {
        let items = self
            .rejected
            .get(key)
            .and_then(|key| self.instances.get(key));
        items
            .into_iter()
            .flat_map(Items::entries)
            .filter_map(|entry| {
                let (name, since) = entry.failures.as_ref()?.rejected.as_ref()?;
                Some(ReturnedItem {
                    name,
                    since: *since,
                    is_parked: entry.is_parked(),
                    leased_at: matches!(entry.state, ItemState::Leased { .. })
                        .then_some(entry.since),
                })
            })
    }

    /// Returns since when the item of an instance has been queued under a ticket.
    pub(crate) fn queued_since(&self, key: &InstanceKey, ticket: u64) -> Option<Timestamp> {
        let has_ticket = |entry: &&Entry| matches!(entry.state, ItemState::Queued { ticket: it, .. } if it == ticket);
        Some(self.instances.get(key)?.entries().find(has_ticket)?.since)
    }

    /// Returns the states of an instance's activities, in order.
    pub(crate) fn activities(&self, key: &InstanceKey) -> impl Iterator<Item = ItemState> {
        let items = self.instances.get(key);
        items
            .into_iter()
            .flat_map(|items| items.activities.values().map(|entry| entry.state))
    }

    /// Returns the numbers of an instance's activities, in order.
    pub(crate) fn activity_numbers(&self, key: &InstanceKey) -> impl Iterator<Item = u64> {
        let items = self.instances.get(key).into_iter();
        items.flat_map(|items| items.activities.keys().copied())
    }

    /// Returns the parked items of an instance or entity, with their states.
    pub(crate) fn parked_of(&self, key: &InstanceKey) -> Vec<(Item, ItemState)> {
        let items = self.instances.get(key).into_iter();
        let activities = items.flat_map(|it| it.activities.keys());
        let activities = activities.map(|seq| Item::Activity(key.clone(), *seq));
        let parked = activities.chain([Item::main_of(key)]).filter_map(|item| {
            let state = self.get(&item).filter(|it| it.is_parked())?.state;
            Some((item, state))
        });
        parked.collect()
    }

    /// Parks the item until it is removed. Returns whether it was not parked before.
    pub(crate) fn park(&mut self, item: &Item) -> bool {
        let Some(entry) = self.get_mut(item) else {
            return false;
        };
        let failures = entry.failures.get_or_insert_default();
        let newly = !std::mem::replace(&mut failures.parked, true);
        self.parked[item.kind() as usize] += u64::from(newly);
        newly
    }

    /// Parks an item that is too long for its worker. Returns whether it was not known to be too long.
    pub(crate) fn park_overlong(&mut self, item: &Item, bytes: u64) -> bool {
        self.park(item);
        let failures = self.get_mut(item).and_then(|entry| entry.failures.as_mut());
        failures.is_some_and(|failures| failures.overlong.replace(bytes).is_none())
    }

    /// Returns the size of an item that was too long for a worker.
    pub(crate) fn overlong(&self, item: &Item) -> Option<u64> {
        self.get(item)?.failures.as_ref()?.overlong
    }

    pub(crate) fn abandon_reason(&self, item: &Item) -> Option<&str> {
        self.get(item)?.failures.as_ref()?.abandon_reason.as_deref()
    }

    /// Returns the number of parked items by kind.
    pub fn parked(&self) -> [u64; 3] {
        self.parked
    }

    /// Returns every item and its state.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Item, ItemState)> {
        self.instances.iter().flat_map(|(key, items)| {
            let turn = items.turn.iter();
            let turn = turn.map(|entry| (Item::main_of(key), entry.state));
            let activities = items.activities.iter();
            turn.chain(
                activities.map(|(seq, entry)| (Item::Activity(key.clone(), *seq), entry.state)),
            )
        })
    }

    /// Returns whether there are no tracked items.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.instances.is_empty()
            && self.parked == [0; 3]
            && self.rejected.is_empty()
            && self.delays.is_empty()
            && self.kept == [0; 2]
            && self.size == Size::default()
    }
}
