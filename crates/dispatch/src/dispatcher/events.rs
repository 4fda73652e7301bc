//! Follows the events of which only the partition learns, and counts them in the statistics.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_engine::entity::Failures;
use longhaul_limiter::{Account, QueueName};
use longhaul_types::{HubId, Timestamp};

use super::Dispatcher;
use crate::deadlocks::Finding;
use crate::{DispatchStats, FailureCause, WorkKind};

impl Dispatcher {
    /// Follows the end of a log entry, which may have been applied or not. From now on its early turns are read from the inboxes.
    pub fn entry_ended(&mut self, entry: u64) {
        self.early.end_entry(entry);
    }

    /// Follows a count of the node's memory for waiting work. While it is nearly full, streams that have many items get no more.
    pub fn memory_counted(&mut self, is_nearly_full: bool) {
        self.is_memory_full = is_nearly_full;
    }

    /// Records that an instance has ended, for as long as it has items.
    pub fn instance_ended(&mut self, key: &InstanceKey) {
        self.tracker.set_ended(key, true);
    }

    /// Follows the commit of an entity's batch. `has_more` says whether further operations are ready.
    pub fn batch_committed(&mut self, key: &InstanceKey, has_more: bool) {
        match has_more {
            true => self.batch_limits.grow(key),
            false => self.batch_limits.remove(key),
        }
    }

    /// Removes the entity's batch, which is no longer wanted, and ends its lease.
    pub fn void_batch(&mut self, key: &InstanceKey) {
        self.void_turn(key);
        self.batch_limits.remove(key);
    }

    /// Follows the rejection of a batch, whose operations are handed out singly from now on.
    pub fn batch_rejected(&mut self, key: &InstanceKey, operations: usize) {
        self.batch_limits.isolate(key, operations);
    }

    /// Counts a completion that reports that the worker could not run the entity's batch. Returns how many there were in a row.
    pub fn batch_failed(&mut self, key: &InstanceKey) -> u32 {
        self.tracker.count_failure(key)
    }

    /// Counts and logs the failed operations of a committed batch.
    pub fn operations_failed(&mut self, key: &InstanceKey, failures: &Failures) {
        self.recorder.operations_failed(key, failures);
    }

    /// Follows the result of a search for a deadlock, which any partition of this node may have asked for.
    pub fn search_ended(&mut self, hub: HubId, account: &Account, finding: &Finding) {
        self.flow_control
            .note_search(hub, account, finding, self.now);
    }

    /// Counts a completion that came too late.
    pub fn count_stale(&mut self, hub: HubId, kind: WorkKind) {
        self.recorder.stats.work(hub, kind).stale += 1;
    }

    /// Counts the failure of an activity, and keeps a sample of it.
    pub fn activity_failed(
        &mut self,
        name: Arc<str>,
        worker: Option<Arc<str>>,
        at: Timestamp,
        key: &InstanceKey,
        details: &Bytes,
    ) {
        self.recorder
            .stats
            .activity_failed(name, worker, at, key, details);
    }

    /// Counts an activity that the server has failed because of a limit of its task queue.
    pub fn count_queue_failure(&mut self, hub: HubId, queue: &QueueName, cause: FailureCause) {
        self.recorder.stats.queue(hub, queue).count_failure(cause);
    }

    /// Records by how much a durable timer was late.
    pub fn timer_fired(&mut self, hub: HubId, late_by: Duration) {
        let stats = self.recorder.stats.hubs.entry(hub).or_default();
        stats.timers.record(late_by);
    }

    /// Takes the statistics that have not been collected when the leadership ends.
    pub fn take_last_stats(&mut self) -> DispatchStats {
        std::mem::take(&mut self.recorder.stats)
    }
}
