//! Lets every replica keep the entries that are not in the bucket, because any of them may lead next. Gives them up when they
//! take too much room: the bucket never stops the cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_partition::{Partition, Partitions};

use super::{Shared, report};
use crate::data_dir::DataDir;
use crate::disk::Disk;
use crate::files::Files;
use crate::node::Node;
use crate::replicas::group_of;

/// How often the marks and sizes are read.
const INTERVAL: Duration = Duration::from_secs(1);

/// The held log may take this part of the free disk space.
const FREE_PART: u64 = 4;

pub(super) struct HeldLog {
    shared: Arc<Shared>,
    partitions: Partitions,
    files: Files,
    disk: Arc<dyn Disk>,
    log_dir: PathBuf,
}

impl HeldLog {
    pub(super) fn new(shared: &Arc<Shared>, node: &Node, data: &DataDir) -> Self {
        Self {
            shared: shared.clone(),
            partitions: node.partitions.clone(),
            files: node.files.clone(),
            disk: node.machine.disk.clone(),
            log_dir: data.wal_dir(),
        }
    }

    /// Never returns. The job for held logs purges what this one lets go.
    pub(super) async fn run(self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let hosted = self.partitions.all_hosted();
            let mut held = Vec::from_iter(hosted.iter().map(|it| (self.hold(it), it)));
            let free = self.disk.space(&self.log_dir).map(|it| it.free_bytes);
            let bytes_max = self.shared.settings.log_max.0;
            let bytes_max = free.map_or(bytes_max, |free| bytes_max.min(free / FREE_PART));
            let mut bytes: u64 = held.iter().map(|it| it.0).sum();
            held.sort_by_key(|it| it.0);
            while let Some((largest, partition)) = held.pop().filter(|_| bytes > bytes_max) {
                let group = partition.group();
                group.keep_for_backup(group.purgeable().unwrap_or(0));
                bytes -= largest;
            }
            self.shared.held_bytes.store(bytes, Ordering::Relaxed);
            self.shared
                .held_bytes_max
                .store(bytes_max, Ordering::Relaxed);
            report::show_held_log(bytes, bytes_max);
        }
    }

    /// Lets a replica keep its entries after the noted progress. Returns about the size of those that it would purge otherwise.
    fn hold(&self, partition: &Partition) -> u64 {
        let (group, mark) = (partition.group(), partition.backup_state().upload);
        let mark = mark.filter(|it| it.destination == self.shared.destination);
        let uploaded = mark.map_or(0, |it| it.index);
        let kept_after = group.kept_after().max(uploaded);
        group.keep_for_backup(kept_after);
        let log = self.files.wal.group(group_of(partition.id()));
        let (Some(first), Some((_, last))) = (log.first_index(), log.last()) else {
            return 0;
        };
        let purgeable = group.purgeable().unwrap_or(0);
        let held = purgeable.saturating_sub(kept_after.max(first));
        log.bytes() / (last.saturating_sub(first) + 1) * held
    }
}
