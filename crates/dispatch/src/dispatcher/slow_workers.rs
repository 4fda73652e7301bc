//! Turns of workers that do not answer, for example because their process is frozen.
//!
//! A turn has no effects, so a second worker may run it. A slow turn stays leased, and is offered to all other streams. If
//! one of them claims it, the first lease ends. Activities and operations of entities have effects, and stay with their worker.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_types::{NodeId, Timestamp};

use super::Dispatcher;
use crate::lease::{Body, Lease};
use crate::{LeaseId, StreamAddress, StreamState, WorkKind};

/// How long a stream that has lost a turn and completes nothing gets no new items. By then, its node has found out whether
/// the worker answers pings.
const STALL: Duration = Duration::from_secs(40);

/// A stream that has lost a turn. It gets no new items until its worker answers, or this is dropped.
#[derive(Debug)]
pub(super) struct Stalled {
    stream: Arc<StreamState>,
    since: Timestamp,
    /// The lease of that turn, and its instance.
    pub(super) lease: LeaseId,
    pub(super) key: InstanceKey,
}

impl Stalled {
    fn new(stream: Arc<StreamState>, since: Timestamp, lease: LeaseId, key: InstanceKey) -> Self {
        stream
            .stalled_at
            .fetch_max(since.seconds, Ordering::Relaxed);
        stream.stalls.fetch_add(1, Ordering::Relaxed);
        Self {
            stream,
            since,
            lease,
            key,
        }
    }

    fn is_over(&self, now: Timestamp) -> bool {
        now.since(self.since) >= STALL
            || self.stream.answered_at.load(Ordering::Relaxed) >= self.since.seconds
    }
}

impl Drop for Stalled {
    fn drop(&mut self) {
        self.stream.stalls.fetch_sub(1, Ordering::Relaxed);
        self.stream.waker.wake();
    }
}

impl Dispatcher {
    /// Offers the turns that were leased for longer than `patience` to other streams, and ends the stalls that are over. The
    /// patience doubles each time that a turn changes its worker, so that one that is slow everywhere still ends.
    pub fn offer_slow_turns(&mut self, patience: Duration) {
        self.end_stalls();
        let is_slow = |lease: &&Lease| {
            let may_move =
                matches!(lease.body, Body::Turn(_)) && lease.committing == 0 && !lease.is_offered;
            let allowed = || patience * (1 << self.tracker.failures(&lease.item).0.min(10));
            may_move && !patience.is_zero() && self.now.since(lease.since) > allowed()
        };
        let mut slow: Vec<u64> = self
            .leases
            .values()
            .filter(is_slow)
            .map(|lease| lease.id.number)
            .collect();
        slow.sort_unstable();
        for number in slow {
            let lease = self.leases.get_mut(&number).expect("just seen");
            let Some(stream) = &lease.stream else {
                continue;
            };
            let (item, class) = (
                lease.item.clone(),
                lease.class.clone().also_refused_by(stream.id),
            );
            lease.is_offered = true;
            self.queue_for_others(&item, class, number);
        }
    }

    /// The streams get work again with the next repeated wake-up, also from other partitions.
    fn end_stalls(&mut self) {
        self.stalled.retain(|it| !it.is_over(self.now));
    }

    /// Ends the stall of a stream whose late answer shows that its worker lives.
    pub(super) fn note_slow_answer(&mut self, is_answered: impl Fn(&Stalled) -> bool) {
        if let Some(index) = self.stalled.iter().position(is_answered) {
            let Stalled { stream, .. } = &self.stalled.swap_remove(index);
            let at = stream
                .stalled_at
                .load(Ordering::Relaxed)
                .max(self.now.seconds);
            stream.answered_at.fetch_max(at, Ordering::Relaxed);
        }
    }

    /// Returns the streams that are stalled because of a turn of this partition. `here` is this node.
    pub(crate) fn stalled_streams(&self, here: NodeId) -> Vec<StreamAddress> {
        let stalled = self.stalled.iter().filter(|it| it.stream.is_stalled());
        stalled.map(|it| it.stream.address(here)).collect()
    }

    /// Ends the lease of a slow turn that another stream claims. Returns false if the answer has arrived meanwhile.
    pub(super) fn take_from_slow_worker(&mut self, number: u64) -> bool {
        let Some(lease) = self.leases.get_mut(&number) else {
            return false;
        };
        // The claim has removed the queue entry.
        lease.is_offered = false;
        if lease.committing > 0 {
            return false;
        }
        let lease = self.remove_lease(number).expect("just seen");
        self.stats
            .work(lease.item.key().hub, lease.item.kind())
            .lost += 1;
        if let Some(entry) = self.tracker.get_mut(&lease.item) {
            entry.count_setback();
        }
        if let Some(stream) = lease.stream
            && stream.answered_at.load(Ordering::Relaxed) <= lease.since.seconds
        {
            if !stream.is_stalled() {
                tracing::info!(
                    partition = %self.partition,
                    instance = %lease.item.key().id,
                    worker = stream.spec.worker_id,
                    "a worker has completed nothing for a while; other workers get its turns"
                );
            }
            let key = lease.item.key().clone();
            self.stalled
                .push(Stalled::new(stream, self.now, lease.id, key));
        }
        true
    }

    /// Removes the queue entry of a slow turn whose lease ends in another way.
    pub(super) fn withdraw_offer(&mut self, number: u64) {
        if let Some(lease) = self.leases.get_mut(&number)
            && std::mem::take(&mut lease.is_offered)
        {
            let key = lease.item.key().clone();
            self.purge(&key, WorkKind::Orchestration, |it| it == number);
        }
    }
}
