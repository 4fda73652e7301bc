//! Events of a run. The trace consists of them, and the invariants judge nothing else.

use std::fmt;

use longhaul_engine::Status;
use longhaul_limiter::Definition;
use longhaul_types::Timestamp;

use crate::history::{Entry, Operation};
use crate::world::ProcessId;

/// An action of a worker, by its own account.
#[derive(Clone, Debug)]
pub enum AtWorker {
    /// It opens a stream, which lasts until the worker stops or the process of its node ends.
    Opens {
        /// Number of the stream.
        stream: u64,
        /// The host of the node.
        host: u64,
        /// The orchestrations and activities in its filters; `None` if it has none.
        names: Option<Vec<&'static str>>,
        /// Whether it gives back the items of [`Quirk::Rejected`](crate::plan::Quirk::Rejected).
        rejects: bool,
        /// Whether it supports schedules.
        has_schedules: bool,
    },
    /// It closes its stream for good.
    Stops {
        /// Number of the stream.
        stream: u64,
    },
    /// It gets a work item, and begins to run it.
    Gets(Arrival),
    /// It has run an item.
    Finishes {
        /// Number of the delivery.
        delivery: u64,
    },
    /// Its last call about an item has returned.
    Releases {
        /// Number of the delivery.
        delivery: u64,
        /// Whether it has abandoned the item.
        is_given_back: bool,
    },
}

/// A turn or an activity that has reached a worker.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// Number of the stream.
    pub stream: u64,
    /// The host of the stream's node.
    pub host: u64,
    /// Number of the delivery.
    pub delivery: u64,
    /// Name of the orchestration or activity.
    pub name: String,
    /// The instance.
    pub instance: String,
    /// The task id of an activity; `None` for a turn.
    pub task: Option<i32>,
    /// Whether it is the first turn of its instance.
    pub is_first_turn: bool,
}

/// Items of one name that wait at a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// The host of the leader.
    pub host: u64,
    /// Name of the orchestration or activity.
    pub name: String,
    /// Whether all of them wait for a permit, or for the end of a pause.
    pub is_held: bool,
}

/// An event of a run.
#[derive(Clone, Debug)]
pub enum TraceEvent {
    /// A process of the node is up and leads its partitions.
    Up {
        /// Number of the process.
        life: u32,
    },
    /// A process cannot start.
    Rejected {
        /// The reason.
        reason: String,
        /// Whether the disk was made to fail on purpose.
        excused: bool,
    },
    /// A running process gave up.
    Fault {
        /// The reason.
        reason: String,
        /// Whether the disk was made to fail on purpose.
        excused: bool,
    },
    /// The process has ended.
    Down(Ending),
    /// The clock was set by this many milliseconds.
    ClockSet(i64),
    /// A client sends a request.
    Asked {
        /// Number of the call.
        call: u64,
        /// The request.
        request: Request,
    },
    /// A client gets a response.
    Responded {
        /// Number of the call.
        call: u64,
        /// The request.
        request: Request,
        /// The response.
        response: ClientResponse,
    },
    /// A client reads an instance.
    Seen {
        /// Its id.
        instance: String,
        /// Its view; `None` if it does not exist.
        view: Option<View>,
    },
    /// A client has read the committed history of an instance's current execution.
    Read {
        /// Its id.
        instance: String,
        /// The execution.
        execution: String,
        /// The events.
        history: Vec<Entry>,
    },
    /// A turn is handed out to a worker.
    TurnOut {
        /// Number of the delivery.
        delivery: u64,
        /// The instance.
        instance: String,
        /// The execution.
        execution: String,
        /// The time of its OrchestratorStarted.
        started_at: Timestamp,
        /// Committed events.
        past: Vec<Entry>,
        /// New events.
        new: Vec<Entry>,
    },
    /// The completion of a turn was accepted.
    TurnTaken {
        /// Number of the delivery.
        delivery: u64,
        /// The instance.
        instance: String,
        /// The execution.
        execution: String,
        /// Number of events that had been committed when it was handed out.
        past: usize,
    },
    /// A worker sends the completion of a turn.
    TurnDone {
        /// The instance.
        instance: String,
        /// The execution.
        execution: String,
        /// Critical sections that it requests, each with its entities.
        locks: Vec<(String, Vec<String>)>,
        /// Entities that it unlocks.
        unlocks: Vec<String>,
        /// Whether it ends the execution.
        ends: bool,
    },
    /// A batch of operations is handed out to a worker.
    BatchOut {
        /// Number of the delivery.
        delivery: u64,
        /// The entity.
        entity: String,
        /// Id of the batch.
        batch: String,
        /// The entity's state.
        state: Option<String>,
        /// The operations to run.
        operations: Vec<Operation>,
    },
    /// A worker sends the results of the first operations of a batch.
    BatchDone {
        /// Number of the delivery.
        delivery: u64,
        /// The state after them.
        state: Option<String>,
        /// Their results; `None` for those that failed.
        results: Vec<Option<String>>,
    },
    /// The completion of a batch was accepted.
    BatchTaken {
        /// Number of the delivery.
        delivery: u64,
    },
    /// A client reads an entity.
    EntitySeen {
        /// Its id.
        entity: String,
        /// Its view; `None` if it does not exist.
        view: Option<EntityView>,
    },
    /// A client begins a query.
    QueryAsked {
        /// Number of the query.
        query: u64,
        /// The filter.
        wanted: Wanted,
    },
    /// A query has read all pages.
    PagesRead {
        /// Number of the query.
        query: u64,
        /// The results, in the order of the pages.
        found: Vec<Found>,
    },
    /// A query has ended.
    QueryEnded {
        /// Number of the query.
        query: u64,
        /// Whether it read everything.
        complete: bool,
    },
    /// Retention has deleted all instances that had ended before `surely`, and perhaps some that had ended before
    /// `perhaps`.
    Aged {
        /// All that had ended before this time are deleted.
        surely: Timestamp,
        /// None that ended after this time is deleted.
        perhaps: Timestamp,
        /// Number of deleted instances.
        deleted: u64,
    },
    /// An activity is handed out to a worker.
    ActivityOut {
        /// Whether a deposed leader handed it out that did not know yet that another replica led.
        late: bool,
        /// Number of the delivery.
        delivery: u64,
        /// The instance that scheduled it.
        instance: String,
        /// The execution.
        execution: String,
        /// Id of its action.
        task: i32,
        /// Its input.
        input: String,
    },
    /// A worker sends the result of an activity.
    ActivityDone {
        /// Number of the delivery.
        delivery: u64,
        /// The result; `None` if it failed.
        result: Option<String>,
    },
    /// The result of an activity was accepted.
    ActivityTaken {
        /// Number of the delivery.
        delivery: u64,
    },
    /// An event of a worker, if the plan watches them.
    AtWorker(AtWorker),
    /// The work that waits has changed.
    Waits {
        /// The work.
        work: Vec<Waiting>,
        /// Whether all partitions have a leader.
        has_leaders: bool,
    },
    /// The settings of a task queue change, or a change has reached all nodes.
    TaskQueue {
        /// Its name.
        name: &'static str,
        /// The settings that a leader may follow from now on, the newest last.
        definitions: Vec<Definition>,
    },
    /// A worker mishandles an item, or loses its stream.
    WorkerMishap(WorkerMishap),
    /// A process in a cluster leads a partition.
    Leads {
        /// The process.
        process: ProcessId,
        /// The partition.
        partition: u16,
        /// The term.
        term: u64,
    },
    /// A work item has reached a worker on another node than the leader's.
    Travelled {
        /// Number of the delivery.
        delivery: u64,
    },
    /// A replica has installed a snapshot of another one.
    Installed {
        /// The replica's node.
        node: u64,
        /// The partition.
        partition: u16,
    },
    /// A fault of a node of a cluster, or of the network between them.
    InjectedFault(InjectedFault),
    /// State of a partition's replicas when all is at rest.
    Replicas {
        /// The partition.
        partition: u16,
        /// Node, last applied index and state digest of each replica.
        replicas: Vec<(u64, u64, u128)>,
    },
    /// There are no more faults from here on.
    Healed,
    /// Everything should have come to rest.
    Rest {
        /// Number of queued work items.
        queued: u64,
        /// Number of leased work items.
        out: u64,
        /// Number of pairs of partitions with messages that wait for delivery.
        outboxes: u64,
    },
    /// Digests of the partitions' states before and after a last loss of power.
    Survived {
        /// The digests before.
        before: Vec<u128>,
        /// The digests after.
        after: Vec<u128>,
    },
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// Gracefully.
    Stopped,
    /// Killed, while the machine keeps running.
    Killed,
    /// Ended with its machine.
    PowerLost,
}

/// A fault of a node or of the network, or the end of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InjectedFault {
    /// A process starts.
    Starts(ProcessId),
    /// A process has ended.
    Ends(u64, Ending),
    /// All machines lose power.
    Blackout,
    /// A zone loses power, or is cut off.
    ZoneFails(u64),
    /// A process is paused.
    Paused(u64),
    /// It is resumed.
    Resumed(u64),
    /// Frames are blocked in these directions.
    Cut(Vec<(u64, u64)>),
    /// Frames pass again in these directions.
    Mended(Vec<(u64, u64)>),
    /// Links break.
    LinksBroken,
    /// All frames to and from a node are delayed by this many milliseconds more.
    Slow(u64, u64),
    /// Each sync of a node's disk takes this many milliseconds; 0 if it is as fast as usual again.
    SlowDisk(u64, u64),
    /// A disk is set to fail.
    DiskBroken(u64),
    /// A clock was set by this many milliseconds.
    ClockSet(u64, i64),
    /// A leader is asked to transfer its leadership.
    Transfer {
        /// The partition.
        partition: u16,
        /// The new leader's node.
        to: u64,
    },
    /// A new node is switched on.
    Added(u64),
    /// An operator drains a node.
    Drained(u64),
    /// An operator decommissions a node.
    Decommissioned(u64),
    /// A node has noticed that it is no longer a member, and stops.
    Left(u64),
    /// A node loses power, and never comes back.
    Lost(u64),
    /// The controller moves a replica of this partition.
    Moving(u16),
    /// It has ended the move.
    Moved(u16),
    /// A partition was split, and this is its child.
    Split(u16, u16),
    /// It has given up a move.
    MoveDropped(u16),
    /// A node has lost everything, and comes back under its name.
    Wiped(u64),
    /// A client connects to another node.
    ClientMoved(u64),
    /// All partitions are sealed.
    Sealed,
    /// They are unsealed.
    Unsealed,
}

/// Mistake or mishap of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkerMishap {
    /// It loses its stream.
    StreamLost,
    /// It gives an item back.
    Abandoned,
    /// It reports that its code cannot run an item.
    Mismatch,
    /// It gives back an item that it never runs.
    Rejected,
    /// It does nothing for longer than the timeout for turns.
    Frozen,
    /// Its completion without a token does not count until another one confirms it.
    Unconfirmed,
    /// It drops an item without a response.
    Forgotten,
    /// It sends a completion twice.
    Repeated,
    /// Its completion arrives after the lease has ended.
    Stale,
    /// It completes an early turn, but another message was committed first.
    EarlyTurnDropped,
    /// Its completion has no known outcome.
    NoOutcome,
    /// It drops a batch without a response.
    BatchForgotten,
    /// It runs only a part of a batch.
    BatchInPart,
    /// It reports that it cannot run a batch.
    BatchFailed,
    /// Its completion of a batch arrives after the lease has ended.
    BatchStale,
    /// It gets an item from a deposed leader that does not know yet that another replica leads.
    HandedOutLate,
}

/// Request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Starts an instance.
    Start {
        /// The instance.
        instance: String,
        /// The execution.
        execution: String,
        /// Its input.
        input: String,
        /// Earliest time of the first turn.
        not_before: Option<Timestamp>,
    },
    /// Raises an event for an instance.
    Raise {
        /// The instance.
        instance: String,
        /// The event, `sender/number`.
        payload: String,
    },
    /// Suspends an instance.
    Suspend {
        /// The instance.
        instance: String,
    },
    /// Resumes an instance.
    Resume {
        /// The instance.
        instance: String,
    },
    /// Terminates an instance.
    Terminate {
        /// The instance.
        instance: String,
        /// Whether its children are terminated, too.
        recurse: bool,
    },
    /// Terminates an instance without a turn of its orchestrator.
    Force {
        /// The instance.
        instance: String,
    },
    /// Deletes an ended instance or an entity.
    Purge {
        /// The instance or entity.
        instance: String,
    },
    /// Starts an ended instance again with its old input.
    Restart {
        /// The instance.
        instance: String,
        /// The new execution.
        execution: String,
        /// Its input.
        input: String,
    },
    /// Rewinds a failed instance.
    Rewind {
        /// The instance.
        instance: String,
        /// The new execution.
        execution: String,
        /// Its input.
        input: String,
    },
    /// Signals an entity.
    Signal {
        /// The entity.
        entity: String,
        /// Id of the request.
        request: String,
        /// The operation.
        said: Said,
        /// Earliest time at which it may run.
        due: Option<Timestamp>,
        /// Whether it is a repetition.
        again: bool,
    },
}

/// An operation that a client sends to an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Said {
    /// Name of the operation.
    pub name: &'static str,
    /// Its tag, `sender/number`.
    pub tag: String,
    /// The entity to signal, or the instance to start, when it runs.
    pub whom: Option<String>,
}

impl Said {
    /// Returns the operation's input.
    #[must_use]
    pub fn input(&self) -> String {
        match &self.whom {
            Some(whom) => format!("{}|{whom}", self.tag),
            None => self.tag.clone(),
        }
    }
}

/// Response to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientResponse {
    /// The request was applied.
    Done,
    /// There is no such instance.
    NotFound,
    /// The instance exists already.
    Exists,
    /// The instance has ended, so it takes no events.
    Ended,
    /// It was not applied, for certain.
    NotDone,
    /// It is not known whether it was applied.
    Unknown,
}

/// An instance as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// The current execution.
    pub execution: String,
    /// Its status.
    pub status: Status,
    /// Its input.
    pub input: String,
    /// Its output.
    pub output: Option<String>,
}

/// An entity as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntityView {
    /// Its state.
    pub state: Option<String>,
    /// The orchestration that holds its lock.
    pub locked_by: Option<String>,
    /// Number of operations that no worker has got yet.
    pub backlog: u32,
}

/// Filter of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Prefix of the ids.
    pub prefix: String,
    /// Statuses to find; all of them if empty.
    pub statuses: Vec<Status>,
    /// Whether it finds entities that have a state, instead of instances.
    pub entities: bool,
}

/// An instance or entity that a query has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Its id.
    pub id: String,
    /// Its first sort key, before the id: the time at which an instance was created.
    pub at: Timestamp,
    /// When an instance ended.
    pub ended: Option<Timestamp>,
    /// The ID of an instance's parent.
    pub parent: Option<String>,
    /// An instance's view.
    pub view: Option<View>,
    /// An entity's state.
    pub state: Option<String>,
}

impl Request {
    /// Returns the instance or entity that it is about.
    #[must_use]
    pub fn instance(&self) -> &str {
        match self {
            Self::Start { instance, .. }
            | Self::Raise { instance, .. }
            | Self::Suspend { instance }
            | Self::Resume { instance }
            | Self::Terminate { instance, .. }
            | Self::Force { instance }
            | Self::Purge { instance }
            | Self::Restart { instance, .. }
            | Self::Rewind { instance, .. }
            | Self::Signal {
                entity: instance, ..
            } => instance,
        }
    }
}

/// Formats the line of the trace. Histories appear by their length and digest.
impl fmt::Display for TraceEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read {
                instance,
                execution,
                history,
            } => write!(f, "Read {instance} {execution} {}", Summary(history)),
            Self::TurnOut {
                delivery,
                instance,
                execution,
                past,
                new,
                ..
            } => write!(
                f,
                "TurnOut {delivery} {instance} {execution} past {} new {}",
                Summary(past),
                Summary(new)
            ),
            _ => write!(f, "{self:?}"),
        }
    }
}

struct Summary<'a>(&'a [Entry]);

impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        for entry in self.0 {
            hash.update(&(entry.raw.len() as u64).to_le_bytes());
            hash.update(&entry.raw);
        }
        write!(f, "{}:{:016x}", self.0.len(), hash.digest())
    }
}
