//! Finds the lease of an answer without a completion token, as Go 0.6 and Java 1.5 send it.
//!
//! The result of an activity repeats the task id of its work item. So these workers get an *alias* as the task id, which names the
//! activity: see [`Lease::task_alias`]. The result of any of its deliveries counts.
//!
//! The answer to a turn only repeats the instance id. While [late answers](crate::late_answers) are expected for that id,
//! the turn runs several times, with the same events and the same time, until enough answers agree. Turns have no effects, and
//! orchestrators are deterministic, so no turn has to wait for a slow worker.
//!
//! ```text
//!   answer ─┬─ no turn is leased ─────────────────► late
//!           ├─ no late answer is expected ────────► counts
//!           └─ n are expected ─┬─ n + 1 agree ────► counts
//!                              └─ fewer ──────────► unconfirmed: the same turn is leased again
//! ```

use std::sync::Arc;

use longhaul_engine::InstanceKey;
use longhaul_engine::dispatch::TurnContext;
use longhaul_types::Timestamp;
use tokio::time::Instant;

use super::{Dispatcher, End};
use crate::lease::{Body, Lease};
use crate::tracker::ItemState;
use crate::{Claimed, Item, LeaseId};

/// An answer to a turn that has no completion token.
#[derive(Clone, Copy, Debug)]
pub struct TokenlessAnswer {
    /// Equal for answers that decide the same.
    pub digest: u64,
    /// Whether the leader may get it twice, because a node has forwarded it again after a failure.
    pub is_repeated: bool,
}

/// The result of looking for the lease of a [`TokenlessAnswer`].
#[derive(Debug, PartialEq, Eq)]
pub enum Attribution<L> {
    /// The answer counts for this lease.
    Lease(L),
    /// It may be late. The turn is leased again, to confirm it.
    Unconfirmed,
    /// Its lease has ended.
    Late,
}

impl<L> Attribution<L> {
    /// Converts the lease. If that fails, the answer is late.
    pub fn and_then<M>(self, convert: impl FnOnce(L) -> Option<M>) -> Attribution<M> {
        match self {
            Self::Lease(lease) => convert(lease).map_or(Attribution::Late, Attribution::Lease),
            Self::Unconfirmed => Attribution::Unconfirmed,
            Self::Late => Attribution::Late,
        }
    }
}

/// The answers that have arrived while one turn was leased again and again.
#[derive(Debug)]
pub(super) struct Ballot {
    /// All leases of the turn share it.
    context: Arc<TurnContext>,
    /// How many of the answers may be late.
    late_max: usize,
    digests: Vec<u64>,
    /// The answer that counts. It counts again if its commit fails and it is repeated.
    winner: Option<u64>,
}

impl Ballot {
    /// Adds an answer. Returns whether it counts.
    fn add(&mut self, digest: u64) -> bool {
        if self.winner == Some(digest) {
            return true;
        }
        self.digests.push(digest);
        let equal = self.digests.iter().filter(|it| **it == digest).count();
        // With more than twice as many answers as may be late, the others disagree with each other. Such an orchestrator is not
        // deterministic, and would never get further.
        let counts = equal > self.late_max || self.digests.len() > 2 * self.late_max;
        self.winner = counts.then_some(digest);
        counts
    }
}

impl Dispatcher {
    /// Expects late answers to the turns of earlier leaders. `clock` is the partition's time at their last entry.
    pub fn succeeding(mut self, clock: Timestamp) -> Self {
        self.late.inherit(clock, Instant::now());
        self
    }

    /// Records that the worker of a lease has echoed its token. The lease may have ended.
    pub fn note_token(&mut self, id: LeaseId) {
        if let Some(stream) = self.lease_mut(id).and_then(|it| it.stream.as_ref()) {
            stream.note_token();
        } else {
            self.note_slow_answer(|it| it.lease == id);
        }
    }

    /// Returns the lease of the instance's turn.
    pub fn leased_turn(&self, key: &InstanceKey) -> Option<LeaseId> {
        let number = self.tracker.place(&Item::Turn(key.clone()))?.delivery()?;
        self.leases.get(&number).map(|lease| lease.id)
    }

    /// Returns the lease of an activity by the task id or the alias that its worker got. Returns `None` unless exactly one lease
    /// of the instance matches.
    pub fn leased_activity(&self, key: &InstanceKey, task_id: i32) -> Option<LeaseId> {
        let has_id = |lease: &Lease| matches!(lease.body, Body::Activity { task_id: it, .. } if it == task_id);
        let mut candidates = self
            .tracker
            .activities(key)
            .filter_map(|place| self.leases.get(&place.delivery()?))
            .filter(|lease| {
                lease.task_alias() == Some(task_id) || (has_id(lease) && !lease.has_alias)
            });
        let first = candidates.next()?.id;
        candidates.next().is_none().then_some(first)
    }

    /// Returns the lease for which an answer to a turn counts. The instance was created at `created_at`.
    pub fn attribute(
        &mut self,
        key: &InstanceKey,
        created_at: Timestamp,
        answer: TokenlessAnswer,
    ) -> Attribution<LeaseId> {
        if answer.is_repeated {
            self.late.expect(key, None, Instant::now());
            if let Some(ballot) = self.ballots.get_mut(key) {
                ballot.late_max += 1;
            }
        }
        let late_max = self.late.count(key, created_at);
        let lease = self.leased_turn(key).map(|id| &self.leases[&id.number]);
        let (id, context) = match lease {
            Some(lease) if late_max == 0 => return Attribution::Lease(lease.id),
            Some(
                lease @ Lease {
                    body: Body::Turn(context),
                    committing: 0,
                    ..
                },
            ) if !lease.is_with_token_worker() => (lease.id, context.clone()),
            Some(_) | None => {
                self.late.note_arrival(key);
                self.note_slow_answer(|it| it.key == *key);
                return Attribution::Late;
            }
        };
        let ballot = self
            .ballots
            .remove(key)
            .filter(|it| Arc::ptr_eq(&it.context, &context))
            .filter(|it| it.winner.is_none_or(|winner| winner == answer.digest));
        let mut ballot = ballot.unwrap_or(Ballot {
            context,
            late_max,
            digests: Vec::new(),
            winner: None,
        });
        let counts = ballot.add(answer.digest);
        self.ballots.insert(key.clone(), ballot);
        if counts {
            return Attribution::Lease(id);
        }
        self.end_unconfirmed(id);
        Attribution::Unconfirmed
    }

    /// Ends the lease of a turn whose answer has to be confirmed, and queues the turn at the front. If that answer was late, the
    /// answer to this lease is now expected in its place.
    fn end_unconfirmed(&mut self, id: LeaseId) {
        self.lease_mut(id).expect("just seen").owes_answer = false;
        let lease = self.remove_lease(id.number).expect("just seen");
        // An early turn cannot be repeated, so it could never be confirmed. The turn waits for the commit of its message.
        self.early.remove(lease.item.key());
        match self.tracker.place(&lease.item) {
            Some(ItemState::Leased { .. }) => self.queue(lease.item, lease.class, None, End::Front),
            // Its stream was lost earlier, so the item is queued or delayed already.
            _ => self.forget_lost(&lease),
        }
    }

    /// Gives a turn that has just been read the events and the time of its earlier leases, if their answers have to be confirmed.
    /// Messages that have arrived since stay in the inbox.
    pub(super) fn repeat_turn(&self, body: &mut Body, claimed: &mut Claimed) {
        let Claimed::Turn { turn, .. } = claimed else {
            return;
        };
        let ballot = self.ballots.get(&turn.context.key);
        let Some(Ballot { context, .. }) = ballot.filter(|it| it.winner.is_none()) else {
            return;
        };
        let read = &turn.context;
        if (&read.execution, read.turn) == (&context.execution, context.turn)
            && read.dispatched >= context.dispatched
            && context.early.is_none()
        {
            turn.new.truncate(context.dispatched as usize);
            turn.context = TurnContext::clone(context);
            *body = Body::Turn(context.clone());
        }
    }

    /// Follows the end of a lease. A ballot with a winner was only kept for it.
    pub(super) fn close_ballot(&mut self, item: &Item) {
        if let Item::Turn(key) = item
            && self.ballots.get(key).is_some_and(|it| it.winner.is_some())
        {
            self.ballots.remove(key);
        }
    }

    /// Notes that a lease is about to be abandoned without its worker's consent, so that the answer may still arrive.
    pub fn note_overdue(&mut self, id: LeaseId) {
        if let Some(lease) = self.leases.get_mut(&id.number) {
            self.late.note_ended(lease);
            lease.owes_answer = false;
        }
    }

    /// Forgets late answers that are no longer expected, and the ballots of turns that are gone.
    pub fn expire_late_answers(&mut self) {
        self.late.expire(Instant::now());
        let tracker = &self.tracker;
        self.ballots
            .retain(|key, _| tracker.place(&Item::Turn(key.clone())).is_some());
    }
}
