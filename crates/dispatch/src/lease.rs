//! Leases of work items. A lease lasts as long as the worker that got the item is known to be alive.
//!
//! Only the [`LeaseTable`] changes a lease. Other components get shared references, and leases that have ended.

pub(crate) mod batch_limits;
pub(crate) mod doubt;
pub(crate) mod fingerprint;
pub(crate) mod history_fetch;
mod parts;
pub(crate) mod redelivery_policy;
mod session;
mod stalls;
pub(crate) mod suspicion;
mod table;
#[cfg(test)]
mod tests;
pub(crate) mod token;
pub(crate) mod token_mac;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_engine::batch::BatchContext;
use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::TurnResponse;
use longhaul_limiter::Account;
use longhaul_types::{ExecutionId, HubId, Timestamp};
use tokio::time::Instant;

use self::doubt::Doubt;
pub use self::parts::{PartialTooLarge, Parts};
pub use self::session::Asked;
use self::session::Session;
pub(crate) use self::stalls::Stalls;
pub use self::table::{BegunTurn, LeaseTable};
use crate::{Class, HistoryFetch, Item, StreamState, WorkKind};

/// Identifies a lease of a work item within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseId {
    /// Counts the leases of one leader. The upper bits identify the leader.
    pub number: u64,
    /// Random for a turn. For an activity or a batch, it is the fingerprint by which later leaders recognize the work.
    pub nonce: u64,
}

impl LeaseId {
    /// Number of bits of `number` that count.
    pub(crate) const COUNTER_BITS: u32 = 40;

    /// Creates an id from the two numbers that another node has sent.
    #[must_use]
    pub fn from_parts(number: u64, nonce: u64) -> Self {
        Self { number, nonce }
    }

    /// Returns the two numbers of the id.
    #[must_use]
    pub fn parts(self) -> (u64, u64) {
        (self.number, self.nonce)
    }
}

/// How soon an abandoned item is offered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbandonDelay {
    /// After 1 s. The delay doubles each time in a row, up to 60 s.
    Backoff,
    /// At once.
    None,
}

/// The tokens of a rate that an item has used.
#[derive(Debug)]
pub(crate) struct Charge {
    pub(crate) account: Account,
    pub(crate) tokens: u32,
}

#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) id: LeaseId,
    pub(crate) item: Item,
    pub(crate) class: Class,
    pub(crate) body: Body,
    pub(crate) holder: Holder,
    pub(crate) since: Timestamp,
    pub(crate) delivery: Delivery,
    /// Number of completions that are being committed.
    pub(crate) committing: u32,
    /// Whether other streams may take the item, too, because its worker is slow. The queue entry has the lease's number as its
    /// ticket.
    pub(crate) is_offered: bool,
    /// Whether its worker has neither completed nor abandoned it, and so may still do that.
    pub(crate) owes_response: bool,
    /// Set if its worker may have dropped the result.
    pub(crate) doubt: Option<Box<Doubt>>,
    parts: Parts<TurnResponse>,
    session: Session,
}

/// The worker that holds a lease.
#[derive(Debug)]
pub(crate) enum Holder {
    /// It has this stream.
    Connected(Arc<StreamState>),
    /// The node of its stream has stopped. The item stays leased while the worker connects to another node.
    Reconnecting {
        /// When this leader learned that, or last had a sign of the worker.
        since: Instant,
        until: Instant,
    },
    /// Its stream has ended. A completion still counts until the item is leased again.
    Lost,
}

impl Holder {
    pub(crate) fn reconnecting(until: Instant) -> Self {
        let since = Instant::now();
        Self::Reconnecting { since, until }
    }
}

/// The circumstances of the claim that began a lease. A lease of an earlier leader has the defaults.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    /// The wait with which the item was counted as dispatched.
    pub(crate) waited: Option<Duration>,
    pub(crate) charge: Option<Box<Charge>>,
    pub(crate) history: HistoryFetch,
    /// Whether the worker of an activity is known to have got [`Lease::task_alias`] instead of the task id.
    pub(crate) has_alias: bool,
    /// Whether it is an activity of a [fan-out](crate::fan_out) that other streams could have got.
    pub(crate) is_of_fan_out: bool,
}

#[derive(Debug)]
pub(crate) enum Body {
    Turn(Arc<TurnContext>),
    Batch(Arc<BatchContext>),
    Activity {
        execution: ExecutionId,
        task_id: i32,
    },
    /// None. The client keeps the lease for the next turn or batch.
    Kept,
}

impl Lease {
    /// Creates a lease without completions.
    pub(crate) fn new(
        id: LeaseId,
        (item, class, body): (Item, Class, Body),
        holder: Holder,
        since: Timestamp,
    ) -> Self {
        Self {
            id,
            item,
            class,
            body,
            holder,
            since,
            delivery: Delivery::default(),
            committing: 0,
            is_offered: false,
            owes_response: true,
            doubt: None,
            parts: Parts::default(),
            session: Session::default(),
        }
    }

    pub(crate) fn stream(&self) -> Option<&Arc<StreamState>> {
        match &self.holder {
            Holder::Connected(stream) => Some(stream),
            Holder::Reconnecting { .. } | Holder::Lost => None,
        }
    }

    /// Returns the task hub, the kind and the name of its item.
    pub(crate) fn work(&self) -> (HubId, WorkKind, &Arc<str>) {
        (self.item.key().hub, self.item.kind(), &self.class.name)
    }

    /// Returns whether its stream is open, and known to be that of a worker that echoes tokens.
    pub(crate) fn is_with_token_worker(&self) -> bool {
        self.stream().is_some_and(|it| it.echoes_tokens())
    }

    /// Returns the [alias](fingerprint::task_alias) of its item, if that is an activity.
    pub(crate) fn task_alias(&self) -> Option<i32> {
        match (&self.body, &self.item) {
            (Body::Activity { execution, .. }, Item::Activity(_, seq)) => {
                Some(fingerprint::task_alias(execution, *seq))
            }
            _ => None,
        }
    }

    /// Returns whether running its item has effects, so that the lease outlasts its leader and its worker's node.
    pub(crate) fn has_effects(&self) -> bool {
        matches!(self.body, Body::Activity { .. } | Body::Batch(_))
    }

    pub(crate) fn is_lost(&self) -> bool {
        matches!(self.holder, Holder::Lost)
    }

    /// Returns whether its client keeps it after a commit, and has no work.
    pub(crate) fn is_kept(&self) -> bool {
        matches!(self.body, Body::Kept)
    }

    /// Returns whether its client keeps it and waits for work.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_kept() && self.session.is_waiting()
    }

    /// Returns whether a worker is running its item.
    pub(crate) fn is_running(&self) -> bool {
        !self.is_lost() && self.committing == 0 && !self.is_kept()
    }

    /// Returns whether this call is the last completion call under the lease. Only that one gets the next work.
    pub(crate) fn is_last_call(&self, call: u64) -> bool {
        self.session.is_last_call(call)
    }

    /// Tells its stream that the worker has responded.
    pub(crate) fn note_response(&self, now: Timestamp, has_failed: bool) {
        let Some(stream) = self.stream() else {
            return;
        };
        stream.responded_at.store(now.seconds, Ordering::Relaxed);
        if self.has_effects() {
            stream
                .run_times
                .record(self, now.since(self.since), !has_failed);
        }
        if self.delivery.is_of_fan_out {
            let mut short = stream.short_activities.lock();
            short.record(&self.class.name, now.since(self.since));
        }
    }
}
