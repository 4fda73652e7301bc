//! Errors of calls to a partition. Rejections are [`longhaul_engine::Reply`] values, not errors.

use longhaul_engine::TableFault;
use longhaul_types::NodeId;

use crate::memory::FullBudget;

const REJECTED: &str = "longhaul_memory_refused_total";

/// A command was not applied, or its outcome is unknown.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// It had no effect, because this replica does not lead.
    #[error("not applied: this node does not lead the partition")]
    NotLeader {
        /// The leader, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// It had no effect. The caller may try again, here or on another node.
    #[error("not applied: {0}")]
    NotApplied(&'static str),
    /// It had no effect, because the partition was split. The caller has to find the half that it is for.
    #[error("not applied: the partition was split")]
    Moved,
    /// It had no effect, because too many commands are waiting.
    #[error("not applied: the partition has too much work waiting")]
    Overloaded,
    /// It had no effect, because this node has no memory for it.
    #[error("not applied: {0}")]
    MemoryFull(FullBudget),
    /// It had no effect, because clients may add no more events or operations to this instance.
    #[error(
        "not applied: the instance's inbox is full: {pending} events or operations pending, limit {max}"
    )]
    Full {
        /// Number of pending events or operations.
        pending: usize,
        /// Their maximum number: [`crate::Config::pending_events_max`].
        max: usize,
    },
    /// It had no effect, because it is a signal for an entity that is blocked by a held one.
    #[error(
        "the entity accepts no signals while an earlier one is held; `longhaul entity why` shows the cause and the fix"
    )]
    EntityHeld,
    /// The disk of this node's log is full.
    #[error("the disk that holds {dir} is full, or a quota on it is used up")]
    DiskFull {
        /// A directory on that disk.
        dir: Box<str>,
        /// Whether the command waits for free space, and will be applied then. Otherwise it had no effect.
        waits: bool,
    },
    /// It may have been applied, or may be applied later.
    #[error("the outcome is unknown: {0}")]
    Unknown(&'static str),
}

/// A read failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReadError {
    /// This replica does not lead.
    #[error("cannot be read now: this node does not lead the partition")]
    NotLeader {
        /// The leader, as far as this replica knows.
        leader: Option<NodeId>,
    },
    /// This replica cannot read at the moment. The caller may try again.
    #[error("cannot be read now: {0}")]
    Unavailable(&'static str),
    /// The read asks about a time that the leader cannot judge any more. Retries cannot succeed.
    #[error("{OUTDATED}")]
    Outdated,
    /// Storage is broken or damaged.
    #[error(transparent)]
    Fault(#[from] TableFault),
}

const OUTDATED: &str = "the partition's state at that time is no longer known";

impl From<ReadError> for ProposeError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NotLeader { leader } => Self::NotLeader { leader },
            ReadError::Unavailable(why) => Self::NotApplied(why),
            ReadError::Outdated => Self::NotApplied(OUTDATED),
            ReadError::Fault(_) => Self::NotApplied("the partition's storage is broken"),
        }
    }
}

impl FullBudget {
    /// Counts a rejected call, and returns its error.
    pub(crate) fn reject(self) -> ProposeError {
        metrics::counter!(REJECTED).increment(1);
        ProposeError::MemoryFull(self)
    }
}
