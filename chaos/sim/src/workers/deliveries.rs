//! Work items as workers get them, and the record of all that leaders have handed out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use longhaul_dispatch::{LeaseId, WorkKind};
use longhaul_proto::sidecar::work_item::Request;
use longhaul_proto::sidecar::{
    ActivityRequest, EntityRequest, OrchestratorAction, OrchestratorRequest,
};
use parking_lot::Mutex;

use crate::history::{self, Entry, Operation, What};
use crate::orchestrations;
use crate::replay::TASK_TAG;
use crate::trace_event::TraceEvent;
use crate::world::World;

/// One delivery of a work item.
pub(crate) struct Delivery {
    pub(super) number: u64,
    /// Its events, if it is a turn or a batch from a deposed leader that did not know yet that another replica led. No completion
    /// of it may be accepted, unless the next leader takes the batch over. Only then do the events enter the trace.
    pub(super) unrecorded: Mutex<Option<Vec<TraceEvent>>>,
    /// Whether it is for a stream of another node.
    pub(super) travels: bool,
    pub(super) token: String,
    pub(super) lease: LeaseId,
    pub(super) item: Item,
    /// How often a completion of it has found a lease.
    pub(super) commits: AtomicU32,
}

impl Delivery {
    pub(super) fn is_stale(&self) -> bool {
        self.unrecorded.lock().is_some()
    }

    /// Records an event about it, or keeps the event while it is stale.
    pub(super) fn note(&self, world: &World, moment: TraceEvent) {
        match &mut *self.unrecorded.lock() {
            Some(unrecorded) => unrecorded.push(moment),
            None => world.note(moment),
        }
    }
}

/// A work item.
pub(super) struct Item {
    /// The instance or entity.
    pub(super) instance: String,
    /// The execution, or the id of a batch.
    pub(super) execution: String,
    pub(super) work: Work,
}

pub(super) enum Work {
    Turn(Turn),
    Batch(Batch),
    Activity(Activity),
}

pub(super) struct Turn {
    pub(super) past: Vec<Entry>,
    /// The event that begins the turn.
    pub(super) started: Entry,
    pub(super) new: Vec<Entry>,
}

pub(super) struct Batch {
    pub(super) state: Option<String>,
    pub(super) operations: Vec<Operation>,
}

pub(super) struct Activity {
    pub(super) name: String,
    pub(super) task: i32,
    /// The task id in the work item.
    pub(super) task_or_alias: i32,
    pub(super) input: String,
}

impl Item {
    /// Reads the request of a work item.
    pub(super) fn read(request: Request) -> Result<Self, String> {
        match request {
            Request::OrchestratorRequest(turn) => Self::of_turn(turn),
            Request::EntityRequestV2(batch) => Self::of_batch(batch),
            Request::ActivityRequest(activity) => Self::of_activity(activity),
            Request::EntityRequest(_) | Request::HealthPing(_) => {
                Err(format!("{request:?} is unexpected"))
            }
        }
    }

    fn of_turn(turn: OrchestratorRequest) -> Result<Self, String> {
        let mut new = turn.new_events.into_iter().map(Entry::from);
        let started = new.next().filter(|it| it.what == What::TurnStarted);
        Ok(Self {
            instance: turn.instance_id,
            execution: turn.execution_id.unwrap_or_default(),
            work: Work::Turn(Turn {
                past: turn.past_events.into_iter().map(Entry::from).collect(),
                started: started.ok_or("a turn does not begin with OrchestratorStarted")?,
                new: new.collect(),
            }),
        })
    }

    fn of_batch(batch: EntityRequest) -> Result<Self, String> {
        let events = batch.operation_requests.into_iter();
        let operations = events.map(|event| match Entry::from(event).what {
            What::Operation(operation) => Ok(operation),
            other => Err(format!("a batch holds {other:?}")),
        });
        Ok(Self {
            instance: batch.instance_id,
            execution: batch.execution_id,
            work: Work::Batch(Batch {
                state: batch.entity_state,
                operations: operations.collect::<Result<_, _>>()?,
            }),
        })
    }

    fn of_activity(activity: ActivityRequest) -> Result<Self, String> {
        let instance = activity.orchestration_instance.unwrap_or_default();
        let task = activity.tags.get(TASK_TAG).and_then(|it| it.parse().ok());
        Ok(Self {
            instance: instance.instance_id,
            execution: instance.execution_id.unwrap_or_default(),
            work: Work::Activity(Activity {
                name: activity.name,
                task: task.ok_or("an activity has lost its tag")?,
                task_or_alias: activity.task_id,
                input: history::unpadded(activity.input),
            }),
        })
    }

    pub(super) fn kind(&self) -> WorkKind {
        match self.work {
            Work::Turn(_) => WorkKind::Orchestration,
            Work::Batch(_) => WorkKind::Entity,
            Work::Activity(_) => WorkKind::Activity,
        }
    }

    /// Returns the name of its orchestration or activity.
    pub(super) fn name(&self) -> &str {
        match &self.work {
            Work::Turn(turn) => {
                let mut events = turn.past.iter().chain(&turn.new);
                let name = events.find_map(|entry| match &entry.what {
                    What::Started { name, .. } => Some(name.as_str()),
                    _ => None,
                });
                name.unwrap_or_default()
            }
            Work::Batch(_) => "",
            Work::Activity(activity) => &activity.name,
        }
    }

    /// Returns its task id, if it is an activity.
    pub(super) fn task(&self) -> Option<i32> {
        match &self.work {
            Work::Activity(activity) => Some(activity.task),
            Work::Turn(_) | Work::Batch(_) => None,
        }
    }

    pub(super) fn is_first_turn(&self) -> bool {
        matches!(&self.work, Work::Turn(turn) if turn.past.is_empty())
    }

    /// Returns whether a correct completion of it is also one of `other`.
    pub(super) fn is_completed_like(&self, other: &Self) -> bool {
        match (&self.work, &other.work) {
            (Work::Turn(this), Work::Turn(that)) => {
                this.actions(this.new.len()) == that.actions(that.new.len())
            }
            _ => (&self.execution, self.task()) == (&other.execution, other.task()),
        }
    }

    pub(super) fn handed_out(&self, delivery: u64, late: bool) -> TraceEvent {
        let (instance, execution) = (self.instance.clone(), self.execution.clone());
        match &self.work {
            Work::Turn(turn) => TraceEvent::TurnOut {
                delivery,
                instance,
                execution,
                started_at: turn.started.at,
                past: turn.past.clone(),
                new: turn.new.clone(),
            },
            Work::Batch(batch) => TraceEvent::BatchOut {
                delivery,
                entity: instance,
                batch: execution,
                state: batch.state.clone(),
                operations: batch.operations.clone(),
            },
            Work::Activity(activity) => TraceEvent::ActivityOut {
                late,
                delivery,
                instance,
                execution,
                task: activity.task,
                input: activity.input.clone(),
            },
        }
    }

    pub(super) fn taken(&self, delivery: u64) -> TraceEvent {
        match &self.work {
            Work::Turn(turn) => TraceEvent::TurnTaken {
                delivery,
                instance: self.instance.clone(),
                execution: self.execution.clone(),
                past: turn.past.len(),
            },
            Work::Batch(_) => TraceEvent::BatchTaken { delivery },
            Work::Activity(_) => TraceEvent::ActivityTaken { delivery },
        }
    }
}

impl Turn {
    /// Returns the actions of an orchestrator that has seen this many of the new events.
    pub(super) fn actions(&self, seen: usize) -> Result<Vec<OrchestratorAction>, String> {
        let started = std::slice::from_ref(&self.started);
        orchestrations::decide(&[&self.past[..], started, &self.new[..seen]].concat())
    }
}

/// All deliveries of a run.
#[derive(Default)]
pub(crate) struct Deliveries(Mutex<Records>);

#[derive(Default)]
struct Records {
    by_number: BTreeMap<u64, Arc<Delivery>>,
    /// The deliveries of each instance, in order.
    by_instance: BTreeMap<String, Vec<Arc<Delivery>>>,
    /// Each leadership with the instances for which it has got a completion without a token for a turn of another one.
    inherited: BTreeSet<(u64, String)>,
}

impl Deliveries {
    pub(super) fn add(&self, delivery: &Arc<Delivery>) {
        let mut records = self.0.lock();
        records.by_number.insert(delivery.number, delivery.clone());
        let of_instance = records.by_instance.entry(delivery.item.instance.clone());
        of_instance.or_default().push(delivery.clone());
    }

    /// Returns how often activities were handed out.
    pub(crate) fn activities(&self) -> usize {
        let records = self.0.lock();
        let deliveries = records.by_number.values();
        deliveries
            .filter(|it| it.item.kind() == WorkKind::Activity)
            .count()
    }

    /// Returns whether any work of an instance was handed out.
    pub(crate) fn has_begun(&self, instance: &str) -> bool {
        self.0.lock().by_instance.contains_key(instance)
    }

    /// Returns the latest delivery of an instance that matches.
    pub(super) fn latest(
        &self,
        instance: &str,
        matches: impl Fn(&Delivery) -> bool,
    ) -> Option<Arc<Delivery>> {
        let records = self.0.lock();
        let of_instance = records.by_instance.get(instance)?;
        of_instance.iter().rfind(|it| matches(it)).cloned()
    }

    /// Returns the delivery whose number follows `#` in a text of a completion. The server attaches no meaning to that text.
    pub(super) fn named_in(&self, text: &str) -> Option<Arc<Delivery>> {
        let (_, rest) = text.split_once('#')?;
        let number = rest.split('.').next()?.parse().ok()?;
        self.0.lock().by_number.get(&number).cloned()
    }

    /// Records that a leadership gets a completion without a token for a turn of another one. Returns whether it is the first
    /// for this instance.
    pub(super) fn inherit(&self, leadership: u64, instance: &str) -> bool {
        let mut records = self.0.lock();
        records.inherited.insert((leadership, instance.to_owned()))
    }
}
