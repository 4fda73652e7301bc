//! A worker without a node. It takes work directly from a partition's tables, and returns the commands that complete it.

use anyhow::{anyhow, bail};
use bytes::Bytes;
use longhaul_engine::batch::{self, BatchResponse, OperationResult};
use longhaul_engine::dispatch::take_turn;
use longhaul_engine::history::{Frames, event};
use longhaul_engine::lists::map;
use longhaul_engine::turn::{self, Action, Decided, OperationRequest, TurnResponse};
use longhaul_engine::{Command, InstanceKey, Status, Tables, instance};
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType as Kind;
use longhaul_proto::sidecar::send_entity_message_action::EntityMessageType as ToEntity;
use longhaul_proto::sidecar::{HistoryEvent, OrchestrationStatus, OrchestratorAction};
use longhaul_types::{ExecutionId, Timestamp};
use prost::Message;

use super::deliveries::{Activity, Batch, Item, Turn, Work};
use super::turns;
use crate::history::{Entry, What, timestamp};
use crate::rng::Rng;
use crate::trace_event::TraceEvent;
use crate::world::World;
use crate::{entities, orchestrations};

/// A command, and the event to record once it is applied.
type Completion = (Command, TraceEvent);

/// Runs work items without faults, and records them in the trace. Its methods return `None` if the work does not wait.
pub(crate) struct EngineWorker<'a> {
    pub(crate) world: &'a World,
    pub(crate) tables: &'a mut dyn Tables,
    pub(crate) rng: &'a mut Rng,
    pub(crate) now: Timestamp,
}

impl EngineWorker<'_> {
    pub(crate) fn run_turn(&mut self, key: &InstanceKey) -> anyhow::Result<Option<Completion>> {
        let Some(taken) = take_turn(self.tables, key, self.now, false)? else {
            return Ok(None);
        };
        let past = taken.past.inline().iter().cloned().flat_map(Frames::new);
        let turn = Turn {
            past: past.map(|it| entry(it?)).collect::<anyhow::Result<_>>()?,
            started: entry(event::orchestrator_started(taken.context.started_at))?,
            new: taken.new.into_iter().map(entry).collect::<Result<_, _>>()?,
        };
        let actions = turn.actions(turn.new.len()).map_err(|it| anyhow!(it))?;
        let (item, delivery) = self.hand_out(key, &taken.context.execution, Work::Turn(turn));
        self.world.note(turns::turn_done(&item, &actions));
        let response = TurnResponse {
            actions: actions.into_iter().map(decided).collect::<Result<_, _>>()?,
            ..TurnResponse::default()
        };
        let turn = turn::decide(&taken.context, response, self.now, &mut || fresh(self.rng));
        let command = Command::CompleteTurn(Box::new(turn));
        Ok(Some((command, item.taken(delivery))))
    }

    pub(crate) fn run_activity(
        &mut self,
        key: &InstanceKey,
        seq: u64,
    ) -> anyhow::Result<Option<Completion>> {
        let Some(activity) = map::get::<instance::Activity>(self.tables, key, seq)? else {
            return Ok(None);
        };
        let What::TaskScheduled { input } = entry(activity.event)?.what else {
            bail!("activity {seq} of {key:?} has no TaskScheduled event");
        };
        let work = Work::Activity(Activity {
            name: activity.name.to_string(),
            task: activity.task_id,
            task_or_alias: activity.task_id,
            input: input.clone(),
        });
        let (item, delivery) = self.hand_out(key, &activity.execution, work);
        let result = orchestrations::activity_result(&input, delivery, self.world.plan().padding);
        let command = Command::CompleteActivity {
            key: key.clone(),
            execution: activity.execution,
            seq,
            event: event::task_completed(self.now, activity.task_id, Some(result.as_bytes())),
        };
        let result = Some(result);
        self.world
            .note(TraceEvent::ActivityDone { delivery, result });
        Ok(Some((command, item.taken(delivery))))
    }

    pub(crate) fn run_batch(&mut self, key: &InstanceKey) -> anyhow::Result<Option<Completion>> {
        let Some(taken) = batch::take_batch(self.tables, key)? else {
            return Ok(None);
        };
        let operations = taken.events.into_iter().map(|it| match entry(it)?.what {
            What::Operation(operation) => Ok(operation),
            other => bail!("a batch holds {other:?}"),
        });
        let operations = operations.collect::<anyhow::Result<Vec<_>>>()?;
        let state = taken.state.map(|it| String::from_utf8(it.to_vec()));
        let state = state.transpose()?;
        let work = Work::Batch(Batch {
            state: state.clone(),
            operations: operations.clone(),
        });
        let (item, delivery) = self.hand_out(key, &taken.context.execution, work);
        let (entity, state) = (&item.instance, state.as_deref());
        let outcome = entities::run(entity, state, &operations, delivery, || false);
        if !outcome.actions.is_empty() || outcome.results.contains(&None) {
            bail!("only operations that add to a ledger are supported: {operations:?}");
        }
        let results = outcome.results.iter().cloned();
        let response = BatchResponse {
            results: Vec::from_iter(results.map(|it| OperationResult::Completed(bytes(it)))),
            state: bytes(outcome.state.clone()),
            ..BatchResponse::default()
        };
        self.world.note(TraceEvent::BatchDone {
            delivery,
            state: outcome.state,
            results: outcome.results,
        });
        let batch = batch::complete(&taken.context, response, self.now, &mut || fresh(self.rng));
        let command = Command::CompleteBatch(Box::new(batch));
        Ok(Some((command, item.taken(delivery))))
    }

    /// Records a delivery. Returns its item and its number.
    fn hand_out(&self, key: &InstanceKey, execution: &ExecutionId, work: Work) -> (Item, u64) {
        let item = Item {
            instance: key.id.to_string(),
            execution: execution.as_str().to_owned(),
            work,
        };
        let delivery = self.world.number();
        self.world.note(item.handed_out(delivery, false));
        (item, delivery)
    }
}

fn entry(event: Bytes) -> anyhow::Result<Entry> {
    Ok(HistoryEvent::decode(event)?.into())
}

fn bytes(text: Option<String>) -> Option<Bytes> {
    text.map(Bytes::from)
}

fn fresh(rng: &mut Rng) -> ExecutionId {
    ExecutionId::new(format!("{:032x}", rng.roll()))
}

/// Converts an orchestrator's action as the frontend does.
fn decided(action: OrchestratorAction) -> anyhow::Result<Decided> {
    let id = action.id;
    let action = match action.orchestrator_action_type {
        Some(Kind::ScheduleTask(task)) => Action::ScheduleTask {
            name: task.name,
            version: None,
            input: bytes(task.input),
            tags: task.tags.into_iter().collect(),
            trace: None,
        },
        Some(Kind::CreateTimer(timer)) => Action::CreateTimer {
            fire_at: timestamp(timer.fire_at.as_ref()),
        },
        Some(Kind::CreateSubOrchestration(child)) => Action::CreateChild {
            instance: child.instance_id,
            name: child.name,
            version: None,
            input: bytes(child.input),
            tags: instance::Tags::default(),
            trace: None,
        },
        Some(Kind::SendEntityMessage(message)) => to_entity(message.entity_message_type)?,
        Some(Kind::CompleteOrchestration(end))
            if end.orchestration_status() == OrchestrationStatus::Completed =>
        {
            Action::Complete {
                status: Status::Completed,
                result: bytes(end.result),
                failure: None,
            }
        }
        other => bail!("{other:?} is not supported"),
    };
    Ok(Decided { id, action })
}

fn to_entity(message: Option<ToEntity>) -> anyhow::Result<Action> {
    let operation = |call, target: Option<String>, request_id, operation, input| {
        Action::EntityOperation(OperationRequest {
            call,
            target: target.unwrap_or_default(),
            request_id,
            operation,
            input: bytes(input),
            scheduled: None,
        })
    };
    Ok(match message {
        Some(ToEntity::EntityOperationSignaled(it)) => {
            let target = it.target_instance_id;
            operation(false, target, it.request_id, it.operation, it.input)
        }
        Some(ToEntity::EntityOperationCalled(it)) => {
            let target = it.target_instance_id;
            operation(true, target, it.request_id, it.operation, it.input)
        }
        Some(ToEntity::EntityLockRequested(lock)) => Action::LockEntities {
            section: lock.critical_section_id,
            lock_set: lock.lock_set,
            position: lock.position,
            parent: bytes(lock.parent_instance_id),
        },
        Some(ToEntity::EntityUnlockSent(unlock)) => Action::UnlockEntity {
            section: unlock.critical_section_id,
            parent: bytes(unlock.parent_instance_id),
            target: unlock.target_instance_id.unwrap_or_default(),
        },
        None => bail!("a message to an entity is empty"),
    })
}
