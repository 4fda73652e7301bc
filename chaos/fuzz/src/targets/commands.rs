//! Two partitions, with clients and workers that send arbitrary messages. Each step of an input is a byte that chooses
//! the kind of step, followed by its arguments, such as the message of a call.

use longhaul_engine::batch::{self, BatchDecision, take_batch};
use longhaul_engine::command::{Batch, CompleteTurn, DueOperation, DueTimer};
use longhaul_engine::dispatch::{Turn, committed_history, take_turn, turn_ready};
use longhaul_engine::effects::Outcome;
use longhaul_engine::history::{Frames, event};
use longhaul_engine::mem::MemTables;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{self, TurnResponse, decide};
use longhaul_engine::{Command, InstanceKey, Tables, apply, invariants, outstanding};
use longhaul_frontend::fuzzing::{Asked, Surroundings, calls, read};
use longhaul_partition::ActivityResult;
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_storage::records;
use longhaul_types::{ExecutionId, PartitionCount, PartitionId, Timestamp};
use prost::Message;

use super::requests::surroundings;
use crate::input::Input;

/// Maximum number of steps of one input.
const STEPS_MAX: usize = 200;

/// A kind of step. Its position in [`Step::ALL`] is the byte that chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Step {
    /// A client makes a call. Arguments: the call's number, and the message, preceded by its length in two bytes.
    Call,
    /// Time advances. Argument: milliseconds, in two bytes.
    Pass,
    /// A worker takes a turn and completes it. Arguments: the index among the ready turns, and the message.
    Turn,
    /// A worker completes a turn that was taken before. Arguments: the index, and the message.
    LateTurn,
    /// A worker completes an activity. Arguments: the index, and the message.
    Activity,
    /// A worker takes an entity's operations and completes them. Arguments: the index among the ready entities, and the
    /// message.
    Operations,
    /// A worker completes operations that were taken before. Arguments: the index, and the message.
    LateOperations,
    /// All timers become due.
    Timers,
    /// All scheduled operations become due.
    Release,
    /// Messages are delivered to the other partition. Arguments: the sending partition, and how many are repeated.
    Deliver,
    /// The sender gets the acknowledgement. Argument: the sending partition.
    Acknowledge,
    /// Entities without contents are removed.
    Expire,
    /// A client takes a turn and sends its own result of it. Arguments: the index among the ready turns, and the
    /// message.
    ComputedTurn,
    /// A client sends its own result of a turn that was taken before. Arguments: the index, and the message.
    LateComputedTurn,
    /// A client takes an entity's operations and sends its own results. Arguments: the index among the ready entities,
    /// and the message.
    ComputedOperations,
    /// A client sends its own results of operations that were taken before. Arguments: the index, and the message.
    LateComputedOperations,
}

impl Step {
    /// All kinds of steps, in the order of the bytes that choose them.
    pub const ALL: [Self; 16] = [
        Self::Call,
        Self::Pass,
        Self::Turn,
        Self::LateTurn,
        Self::Activity,
        Self::Operations,
        Self::LateOperations,
        Self::Timers,
        Self::Release,
        Self::Deliver,
        Self::Acknowledge,
        Self::Expire,
        Self::ComputedTurn,
        Self::LateComputedTurn,
        Self::ComputedOperations,
        Self::LateComputedOperations,
    ];
}

pub(crate) fn run(input: &[u8]) {
    let mut input = Input::new(input);
    let mut world = World::new();
    for _ in 0..STEPS_MAX {
        if input.is_empty() {
            break;
        }
        let step = Step::ALL[input.below(Step::ALL.len())];
        world.take(step, &mut input);
    }
    for tables in &mut world.partitions {
        check(tables, world.around.now);
    }
    world.replay();
}

/// Two partitions, the commands that were applied to them, and all work that was taken.
struct World {
    partitions: Vec<MemTables>,
    around: Surroundings,
    log: Vec<(usize, Batch, Outcome)>,
    turns: Vec<Turn>,
    batches: Vec<batch::Batch>,
}

fn partitions() -> Vec<MemTables> {
    let count = PartitionCount::new(2).expect("a power of two");
    let empty = |id| MemTables::new(PartitionState::new(id, count));
    count.all().map(empty).collect()
}

fn call(name: &str) -> usize {
    let position = calls().into_iter().position(|it| it == name);
    position.expect("there is such a call")
}

fn picked<T: Clone>(items: &[T], input: &mut Input<'_>) -> Option<T> {
    let at = input.below(256);
    items.get(at % items.len().max(1)).cloned()
}

impl World {
    fn new() -> Self {
        Self {
            partitions: partitions(),
            around: surroundings(),
            log: Vec::new(),
            turns: Vec::new(),
            batches: Vec::new(),
        }
    }

    fn take(&mut self, step: Step, input: &mut Input<'_>) {
        match step {
            Step::Call => {
                let call = input.below(calls().len());
                if let Ok(Asked::Commands(commands)) = read(call, input.chunk(), &mut self.around) {
                    commands.into_iter().for_each(|it| self.propose(it));
                }
            }
            Step::Pass => {
                let time = std::time::Duration::from_millis(u64::from(input.u16()));
                self.around.now = self.around.now + time;
            }
            Step::Turn => {
                let taken = picked(&self.ready(), input).and_then(|key| self.take_turn(&key));
                self.complete_turn(taken, input.chunk());
            }
            Step::LateTurn => {
                let taken = picked(&self.turns, input);
                self.complete_turn(taken, input.chunk());
            }
            Step::Activity => self.complete_activity(input),
            Step::Operations => {
                let taken = picked(&self.ready_entities(), input);
                let taken = taken.and_then(|key| self.take_batch(&key));
                self.complete_batch(taken, input.chunk());
            }
            Step::LateOperations => {
                let taken = picked(&self.batches, input);
                self.complete_batch(taken, input.chunk());
            }
            Step::ComputedTurn => {
                let taken = picked(&self.ready(), input).and_then(|key| self.take_turn(&key));
                self.adopt_turn(taken, input.chunk());
            }
            Step::LateComputedTurn => {
                let taken = picked(&self.turns, input);
                self.adopt_turn(taken, input.chunk());
            }
            Step::ComputedOperations => {
                let taken = picked(&self.ready_entities(), input);
                let taken = taken.and_then(|key| self.take_batch(&key));
                self.adopt_batch(taken, input.chunk());
            }
            Step::LateComputedOperations => {
                let taken = picked(&self.batches, input);
                self.adopt_batch(taken, input.chunk());
            }
            Step::Timers => self.fire_timers(),
            Step::Release => self.release_operations(),
            Step::Deliver => self.deliver(input),
            Step::Acknowledge => {
                let from = input.below(2);
                let through = self.received(from);
                let target = self.partitions[1 - from].partition.id;
                self.apply(from, Command::AckOutbox { target, through });
            }
            Step::Expire => {
                for partition in 0..self.partitions.len() {
                    let entities = self.partitions[partition].entities.keys();
                    let command = Command::ExpireEntities(entities.cloned().collect());
                    self.apply(partition, command);
                }
            }
        }
    }

    fn apply(&mut self, partition: usize, command: Command) {
        let at = self.around.now;
        let batch = Batch {
            now: at.into(),
            proposer: 0,
            number: 0,
            commands: vec![command.clone()],
        };
        let outcome = apply(&mut self.partitions[partition], at, command).expect("memory works");
        self.log.push((partition, batch, outcome));
    }

    fn home(&self, key: &InstanceKey) -> usize {
        let count = self.partitions[0].partition.map.first();
        usize::from(count.partition_of(key.hub, &key.id).0)
    }

    /// Applies the command to the partition of its instance. A purge is split between both partitions.
    fn propose(&mut self, command: Command) {
        match command {
            Command::Purge { targets } => {
                for target in targets {
                    let home = self.home(&target.key);
                    let targets = vec![target];
                    self.apply(home, Command::Purge { targets });
                }
            }
            command => {
                let key = match &command {
                    Command::CreateInstance(create) => &create.key,
                    Command::RaiseEvent { key, .. }
                    | Command::Suspend { key, .. }
                    | Command::Resume { key, .. }
                    | Command::Terminate { key, .. }
                    | Command::Rewind { key, .. }
                    | Command::Restart { key, .. }
                    | Command::ForceTerminate { key, .. }
                    | Command::SignalEntity { key, .. } => key,
                    other => unreachable!("no client asks for {other:?}"),
                };
                self.apply(self.home(key), command);
            }
        }
    }

    fn ready(&self) -> Vec<InstanceKey> {
        let all = self.partitions.iter().flat_map(|it| &it.instances);
        let ready = all.filter(|(_, instance)| turn_ready(instance, self.around.now));
        ready.map(|(key, _)| key.clone()).collect()
    }

    fn take_turn(&mut self, key: &InstanceKey) -> Option<Turn> {
        let (home, now) = (self.home(key), self.around.now);
        let taken = take_turn(&mut self.partitions[home], key, now, false);
        let taken = taken.expect("memory works")?;
        let past = taken.past.inline().iter().cloned().flat_map(Frames::new);
        let past = past.map(|event| event.expect("history is framed"));
        past.chain(taken.new.iter().cloned()).for_each(readable);
        self.turns.push(taken.clone());
        Some(taken)
    }

    fn complete_turn(&mut self, taken: Option<Turn>, message: &[u8]) {
        let asked = read(
            call("CompleteOrchestratorTask"),
            &with_token(message, ORCHESTRATOR_TOKEN),
            &mut self.around,
        );
        if let (Some(turn), Ok(Asked::Turn(response))) = (taken, asked) {
            let turn = self.decided(&turn, response);
            self.apply(self.home(&turn.key), Command::CompleteTurn(Box::new(turn)));
        }
    }

    fn decided(&mut self, turn: &Turn, response: TurnResponse) -> CompleteTurn {
        let (now, ids) = (self.around.now, &mut self.around.ids);
        decide(&turn.context, response, now, &mut || fresh(ids))
    }

    /// Commits the turn that a client has computed, unless the engine rejects it.
    fn adopt_turn(&mut self, taken: Option<Turn>, message: &[u8]) {
        let call = call("CompleteOrchestrationWorkItem");
        let asked = read(call, &with_token(message, COMPUTED_TOKEN), &mut self.around);
        if let (Some(turn), Ok(Asked::ComputedTurn(computed))) = (taken, asked) {
            let (now, ids) = (self.around.now, &mut self.around.ids);
            let adopted = turn::from_computed(&turn.context, *computed, now, &mut || fresh(ids));
            if let Ok(turn) = adopted {
                self.apply(self.home(&turn.key), Command::CompleteTurn(Box::new(turn)));
            }
        }
    }

    fn adopt_batch(&mut self, taken: Option<batch::Batch>, message: &[u8]) {
        let call = call("CompleteEntityWorkItem");
        let asked = read(call, &with_token(message, COMPUTED_TOKEN), &mut self.around);
        if let (Some(taken), Ok(Asked::ComputedBatch(computed))) = (taken, asked) {
            // A client that has done nothing gives the batch back.
            if computed.done == 0 {
                return;
            }
            let (now, ids) = (self.around.now, &mut self.around.ids);
            let adopted = batch::from_computed(&taken.context, computed, now, &mut || fresh(ids));
            if let Ok(batch) = adopted {
                self.apply(
                    self.home(&batch.key),
                    Command::CompleteBatch(Box::new(batch)),
                );
            }
        }
    }

    fn complete_activity(&mut self, input: &mut Input<'_>) {
        let all = self.partitions.iter().flat_map(|it| &it.instances);
        let scheduled = all.flat_map(|(key, instance)| {
            let activities = instance.activities.inline.iter();
            activities.map(|(seq, it)| (key.clone(), it.execution.clone(), *seq, it.task_id))
        });
        let scheduled: Vec<_> = scheduled.collect();
        let picked = picked(&scheduled, input);
        let message = with_token(input.chunk(), ACTIVITY_TOKEN);
        let asked = read(call("CompleteActivityTask"), &message, &mut self.around);
        if let (Some((key, execution, seq, task_id)), Ok(Asked::Activity(result))) = (picked, asked)
        {
            let now = self.around.now;
            let event = match result {
                ActivityResult::Completed(it) => event::task_completed(now, task_id, it.as_deref()),
                ActivityResult::Failed(failure) => event::task_failed(now, task_id, &failure),
            };
            let home = self.home(&key);
            let command = Command::CompleteActivity {
                key,
                execution,
                seq,
                event,
            };
            self.apply(home, command);
        }
    }

    fn ready_entities(&self) -> Vec<InstanceKey> {
        let all = self.partitions.iter().flat_map(|it| &it.entities);
        let ready = all.filter(|(_, entity)| entity.batch_ready());
        ready.map(|(key, _)| key.clone()).collect()
    }

    fn take_batch(&mut self, key: &InstanceKey) -> Option<batch::Batch> {
        let home = self.home(key);
        let taken = take_batch(&mut self.partitions[home], key).expect("memory works")?;
        taken.events.iter().cloned().for_each(readable);
        self.batches.push(taken.clone());
        Some(taken)
    }

    fn complete_batch(&mut self, taken: Option<batch::Batch>, message: &[u8]) {
        let message = with_token(message, BATCH_TOKEN);
        let asked = read(call("CompleteEntityTask"), &message, &mut self.around);
        if let (Some(taken), Ok(Asked::Batch(response))) = (taken, asked) {
            let (now, ids) = (self.around.now, &mut self.around.ids);
            let decision = batch::decide(&taken.context, response, now, &mut || fresh(ids));
            if let BatchDecision::Commit(complete) = decision {
                self.apply(self.home(&complete.key), Command::CompleteBatch(complete));
            }
        }
    }

    fn fire_timers(&mut self) {
        for partition in 0..self.partitions.len() {
            let instances = self.partitions[partition].instances.iter();
            let timers = instances.flat_map(|(key, instance)| {
                instance.timers.inline.keys().map(|seq| DueTimer {
                    key: key.clone(),
                    execution: instance.execution.clone(),
                    seq: *seq,
                })
            });
            let command = Command::FireTimers(timers.collect());
            self.apply(partition, command);
        }
    }

    fn release_operations(&mut self) {
        for partition in 0..self.partitions.len() {
            let entities = self.partitions[partition].entities.iter();
            let operations = entities.flat_map(|(key, entity)| {
                entity.scheduled.inline.keys().map(|seq| DueOperation {
                    key: key.clone(),
                    seq: *seq,
                })
            });
            let command = Command::ReleaseOperations(operations.collect());
            self.apply(partition, command);
        }
    }

    /// Returns the number of the last message that the other partition got from this one.
    fn received(&self, from: usize) -> u64 {
        let source = self.partitions[from].partition.id;
        let received = &self.partitions[1 - from].partition.received;
        received.get(&source).copied().unwrap_or(0)
    }

    fn deliver(&mut self, input: &mut Input<'_>) {
        let (from, again) = (input.below(2), input.below(3) as u64);
        let target: PartitionId = self.partitions[1 - from].partition.id;
        let after = self.received(from).saturating_sub(again);
        let rows = self.partitions[from].outbox(target, after, 8);
        let rows = rows.expect("memory works");
        let Some((first, _)) = rows.first() else {
            return;
        };
        let command = Command::Deliver {
            halvings: 0,
            source: self.partitions[from].partition.id,
            first: *first,
            messages: rows.iter().map(|(_, message)| message.clone()).collect(),
        };
        self.apply(1 - from, command);
    }

    /// Applies the log to another replica, which must end with the same rows.
    fn replay(self) {
        let mut replica = partitions();
        for (partition, batch, expected) in self.log {
            let entry = records::encode_batch(&batch);
            let read = records::decode_batch(entry).expect("what was written is read");
            for command in read.commands {
                let outcome = apply(&mut replica[partition], read.now, command);
                assert_eq!(outcome.expect("memory works"), expected);
            }
        }
        assert_eq!(replica, self.partitions, "the same log, the same rows");
    }
}

/// Fields that hold the completion tokens of the responses.
const ORCHESTRATOR_TOKEN: u32 = 4;
const ACTIVITY_TOKEN: u32 = 5;
const BATCH_TOKEN: u32 = 5;
const COMPUTED_TOKEN: u32 = 1;

/// Adds a completion token to the message. Its text has no meaning, because the input chooses the work item.
fn with_token(message: &[u8], field: u32) -> Vec<u8> {
    let mut message = message.to_vec();
    prost::encoding::string::encode(field, &"token".to_owned(), &mut message);
    message
}

fn fresh(ids: &mut u128) -> ExecutionId {
    *ids += 1;
    ExecutionId::from_random(ids.to_be_bytes())
}

/// Checks that workers and clients can decode an event.
fn readable(event: bytes::Bytes) {
    let decoded = HistoryEvent::decode(event.clone());
    let decoded = decoded.unwrap_or_else(|error| panic!("{error}: {event:?}"));
    assert!(decoded.event_type.is_some(), "{event:?}");
}

/// Checks a state: its invariants hold, its rows can be stored, its histories can be read, and its work can be found.
fn check(tables: &mut MemTables, now: Timestamp) {
    for (key, instance) in &tables.instances {
        invariants::check(instance).unwrap_or_else(|violation| panic!("{key:?}: {violation}"));
        let mut row = Vec::new();
        records::put_instance(instance, &mut row);
        assert_eq!(records::decode_instance(row.into()).as_ref(), Ok(instance));
    }
    for (key, entity) in &tables.entities {
        invariants::check_entity(entity).unwrap_or_else(|violation| panic!("{key:?}: {violation}"));
        let mut row = Vec::new();
        records::put_entity(entity, &mut row);
        assert_eq!(records::decode_entity(row.into()).as_ref(), Ok(entity));
    }
    for message in tables.outbox.values() {
        let mut row = Vec::new();
        records::put_message(message, &mut row);
        assert_eq!(records::decode_message(row.into()).as_ref(), Ok(message));
    }
    for key in tables.instances.keys().cloned().collect::<Vec<_>>() {
        let history = committed_history(tables, &key).expect("memory works");
        let events = history
            .expect("it exists")
            .into_iter()
            .flat_map(Frames::new);
        events.for_each(|event| readable(event.expect("history is framed")));
    }
    outstanding(tables, None, usize::MAX, now).expect("memory works");
}
