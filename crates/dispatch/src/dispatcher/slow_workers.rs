//! Work items of workers that do not respond, for example because their process is frozen.
//!
//! A turn has no effects, so a second worker may run it. A slow turn stays leased, and is offered to all other streams. If
//! one of them claims it, the first lease ends. Activities and operations of entities have effects, and stay with their worker until
//! their lease is overdue.

use std::time::Duration;

use super::Dispatcher;
use crate::lease::Body;
use crate::queue::Entry;
use crate::{Item, WorkKind};

impl Dispatcher {
    /// Offers the turns that were leased for longer than `timeout` to other streams, and ends the stalls and suspicions that are
    /// over. The timeout doubles each time that a turn changes its worker, so that one that is slow everywhere still ends.
    pub fn check_leases(&mut self, timeout: Duration) {
        self.stalls.expire(self.now);
        let slow = self.leases.numbers(|lease| {
            let may_move = matches!(lease.body, Body::Turn(_)) && lease.is_running();
            let allowed = || timeout * (1 << self.tracker.failures(&lease.item).0.min(10));
            may_move && !timeout.is_zero() && self.now.since(lease.since) > allowed()
        });
        for number in slow {
            if let Some(lease) = self.leases.set_offered(number, true)
                && let Some(stream) = lease.stream()
            {
                let class = match lease.class.clone() {
                    // Otherwise a later hold would count this stream among those that cannot run the turn.
                    class if class.is_held() => class.for_all_streams(),
                    class => class,
                };
                let class = class.also_rejected_by(stream.id);
                let entry = Entry::at_back(lease.item.clone(), class, number, self.now);
                self.enqueue(entry);
            }
        }
        self.leases.clear_suspects(self.now, &mut self.effects);
    }

    /// Ends the lease of a slow turn that another stream claims. Returns false if the response has arrived meanwhile.
    pub(super) fn take_from_slow_worker(&mut self, number: u64) -> bool {
        // The claim has removed the queue entry.
        self.leases.set_offered(number, false);
        if self
            .leases
            .by_number(number)
            .is_none_or(|it| it.committing > 0)
        {
            return false;
        }
        let lease = self.end_lease(number).expect("just seen");
        let stats = &mut self.recorder.stats;
        stats.work(lease.item.key().hub, lease.item.kind()).lost += 1;
        if let Some(entry) = self.tracker.get_mut(&lease.item) {
            entry.count_failed_delivery();
        }
        self.stalls.begin(self.partition, lease, self.now);
        true
    }

    /// Abandons the items that have been leased for longer than `max` allows for their kind, and returns them. A maximum of zero
    /// means no limit.
    pub fn take_back_overdue(&mut self, max: impl Fn(WorkKind) -> Duration) -> Vec<Item> {
        let mut items = Vec::new();
        for number in self.leases.overdue(self.now, max) {
            let lease = self.leases.by_number(number).expect("just seen");
            // Its worker has not given up, so the response may still arrive.
            self.tokenless.expect_response(lease);
            items.push(lease.item.clone());
            self.abandon(lease.id, true);
        }
        items
    }
}
