//! Carries work items and workers' completions, also between nodes. The contents stay in the simulation's memory; a
//! message holds only their index.

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::{AbandonDelay, Claimed, LeaseId, WorkKind};
use longhaul_engine::InstanceKey;
use longhaul_engine::batch::BatchAnswer;
use longhaul_engine::turn::Answer;
use longhaul_partition::{ActivityResult, Partition, Partitions, ProposeError, ReadError};
use longhaul_routing::claims::Encoder;
use longhaul_routing::{CompletionHandler, CompletionKind, CompletionResult, ForwardedCompletion};
use longhaul_types::Timestamp;

use super::tokenless::TokenlessWord;
use crate::clients::key_of;
use crate::history::{self, Entry, Operation, What};
use crate::sabotage::Sabotage;
use crate::trace_event::{Setback, TraceEvent};
use crate::world::{HUB, ProcessId, World};

/// Contents of a message.
#[derive(Clone)]
pub(crate) enum Locked {
    /// A work item on its way to its worker's node.
    Item(Box<Handed>),
    /// A worker's message on its way to the leader.
    Word(Box<Word>),
    /// The same without a token.
    Tokenless(Box<TokenlessWord>),
}

/// A work item as a worker gets it.
#[derive(Clone)]
pub(crate) struct Handed {
    pub(crate) delivery: Delivery,
    pub(crate) token: String,
    pub(crate) item: Item,
}

/// Identifies a delivery of an item to a worker.
#[derive(Clone, Copy)]
pub(crate) struct Delivery {
    pub(crate) number: u64,
    /// Whether it is a turn or a batch from a deposed leader that did not know yet that another replica led. No
    /// completion of it may be accepted.
    pub(crate) stale: bool,
}

impl Delivery {
    /// Records that a completion was accepted.
    pub(super) fn note_taken(self, world: &World, moment: TraceEvent) {
        match self.stale {
            false => world.note(moment),
            true => world.broken("deposed leaders commit nothing", moment.to_string()),
        }
    }
}

#[derive(Clone)]
pub(crate) enum Item {
    Turn(HandedTurn),
    Batch(HandedBatch),
    Activity(HandedActivity),
}

#[derive(Clone)]
pub(crate) struct HandedTurn {
    pub(crate) instance: String,
    pub(crate) execution: String,
    pub(crate) started_at: Timestamp,
    pub(crate) past: Vec<Entry>,
    pub(crate) new: Vec<Entry>,
}

impl HandedTurn {
    /// Returns the event that begins the turn.
    pub(super) fn started(&self) -> Entry {
        Entry {
            id: -1,
            at: self.started_at,
            what: What::TurnStarted,
            raw: Bytes::new(),
        }
    }
}

#[derive(Clone)]
pub(crate) struct HandedBatch {
    pub(crate) entity: String,
    pub(crate) batch: String,
    pub(crate) state: Option<String>,
    pub(crate) operations: Vec<Operation>,
}

#[derive(Clone)]
pub(crate) struct HandedActivity {
    pub(crate) instance: String,
    pub(crate) execution: String,
    pub(crate) task: i32,
    /// The task id in the work item.
    pub(crate) task_or_alias: i32,
    pub(crate) input: String,
}

/// A worker's message about an item.
#[derive(Clone)]
pub(crate) struct Word {
    pub(crate) delivery: Delivery,
    pub(crate) key: InstanceKey,
    pub(crate) lease: LeaseId,
    pub(crate) what: OrchestrationStep,
}

#[derive(Clone)]
pub(crate) enum OrchestrationStep {
    /// The first part of a turn's completion.
    Part(Answer),
    /// The completion of a turn, or the rest of it.
    Turn {
        instance: String,
        execution: String,
        past: usize,
        answer: Answer,
    },
    /// The result of an activity.
    Result(ActivityResult),
    /// The completion of a batch.
    Batch(BatchAnswer),
    /// The worker cannot run the batch.
    CannotRun(BatchAnswer),
    /// The worker gives the item back, so that another worker may get it.
    GivenBack(WorkKind, AbandonDelay),
}

impl Item {
    fn read(claimed: &Claimed) -> Result<Self, String> {
        Ok(match claimed {
            Claimed::Turn { turn, .. } => Self::Turn(HandedTurn {
                instance: turn.context.key.id.to_string(),
                execution: turn.context.execution.to_string(),
                started_at: turn.context.started_at,
                past: history::decode_framed(turn.past.inline())?,
                new: decode_all(&turn.new, Ok)?,
            }),
            Claimed::Batch { batch, .. } => Self::Batch(HandedBatch {
                entity: batch.context.key.id.to_string(),
                batch: batch.context.execution.to_string(),
                state: batch
                    .state
                    .as_ref()
                    .map(|state| String::from_utf8_lossy(state).into_owned()),
                operations: decode_all(&batch.events, operation)?,
            }),
            Claimed::Activity {
                key,
                activity,
                alias,
                ..
            } => Self::Activity(HandedActivity {
                instance: key.id.to_string(),
                execution: activity.execution.to_string(),
                task: activity.task_id,
                task_or_alias: alias.unwrap_or(activity.task_id),
                input: input(history::decode(activity.event.clone())?)?,
            }),
            Claimed::Encoded(item) => return Err(format!("{:?} is encoded already", item.key)),
        })
    }

    fn handed_out(&self, delivery: u64, late: bool) -> TraceEvent {
        match self.clone() {
            Self::Turn(turn) => TraceEvent::TurnOut {
                delivery,
                instance: turn.instance,
                execution: turn.execution,
                started_at: turn.started_at,
                past: turn.past,
                new: turn.new,
            },
            Self::Batch(batch) => TraceEvent::BatchOut {
                delivery,
                entity: batch.entity,
                batch: batch.batch,
                state: batch.state,
                operations: batch.operations,
            },
            Self::Activity(activity) => TraceEvent::ActivityOut {
                late,
                delivery,
                instance: activity.instance,
                execution: activity.execution,
                task: activity.task,
                input: activity.input,
            },
        }
    }
}

fn decode_all<T>(
    events: &[Bytes],
    read: impl Fn(Entry) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let events = events.iter().cloned();
    events.map(|event| read(history::decode(event)?)).collect()
}

fn operation(entry: Entry) -> Result<Operation, String> {
    match entry.what {
        What::Operation(operation) => Ok(operation),
        other => Err(format!("a batch holds {other:?}")),
    }
}

fn input(entry: Entry) -> Result<String, String> {
    match entry.what {
        What::TaskScheduled { input } => Ok(input),
        other => Err(format!("an activity item holds {other:?}")),
    }
}

impl Word {
    /// Converts it to a message for another node.
    pub(crate) fn into_message(self, world: &World) -> ForwardedCompletion {
        let kind = match &self.what {
            OrchestrationStep::Part(_) | OrchestrationStep::Turn { .. } => CompletionKind::Turn,
            OrchestrationStep::Result(_) => CompletionKind::Activity,
            OrchestrationStep::Batch(_) | OrchestrationStep::CannotRun(_) => CompletionKind::Batch,
            OrchestrationStep::GivenBack(WorkKind::Orchestration, _) => CompletionKind::AbandonTurn,
            OrchestrationStep::GivenBack(WorkKind::Activity, _) => CompletionKind::AbandonActivity,
            OrchestrationStep::GivenBack(WorkKind::Entity, _) => CompletionKind::AbandonBatch,
        };
        ForwardedCompletion::new(HUB, kind, world.fill_locker(Locked::Word(Box::new(self))))
    }

    /// Applies the message at the leader.
    pub(crate) async fn judge(
        self,
        world: &World,
        partition: &Partition,
    ) -> Result<(), ProposeError> {
        let Self {
            delivery,
            key,
            lease,
            what,
        } = self;
        let taken = move |moment| delivery.note_taken(world, moment);
        let delivery = delivery.number;
        match what {
            OrchestrationStep::Part(part) => {
                if partition.turn_lease(lease).is_none() {
                    return unknown(world, partition, Setback::Stale).await;
                }
                let kept = partition.buffer_partial(lease, 0, part, 100);
                kept.expect("a small part");
                Ok(())
            }
            OrchestrationStep::Turn {
                instance,
                execution,
                past,
                answer,
            } => {
                if judge_turn(world, partition, lease, &instance, answer).await? {
                    taken(TraceEvent::TurnTaken {
                        delivery,
                        instance,
                        execution,
                        past,
                    });
                }
                Ok(())
            }
            OrchestrationStep::Result(result) => {
                if judge_result(world, partition, (&key, lease), result).await? {
                    taken(TraceEvent::ActivityTaken { delivery });
                }
                Ok(())
            }
            OrchestrationStep::Batch(answer) => {
                if judge_batch(world, partition, lease, answer).await? {
                    taken(TraceEvent::BatchTaken { delivery });
                }
                Ok(())
            }
            OrchestrationStep::CannotRun(answer) => {
                let Some(lease) = partition.batch_lease(lease) else {
                    return unknown(world, partition, Setback::BatchStale).await;
                };
                // If this fails, the batch's lease ends with the worker's stream at the latest.
                drop(partition.complete_batch(lease, answer).await);
                Ok(())
            }
            OrchestrationStep::GivenBack(kind, delay) => {
                let known = match kind {
                    WorkKind::Orchestration => partition.turn_lease(lease).is_some(),
                    WorkKind::Activity => partition.activity_lease(&key, lease).is_some(),
                    WorkKind::Entity => partition.batch_lease(lease).is_some(),
                };
                if !known {
                    return unknown(world, partition, Setback::Stale).await;
                }
                partition.abandon(lease, delay);
                Ok(())
            }
        }
    }
}

/// Records a completion that came after its lease had ended. Only the leader knows whether a lease has ended, so this
/// confirms the leadership by a read first.
pub(super) async fn unknown(
    world: &World,
    partition: &Partition,
    setback: Setback,
) -> Result<(), ProposeError> {
    let asked = partition.view(&key_of("nobody")).await;
    asked.map_err(|error| match error {
        ReadError::NotLeader { leader } => ProposeError::NotLeader { leader },
        _ => ProposeError::NotApplied("leadership could not be confirmed"),
    })?;
    world.note(TraceEvent::Setback(setback));
    Ok(())
}

/// Completes a turn. Returns whether the completion was accepted.
async fn judge_turn(
    world: &World,
    partition: &Partition,
    lease: LeaseId,
    instance: &str,
    mut rest: Answer,
) -> Result<bool, ProposeError> {
    let mut turn = partition.turn_lease(lease);
    if world.sabotage() == Sabotage::AnyToken && turn.is_none() {
        turn = partition.any_turn_lease_of(&key_of(instance));
    }
    let Some(mut turn) = turn else {
        return unknown(world, partition, Setback::Stale)
            .await
            .map(|()| false);
    };
    let mut whole = match turn.earlier.take() {
        Some(mut earlier) => {
            earlier.actions.append(&mut rest.actions);
            earlier
        }
        None => rest,
    };
    if world.sabotage() == Sabotage::TornTurn && whole.actions.len() > 1 {
        whole.actions.truncate(1);
    }
    if world.sabotage() == Sabotage::UncheckedEarlyTurn {
        turn.forget_early_message();
    }
    let is_accepted = partition.complete_turn(turn, whole).await?;
    if !is_accepted {
        world.note(TraceEvent::Setback(Setback::EarlyTurnDropped));
    }
    Ok(is_accepted)
}

/// Completes an activity. Returns whether the result was accepted.
async fn judge_result(
    world: &World,
    partition: &Partition,
    (key, lease): (&InstanceKey, LeaseId),
    result: ActivityResult,
) -> Result<bool, ProposeError> {
    let Some(activity) = partition.activity_lease(key, lease) else {
        return unknown(world, partition, Setback::Stale)
            .await
            .map(|()| false);
    };
    let completing = partition.complete_activity(activity, result);
    match world.sabotage() {
        Sabotage::LostResult => drop(completing),
        _ => completing.await?,
    }
    Ok(true)
}

/// Completes a batch. Returns whether the completion was accepted.
async fn judge_batch(
    world: &World,
    partition: &Partition,
    lease: LeaseId,
    answer: BatchAnswer,
) -> Result<bool, ProposeError> {
    let Some(batch) = partition.batch_lease(lease) else {
        return unknown(world, partition, Setback::BatchStale)
            .await
            .map(|()| false);
    };
    let completing = partition.complete_batch(batch, answer);
    match world.sabotage() {
        Sabotage::LostBatch => drop(completing),
        _ => completing.await?,
    }
    Ok(true)
}

/// One process's side of the transport.
#[derive(Clone)]
pub(crate) struct WorkerTransport {
    world: World,
    /// The process, if there are several nodes.
    process: Option<ProcessId>,
    partitions: Partitions,
}

impl WorkerTransport {
    pub(crate) fn new(world: &World, process: ProcessId, partitions: &Partitions) -> Self {
        Self {
            world: world.clone(),
            process: (!world.plan().alone).then_some(process),
            partitions: partitions.clone(),
        }
    }

    /// Takes an item that was just claimed on this node or on another.
    pub(crate) fn take(&self, claimed: &Claimed) -> Result<Handed, String> {
        match claimed {
            Claimed::Encoded(item) => match self.world.open_locker(&item.bytes) {
                Some(Locked::Item(item)) => {
                    let delivery = item.delivery.number;
                    self.world.note(TraceEvent::Travelled { delivery });
                    Ok(*item)
                }
                _ => Err(format!("an item of {:?} is none", item.key)),
            },
            claimed => self.hand_out(claimed),
        }
    }

    /// Records that an item of a partition that this process leads was handed out.
    fn hand_out(&self, claimed: &Claimed) -> Result<Handed, String> {
        let item = Item::read(claimed)?;
        let number = self.world.number();
        let late = !self.leads(claimed);
        // The result of an activity is accepted while the orchestration waits for it, even if a deposed leader handed
        // the activity out.
        let stale = late && !matches!(item, Item::Activity(_));
        if late {
            self.world.note(TraceEvent::Setback(Setback::HandedOutLate));
        }
        if !stale {
            self.world.note(item.handed_out(number, late));
        }
        let handed = Handed {
            delivery: Delivery { number, stale },
            token: claimed.token().to_owned(),
            item,
        };
        if self.world.plan().without_tokens {
            let lease = self
                .partitions
                .open_token(HUB, claimed.kind(), &handed.token);
            self.world.leases().add(lease.expect("our token"), &handed);
        }
        Ok(handed)
    }

    fn leads(&self, claimed: &Claimed) -> bool {
        let Some(process) = self.process else {
            return true;
        };
        let key = claimed.key();
        // The replica that has leased the item may not have applied a split that this node knows of.
        let owner = self
            .partitions
            .all_hosted()
            .into_iter()
            .rfind(|it| it.range().covers(key.hashed()) && it.figures().leads);
        let id = owner.map_or_else(|| self.partitions.map().at(key.hashed()), |it| it.id());
        if let Some(partition) = self.partitions.hosted(id) {
            let leadership = *partition.leadership().borrow();
            self.world.observe(process, id, &leadership);
        }
        self.world.leader(id) == Some(process)
    }
}

impl CompletionHandler for WorkerTransport {
    fn complete(
        &self,
        partition: Partition,
        answer: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, ProposeError>> {
        let world = self.world.clone();
        async move {
            match world.open_locker(&answer.message) {
                Some(Locked::Word(word)) => word.judge(&world, &partition).await?,
                Some(Locked::Tokenless(word)) => {
                    word.judge(&world, &partition, answer.is_repeated).await?
                }
                _ => {
                    let problem = format!("{answer:?} is none");
                    world.broken("answers can be read", problem);
                }
            }
            Ok(CompletionResult::Nothing)
        }
        .boxed()
    }
}

impl Encoder for WorkerTransport {
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String> {
        let item = self.hand_out(claimed)?;
        Ok(self.world.fill_locker(Locked::Item(Box::new(item))))
    }
}
