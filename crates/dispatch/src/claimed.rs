//! Work items on their way to a worker.

use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_engine::batch::Batch;
use longhaul_engine::dispatch::{ITEM_FRAME_BYTES, Past, Turn};
use longhaul_engine::instance::Activity;
use longhaul_engine::{InstanceKey, blobs};
use longhaul_types::{ExecutionId, Timestamp};

use crate::{EncodedItem, Suspicion, WorkKind};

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
        /// The number that the worker gets instead of the task id: see [`Capabilities::accepts_task_aliases`](crate::Capabilities).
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
        self.contents().map(Bytes::len).sum::<usize>() as u64 + ITEM_FRAME_BYTES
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
