//! Errors of calls to a partition, after all retries.

use std::borrow::Cow;

use longhaul_types::{NodeId, PartitionMap};

/// The reason why a command has no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Without effect. The caller may try again.
    #[error("not applied: {0}")]
    NotApplied(Cow<'static, str>),
    /// Without effect, because too many commands are waiting in the partition.
    #[error("not applied: the partition has too much work waiting")]
    Overloaded,
    /// Without effect, because the leader's node has no memory for it, or its entity is held. The text has the cause and the remedy.
    #[error("not applied: {0}")]
    NoRoom(Cow<'static, str>),
    /// Without effect, because the inbox of the instance is full.
    #[error(
        "not applied: the instance's inbox is full: {pending} events or operations pending, limit {max}"
    )]
    Full {
        /// Number of events or operations in the inbox.
        pending: usize,
        /// The limit for this number.
        max: usize,
    },
    /// The leader's disk is full.
    #[error("{disk}")]
    DiskFull {
        /// The error message, which names the disk.
        disk: Cow<'static, str>,
        /// Whether the command waits for free space, and is applied then. Otherwise it had no effect.
        waits: bool,
    },
    /// Without effect. Retries cannot succeed, because a majority of the partition's replicas has lost its data.
    #[error("{LOST}")]
    Lost,
    /// The command may have been applied, or may be applied later.
    #[error("the outcome is unknown: {0}")]
    Unknown(Cow<'static, str>),
}

/// The reason why a read has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader can serve the read now. The caller may try again.
    #[error("cannot be read now: {0}")]
    Unavailable(Cow<'static, str>),
    /// Retries cannot succeed, because a majority of the partition's replicas has lost its data.
    #[error("{LOST}")]
    Lost,
    /// Retries cannot succeed, because the read asks about a time that the leader cannot judge any more.
    #[error("{OUTDATED}")]
    Outdated,
    /// The storage of the leader's node is broken, or it is damaged and no intact replica has taken over.
    #[error("{0}")]
    Fault(Cow<'static, str>),
}

const LOST: &str = "the partition of this instance has lost the data of a majority of its replicas";

pub(crate) const OUTDATED: &str = "the partition's state at that time is no longer known";

pub(crate) const BEING_SPLIT: &str = "the partition is being split";

const NOT_LED: &str = "no leader of the partition was found";

/// The reason why one attempt at a call has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Without effect, because the called node is not the leader.
    NotLeader {
        /// The leader, if the called node knows it.
        leader: Option<NodeId>,
    },
    /// Without effect. A later attempt may succeed.
    Unavailable(Cow<'static, str>),
    /// Without effect, because too many commands are waiting in the partition.
    Overloaded,
    /// Without effect, because the inbox of the instance is full.
    Full { pending: usize, max: usize },
    /// Without effect, because the leader's node has no memory for it, or its entity is held.
    NoRoom(Cow<'static, str>),
    /// The leader's disk is full. If `waits` is set, the command takes effect once there is free space.
    DiskFull {
        disk: Cow<'static, str>,
        waits: bool,
    },
    /// The partition has another range than the caller knows. Only calls that may be repeated have had an effect. The map is
    /// that of the called node.
    Moved(Option<PartitionMap>),
    /// The attempt may have had an effect.
    Unknown(Cow<'static, str>),
    /// Retries cannot succeed, because the partition can never have a leader again.
    Lost,
    /// Retries cannot succeed, because a read asks about a time that the leader cannot judge any more.
    Outdated,
    /// Retries cannot succeed, because storage or a message between nodes is broken.
    Fault(Cow<'static, str>),
}

impl From<longhaul_partition::ProposeError> for Failure {
    fn from(error: longhaul_partition::ProposeError) -> Self {
        use longhaul_partition::ProposeError as Local;
        match &error {
            Local::NotLeader { leader } => Self::NotLeader { leader: *leader },
            Local::NotApplied(why) => Self::Unavailable((*why).into()),
            Local::Moved => Self::Moved(None),
            Local::Overloaded => Self::Overloaded,
            Local::MemoryFull(budget) => Self::NoRoom(budget.to_string().into()),
            Local::EntityHeld => Self::NoRoom(error.to_string().into()),
            Local::Full { pending, max } => Self::Full {
                pending: *pending,
                max: *max,
            },
            Local::DiskFull { waits, .. } => Self::DiskFull {
                disk: error.to_string().into(),
                waits: *waits,
            },
            Local::Unknown(why) => Self::Unknown((*why).into()),
        }
    }
}

impl From<longhaul_partition::ReadError> for Failure {
    fn from(error: longhaul_partition::ReadError) -> Self {
        use longhaul_partition::ReadError as Local;
        match error {
            Local::NotLeader { leader } => Self::NotLeader { leader },
            Local::Unavailable(why) => Self::Unavailable(why.into()),
            Local::Outdated => Self::Outdated,
            Local::Fault(fault) => Self::Fault(fault.to_string().into()),
        }
    }
}

impl From<Failure> for ProposeError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader { .. } => Self::NotApplied(NOT_LED.into()),
            Failure::Moved(_) => Self::NotApplied(BEING_SPLIT.into()),
            Failure::Unavailable(why) => Self::NotApplied(why),
            Failure::Outdated => Self::NotApplied(OUTDATED.into()),
            Failure::Overloaded => Self::Overloaded,
            Failure::NoRoom(why) => Self::NoRoom(why),
            Failure::Full { pending, max } => Self::Full { pending, max },
            Failure::DiskFull { disk, waits } => Self::DiskFull { disk, waits },
            Failure::Unknown(why) | Failure::Fault(why) => Self::Unknown(why),
            Failure::Lost => Self::Lost,
        }
    }
}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotLeader { .. } => Self::Unavailable(NOT_LED.into()),
            Failure::Moved(_) => Self::Unavailable(BEING_SPLIT.into()),
            Failure::Unavailable(why) | Failure::Unknown(why) | Failure::NoRoom(why) => {
                Self::Unavailable(why)
            }
            Failure::Overloaded | Failure::Full { .. } => {
                Self::Unavailable("the partition has too much work waiting".into())
            }
            Failure::DiskFull { disk, .. } => Self::Unavailable(disk),
            Failure::Outdated => Self::Outdated,
            Failure::Fault(why) => Self::Fault(why),
            Failure::Lost => Self::Lost,
        }
    }
}

impl From<longhaul_partition::ProposeError> for ProposeError {
    fn from(error: longhaul_partition::ProposeError) -> Self {
        Failure::from(error).into()
    }
}

impl From<longhaul_partition::ReadError> for ReadError {
    fn from(error: longhaul_partition::ReadError) -> Self {
        Failure::from(error).into()
    }
}

impl From<ReadError> for ProposeError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable(why) => Self::NotApplied(why),
            ReadError::Outdated => Self::NotApplied(OUTDATED.into()),
            ReadError::Fault(_) => Self::NotApplied("the partition's storage is broken".into()),
            ReadError::Lost => Self::Lost,
        }
    }
}
