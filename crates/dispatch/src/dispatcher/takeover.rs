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
use tokio::time::Instant;

use super::load_item::delivered_activity;
use super::{Class, Delayed, Dispatcher, Offer};
use crate::lease::{Body, Lease};
use crate::tracker::ItemState;
use crate::{Item, LeaseHolder, LeaseId, StreamLease, StreamState};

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
    /// Delays an item until it is passed to [`Dispatcher::offer_delayed`]. Returns `None` if the item is already
    /// queued, delayed or leased.
    pub fn withhold(&mut self, item: Item, class: Class) -> Option<Offer> {
        if self.tracker.place(&item).is_some() {
            return None;
        }
        let ticket = self.next_number();
        let place = ItemState::Delayed { ticket, lost: None };
        self.tracker
            .put(&item, place, self.ready_since.unwrap_or(self.now))
            .inherit();
        Some(Offer {
            item,
            class,
            ticket,
        })
    }

    /// Queues a withheld item. It has been ready since before.
    pub fn offer_withheld(&mut self, offer: Offer) {
        let since = self.tracker.since(&offer.item);
        self.ready_since(since);
        self.offer_delayed(offer);
        self.ready_since(None);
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
        match self.tracker.place(&item) {
            Some(ItemState::Leased { lease: held }) if held == lease.id.number => {
                return Ok(Takeover::Declined);
            }
            Some(ItemState::Leased { .. }) => return Ok(Takeover::Ended),
            Some(ItemState::Queued { ticket, lost } | ItemState::Delayed { ticket, lost }) => {
                self.delays.remove(&ticket);
                self.purge(item.key(), item.kind(), |it| it == ticket);
                if let Some(lost) = lost {
                    self.leases.remove(&lost);
                }
            }
            None => {}
        }
        let class = self.prioritize(tables, &item, class)?;
        let reconnects_until = match lease.holder {
            LeaseHolder::Reconnecting { until } => Some(until),
            LeaseHolder::Stream(_) => None,
        };
        self.add_lease(Lease {
            stream: stream.cloned(),
            reconnects_until,
            ..Lease::new(lease.id, item, class, body, self.now)
        });
        Ok(Takeover::Taken)
    }

    /// Takes over the lease of a completion that has arrived, if an earlier leader gave it and the item has not been
    /// leased again since.
    pub fn take_over_answered(
        &mut self,
        tables: &mut dyn Tables,
        key: &InstanceKey,
        id: LeaseId,
    ) -> Result<(), TableFault> {
        if !self.is_own(id) && !self.leases.contains_key(&id.number) {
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

    /// Returns whether this leader gave the lease.
    pub fn is_own(&self, id: LeaseId) -> bool {
        id.number >> LeaseId::COUNTER_BITS == self.leadership()
    }

    /// Returns the number that distinguishes the leases of this leader from those of others.
    pub fn leadership(&self) -> u64 {
        self.last_number >> LeaseId::COUNTER_BITS
    }

    /// Handles the loss of a stream whose node stops, so that its worker connects to another one. Activities stay
    /// leased meanwhile, and everything else is offered again. Returns the items that have to be delayed.
    pub fn stream_reconnects(&mut self, stream: u64) -> Vec<Delayed> {
        let mut delayed = Vec::new();
        for number in self.remove_stream(stream) {
            match self.leases.get_mut(&number) {
                Some(lease) if matches!(lease.body, Body::Activity { .. }) => {
                    lease.reconnects_until = Some(Instant::now() + RECONNECT_MAX);
                    if let Some(stream) = lease.stream.take() {
                        stream.free_slot(lease.item.kind());
                    }
                }
                Some(_) | None => delayed.extend(self.lose(number)),
            }
        }
        delayed
    }

    /// Takes back the items of workers that have not reconnected in time. Returns those that have to be delayed.
    pub fn take_back_reconnecting(&mut self) -> Vec<Delayed> {
        let now = Instant::now();
        let is_over = |lease: &&Lease| {
            lease.committing == 0 && lease.reconnects_until.is_some_and(|until| until <= now)
        };
        let leases = self.leases.values().filter(is_over);
        let mut numbers: Vec<u64> = leases.map(|lease| lease.id.number).collect();
        numbers.sort_unstable_by(|a, b| b.cmp(a));
        let lost = numbers.into_iter().filter_map(|number| {
            self.leases.get_mut(&number)?.reconnects_until = None;
            self.lose(number)
        });
        lost.collect()
    }

    /// Ends the leadership, and frees the slots of all leases. Returns the leases that no other node can report to the
    /// next leader: see `leases_known_here`.
    pub fn release_all(&mut self) -> Vec<StreamLease> {
        self.ready.clear();
        let known_here = self.leases_known_here();
        let mut leases: Vec<Lease> = self.leases.drain().map(|(_, lease)| lease).collect();
        // Sorted, so that a simulation wakes the streams in the same order in every run.
        leases.sort_unstable_by_key(|lease| lease.id.number);
        self.stalled.clear();
        for lease in leases {
            if let Some(stream) = &lease.stream {
                self.release_suspect(stream, &lease);
                stream.free_slot(lease.item.kind());
            }
        }
        known_here
    }

    /// Returns the activity leases that no other node knows: those of this node's streams, and those of workers that
    /// reconnect. Other nodes know the leases of their own streams.
    pub(crate) fn leases_known_here(&self) -> Vec<StreamLease> {
        let leases = self.leases.values().filter_map(|lease| {
            let holder = match (&lease.stream, lease.reconnects_until) {
                (Some(stream), _) if stream.origin.is_none() => LeaseHolder::Stream(stream.id),
                (None, Some(until)) => LeaseHolder::Reconnecting { until },
                _ => return None,
            };
            let is_activity = matches!(lease.body, Body::Activity { .. });
            is_activity.then(|| StreamLease {
                key: lease.item.key().clone(),
                id: lease.id,
                holder,
            })
        });
        leases.collect()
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
