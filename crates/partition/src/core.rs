//! State that the tasks of one partition share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use longhaul_dispatch::{
    Claimable, Dispatcher, LeaderTerm, ReadyCounts, Reminder, Tokens, WeakWorkerStreams,
};
use longhaul_engine::{Command, FeatureLevel, Now, Reply, TableFault, Tables};
use longhaul_replication::Leadership;
use longhaul_storage::{PartitionTables, Rows, Store};
use longhaul_types::{HashRange, NodeId, PartitionId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, oneshot, watch};

use crate::backup::OutboxPause;
use crate::calls::Calls;
use crate::clock::{Clock, Randomness, fresh_number};
use crate::code_mismatches::CodeMismatches;
use crate::config::Config;
use crate::errors::ProposeError;
use crate::leader::{EarlierLeases, Leader, Notifications, WaitingLimits};
use crate::memory::Budget;
use crate::outbox::OutboxTransport;
use crate::proposer::Queue;
use crate::rate::Rate;
use crate::retention;
use crate::split::{KnownMap, Splitting};
use crate::task_queues::TaskQueues;
use crate::time::{PartitionTime, Reading};
use crate::time_skipping::TimeSkipping;

/// Sends the reply to the caller of a command.
pub(crate) type Caller = oneshot::Sender<Result<Reply, ProposeError>>;

/// Called with errors of a partition's storage. The node stops then.
pub(crate) type OnFault = Arc<dyn Fn(PartitionId, TableFault) + Send + Sync>;

pub(crate) struct Core {
    pub(crate) tables: PartitionTables,
    /// Number of times that the tables were replaced by those of another replica.
    pub(crate) generation: u64,
    /// `Some` while this replica leads.
    pub(crate) leader: Option<Leader>,
    /// Callers of the batches that are being committed, by batch number.
    pub(crate) calls: BTreeMap<u64, Vec<Option<Caller>>>,
    /// Bytes of log applied since storage was last flushed. At the start this is the size of the log beyond
    /// [`Config::durable_checkpoint_bytes`]. Otherwise a node that often crashes would never purge its log.
    pub(crate) bytes_since_durable: u64,
    /// Bytes of log applied since the last checkpoint was frozen.
    pub(crate) bytes_since_written: u64,
}

impl Core {
    /// Returns about how many bytes stay in memory until the next checkpoint: its changes, and the work that they have caused.
    pub(crate) fn unwritten_bytes(&self) -> u64 {
        let work = self.leader.as_ref().map_or(0, |it| it.unwritten_bytes);
        self.bytes_since_written + self.tables.changed_bytes() + work
    }
}

pub(crate) struct Shared {
    pub(crate) id: PartitionId,
    pub(crate) node: NodeId,
    /// The partitions of the cluster, as far as this node knows them.
    pub(crate) map: KnownMap,
    /// The hashes that the tables own, as of the last applied entry.
    pub(crate) range: RwLock<HashRange>,
    /// The store of the tables. Without one, snapshots and splits are rejected.
    pub(crate) store: Option<Arc<dyn Store>>,
    pub(crate) splitting: Splitting,
    /// Notified when the leader's state was replaced within its term.
    pub(crate) replaced_leader: Notify,
    pub(crate) commands: Rate,
    pub(crate) retention: Mutex<retention::Progress>,
    pub(crate) config: Config,
    /// The level that all nodes support, which is at least the baseline. The leader raises the partition to it with its next entry.
    pub(crate) allowed_level: Arc<Mutex<FeatureLevel>>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) time: Mutex<PartitionTime>,
    /// See [`Config::skips_time`].
    pub(crate) time_skipping: Option<Arc<TimeSkipping>>,
    pub(crate) randomness: Arc<dyn Randomness>,
    pub(crate) tokens: Tokens,
    /// Delivers messages to other partitions.
    pub(crate) outbox_transport: Arc<dyn OutboxTransport>,
    /// Distinguishes the batches of this process from those of other nodes and of earlier processes.
    pub(crate) proposer: u64,
    pub(crate) core: Mutex<Core>,
    pub(crate) queue: Queue,
    /// See [`crate::Memory::waiting`].
    pub(crate) waiting_memory: Budget,
    /// This replica's part of it, in bytes.
    pub(crate) waiting_bytes_max: AtomicUsize,
    /// Wakes the job that reads waiting work.
    pub(crate) reading_wanted: Notify,
    /// Weak, because streams refer to partitions.
    pub(crate) worker_streams: WeakWorkerStreams,
    pub(crate) ready: ReadyCounts,
    /// Wakes further streams for items that stay queued.
    pub(crate) reminder: Reminder,
    /// Counts the answers to early turns that are dropped.
    pub(crate) early_turns_dropped: metrics::Counter,
    /// Statistics of ended leaderships that have not been collected yet.
    pub(crate) uncollected: Mutex<Option<longhaul_dispatch::DispatchStats>>,
    /// Wakes the job that finds the instances that need attention.
    pub(crate) survey_wanted: Notify,
    pub(crate) timers_changed: Notify,
    pub(crate) outbox_changed: Notify,
    pub(crate) task_queues: TaskQueues,
    pub(crate) code_mismatches: Arc<CodeMismatches>,
    /// Wakes the job for task queues.
    pub(crate) task_queues_changed: Notify,
    /// See [`Config::unwritten_bytes_max`].
    pub(crate) unwritten_bytes_max: AtomicU64,
    /// At least [`Config::durable_checkpoint_bytes`].
    pub(crate) durable_checkpoint_bytes: AtomicU64,
    /// The current leader, as far as the tasks of this replica have followed. Closed when they have ended.
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) on_fault: OnFault,
    /// Held while a checkpoint is made.
    pub(crate) checkpointing: tokio::sync::Mutex<()>,
    /// Makes the next checkpoint begin at once.
    pub(crate) checkpoint_wanted: Notify,
    /// Notified when changed records have been written to storage.
    pub(crate) written: Notify,
    /// Pauses the outbox during backups.
    pub(crate) outbox_pause: OutboxPause,
    /// Calls of clients that their gRPC libraries may repeat.
    pub(crate) calls: Calls,
}

impl Shared {
    /// Returns whether a new leader has to ask for the leases of earlier ones.
    pub(crate) fn earlier_leases(&self) -> EarlierLeases {
        let worker_streams = self.worker_streams.upgrade();
        if worker_streams.is_some_and(|it| it.may_hold_leases()) {
            EarlierLeases::Possible
        } else {
            EarlierLeases::None
        }
    }

    /// Creates the state of a leader, and reads the first page of its work. A small partition is so never seen without it. The
    /// partition must be [prepared](crate::preparation).
    pub(crate) fn begin_leadership(
        &self,
        core: &mut Core,
        term: u64,
        earlier: EarlierLeases,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let state = core.tables.partition();
        let worker_streams = self.worker_streams.upgrade();
        let backlogs = worker_streams
            .map(|it| it.backlogs().clone())
            .unwrap_or_default();
        let now = self.now();
        let leader_term = LeaderTerm {
            number: fresh_number(&*self.randomness),
            began_at: now.at,
            inherited_clock: state.clock,
            partition: self.id,
            first_partition: state.map.with_only(0).at(state.range()),
            range: state.range(),
            led: backlogs.lead(state.range()),
            ready: self.ready.clone(),
        };
        let dispatcher =
            Dispatcher::new(leader_term, self.tokens.clone(), self.config.redelivery());
        let leader = Leader::new(
            term,
            dispatcher,
            (&self.waiting_memory, self.waiting_limits()),
            &mut core.tables,
            earlier,
            now,
            notifications,
        )?;
        let leader = core.leader.insert(leader);
        leader.define(self.task_queues.all(), notifications);
        let page = self.config.rebuild_page;
        leader.read_next_page(&mut core.tables, page, self.now(), notifications)?;
        notifications.reading = true;
        leader.end_access(&mut core.tables, || self.now(), notifications)
    }

    pub(crate) fn waiting_limits(&self) -> WaitingLimits {
        WaitingLimits::new(self.waiting_bytes_max.load(Ordering::Relaxed), &self.config)
    }

    /// Uses other rows from now on. Returns the earlier tables, which should be dropped without the lock.
    pub(crate) fn replace_tables(
        &self,
        core: &mut Core,
        rows: Arc<dyn Rows>,
    ) -> Result<PartitionTables, TableFault> {
        let tables = core.tables.reopen(rows)?;
        *self.range.write() = tables.partition().range();
        core.generation += 1;
        core.bytes_since_written = 0;
        Ok(std::mem::replace(&mut core.tables, tables))
    }

    /// Drops the state of a leader. The leases of its workers are kept for the next leader.
    pub(crate) fn end_leadership(&self, mut leader: Leader) {
        let leases = leader.dispatcher.release_all();
        let stats = leader.dispatcher.take_last_stats();
        self.uncollected.lock().get_or_insert_default().merge(stats);
        if let Some(worker_streams) = self.worker_streams.upgrade() {
            worker_streams.leases().add(leases);
        }
    }

    /// Replaces the state of the leader, if this replica leads. This is like a change of leaders, but without a moment in which
    /// leases seem to have ended.
    pub(crate) fn restart_leadership(
        &self,
        core: &mut Core,
        earlier: impl FnOnce(&Self) -> EarlierLeases,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let Some(leader) = core.leader.take() else {
            return Ok(());
        };
        let term = leader.term;
        self.end_leadership(leader);
        self.replaced_leader.notify_one();
        // Only now, because the leases that have just been released count.
        self.begin_leadership(core, term, earlier(self), notifications)
    }

    /// Returns the partition's time, and how far it is ahead of the real time.
    pub(crate) fn now(&self) -> Now {
        let reading = Reading::of(&*self.clock);
        self.time.lock().now(reading)
    }

    /// Wakes the streams and tasks for which there is something to do. Must be called without the partition's lock.
    pub(crate) fn wake(&self, notifications: Notifications) {
        if !notifications.work.is_empty()
            && let Some(worker_streams) = self.worker_streams.upgrade()
        {
            for items in notifications.work.chunk_by(PartialEq::eq) {
                let (hub, kind, class) = &items[0];
                if worker_streams.wake_for(*hub, *kind, class, items.len()) {
                    self.reminder.arm();
                }
            }
        }
        for turn in notifications.turns {
            // The queue rejects this command only if the partition is stopping. Then the next leader ends the turn.
            let _ = self.queue.push(Command::CompleteTurn(Box::new(turn)), None);
        }
        if notifications.timers {
            self.timers_changed.notify_one();
        }
        if notifications.outbox {
            self.outbox_changed.notify_one();
        }
        if notifications.task_queues {
            self.task_queues_changed.notify_one();
        }
        if notifications.reading {
            self.reading_wanted.notify_one();
        }
    }

    /// Wakes `factor` streams for each queued item. Returns whether more may be waiting.
    pub(crate) fn wake_more(&self, factor: usize) -> bool {
        let claimable =
            self.with_leader(|leader, _, _| Ok(Claimable(&leader.dispatcher).classes()));
        let (Some(claimable), Some(worker_streams)) = (claimable, self.worker_streams.upgrade())
        else {
            return false;
        };
        let mut more = false;
        for (hub, kind, class, items) in claimable {
            more |= worker_streams.wake_for(hub, kind, &class, items.saturating_mul(factor));
        }
        more
    }

    /// Runs `act` on the dispatcher, after setting its time. Returns `None` if this replica does not lead.
    pub(crate) fn with_dispatcher<R>(&self, act: impl FnOnce(&mut Dispatcher) -> R) -> Option<R> {
        let now = self.now();
        self.with_leader(|leader, _, _| {
            leader.dispatcher.time_is(now.at);
            Ok(act(&mut leader.dispatcher))
        })
    }

    /// Runs `act` on the leader's state and the tables. Returns `None` if this replica does not lead.
    ///
    /// Errors of the storage are reported, and return `None`, too, because the node is about to stop.
    pub(crate) fn with_leader<R>(
        &self,
        act: impl FnOnce(&mut Leader, &mut PartitionTables, &mut Notifications) -> Result<R, TableFault>,
    ) -> Option<R> {
        let mut notifications = Notifications::default();
        let result = {
            let mut core = self.core.lock();
            let Core { tables, leader, .. } = &mut *core;
            let leader = leader.as_mut()?;
            let result = act(leader, tables, &mut notifications);
            result.and_then(|value| {
                leader
                    .end_access(tables, || self.now(), &mut notifications)
                    .map(|()| value)
            })
        };
        self.wake(notifications);
        match result {
            Ok(value) => Some(value),
            Err(fault) => {
                (self.on_fault)(self.id, fault);
                None
            }
        }
    }
}
