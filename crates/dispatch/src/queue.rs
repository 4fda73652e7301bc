//! The ordinary queues of a partition, one for each task hub and kind of work. Work that needs a permit waits in
//! [flow control](crate::flow_control) instead.
//!
//! A queue entry only identifies its item. The [tracker] knows whether the entry is still current, and the work itself is read from
//! the partition's state when the item is claimed.

pub(crate) mod backlogs;
pub(crate) mod fair_queue;
mod queue_age;
pub(crate) mod ready_counts;
#[cfg(test)]
mod tests;
pub(crate) mod tiers;
pub(crate) mod tracker;

use std::time::Duration;

use foldhash::HashMap;
use longhaul_engine::InstanceKey;
use longhaul_limiter::Priority;
use longhaul_types::{HubId, Timestamp};

use self::backlogs::{FirstWork, LedPartition};
use self::fair_queue::{FairQueue, Taken};
use self::queue_age::QueueAge;
use self::tiers::Tier;
use crate::{Class, Effects, Item, ReadyCounts, WorkKind};

/// The items that streams may claim without a permit.
#[derive(Debug)]
pub(crate) struct ReadyQueue {
    queues: HashMap<(HubId, WorkKind), Waiting>,
    counts: ReadyCounts,
    led: LedPartition,
}

/// The queued items of one hub and kind.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    pub(crate) queue: FairQueue<InstanceKey, Queued>,
    /// Delayed items, which may be claimed by streams that have not abandoned them.
    pub(crate) given_back: FairQueue<InstanceKey, Queued>,
    ages: QueueAge,
    first_work: FirstWork,
}

/// An entry of a queue or a gate.
#[derive(Debug)]
pub struct Queued {
    pub(crate) item: Item,
    /// Must match the ticket in the item's state. If it does not, the entry is outdated.
    pub(crate) ticket: u64,
    /// The second in which it was queued.
    pub(crate) since: i64,
    priority: Priority,
    /// For an entity at a gate, the number of operations that were ready when it got there; otherwise 1.
    pub(crate) operations: u16,
}

/// An item on its way into a queue.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) item: Item,
    pub(crate) class: Class,
    pub(crate) ticket: u64,
    /// Since when it has been ready.
    pub(crate) since: Timestamp,
    pub(crate) end: End,
}

/// The end of the queue at which an item is added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Front,
    Back,
}

/// The result of [`ReadyQueue::pop`].
#[derive(Debug)]
pub(crate) enum Popped {
    /// The next item. If it is part of a backlog, also how long it has waited there.
    Item(Taken<Queued>, Option<Duration>),
    /// The next item, which has this class, stays queued for other streams.
    Left(Class),
}

impl Entry {
    pub(crate) fn at_back(item: Item, class: Class, ticket: u64, since: Timestamp) -> Self {
        Self {
            item,
            class,
            ticket,
            since,
            end: End::Back,
        }
    }

    pub(crate) fn into_queued(self) -> (Class, Queued) {
        let queued = Queued {
            item: self.item,
            ticket: self.ticket,
            since: self.since.seconds,
            priority: self.class.priority,
            operations: 1,
        };
        (self.class, queued)
    }
}

impl Waiting {
    /// Returns the number of items, including the delayed ones.
    pub(crate) fn len(&self) -> usize {
        self.queue.len() + self.given_back.len()
    }

    /// Returns the second in which the oldest item was queued, ignoring the delayed ones.
    pub(crate) fn oldest(&self) -> Option<i64> {
        self.ages.oldest()
    }

    /// Returns the first priority of the items of a tier that a stream may take.
    pub(crate) fn first_priority(
        &self,
        tier: Tier,
        takes: impl Fn(&Class) -> bool,
    ) -> Option<Priority> {
        let takes =
            |class: &Class| tier.has_queued(self.first_work.is_backlog(class)) && takes(class);
        let first =
            [&self.given_back, &self.queue].map(|it| it.classes().find(|(class, ..)| takes(class)));
        first
            .into_iter()
            .flatten()
            .map(|(class, ..)| class.priority)
            .min()
    }

    /// Follows a change of the queued items of a class.
    fn count_first_work(
        &mut self,
        (hub, kind, class): (HubId, WorkKind, &Class),
        led: &LedPartition,
        counts: &ReadyCounts,
    ) {
        if class.is_first() && !class.is_given_back() {
            let size = self.queue.size(class);
            self.first_work
                .update((hub, kind, class), size, led, counts);
        }
    }
}

impl ReadyQueue {
    /// Creates empty queues, and resets the counts that streams read.
    pub(crate) fn new(counts: ReadyCounts, led: LedPartition) -> Self {
        counts.clear();
        Self {
            queues: HashMap::default(),
            counts,
            led,
        }
    }

    pub(crate) fn counts(&self) -> &ReadyCounts {
        &self.counts
    }

    pub(crate) fn get(&self, hub: HubId, kind: WorkKind) -> Option<&Waiting> {
        self.queues.get(&(hub, kind))
    }

    /// Returns all queues, in no particular order.
    pub(crate) fn all(&self) -> impl Iterator<Item = (HubId, WorkKind, &Waiting)> {
        let queues = self.queues.iter();
        queues.map(|((hub, kind), waiting)| (*hub, *kind, waiting))
    }

    /// Adds an entry, and asks for a stream to be woken.
    pub(crate) fn push(&mut self, entry: Entry, effects: &mut Effects) {
        let (since, end, flow) = (entry.since, entry.end, entry.item.key().clone());
        let (hub, kind) = (flow.hub, entry.item.kind());
        let (mut class, queued) = entry.into_queued();
        if end == End::Front {
            // It has had its turn, so it is not part of a backlog.
            class = class.first(false);
        }
        let waiting = self.queues.entry((hub, kind)).or_default();
        let queue = if class.is_given_back() {
            &mut waiting.given_back
        } else {
            waiting.ages.add(since.seconds);
            &mut waiting.queue
        };
        match end {
            End::Front => queue.push_front(&class, &flow, queued, since),
            End::Back => queue.push_back(&class, &flow, queued, since),
        }
        waiting.count_first_work((hub, kind, &class), &self.led, &self.counts);
        self.counts.add(hub, kind, class.priority);
        effects.woken.push((hub, kind, class));
    }

    /// Takes the next item of a tier whose class a stream `takes`. If `leaves` returns true for that item, it moves to the front
    /// instead. Delayed items are never left.
    pub(crate) fn pop(
        &mut self,
        (hub, kind): (HubId, WorkKind),
        (tier, now): (Tier, Timestamp),
        takes: impl Fn(&Class) -> bool,
        leaves: impl FnOnce(&Item) -> bool,
    ) -> Option<Popped> {
        let waiting = self.queues.get_mut(&(hub, kind))?;
        let takes =
            |class: &Class| tier.has_queued(waiting.first_work.is_backlog(class)) && takes(class);
        let given_back = waiting.given_back.pop(now, takes);
        let mut taken = given_back.or_else(|| waiting.queue.pop(now, takes))?;
        let mut backlog_waited = None;
        if !taken.class.is_given_back() {
            if leaves(&taken.item.item) {
                let (flow, since) = (taken.item.item.key().clone(), now - taken.waited);
                waiting
                    .queue
                    .push_front(&taken.class, &flow, taken.item, since);
                return Some(Popped::Left(taken.class));
            }
            waiting.ages.remove(taken.item.since);
            if waiting.first_work.is_backlog(&taken.class) {
                backlog_waited = Some(taken.waited);
                taken.waited = taken.waited.min(waiting.first_work.serve_backlog(now));
            }
            waiting.count_first_work((hub, kind, &taken.class), &self.led, &self.counts);
        }
        self.counts.subtract(hub, kind, taken.class.priority, 1);
        Some(Popped::Item(taken, backlog_waited))
    }

    /// Adds the first work of a queue to the backlogs that other partitions of this node have begun.
    pub(crate) fn join_backlogs(&mut self, hub: HubId, kind: WorkKind) {
        if let Some(waiting) = self.queues.get_mut(&(hub, kind)) {
            waiting.first_work.join_backlogs(kind, &self.counts);
        }
    }

    /// Removes the entries of an instance whose ticket matches.
    pub(crate) fn purge(
        &mut self,
        key: &InstanceKey,
        kind: WorkKind,
        matches: impl Fn(u64) -> bool,
    ) {
        let Some(waiting) = self.queues.get_mut(&(key.hub, kind)) else {
            return;
        };
        let goes = |queued: &Queued| {
            let goes = matches(queued.ticket);
            if goes {
                self.counts.subtract(key.hub, kind, queued.priority, 1);
            }
            goes
        };
        let removed = waiting.queue.purge(key, |queued| {
            let goes = goes(queued);
            if goes {
                waiting.ages.remove(queued.since);
            }
            goes
        });
        waiting.given_back.purge(key, goes);
        if removed > 0 {
            for class in waiting.first_work.classes() {
                waiting.count_first_work((key.hub, kind, &class), &self.led, &self.counts);
            }
        }
    }

    /// Removes all entries of a hub. The cost of this call depends only on the number of classes.
    pub(crate) fn drain(&mut self, hub: HubId) -> impl Iterator<Item = (Class, Queued)> + use<> {
        let mut drained = Vec::new();
        for kind in WorkKind::ALL {
            let Some(waiting) = self.queues.remove(&(hub, kind)) else {
                continue;
            };
            waiting.first_work.end(kind, &self.counts);
            for queue in [waiting.given_back, waiting.queue] {
                for (class, items, _) in queue.classes() {
                    self.counts.subtract(hub, kind, class.priority, items);
                }
                drained.push(queue);
            }
        }
        let taken = drained.into_iter().flat_map(|mut queue| {
            std::iter::from_fn(move || queue.pop(Timestamp::EPOCH, |_| true))
        });
        taken.map(|it| (it.class, it.item))
    }
}
