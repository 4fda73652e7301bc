//! Partitions in memory that tests control step by step: when time passes, what a worker gets, and when messages
//! arrive.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::batch::{self, BatchContext, BatchDecision, BatchResponse, take_batch};
use longhaul_engine::command::{Batch, CreateInstance, ReusePolicy};
use longhaul_engine::dispatch::{self, Turn};
use longhaul_engine::effects::Outcome;
use longhaul_engine::history::Frames;
use longhaul_engine::mem::MemTables;
use longhaul_engine::message::{Creation, Message, MessageBody};
use longhaul_engine::rewind::{self, Obstacle, RewindOptions, RewindPlan, Subject};
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse, decide};
use longhaul_engine::{Command, Entity, FeatureLevel, Instance, InstanceKey, Reply, Tables, apply};
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_types::{ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, Timestamp};

use super::events;

/// The only task hub.
const HUB: HubId = HubId(1);

/// The time at which every test begins.
pub(crate) const START: Timestamp = Timestamp {
    seconds: 1_700_000_000,
    nanos: 0,
};

/// All partitions, the time, and the log of applied commands.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) partitions: Vec<MemTables>,
    pub(crate) now: Timestamp,
    /// Applied batches, by partition: the input of a replay.
    pub(crate) log: Vec<Vec<Batch>>,
    executions: u128,
}

impl Cluster {
    pub(crate) fn new(partitions: u16) -> Self {
        let count = PartitionCount::new(partitions).expect("a power of two");
        let empty = |id| {
            MemTables::new(PartitionState {
                level: FeatureLevel::CURRENT,
                ..PartitionState::new(id, count)
            })
        };
        Self {
            partitions: count.all().map(empty).collect(),
            now: START,
            log: vec![Vec::new(); usize::from(partitions)],
            executions: 0,
        }
    }

    /// Has all partitions follow the rules of this level, instead of the current ones.
    pub(crate) fn set_level(&mut self, level: FeatureLevel) {
        for tables in &mut self.partitions {
            tables.partition.level = level;
        }
    }

    pub(crate) fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
    }

    pub(crate) fn key(id: &str) -> InstanceKey {
        InstanceKey::new(HUB, InstanceId::trusted(id))
    }

    /// Returns the index of the partition that owns an instance.
    pub(crate) fn home(&self, key: &InstanceKey) -> usize {
        let count = self.partitions[0].partition.map.first();
        usize::from(count.partition_of(key.hub, &key.id).0)
    }

    /// Returns an execution id that was never used: the numbers from 1, as 32 hex digits.
    pub(crate) fn fresh(&mut self) -> ExecutionId {
        self.executions += 1;
        ExecutionId::from_random(self.executions.to_be_bytes())
    }

    /// Returns how many ids [`Cluster::fresh`] has generated.
    pub(crate) fn executions(&self) -> u128 {
        self.executions
    }

    pub(crate) fn apply(&mut self, partition: usize, command: Command) -> Outcome {
        self.log[partition].push(Batch {
            now: self.now.into(),
            proposer: 0,
            number: 0,
            commands: vec![command.clone()],
        });
        apply(&mut self.partitions[partition], self.now, command).expect("memory does not fail")
    }

    pub(crate) fn creation(&mut self, name: &str) -> Creation {
        Creation {
            execution: self.fresh(),
            name: name.into(),
            version: None,
            input: None,
            scheduled_start: None,
            tags: None,
            parent: None,
            parent_trace: None,
            request_fingerprint: 0,
        }
    }

    /// Starts an instance as a client without a reuse policy does.
    pub(crate) fn create(&mut self, id: &str, name: &str) -> Reply {
        let creation = self.creation(name);
        self.create_as(id, creation, ReusePolicy::Default)
    }

    pub(crate) fn create_as(&mut self, id: &str, creation: Creation, reuse: ReusePolicy) -> Reply {
        let key = Self::key(id);
        let create = CreateInstance {
            key: key.clone(),
            creation,
            reuse,
            retry_window: Duration::from_secs(24 * 3600),
        };
        self.apply(self.home(&key), Command::CreateInstance(Box::new(create)))
            .reply
    }

    /// Hands out the instance's next turn.
    pub(crate) fn take(&mut self, id: &str) -> Option<Turn> {
        let key = Self::key(id);
        let home = self.home(&key);
        dispatch::take_turn(&mut self.partitions[home], &key, self.now, false).expect("readable")
    }

    /// Commits a worker's response to a turn.
    pub(crate) fn respond(&mut self, turn: &Turn, response: TurnResponse) -> Outcome {
        let now = self.now;
        let command = decide(&turn.context, response, now, &mut || self.fresh());
        self.apply(
            self.home(&turn.context.key),
            Command::CompleteTurn(Box::new(command)),
        )
    }

    /// Takes the instance's turn and responds with these actions.
    pub(crate) fn turn(&mut self, id: &str, actions: Vec<(i32, Action)>) -> Outcome {
        let turn = self.take(id).expect("a turn is ready");
        let response = TurnResponse {
            actions: actions
                .into_iter()
                .map(|(id, action)| Decided { id, action })
                .collect(),
            ..TurnResponse::default()
        };
        self.respond(&turn, response)
    }

    /// Hands out the entity's next batch.
    pub(crate) fn take_batch(&mut self, id: &str) -> Option<batch::Batch> {
        let key = Self::key(id);
        let home = self.home(&key);
        take_batch(&mut self.partitions[home], &key).expect("readable")
    }

    /// Decides what to do with a worker's response to a batch.
    pub(crate) fn judge(
        &mut self,
        context: &BatchContext,
        response: BatchResponse,
    ) -> BatchDecision {
        let now = self.now;
        batch::decide(context, response, now, &mut || self.fresh())
    }

    pub(crate) fn entity(&self, id: &str) -> Option<&Entity> {
        let key = Self::key(id);
        self.partitions[self.home(&key)].entities.get(&key)
    }

    pub(crate) fn instance(&self, id: &str) -> Option<&Instance> {
        let key = Self::key(id);
        self.partitions[self.home(&key)].instances.get(&key)
    }

    /// Returns the instance, which must exist.
    pub(crate) fn live(&self, id: &str) -> &Instance {
        self.instance(id).expect("the instance exists")
    }

    /// Returns the view of the instance, which must exist.
    pub(crate) fn view(&self, id: &str) -> longhaul_engine::InstanceView {
        longhaul_engine::InstanceView::of(&Self::key(id), self.live(id))
    }

    /// Returns the instance's committed history, as a worker or a client reads it.
    pub(crate) fn history(&mut self, id: &str) -> Vec<HistoryEvent> {
        let runs = self.history_runs(id).into_iter();
        runs.flat_map(events::decode_framed).collect()
    }

    /// Returns the same as runs of framed events.
    pub(crate) fn history_runs(&mut self, id: &str) -> Vec<Bytes> {
        let key = Self::key(id);
        let home = self.home(&key);
        let runs = dispatch::committed_history(&mut self.partitions[home], &key).expect("readable");
        runs.unwrap_or_default()
    }

    /// Returns the state on which a rewind of the instance depends.
    pub(crate) fn subject(&mut self, id: &str) -> Subject {
        let key = Self::key(id);
        let (runs, home) = (self.history_runs(id), self.home(&key));
        let events: Result<Vec<Bytes>, _> = runs.into_iter().flat_map(Frames::new).collect();
        Subject {
            status: self.live(id).effective_status(),
            events: events.expect("whole"),
            leftovers: rewind::leftovers(&mut self.partitions[home], &key).expect("readable"),
            late_events: self.live(id).late_events,
        }
    }

    /// Returns what a rewind of the instance would do now.
    pub(crate) fn plan(
        &mut self,
        id: &str,
        options: &RewindOptions,
    ) -> Result<RewindPlan, Obstacle> {
        let level = self.partitions[0].partition.level;
        rewind::plan(&self.subject(id), options, level, self.now)
    }

    /// Rewinds the instance with these options.
    pub(crate) fn rewind_with(&mut self, id: &str, options: RewindOptions) -> Reply {
        let key = Self::key(id);
        let (home, execution) = (self.home(&key), self.fresh());
        let rewind = Command::RewindWith {
            key,
            execution,
            reason: None,
            options: Box::new(options),
        };
        self.apply(home, rewind).reply
    }

    /// Terminates the instance without a last turn, as the CLI and batch jobs do.
    pub(crate) fn terminate_at_once(&mut self, id: &str, recurse: bool) {
        let target = Self::key(id);
        let home = self.home(&target);
        let body = MessageBody::Terminate {
            output: None,
            recurse,
            only_child_of: None,
            at_once: true,
        };
        self.apply(home, Command::Send(Box::new(Message { target, body })));
    }

    /// Returns the events in the instance's inbox.
    pub(crate) fn inbox(&self, id: &str) -> Vec<HistoryEvent> {
        let instance = self.live(id);
        let inbox = instance.inbox.head.iter();
        inbox
            .map(|message| events::decode(&message.event))
            .collect()
    }

    /// Delivers `count` messages from the outbox of `from` to `to`, beginning with number `first`.
    pub(crate) fn ship(&mut self, from: usize, to: usize, first: u64, count: usize) -> Outcome {
        let target = self.partitions[to].partition.id;
        let rows = self.partitions[from]
            .outbox(target, first - 1, count)
            .expect("readable");
        let first = rows.first().map_or(first, |(number, _)| *number);
        let messages = rows.into_iter().map(|(_, message)| message).collect();
        let source = self.partitions[from].partition.id;
        self.apply(
            to,
            Command::Deliver {
                halvings: 0,
                source,
                first,
                messages,
            },
        )
    }

    /// Returns the number of the last message that `to` has received from `from`.
    pub(crate) fn received(&self, from: usize, to: usize) -> u64 {
        let source = self.partitions[from].partition.id;
        let received = &self.partitions[to].partition.received;
        received.get(&source).copied().unwrap_or(0)
    }

    pub(crate) fn ack(&mut self, from: usize, to: usize, through: u64) -> Outcome {
        let target = self.partitions[to].partition.id;
        self.apply(from, Command::AckOutbox { target, through })
    }

    /// Delivers and acknowledges messages until all outboxes are empty.
    pub(crate) fn settle(&mut self) {
        for _ in 0..1_000 {
            let Some((from, target)) = self.unshipped() else {
                return;
            };
            let to = usize::from(target.0);
            self.ship(from, to, self.received(from, to) + 1, 100);
            self.ack(from, to, self.received(from, to));
        }
        panic!("the partitions never stop sending");
    }

    fn unshipped(&self) -> Option<(usize, PartitionId)> {
        let mut sources = self.partitions.iter().enumerate();
        sources.find_map(|(from, tables)| {
            let (target, _) = tables.outbox.keys().next()?;
            Some((from, *target))
        })
    }
}
