//! Gauges of a node, updated whenever the metrics page is rendered.

mod labels;
mod memory;
mod orchestrations;
mod task_queues;
mod versions;
mod wal;
mod work;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use longhaul_dispatch::WorkKind;
use longhaul_partition::{Partition, PartitionStats, Partitions};
use longhaul_replication::Progress;
use longhaul_wal::Wal;
use metrics::{Gauge, gauge};

pub use self::labels::{Labels, MetricLabels, OTHERS, label_value};
pub(crate) use self::memory::MemoryGauges;
pub use self::orchestrations::CountedName;
pub(crate) use self::wal::WalMeters;
pub use self::work::WorkGauges;
use crate::storage_health::StorageHealth;

/// One gauge of each partition: its name, and the function that reads its value.
type PartitionGauge = (&'static str, fn(&Replica) -> u64);

/// Stats of the replica on this node; all zero if there is none.
#[derive(Default)]
struct Replica {
    stats: PartitionStats,
    progress: Progress,
    file_bytes: u64,
    is_splitting: bool,
}

impl Replica {
    fn of(partition: &Partition) -> Self {
        Self {
            stats: partition.diagnostics().stats(),
            progress: partition.group().progress(),
            file_bytes: partition.file_bytes(),
            is_splitting: partition.is_splitting(),
        }
    }
}

const OF_PARTITIONS: [PartitionGauge; 10] = [
    ("longhaul_partition_file_bytes", |replica| {
        replica.file_bytes
    }),
    ("longhaul_partition_splitting", |replica| {
        u64::from(replica.is_splitting)
    }),
    ("longhaul_partition_leader", |replica| {
        u64::from(replica.stats.leads)
    }),
    ("longhaul_partition_applied_index", |replica| {
        replica.progress.applied.unwrap_or_default()
    }),
    ("longhaul_partition_resident_instances", |replica| {
        replica.stats.cached_records
    }),
    ("longhaul_partition_resident_bytes", |replica| {
        replica.stats.cached_bytes
    }),
    ("longhaul_partition_pending_work_items", |replica| {
        replica.stats.queued
    }),
    ("longhaul_partition_pending_timers", |replica| {
        replica.stats.timers
    }),
    ("longhaul_partition_parked_callers", |replica| {
        replica.stats.waiters
    }),
    ("longhaul_partition_outbox_oldest_age_seconds", |replica| {
        replica.stats.outbox_age.as_secs()
    }),
];

const PARTITIONS: &str = "longhaul_partitions";
const SHARE: &str = "longhaul_partition_hash_ratio";
const WORK_ITEMS_OUT: &str = "longhaul_work_items_out";
const WORK_ITEMS_PARKED: &str = "longhaul_work_items_parked";
const WORK_ITEMS_HELD: &str = "longhaul_work_items_held";
const WAL_BYTES: &str = "longhaul_wal_bytes";
const WAL_QUEUED: &str = "longhaul_wal_queued_bytes";
const DISK: &str = "longhaul_disk_bytes";
const DISK_FREE: &str = "longhaul_disk_free_bytes";

/// The gauges of one node.
#[derive(Clone)]
pub struct NodeGauges(Arc<Sources>);

struct Sources {
    partitions: Partitions,
    /// Weak, so that the gauges do not keep the log open when the node stops.
    wal: Weak<Wal>,
    work_items_out: Gauge,
    work_items_parked: [Gauge; WorkKind::ALL.len()],
    work_items_held: [Gauge; WorkKind::ALL.len()],
    wal_bytes: Gauge,
    wal_queued: Gauge,
    /// The data directory.
    data: PathBuf,
    disk: Gauge,
    disk_free: Gauge,
    memory: MemoryGauges,
    work: WorkGauges,
    storage: StorageHealth,
}

impl NodeGauges {
    pub(crate) fn register(
        partitions: &Partitions,
        wal: &Arc<Wal>,
        data: &Path,
        memory: MemoryGauges,
        work: WorkGauges,
        storage: StorageHealth,
    ) -> Self {
        Self(Arc::new(Sources {
            partitions: partitions.clone(),
            wal: Arc::downgrade(wal),
            work_items_out: gauge!(WORK_ITEMS_OUT),
            work_items_parked: WorkKind::ALL
                .map(|kind| gauge!(WORK_ITEMS_PARKED, "kind" => kind.name())),
            work_items_held: WorkKind::ALL
                .map(|kind| gauge!(WORK_ITEMS_HELD, "kind" => kind.name())),
            wal_bytes: gauge!(WAL_BYTES),
            wal_queued: gauge!(WAL_QUEUED),
            data: data.to_owned(),
            disk: gauge!(DISK),
            disk_free: gauge!(DISK_FREE),
            memory,
            work,
            storage,
        }))
    }

    /// Sets every gauge to its present value.
    #[allow(clippy::cast_precision_loss)]
    pub fn refresh(&self) {
        let sources = &*self.0;
        sources.work.refresh();
        sources.memory.refresh();
        sources.storage.refresh_gauges(&sources.partitions);
        let mut parked = [0; WorkKind::ALL.len()];
        let mut held = [0; WorkKind::ALL.len()];
        let map = sources.partitions.map();
        gauge!(PARTITIONS).set(map.count());
        for partition in map.all() {
            // A partition without a replica on this node counts as zero.
            let runtime = sources.partitions.hosted(partition);
            let replica = runtime.as_ref().map(Replica::of).unwrap_or_default();
            for kind in WorkKind::ALL.map(|it| it as usize) {
                parked[kind] += replica.stats.parked[kind];
                held[kind] += replica.stats.held[kind];
            }
            let id = partition.to_string();
            for (name, value) in OF_PARTITIONS {
                gauge!(name, "partition" => id.clone()).set(value(&replica) as f64);
            }
            let bits = map.range(partition).map_or(0, |range| range.bits());
            gauge!(SHARE, "partition" => id).set(0.5_f64.powi(bits.into()));
        }
        sources
            .work_items_out
            .set(sources.partitions.worker_streams().out() as f64);
        for kind in WorkKind::ALL.map(|it| it as usize) {
            sources.work_items_parked[kind].set(parked[kind] as f64);
            sources.work_items_held[kind].set(held[kind] as f64);
        }
        if let Some(wal) = sources.wal.upgrade() {
            sources.wal_bytes.set(wal.bytes_in_use() as f64);
            sources.wal_queued.set(wal.stats().queued_bytes as f64);
        }
        if let Ok(disk) = rustix::fs::statvfs(&sources.data) {
            let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize) as f64;
            sources.disk.set(bytes(disk.f_blocks));
            sources.disk_free.set(bytes(disk.f_bavail));
        }
    }
}

impl std::fmt::Debug for NodeGauges {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeGauges")
    }
}
