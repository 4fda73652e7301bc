//! The real engine: a few partitions in memory, each with its own tables and outbox.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_engine::command::DueTimer;
use longhaul_engine::early::{may_reach, takes_early_turns};
use longhaul_engine::history::event;
use longhaul_engine::mem::MemTables;
use longhaul_engine::message::Message;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{
    Command, Effect, FeatureLevel, Instance, InstanceKey, Reply as EngineReply, apply, invariants,
    outstanding,
};
use longhaul_types::{ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, Timestamp};

use super::observe;
use crate::model::values::Reply;

/// The only task hub.
pub(super) const HUB: HubId = HubId(1);

/// Number of partitions.
pub(super) const PARTITIONS: u16 = 4;

/// All partitions, and every message that was ever sent between them.
pub(super) struct Engine {
    pub(super) partitions: Vec<MemTables>,
    pub(super) now: Timestamp,
    /// Messages from one partition to another: the message with number `index + 1`.
    pub(super) sent: BTreeMap<(usize, usize), Vec<Message>>,
    ids: u128,
}

/// The error type of all failures that the workers of these tests report.
pub(super) fn failure_type() -> &'static str {
    "Oops"
}

/// Returns encoded details of a worker's failure.
pub(super) fn worker_failure(text: &str) -> Bytes {
    event::failure_details(failure_type(), text)
}

/// Returns the partition of an instance or entity.
pub(super) fn home(id: &str) -> usize {
    let count = PartitionCount::new(PARTITIONS).expect("a power of two");
    usize::from(count.partition_of(HUB, &InstanceId::trusted(id)).0)
}

pub(super) fn key(id: &str) -> InstanceKey {
    InstanceKey::new(HUB, InstanceId::trusted(id))
}

impl Engine {
    pub(super) fn new(now: Timestamp, level: FeatureLevel) -> Self {
        let count = PartitionCount::new(PARTITIONS).expect("a power of two");
        let empty = |id| {
            MemTables::new(PartitionState {
                level,
                ..PartitionState::new(id, count)
            })
        };
        Self {
            partitions: count.all().map(empty).collect(),
            now,
            sent: BTreeMap::new(),
            ids: 0,
        }
    }

    /// Returns an id that was never used.
    pub(super) fn fresh(&mut self) -> ExecutionId {
        self.ids += 1;
        ExecutionId::from_random(self.ids.to_be_bytes())
    }

    /// Applies a command and records the messages that it sent.
    pub(super) fn apply(&mut self, partition: usize, command: Command) -> EngineReply {
        let tables = &mut self.partitions[partition];
        let waiting = tables.instances.iter();
        let waiting =
            waiting.filter(|(key, it)| takes_early_turns(it) && !may_reach(&command, key, it));
        let unreached: Vec<InstanceKey> = waiting.map(|(key, _)| key.clone()).collect();
        let outcome = apply(tables, self.now, command.clone()).expect("memory does not fail");
        for key in unreached {
            let still_waits = tables.instances.get(&key).is_some_and(takes_early_turns);
            assert!(still_waits, "{key:?} was reached by {command:?}");
        }
        for ((target, number), message) in &tables.outbox {
            let road = (partition, usize::from(target.0));
            let sent = self.sent.entry(road).or_default();
            if *number > sent.len() as u64 {
                sent.push(message.clone());
            }
        }
        outcome.reply
    }

    /// Applies a client's or a worker's command in the partition that owns the instance.
    pub(super) fn ask(&mut self, id: &str, command: impl FnOnce(InstanceKey) -> Command) -> Reply {
        let reply = self.apply(home(id), command(key(id)));
        observe::reply(&reply)
    }

    pub(super) fn tables(&mut self, id: &str) -> &mut MemTables {
        &mut self.partitions[home(id)]
    }

    pub(super) fn instance(&self, id: &str) -> Option<&Instance> {
        self.partitions[home(id)].instances.get(&key(id))
    }

    /// Returns the timers of an instance: their due times, the ids of their actions, and the leader's description.
    pub(super) fn timers(&self, id: &str) -> Vec<(Timestamp, i32, DueTimer)> {
        let Some(instance) = self.instance(id) else {
            return Vec::new();
        };
        let timers = instance.timers.inline.iter().map(|(seq, timer)| {
            let due = DueTimer {
                key: key(id),
                execution: instance.execution.clone(),
                seq: *seq,
            };
            (timer.fire_at, timer.timer_id, due)
        });
        timers.collect()
    }

    /// Returns the number of the last message that one partition has received from another.
    pub(super) fn received(&self, (from, to): (usize, usize)) -> usize {
        let received = &self.partitions[to].partition.received;
        let through = received.get(&partition_id(from)).copied().unwrap_or(0);
        usize::try_from(through).expect("few")
    }

    /// Delivers messages that were sent before, beginning with the one at index `first`.
    pub(super) fn deliver(&mut self, road: (usize, usize), first: usize, count: usize) {
        let messages = self.sent[&road].iter().skip(first).take(count);
        let command = Command::Deliver {
            halvings: 0,
            source: partition_id(road.0),
            first: first as u64 + 1,
            messages: messages.cloned().collect(),
        };
        self.apply(road.1, command);
    }

    /// Acknowledges the messages that the receiver has.
    pub(super) fn acknowledge(&mut self, road: (usize, usize), through: usize) {
        let command = Command::AckOutbox {
            target: partition_id(road.1),
            through: through as u64,
        };
        self.apply(road.0, command);
    }

    /// Returns the work that a new leader derives from the state, one line for each item.
    pub(super) fn outstanding(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for tables in &mut self.partitions {
            let page = outstanding(tables, None, 10_000, self.now).expect("readable");
            lines.extend(page.effects.iter().filter_map(line));
        }
        lines.sort_unstable();
        lines
    }

    /// Panics if a record breaks one of its invariants.
    pub(super) fn check_records(&self) {
        for tables in &self.partitions {
            for instance in tables.instances.values() {
                invariants::check(instance).expect("every instance is sound");
            }
            for entity in tables.entities.values() {
                invariants::check_entity(entity).expect("every entity is sound");
            }
        }
    }

    /// Deletes all instances and entities, as when their hub is deleted.
    pub(super) fn remove_all(&mut self) {
        for partition in 0..self.partitions.len() {
            let tables = &self.partitions[partition];
            let keys = tables.instances.keys().chain(tables.entities.keys());
            let keys = keys.cloned().collect();
            self.apply(partition, Command::Remove { keys });
        }
    }

    /// Returns whether no record of any instance or entity is left.
    pub(super) fn is_empty(&self) -> bool {
        let all = self.partitions.iter();
        all.into_iter().all(|tables| {
            tables.instances.is_empty() && tables.entities.is_empty() && tables.history.is_empty()
        })
    }

    /// Returns the messages that have not been received, each as "sending partition to receiver".
    pub(super) fn letters(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (road, sent) in &self.sent {
            let underway = sent.iter().skip(self.received(*road));
            lines.extend(underway.map(|it| format!("{} to {}", road.0, it.target.id)));
        }
        lines.sort_unstable();
        lines
    }
}

fn partition_id(partition: usize) -> PartitionId {
    PartitionId(u16::try_from(partition).expect("few"))
}

fn line(effect: &Effect) -> Option<String> {
    Some(match effect {
        Effect::TurnReady { key, .. } => format!("turn {}", key.id),
        Effect::ActivityReady { key, name, .. } => format!("activity {} {name}", key.id),
        Effect::TimerArmed { key, fire_at, .. } => format!("timer {} {fire_at}", key.id),
        Effect::StartArmed { key, at } => format!("start {} {at}", key.id),
        Effect::BatchReady { key } => format!("batch {}", key.id),
        Effect::OperationArmed { key, due, .. } => format!("operation {} {due}", key.id),
        Effect::TerminationArmed { key, .. } => format!("termination {}", key.id),
        Effect::ExpiryArmed { .. } | Effect::OutboxGrew { .. } => return None,
        other => panic!("not outstanding work: {other:?}"),
    })
}
