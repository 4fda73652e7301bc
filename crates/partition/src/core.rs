//! The state of a replica: its tables, its time, and the state of its leader. Background jobs keep theirs in their own modules.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use longhaul_dispatch::{
    Claimable, DispatchStats, Dispatcher, LeaderTerm, OverdueClass, ReadyCounts, report,
};
use longhaul_engine::seal::Seal;
use longhaul_engine::{Now, TableFault, Tables};
use longhaul_storage::{PartitionTables, Rows};
use longhaul_types::{HashRange, HubId, PartitionId, PartitionMap, Timestamp};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard, RwLock};

use crate::clock::fresh_number;
use crate::command_queue::Caller;
use crate::leader::{EarlierLeases, Leader, Notifications, WaitingLimits};
use crate::node_context::NodeContext;
use crate::rate::Rate;
use crate::time::{PartitionTime, Reading};
use crate::waiters::Waiters;
use crate::wakers::Wakers;

pub(crate) struct Core {
    pub(crate) tables: PartitionTables,
    /// Number of times that the tables were replaced by those of another replica.
    pub(crate) generation: u64,
    /// `Some` while this replica leads.
    pub(crate) leader: Option<Leader>,
    /// Callers of the batches that are being committed, by batch number.
    pub(crate) calls: BTreeMap<u64, Vec<Option<Caller>>>,
    /// Bytes of log applied since storage was last flushed. At the start this is the size of the log beyond
    /// [`crate::Config::durable_checkpoint_bytes`]. Otherwise a node that often crashes would never purge its log.
    pub(crate) bytes_since_durable: u64,
    /// Bytes of log applied since the last checkpoint was frozen.
    pub(crate) bytes_since_written: u64,
    /// Set while an entry is applied. If that fails, the tables have a part of its changes, and must never be written.
    pub(crate) is_torn: bool,
    /// The fault with which a checkpoint has failed. Its changes are not in the rows, so no later one may be written.
    pub(crate) failed_write: Option<TableFault>,
}

impl Core {
    /// Returns about how many bytes stay in memory until the next checkpoint: its changes, and the work that they have caused.
    pub(crate) fn unwritten_bytes(&self) -> u64 {
        let work = self.leader.as_ref().map_or(0, |it| it.unwritten_bytes);
        self.bytes_since_written + self.tables.changed_bytes() + work
    }
}

/// The state that the tasks of one replica share. Only a [`SharedMut`] can lock its whole [`Core`].
pub(crate) struct Shared {
    pub(crate) id: PartitionId,
    pub(crate) node: Arc<NodeContext>,
    core: Mutex<Core>,
    /// The hashes that the tables own, as of the last applied entry.
    pub(crate) range: RwLock<HashRange>,
    pub(crate) ready: ReadyCounts,
    /// Counts the applied commands.
    pub(crate) command_rate: Rate,
    time: Mutex<PartitionTime>,
    /// This replica's part of [`crate::Memory::waiting`], in bytes.
    waiting_bytes_max: AtomicUsize,
    /// Statistics of ended leaderships that have not been collected yet.
    uncollected: Mutex<Option<DispatchStats>>,
    wakers: Wakers,
}

/// [`Shared`], with the right to lock and change the whole [`Core`]. It is for the code that proposes and applies entries, writes
/// checkpoints, splits the tables, and begins and ends leaderships. It cannot be obtained from a [`Shared`].
#[derive(Clone)]
pub(crate) struct SharedMut(Arc<Shared>);

impl SharedMut {
    /// Creates the state of a replica whose log has `log_bytes` bytes.
    pub(crate) fn new(
        id: PartitionId,
        node: Arc<NodeContext>,
        tables: PartitionTables,
        log_bytes: u64,
        wakers: Wakers,
    ) -> Self {
        Self(Arc::new(Shared::new(id, node, tables, log_bytes, wakers)))
    }

    /// Takes the partition's lock. A caller that offers work must call [`Leader::end_access`] before it releases the lock, and
    /// [`Shared::wake`] afterward.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Core> {
        self.0.core.lock()
    }

    /// Returns the same state without the right to lock the whole [`Core`].
    pub(crate) fn restricted(&self) -> &Arc<Shared> {
        &self.0
    }
}

impl Deref for SharedMut {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

/// Holds the partition's lock for reading. Releasing it wakes nothing.
pub(crate) struct ReadGuard<'a>(MutexGuard<'a, Core>);

impl ReadGuard<'_> {
    pub(crate) fn tables(&self) -> &PartitionTables {
        &self.0.tables
    }

    /// Returns the leader's state if this replica leads.
    pub(crate) fn leader(&self) -> Option<&Leader> {
        self.0.leader.as_ref()
    }

    /// Returns both. The tables are mutable because a read may load a record.
    pub(crate) fn parts(&mut self) -> (&mut PartitionTables, Option<&Leader>) {
        let Core { tables, leader, .. } = &mut *self.0;
        (tables, leader.as_ref())
    }
}

impl Shared {
    fn new(
        id: PartitionId,
        node: Arc<NodeContext>,
        mut tables: PartitionTables,
        log_bytes: u64,
        wakers: Wakers,
    ) -> Self {
        let (config, clock) = (&node.config, &node.clock);
        tables.limit_index_upkeep(config.index_slice_rows);
        let waiting_bytes_max =
            config.node_waiting_bytes_max / tables.partition().map.all().count();
        let stored = tables.partition().clock;
        clock.recall(stored);
        Self {
            id,
            range: RwLock::new(tables.partition().range()),
            ready: ReadyCounts::default(),
            command_rate: Rate::default(),
            time: Mutex::new(PartitionTime::new(stored, clock.elapsed())),
            core: Mutex::new(Core {
                tables,
                generation: 0,
                leader: None,
                calls: BTreeMap::new(),
                bytes_since_durable: log_bytes.saturating_sub(config.durable_checkpoint_bytes),
                bytes_since_written: 0,
                is_torn: false,
                failed_write: None,
            }),
            waiting_bytes_max: waiting_bytes_max.into(),
            uncollected: Mutex::default(),
            wakers,
            node,
        }
    }

    /// Takes the partition's lock, and returns only the tables.
    pub(crate) fn tables(&self) -> MappedMutexGuard<'_, PartitionTables> {
        MutexGuard::map(self.core.lock(), |core| &mut core.tables)
    }

    /// Takes the partition's lock, to read the tables and the leader's state together.
    pub(crate) fn read(&self) -> ReadGuard<'_> {
        ReadGuard(self.core.lock())
    }

    /// Runs `act` on the tables and, if this replica leads, on its term and its waiting callers. Wakes nothing.
    pub(crate) fn with_waiters<R>(
        &self,
        act: impl FnOnce(&mut PartitionTables, Option<(u64, &mut Waiters)>) -> R,
    ) -> R {
        let Core { tables, leader, .. } = &mut *self.core.lock();
        act(tables, leader.as_mut().map(|it| (it.term, &mut it.waiters)))
    }

    /// Does the same as [`SharedMut::lock`].
    #[cfg(test)]
    pub(crate) fn lock(&self) -> MutexGuard<'_, Core> {
        self.core.lock()
    }

    /// Reports an error of the storage. The node then stops this replica, or the whole process.
    pub(crate) fn report(&self, fault: TableFault) {
        (self.node.on_fault)(self.id, fault.to_string());
    }

    /// Returns whether this replica still has to apply the last split of `map`.
    pub(crate) fn is_before(&self, map: &PartitionMap) -> bool {
        map.range(self.id)
            .is_some_and(|after| self.range.read().bits() < after.bits())
    }

    /// Returns whether a new leader has to ask for the leases of earlier ones.
    pub(crate) fn earlier_leases(&self) -> EarlierLeases {
        let worker_streams = self.node.worker_streams.upgrade();
        if worker_streams.is_some_and(|it| it.may_hold_leases()) {
            EarlierLeases::Possible
        } else {
            EarlierLeases::None
        }
    }

    /// Creates the state of a leader, and reads the first page of its work, except for damaged records. A small partition is so never
    /// seen without it. The partition must be [prepared](crate::preparation).
    pub(crate) fn begin_leadership(
        &self,
        core: &mut Core,
        term: u64,
        earlier: EarlierLeases,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        let state = core.tables.partition();
        let worker_streams = self.node.worker_streams.upgrade();
        let backlogs = worker_streams
            .map(|it| it.backlogs().clone())
            .unwrap_or_default();
        let now = self.now();
        let leader_term = LeaderTerm {
            number: fresh_number(&*self.node.randomness),
            began_at: now.at,
            inherited_clock: state.clock,
            partition: self.id,
            first_partition: state.map.with_only(0).at(state.range()),
            range: state.range(),
            led: backlogs.lead(state.range()),
            ready: self.ready.clone(),
        };
        let dispatcher = Dispatcher::new(
            leader_term,
            self.node.tokens.clone(),
            self.node.config.redelivery(),
        );
        let leader = Leader::new(
            term,
            dispatcher,
            (&self.node.waiting_memory, self.waiting_limits()),
            &mut core.tables,
            earlier,
            now,
            notifications,
        )?;
        let leader = core.leader.insert(leader);
        leader.define(self.node.task_queues.all(), notifications);
        let page = self.node.config.rebuild_page;
        core.tables.skipping_damage(|tables| {
            leader.read_next_page(tables, page, self.now(), notifications)?;
            notifications.reading = true;
            leader.end_access(tables, || self.now(), notifications)
        })
    }

    pub(crate) fn limit_waiting_work(&self, bytes_max: usize) {
        self.waiting_bytes_max.store(bytes_max, Ordering::Relaxed);
    }

    pub(crate) fn waiting_limits(&self) -> WaitingLimits {
        WaitingLimits::new(
            self.waiting_bytes_max.load(Ordering::Relaxed),
            &self.node.config,
        )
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
        leader.dispatcher.release_all(|leases| {
            if let Some(worker_streams) = self.node.worker_streams.upgrade() {
                worker_streams.leases().add(leases);
            }
        });
        let stats = leader.dispatcher.take_last_stats();
        self.uncollected.lock().get_or_insert_default().merge(stats);
    }

    /// Returns the statistics since the last call; `None` if this replica has not led since then.
    pub(crate) fn take_stats(&self) -> Option<DispatchStats> {
        let mut stats = self.uncollected.lock().take();
        let current =
            self.with_leader(|leader, _, _| Ok(report::take_stats(&mut leader.dispatcher)));
        if let Some(current) = current {
            stats.get_or_insert_default().merge(current);
        }
        stats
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
        self.wakers.leader_replaced();
        // Only now, because the leases that have just been released count.
        self.begin_leadership(core, term, earlier(self), notifications)
    }

    /// Returns the partition's time, and how far it is ahead of the real time.
    pub(crate) fn now(&self) -> Now {
        let reading = Reading::of(&*self.node.clock);
        self.time.lock().now(reading)
    }

    /// Returns the time at which a worker's decisions take effect. The skipped time counts as being ahead, so that the engine
    /// converts the due times of scheduled signals back to the real time.
    pub(crate) fn now_in_hub(&self, hub: HubId) -> Now {
        let (now, skipped) = (self.now(), self.node.skipped(hub));
        match skipped.is_zero() {
            true => now,
            false => Now {
                at: now.at + skipped,
                ahead: now.ahead + skipped,
            },
        }
    }

    /// Records the partition's time, from which this replica continues if it becomes the leader.
    pub(crate) fn follow_time(&self, at: Timestamp) {
        let elapsed = self.node.clock.elapsed();
        self.time.lock().follow(at, elapsed);
    }

    /// Wakes the streams and tasks for which there is something to do. Must be called without the partition's lock.
    pub(crate) fn wake(&self, notifications: Notifications) {
        self.wakers.wake(notifications);
    }

    /// Replaces the leader's state with one that leases nothing, if `is_superseded` says so. Returns whether it did.
    pub(crate) fn yield_if(&self, is_superseded: impl FnOnce(&Leader) -> bool) -> bool {
        let mut notifications = Notifications::default();
        let outcome = {
            let mut core = self.core.lock();
            if !core.leader.as_ref().is_some_and(is_superseded) {
                return false;
            }
            self.restart_leadership(&mut core, |_| EarlierLeases::Yielded, &mut notifications)
        };
        self.wake(notifications);
        if let Err(fault) = outcome {
            self.report(fault);
        }
        true
    }

    /// Returns [`report::overdue_classes`], or none while this replica hands out no work.
    pub(crate) fn overdue_classes(&self) -> Vec<OverdueClass> {
        let now = self.now().at;
        let overdue = self.with_leader(|leader, tables, _| {
            let is_held = tables.partition().seal != Seal::Open || leader.is_superseded();
            Ok((!is_held).then(|| report::overdue_classes(&leader.dispatcher, now)))
        });
        overdue.flatten().unwrap_or_default()
    }

    /// Wakes `factor` streams for each queued item. Returns whether more may be waiting.
    pub(crate) fn wake_more(&self, factor: usize) -> bool {
        let claimable =
            self.with_leader(|leader, _, _| Ok(Claimable(&leader.dispatcher).classes()));
        let (Some(claimable), Some(worker_streams)) =
            (claimable, self.node.worker_streams.upgrade())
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

    /// Does the same as [`Shared::with_leader`], but [skips damaged records](PartitionTables::skipping_damage), so that they do not
    /// keep the leader from the other work. The next leader finds theirs again.
    pub(crate) fn find_work<R>(
        &self,
        act: impl FnOnce(&mut Leader, &mut PartitionTables, &mut Notifications) -> Result<R, TableFault>,
    ) -> Option<R> {
        self.with_leader(|leader, tables, notifications| {
            tables.skipping_damage(|tables| act(leader, tables, notifications))
        })
    }

    /// Runs `act` on the leader's state and the tables. Returns `None` if this replica does not lead.
    ///
    /// Errors of the storage are reported, and return `None`, too, because the replica is about to stop.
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
                tables
                    .skipping_damage(|it| leader.end_access(it, || self.now(), &mut notifications))
                    .map(|()| value)
            })
        };
        self.wake(notifications);
        match result {
            Ok(value) => Some(value),
            Err(fault) => {
                self.report(fault);
                None
            }
        }
    }
}
