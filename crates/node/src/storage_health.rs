//! Reports a full disk, damaged replicas, and whether compaction and retention keep up with the writes of a node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use longhaul_partition::Partitions;
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_storage::Store;
use longhaul_telemetry::unix_seconds;
use longhaul_wal::Wal;
use metrics::gauge;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::damage::DamagedReplicas;
use crate::files::Files;
use crate::findings::{FindingKind, finding};

/// A shorter write stall is only a note, because any burst of writes can cause one.
const LONG_STALL: Duration = Duration::from_secs(60);

/// The same threshold as in the `LonghaulRetentionLags` alert.
const RETENTION_LAG_MAX: Duration = Duration::from_secs(60 * 60);

/// The same threshold as in the `LonghaulCompactionDebt` alert.
const COMPACTION_DEBT_BYTES_MAX: u64 = 32 << 30;

const STALLED: &str = "longhaul_storage_write_stalled";
const PENDING_COMPACTION: &str = "longhaul_storage_pending_compaction_bytes";
const LAST_RETENTION: &str = "longhaul_last_retention_timestamp_seconds";

/// The source of a node's findings and gauges about storage. Clones share their state.
#[derive(Clone)]
pub struct StorageHealth {
    /// Weak, so that the store closes when the node stops.
    store: Weak<dyn Store>,
    wal: Weak<Wal>,
    last_retention: Arc<Mutex<Instant>>,
    damaged: DamagedReplicas,
}

impl StorageHealth {
    pub(crate) fn new(files: &Files, damaged: DamagedReplicas) -> Self {
        gauge!(LAST_RETENTION).set(unix_seconds());
        Self {
            store: Arc::downgrade(&files.store),
            wal: Arc::downgrade(&files.wal),
            last_retention: Arc::new(Mutex::new(Instant::now())),
            damaged,
        }
    }

    /// Records that retention has completed a pass over all task hubs.
    pub(crate) fn note_retention_pass(&self) {
        gauge!(LAST_RETENTION).set(unix_seconds());
        *self.last_retention.lock() = Instant::now();
    }

    /// Returns the current findings.
    #[must_use]
    pub fn findings(&self) -> Vec<Finding> {
        // A full disk also causes the other problems, whose advice would be misleading then.
        if self.wal.upgrade().is_some_and(|it| it.lacks_room()) {
            return vec![finding(
                Severity::Critical,
                FindingKind::DiskFull,
                "changes cannot be stored, because the disk is full, over quota or out of inodes",
                "expand the disk or its quota, or delete files outside the data directory; the node then resumes automatically",
            )];
        }
        let store = self.store.upgrade();
        let stall = store.as_ref().and_then(|it| it.write_stall());
        let damaged = store.as_deref().map(|it| self.damaged.findings(it));
        let debt_bytes = store.map_or(0, |it| compaction_debt(&*it));
        let mut findings = judge(stall, debt_bytes, self.last_retention.lock().elapsed());
        findings.extend(damaged.into_iter().flatten());
        findings
    }

    pub(crate) fn refresh_gauges(&self, partitions: &Partitions) {
        let Some(store) = self.store.upgrade() else {
            return;
        };
        let hosted = partitions.all_hosted();
        let pending = hosted
            .iter()
            .map(|it| store.pending_compaction_bytes(it.id()));
        gauge!(PENDING_COMPACTION).set(pending.sum::<u64>() as f64);
        gauge!(STALLED).set(u8::from(store.write_stall().is_some()));
    }
}

fn compaction_debt(store: &dyn Store) -> u64 {
    let partitions = store.partitions().unwrap_or_default().into_iter();
    partitions
        .map(|it| store.pending_compaction_bytes(it))
        .sum()
}

fn judge(stall: Option<Duration>, debt_bytes: u64, retention_lag: Duration) -> Vec<Finding> {
    let stall = stall.map(|lasted| {
        finding(
            if lasted < LONG_STALL { Severity::Note } else { Severity::Warning },
            FindingKind::WriteStall,
            "storage is stalling writes because flushes or compactions are falling behind",
            "if this continues, give the node more cores or a faster disk, use smaller payloads, or add nodes",
        )
    });
    let debt = (debt_bytes > COMPACTION_DEBT_BYTES_MAX).then(|| {
        finding(
            Severity::Warning,
            FindingKind::CompactionDebt,
            "more than 32 GiB of data is waiting for compaction, and writes will stall if this keeps growing",
            "if this continues, give the node more cores or a faster disk, use smaller payloads, or add nodes",
        )
    });
    let retention = (retention_lag > RETENTION_LAG_MAX).then(|| {
        finding(
            Severity::Warning,
            FindingKind::RetentionBehind,
            "retention has not caught up for over an hour, so expired instances still use disk space",
            "wait if you have just shortened the retention period; otherwise, set telemetry.log_level to debug to log the cause",
        )
    });
    stall.into_iter().chain(debt).chain(retention).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_problems_are_warnings() {
        for (stall, debt_gib, retention_lag, expected) in [
            (None, 32_u64, 3_600, None),
            (None, 33, 0, Some(("compaction-debt", Severity::Warning))),
            (Some(0), 0, 0, Some(("write-stall", Severity::Note))),
            (Some(60), 0, 0, Some(("write-stall", Severity::Warning))),
            (
                None,
                0,
                3_601,
                Some(("retention-behind", Severity::Warning)),
            ),
        ] {
            let found = judge(
                stall.map(Duration::from_secs),
                debt_gib << 30,
                Duration::from_secs(retention_lag),
            );
            let found = Vec::from_iter(found.iter().map(|it| (&*it.kind, it.severity())));
            assert_eq!(found, expected.as_slice());
        }
    }
}
