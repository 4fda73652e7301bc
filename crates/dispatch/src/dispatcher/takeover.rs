//! Leases across leaders. A lease lasts as long as its worker's stream, even if the leader changes: the next leader
//! takes over the activities that are leased, and offers the others.
//!
//! ```text
//!   ready when leadership begins ──► withheld ─┬─ a node reports a lease ──► leased
//!                                              └─ all nodes have responded ──► queued
//! ```
//!
//! Turns are offered again at once. Replaying a turn twice has no effect, and only the first completion counts. The
//! same is true of batches of entity operations, whose effects on the state count once.

use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::{InstanceKey, TableFault, Tables};
use longhaul_types::Timestamp;
use tokio::time::Instant;

use super::Dispatcher;
use crate::lease::{Body, Holder, Lease, Stalls};
use crate::load_item::delivered_activity;
use crate::queue::tracker::ItemState;
use crate::{Class, Item, LeaseHolder, LeaseId, Offer, StreamLease, StreamState};

/// How long an item stays leased after the node of its stream has stopped. Overdue leases are checked every 5 s, so
/// the item is offered again after 50 s at most.
pub const RECONNECT_MAX: Duration = Duration::from_secs(45);

/// The result of reporting a lease to the leader of its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takeover {
    /// The leader holds the lease from now on.
    Taken,
    /// The lease may still be valid, so the reporting node has to keep it for the next leader: this replica holds it
    /// already, or does not lead any more.
    Declined,
    /// The activity is done, or leased to another worker.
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

    /// Takes over a lease that an earlier leader gave. `stream` is the worker's stream, or `None` while the worker
    /// reconnects.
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
                return Ok(Takeover::Declined);
            }
            Some(ItemState::Leased { .. }) => return Ok(Takeover::Ended),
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
            (None, LeaseHolder::Reconnecting { until }) => Holder::Reconnecting { until },
            (None, LeaseHolder::Stream(_)) => Holder::Lost,
        };
        self.add_lease(Lease::new(lease.id, (item, class, body), holder, self.now));
        Ok(Takeover::Taken)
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
            };
            let lease = StreamLease {
                key: key.clone(),
                id,
                holder,
            };
            self.take_over(tables, &lease, None)?;
        }
        Ok(())
    }

    /// Handles the loss of a stream whose node stops, so that its worker connects to another one. Activities stay
    /// leased meanwhile, and everything else is offered again.
    pub fn stream_reconnects(&mut self, stream: u64) {
        let until = Instant::now() + RECONNECT_MAX;
        for number in self.leases.of_stream(stream) {
            if let Some(Body::Activity { .. }) = self.leases.by_number(number).map(|it| &it.body) {
                self.leases.await_reconnection(number, until);
            }
        }
        self.stream_lost(stream);
    }

    /// Takes back the items of workers that have not reconnected in time.
    pub fn take_back_reconnecting(&mut self) {
        let now = Instant::now();
        let over = self.leases.numbers(|it| {
            it.committing == 0
                && matches!(it.holder, Holder::Reconnecting { until } if until <= now)
        });
        for number in over.into_iter().rev() {
            self.lose(number);
        }
    }

    /// Ends the leadership, and frees the slots of all leases. Returns the leases that no other node can report to the
    /// next leader.
    pub fn release_all(&mut self) -> Vec<StreamLease> {
        self.queue.counts().clear();
        let known_here = self.leases.known_only_here();
        self.stalls = Stalls::default();
        self.leases.clear();
        known_here
    }
}

/// Returns the activity of a lease that an earlier leader gave, or `None` if it is done.
fn leased_item(
    tables: &mut dyn Tables,
    lease: &StreamLease,
) -> Result<Option<(Item, Class, Body)>, TableFault> {
    let StreamLease { key, id, .. } = lease;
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
