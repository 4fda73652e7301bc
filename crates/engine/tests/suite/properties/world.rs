//! Runs the steps, with all checks after each command.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_engine::batch::Batch;
use longhaul_engine::command::{DueOperation, DueTimer, PurgeTarget, ReusePolicy, Undo};
use longhaul_engine::dispatch::{Turn, turn_ready};
use longhaul_engine::effects::Outcome;
use longhaul_engine::history::event;
use longhaul_engine::message::Message;
use longhaul_engine::rewind::{self, RewindOptions};
use longhaul_engine::turn::{TurnResponse, decide};
use longhaul_engine::{Command, InstanceKey, Reply, RequestId, Status};
use longhaul_types::FeatureLevel;
use longhaul_types::{ExecutionId, Timestamp};

use super::hints::Hints;
use super::sections::Sections;
use super::{checks, entity_checks, worker};
use crate::steps::{IDS, Management, Step, TurnWork};
use crate::support::{Cluster, START};

/// Entities; both partitions have some, and they alternate in the order in which they are locked.
pub(super) const ENTITIES: [&str; 4] = ["@a@1", "@b@1", "@c@1", "@d@1"];

/// Picks below this, one in eight, name an id whether its instance exists or not.
const RARE_PICKS: usize = 8;

/// Two partitions, with all work that was ever handed out and all messages that were ever sent between them.
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    /// Outcomes of all commands, by partition.
    pub(crate) outcomes: Vec<Vec<Outcome>>,
    hints: Vec<Hints>,
    turns: Vec<Turn>,
    pub(super) activities: Vec<(InstanceKey, ExecutionId, u64, i32)>,
    timers: Vec<DueTimer>,
    /// Batches, with the times at which they were handed out.
    pub(super) batches: Vec<(Timestamp, Batch)>,
    pub(super) operations: Vec<DueOperation>,
    /// Number of signals that clients have sent.
    pub(super) signals: u32,
    /// Number of client requests with a request id.
    requests: u128,
    pub(super) sections: Sections,
    /// Messages from each partition to the other: the message with number `index + 1`.
    sent: Vec<Vec<Message>>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self {
            cluster: Cluster::new(2),
            outcomes: vec![Vec::new(), Vec::new()],
            hints: vec![Hints::default(), Hints::default()],
            turns: Vec::new(),
            activities: Vec::new(),
            timers: Vec::new(),
            batches: Vec::new(),
            operations: Vec::new(),
            signals: 0,
            requests: 0,
            sections: Sections::default(),
            sent: vec![Vec::new(), Vec::new()],
        }
    }

    pub(crate) fn take(&mut self, step: &Step) {
        match step {
            Step::Pass { millis } => self.cluster.pass(Duration::from_millis(u64::from(*millis))),
            Step::ClockBack { millis } => {
                let earlier = self.cluster.now - Duration::from_millis(u64::from(*millis));
                self.cluster.now = earlier.max(START);
            }
            Step::Start {
                id,
                reuse,
                delay,
                request,
            } => self.create(Cluster::key(IDS[*id]), *reuse, *delay, u64::from(*request)),
            Step::Raise { pick } => {
                let key = self.some_instance(*pick);
                let event = event::event_raised(self.cluster.now, "Ping", Some(b"1"));
                let command = Command::RaiseEvent {
                    key: key.clone(),
                    event,
                };
                self.once(command, &key);
            }
            Step::Suspend { pick } => {
                let key = self.some_instance(*pick);
                let command = Command::Suspend {
                    key: key.clone(),
                    reason: None,
                };
                self.once(command, &key);
            }
            Step::Resume { pick } => {
                let key = self.some_instance(*pick);
                let command = Command::Resume {
                    key: key.clone(),
                    reason: None,
                };
                self.once(command, &key);
            }
            Step::Terminate { pick, recurse } => {
                let key = self.some_instance(*pick);
                let command = Command::Terminate {
                    key: key.clone(),
                    output: Some("stop".into()),
                    recurse: *recurse,
                };
                self.once(command, &key);
            }
            Step::TakeTurn { pick } => drop(self.take_turn(*pick)),
            // This world has no leases, so any turn, activity or batch may be completed at any time.
            Step::Abandon { .. } => {}
            Step::CompleteTurn { pick, work } | Step::StaleTurn { pick, work } => {
                if let Some(turn) = pick_from(&self.turns, *pick).cloned() {
                    self.respond(&turn, work);
                }
            }
            Step::Turn { pick, work } => {
                if let Some(turn) = self.take_turn(*pick) {
                    self.respond(&turn, work);
                }
            }
            Step::FinishTask { pick, fails } => self.finish_some(*pick, *fails),
            Step::StaleTask { pick } => self.finish_some(pick / 2, pick.is_multiple_of(2)),
            Step::Fire { pick } => {
                if let Some(timer) = pick_from(&self.timers, *pick).cloned() {
                    let key = timer.key.clone();
                    self.apply_at_home(Command::FireTimers(vec![timer]), &key);
                }
            }
            Step::FireDue => self.fire_due(),
            Step::Manage {
                pick,
                how: Management::Rewind,
            } => self.rewind(*pick),
            Step::Manage {
                pick,
                how: Management::Reopen,
            } => self.reopen(*pick),
            Step::Manage { pick, how } => self.manage(&self.some_instance(*pick), *how),
            Step::Signal {
                pick,
                request,
                delay,
            } => self.signal(*pick, *request, *delay),
            Step::TakeBatch { pick } => drop(self.take_batch(*pick)),
            Step::CompleteBatch { pick, work } | Step::StaleBatch { pick, work } => {
                self.respond_to_old_batch(*pick, work)
            }
            Step::Batch { pick, work } => {
                if let Some(batch) = self.take_batch(*pick) {
                    self.respond_to_batch(&batch, work);
                }
            }
            Step::GiveUpBatch { pick } => self.give_up(*pick),
            Step::Release { pick } => {
                if let Some(due) = pick_from(&self.operations, *pick).cloned() {
                    let key = due.key.clone();
                    self.apply_at_home(Command::ReleaseOperations(vec![due]), &key);
                }
            }
            Step::ReleaseDue => self.release_due(),
            Step::PurgeEntity { pick } => self.purge(&Cluster::key(entity_id(*pick)), None),
            // Whether they exist and have expired or not.
            Step::Expire => {
                for key in ENTITIES.map(Cluster::key) {
                    self.apply_at_home(Command::ExpireEntities(vec![key.clone()]), &key);
                }
            }
            Step::Deliver { road, again, count } => {
                let from = road % 2;
                self.deliver(
                    from,
                    self.received(from).saturating_sub(*again),
                    again + count,
                );
            }
            Step::DeliverTooEarly { road } => {
                let (from, gap) = (road % 2, 1 + road / 2 % 3);
                let first = self.received(from) + gap;
                if first < self.sent[from].len() {
                    self.deliver(from, first, 3);
                }
            }
            Step::DeliverAll => {
                for from in 0..2 {
                    self.deliver(from, self.received(from), usize::MAX);
                }
            }
            Step::Acknowledge { road, back } => self.ack(road % 2, *back),
            Step::Crash => {
                for from in 0..2 {
                    self.deliver(from, 0, self.received(from));
                }
            }
        }
    }

    /// Applies a command, follows its effects, and runs all checks.
    pub(super) fn apply(&mut self, partition: usize, command: Command) -> Outcome {
        let before = self.cluster.partitions[partition].clone();
        let outcome = self.cluster.apply(partition, command.clone());
        let command = match command {
            Command::Once { command, .. } => *command,
            command => command,
        };
        checks::check(
            &before,
            &self.cluster.partitions[partition],
            &command,
            &outcome,
        );
        entity_checks::check(
            &before,
            &self.cluster.partitions[partition],
            &command,
            &outcome,
        );
        self.sections.check(&before, &self.cluster, &command);
        self.hints[partition].follow(&self.cluster.partitions[partition], &command, &outcome);
        let now = self.cluster.now;
        self.hints[partition].check(&mut self.cluster.partitions[partition], now);
        self.remember(partition);
        self.outcomes[partition].push(outcome.clone());
        outcome
    }

    /// Applies a client's command with a request id, and then repeats it, which must change nothing.
    pub(super) fn once(&mut self, command: Command, key: &InstanceKey) {
        self.requests += 1;
        let once = Command::Once {
            request: RequestId(self.requests),
            command: Box::new(command),
        };
        let home = self.cluster.home(key);
        let outcome = self.apply(home, once.clone());
        if !matches!(outcome.reply, Reply::Done | Reply::Replaced) {
            return;
        }
        let after = self.cluster.partitions[home].clone();
        let again = self.apply(home, once);
        assert_eq!(again.reply, Reply::Done);
        assert_eq!(again.effects, []);
        assert!(self.cluster.partitions[home] == after, "a repetition");
    }

    pub(super) fn apply_at_home(&mut self, command: Command, key: &InstanceKey) -> Outcome {
        self.apply(self.cluster.home(key), command)
    }

    /// Records all work that was handed out and all messages that were sent, to repeat them later at the wrong time.
    fn remember(&mut self, partition: usize) {
        let tables = &self.cluster.partitions[partition];
        for (key, instance) in &tables.instances {
            for (seq, it) in &instance.activities.inline {
                let activity = (key.clone(), it.execution.clone(), *seq, it.task_id);
                if !self.activities.contains(&activity) {
                    self.activities.push(activity);
                }
            }
            for seq in instance.timers.inline.keys() {
                let timer = DueTimer {
                    key: key.clone(),
                    execution: instance.execution.clone(),
                    seq: *seq,
                };
                if !self.timers.contains(&timer) {
                    self.timers.push(timer);
                }
            }
        }
        for (key, entity) in &tables.entities {
            for seq in entity.scheduled.inline.keys() {
                let (key, seq) = (key.clone(), *seq);
                let operation = DueOperation { key, seq };
                if !self.operations.contains(&operation) {
                    self.operations.push(operation);
                }
            }
        }
        let sent = &mut self.sent[partition];
        let new = tables
            .outbox
            .iter()
            .filter(|((_, number), _)| *number > sent.len() as u64);
        let new: Vec<Message> = new.map(|(_, message)| message.clone()).collect();
        sent.extend(new);
    }

    fn create(&mut self, key: InstanceKey, reuse: u8, delay_millis: u32, fingerprint: u64) {
        let mut creation = self.cluster.creation("Job");
        creation.request_fingerprint = fingerprint;
        if delay_millis > 0 {
            let delay = Duration::from_millis(u64::from(delay_millis));
            creation.scheduled_start = Some(self.cluster.now + delay);
        }
        let reuse = match reuse % 4 {
            0 | 1 => ReusePolicy::Default,
            2 => ReusePolicy::Replace(vec![Status::Running, Status::Suspended, Status::Terminated]),
            _ => ReusePolicy::Replace(vec![Status::Running, Status::Failed]),
        };
        let home = key.clone();
        let create = longhaul_engine::command::CreateInstance {
            key,
            creation,
            reuse,
            retry_window: Duration::from_secs(24 * 3600),
        };
        self.apply_at_home(Command::CreateInstance(Box::new(create)), &home);
    }

    pub(super) fn ready(&self) -> Vec<InstanceKey> {
        let now = self.cluster.now;
        let all = self
            .cluster
            .partitions
            .iter()
            .flat_map(|tables| &tables.instances);
        all.filter(|(_, instance)| turn_ready(instance, now))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Returns an instance id, mostly of one that exists.
    fn some_instance(&self, pick: usize) -> InstanceKey {
        let partitions = self.cluster.partitions.iter();
        let all = partitions.flat_map(|tables| tables.instances.keys());
        let all: Vec<&InstanceKey> = all.collect();
        match pick_from(&all, pick) {
            Some(key) if pick >= RARE_PICKS => (*key).clone(),
            _ => Cluster::key(IDS[pick % IDS.len()]),
        }
    }

    /// Rewinds an instance, mostly a failed one.
    fn rewind(&mut self, pick: usize) {
        let all = self
            .cluster
            .partitions
            .iter()
            .flat_map(|tables| &tables.instances);
        let failed = all.filter(|(_, instance)| instance.status == Status::Failed);
        let failed: Vec<InstanceKey> = failed.map(|(key, _)| key.clone()).collect();
        let key = match pick_from(&failed, pick) {
            Some(key) if pick >= RARE_PICKS => key.clone(),
            _ => self.some_instance(pick),
        };
        self.manage(&key, Management::Rewind);
    }

    /// Reopens an instance, mostly a completed or terminated one, if the partitions know that command.
    fn reopen(&mut self, pick: usize) {
        let partitions = &self.cluster.partitions;
        if partitions[0].partition.level < FeatureLevel::V0_5 {
            return;
        }
        let all = partitions.iter().flat_map(|tables| &tables.instances);
        let ended =
            all.filter(|(_, it)| matches!(it.status, Status::Completed | Status::Terminated));
        let ended: Vec<InstanceKey> = ended.map(|(key, _)| key.clone()).collect();
        let key = match pick_from(&ended, pick) {
            Some(key) if pick >= RARE_PICKS => key.clone(),
            _ => self.some_instance(pick),
        };
        self.manage(&key, Management::Reopen);
    }

    fn manage(&mut self, key: &InstanceKey, how: Management) {
        let execution = self.cluster.fresh();
        let now = self.cluster.now;
        let command = match how {
            Management::Rewind => Command::Rewind {
                key: key.clone(),
                execution,
                reason: None,
                undo: Undo::UnhandledFailures,
            },
            Management::Reopen => {
                // A completed instance runs again from its last step.
                let id = key.id.as_str();
                let has_completed = self
                    .cluster
                    .instance(id)
                    .is_some_and(|it| it.status == Status::Completed);
                let step =
                    has_completed.then(|| rewind::steps(&self.cluster.subject(id).events).pop());
                Command::RewindWith {
                    key: key.clone(),
                    execution,
                    reason: None,
                    options: Box::new(RewindOptions {
                        from: step.flatten().map(|it| it.as_start()),
                        reopen: true,
                        if_execution: None,
                        drop_kept_events: false,
                    }),
                }
            }
            Management::Restart => Command::Restart {
                key: key.clone(),
                execution,
                parent_trace: None,
            },
            Management::ForceTerminate => Command::ForceTerminate {
                key: key.clone(),
                reason: Some("enough".into()),
            },
            Management::ForceTurn => {
                return self.once(Command::ForceTurn { key: key.clone() }, key);
            }
            Management::Purge | Management::PurgeTree => return self.purge(key, None),
            Management::PurgeAnother => return self.purge(key, Some(now)),
        };
        self.apply_at_home(command, key);
    }

    pub(super) fn purge(&mut self, key: &InstanceKey, completed_at: Option<Timestamp>) {
        let target = PurgeTarget {
            key: key.clone(),
            completed_at,
        };
        let targets = vec![target];
        self.apply_at_home(Command::Purge { targets }, key);
    }

    fn take_turn(&mut self, pick: usize) -> Option<Turn> {
        let key = pick_from(&self.ready(), pick)?.clone();
        let turn = self.cluster.take(key.id.as_str()).expect("ready");
        self.turns.push(turn.clone());
        Some(turn)
    }

    pub(super) fn respond(&mut self, turn: &Turn, work: &TurnWork) {
        let now = self.cluster.now;
        let response = TurnResponse {
            actions: worker::decide(turn, work, now),
            events_processed: work.processed,
            ..TurnResponse::default()
        };
        let command = decide(&turn.context, response, now, &mut || self.cluster.fresh());
        self.apply_at_home(Command::CompleteTurn(Box::new(command)), &turn.context.key);
    }

    fn finish_some(&mut self, pick: usize, fails: bool) {
        if let Some(activity) = pick_from(&self.activities, pick).cloned() {
            self.finish(activity, fails);
        }
    }

    pub(super) fn finish(&mut self, activity: (InstanceKey, ExecutionId, u64, i32), fails: bool) {
        let (key, execution, seq, task_id) = activity;
        let now = self.cluster.now;
        let event = if fails {
            event::task_failed(now, task_id, &event::failure_details("Oops", "no luck"))
        } else {
            event::task_completed(now, task_id, Some(b"1"))
        };
        let home = key.clone();
        let command = Command::CompleteActivity {
            key,
            execution,
            seq,
            event,
        };
        self.apply_at_home(command, &home);
    }

    pub(super) fn fire_due(&mut self) {
        let mut due: BTreeMap<usize, Vec<DueTimer>> = BTreeMap::new();
        for timer in &self.timers {
            due.entry(self.cluster.home(&timer.key))
                .or_default()
                .push(timer.clone());
        }
        for (partition, timers) in due {
            self.apply(partition, Command::FireTimers(timers));
        }
    }

    /// Delivers up to `count` messages that were ever sent, beginning with the one at `index`.
    pub(super) fn deliver(&mut self, from: usize, index: usize, count: usize) {
        let messages = self.sent[from]
            .iter()
            .skip(index)
            .take(count)
            .cloned()
            .collect();
        let command = Command::Deliver {
            halvings: 0,
            source: self.cluster.partitions[from].partition.id,
            first: index as u64 + 1,
            messages,
        };
        self.apply(1 - from, command);
    }

    /// Returns how many messages of a partition the other one has received.
    pub(super) fn received(&self, from: usize) -> usize {
        usize::try_from(self.cluster.received(from, 1 - from)).expect("small")
    }

    /// Acknowledges the messages that were received, except for the last `back`.
    pub(super) fn ack(&mut self, from: usize, back: usize) {
        let through = self.received(from).saturating_sub(back) as u64;
        let target = self.cluster.partitions[1 - from].partition.id;
        self.apply(from, Command::AckOutbox { target, through });
    }
}

pub(super) fn entity_id(pick: usize) -> &'static str {
    ENTITIES[pick % ENTITIES.len()]
}

pub(super) fn pick_from<T>(items: &[T], pick: usize) -> Option<&T> {
    if items.is_empty() {
        None
    } else {
        items.get(pick % items.len())
    }
}
