//! The record of one entity.
//!
//! ```text
//!                ┌─ owner_lane ─┐   operations of the lock's owner: before everything else
//! message ──►    │              ├─► leased batch ──► state, results, messages
//!                ├─ queue ──────┘   all others, in order; a lock request among them is a barrier
//!                └─ scheduled       operations that are not due; they join the queue when they are
//! ```
//!
//! An entity is not an instance: it has no status and no history, and it exists for clients while it has a state. Its
//! record is deleted when it is empty, but not before [`RECENT_WINDOW`] has passed since the last batch. Until then,
//! its count of batches is needed to recognise late responses of workers. Failures keep it for longer.

mod failures;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{ExecutionId, InstanceId, Timestamp, limits};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

pub use self::failures::{DROPPED_WINDOW, FAILED_WINDOW, FailureCount, Failures};
use crate::key::InstanceKey;
use crate::lists::{Map, Queue};
use crate::query::EntityView;

/// Name of the entities that store cron schedules. The partition's leader runs their operations, so no worker gets them.
pub const CRON_ENTITY: &str = "longhaul.cron";

/// The signal that replies to [`CheckInstance`](crate::message::MessageBody::CheckInstance) if the instance has not ended. Its input
/// is the instance ID. A run also sends it to its schedule when it is rewound or restarted.
pub const INSTANCE_OPEN: &str = "instance-open";

/// The same if the instance has ended or does not exist.
pub const INSTANCE_ENDED: &str = "instance-ended";

/// Returns whether the partition's leader runs the operations of this entity itself.
#[must_use]
pub fn is_built_in(id: &InstanceId) -> bool {
    id.entity_name() == Some(CRON_ENTITY)
}

/// Returns the ID of the entity that stores a cron schedule.
#[must_use]
pub fn cron_entity_id(schedule: &str) -> InstanceId {
    InstanceId::trusted(format!("@{CRON_ENTITY}@{schedule}"))
}

/// Returns the ID of the schedule whose runs have IDs like this one: the schedule's ID, followed by a due time or by the time of a
/// manual run.
#[must_use]
pub fn schedule_of_run(instance: &str) -> Option<&str> {
    const SHAPES: [&str; 2] = [
        "-0000-00-00T00:00:00Z",
        "-0000-00-00T00:00:00.0000000+00:00",
    ];
    SHAPES.into_iter().find_map(|shape| {
        let (schedule, time) =
            instance.split_at_checked(instance.len().checked_sub(shape.len())?)?;
        let found = time
            .chars()
            .map(|it| if it.is_ascii_digit() { '0' } else { it });
        (found.eq(shape.chars()) && !schedule.is_empty()).then_some(schedule)
    })
}

/// One entity. Its key's id is `@name@key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entity {
    /// Opaque text; `None` before an operation sets it and after one deletes it.
    pub state: Option<Bytes>,
    /// When the record was created.
    pub created_at: Timestamp,
    /// When a batch was last committed, or the entity purged.
    pub modified_at: Option<Timestamp>,
    /// Counts committed batches and purges: a batch taken on an older count is stale.
    pub batches: u64,
    /// Identifies the client's response that committed the last batch, to recognise its repetition; 0 if a worker ran
    /// that batch.
    pub last_response_id: u64,
    /// Last number given to a scheduled operation.
    pub last_seq: u64,
    /// The critical section that has locked the entity.
    pub lock: Option<Arc<CriticalSection>>,
    /// Operations of the lock's owner.
    pub owner_lane: Queue<Operation>,
    /// All other operations and the lock requests, in order.
    pub queue: Queue<Queued>,
    /// Operations that are not due, by number.
    pub scheduled: Map<Scheduled>,
    /// Recently accepted requests of clients, oldest first, to recognise their repetition.
    pub recent: VecDeque<RecentRequest>,
    /// Its failures since it was created or deleted.
    pub failures: Failures,
}

/// An entry in the queue of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Queued {
    /// An operation for a worker.
    Operation(Operation),
    /// A request for the entity's lock.
    Lock(LockRequest),
}

/// An operation on an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The orchestration that waits for its result; `None` for a signal.
    pub caller: Option<Caller>,
    /// The request's id; a GUID if the server made it.
    pub request_id: Arc<str>,
    /// Encoded EntityOperationSignaled or EntityOperationCalled `HistoryEvent` with event id -1.
    pub event: Bytes,
}

/// An execution that sends operations or waits for their results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The orchestration.
    pub instance: InstanceId,
    /// Id of the execution.
    pub execution: ExecutionId,
}

/// An operation that is not due yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    /// Not before this time.
    pub due: Timestamp,
    /// The operation.
    pub operation: Operation,
    /// The orchestration that sent it. If it holds the lock when the operation is due, the operation joins the owner's
    /// lane.
    pub sender: Option<Caller>,
}

/// A critical section of an orchestration: the entities it locks, in the order they are locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CriticalSection {
    /// Its id, a GUID chosen by the worker.
    pub id: Arc<str>,
    /// The orchestration.
    pub owner: InstanceId,
    /// Its execution.
    pub execution: ExecutionId,
    /// Entity ids: normalised, without repetition, ascending.
    pub entities: Vec<InstanceId>,
}

/// A request to lock one entity of a critical section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockRequest {
    /// The section.
    pub section: Arc<CriticalSection>,
    /// Index of the entity in [`CriticalSection::entities`].
    pub position: u32,
}

/// A recently accepted request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentRequest {
    /// When it was accepted.
    pub at: Timestamp,
    /// Its id.
    pub request_id: Arc<str>,
}

/// How long an entity remembers a client's request, and how long its record stays after the last batch. Source: a
/// transport retry comes within minutes.
pub const RECENT_WINDOW: Duration = Duration::from_secs(600);

impl Queued {
    /// Returns the operation; `None` for a lock request.
    #[must_use]
    pub fn operation(&self) -> Option<&Operation> {
        match self {
            Self::Operation(operation) => Some(operation),
            Self::Lock(_) => None,
        }
    }

    /// Converts it into the operation; `None` for a lock request.
    #[must_use]
    pub fn into_operation(self) -> Option<Operation> {
        match self {
            Self::Operation(operation) => Some(operation),
            Self::Lock(_) => None,
        }
    }
}

impl Operation {
    /// Returns the hash by which a rewound caller finds its call; `None` for a signal.
    pub(crate) fn call_hash(&self) -> Option<u64> {
        let caller = self.caller.as_ref()?;
        Some(index_hash(caller.instance.as_str(), &self.request_id))
    }
}

impl Caller {
    /// Returns the hash by which its lock requests are found.
    pub(crate) fn lock_hash(&self) -> u64 {
        index_hash(self.instance.as_str(), self.execution.as_str())
    }
}

impl CriticalSection {
    /// Returns the [`Caller::lock_hash`] of its owner.
    pub(crate) fn owner_hash(&self) -> u64 {
        index_hash(self.owner.as_str(), self.execution.as_str())
    }

    /// Returns the entities in the order in which they are locked: ascending, each once. Invalid ids are left out.
    ///
    /// All critical sections lock in this order, which prevents deadlocks.
    #[must_use]
    pub fn order(lock_set: &[String]) -> Vec<InstanceId> {
        let entities = lock_set.iter();
        let mut entities: Vec<InstanceId> = entities
            .filter_map(|entity| InstanceId::parse_entity(entity).ok())
            .collect();
        entities.sort_unstable();
        entities.dedup();
        entities
    }

    /// Returns whether `owner` owns the section.
    #[must_use]
    pub fn is_of(&self, owner: &Caller) -> bool {
        self.owner == owner.instance && self.execution == owner.execution
    }
}

impl Entity {
    /// Creates an empty record.
    #[must_use]
    pub fn new(at: Timestamp) -> Self {
        Self {
            state: None,
            created_at: at,
            modified_at: None,
            batches: 0,
            last_response_id: 0,
            last_seq: 0,
            lock: None,
            owner_lane: Queue::default(),
            queue: Queue::default(),
            scheduled: Map::default(),
            recent: VecDeque::new(),
            failures: Failures::default(),
        }
    }

    /// Returns whether the leader has work for the entity: operations wait or are scheduled, or its record may expire.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.owner_lane.is_empty()
            || !self.queue.is_empty()
            || !self.scheduled.is_empty()
            || self.state.is_none()
    }

    /// Returns whether nothing but remembered requests and failures is left of it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.state.is_none()
            && self.lock.is_none()
            && self.owner_lane.is_empty()
            && self.queue.is_empty()
            && self.scheduled.is_empty()
    }

    /// Returns when the record can be deleted if it is empty by then. `None` while it has a state.
    ///
    /// The time is rounded up to a whole minute, so that an entity that is never given a state wakes the leader once a
    /// minute and not once for every batch.
    #[must_use]
    pub fn expires_at(&self) -> Option<Timestamp> {
        let last_request = self.recent.back().map(|last| last.at);
        let last = last_request.max(self.modified_at);
        self.state.is_none().then(|| {
            let needed_until = last.map(|last| last + RECENT_WINDOW);
            let until = needed_until.max(self.failures.kept_until());
            until.map_or(self.created_at, next_minute)
        })
    }

    /// Returns whether the record can be deleted at `at`.
    #[must_use]
    pub fn may_go(&self, at: Timestamp) -> bool {
        self.is_empty() && self.expires_at().is_some_and(|expiry| expiry <= at)
    }

    /// Returns whether a batch can be offered to a worker.
    #[must_use]
    pub fn batch_ready(&self) -> bool {
        match &self.lock {
            Some(_) => !self.owner_lane.is_empty(),
            None => matches!(self.queue.front(), Some(Queued::Operation(_))),
        }
    }

    /// Returns whether `caller` holds the lock.
    #[must_use]
    pub fn is_locked_by(&self, caller: Option<&Caller>) -> bool {
        match (&self.lock, caller) {
            (Some(lock), Some(caller)) => lock.is_of(caller),
            _ => false,
        }
    }

    /// Remembers a client's request. Returns `false` if it was accepted before.
    pub fn remember(&mut self, at: Timestamp, request_id: &Arc<str>) -> bool {
        while self
            .recent
            .front()
            .is_some_and(|oldest| at.since(oldest.at) > RECENT_WINDOW)
        {
            self.recent.pop_front();
        }
        if self
            .recent
            .iter()
            .any(|known| known.request_id == *request_id)
        {
            return false;
        }
        if self.recent.len() == limits::RECENT_SIGNALS_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(RecentRequest {
            at,
            request_id: request_id.clone(),
        });
        true
    }

    /// Returns the entity as a client sees it; `None` if it has no state, unless `transient` is set and it has a lock
    /// or a queue.
    #[must_use]
    pub fn view(&self, key: &InstanceKey, transient: bool) -> Option<EntityView> {
        let shown = self.state.is_some()
            || transient
                && (self.lock.is_some() || !self.queue.is_empty() || !self.owner_lane.is_empty());
        shown.then(|| EntityView {
            id: key.id.clone(),
            state: self.state.clone(),
            modified_at: self.modified_at.unwrap_or(self.created_at),
            backlog: u32::try_from(self.backlog()).unwrap_or(u32::MAX),
            locked_by: self.lock.as_ref().map(|lock| lock.owner.clone()),
        })
    }

    /// Returns the number of operations that are due.
    #[must_use]
    pub fn backlog(&self) -> usize {
        self.owner_lane.len() + self.queue.len() - self.queue.counts().locks as usize
    }
}

/// Returns the hash under which the index of a queue has two texts. It is stored, so it never changes.
fn index_hash(first: &str, second: &str) -> u64 {
    xxh3_64_with_seed(second.as_bytes(), xxh3_64(first.as_bytes()))
}

/// Returns the first whole minute that is not before `at`.
fn next_minute(at: Timestamp) -> Timestamp {
    let into = at.seconds.rem_euclid(60);
    if into == 0 && at.nanos == 0 {
        return at;
    }
    Timestamp {
        seconds: at.seconds + 60 - into,
        nanos: 0,
    }
}
