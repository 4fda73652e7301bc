//! Information about the progress of an instance or entity, as far as the leader has it.
//!
//! It contains only facts. Callers draw the conclusions.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_dispatch::{
    BlockedWork, Class, Dispatcher, ItemLocation, ItemStatus, WorkKind, WorkerStreams, report,
};
use longhaul_engine::batch::take_batch_up_to;
use longhaul_engine::cancel::{CancellationView, Plan};
use longhaul_engine::entity::{Failures, Scheduled};
use longhaul_engine::instance::{Activity, Child, Hold, InboxKind, InboxMessage, Instance, Timer};
use longhaul_engine::lists::{map, queue};
use longhaul_engine::removed::Rewinds;
use longhaul_engine::rewind::{Leftovers, leftovers};
use longhaul_engine::seal::Seal;
use longhaul_engine::{
    Entity, InstanceKey, LateEvents, Now, ReadBudget, Status, TableFault, Tables,
};
use longhaul_types::{ExecutionId, InstanceId, NodeId, Timestamp};

use super::handle::Diagnostics;
use crate::errors::ReadError;

/// Maximum number of entries in [`Inspection::awaited`].
pub const AWAITED_MAX: usize = 200;

/// Maximum number of entries in [`Recorded::next_operations`].
const NEXT_OPERATIONS_MAX: usize = 100;

/// The leader's information about one instance or entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    /// The time of the inspection by the leader's clock.
    pub at: Timestamp,
    /// Its stored record.
    pub record: Recorded,
    /// The recorded rewinds of an instance.
    pub rewinds: Option<Arc<Rewinds>>,
    /// Encoded `TraceContext` of an instance.
    pub parent_trace: Option<Bytes>,
    /// The state of its turn, or of its batch of operations; `None` if there is none.
    pub work: Option<ItemStatus>,
    /// The activities, timers, children and locks that it waits for, in this order, at most [`AWAITED_MAX`] of them.
    pub awaited: Vec<Awaited>,
    /// Number of further entries that were left out of `awaited`.
    pub more: u64,
    /// Whether the partition hands out no work, because it is sealed or being sealed.
    pub is_sealed: bool,
    /// The work that has outlived an instance that has ended, which a rewind takes over.
    pub leftovers: Leftovers,
    /// The external events that a failed instance has kept for a rewind, or dropped.
    pub late_events: LateEvents,
    /// The cancellation of an instance.
    pub cancellation: Option<CancellationView>,
    /// The streams to which the leader does not give its queued work, although they accept it.
    pub blocked: Vec<BlockedWork>,
}

/// The relevant part of the stored record of an instance or entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recorded {
    /// Name of the orchestration or the entity.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Status of the instance; `None` for an entity.
    pub status: Option<Status>,
    /// When it last changed.
    pub changed_at: Timestamp,
    /// The time before which the instance has no turn. For an entity, the time at which its next scheduled operation is
    /// due.
    pub scheduled_start: Option<Timestamp>,
    /// Number of messages or operations that wait for it.
    pub pending: u64,
    /// Number of orchestrations that wait for the lock of the entity.
    pub lock_requests: u64,
    /// Encoded `HistoryEvent` of a suspension that the orchestrator has not processed yet.
    pub suspension: Option<Bytes>,
    /// The orchestration that has locked the entity.
    pub locked_by: Option<InstanceId>,
    /// Number of events in the committed history.
    pub history_events: u64,
    /// The current execution; `None` for an entity.
    pub execution: Option<ExecutionId>,
    /// Size of the entity's state.
    pub state_bytes: u64,
    /// The failures that the entity keeps.
    pub failures: Failures,
    /// The operations that the entity will run next, including those at a worker. If there are fewer than `pending`, the
    /// others are unknown.
    pub next_operations: Vec<NextOperation>,
}

/// An operation in the queue of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextOperation {
    /// ID of the request that sent it.
    pub request_id: Arc<str>,
    /// Its name.
    pub name: Arc<str>,
}

/// An activity, timer, child or lock that an instance waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(
    clippy::large_enum_variant,
    reason = "an inspection has few entries, and is short-lived"
)]
pub enum Awaited {
    /// The result of an activity.
    Activity {
        /// Action id.
        task_id: i32,
        /// Its name.
        name: Arc<str>,
        /// Its version.
        version: Option<Arc<str>>,
        /// When it was scheduled.
        scheduled_at: Timestamp,
        /// The state of its work item.
        standing: Option<ItemStatus>,
    },
    /// A timer.
    Timer {
        /// Action id.
        timer_id: i32,
        /// When it is due.
        fire_at: Timestamp,
    },
    /// The result of a sub-orchestration.
    Child {
        /// Action id.
        task_id: i32,
        /// Id of the sub-orchestration.
        instance: InstanceId,
    },
    /// The locks of a critical section.
    Locks {
        /// All entities of the critical section. Some of them may be locked already.
        entities: Vec<InstanceId>,
    },
}

impl Diagnostics {
    /// Returns what a cancellation of an instance would do now; `None` if it does not exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn plan_cancellation(
        &self,
        key: &InstanceKey,
        force: bool,
    ) -> Result<Option<Plan>, ReadError> {
        self.barrier().await?;
        let plan = self.read_leader(|leader, tables| leader.plan_cancellation(tables, key, force));
        plan.ok_or_else(|| self.not_leading())
    }

    /// Returns information about an instance or entity, including everything acknowledged before the call. Returns
    /// `None` if it does not exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn inspect(&self, key: &InstanceKey) -> Result<Option<Inspection>, ReadError> {
        self.barrier().await?;
        let now = self.now();
        let node = self.node().id;
        let worker_streams = self.node().worker_streams.upgrade();
        let inspected = self.read_leader(|leader, tables| {
            let here = Here {
                dispatcher: &leader.dispatcher,
                worker_streams: worker_streams.as_ref(),
                node,
                now,
                skipped: self.node().skipped(key.hub),
                is_sealed: tables.partition().seal != Seal::Open,
            };
            if key.id.is_entity() {
                let next_operation = next_operation(tables, key)?;
                let ready = ready_operations(tables, key)?;
                let entity = tables.entity(key)?;
                return Ok(entity.map(|it| here.of_entity(key, it, ready, next_operation)));
            }
            let lists = FirstEntries::read(tables, key)?;
            let instance = tables.instance(key)?;
            Ok(instance.map(|instance| here.of_instance(key, instance, &lists)))
        });
        inspected.ok_or_else(|| self.not_leading())
    }
}

fn ready_operations(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<Vec<NextOperation>, TableFault> {
    let Some(batch) = take_batch_up_to(tables, key, NEXT_OPERATIONS_MAX)? else {
        return Ok(Vec::new());
    };
    let named = batch
        .context
        .operations
        .into_iter()
        .zip(batch.context.names);
    let operations = named.map(|((request_id, _), name)| NextOperation {
        request_id,
        name: name.into(),
    });
    Ok(operations.collect())
}

/// Returns when the next scheduled operation of an entity is due. Of a long list, it reads only as much as a [`ReadBudget`] allows.
fn next_operation(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<Option<Timestamp>, TableFault> {
    let inline = tables.entity(key)?.map(|it| it.scheduled.inline.values());
    let (mut next, mut bytes) = (inline.into_iter().flatten().map(|it| it.due).min(), 0);
    map::visit(tables, key, |_, scheduled: &Scheduled| {
        next = next.into_iter().chain([scheduled.due]).min();
        bytes += scheduled.operation.event.len() as u64;
        if bytes < ReadBudget::BYTES {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(next)
}

/// The entries of an instance's lists that an inspection shows.
struct FirstEntries {
    suspension: Option<InboxMessage>,
    activities: Vec<(u64, Activity)>,
    timers: Vec<(u64, Timer)>,
    children: Vec<(u64, Child)>,
    leftovers: Leftovers,
}

impl FirstEntries {
    fn read(tables: &mut dyn Tables, key: &InstanceKey) -> Result<Self, TableFault> {
        let is_suspension = |it: &InboxMessage| it.kind == InboxKind::Suspended;
        Ok(Self {
            suspension: match tables.instance(key)?.and_then(Instance::queued_suspension) {
                Some(true) => queue::find_last(tables, key, is_suspension)?,
                Some(false) | None => None,
            },
            activities: map::first(tables, key, AWAITED_MAX)?,
            timers: map::first(tables, key, AWAITED_MAX)?,
            children: map::first(tables, key, AWAITED_MAX)?,
            leftovers: leftovers(tables, key)?,
        })
    }
}

/// The leader's state at the time of an inspection.
struct Here<'a> {
    dispatcher: &'a Dispatcher,
    worker_streams: Option<&'a WorkerStreams>,
    node: NodeId,
    now: Now,
    /// How far the task hub's clock is ahead of the real time.
    skipped: Duration,
    is_sealed: bool,
}

impl Here<'_> {
    /// Adds the streams that do not get the queued work of an inspection. `main` is the class of its turn or batch.
    fn with_blocked(
        &self,
        key: &InstanceKey,
        main: (WorkKind, Class),
        mut inspection: Inspection,
    ) -> Inspection {
        let is_queued = |it: &Option<ItemStatus>| {
            it.as_ref()
                .is_some_and(|it| it.location == ItemLocation::Queued)
        };
        let activities = inspection.awaited.iter().filter_map(|it| match it {
            Awaited::Activity {
                name,
                version,
                standing,
                ..
            } if is_queued(standing) => Some((name.clone(), version.clone())),
            _ => None,
        });
        let activities = BTreeSet::from_iter(activities).into_iter();
        let activities =
            activities.map(|(name, version)| (WorkKind::Activity, Class::new(name, version, None)));
        let queued = is_queued(&inspection.work).then_some(main);
        if let Some(streams) = self.worker_streams {
            for (kind, class) in queued.into_iter().chain(activities) {
                let blocked = streams.blocked(self.dispatcher, key, (kind, &class), self.node);
                inspection.blocked.extend(blocked);
            }
        }
        inspection
    }

    fn of_instance(
        &self,
        key: &InstanceKey,
        instance: &Instance,
        lists: &FirstEntries,
    ) -> Inspection {
        let status = instance.effective_status();
        let record = Recorded {
            name: instance.name.clone(),
            version: instance.version.clone(),
            status: Some(status),
            changed_at: instance.updated_at,
            scheduled_start: instance.scheduled_start,
            pending: instance.inbox.len() as u64,
            lock_requests: 0,
            suspension: lists.suspension.as_ref().map(|it| it.event.clone()),
            locked_by: None,
            history_events: instance.history.events,
            execution: Some(instance.execution.clone()),
            state_bytes: 0,
            failures: Failures::default(),
            next_operations: Vec::new(),
        };
        let activities = lists
            .activities
            .iter()
            .map(|(seq, activity)| Awaited::Activity {
                task_id: activity.task_id,
                name: activity.name.clone(),
                version: activity.version.clone(),
                scheduled_at: activity.scheduled_at,
                standing: report::activity_status(
                    self.dispatcher,
                    (key, instance),
                    (*seq, activity),
                    (self.node, self.now),
                ),
            });
        let time = self.now.of_instance(instance.turn_started_at);
        let mut ahead = time.since(self.now.real());
        if !instance.dialect.is_written_by_clients() {
            ahead += self.skipped;
        }
        let timers = lists.timers.iter().map(|(_, timer)| Awaited::Timer {
            timer_id: timer.timer_id,
            fire_at: timer.fire_at - ahead,
        });
        let children = lists.children.iter().map(|(_, child)| Awaited::Child {
            task_id: child.task_id,
            instance: child.instance.clone(),
        });
        let wanted = || {
            let locks = instance.locks.values();
            locks.filter(|locks| matches!(locks.hold, Hold::Wanted | Hold::Regained))
        };
        let locks = wanted().map(|locks| Awaited::Locks {
            entities: locks.entities.clone(),
        });
        let all = activities.chain(timers).chain(children).chain(locks);
        let awaited: Vec<Awaited> = all.take(AWAITED_MAX).collect();
        let count = instance.activities.len()
            + instance.timers.len()
            + instance.children.len()
            + wanted().count();
        let more = match awaited.len() {
            AWAITED_MAX => (count - AWAITED_MAX) as u64,
            _ => 0,
        };
        let inspection = Inspection {
            at: self.now.real(),
            record,
            rewinds: instance.rewinds.clone(),
            parent_trace: instance.parent_trace.clone(),
            work: report::turn_status(self.dispatcher, (key, instance), (self.node, self.now)),
            awaited,
            more,
            is_sealed: self.is_sealed,
            leftovers: lists.leftovers.clone(),
            late_events: instance.late_events,
            cancellation: CancellationView::of(instance),
            blocked: Vec::new(),
        };
        let (name, version) = (instance.name.clone(), instance.version.clone());
        let class = Class::new(name, version, instance.history_dialect());
        self.with_blocked(key, (WorkKind::Orchestration, class), inspection)
    }

    fn of_entity(
        &self,
        key: &InstanceKey,
        entity: &Entity,
        next_operations: Vec<NextOperation>,
        next_due: Option<Timestamp>,
    ) -> Inspection {
        let view = entity.view(key, true);
        let record = Recorded {
            name: key.id.entity_name().unwrap_or_default().into(),
            version: None,
            status: None,
            changed_at: entity.modified_at.unwrap_or(entity.created_at),
            scheduled_start: next_due,
            pending: view.map_or(0, |view| view.backlog.into()),
            lock_requests: entity.queue.counts().locks,
            suspension: None,
            locked_by: entity.lock.as_ref().map(|lock| lock.owner.clone()),
            history_events: 0,
            execution: None,
            state_bytes: entity.state.as_ref().map_or(0, Bytes::len) as u64,
            failures: entity.failures.clone(),
            next_operations,
        };
        let inspection = Inspection {
            at: self.now.real(),
            record,
            rewinds: None,
            parent_trace: None,
            work: report::batch_status(self.dispatcher, (key, entity), (self.node, self.now)),
            awaited: Vec::new(),
            more: 0,
            is_sealed: self.is_sealed,
            leftovers: Leftovers::default(),
            late_events: LateEvents::default(),
            cancellation: None,
            blocked: Vec::new(),
        };
        self.with_blocked(key, (WorkKind::Entity, Class::of_entity(key)), inspection)
    }
}
