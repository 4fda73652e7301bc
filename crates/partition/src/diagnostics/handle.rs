//! The access that diagnostics have to a replica. The fields are private to this file, so its methods are all that they can do.

use std::sync::Arc;

use longhaul_dispatch::{DispatchStats, Dispatcher};
use longhaul_engine::{Now, TableFault};
use longhaul_replication::Group;
use longhaul_storage::PartitionTables;
use longhaul_types::{HubId, Timestamp};
use parking_lot::MappedMutexGuard;
use tokio::sync::Notify;

use crate::attention::LeaderView;
use crate::attention::scanner::Scanner;
use crate::core::Shared;
use crate::errors::ReadError;
use crate::leader::Leader;
use crate::limiters::LimiterStats;
use crate::node_context::NodeContext;

/// Reads the state of a replica. It cannot propose commands or change leases. Cheap to clone.
#[derive(Clone)]
pub struct Diagnostics {
    shared: Arc<Shared>,
    /// Only for read barriers, and to name the leader.
    group: Group,
    scan_wanted: Arc<Notify>,
}

impl Diagnostics {
    pub(crate) fn new(shared: Arc<Shared>, group: Group) -> Self {
        Self {
            shared,
            group,
            scan_wanted: Arc::default(),
        }
    }

    pub(crate) fn node(&self) -> &NodeContext {
        &self.shared.node
    }

    /// Returns the partition's time.
    pub(crate) fn now(&self) -> Now {
        self.shared.now()
    }

    /// Returns the inputs of the scans for instances that need attention.
    pub(super) fn scanner(&self) -> Scanner<'_, impl Fn() -> Now> {
        let node = self.node();
        Scanner {
            thresholds: node.config.thresholds,
            worker_streams: &node.worker_streams,
            code_mismatches: &node.code_mismatches,
            now: || self.now(),
        }
    }

    /// Returns the signal that wakes the job that finds the instances that need attention.
    pub(super) fn scan_wanted(&self) -> &Notify {
        &self.scan_wanted
    }

    /// Returns whether a purge in a task hub has to read the payloads of its instances.
    pub(crate) fn purge_reads_payloads(&self, hub: HubId) -> bool {
        self.shared.tables().purge_reads_payloads(hub)
    }

    /// Waits until this replica has applied everything that was acknowledged before the call.
    ///
    /// # Errors
    /// [`ReadError`], also if it does not lead.
    pub(crate) async fn barrier(&self) -> Result<(), ReadError> {
        use longhaul_replication::ReadError as Failure;
        self.group
            .read_barrier()
            .await
            .map_err(|error| match error {
                Failure::NotLeader { leader } => ReadError::NotLeader { leader },
                Failure::RetryHere => ReadError::Unavailable("leadership could not be confirmed"),
                Failure::Stopped(_) => ReadError::Unavailable("the partition has stopped"),
            })
    }

    pub(crate) fn not_leading(&self) -> ReadError {
        let leader = self.group.leadership().borrow().leader;
        ReadError::NotLeader { leader }
    }

    /// Returns the statistics since the last call; `None` if this replica has not led since then.
    #[must_use]
    pub fn take_stats(&self) -> Option<DispatchStats> {
        self.shared.take_stats()
    }

    /// Takes the partition's lock, and returns the tables. They are mutable because a read may load a record.
    pub(super) fn tables(&self) -> MappedMutexGuard<'_, PartitionTables> {
        self.shared.tables()
    }

    /// Calls `read` with the tables and, if this replica leads, the leader's state. Loads no record and wakes nothing.
    pub(super) fn peek<R>(&self, read: impl FnOnce(&PartitionTables, Option<&Leader>) -> R) -> R {
        let core = self.shared.read();
        read(core.tables(), core.leader())
    }

    /// Calls `read` with the leader's state and the tables. Returns `None` if this replica does not lead, or if its storage fails.
    pub(super) fn read_leader<R>(
        &self,
        read: impl FnOnce(&Leader, &mut PartitionTables) -> Result<R, TableFault>,
    ) -> Option<R> {
        let found = self
            .shared
            .with_leader(|leader, tables, _| match read(leader, tables) {
                // A read that has changed nothing need not stop the replica.
                Err(fault) if longhaul_storage::says_damaged(&fault.reason) => Ok(None),
                found => found.map(Some),
            });
        found.flatten()
    }

    /// Calls `read` with the dispatcher and the numbers of the limiters of one hub or of all, as of `now`.
    pub(super) fn read_task_queues<R>(
        &self,
        hub: Option<HubId>,
        now: Timestamp,
        read: impl FnOnce(&Dispatcher, Vec<LimiterStats>) -> R,
    ) -> Option<R> {
        self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.time_is(now);
            Ok(read(&leader.dispatcher, leader.limiters.stats(hub)))
        })
    }

    /// Does the same as [`Self::read_leader`], but lets `scan` change the symptoms and the attention scans.
    pub(super) fn with_attention<R>(
        &self,
        scan: impl FnOnce(&mut LeaderView<'_>, &mut PartitionTables) -> Result<R, TableFault>,
    ) -> Option<R> {
        self.shared
            .find_work(|leader, tables, _| scan(&mut leader.attention_view(), tables))
    }
}
