//! Items that come back from workers: abandoned, lost with their stream, or completed without progress.

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_engine::command::CompleteTurn;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::terminate;

use super::{Class, Delay, Delayed, Dispatcher, End, Entry, FailureCause, Offer};
use crate::lease::{Body, Lease};
use crate::redelivery_policy::{DELAY_MAX, Next, RedeliveryReason};
use crate::tracker::ItemState;
use crate::{Item, LeaseId};

/// Setbacks in a row from which an item is reported to operators. With the delays between them, they take 15 s.
const REPEATED_SETBACKS: u32 = 5;

/// Items that were too large for the worker that claimed them.
#[derive(Debug, Default)]
pub struct Overlong {
    /// Delayed until another worker claims them.
    pub held: Vec<Delayed>,
    /// Turns that end terminated instances. They need no worker.
    pub ended: Vec<CompleteTurn>,
}

impl Dispatcher {
    /// Queues a delayed item again. Does nothing if it is no longer delayed under the same ticket.
    pub fn offer_delayed(&mut self, offer: Offer) {
        let Offer {
            item,
            mut class,
            ticket,
        } = offer;
        self.delays.remove(&ticket);
        if self.tracker.overlong(&item).is_some() {
            // Its workers may have a higher limit by now.
            class.suspicion = class.suspicion.with_one_more_attempt();
        }
        if let Some(ItemState::Delayed { ticket: it, lost }) = self.tracker.place(&item)
            && it == ticket
        {
            self.purge(item.key(), item.kind(), |it| it == ticket);
            self.queue(item, class, lost, End::Back);
        }
    }

    /// Ends the delays of an instance's or entity's parked items, and returns their number. An item that comes back is parked again.
    pub fn offer_parked(&mut self, key: &InstanceKey) -> u32 {
        let mut offered = 0;
        for (item, place) in self.tracker.parked_of(key) {
            if let ItemState::Delayed { ticket, .. } = place
                && let Some(delay) = self.delays.get(&ticket)
            {
                let class = delay.class.clone();
                self.offer_delayed(Offer {
                    item,
                    class,
                    ticket,
                });
                offered += 1;
            }
        }
        offered
    }

    /// Follows the commit of a turn that consumed nothing. It counts as abandoned, because the worker would complete
    /// the same turn in the same way again and again. Returns the item if it has to be delayed.
    pub(crate) fn end_idle_turn(&mut self, key: &InstanceKey) -> Option<Delayed> {
        let item = Item::Turn(key.clone());
        match self.tracker.place(&item)? {
            ItemState::Leased { lease } => {
                let lease = self.remove_lease(lease)?;
                self.redeliver(
                    lease.item,
                    lease.class,
                    None,
                    RedeliveryReason::Abandoned { by: None },
                )
            }
            ItemState::Queued { lost, .. } | ItemState::Delayed { lost, .. } => {
                // Its stream was lost earlier, so the item is queued or delayed already.
                let lease = self.remove_lease(lost?)?;
                self.forget_lost(&lease);
                None
            }
        }
    }

    /// Returns whether a worker may have had an activity before it was last queued or leased.
    pub fn is_redelivered(&self, key: &InstanceKey, seq: u64) -> bool {
        self.tracker
            .is_redelivered(&Item::Activity(key.clone(), seq))
    }

    /// Keeps a worker's explanation of why it gives an item back, until the item is completed.
    pub fn set_abandon_reason(&mut self, id: LeaseId, reason: &str) {
        let item = self.lease_mut(id).map(|lease| lease.item.clone());
        if let Some(entry) = item.and_then(|item| self.tracker.get_mut(&item)) {
            entry.set_abandon_reason(reason);
        }
    }

    /// Takes an item back from its worker, and returns it if it has to be delayed. If the client keeps the lease and
    /// has no work, there is no item to take back, and only the lease ends.
    pub fn abandon(&mut self, id: LeaseId, backoff: bool) -> Option<Delayed> {
        let lease = self.lease_mut(id)?;
        lease.owes_answer = false;
        if matches!(lease.body, Body::Kept) {
            self.release_kept(id.number);
            return None;
        }
        let lease = self.remove_lease(id.number)?;
        if self.tracker.place(&lease.item) != Some(ItemState::Leased { lease: id.number }) {
            // Its stream was lost earlier, so the item is queued or delayed already.
            self.forget_lost(&lease);
            return None;
        }
        let Lease {
            item,
            class,
            stream,
            ..
        } = lease;
        let by = stream.as_ref().map(|stream| stream.id);
        if backoff {
            return self.redeliver(item, class, None, RedeliveryReason::Abandoned { by });
        }
        if let Some(stream) = stream.filter(|it| it.origin.is_some() && class.suspicion.is_lost())
            && self.task_queues.limits_deliveries(item.key().hub)
        {
            // Its node may have returned the item because of a last delivery, and would return the next one, too.
            stream.suspects.pause();
        }
        if let (Some(stream), Some(entry)) = (by, self.tracker.get_mut(&item)) {
            entry.set_abandoned_by(stream);
        }
        self.queue(item, class, None, End::Front);
        None
    }

    /// Counts that a leased item was abandoned or lost. Queues it at the front, or returns it if it has to be delayed.
    fn redeliver(
        &mut self,
        item: Item,
        class: Class,
        lost: Option<u64>,
        reason: RedeliveryReason,
    ) -> Option<Delayed> {
        let work = self.stats.work(item.key().hub, item.kind());
        match reason {
            RedeliveryReason::Lost => work.lost += 1,
            RedeliveryReason::Abandoned { .. } => work.abandoned += 1,
        }
        if let Item::Batch(key) = &item {
            self.batch_limits.shrink(key);
        }
        let deliveries_max = self.task_queues.deliveries_max(&item, &class);
        let entry = self.tracker.get_mut(&item)?;
        let rest = match class.is_given_back() && deliveries_max.is_none() {
            true => entry.rest_of_round(self.now),
            false => Duration::ZERO,
        };
        // Another stream has abandoned the item during its delay. The delay continues unchanged.
        let (delay, class) = match rest.is_zero() {
            false => (rest, class),
            true => {
                let attempts = entry.count_setback();
                let mut class = class.for_all_streams();
                let is_last = deliveries_max == Some(attempts.saturating_add(1));
                class.suspicion = class.suspicion.with_last(is_last);
                if deliveries_max.is_some_and(|max| attempts >= max) {
                    self.task_queues
                        .fail(&item, &class, FailureCause::Deliveries(attempts));
                    // The commit of the failure ends the delay.
                    return Some(self.put_off(item, class, lost, DELAY_MAX, None));
                }
                match self.redelivery.after(attempts, reason) {
                    Next::Now => {
                        self.queue(item, class, lost, End::Front);
                        return None;
                    }
                    Next::After(delay) => (delay, class),
                    Next::Parked(_) if deliveries_max.is_some() => (DELAY_MAX, class),
                    Next::Parked(delay) => {
                        self.park(&item, &class, attempts, delay);
                        (delay, class)
                    }
                }
            }
        };
        if lost.is_none() && deliveries_max.is_none() && self.set_aside_if_too_many(&item) {
            return None;
        }
        let by = match reason {
            RedeliveryReason::Abandoned { by } => by,
            RedeliveryReason::Lost => None,
        };
        Some(self.put_off(item, class, lost, delay, by))
    }

    /// Parks an item that is too large for the worker of a stream, and offers it to all other streams. If the worker
    /// received it, it would lose its connection, and all its other items with it.
    pub(super) fn hold(
        &mut self,
        item: Item,
        class: Class,
        stream: u64,
        bytes: u64,
        turn: Option<&TurnContext>,
    ) {
        self.overlong
            .ended
            .extend(turn.and_then(|it| terminate(it, self.now)));
        if self.tracker.hold(&item, bytes) {
            tracing::warn!(
                partition = %self.partition,
                hub = item.key().hub.0,
                instance = %item.key().id,
                name = %class.name,
                kind = item.kind().name(),
                bytes,
                "a work item is too large for its worker, so it waits for another one; raise work_items.message_max and the \
                 workers' own limit, or terminate the instance and use smaller payloads or a shorter history"
            );
        }
        let delay = self.redelivery.park_retry;
        // The class keeps its refusals. Otherwise two such streams would wake each other for the turn without end.
        let held = self.put_off(item, class, None, delay, Some(stream));
        self.overlong.held.push(held);
    }

    /// Returns the turns that were too long since the last call.
    pub fn take_overlong(&mut self) -> Overlong {
        std::mem::take(&mut self.overlong)
    }

    /// Delays an item. The stream `by` may not claim it before the delay ends, but other streams may.
    fn put_off(
        &mut self,
        item: Item,
        class: Class,
        lost: Option<u64>,
        delay: Duration,
        by: Option<u64>,
    ) -> Delayed {
        let ticket = self.next_number();
        self.tracker
            .put(&item, ItemState::Delayed { ticket, lost }, self.now);
        self.tracker.keep(&item);
        self.task_queues.note_item(&item);
        if let Some(stream) = by {
            self.offer_to_others(&item, class.clone().also_refused_by(stream), ticket, delay);
        }
        let (setbacks, parked) = self.tracker.failures(&item);
        if parked || setbacks >= REPEATED_SETBACKS || self.tracker.abandon_reason(&item).is_some() {
            self.tracker.refuse(&item, &class.name, self.now);
        }
        let waiting = Delay {
            hub: item.key().hub,
            kind: item.kind(),
            class: class.clone(),
            until: self.now + delay,
            parked,
            repeated_in: (setbacks >= REPEATED_SETBACKS).then(|| item.key().id.clone()),
        };
        self.delays.insert(ticket, waiting);
        let offer = Offer {
            item,
            class,
            ticket,
        };
        (offer, delay)
    }

    /// Lets streams that have not abandoned a delayed item claim it.
    fn offer_to_others(&mut self, item: &Item, class: Class, ticket: u64, delay: Duration) {
        if let Some(entry) = self.tracker.get_mut(item) {
            entry.begin_round(self.now + delay);
        }
        self.queue_for_others(item, class, ticket);
    }

    /// Queues an item for the streams that its class does not exclude.
    pub(super) fn queue_for_others(&mut self, item: &Item, class: Class, ticket: u64) {
        self.enqueue(Entry {
            item: item.clone(),
            class,
            ticket,
            since: self.now,
            end: End::Back,
        });
    }

    fn park(&mut self, item: &Item, class: &Class, attempts: u32, delay: Duration) {
        if self.tracker.park(item) {
            tracing::warn!(
                partition = %self.partition,
                hub = item.key().hub.0,
                instance = %item.key().id,
                kind = item.kind().name(),
                name = %class.name,
                attempts,
                retry = ?delay,
                "a work item is parked, because workers have abandoned it or were lost with it too often in a row",
            );
        }
    }

    /// Queues the items of a lost stream at the front, except those that are being committed. Returns the items that
    /// were lost too often in a row and have to be delayed.
    pub fn stream_lost(&mut self, stream: u64) -> Vec<Delayed> {
        let numbers = self.remove_stream(stream).into_iter();
        numbers.filter_map(|number| self.lose(number)).collect()
    }

    /// Lets streams take further suspects beside those that they have outlived.
    pub fn clear_suspects(&mut self) {
        let cleared = self.leases.values().filter_map(|lease| {
            let cleared = lease
                .class
                .suspicion
                .cleared_after(self.now.since(lease.since));
            Some((lease.id.number, cleared?))
        });
        let mut cleared = Vec::from_iter(cleared);
        cleared.sort_unstable_by_key(|(number, _)| *number);
        for (number, cleared) in cleared {
            let lease = self.leases.get_mut(&number).expect("just seen");
            let (kind, class) = (lease.item.kind(), lease.class.clone());
            if let Some(stream) = &lease.stream {
                stream.suspects.add(kind, cleared);
                stream.suspects.remove(kind, class.suspicion);
                lease.class.suspicion = cleared;
                self.woken
                    .push((stream.spec.hub, kind, class.for_all_streams()));
            }
        }
    }

    pub(super) fn lose(&mut self, number: u64) -> Option<Delayed> {
        self.withdraw_offer(number);
        self.task_queues.end_lease(number);
        let lease = self.leases.get_mut(&number)?;
        if !lease.owes_answer {
            self.task_queues.reserve_place(&lease.item);
        }
        if let Some(stream) = lease.stream.take() {
            lease.owes_answer &= !stream.echoes_tokens();
            let kind = lease.item.kind();
            stream.suspects.remove(kind, lease.class.suspicion);
            stream.free_slot(kind);
        }
        if matches!(lease.body, Body::Kept) {
            self.release_kept(number);
            return None;
        }
        // Parts of a completion are kept. The last part may still arrive, and would be taken for the whole without the
        // others.
        if lease.committing > 0 {
            return None;
        }
        let (item, mut class) = (lease.item.clone(), lease.class.clone());
        class.suspicion = class.suspicion.raised(self.now.since(lease.since));
        self.redeliver(item, class, Some(number), RedeliveryReason::Lost)
    }
}
