//! Limits the log that leaders keep for replicas that are away or get a snapshot.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use longhaul_partition::{Partition, Partitions};
use longhaul_replication::Stopped;
use metrics::counter;

use crate::disk::Disk;
use crate::files::Files;
use crate::replicas::group_of;

/// How often the held logs are checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// A log that is larger than its partition takes longer to send than a snapshot. Below this size that does not matter.
const HOLD_BYTES_MIN: u64 = 1 << 30;

/// The log of the node may take this part of the free disk space.
const FREE_PART: u64 = 4;

const GIVEN_UP: &str = "longhaul_log_holds_given_up_total";

/// Purges held entries once they were received, or once they take too much room.
pub(crate) struct HeldLogs {
    pub(crate) partitions: Partitions,
    pub(crate) files: Files,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) log_dir: PathBuf,
    /// The setting `wal.hold_max`, unless it is `auto`.
    pub(crate) bytes_max: Option<u64>,
}

/// Sizes in bytes.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    partition: u64,
    partition_log: u64,
    node_log: u64,
    free: Option<u64>,
}

impl Sizes {
    /// Returns why no entries may be held any more.
    fn excess(self, bytes_max: Option<u64>) -> Option<&'static str> {
        if self
            .free
            .is_some_and(|free| self.node_log > free / FREE_PART)
        {
            return Some("the disk has too little room");
        }
        let bytes_max = bytes_max.unwrap_or(self.partition.max(HOLD_BYTES_MIN));
        (self.partition_log > bytes_max).then_some("they exceed wal.hold_max")
    }
}

impl HeldLogs {
    /// Never returns.
    pub(crate) async fn run(self) {
        let given_up = counter!(GIVEN_UP);
        loop {
            tokio::time::sleep(INTERVAL).await;
            for partition in self.partitions.all_hosted() {
                // A replica that has stopped has no log to limit.
                given_up.increment((self.limit(&partition).await == Ok(true)).into());
            }
        }
    }

    /// Returns whether a hold was given up.
    async fn limit(&self, partition: &Partition) -> Result<bool, Stopped> {
        let (id, group) = (partition.id(), partition.group());
        let Some(node) = group.purge_received().await? else {
            return Ok(false);
        };
        let sizes = Sizes {
            partition: self.files.store.file_bytes(id),
            partition_log: self.files.wal.group(group_of(id)).bytes(),
            node_log: self.files.wal.bytes_in_use(),
            free: self.disk.space(&self.log_dir).map(|it| it.free_bytes),
        };
        let Some(reason) = sizes.excess(self.bytes_max) else {
            return Ok(false);
        };
        tracing::warn!(
            partition = %id,
            %node,
            bytes = sizes.partition_log,
            "purging log entries that a replica still needs, because {reason}; it needs a snapshot"
        );
        group.give_up_hold().await.map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn entries_are_held_up_to_the_size_of_the_partition_and_a_part_of_the_disk() {
        for (partition, partition_log, free, bytes_max, is_held) in [
            (0, 1, 100, None, true),
            (0, 2, 100, None, false),
            (10, 10, 100, None, true),
            (10, 11, 100, None, false),
            (10, 10, 43, None, false),
            (10, 11, 100, Some(20 * GIB), true),
            (10, 1, 100, Some(0), false),
        ] {
            let sizes = Sizes {
                partition: partition * GIB,
                partition_log: partition_log * GIB,
                node_log: (partition_log + 1) * GIB,
                free: Some(free * GIB),
            };
            assert_eq!(sizes.excess(bytes_max).is_none(), is_held, "{sizes:?}");
        }
    }
}
