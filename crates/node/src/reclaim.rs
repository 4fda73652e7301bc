//! Removes purged data from the disk: soon if it is much, to make room, and in any case within `storage.erase_within`.
//!
//! A purge only writes markers. RocksDB drops the rows when it next rewrites their files, which may be never on a quiet node,
//! and the log reuses its files without clearing them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join_all};
use longhaul_partition::{Clock, Partition, Partitions};
use longhaul_replication::Position;
use longhaul_types::{PartitionId, Timestamp};
use metrics::gauge;
use tokio::time::{sleep, timeout};

use crate::files::Files;

/// How often the removed bytes of the partitions are compared with their files.
const ROOM_INTERVAL: Duration = Duration::from_secs(10);

/// Less than this is not worth a compaction.
const REMOVED_BYTES_MIN: u64 = 1 << 20;

/// The longest time that other replicas get to catch up before the log is purged for an erasure.
const CATCH_UP_MAX: Duration = Duration::from_secs(600);

/// How often an erasure checks whether it is due, and whether a step has ended.
const POLL: Duration = Duration::from_secs(1);

/// The key under which the store has the time at which the last complete erasure began, in seconds since 1970.
const ERASED_FACT: &[u8] = b"erased";

const ERASED: &str = "longhaul_last_erasure_timestamp_seconds";

/// Removes purged data from the files of a node.
#[derive(Clone)]
pub(crate) struct Reclaimer {
    pub(crate) partitions: Partitions,
    pub(crate) files: Files,
}

/// The values of [`Partition::removed_bytes`] at the last compaction and at the last check.
#[derive(Clone, Copy, Default)]
struct Removed {
    compacted: u64,
    checked: u64,
}

impl Removed {
    /// Returns whether a compaction frees a good part of the files. It waits until a purge is over. Under a steady retention
    /// it is rare, because the writes make RocksDB compact by itself.
    fn is_worth_compacting(self, now: u64, file_bytes: u64) -> bool {
        let (all, recent) = (now - self.compacted, now - self.checked);
        all >= REMOVED_BYTES_MIN.max(file_bytes / 4) && recent <= all / 1_000
    }
}

impl Reclaimer {
    /// Compacts partitions from which much was purged, or whose files hold much garbage or are too small. Never returns.
    pub(crate) async fn make_room(self) {
        let mut known: BTreeMap<PartitionId, Removed> = BTreeMap::new();
        loop {
            sleep(ROOM_INTERVAL).await;
            for partition in self.partitions.all_hosted() {
                let now = partition.removed_bytes();
                let removed = known.entry(partition.id()).or_default();
                if now < removed.checked {
                    // The replica has got new rows.
                    *removed = Removed::default();
                }
                let (store, id) = (&self.files.store, partition.id());
                let is_due = removed.is_worth_compacting(now, store.file_bytes(id))
                    || store.needs_compaction(id);
                if is_due && self.compact(&partition).await {
                    removed.compacted = now;
                }
                removed.checked = now;
            }
        }
    }

    /// Erases purged data twice in the time `within`, counted across restarts. Never returns.
    pub(crate) async fn erase_regularly(self, within: Duration, clock: Arc<dyn Clock>) {
        if within.is_zero() {
            return std::future::pending().await;
        }
        let noted = self.files.store.node_fact(ERASED_FACT).ok().flatten();
        let mut last = match noted.and_then(|it| it[..].try_into().ok()) {
            Some(seconds) => Timestamp {
                seconds: i64::from_be_bytes(seconds),
                nanos: 0,
            },
            None => self.note_erasure(clock.now()).await,
        };
        loop {
            gauge!(ERASED).set(last.since(Timestamp::EPOCH).as_secs_f64());
            sleep((within / 100).clamp(POLL, ROOM_INTERVAL)).await;
            let now = clock.now();
            // A time in the future is that of a wrong clock.
            if (now.since(last) >= within / 2 || last.since(now) >= within / 2)
                && self.erase(within).await
            {
                last = self.note_erasure(now).await;
            }
        }
    }

    async fn note_erasure(&self, at: Timestamp) -> Timestamp {
        let store = self.files.store.clone();
        if let Ok(Err(fault)) = self
            .files
            .blocking
            .run(move || store.put_node_fact(ERASED_FACT, &at.seconds.to_be_bytes()))
            .await
        {
            tracing::warn!(%fault, "cannot record the time of an erasure; the next start repeats it");
        }
        at
    }

    /// Removes everything from the files that was purged before the call. Returns false if it has to be repeated.
    async fn erase(&self, within: Duration) -> bool {
        // A damaged replica cannot be rewritten, and may be stopped.
        let is_intact = self.files.store.damage().is_empty();
        let mut reached = Vec::new();
        for partition in self.partitions.all_hosted() {
            // A replica that has stopped is being removed, with its data.
            if let Ok(Some(position)) = partition.checkpoint().await {
                reached.push((partition, position));
            }
        }
        let are_views_closed = self.files.store.watch_older_views();
        sleep((within / 10).min(CATCH_UP_MAX)).await;
        // The logs share one deadline, so that the wait does not grow with the number of partitions.
        let logs = reached
            .iter()
            .map(|(partition, upto)| purge_log(partition.clone(), *upto));
        let logs = timeout(within / 4, join_all(logs));
        let rows = async {
            let closed = timeout(within / 4, async {
                while !are_views_closed() {
                    sleep(POLL).await;
                }
            });
            let mut is_complete = closed.await.is_ok();
            if !is_complete {
                tracing::warn!(
                    "a backup or snapshot is still reading purged data; the erasure will be retried"
                );
            }
            for (partition, _) in reached {
                is_complete &=
                    self.compact(&partition).await && self.erase_garbage(partition.id()).await;
            }
            is_complete
        };
        let (logs, mut is_complete) = join(logs, rows).await;
        is_complete &= logs.is_ok() && is_intact;
        is_complete &= self.erase_old_keys().await;
        self.files.wal.scrub();
        while self.files.wal.is_scrubbing() {
            sleep(POLL / 10).await;
        }
        is_complete
    }

    /// Removes the ids of purged instances from the store's description of its files. Returns false if it has to be repeated.
    async fn erase_old_keys(&self) -> bool {
        let store = self.files.store.clone();
        let erased = self
            .files
            .blocking
            .run(move || store.erase_old_keys())
            .await;
        if let Ok(Err(fault)) = &erased {
            tracing::warn!(%fault, "cannot erase the ids of purged instances; the erasure is repeated");
        }
        matches!(erased, Ok(Ok(())))
    }

    async fn erase_garbage(&self, id: PartitionId) -> bool {
        let store = self.files.store.clone();
        let erased = self
            .files
            .blocking
            .run(move || store.erase_garbage(id))
            .await;
        if matches!(erased, Ok(false)) {
            tracing::warn!(partition = %id, "cannot erase purged payloads; check the free disk space and `longhaul cluster health`. The erasure will be retried");
        }
        erased.unwrap_or(false)
    }

    async fn compact(&self, partition: &Partition) -> bool {
        let (store, id) = (self.files.store.clone(), partition.id());
        partition.checkpoint().await.is_ok()
            && self
                .files
                .blocking
                .run(move || store.compact(id))
                .await
                .unwrap_or(false)
    }
}

/// Purges a partition's log up to a checkpoint. Waits while the entries are still needed, for example by the backup.
async fn purge_log(partition: Partition, upto: Position) {
    let group = partition.group();
    // The last entry that a backup keeps is its own note.
    let has_backup = group.kept_after() < u64::MAX;
    let mut pause = POLL / 50;
    while group.progress().purged < upto.index.checked_sub(has_backup.into())
        && group.purge(Some(upto)).await.is_ok()
    {
        sleep(pause).await;
        pause = POLL.min(2 * pause);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn compacts_after_a_large_purge_has_ended() {
        let removed = |checked| Removed {
            compacted: 5 * MIB,
            checked,
        };
        assert!(removed(55 * MIB).is_worth_compacting(55 * MIB, 100 * MIB));
        assert!(
            !removed(45 * MIB).is_worth_compacting(55 * MIB, 100 * MIB),
            "the purge goes on"
        );
        assert!(
            !removed(55 * MIB).is_worth_compacting(55 * MIB, 1_000 * MIB),
            "little of the files"
        );
        assert!(
            !removed(5 * MIB + 9).is_worth_compacting(5 * MIB + 9, 0),
            "few bytes"
        );
    }
}
