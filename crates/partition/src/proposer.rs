//! Puts waiting commands into log entries.
//!
//! ```text
//!   queue ──admit──► open entry ──propose──► in flight ──► applied
//!             └─► early turn ─► worker ─► its response joins the open entry
//! ```
//!
//! While all commands of the open entry have begun early turns, the entry is held for their responses. So a result and its turn
//! need one commit.

mod class_limit;
mod inbox_limit;
mod pace;

mod waiting_limit;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use longhaul_engine::command::{Batch, PurgeTarget};
use longhaul_engine::split::key_of;
use longhaul_engine::{Command, InstanceKey, Tables, footprint};
use longhaul_replication::{Group, ProposeError as Failure};
use longhaul_storage::PartitionTables;
use longhaul_storage::records::encode_batch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use self::inbox_limit::InboxLimit;
use self::pace::{Load, Pace};
use crate::checkpoint::Checkpoints;
use crate::command_queue::{Caller, CommandQueue, reject};
use crate::core::{Core, SharedMut};
use crate::entry_limit;
use crate::errors::ProposeError;
use crate::leader::Notifications;

/// The entry to which commands are added.
#[derive(Default)]
struct OpenEntry {
    commands: Vec<Command>,
    /// One for each command.
    callers: Vec<Option<Caller>>,
    bytes: usize,
    /// The memory that those of its commands need whose size does not show it.
    memory: usize,
    /// Whether no further command fits.
    is_full: bool,
    held_until: Option<Instant>,
    /// How often the proposer has let other tasks run since it is due.
    yields: u32,
}

/// An entry that was proposed and has no outcome yet.
struct Proposed {
    commands: Vec<Command>,
    bytes: usize,
    at: Instant,
}

struct Proposer {
    /// Distinguishes the batches of this process from those of other nodes and of earlier processes.
    id: u64,
    shared: SharedMut,
    queue: Arc<CommandQueue>,
    checkpoints: Arc<Checkpoints>,
    group: Group,
    /// Number of the open entry.
    number: u64,
    open: OpenEntry,
    /// By number.
    in_flight: BTreeMap<u64, Proposed>,
    inbox_limit: InboxLimit,
    pace: Pace,
    /// Commands between the queue and the open entry. Kept for its memory.
    taken: Vec<(Command, Option<Caller>)>,
}

/// Proposes commands until the queue is closed and every proposal has an outcome.
pub(crate) async fn run(
    id: u64,
    shared: SharedMut,
    queue: Arc<CommandQueue>,
    checkpoints: Arc<Checkpoints>,
    group: Group,
) {
    let mut proposer = Proposer {
        id,
        shared,
        queue: queue.clone(),
        checkpoints,
        group,
        number: 1,
        open: OpenEntry::default(),
        in_flight: BTreeMap::new(),
        inbox_limit: InboxLimit::default(),
        pace: Pace::new(Instant::now()),
        taken: Vec::new(),
    };
    let mut outcomes = FuturesUnordered::new();
    // One timer for all entries, because moving it to a later time wakes no thread.
    let mut alarm = pin!(sleep_until(Instant::now()));
    loop {
        let now = Instant::now();
        while proposer.admit(now) {}
        let due = proposer.due();
        match due {
            Some(due) if due <= now => {
                if proposer.open.yields < proposer.pace.yields() && proposer.may_grow() {
                    proposer.open.yields += 1;
                    yield_now().await;
                } else {
                    outcomes.extend(proposer.propose(now));
                }
                continue;
            }
            Some(due) if due != alarm.deadline() => alarm.as_mut().reset(due),
            None if outcomes.is_empty() && queue.is_closed() => return,
            Some(_) | None => {}
        }
        // Otherwise a new command changes nothing before an entry has ended.
        let admits = due.is_some() || proposer.open.commands.is_empty();
        tokio::select! {
            biased;
            Some((number, outcome)) = outcomes.next() => proposer.finish(number, outcome),
            () = queue.grown.notified(), if admits => {}
            () = &mut alarm, if due.is_some() => {}
        }
    }
}

/// Rejects a command for a damaged instance or entity, because applying it would stop this replica.
fn check_readable(tables: &mut PartitionTables, command: &Command) -> Result<(), ProposeError> {
    match tables.rows().is_damaged() && meets_damage(tables, command) {
        true => Err(ProposeError::NotApplied(
            "the instance's stored data is damaged; see `longhaul cluster health`",
        )),
        false => Ok(()),
    }
}

fn meets_damage(tables: &mut PartitionTables, command: &Command) -> bool {
    let is_damaged = |tables: &mut PartitionTables, key: &InstanceKey| {
        tables.is_passed_over(key) || tables.instance(key).is_err() || tables.entity(key).is_err()
    };
    match command {
        Command::Once { command, .. } | Command::By { command, .. } => {
            meets_damage(tables, command)
        }
        // An instance with a damaged payload can be purged, unless its payloads are searched for references.
        Command::Purge { targets } => targets.iter().any(|PurgeTarget { key, .. }| {
            match key.id.is_entity() || tables.purge_reads_payloads(key.hub) {
                true => is_damaged(tables, key),
                false => tables.instance_outline(key).is_err(),
            }
        }),
        _ => key_of(command).is_some_and(|key| is_damaged(tables, key)),
    }
}

impl Proposer {
    /// Moves commands from the queue to the open entry, and offers their early turns. Returns true if it has stopped at a command that
    /// might have filled the entry.
    fn admit(&mut self, now: Instant) -> bool {
        if self.open.is_full || self.queue.is_empty() {
            return false;
        }
        let shared = self.shared.clone();
        let (config, mut taken) = (&shared.node.config, std::mem::take(&mut self.taken));
        let (mut rejected, mut notifications) = (Vec::new(), Notifications::default());
        let mut core = shared.lock();
        let commands_max = self.commands_max(&core.tables);
        let room = commands_max.saturating_sub(self.open.commands.len());
        let bytes_max = config.entry_bytes_max - self.open.bytes;
        let may_fill = footprint::depends_on_state;
        self.open.bytes += self.queue.take(room, bytes_max, may_fill, &mut taken);
        let has_stopped = taken.last().is_some_and(|(command, _)| may_fill(command));
        let is_under_way = |number| number == self.number || core.calls.contains_key(&number);
        self.inbox_limit.retain(is_under_way);
        for (mut command, caller) in taken.drain(..) {
            match self.check(&mut core, &mut command) {
                Ok(is_early) => self.add(command, caller, is_early, now),
                Err(error) => rejected.push((caller, error)),
            }
        }
        if let Core {
            tables,
            leader: Some(leader),
            ..
        } = &mut *core
            && let Err(fault) = tables
                .skipping_damage(|it| leader.end_access(it, || shared.now(), &mut notifications))
        {
            shared.report(fault);
        }
        drop(core);
        self.taken = taken;
        if self.open.commands.is_empty() {
            self.queue.release(std::mem::take(&mut self.open.bytes));
            self.open.memory = 0;
        }
        let bytes = self.open.bytes + self.open.memory / footprint::COPIES;
        self.open.is_full =
            self.open.commands.len() >= commands_max || bytes >= config.entry_bytes_max;
        shared.wake(notifications);
        if !self.queue.is_empty() {
            self.queue.grown.notify_one();
        }
        for (caller, error) in rejected {
            reject(caller, error);
        }
        has_stopped
    }

    /// Returns how many commands may go into one entry. The changes of an entry are written to storage as a whole, and a
    /// small command changes the whole record of a large instance. So an entry has fewer commands if instances are large.
    fn commands_max(&self, tables: &PartitionTables) -> usize {
        let (tables, config) = (tables.statistics(), &self.shared.node.config);
        let instance_bytes = tables.cached_bytes / tables.cached_records.max(1);
        let unwritten_max = self.checkpoints.unwritten_bytes_max();
        let unwritten_max = usize::try_from(unwritten_max).unwrap_or(usize::MAX);
        (unwritten_max / instance_bytes.max(1)).clamp(1, config.entry_commands_max)
    }

    /// Checks that a command may be added to the open entry, and offers its early turn. Returns whether it has one.
    fn check(&mut self, core: &mut Core, command: &mut Command) -> Result<bool, ProposeError> {
        let Core { tables, leader, .. } = core;
        let Some(leader) = leader else {
            return Err(self.not_leader());
        };
        if let Some(reason) = tables.partition().seal.rejection(command) {
            return Err(ProposeError::NotApplied(reason));
        }
        check_readable(tables, command)?;
        self.open.memory += entry_limit::admit(&self.shared.node.config, tables, command)?;
        let command = &*command;
        let in_flight = self.in_flight.values().flat_map(|entry| &entry.commands);
        let before = in_flight.chain(&self.open.commands);
        waiting_limit::admit(
            &self.shared.node.waiting_memory,
            leader,
            tables,
            command,
            before.clone(),
        )?;
        class_limit::admit(&self.shared.node.waiting_memory, leader, tables, command)?;
        let config = &self.shared.node.config;
        let is_held = |key: &_| leader.dispatcher.holds_signal(key);
        let max = config.pending_events_max;
        self.inbox_limit
            .admit(tables, self.number, command, max, is_held)?;
        if !config.early_turns || !self.pace.wants_early_turns(self.load()) {
            return Ok(false);
        }
        let before = before.filter(|_| !config.risks_stale_early_turns);
        let offered = leader
            .dispatcher
            .offer_early(tables, (self.number, command), before);
        Ok(offered.unwrap_or_else(|fault| {
            self.shared.report(fault);
            false
        }))
    }

    fn add(&mut self, command: Command, caller: Option<Caller>, is_early: bool, now: Instant) {
        if is_early && self.open.commands.is_empty() {
            self.open.held_until = self.pace.hold(now);
        } else if !is_early && self.open.held_until.take().is_some() {
            self.pace.hold_succeeded();
        }
        self.open.commands.push(command);
        self.open.callers.push(caller);
    }

    fn load(&self) -> Load {
        let in_flight = self.in_flight.values().map(|entry| entry.commands.len());
        Load {
            entries: self.in_flight.len(),
            commands: in_flight.sum::<usize>() + self.open.commands.len(),
        }
    }

    fn may_grow(&self) -> bool {
        !self.open.is_full && !self.queue.is_closed()
    }

    /// Returns when the open entry is to be proposed; `None` if it is empty, or if another entry has to end first.
    fn due(&self) -> Option<Instant> {
        let config = &self.shared.node.config;
        let bytes: usize = self.in_flight.values().map(|entry| entry.bytes).sum();
        let has_room = self.in_flight.len() < config.entries_in_flight_max
            && (self.in_flight.len() == 1 || bytes < 2 * config.entry_bytes_max);
        if self.open.commands.is_empty() || !has_room {
            return None;
        }
        let next = self.pace.next_entry(self.load(), self.group.sync_time())?;
        let held_until = self.open.held_until.filter(|_| self.may_grow());
        Some(held_until.map_or(next, |until| until.max(next)))
    }

    /// Proposes the open entry. Returns its outcome with its number, unless it is rejected at once.
    fn propose(
        &mut self,
        now: Instant,
    ) -> Option<impl Future<Output = (u64, Result<(), Failure>)> + use<>> {
        let (mut entry, number) = (std::mem::take(&mut self.open), self.number);
        self.number += 1;
        if entry.held_until.is_some_and(|until| until <= now) {
            self.pace.hold_timed_out();
        }
        let mut core = self.shared.lock();
        let Some(term) = core.leader.as_ref().map(|leader| leader.term) else {
            drop(core);
            self.queue.release(entry.bytes);
            for caller in entry.callers {
                reject(caller, self.not_leader());
            }
            return None;
        };
        let level = *self.shared.node.allowed_level.lock();
        if core.tables.partition().level < level {
            entry.commands.insert(0, Command::RaiseFeatureLevel(level));
            entry.callers.insert(0, None);
        }
        core.calls.insert(number, entry.callers);
        drop(core);
        let batch = Batch {
            now: self.shared.now(),
            proposer: self.id,
            number,
            commands: entry.commands,
        };
        let proposal = self.group.propose(term, encode_batch(&batch));
        let proposed = Proposed {
            commands: batch.commands,
            bytes: entry.bytes,
            at: now,
        };
        self.pace.proposed(now, proposed.commands.len());
        self.in_flight.insert(number, proposed);
        Some(async move { (number, proposal.await.map(drop)) })
    }

    fn not_leader(&self) -> ProposeError {
        let leader = self.group.leadership().borrow().leader;
        ProposeError::NotLeader { leader }
    }

    /// Replies to the callers of an entry that was not applied. The others got their replies when the entry was applied.
    fn finish(&mut self, number: u64, outcome: Result<(), Failure>) {
        let entry = self.in_flight.remove(&number);
        self.queue.release(entry.as_ref().map_or(0, |it| it.bytes));
        match entry {
            Some(entry) if outcome.is_ok() => self.pace.committed(entry.at.elapsed()),
            Some(_) | None => self.pace.failed(),
        }
        let callers = {
            let mut core = self.shared.lock();
            if let Some(leader) = &mut core.leader {
                leader.dispatcher.entry_ended(number);
            }
            core.calls.remove(&number)
        };
        let error = match outcome {
            Ok(()) => return,
            Err(Failure::NotLeader { leader }) => ProposeError::NotLeader { leader },
            Err(Failure::RetryHere) => {
                ProposeError::NotApplied("the partition cannot accept commands at the moment")
            }
            Err(Failure::Stopped(_)) => ProposeError::NotApplied("the partition has stopped"),
            Err(Failure::Unknown) => {
                ProposeError::Unknown("leadership was lost while the command was being committed")
            }
        };
        for caller in callers.into_iter().flatten() {
            reject(caller, error.clone());
        }
    }
}
