//! The settings and services that all partitions of a node share.

use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{Tokens, WeakWorkerStreams};
use longhaul_engine::FeatureLevel;
use longhaul_types::{HubId, NodeId, PartitionId, Timestamp};
use parking_lot::Mutex;

use crate::clock::{Clock, Randomness};
use crate::config::Config;
use crate::hold_policy::CodeMismatches;
use crate::hub_clocks::TimeSkipping;
use crate::known_map::KnownMap;
use crate::known_queues::TaskQueues;
use crate::memory::Budget;

/// Everything that a replica uses of its node.
pub(crate) struct NodeContext {
    pub(crate) id: NodeId,
    pub(crate) map: KnownMap,
    pub(crate) config: Config,
    /// The level that all nodes support, which is at least the baseline. A leader raises its partition to it with its next entry.
    pub(crate) allowed_level: Mutex<FeatureLevel>,
    pub(crate) clock: Arc<dyn Clock>,
    /// See [`Config::skips_time`].
    pub(crate) time_skipping: Option<Arc<TimeSkipping>>,
    pub(crate) randomness: Arc<dyn Randomness>,
    pub(crate) tokens: Tokens,
    /// See [`crate::Memory::waiting`].
    pub(crate) waiting_memory: Budget,
    /// Held by the turn that [must be alone](crate::entry_limit::must_be_alone), until it is committed.
    pub(crate) large_turn: tokio::sync::Mutex<()>,
    /// Weak, because streams refer to partitions.
    pub(crate) worker_streams: WeakWorkerStreams,
    pub(crate) task_queues: TaskQueues,
    pub(crate) code_mismatches: CodeMismatches,
    /// Called when a partition has failed. The node stops then.
    pub(crate) on_fault: Arc<dyn Fn(PartitionId, String) + Send + Sync>,
}

impl NodeContext {
    /// Returns how far a task hub's clock is ahead of the real time.
    pub(crate) fn skipped(&self, hub: HubId) -> Duration {
        let skipping = self.time_skipping.as_ref();
        skipping.map_or(Duration::ZERO, |it| it.offset(hub))
    }

    /// Returns a task hub's time if it is ahead of the real time. Must be called under the partition's lock, because a turn
    /// could otherwise get a timer together with a time from before the jump that fired it.
    pub(crate) fn hub_time(&self, hub: HubId) -> Option<Timestamp> {
        let skipped = self.skipped(hub);
        (!skipped.is_zero()).then(|| self.clock.now() + skipped)
    }
}
