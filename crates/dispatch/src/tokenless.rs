//! Finds the lease of a response without a completion token, as Go 0.6 and Java 1.5 send it.
//!
//! The result of an activity repeats the task id of its work item. So these workers get an *alias* as the task id, which names the
//! activity: see [`Lease::task_alias`]. The result of any of its deliveries counts.
//!
//! The response to a turn only repeats the instance id. While [late responses](late_responses) are expected for that id,
//! the turn runs several times, with the same events and the same time, until enough responses agree. Turns have no effects, and
//! orchestrators are deterministic, so no turn has to wait for a slow worker.
//!
//! ```text
//!   response ─┬─ no turn is leased ─────────────────► late
//!             ├─ no late response is expected ──────► counts
//!             └─ n are expected ─┬─ n + 1 agree ────► counts
//!                                └─ fewer ──────────► unconfirmed: the same turn is leased again
//! ```

pub(crate) mod late_responses;

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use longhaul_engine::InstanceKey;
use longhaul_engine::dispatch::TurnContext;
use longhaul_types::{HubId, Timestamp};
use tokio::time::Instant;

use self::late_responses::LateResponses;
use crate::lease::{Body, Lease};
use crate::{Claimed, Item, ItemTracker, LeaseId};

/// The leader's knowledge of responses without a token.
#[derive(Debug, Default)]
pub struct Tokenless {
    /// Task hubs with workers that do not echo completion tokens.
    hubs: HashSet<HubId>,
    late: LateResponses,
    /// Turns whose responses have to be confirmed.
    ballots: HashMap<InstanceKey, Ballot>,
}

/// A response to a turn that has no completion token.
#[derive(Clone, Copy, Debug)]
pub struct TokenlessResponse {
    /// Equal for responses that decide the same.
    pub digest: u64,
    /// Whether the leader may get it twice, because a node has forwarded it again after a failure.
    pub is_repeated: bool,
}

/// The result of looking for the lease of a [`TokenlessResponse`].
#[derive(Debug, PartialEq, Eq)]
pub enum Attribution<L> {
    /// The response counts for this lease.
    Lease(L),
    /// It may be late. The turn is leased again, to confirm it.
    Unconfirmed,
    /// Its lease has ended.
    Late,
}

impl<L> Attribution<L> {
    /// Converts the lease. If that fails, the response is late.
    pub fn and_then<M>(self, convert: impl FnOnce(L) -> Option<M>) -> Attribution<M> {
        match self {
            Self::Lease(lease) => convert(lease).map_or(Attribution::Late, Attribution::Lease),
            Self::Unconfirmed => Attribution::Unconfirmed,
            Self::Late => Attribution::Late,
        }
    }
}

/// The responses that have arrived while one turn was leased again and again.
#[derive(Debug)]
struct Ballot {
    /// All leases of the turn share it.
    context: Arc<TurnContext>,
    /// How many of the responses may be late.
    late_max: usize,
    digests: Vec<u64>,
    /// The response that counts. It counts again if its commit fails and it is repeated.
    winner: Option<u64>,
}

impl Ballot {
    /// Adds a response. Returns whether it counts.
    fn add(&mut self, digest: u64) -> bool {
        if self.winner == Some(digest) {
            return true;
        }
        self.digests.push(digest);
        let equal = self.digests.iter().filter(|it| **it == digest).count();
        // With more than twice as many responses as may be late, the others disagree with each other. Such an orchestrator is not
        // deterministic, and would never get further.
        let counts = equal > self.late_max || self.digests.len() > 2 * self.late_max;
        self.winner = counts.then_some(digest);
        counts
    }
}

impl Tokenless {
    /// Expects late responses to the turns of earlier leaders. `clock` is the partition's time at their last entry.
    pub(crate) fn succeeding(clock: Timestamp) -> Self {
        let mut tokenless = Self::default();
        tokenless.late.inherit(clock, Instant::now());
        tokenless
    }

    /// Records that a worker of the hub echoes no completion tokens. The hub gets no more early turns, because the next
    /// leader could not tell the response to one from the response to a turn of its own.
    pub fn note_worker(&mut self, hub: HubId) {
        self.hubs.insert(hub);
    }

    pub(crate) fn has_worker(&self, hub: HubId) -> bool {
        self.hubs.contains(&hub)
    }

    /// Returns whether responses to the instance's turn are being confirmed.
    pub(crate) fn has_ballot(&self, key: &InstanceKey) -> bool {
        self.ballots.contains_key(key)
    }

    /// Decides whether a response counts for the `lease` of an instance's turn. The instance was created at `created_at`.
    pub(crate) fn attribute(
        &mut self,
        (key, created_at): (&InstanceKey, Timestamp),
        lease: Option<&Lease>,
        response: TokenlessResponse,
    ) -> Attribution<LeaseId> {
        if response.is_repeated {
            self.late.expect(key, None, Instant::now());
            if let Some(ballot) = self.ballots.get_mut(key) {
                ballot.late_max += 1;
            }
        }
        let late_max = self.late.count(key, created_at);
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
                return Attribution::Late;
            }
        };
        let ballot = self
            .ballots
            .remove(key)
            .filter(|it| Arc::ptr_eq(&it.context, &context))
            .filter(|it| it.winner.is_none_or(|winner| winner == response.digest));
        let mut ballot = ballot.unwrap_or(Ballot {
            context,
            late_max,
            digests: Vec::new(),
            winner: None,
        });
        let counts = ballot.add(response.digest);
        self.ballots.insert(key.clone(), ballot);
        match counts {
            true => Attribution::Lease(id),
            false => Attribution::Unconfirmed,
        }
    }

    /// Gives a turn that has just been read the events and the time of its earlier leases, if their responses have to be confirmed.
    /// Messages that have arrived since stay in the inbox.
    pub(crate) fn repeat_turn(&self, body: &mut Body, claimed: &mut Claimed) {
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

    /// Expects the response under a lease that is about to end, if its worker still owes one.
    pub(crate) fn expect_response(&mut self, lease: &Lease) {
        self.late.note_ended(lease);
    }

    /// Follows the end of a lease. A ballot with a winner was only kept for it.
    pub(crate) fn note_ended(&mut self, lease: &Lease) {
        self.expect_response(lease);
        if let Item::Turn(key) = &lease.item
            && self.ballots.get(key).is_some_and(|it| it.winner.is_some())
        {
            self.ballots.remove(key);
        }
    }

    /// Follows the removal of a turn that is no longer wanted. A new instance may get its id.
    pub(crate) fn note_voided_turn(&mut self, key: &InstanceKey) {
        self.ballots.remove(key);
        self.late.note_free_id(key);
    }

    /// Forgets late responses that are no longer expected, and the ballots of turns that are gone.
    pub fn expire(&mut self, tracker: &ItemTracker) {
        self.late.expire(Instant::now());
        self.ballots
            .retain(|key, _| tracker.state(&Item::Turn(key.clone())).is_some());
    }
}
