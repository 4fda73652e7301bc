//! Counts the work that a partition's workers complete, and logs the failures of entities.

use foldhash::HashMap;
use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::history::failure::innermost;
use longhaul_engine::{Instance, InstanceKey};
use longhaul_types::{HubId, PartitionId, Timestamp};

use super::recent_work::WorkerTimes;
use crate::lease::Lease;
use crate::{DispatchStats, RecentWork, WorkKind};

/// The statistics of a leader.
#[derive(Debug)]
pub struct Recorder {
    partition: PartitionId,
    /// Counters and latencies since they were last collected.
    pub(crate) stats: DispatchStats,
    worker_times: WorkerTimes,
    /// Number of times that an instance was created or changed its status, by hub.
    changes: HashMap<HubId, u64>,
}

impl Recorder {
    pub(crate) fn new(partition: PartitionId) -> Self {
        Self {
            partition,
            stats: DispatchStats::default(),
            worker_times: WorkerTimes::default(),
            changes: HashMap::default(),
        }
    }

    /// Counts an item that a worker has had from `since` until `now`.
    pub(crate) fn count_completion(&mut self, lease: &Lease, since: Timestamp, now: Timestamp) {
        let (hub, kind, name) = lease.work();
        self.stats
            .work(hub, kind)
            .turnaround
            .record(now.since(since));
        let version = lease.class.version.as_ref();
        self.worker_times.record(lease.work(), version, since, now);
        if kind == WorkKind::Activity {
            self.stats.activity_ended(hub, name);
        }
    }

    /// Returns the work that workers have finished in the last seconds, of one hub or of all.
    pub fn recent_work(&self, hub: Option<HubId>, now: Timestamp) -> Vec<RecentWork> {
        self.worker_times.means(hub, now)
    }

    pub(crate) fn status_changed(&mut self, key: &InstanceKey, instance: &Instance) {
        self.stats.status_changed(key, instance);
        *self.changes.entry(key.hub).or_default() += 1;
    }

    /// Returns a number that changes whenever an instance of the hub, or of any hub, is created or changes its status.
    pub fn changes(&self, hub: Option<HubId>) -> u64 {
        match hub {
            Some(hub) => self.changes.get(&hub).copied().unwrap_or(0),
            None => self.changes.values().sum(),
        }
    }

    /// Follows the commit of a batch with failures. Every drop is logged. Failed operations are logged once for each name between
    /// two collections of the statistics, because programs use them to reject requests.
    pub(crate) fn operations_failed(&mut self, key: &InstanceKey, failures: &Failures) {
        let is_first = self.stats.operations_failed(key, failures);
        if let Some(failed) = failures.failed.as_ref().filter(|_| is_first) {
            tracing::info!(
                partition = %self.partition,
                hub = key.hub.0,
                entity = %key.id,
                operation = &*failed.operation,
                error_type = error_type(failed),
                "an operation of an entity has failed, and is not tried again; `longhaul entity why` shows the error",
            );
        }
        if let Some(dropped) = &failures.dropped {
            tracing::warn!(
                partition = %self.partition,
                hub = key.hub.0,
                entity = %key.id,
                operation = &*dropped.operation,
                signals = dropped.count,
                error_type = error_type(dropped),
                "a signal was dropped, and has no effect; `longhaul entity why` shows the error; if a size is the reason, \
                 raise the limit with `longhaul hub set --payload-limit`, and send the signal again",
            );
        }
    }
}

/// Returns the type of the last failure. Its message is never logged: it may quote payloads, which readers of the log and of
/// the debug bundle must not see.
fn error_type(failures: &FailureCount) -> &str {
    innermost(&failures.details).unwrap_or_default().0
}
