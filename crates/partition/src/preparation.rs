//! Prepares a partition for its leader, which relies on the rules of the baseline level and on the index of waiting work.
//!
//! ```text
//!   elected ─► below the baseline? raise the level ─► no index? write a checkpoint, which begins it ─► serve
//! ```
//!
//! New partitions take these steps, too. An empty replica cannot start at the baseline, because it may replay a log that was written
//! under older rules. A seal allows the raise, which changes no instance.

use std::time::Duration;

use longhaul_engine::command::Batch;
use longhaul_engine::{Command, Now, Tables};
use longhaul_replication::Group;
use longhaul_storage::PartitionTables;
use longhaul_storage::records::encode_batch;
use longhaul_types::{FeatureLevel, Timestamp};

use crate::checkpoint::Checkpoints;
use crate::core::Shared;

/// Pause before a raise is proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Returns whether a leader can serve these tables.
pub(crate) fn is_complete(tables: &PartitionTables) -> bool {
    tables.partition().level >= FeatureLevel::BASELINE && tables.index().is_some()
}

/// Returns when the preparation [is complete](is_complete). The caller must cancel it when the leadership of `term` ends.
pub(crate) async fn run(shared: &Shared, group: &Group, checkpoints: &Checkpoints, term: u64) {
    while shared.tables().partition().level < FeatureLevel::BASELINE {
        // Without a time, because the partition's clock tells the new leader when its predecessors last handed out work.
        let batch = Batch {
            now: Now::from(Timestamp::EPOCH),
            proposer: 0,
            number: 0,
            commands: vec![Command::RaiseFeatureLevel(
                *shared.node.allowed_level.lock(),
            )],
        };
        if let Err(error) = group.propose(term, encode_batch(&batch)).await {
            tracing::debug!(partition = %shared.id, %error, "could not raise the feature level; retrying in 100 ms");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
    checkpoints
        .write_until(|tables| tables.index().is_some())
        .await;
}

#[cfg(test)]
mod tests;
