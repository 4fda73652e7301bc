//! Leases across leaders and streams. The next leader takes over the activities and batches that are leased, and offers the others.
//!
//! ```text
//!   ready when leadership begins ──► withheld ─┬─ a node reports a lease ──► leased
//!                                              └─ all nodes have responded ──► queued
//! ```
//!
//! Turns are offered again at once. Replaying a turn twice has no effect, and only the first completion counts.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::Timestamp;
use tokio::time::Instant;

use super::Dispatcher;
use crate::lease::{Body, Holder, Lease, Stalls};
use crate::load_item::{delivered_activity, delivered_batch};
use crate::queue::tracker::ItemState;
use crate::{
    Class, Item, LeaseHolder, LeaseId, Offer, RunTimes, StreamLease, StreamLeases, StreamState,
};

/// How long an item stays leased after the node of its stream has stopped, unless its worker reconnects. SDKs back off for up to 30 s,
/// and their gRPC libraries add to that.
pub const RECONNECT_MAX: Duration = Duration::from_secs(2 * 60);

/// The same for a worker that may be running the item without a way to show it: it is shutting down, reconnects only when it is idle,
/// or cannot be told from others.
pub const UNSEEN_MAX: Duration = Duration::from_secs(15 * 60);

/// The result of reporting a lease to the leader of its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takeover {
    /// The leader holds the lease from now on.
    Taken,
    /// The lease may still be valid, so the reporting node has to keep it for the next leader: this replica holds it
    /// already, or does not lead any more.
    Declined,
    /// The work is done, or leased to another worker.
    Ended,
}

impl Dispatcher {
    /// Delays an item that has been ready since this time, until it is passed to [`Dispatcher::offer_delayed`]. Returns `None` if the
    /// item is already queued, delayed or leased.
    pub(super) fn withhold(&mut self, item: Item, class: Class, since: Timestamp) -> Option<Offer> {
        if self.tracker.state(&item).is_some() {
            return None;
        }
        let ticket = self.leases.next_number();
        let state = ItemState::Delayed { ticket, lost: None };
        self.tracker.put(&item, state, since).inherit();
        Some(Offer {
            item,
            class,
            ticket,
            is_withheld: true,
        })
    }

    /// Takes over a lease that an earlier leader gave, or moves one to the new stream of its worker. `stream` is `None` while the
    /// worker reconnects.
    pub fn take_over(
        &mut self,
        tables: &mut dyn Tables,
        lease: &StreamLease,
        stream: Option<&Arc<StreamState>>,
    ) -> Result<Takeover, TableFault> {
        let Some((item, class, body)) = leased_item(tables, lease)? else {
            return Ok(Takeover::Ended);
        };
        match self.tracker.state(&item) {
            Some(ItemState::Leased { lease: held }) if held == lease.id.number => {
                return Ok(self.follow_worker(lease, stream));
            }
            Some(ItemState::Leased { .. }) => return Ok(Takeover::Ended),
            // The reporting node has not learned that this leader has ended the lease, for example because it was abandoned.
            _ if self.leases.is_own(lease.id) && !self.leases.contains(lease.id) => {
                return Ok(Takeover::Ended);
            }
            Some(ItemState::Queued { ticket, lost } | ItemState::Delayed { ticket, lost }) => {
                self.tracker.end_delay(ticket);
                self.purge(item.key(), item.kind(), |it| it == ticket);
                if let Some(lost) = lost {
                    self.leases.end(lost, &mut self.effects);
                }
            }
            None => {}
        }
        let class = self
            .flow_control
            .prioritize(tables, &item, class, self.now)?;
        let holder = match (stream, lease.holder) {
            (Some(stream), _) => Holder::Connected(stream.clone()),
            (None, LeaseHolder::Reconnecting { until, .. }) => Holder::reconnecting(until),
            (None, LeaseHolder::Stream(_)) => Holder::Lost,
        };
        self.add_lease(Lease::new(lease.id, (item, class, body), holder, self.now));
        self.note_doubt(lease);
        // If the lease fills its window, the stream needs probes, and no new work would wake it.
        if let Some(stream) = stream.filter(|it| it.pace.get().is_some()) {
            stream.waker.wake();
        }
        Ok(Takeover::Taken)
    }

    /// Handles the report of a lease that this leader holds already.
    fn follow_worker(
        &mut self,
        lease: &StreamLease,
        stream: Option<&Arc<StreamState>>,
    ) -> Takeover {
        let number = lease.id.number;
        let Some(stream) = stream else {
            if let LeaseHolder::Reconnecting { until, .. } = lease.holder {
                self.leases.extend_reconnection(number, until);
            }
            return Takeover::Declined;
        };
        if self
            .leases
            .by_number(number)
            .is_some_and(|held| has_returned_elsewhere(held, lease, stream))
        {
            return Takeover::Ended;
        }
        // A worker can be back before the end of its old stream is known here.
        let has_moved = match self.leases.by_number(number).and_then(Lease::stream) {
            Some(held) => held.id != stream.id && lease.doubt_max.is_some(),
            None => true,
        };
        if !has_moved {
            let held = self.leases.by_number(number);
            if held.is_some_and(|it| it.may_be_in_transit(self.now)) {
                self.note_doubt(lease);
            }
            return Takeover::Declined;
        }
        self.leases.reconnect(number, stream);
        self.note_doubt(lease);
        Takeover::Taken
    }

    fn note_doubt(&mut self, lease: &StreamLease) {
        if let Some(max) = lease.doubt_max {
            self.leases.doubt(lease.id.number, self.now, max);
        }
    }

    /// Records a sign that a worker is running the item of a lease. Any time limit that a node's stop has put on it begins again.
    pub fn confirm(&mut self, number: u64) {
        let lease = self.leases.by_number(number);
        if let Some(max) = lease.and_then(|it| Some(it.doubt.as_ref()?.max)) {
            self.leases.doubt(number, self.now, max);
        }
        let lease = self.leases.by_number(number);
        if let Some(&Holder::Reconnecting { until, .. }) = lease.map(|it| &it.holder) {
            let until = until.max(Instant::now() + UNSEEN_MAX);
            self.leases.await_reconnection(number, until);
        }
    }

    /// Takes over the lease of a completion that has arrived, if an earlier leader gave it and the item has not been
    /// leased again since.
    pub fn take_over_completed(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        id: LeaseId,
    ) -> Result<(), TableFault> {
        if !self.leases.is_own(id) && self.leases.by_number(id.number).is_none() {
            let holder = LeaseHolder::Reconnecting {
                until: Instant::now() + RECONNECT_MAX,
                worker: None,
            };
            let lease = StreamLease {
                key: key.clone(),
                id,
                holder,
                doubt_max: None,
            };
            self.take_over(tables, &lease, None)?;
        }
        Ok(())
    }

    /// Handles the loss of a stream whose node stops, so that its worker connects to another one. Activities and batches
    /// stay leased meanwhile, and turns are offered again.
    pub fn stream_reconnects(&mut self, stream: u64) {
        let until = Instant::now() + RECONNECT_MAX;
        for number in self.leases.of_stream(stream) {
            if let Some(lease) = self.leases.by_number(number).filter(|it| it.has_effects()) {
                lease.record_unfinished_run(self.now);
                self.leases.await_reconnection(number, until);
            }
        }
        self.stream_lost(stream);
    }

    /// Waits for reconnecting workers as long as their nodes have announced, unless their items are known to be much shorter.
    pub fn update_reconnections(&mut self, announced: &StreamLeases, run_times: &RunTimes) {
        let is_awaited = |it: &Lease| matches!(it.holder, Holder::Reconnecting { .. });
        for number in self.leases.numbers(is_awaited) {
            if let Some(until) = announced.awaited_until(number) {
                self.leases.extend_reconnection(number, until);
            }
            self.leases.limit_reconnection(number, run_times);
        }
    }

    /// Takes back the items of workers that have not reconnected in time, or have probably dropped them.
    pub fn take_back_reconnecting(&mut self) {
        let now = Instant::now();
        let over = self.leases.numbers(|it| {
            it.committing == 0
                && matches!(it.holder, Holder::Reconnecting { until, .. } if until <= now)
        });
        for number in over.into_iter().rev() {
            self.lose(number);
        }
        let dropped = self.leases.numbers(|it| it.has_outlasted_doubt(self.now));
        for number in dropped.into_iter().rev() {
            let lease = self.leases.by_number(number).expect("just seen");
            tracing::warn!(
                partition = %self.partition,
                hub = lease.item.key().hub.0,
                instance = %lease.item.key().id,
                name = %lease.class.name,
                "a work item is offered again, because its worker has probably lost it while a node restarted or the worker stopped"
            );
            self.abandon(lease.id, false);
        }
    }

    /// Ends the leadership, and frees the slots of all leases. First passes the leases that no other node can report to the
    /// next leader to `keep`, because a closed stream ends as soon as it seems to have no items.
    pub fn release_all(&mut self, keep: impl FnOnce(Vec<StreamLease>)) {
        self.queue.counts().clear();
        for lease in self.leases.all() {
            lease.record_unfinished_run(self.now);
        }
        keep(self.leases.known_only_here());
        self.stalls = Stalls::default();
        self.leases.clear();
    }
}

/// Returns whether a report for a nameless worker's stream concerns a lease that has already returned to a stream which stays open.
/// Nodes do not learn that, so they also report the lease for the next process with the same address.
fn has_returned_elsewhere(held: &Lease, report: &StreamLease, stream: &StreamState) -> bool {
    // Only the leases of nameless workers have this limit.
    let is_nameless = report.doubt_max == Some(UNSEEN_MAX);
    let holder = held.stream().filter(|it| it.id != stream.id);
    is_nameless
        && held.doubt.is_some()
        && holder.is_some_and(|it| !it.node_stops.load(Ordering::Relaxed))
}

/// Returns the work of a lease that an earlier leader gave, or `None` if it is done.
fn leased_item(
    tables: &mut dyn Tables,
    lease: &StreamLease,
) -> Result<Option<(Item, Class, Body)>, TableFault> {
    let StreamLease { key, id, .. } = lease;
    if key.id.is_entity() {
        let batch = delivered_batch(tables, key, *id)?;
        let (item, class) = (Item::Batch(key.clone()), Class::of_entity(key));
        return Ok(batch.map(|it| (item, class, Body::Batch(Arc::new(it)))));
    }
    let activity = delivered_activity(tables, key, *id)?;
    Ok(activity.map(|activity| {
        let item = Item::Activity(key.clone(), activity.seq);
        let class = Class::new(activity.name, activity.version, None);
        let body = Body::Activity {
            execution: activity.execution,
            task_id: activity.task_id,
        };
        (item, class, body)
    }))
}
