//! The numbers of a partition for the dashboard and metrics.

use std::time::Duration;

use longhaul_dispatch::{Backlog, RecentWork, report};
use longhaul_engine::TableFault;
use longhaul_types::HubId;

use super::handle::Diagnostics;
use crate::leader::Leader;

/// Numbers of a partition for the dashboard and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionStats {
    /// Whether this replica leads.
    pub leads: bool,
    /// Number of instances in memory.
    pub cached_records: u64,
    /// Their approximate size in bytes.
    pub cached_bytes: u64,
    /// Number of work items that wait for a worker.
    pub queued: u64,
    /// Numbers of parked work items, by [`WorkKind`](longhaul_types::WorkKind).
    pub parked: [u64; 3],
    /// Numbers of the work items that are held because of a code mismatch, by [`WorkKind`](longhaul_types::WorkKind).
    pub held: [u64; 3],
    /// Number of alarms and delayed work items.
    pub timers: u64,
    /// Number of parked callers.
    pub waiters: u64,
    /// Number of partitions for which there are messages in the outbox.
    pub outboxes: u64,
    /// Upper bound of the time that the oldest of these messages has waited.
    pub outbox_age: Duration,
}

impl Diagnostics {
    /// Returns numbers for the dashboard and metrics.
    #[must_use]
    pub fn stats(&self) -> PartitionStats {
        self.peek(|tables, leader| {
            let stats = tables.statistics();
            let oldest = leader.and_then(|it| it.outbox.values().min());
            PartitionStats {
                leads: leader.is_some(),
                cached_records: stats.cached_records as u64,
                cached_bytes: stats.cached_bytes as u64,
                queued: leader.map_or(0, |it| report::queued(&it.dispatcher) as u64),
                parked: leader.map_or([0; 3], |it| it.dispatcher.tracker().parked()),
                held: leader.map_or([0; 3], |it| it.dispatcher.holds().counts()),
                timers: leader.map_or(0, Leader::timer_count),
                waiters: leader.map_or(0, |it| it.waiters.len() as u64),
                outboxes: leader.map_or(0, |it| {
                    let only_delivered = it
                        .delivered
                        .keys()
                        .filter(|target| !it.outbox.contains_key(target));
                    (it.outbox.len() + only_delivered.count()) as u64
                }),
                outbox_age: oldest.map_or(Duration::ZERO, |since| self.now().at.since(*since)),
            }
        })
    }

    /// Returns the numbers of queued, delayed and leased items, of one hub or of all; `None` if another replica leads.
    #[must_use]
    pub fn backlog(&self, hub: Option<HubId>) -> Option<Vec<Backlog>> {
        let ahead = self.now().ahead;
        let mut backlog =
            self.read_leader(|leader, _| Ok(report::backlog(&leader.dispatcher, hub)))?;
        for (since, _) in backlog.iter_mut().filter_map(|row| row.oldest.as_mut()) {
            *since = *since - ahead;
        }
        Some(backlog)
    }

    /// Returns the work that workers have finished in the last seconds, of one hub or of all. It is empty if another replica leads.
    #[must_use]
    pub fn recent_work(&self, hub: Option<HubId>) -> Vec<RecentWork> {
        let now = self.now().at;
        self.read_leader(|leader, _| Ok(leader.dispatcher.recorder().recent_work(hub, now)))
            .unwrap_or_default()
    }

    /// Returns a number that changes whenever an instance of the hub, or of any hub, is created or changes its status;
    /// `None` if another replica leads.
    #[must_use]
    pub fn changes(&self, hub: Option<HubId>) -> Option<u64> {
        self.read_leader(|leader, _| Ok(leader.dispatcher.recorder().changes(hub)))
    }

    /// Returns the number of instances that have not ended, by task hub and name; `None` if another replica leads. Reads
    /// records only at its first call, and only those with unwritten changes.
    #[must_use]
    pub fn running(&self) -> Option<Vec<crate::Running>> {
        self.read_leader(|_, tables| {
            tables.count_running_by_index()?;
            Ok(tables.running())
        })
    }

    /// Returns a digest of the applied state, to compare processes and replicas. Reads all rows, under the lock.
    ///
    /// # Errors
    /// [`TableFault`] if rows cannot be read.
    pub fn state_digest(&self) -> Result<u128, TableFault> {
        self.tables().state_digest()
    }
}
