//! Settings of the partition runtime.

use std::time::Duration;

use longhaul_dispatch::{RedeliveryPolicy, Thresholds, WorkKind};
use longhaul_engine::FeatureLevel;
use longhaul_replication::BlockingThread;
use longhaul_types::limits;

/// Maximum number of instances that one command deletes. It is so small that other commands hardly wait.
pub(crate) const DELETION_BATCH_MAX: usize = 256;

/// Settings of the partition runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Maximum number of entries per partition that are being committed.
    pub entries_in_flight_max: usize,
    /// Maximum number of commands in one entry.
    pub entry_commands_max: usize,
    /// Size of an entry's commands at which no further command is added, in bytes.
    pub entry_bytes_max: usize,
    /// Memory that one entry may need while it is logged, applied and written, in bytes.
    pub entry_memory_max: usize,
    /// Size of the commands that wait for an entry of one partition above which new work is rejected, in bytes.
    pub queue_bytes_max: usize,
    /// Size of [`crate::Memory::commands`].
    pub node_commands_bytes_max: usize,
    /// Size of [`crate::Memory::waiting`].
    pub node_waiting_bytes_max: usize,
    /// Maximum number of ready items that a leader keeps in memory once they are written. It keeps fewer if its part of
    /// [`crate::Memory::waiting`] is too small.
    pub window_items_max: usize,
    /// Number of items with one failed delivery, and with several, that a leader keeps in memory however small its windows are.
    pub given_back_items_min: usize,
    /// Number of unchanged rows for which one checkpoint builds or regroups the index of waiting work.
    pub index_slice_rows: usize,
    /// Maximum number of instances that a leader reads at a time; it reads fewer if they are large.
    pub rebuild_page: usize,
    /// Size of the changes in memory above which they are written before the next entry is applied, in bytes, until
    /// [`crate::Partition::limit_memory`] sets another one.
    pub unwritten_bytes_max: u64,
    /// How often changed records are written to storage; zero writes them after every entry.
    pub checkpoint_interval: Duration,
    /// How long the tombstone of a blob is held after it is due, because a backup can restore a time that needs the blob.
    pub tombstone_delay: Duration,
    /// Thread that writes checkpoints.
    pub checkpoint_thread: BlockingThread,
    /// Thread that runs queries.
    pub search_thread: BlockingThread,
    /// Bytes of log after which storage is flushed, so that the log can be purged.
    pub durable_checkpoint_bytes: u64,
    /// How long a turn may be leased before it is offered again, because its worker may have lost it; zero for no
    /// limit.
    pub turn_lease_max: Duration,
    /// How long a turn may be leased before other streams may take it, too; zero for never. It doubles each time that
    /// another stream does.
    pub slow_turn_after: Duration,
    /// How long a batch of an entity's operations may be leased before it is offered again; zero for no limit.
    pub entity_lease_max: Duration,
    /// Number of completions in a row that report that a worker could not run a batch of an entity's operations, after
    /// which the operations fail.
    pub batch_failures_max: u32,
    /// Percentage of the runs of cron schedules that start a sampled trace. With 0, they start no trace.
    pub start_trace_percent: u32,
    /// Maximum number of events in a history. An orchestration whose history would have more fails.
    pub history_events_max: u64,
    /// Maximum size of a history in bytes. An orchestration whose history would be larger fails.
    pub history_bytes_max: u64,
    /// Maximum number of events or operations that wait for one instance. Those of clients are rejected above it.
    /// Messages between instances are always accepted, because they are committed together with the sender's turn, and
    /// would be lost otherwise.
    pub pending_events_max: usize,
    /// Whether a turn may be handed out before the message that it begins with is committed.
    pub early_turns: bool,
    /// Whether that is done although an earlier command may reach the instance first. Tests set it to get stale responses.
    pub risks_stale_early_turns: bool,
    /// How often in a row a work item may be lost with its stream before it is delayed.
    pub losses_before_delay: u32,
    /// How often in a row a work item may be lost or abandoned before it is parked; zero for no limit.
    pub park_after: u32,
    /// How long a parked work item waits before it is offered again.
    pub park_retry: Duration,
    /// From when on an instance needs attention.
    pub thresholds: Thresholds,
    /// Whether task hubs have clocks of their own: see [`crate::TimeSkipping`]. Only for a single node with temporary data.
    pub skips_time: bool,
    /// The level to which partitions are raised, until [`crate::Partitions::allow_level`] allows a later one. A level below
    /// the baseline counts as the baseline.
    pub level: FeatureLevel,
}

impl Config {
    pub(crate) fn redelivery(&self) -> RedeliveryPolicy {
        RedeliveryPolicy {
            losses_before_delay: self.losses_before_delay,
            park_after: self.park_after,
            park_retry: self.park_retry,
        }
    }

    /// Returns how long an item of this kind may be leased; zero for no limit.
    pub(crate) fn lease_max(&self, kind: WorkKind) -> Duration {
        match kind {
            WorkKind::Orchestration => self.turn_lease_max,
            WorkKind::Activity => Duration::ZERO,
            WorkKind::Entity => self.entity_lease_max,
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        let RedeliveryPolicy {
            losses_before_delay,
            park_after,
            park_retry,
        } = RedeliveryPolicy::default();
        Self {
            entries_in_flight_max: 16,
            entry_commands_max: 512,
            entry_bytes_max: 1 << 20,
            entry_memory_max: 1536 << 20,
            queue_bytes_max: 64 << 20,
            node_commands_bytes_max: 256 << 20,
            node_waiting_bytes_max: 512 << 20,
            window_items_max: 32_768,
            given_back_items_min: 64,
            index_slice_rows: longhaul_storage::INDEX_SLICE_ROWS,
            rebuild_page: 512,
            unwritten_bytes_max: 16 << 20,
            checkpoint_interval: Duration::from_secs(1),
            tombstone_delay: Duration::ZERO,
            checkpoint_thread: BlockingThread::Pool,
            search_thread: BlockingThread::Pool,
            durable_checkpoint_bytes: 8 << 20,
            turn_lease_max: Duration::from_secs(600),
            slow_turn_after: Duration::from_secs(10),
            entity_lease_max: Duration::ZERO,
            batch_failures_max: 3,
            start_trace_percent: 0,
            history_events_max: limits::HISTORY_EVENTS_DEFAULT,
            history_bytes_max: limits::HISTORY_BYTES_DEFAULT,
            pending_events_max: limits::PENDING_EVENTS_DEFAULT,
            early_turns: true,
            risks_stale_early_turns: false,
            losses_before_delay,
            park_after,
            park_retry,
            thresholds: Thresholds::default(),
            skips_time: false,
            level: FeatureLevel::CURRENT,
        }
    }
}
