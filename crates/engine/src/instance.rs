//! The record of one orchestration instance.
//!
//! ```text
//! status        inbox            history   completed_at   changed by
//! PENDING       ExecutionStarted empty     none           first committed turn, or terminate
//! RUNNING       any              grows     none           committed turns
//! SUSPENDED     any              grows     none           resume or terminate (other messages wait)
//! FAILED        late messages    sealed    set            start again, rewind, purge
//! other ends    late messages    sealed    set            start again, reopen, purge
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
pub use longhaul_types::Status;
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use crate::cancel::Cancellation;
use crate::history::History;
use crate::lineage::Lineage;
use crate::lists::{Map, Queue};
use crate::removed::Rewinds;

/// Format in which a history is written. A worker or client that uses another one may not be able to replay it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Dialect {
    /// Portable SDKs: a worker decides, and the server writes the history.
    #[default]
    Portable = 0,
    /// Durable Task Framework: a client writes the history.
    Framework = 1,
    /// The same, but the client calls entities with external events, and gets the results as external events.
    ClassicFramework = 2,
}

impl Dialect {
    /// Returns whether clients write the history, and not the server.
    #[must_use]
    pub fn is_written_by_clients(self) -> bool {
        self != Self::Portable
    }
}

/// Tags of an instance or of one activity.
pub type Tags = BTreeMap<String, String>;

/// One orchestration instance. At most one live record exists per key.
///
/// Opaque texts are stored as received, in UTF-8; absent and empty are different values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// Name of the orchestration; never empty.
    pub name: Arc<str>,
    /// Version; replaced on continue-as-new.
    pub version: Option<Arc<str>>,
    /// The current execution.
    pub execution: ExecutionId,
    /// Committed status. [`Instance::effective_status`] is what clients see.
    pub status: Status,
    /// Counts commits and everything else that ends a leased turn, such as a forced end. A turn that was leased at an
    /// older count is stale.
    pub turns: u64,
    /// Last used number for activities, timers and children; never goes back within a record.
    pub last_seq: u64,
    /// When the record was created; unchanged by continue-as-new.
    pub created_at: Timestamp,
    /// Time of the last command that changed the record.
    pub updated_at: Timestamp,
    /// When the status became terminal.
    pub completed_at: Option<Timestamp>,
    /// No turn before this time.
    pub scheduled_start: Option<Timestamp>,
    /// Timestamp of the last committed OrchestratorStarted; the orchestrator's clock never goes back.
    pub turn_started_at: Option<Timestamp>,
    /// Input of the current generation.
    pub input: Option<Bytes>,
    /// Result; only once terminal.
    pub output: Option<Bytes>,
    /// Encoded `TaskFailureDetails`, verbatim.
    pub failure: Option<Bytes>,
    /// Text set by the worker.
    pub custom_status: Option<Bytes>,
    /// Whether `custom_status` is an earlier generation's.
    pub custom_status_inherited: bool,
    /// Tags, preserved over continue-as-new, restart and rewind.
    pub tags: Option<Arc<Tags>>,
    /// The parent, if one waits for the result.
    pub parent: Option<Arc<ParentLink>>,
    /// Encoded `TraceContext` of the client or parent that created the instance, or of the trace that continue-as-new started.
    pub parent_trace: Option<Bytes>,
    /// Encoded `OrchestrationTraceContext` last returned by a worker in this generation.
    pub trace: Option<Bytes>,
    /// Fingerprint of the request that created the record, to recognise its retry; 0 if it cannot be repeated.
    pub request_fingerprint: u64,
    /// Identifies the client's response that committed the last turn, to recognise its repetition; 0 if a worker decided
    /// that turn.
    pub last_response_id: u64,
    /// Dialect of the first turn, or of a later one that calls entities with external events.
    pub dialect: Dialect,
    /// Messages waiting to be handed to the orchestrator, in order.
    pub inbox: Queue<InboxMessage>,
    /// Scheduled activities without a result, by sequence number; may outlive the execution.
    pub activities: Map<Activity>,
    /// Timers of this execution that did not fire.
    pub timers: Map<Timer>,
    /// Children of this execution without a result.
    pub children: Map<Child>,
    /// Its origin and its other open children; `None` if there is nothing to record.
    pub lineage: Option<Box<Lineage>>,
    /// Critical sections that were requested and not left, by id.
    pub locks: BTreeMap<Arc<str>, SectionLocks>,
    /// Committed history of this generation.
    pub history: History,
    /// The events that rewinds have removed; `None` unless a rewind is recorded.
    pub rewinds: Option<Arc<Rewinds>>,
    /// Whether the history holds an ExecutionRewound, which workers must not be shown.
    pub rewound: bool,
    /// Whether a turn is due even if the inbox is empty, because a rewound execution has not been replayed yet, or a client has asked
    /// for a replay.
    pub replay_pending: bool,
    /// The external events that an instance has not processed before its end. All zero while it is live.
    pub late_events: LateEvents,
    /// The work that a rewound execution has yet to take over; `None` if there is none.
    pub handover: Option<Box<Handover>>,
    /// Its cancellation, which stays when it has finished; `None` if it has none.
    pub cancellation: Option<Box<Cancellation>>,
}

/// Counts of the external events that were waiting when an instance ended, or arrived afterwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LateEvents {
    /// Number of events that are kept in the inbox for a rewind.
    pub kept: u64,
    /// Their encoded size.
    pub bytes: u64,
    /// Number of events that the limits have dropped, without [`longhaul_types::Feature::AcknowledgedEvents`].
    pub dropped: u64,
}

impl LateEvents {
    /// Number of events up to which clients can add more, and which one command has in memory. All replicas must agree on it, so
    /// another value needs a [`longhaul_types::Feature`].
    pub const COUNT_MAX: u64 = 5_000;
    /// The same for the size of these events. Another value also needs a feature.
    pub const BYTES_MAX: u64 = 16 << 20;

    /// Returns whether another event of this size is within the limits.
    #[must_use]
    pub fn has_room_for(&self, bytes: usize) -> bool {
        self.kept < Self::COUNT_MAX && self.bytes + bytes as u64 <= Self::BYTES_MAX
    }

    /// Counts an event of this size as kept, regardless of the limits.
    pub(crate) fn add(&mut self, bytes: usize) {
        self.kept += 1;
        self.bytes += bytes as u64;
    }

    /// Counts an event of this size, and returns whether it is within the limits. Once one is not, neither are the later ones, so
    /// that there is no gap among the first events.
    pub(crate) fn admit(&mut self, bytes: usize) -> bool {
        let fits = self.dropped == 0 && self.has_room_for(bytes);
        if fits {
            self.add(bytes);
        } else {
            self.dropped += 1;
        }
        fits
    }
}

/// The work of earlier executions that a rewound execution takes over, so that it does not happen twice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    /// Request ids of the open calls whose entities have not said yet whether they still have them. The instance has no turn until
    /// they have.
    pub unchecked_calls: BTreeSet<Arc<str>>,
    /// The actions of the turn that failed, until the first turn after the rewind has had the chance to repeat them.
    pub withdrawn: Vec<Withdrawn>,
}

/// An action that has taken effect, although a rewind has removed it from the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Withdrawn {
    /// The execution that decided it.
    pub execution: ExecutionId,
    /// The key by which a result refers to it; `None` unless it is an activity or an entity call.
    pub awaits: Option<ResultKey>,
    /// Its encoded `HistoryEvent`.
    pub event: Bytes,
    /// The encoded event with its result, if it has succeeded.
    pub result: Option<Bytes>,
    /// Whether the worker decided it after a termination. That has used up action ids, so the replay gives it another one.
    pub follows_termination: bool,
}

/// The key by which the result of an activity or an entity call refers to its request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResultKey {
    /// The action id of an activity.
    Activity(i32),
    /// The request id of a call.
    Call(Arc<str>),
}

/// A critical section as recorded in its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SectionLocks {
    /// The entities that the owner has not left.
    pub entities: Vec<InstanceId>,
    /// State of their locks.
    pub hold: Hold,
}

/// State of the locks of a critical section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The locks are requested, and some of the entities may be locked.
    Wanted,
    /// All entities are locked, and the owner knows it.
    Granted,
    /// The locks are requested again, because the owner was rewound and is inside the section according to its history.
    /// The owner has no turns until all entities are locked.
    Regained,
    /// The locks are not requested yet, because the owner was rewound and must first get back the locks that it had.
    Postponed,
}

/// Link from a child to its parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParentLink {
    /// The parent.
    pub instance: InstanceId,
    /// The parent's execution that started the child.
    pub execution: ExecutionId,
    /// The parent's [origin](Instance::origin); `None` without [`longhaul_types::Feature::Descendants`].
    pub origin: Option<ExecutionId>,
    /// Action id of the parent's createSubOrchestration.
    pub task_id: i32,
    /// The parent's number for this child: [`Instance::children`].
    pub seq: u64,
    /// Encoded `ParentInstanceInfo`, for the child's ExecutionStarted.
    pub info: Bytes,
}

/// A message in the inbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InboxMessage {
    /// Kind of the event.
    pub kind: InboxKind,
    /// The only execution that may get the message; `None` for any.
    pub execution: Option<ExecutionId>,
    /// Encoded `HistoryEvent` with event id -1.
    pub event: Bytes,
}

/// Kind of an inbox message, as far as the engine needs to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InboxKind {
    /// ExecutionStarted.
    Started,
    /// ExecutionTerminated.
    Terminated {
        /// Children end too.
        recurse: bool,
    },
    /// ExecutionSuspended.
    Suspended,
    /// ExecutionResumed.
    Resumed,
    /// TimerFired: its due time, which the turn's clock must not precede.
    TimerFired {
        /// When it was due.
        fire_at: Timestamp,
    },
    /// Everything else.
    Other,
}

/// A scheduled activity without a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activity {
    /// Action id; not unique. A rewind can change it while a worker runs the activity.
    pub task_id: i32,
    /// Name, for filters.
    pub name: Arc<str>,
    /// Version, for filters: the activity's own, else its orchestration's.
    pub version: Option<Arc<str>>,
    /// Execution that scheduled it. With the sequence number, it identifies the activity in work items and completions.
    pub execution: ExecutionId,
    /// Execution that its result is for: the one that scheduled it, or the one that this was rewound to.
    pub awaited_by: ExecutionId,
    /// Encoded TaskScheduled `HistoryEvent`, from which the work item is made.
    pub event: Bytes,
    /// When it was scheduled.
    pub scheduled_at: Timestamp,
}

/// A timer that has not fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timer {
    /// Action id.
    pub timer_id: i32,
    /// Earliest time at which it fires.
    pub fire_at: Timestamp,
}

/// A child without a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Child {
    /// Action id.
    pub task_id: i32,
    /// The child's instance id.
    pub instance: InstanceId,
}

impl InboxMessage {
    /// Creates a message with an event for any execution.
    #[must_use]
    pub fn event(event: Bytes) -> Self {
        Self {
            kind: InboxKind::Other,
            execution: None,
            event,
        }
    }

    /// Creates a message with a result for the execution that waits for it.
    #[must_use]
    pub fn result(execution: ExecutionId, event: Bytes) -> Self {
        Self {
            kind: InboxKind::Other,
            execution: Some(execution),
            event,
        }
    }
}

impl Instance {
    /// Returns the execution id under which the sealed runs of its history are stored.
    #[must_use]
    pub fn history_rows(&self) -> &ExecutionId {
        self.history.rows.as_ref().unwrap_or(&self.execution)
    }

    /// Returns the status that clients see: for an instance that has begun, a queued suspend or resume already counts.
    ///
    /// Source: the test suites of the SDKs poll the status, so that an immediate change is safe. A PENDING instance
    /// stays PENDING until its first turn.
    #[must_use]
    pub fn effective_status(&self) -> Status {
        if !matches!(self.status, Status::Running | Status::Suspended) {
            return self.status;
        }
        match self.queued_suspension() {
            Some(true) => Status::Suspended,
            Some(false) => Status::Running,
            None => self.status,
        }
    }

    /// Returns whether the last suspension or resumption in the inbox is a suspension; `None` if there is neither.
    #[must_use]
    pub fn queued_suspension(&self) -> Option<bool> {
        // They alternate. So the more frequent kind in the rows is the last one, and equal numbers change nothing.
        let spilled = self.inbox.spilled_counts();
        if spilled.suspensions != spilled.resumptions {
            return Some(spilled.suspensions > spilled.resumptions);
        }
        let mut head = self.inbox.head.iter().rev();
        head.find_map(|message| match message.kind {
            InboxKind::Suspended => Some(true),
            InboxKind::Resumed => Some(false),
            _ => None,
        })
    }

    /// Returns whether a termination waits in the inbox.
    #[must_use]
    pub fn is_terminating(&self) -> bool {
        self.inbox.counts().terminations > 0
    }

    /// Returns the dialect of the history; `None` before the first turn.
    #[must_use]
    pub fn history_dialect(&self) -> Option<Dialect> {
        (self.turns > 0).then_some(self.dialect)
    }

    /// Returns whether the leader has work for the instance: it is live, or has activities without a result.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.status.is_terminal() || !self.activities.is_empty()
    }

    /// Returns whether it was inside a critical section when it failed, and has not got back all the locks since its
    /// rewind.
    #[must_use]
    pub fn regains_locks(&self) -> bool {
        let mut sections = self.locks.values();
        sections.any(|locks| locks.hold == Hold::Regained)
    }

    /// Returns whether it has no turns for now, because entities have yet to reply after its rewind.
    #[must_use]
    pub fn waits_for_entities(&self) -> bool {
        let handover = self.handover.as_ref();
        handover.is_some_and(|it| !it.unchecked_calls.is_empty()) || self.regains_locks()
    }

    /// Returns whether it was terminated before any worker had taken a turn.
    #[must_use]
    pub fn never_ran(&self) -> bool {
        // The termination itself counts as a turn.
        self.status == Status::Terminated && self.turns == 1
    }

    /// Changes the handover, and removes it once it is empty.
    pub(crate) fn edit_handover<T>(&mut self, edit: impl FnOnce(&mut Handover) -> T) -> T {
        let mut handover = self.handover.take().unwrap_or_default();
        let result = edit(&mut handover);
        self.handover = Some(handover).filter(|it| **it != Handover::default());
        result
    }

    /// Sets the time of the last change to `now`, or to a later date that the instance got from a wrong clock.
    pub(crate) fn touch(&mut self, now: Timestamp) {
        let dates = [Some(now), Some(self.created_at), self.completed_at];
        self.updated_at = dates.into_iter().flatten().max().unwrap_or(now);
    }

    /// Returns the next sequence number for an activity, timer or child.
    pub fn next_seq(&mut self) -> u64 {
        self.last_seq += 1;
        self.last_seq
    }
}
