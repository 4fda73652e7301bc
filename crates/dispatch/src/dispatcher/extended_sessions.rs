//! Extended sessions: after a commit a client keeps the instance in memory, and gets the next turn or batch under the
//! same token.
//!
//! ```text
//!                         ┌─────────── committed, kept ────────────┐
//!   leased, completion n ─┤                                        ▼
//!        ▲                └─ committed, not kept ─► ended    kept, without work ─► ended: released, idle, stream lost
//!        └────────────────── there is new work ────────────────────┘
//! ```
//!
//! Only the last completion call under a lease gets the next work.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::batch::{Batch, take_batch_up_to};
use longhaul_engine::dispatch::Turn;
use longhaul_engine::{InstanceKey, Now, TableFault, Tables};
use longhaul_types::{NodeId, Timestamp};
use tokio::sync::oneshot;

use super::Dispatcher;
use super::load_item::take_turn;
use crate::lease::Body;
use crate::tracker::ItemState;
use crate::{Item, LeaseId};

/// How long a client may keep an instance without new work. The value is arbitrary; clients release it much earlier.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// The item that a completion refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// The item that is leased.
    Now {
        /// The number of this call.
        call: u64,
    },
    /// The item that was committed last under this lease. The client repeats its completion.
    Before {
        /// The number of this call.
        call: u64,
    },
    /// None that this leader knows.
    Nothing,
}

/// The next work for a client that keeps an instance.
#[derive(Debug)]
pub enum Continued {
    /// A turn.
    Turn(Box<Turn>),
    /// A batch of operations.
    Batch(Box<Batch>),
    /// None yet. If the channel receives a value, another call has replaced this one. If the sender is dropped, the
    /// caller has to ask again.
    Wait(oneshot::Receiver<()>),
    /// None any more: the lease has ended, or another call has replaced this one.
    Over,
}

impl Dispatcher {
    /// Begins a completion call under a lease. `count` is the number of the completion, from 0, and `keep` says whether
    /// the client wants to keep the lease. A client that repeats its last completion may not have received the work
    /// that followed it.
    pub fn begin_completion(&mut self, id: LeaseId, count: u32, keep: bool) -> Asked {
        let Some(lease) = self.lease_mut(id) else {
            return Asked::Nothing;
        };
        let is_kept = matches!(lease.body, Body::Kept);
        let is_now = count == lease.answers && !is_kept;
        if !is_now && count.checked_add(1) != Some(lease.answers) {
            return Asked::Nothing;
        }
        lease.calls += 1;
        if let Some(superseded) = lease.waiter.take() {
            // The client of that call may have gone.
            superseded.send(()).ok();
        }
        let call = lease.calls;
        if is_now {
            lease.keep = keep;
            return Asked::Now { call };
        }
        if !keep {
            self.release(id);
        } else if lease.committing == 0 {
            lease.body = Body::Kept;
        }
        Asked::Before { call }
    }

    /// Follows the commit of an item. Returns whether its client keeps the lease.
    pub(super) fn keep(&mut self, key: &InstanceKey) -> bool {
        let Some(ItemState::Leased { lease }) = self.tracker.place(&Item::main_of(key)) else {
            return false;
        };
        let now = self.now;
        let Some(lease) = self.leases.get_mut(&lease) else {
            return false;
        };
        let stream = lease.stream.as_ref();
        if !lease.keep || stream.is_none_or(|stream| stream.is_draining()) {
            return false;
        }
        let work = self.stats.work(key.hub, lease.item.kind());
        work.answered.record(now.since(lease.since));
        self.worker_times.record(lease.work(), lease.since, now);
        lease.keep = false;
        lease.answers += 1;
        lease.since = now;
        lease.encoded_parts.clear();
        lease.body = Body::Kept;
        true
    }

    /// Returns the next work for a completion call. `told` says whether the call has been given some already. If not,
    /// it may repeat a call whose response was lost, so it also gets work that was given to that one.
    pub fn next_batch(
        &mut self,
        tables: &mut dyn Tables,
        (id, call): (LeaseId, u64),
        told: bool,
        now: Now,
    ) -> Result<Continued, TableFault> {
        let Some(lease) = self.lease_mut(id).filter(|it| it.calls == call) else {
            return Ok(Continued::Over);
        };
        let stream = lease.stream.as_ref();
        let Some(worker) = stream
            .filter(|it| !it.is_draining())
            .map(|it| it.spec.capabilities)
        else {
            // New work is left to other streams.
            if matches!(lease.body, Body::Kept) {
                self.release_kept(id.number);
            }
            return Ok(Continued::Over);
        };
        let (sender, receiver) = oneshot::channel();
        lease.waiter = Some(sender);
        if told || lease.committing > 0 {
            return Ok(Continued::Wait(receiver));
        }
        let (item, name) = (lease.item.clone(), lease.class.name.clone());
        if self.is_limited(tables, &item, &name)? {
            // Its next work needs a permit.
            self.release_kept(id.number);
            return Ok(Continued::Over);
        }
        let next = match &item {
            Item::Turn(key) => take_turn(tables, key, None, now, worker)?.map(|turn| {
                let body = Body::Turn(Arc::new(turn.context.clone()));
                (body, Continued::Turn(Box::new(turn)))
            }),
            Item::Batch(key) => {
                take_batch_up_to(tables, key, self.batch_limits.of(key))?.map(|batch| {
                    let body = Body::Batch(Arc::new(batch.context.clone()));
                    (body, Continued::Batch(Box::new(batch)))
                })
            }
            Item::Activity(..) => None,
        };
        match next {
            Some((body, continued)) => {
                let lease = self.lease_mut(id).expect("just seen");
                lease.body = body;
                lease.since = now.at;
                self.task_queues.note_lease(&self.leases[&id.number]);
                let place = ItemState::Leased { lease: id.number };
                self.tracker.put(&item, place, now.at);
                Ok(continued)
            }
            None if lives(tables, &item)? => Ok(Continued::Wait(receiver)),
            None => {
                self.void_turn(item.key());
                Ok(Continued::Over)
            }
        }
    }

    /// Wakes the call that waits for new work of an item whose lease is kept.
    pub(super) fn wake_keeper(&mut self, number: u64) {
        if let Some(lease) = self.leases.get_mut(&number)
            && matches!(lease.body, Body::Kept)
        {
            lease.waiter = None;
        }
    }

    /// Releases the lease of a client that no longer keeps it. Work that the client was given and has not completed is
    /// offered again at once. If a completion is being committed, the lease ends with it.
    pub fn release(&mut self, id: LeaseId) {
        let Some(lease) = self.lease_mut(id) else {
            return;
        };
        if lease.committing > 0 {
            lease.keep = false;
        } else {
            self.release_kept(id.number);
        }
    }

    pub(super) fn release_kept(&mut self, number: u64) {
        let Some(lease) = self.remove_lease(number) else {
            return;
        };
        if self.tracker.place(&lease.item) == Some(ItemState::Leased { lease: number }) {
            self.tracker.remove(&lease.item);
            self.released.push(lease.item.key().clone());
        }
    }

    /// Returns the instances and entities whose lease was released, or whose turn was not due any longer when it was
    /// claimed. They may have work to offer.
    pub fn take_released(&mut self) -> Vec<InstanceKey> {
        std::mem::take(&mut self.released)
    }

    /// Drains these streams of other nodes, because their workers are about to disconnect. Streams without a lease here
    /// are not known here, but their own nodes give them no new work.
    pub fn drain_foreign(&self, streams: &BTreeSet<(NodeId, u64)>) {
        let worker_streams = self.leases.values().filter_map(|it| it.stream.as_ref());
        for stream in worker_streams {
            if stream.origin.is_some_and(|of| streams.contains(&of)) {
                stream.drain();
            }
        }
    }

    /// Releases leases that clients have kept for too long without new work.
    pub fn release_idle(&mut self, now: Timestamp) {
        let leases = self.leases.values();
        let is_idle = |since| now.since(since) > IDLE_MAX;
        let idle = leases.filter(|it| matches!(it.body, Body::Kept) && is_idle(it.since));
        let mut idle: Vec<u64> = idle.map(|it| it.id.number).collect();
        idle.sort_unstable();
        for number in idle {
            self.release_kept(number);
        }
    }
}

/// Returns whether there can still be new work for an item.
fn lives(tables: &mut dyn Tables, item: &Item) -> Result<bool, TableFault> {
    Ok(match item {
        Item::Turn(key) => tables
            .instance(key)?
            .is_some_and(|instance| !instance.status.is_terminal()),
        Item::Batch(key) => tables
            .entity(key)?
            .is_some_and(|entity| entity.state.is_some()),
        Item::Activity(..) => false,
    })
}
