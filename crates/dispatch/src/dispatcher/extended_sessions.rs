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

use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::batch::{Batch, take_batch_up_to};
use longhaul_engine::dispatch::Turn;
use longhaul_engine::{Now, TableFault, Tables};
use tokio::sync::oneshot;

use super::Dispatcher;
use crate::lease::Body;
use crate::load_item::take_turn;
use crate::queue::tracker::ItemState;
use crate::{Asked, Item, LeaseId};

/// How long a client may keep an instance without new work. The value is arbitrary; clients release it much earlier.
const IDLE_MAX: Duration = Duration::from_secs(600);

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
        let asked = self.leases.begin_call(id, count, keep);
        if matches!(asked, Asked::Before { .. }) && !keep {
            self.release(id);
        }
        asked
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
        let Some(lease) = self.leases.get(id).filter(|it| it.is_last_call(call)) else {
            return Ok(Continued::Over);
        };
        let stream = lease.stream().filter(|it| !it.is_draining());
        let Some(worker) = stream.map(|it| it.spec.capabilities) else {
            // New work is left to other streams.
            if lease.is_kept() {
                self.release_lease(id.number);
            }
            return Ok(Continued::Over);
        };
        let (receiver, lease) = self.leases.wait_for_work(id).expect("just seen");
        if told || lease.committing > 0 {
            return Ok(Continued::Wait(receiver));
        }
        let item = lease.item.clone();
        if self
            .flow_control
            .is_limited(tables, &item, &lease.class.name)?
        {
            // Its next work needs a permit.
            self.release_lease(id.number);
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
                self.flow_control.note_lease(lease);
                self.leases.resume(id, body, now.at);
                let state = ItemState::Leased { lease: id.number };
                self.tracker.put(&item, state, now.at);
                Ok(continued)
            }
            None if lives(tables, &item)? => Ok(Continued::Wait(receiver)),
            None => {
                self.void_turn(item.key());
                Ok(Continued::Over)
            }
        }
    }

    /// Releases the lease of a client that no longer keeps it. Work that the client was given and has not completed is
    /// offered again at once. If a completion is being committed, the lease ends with it.
    pub fn release(&mut self, id: LeaseId) {
        match self.leases.get(id).map(|it| it.committing) {
            Some(0) => self.release_lease(id.number),
            Some(_) => self.leases.cancel_keep(id),
            None => {}
        }
    }

    /// Releases leases that clients have kept for too long without new work.
    pub fn release_idle(&mut self) {
        let is_idle = |since| self.now.since(since) > IDLE_MAX;
        for number in self.leases.numbers(|it| it.is_kept() && is_idle(it.since)) {
            self.release_lease(number);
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
