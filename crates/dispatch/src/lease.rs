//! Leases of work items. A lease lasts as long as the stream that got the item.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::batch::{Batch, BatchContext};
use longhaul_engine::dispatch::{Past, Turn, TurnContext};
use longhaul_engine::instance::Activity;
use longhaul_engine::turn::Answer;
use longhaul_engine::{InstanceKey, blobs};
use longhaul_limiter::Account;
use longhaul_types::{ExecutionId, HubId, Timestamp, limits};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::fair_queue::Class;
use super::history_fetch::HistoryFetch;
use super::suspicion::Suspicion;
use super::{EncodedItem, Item, StreamState, WorkKind, fingerprint};

/// Identifies a lease of a work item within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseId {
    /// Counts the leases of one leader. The upper bits identify the leader.
    pub number: u64,
    /// Random, except for an activity. Then it is the activity's fingerprint, by which later leaders recognise it.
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

/// Identifies an activity that is leased.
#[derive(Clone, Debug)]
pub struct ActivityOut {
    /// When a worker received it, in the partition's time; `None` if an earlier leader gave the lease.
    pub leased_at: Option<Timestamp>,
    /// Whether a worker may have had it before that.
    pub is_redelivered: bool,
    /// Name.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Its task queue.
    pub queue: Option<Arc<str>>,
    /// The instance that scheduled it.
    pub key: InstanceKey,
    /// The execution that scheduled it.
    pub execution: ExecutionId,
    /// Its number in the instance.
    pub seq: u64,
    /// Action id.
    pub task_id: i32,
}

/// A work item that was leased to a stream.
#[derive(Debug)]
pub enum Claimed {
    /// A turn.
    Turn {
        /// Completion token.
        token: String,
        /// The turn.
        turn: Box<Turn>,
    },
    /// Operations of an entity.
    Batch {
        /// Completion token.
        token: String,
        /// The batch.
        batch: Box<Batch>,
    },
    /// An activity.
    Activity {
        /// Completion token.
        token: String,
        /// The instance that scheduled it.
        key: InstanceKey,
        /// The activity.
        activity: Box<Activity>,
        /// The number that the worker gets instead of the task id: see [`Capabilities::accepts_task_aliases`](super::Capabilities).
        alias: Option<i32>,
        /// Whether it was lost with a worker.
        suspicion: Suspicion,
    },
    /// An item of any kind, from a partition that another node leads.
    Encoded(EncodedItem),
}

impl Claimed {
    /// Returns the kind of work. Each kind has its own limit per stream.
    #[must_use]
    pub fn kind(&self) -> WorkKind {
        match self {
            Self::Turn { .. } => WorkKind::Orchestration,
            Self::Batch { .. } => WorkKind::Entity,
            Self::Activity { .. } => WorkKind::Activity,
            Self::Encoded(item) => item.kind,
        }
    }

    /// Returns the completion token.
    #[must_use]
    pub fn token(&self) -> &str {
        match self {
            Self::Turn { token, .. } | Self::Batch { token, .. } | Self::Activity { token, .. } => {
                token
            }
            Self::Encoded(item) => &item.token,
        }
    }

    /// Returns the parts that contain its payloads, without a history that the worker fetches separately.
    fn contents(&self) -> impl Iterator<Item = &Bytes> {
        let parts: [&[Bytes]; 2] = match self {
            Self::Turn { turn, .. } => [turn.past.inline(), &turn.new],
            Self::Batch { batch, .. } => [batch.state.as_slice(), &batch.events],
            Self::Activity { activity, .. } => [slice::from_ref(&activity.event), &[]],
            Self::Encoded(item) => [slice::from_ref(&item.bytes), &[]],
        };
        parts.into_iter().flatten()
    }

    /// Returns the approximate size of its message.
    pub(crate) fn estimated_bytes(&self) -> u64 {
        /// Room for the ids, trace contexts and token.
        const FRAME_BYTES: usize = 4 << 10;
        (self.contents().map(Bytes::len).sum::<usize>() + FRAME_BYTES) as u64
    }

    /// Returns whether it may refer to a payload in an external store. A history that was not read always may.
    pub(crate) fn may_have_references(&self) -> bool {
        matches!(self, Self::Turn { turn, .. } if !matches!(turn.past, Past::Inline(_)))
            || self.contents().any(|it| blobs::may_have_reference(it))
    }

    /// Returns whether it is an activity that was lost with a worker.
    pub(crate) fn suspicion(&self) -> Suspicion {
        match self {
            Self::Activity { suspicion, .. } => *suspicion,
            Self::Turn { .. } | Self::Batch { .. } => Suspicion::default(),
            Self::Encoded(item) => item.suspicion,
        }
    }

    /// Returns the instance or entity of the item.
    #[must_use]
    pub fn key(&self) -> &InstanceKey {
        match self {
            Self::Turn { turn, .. } => &turn.context.key,
            Self::Batch { batch, .. } => &batch.context.key,
            Self::Activity { key, .. } => key,
            Self::Encoded(item) => &item.key,
        }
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

/// The parts of one completion exceed [`limits::PARTIAL_COMPLETION_BYTES_MAX`] together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the parts of this completion exceed {} bytes together",
    limits::PARTIAL_COMPLETION_BYTES_MAX
)]
pub struct PartialTooLarge;

/// The tokens of a rate that an item has used.
#[derive(Debug)]
pub(crate) struct Charge {
    pub(crate) account: Account,
    pub(crate) tokens: u32,
}

#[derive(Debug)]
pub struct Lease {
    pub(crate) id: LeaseId,
    pub(crate) item: Item,
    pub(crate) class: Class,
    pub(crate) body: Body,
    /// The stream that holds the lease; `None` once it is lost.
    pub(crate) stream: Option<Arc<StreamState>>,
    /// Set while the worker reconnects because the node of its stream has stopped. The item stays leased until then.
    pub(crate) reconnects_until: Option<Instant>,
    /// Number of completions that are being committed.
    pub(crate) committing: u32,
    pub(crate) since: Timestamp,
    /// The wait with which the item was counted as dispatched.
    pub(crate) waited: Option<Duration>,
    pub(crate) charge: Option<Box<Charge>>,
    pub(crate) history: HistoryFetch,
    /// Whether other streams may take the item, too, because its worker is slow. The queue entry has the lease's number as its
    /// ticket.
    pub(crate) is_offered: bool,
    /// Whether its worker has neither answered nor abandoned it, and so may still do that.
    pub(crate) owes_answer: bool,
    /// Whether the worker of an activity is known to have got [`Lease::task_alias`] instead of the task id.
    pub(crate) has_alias: bool,
    /// Whether it is an activity of a [fan-out](crate::fan_out) that other streams could have got.
    pub(crate) is_of_fan_out: bool,
    pub parts: Parts<Answer>,
    /// Parts of a completion in encoded form, from a client that computes turns.
    pub encoded_parts: Parts<Bytes>,
    /// Number of completions that were committed under this lease. Its client has kept it after each of them.
    pub(crate) answers: u32,
    /// Whether the client wants to keep the lease after the completion that is being committed.
    pub(crate) keep: bool,
    /// Number of completion calls under this lease. Only the last one gets the next work.
    pub(crate) calls: u64,
    /// Wakes the call that waits for the next work. It is sent a value when another call replaces that one, and dropped
    /// when there may be work.
    pub(crate) waiter: Option<oneshot::Sender<()>>,
}

impl Lease {
    /// Creates a lease without a stream and without completions.
    pub(crate) fn new(id: LeaseId, item: Item, class: Class, body: Body, since: Timestamp) -> Self {
        Self {
            id,
            item,
            class,
            body,
            stream: None,
            reconnects_until: None,
            committing: 0,
            waited: None,
            charge: None,
            history: HistoryFetch::default(),
            is_offered: false,
            owes_answer: true,
            has_alias: false,
            is_of_fan_out: false,
            since,
            parts: Parts::default(),
            encoded_parts: Parts::default(),
            answers: 0,
            keep: false,
            calls: 0,
            waiter: None,
        }
    }

    /// Returns the task hub, the kind and the name of its item.
    pub(crate) fn work(&self) -> (HubId, WorkKind, &Arc<str>) {
        (self.item.key().hub, self.item.kind(), &self.class.name)
    }

    /// Returns whether its stream is open, and known to be that of a worker that echoes tokens.
    pub(crate) fn is_with_token_worker(&self) -> bool {
        self.stream.as_ref().is_some_and(|it| it.echoes_tokens())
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

    /// Returns whether its client keeps it and waits for work.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.body, Body::Kept) && self.waiter.is_some()
    }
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

/// Parts of one completion, until the last one arrives.
#[derive(Debug, Default)]
pub struct Parts<T> {
    /// Each part with its size in bytes.
    by_index: BTreeMap<i32, (usize, T)>,
}

impl<T> Parts<T> {
    /// Adds a part. Index 0 removes all other parts first. Any other index replaces the part that has it.
    pub fn put(&mut self, index: i32, part: T, bytes: usize) -> Result<(), PartialTooLarge> {
        if index == 0 {
            self.by_index.clear();
        }
        self.by_index.insert(index, (bytes, part));
        let total: usize = self.by_index.values().map(|(bytes, _)| bytes).sum();
        if total > limits::PARTIAL_COMPLETION_BYTES_MAX {
            self.by_index.clear();
            return Err(PartialTooLarge);
        }
        Ok(())
    }

    /// Returns the parts in order. They stay until the completion is committed, because a repeated completion contains
    /// only its last part again.
    pub fn all(&self) -> impl Iterator<Item = &T> {
        self.by_index.values().map(|(_, part)| part)
    }

    pub(crate) fn clear(&mut self) {
        self.by_index.clear();
    }
}

impl Parts<Answer> {
    /// Merges all parts into one answer: the actions of all parts in order, and everything else from the first part.
    pub fn whole(&self) -> Option<Answer> {
        let mut parts = self.all();
        let mut whole = parts.next()?.clone();
        whole
            .actions
            .extend(parts.flat_map(|part| part.actions.iter().cloned()));
        Some(whole)
    }
}
