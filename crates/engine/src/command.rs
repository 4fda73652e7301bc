//! Commands of the replicated state machine. Each Raft log entry holds a [`Batch`] of them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{
    ExecutionId, HubId, InstanceId, NodeId, PartitionId, PartitionMap, Timestamp,
};

use crate::FeatureLevel;
use crate::blobs::BlobChange;
use crate::cancel;
use crate::early::Digest;
use crate::entity::CriticalSection;
use crate::instance::{Dialect, InboxMessage, Status, Tags};
use crate::key::InstanceKey;
use crate::message::{ChildEnd, Creation, Message};
use crate::now::Now;
use crate::requests::RequestId;
use crate::rewind::RewindOptions;
use crate::seal::Seal;
use crate::upload::UploadMark;

/// Content of one Raft log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The leader's time when it proposed the batch. It is applied at the partition's time if that is ahead.
    pub now: Now,
    /// Random number that identifies the proposing replica until it restarts. By this, the replica recognises its own
    /// batches and finds the callers that wait for their replies. 0 is never a replica's number.
    pub proposer: u64,
    /// The proposer's number for this batch.
    pub number: u64,
    /// Applied in order.
    pub commands: Vec<Command>,
}

/// A command of the replicated state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A client starts an instance.
    CreateInstance(Box<CreateInstance>),
    /// A client raises an event: an encoded EventRaised `HistoryEvent`.
    RaiseEvent {
        /// The instance.
        key: InstanceKey,
        /// The event.
        event: Bytes,
    },
    /// A client suspends an instance.
    Suspend {
        /// The instance.
        key: InstanceKey,
        /// Reason, if the client gave one.
        reason: Option<Bytes>,
    },
    /// A client resumes an instance.
    Resume {
        /// The instance.
        key: InstanceKey,
        /// Reason, if the client gave one.
        reason: Option<Bytes>,
    },
    /// A client ends an instance.
    Terminate {
        /// The instance.
        key: InstanceKey,
        /// Its output.
        output: Option<Bytes>,
        /// Whether its children are terminated, too.
        recurse: bool,
    },
    /// A client [cancels](cancel) an instance. Needs [`longhaul_types::Feature::Cancellation`].
    Cancel {
        /// The instance.
        key: InstanceKey,
        /// The request.
        request: cancel::Request,
    },
    /// The leader has decided how a cancellation continues.
    AdvanceCancellation(Box<cancel::Advance>),
    /// A worker finished a turn.
    CompleteTurn(Box<CompleteTurn>),
    /// A worker finished an activity: an encoded TaskCompleted or TaskFailed `HistoryEvent`.
    CompleteActivity {
        /// The instance that scheduled it.
        key: InstanceKey,
        /// The execution that scheduled it.
        execution: ExecutionId,
        /// Its number in the instance.
        seq: u64,
        /// The result.
        event: Bytes,
    },
    /// Rewinds a failed instance: failures are removed from its history, and what had failed runs again.
    Rewind {
        /// The instance.
        key: InstanceKey,
        /// Id of the new execution.
        execution: ExecutionId,
        /// Reason, if the client gave one.
        reason: Option<Bytes>,
        /// The failures that are removed from its history.
        undo: Undo,
    },
    /// Rewinds an instance from a chosen step, or reopens it.
    RewindWith {
        /// The instance.
        key: InstanceKey,
        /// Id of the new execution.
        execution: ExecutionId,
        /// Reason, stored in the history.
        reason: Option<Bytes>,
        /// The instances that are accepted, and the steps that run again.
        options: Box<RewindOptions>,
    },
    /// An ended instance starts again under its id, with the input of its last generation.
    Restart {
        /// The instance.
        key: InstanceKey,
        /// Id of the new execution.
        execution: ExecutionId,
        /// Encoded `TraceContext` of the new execution.
        parent_trace: Option<Bytes>,
    },
    /// A client ends an instance immediately, without a turn of its orchestrator.
    ForceTerminate {
        /// The instance.
        key: InstanceKey,
        /// Reason, which also becomes the instance's output.
        reason: Option<Bytes>,
    },
    /// Deletes ended instances and entities.
    Purge {
        /// Instances and entities to delete.
        targets: Vec<PurgeTarget>,
    },
    /// Deletes instances and entities even if they are live, because their task hub was deleted.
    Remove {
        /// Instances and entities to delete.
        keys: Vec<InstanceKey>,
    },
    /// A client signals an entity.
    SignalEntity {
        /// The entity.
        key: InstanceKey,
        /// Id of the request, by which a repetition is recognised.
        request_id: Arc<str>,
        /// Encoded EntityOperationSignaled `HistoryEvent`.
        event: Bytes,
        /// Not before this time.
        due: Option<Timestamp>,
    },
    /// A worker finished operations of an entity.
    CompleteBatch(Box<CompleteBatch>),
    /// Scheduled operations of entities are due.
    ReleaseOperations(Vec<DueOperation>),
    /// Deletes the records of entities that are empty and have expired.
    ExpireEntities(Vec<InstanceKey>),
    /// A client sends a message of the kind that instances and entities send each other.
    Send(Box<Message>),
    /// Timers are due.
    FireTimers(Vec<DueTimer>),
    /// A client fires timers before they are due. The clock of the instance does not advance to their due time.
    FireEarly {
        /// The instance.
        key: InstanceKey,
        /// The execution that created them.
        execution: ExecutionId,
        /// Their action ids.
        timer_ids: Vec<i32>,
    },
    /// A client asks for a turn of a running instance, even if no message waits.
    ForceTurn {
        /// The instance.
        key: InstanceKey,
    },
    /// Messages from another partition, numbered without a gap from `first`.
    Deliver {
        /// The sending partition.
        source: PartitionId,
        /// How often this partition's range was halved, as far as the sender knows.
        halvings: u8,
        /// Number of the first message.
        first: u64,
        /// The messages.
        messages: Vec<Message>,
    },
    /// A client's command that may be proposed several times but takes effect once. A repetition gets the reply of the
    /// command that took effect.
    Once {
        /// Id of the request; repetitions have the same id.
        request: RequestId,
        /// The command; never another `Once`.
        command: Box<Command>,
    },
    /// A termination, cancellation, suspension, resumption or rewind whose history event names the caller.
    By {
        /// Name of the person or key.
        caller: Arc<str>,
        /// The command; never a `Once` or another `By`.
        command: Box<Command>,
    },
    /// Another partition has received all messages up to `through`, so they are removed from the outbox.
    AckOutbox {
        /// The receiving partition.
        target: PartitionId,
        /// Number of the last message it has.
        through: u64,
    },
    /// The same for several partitions.
    AckOutboxes(Vec<(PartitionId, u64)>),
    /// From now on, the partition follows the rules of this level, unless it follows later ones already.
    RaiseFeatureLevel(FeatureLevel),
    /// Ends instances whose termination no worker has processed in time.
    EndTerminating(Vec<InstanceKey>),
    /// Changes the list of a task hub's blobs that workers are to delete.
    Blobs {
        /// The task hub.
        hub: HubId,
        /// The change.
        change: BlobChange,
    },
    /// Follows the splits of other partitions: see [`crate::split`].
    Route(PartitionMap),
    /// Splits the partition, if the command is alone in its entry and the partition knows all earlier splits. The caller of
    /// [`crate::apply()`] does that, with [`crate::split::halves`].
    Split {
        /// The map after the split.
        map: PartitionMap,
        /// The first voters of the child.
        voters: Vec<NodeId>,
    },
    /// Promises that no further instance ends before a time: see [`crate::horizon`]. Needs
    /// [`longhaul_types::Feature::ExportHorizon`].
    AdvanceHorizon {
        /// The highest era of any partition.
        era: u32,
        /// The time.
        to: Timestamp,
    },
    /// Records the progress of the continuous backup.
    NoteUpload(Box<UploadMark>),
    /// Stops or resumes changes: see [`crate::seal`].
    Seal(Seal),
}

/// The failures that a rewind removes from a history, so that what had failed runs again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undo {
    /// All failures of activities and children, handled or not. Only old logs contain this.
    EveryFailure,
    /// The failures that failed the orchestration. Those that it has handled stay.
    UnhandledFailures,
}

/// A timer the leader found due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueTimer {
    /// The instance.
    pub key: InstanceKey,
    /// The execution that created it.
    pub execution: ExecutionId,
    /// Its number in the instance.
    pub seq: u64,
}

/// An instance or entity to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgeTarget {
    /// An instance or an entity.
    pub key: InstanceKey,
    /// Delete the instance only if it ended at this time, because it may have started again since a query found it.
    /// `None` for any time.
    pub completed_at: Option<Timestamp>,
}

/// A scheduled operation the leader found due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueOperation {
    /// The entity.
    pub key: InstanceKey,
    /// Its number in the entity.
    pub seq: u64,
}

/// The outcome of a batch of operations: the new state, the results, and messages to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompleteBatch {
    /// The entity.
    pub key: InstanceKey,
    /// [`crate::Entity::batches`] when the batch was dispatched: the fence against stale completions.
    pub batch: u64,
    /// Change of the entity's state.
    pub state: StateChange,
    /// For each operation that was run, in order: the encoded EntityOperationCompleted or EntityOperationFailed
    /// `HistoryEvent` for its caller. Empty for a signal, and if the result is among `messages`.
    pub responses: Vec<Bytes>,
    /// Messages that the operations sent.
    pub messages: Vec<Message>,
    /// Identifies the response: see [`crate::Entity::last_response_id`].
    pub response_id: u64,
    /// The failures in this batch.
    pub failures: crate::entity::Failures,
}

/// Change of an entity's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChange {
    /// Keep the state, because the operations could not be run.
    Keep,
    /// Replace the state; `None` deletes it.
    Set(Option<Bytes>),
}

/// A client starts an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateInstance {
    /// Its key.
    pub key: InstanceKey,
    /// All other properties of the new instance.
    pub creation: Creation,
    /// Whether an existing instance with the same id is replaced.
    pub reuse: ReusePolicy,
    /// Maximum age of an existing instance to count as created by an earlier attempt of the same request, if it has the
    /// same fingerprint. Zero if the request is never repeated.
    pub retry_window: Duration,
}

/// Rule for replacing an existing instance that has the requested id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReusePolicy {
    /// No policy was sent: an ended instance is replaced, a live one is not.
    Default,
    /// Instances in exactly these states are replaced.
    Replace(Vec<Status>),
}

impl ReusePolicy {
    /// Returns whether the policy lets an instance that has not ended be replaced.
    #[must_use]
    pub fn replaces_running(&self) -> bool {
        match self {
            Self::Default => false,
            Self::Replace(statuses) => statuses.iter().any(|status| !status.is_terminal()),
        }
    }
}

/// The outcome of a turn: history events to append and messages to send. The leader computes it from a worker's
/// actions, or takes it over from a client that runs the orchestrator itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompleteTurn {
    /// The instance.
    pub key: InstanceKey,
    /// The execution that took the turn.
    pub execution: ExecutionId,
    /// [`crate::Instance::turns`] when the turn was dispatched: the fence against stale completions.
    pub turn: u64,
    /// How many messages from the front of the inbox the turn consumed.
    pub consumed: u32,
    /// Timestamp of the turn's OrchestratorStarted.
    pub started_at: Timestamp,
    /// Framed history events decided by the worker (see [`crate::history`]).
    pub facts: Bytes,
    /// How many events `facts` holds.
    pub fact_count: u32,
    /// Custom status; absent means none.
    pub custom_status: Option<Bytes>,
    /// Encoded `OrchestrationTraceContext`.
    pub trace: Option<Bytes>,
    /// Activities to schedule.
    pub activities: Vec<ActivityDraft>,
    /// Timers to create.
    pub timers: Vec<TimerDraft>,
    /// Messages to send, in the order of the actions, including children to start and entities to lock.
    pub messages: Vec<Outgoing>,
    /// Messages that the turn puts into the instance's own inbox, such as the failure of a child that cannot be
    /// started.
    pub own_inbox: Vec<InboxMessage>,
    /// How the execution ended, if it did.
    pub ending: Option<Ending>,
    /// Further data from a client that has computed the turn itself; `None` if the leader computed it from a worker's
    /// actions.
    pub computed: Option<Box<Computed>>,
    /// The message with which the turn began, if that was not committed yet: see [`crate::early`].
    pub early: Option<Digest>,
}

/// Further data of a turn that a client has computed itself.
///
/// The facts of such a turn are everything that is appended to the history, including OrchestratorStarted and the
/// consumed messages. The parent learns of the instance's end only from the turn's messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Computed {
    /// Status after the turn if the instance has not ended: running or suspended.
    pub status: Status,
    /// Number of bytes of [`CompleteTurn::facts`] that are appended to the history. After them come unframed
    /// TaskScheduled events of activities whose event in the history differs, for example because it has no input.
    pub history_bytes: u32,
    /// Dialect of the history that the client writes.
    pub dialect: Dialect,
    /// Identifies the client's response: see [`crate::Instance::last_response_id`].
    pub response_id: u64,
    /// The generation that the facts belong to, if the client has continued as new within the turn.
    pub succession: Option<Succession>,
}

/// A generation that a client has started within a turn, and the activities that earlier generations left behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Succession {
    /// Its execution id.
    pub execution: ExecutionId,
    /// Its name.
    pub name: Arc<str>,
    /// Its version.
    pub version: Option<Arc<str>>,
    /// Its input.
    pub input: Option<Bytes>,
    /// Its tags.
    pub tags: Option<Arc<Tags>>,
    /// Activities that earlier generations have scheduled. They run, but their results are dropped.
    pub leftovers: Vec<ActivityDraft>,
}

/// An activity to schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActivityDraft {
    /// Action id.
    pub task_id: i32,
    /// Name.
    pub name: Arc<str>,
    /// Version, for the filters of workers.
    pub version: Option<Arc<str>>,
    /// Offset of its unframed TaskScheduled event in [`CompleteTurn::facts`].
    pub event_offset: u32,
    /// Length of that event in bytes.
    pub event_len: u32,
}

/// A timer to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimerDraft {
    /// Action id.
    pub timer_id: i32,
    /// When it fires.
    pub fire_at: Timestamp,
}

/// A message to send when the turn is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outgoing {
    /// Start a child. Its [`crate::instance::ParentLink::seq`] is filled in when the command is applied.
    Child {
        /// The child's key.
        key: InstanceKey,
        /// Action id.
        task_id: i32,
        /// The child.
        creation: Box<Creation>,
    },
    /// Request the locks of a critical section, and record the section in the instance.
    Lock(Arc<CriticalSection>),
    /// Release one entity, and remove it from the section that is recorded in the instance.
    Unlock {
        /// The critical section; if empty, any section that holds the entity.
        section: Arc<str>,
        /// The entity.
        entity: InstanceId,
    },
    /// Tell the parent how this child has ended. The parent is looked up when the command is applied, because it may
    /// have been rewound and have another execution by then.
    Parent(ChildEnd),
    /// A message that is sent unchanged.
    Message(Message),
}

/// How an execution ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The instance has ended.
    Terminal {
        /// One of the terminal states.
        status: Status,
        /// Result.
        output: Option<Bytes>,
        /// Encoded `TaskFailureDetails`.
        failure: Option<Bytes>,
    },
    /// The orchestration continues as a new generation.
    ContinuedAsNew {
        /// Id of the new execution.
        execution: ExecutionId,
        /// New version, if it changes.
        version: Option<Arc<str>>,
        /// New input.
        input: Option<Bytes>,
        /// Encoded events carried over, in order.
        carryover: Vec<Bytes>,
    },
}
