//! Items that come back from workers: abandoned, lost with their stream, or too large to be sent.

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::terminate;

use super::{Dispatcher, Position};
use crate::lease::redelivery_policy::{DELAY_MAX, Next, RedeliveryReason};
use crate::queue::Entry;
use crate::queue::tracker::ItemState;
use crate::{Class, FailureCause, Item, LeaseId, Offer, WorkKind};

impl Dispatcher {
    /// Queues a delayed or withheld item again. Does nothing if it is no longer delayed under the same ticket.
    pub fn offer_delayed(&mut self, offer: Offer) {
        let Offer {
            item,
            mut class,
            ticket,
            is_withheld,
        } = offer;
        self.tracker.end_delay(ticket);
        if self.tracker.overlong(&item).is_some() {
            // Its workers may have a higher limit by now.
            class.suspicion = class.suspicion.with_one_more_attempt();
        }
        if let Some(ItemState::Delayed { ticket: it, lost }) = self.tracker.state(&item)
            && it == ticket
        {
            let since = self.tracker.since(&item).filter(|_| is_withheld);
            self.purge(item.key(), item.kind(), |it| it == ticket);
            self.queue(
                item,
                class,
                lost,
                since.map_or(Position::Back, Position::Since),
            );
        }
    }

    /// Ends the delays of an instance's or entity's parked items, and returns their number. An item that comes back is parked again.
    pub fn offer_parked(&mut self, key: &InstanceKey) -> u32 {
        let mut offered = 0;
        for (item, state) in self.tracker.parked_of(key) {
            if let ItemState::Delayed { ticket, .. } = state
                && let Some(delay) = self.tracker.delays().get(&ticket)
            {
                let class = delay.class.clone();
                self.offer_delayed(Offer {
                    item,
                    class,
                    ticket,
                    is_withheld: false,
                });
                offered += 1;
            }
        }
        offered
    }

    /// Keeps a worker's explanation of why it gives an item back, until the item is completed.
    pub fn set_abandon_reason(&mut self, id: LeaseId, reason: &str) {
        if let Some(entry) = self
            .leases
            .get(id)
            .and_then(|it| self.tracker.get_mut(&it.item))
        {
            entry.set_abandon_reason(reason);
        }
    }

    /// Takes an item back from its worker. If the client keeps the lease and has no work, only the lease ends. Returns false if it
    /// has ended already.
    pub fn abandon(&mut self, id: LeaseId, backoff: bool) -> bool {
        self.leases.expect_no_response(id);
        self.take_back(id, backoff)
    }

    /// Does the same, whether or not the worker has responded.
    pub(super) fn take_back(&mut self, id: LeaseId, backoff: bool) -> bool {
        let Some(lease) = self.leases.get(id) else {
            self.flow_control.note_late_response(id);
            return false;
        };
        // After the loss of its stream, the item is queued or delayed already.
        if lease.is_kept() || !self.tracker.is_leased_as(&lease.item, id.number) {
            self.release_lease(id.number);
            return true;
        }
        let lease = self.end_lease(id.number).expect("just seen");
        let stream = lease.stream().cloned();
        let (item, class, by) = (lease.item, lease.class, stream.as_ref().map(|it| it.id));
        if backoff && class.is_held() && self.holds.rest(&item) {
            self.untrack(&item);
            return true;
        }
        if backoff {
            self.redeliver(item, class, None, RedeliveryReason::Abandoned { by });
            return true;
        }
        if let Some(stream) = stream.filter(|it| it.origin.is_some() && class.suspicion.is_lost())
            && self.flow_control.limits_deliveries(item.key().hub)
        {
            // Its node may have returned the item because of a last delivery, and would return the next one, too.
            stream.suspects.pause();
        }
        if let (Some(stream), Some(entry)) = (by, self.tracker.get_mut(&item)) {
            entry.set_abandoned_by(stream);
        }
        self.queue(item, class, None, Position::Front);
        true
    }

    /// Queues the items of a lost stream at the front, except those that are being committed.
    pub fn stream_lost(&mut self, stream: u64) {
        self.flow_control.end_stream(stream);
        // The oldest ends up first.
        for number in self.leases.of_stream(stream).into_iter().rev() {
            self.lose(number);
        }
    }

    pub(super) fn lose(&mut self, number: u64) {
        if let Some(key) = self
            .leases
            .set_offered(number, false)
            .map(|it| it.item.key().clone())
        {
            self.purge(&key, WorkKind::Orchestration, |it| it == number);
        }
        self.flow_control.end_lease(number);
        if let Some(lease) = self.leases.by_number(number).filter(|it| !it.owes_response) {
            self.flow_control.reserve_instance_slot(&lease.item);
        }
        match self.leases.lose(number) {
            Some(lease) if lease.is_kept() => self.release_lease(number),
            // The lease keeps the parts of a completion. The last part may still arrive, and would be taken for the whole without the
            // others.
            Some(lease) if lease.committing == 0 => {
                let (item, mut class) = (lease.item.clone(), lease.class.clone());
                class.suspicion = class.suspicion.raised(self.now.since(lease.since));
                self.redeliver(item, class, Some(number), RedeliveryReason::Lost);
            }
            Some(_) | None => {}
        }
    }

    /// Counts that a leased item was abandoned or lost, and queues it at the front or delays it.
    pub(super) fn redeliver(
        &mut self,
        item: Item,
        class: Class,
        lost: Option<u64>,
        reason: RedeliveryReason,
    ) {
        let work = self.recorder.stats.work(item.key().hub, item.kind());
        match reason {
            RedeliveryReason::Lost => work.lost += 1,
            RedeliveryReason::Abandoned { .. } | RedeliveryReason::Mismatch { .. } => {
                work.abandoned += 1;
            }
        }
        if let Item::Batch(key) = &item {
            self.batch_limits.shrink(key);
        }
        let deliveries_max = match reason {
            RedeliveryReason::Mismatch { .. } => None,
            _ => self.flow_control.deliveries_max(&item, &class),
        };
        let Some(entry) = self.tracker.get_mut(&item) else {
            return;
        };
        let rest = match class.is_given_back() && deliveries_max.is_none() {
            true => entry.rest_of_round(self.now),
            false => Duration::ZERO,
        };
        // Another stream has abandoned the item during its delay. The delay continues unchanged.
        let (delay, class) = match rest.is_zero() {
            false => (rest, class),
            true => {
                let attempts = entry.count_failed_delivery();
                let mut class = class.for_all_streams();
                let is_last = deliveries_max == Some(attempts.saturating_add(1));
                class.suspicion = class.suspicion.with_last(is_last);
                if deliveries_max.is_some_and(|max| attempts >= max) {
                    self.flow_control
                        .fail(&item, &class, FailureCause::Deliveries(attempts));
                    // The commit of the failure ends the delay.
                    return self.put_off(item, class, lost, DELAY_MAX, None);
                }
                match self.redelivery.after(attempts, reason) {
                    Next::Now => return self.queue(item, class, lost, Position::Front),
                    Next::After(delay) => (delay, class),
                    Next::Parked(_) if deliveries_max.is_some() => (DELAY_MAX, class),
                    Next::Parked(delay) => {
                        if self.tracker.park(&item) {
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
                        (delay, class)
                    }
                }
            }
        };
        if lost.is_none() && deliveries_max.is_none() && self.paging.set_aside(&self.tracker, &item)
        {
            self.untrack(&item);
            return self.flow_control.note_item(&item);
        }
        let by = match reason {
            RedeliveryReason::Abandoned { by } | RedeliveryReason::Mismatch { by } => by,
            RedeliveryReason::Lost => None,
        };
        self.put_off(item, class, lost, delay, by);
    }

    /// Parks an item that is too large for the worker of a stream, and offers it to all other streams. If the worker
    /// received it, it would lose its connection, and all its other items with it.
    pub(super) fn park_overlong(
        &mut self,
        item: Item,
        class: Class,
        stream: u64,
        bytes: u64,
        turn: Option<&TurnContext>,
    ) {
        self.effects
            .ended
            .extend(turn.and_then(|it| terminate(it, self.now)));
        if self.tracker.park_overlong(&item, bytes) {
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
        // The class keeps its rejections. Otherwise two such streams would wake each other for the turn without end.
        self.put_off(item, class, None, delay, Some(stream));
    }

    /// Delays an item. The stream `by` may not claim it before the delay ends, but other streams may.
    pub(super) fn put_off(
        &mut self,
        item: Item,
        class: Class,
        lost: Option<u64>,
        delay: Duration,
        by: Option<u64>,
    ) {
        let (ticket, until) = (self.leases.next_number(), self.now + delay);
        self.tracker
            .delay((&item, class.clone()), (ticket, lost), (self.now, until));
        self.flow_control.note_item(&item);
        if let (Some(stream), Some(entry)) = (by, self.tracker.get_mut(&item)) {
            entry.begin_round(until);
            let class = class.clone().also_rejected_by(stream);
            self.enqueue(Entry::at_back(item.clone(), class, ticket, self.now));
        }
        let offer = Offer {
            item,
            class,
            ticket,
            is_withheld: false,
        };
        self.effects.delayed.push((offer, delay));
    }
}
