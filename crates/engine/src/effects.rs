//! Result of applying a command: the reply to its caller, and hints for the leader.

use std::sync::Arc;

use longhaul_types::{ExecutionId, PartitionId, Timestamp};

use crate::entity::Failures;
use crate::instance::{Dialect, Status};
use crate::key::InstanceKey;
use crate::rewind::Obstacle;

/// Result of applying one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Reply to the caller that proposed the command; the same on every replica.
    pub reply: Reply,
    /// Hints for the leader. Followers drop them. A new leader finds its work in the state instead: in the index of waiting work,
    /// and with [`crate::outstanding_of`] and [`crate::outstanding_messages`].
    pub effects: Vec<Effect>,
}

/// Reply to a command. A rejection is a reply, not an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Done, or nothing had to be done.
    Done,
    /// The instance was created in place of one with the same id.
    Replaced,
    /// No such instance.
    NotFound,
    /// An instance in this state has the id, and the reuse policy does not allow replacing it.
    AlreadyExists(Status),
    /// The reuse policy allows replacing a live instance, which terminates it, but not a terminated one.
    ContradictoryReuse,
    /// The turn, activity or batch is stale; nothing changed.
    Stale,
    /// The instance has not ended; nothing changed.
    NotEnded(Status),
    /// Only a failed instance can be rewound, and this one is in another state; nothing changed.
    NotFailed(Status),
    /// The options of a rewind do not fit the instance; nothing changed. [Basic](crate::rewind::RewindOptions::is_basic) rewinds get
    /// [`Reply::NotFailed`] or [`Reply::Rejected`] instead.
    NotRewound(Obstacle),
    /// The instance can neither deliver nor keep a client's event; nothing changed.
    NotRaised(EventObstacle),
    /// The instance has ended, is in a critical section, lacks the step to rewind from, or cannot take a forced turn; nothing changed.
    Rejected,
    /// The partition was split, and does not own all that the command is for; nothing changed.
    Moved,
    /// Instances and entities were deleted.
    Purged {
        /// Number of deleted instances and entities.
        count: u32,
        /// Number of instances that were left because they have not ended.
        live: u32,
    },
    /// Messages from another partition have been received.
    Received {
        /// Number of the last message received from that partition.
        through: u64,
    },
}

/// The reason why an instance rejects a client's event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventObstacle {
    /// It has ended with this status, and has not failed.
    Ended(Status),
    /// The event is addressed to an execution that is not the current one.
    OtherExecution,
    /// It has failed, and has no room for more [late events](crate::LateEvents).
    Full,
}

/// A hint for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A turn of the instance can be offered to a worker (see [`crate::dispatch::turn_ready`]).
    TurnReady {
        /// The instance.
        key: InstanceKey,
        /// Name, for the filters of workers.
        name: Arc<str>,
        /// Version, for the filters of workers.
        version: Option<Arc<str>>,
        /// Dialect of the history, which the worker must be able to replay; `None` before the first turn.
        dialect: Option<Dialect>,
    },
    /// An activity waits for a worker.
    ActivityReady {
        /// The instance.
        key: InstanceKey,
        /// Number in the instance.
        seq: u64,
        /// Name, for the filters of workers.
        name: Arc<str>,
        /// Version, for the filters of workers.
        version: Option<Arc<str>>,
    },
    /// A timer is to fire at `fire_at`.
    TimerArmed {
        /// The instance.
        key: InstanceKey,
        /// Execution that made it.
        execution: ExecutionId,
        /// Number in the instance.
        seq: u64,
        /// When.
        fire_at: Timestamp,
    },
    /// The instance may take its first turn at `at`.
    StartArmed {
        /// The instance.
        key: InstanceKey,
        /// When.
        at: Timestamp,
    },
    /// A termination waits for a worker. At `at`, the server ends the instance itself.
    TerminationArmed {
        /// The instance.
        key: InstanceKey,
        /// When.
        at: Timestamp,
    },
    /// The instance's cancellation has another phase, or may need the leader's [next step](crate::cancel::next).
    CancellationChanged {
        /// The instance.
        key: InstanceKey,
    },
    /// A queued or leased turn of the instance has become stale.
    TurnVoided {
        /// The instance.
        key: InstanceKey,
    },
    /// All activities that the instance has scheduled so far have become stale, whether queued or leased.
    ActivitiesVoided {
        /// The instance.
        key: InstanceKey,
    },
    /// The instance's status has changed, which may complete calls that wait for it.
    StatusChanged {
        /// The instance.
        key: InstanceKey,
    },
    /// The entity has operations to hand to a worker.
    BatchReady {
        /// The entity. The filters of workers look at its name.
        key: InstanceKey,
    },
    /// A leased batch of the entity has become stale.
    BatchVoided {
        /// The entity.
        key: InstanceKey,
    },
    /// Operations of a batch have failed, or were dropped. The leader counts and logs them.
    OperationsFailed {
        /// The entity.
        key: InstanceKey,
        /// The failures in the batch.
        failures: Failures,
    },
    /// An operation of the entity is to be released at `due`.
    OperationArmed {
        /// The entity.
        key: InstanceKey,
        /// Number in the entity.
        seq: u64,
        /// When.
        due: Timestamp,
    },
    /// The entity's record can be deleted at `at` if it is empty by then.
    ExpiryArmed {
        /// The entity.
        key: InstanceKey,
        /// When.
        at: Timestamp,
    },
    /// The outbox has new messages.
    OutboxGrew {
        /// The partition that they are for.
        target: PartitionId,
    },
}
