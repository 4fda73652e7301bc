//! Metrics of the write-ahead log.

use longhaul_wal::{BatchStats, Observer};
use metrics::{Counter, Histogram, counter, histogram};

const BATCHES: &str = "longhaul_wal_batches_total";
const ENTRIES: &str = "longhaul_wal_entries_total";
const BYTES: &str = "longhaul_wal_written_bytes_total";
const WRITE: &str = "longhaul_wal_write_duration_seconds";
const SYNC: &str = "longhaul_wal_sync_duration_seconds";

/// Counters and histograms of written batches, registered once.
pub(crate) struct WalMeters {
    batches: Counter,
    entries: Counter,
    bytes: Counter,
    write: Histogram,
    sync: Histogram,
}

impl WalMeters {
    pub(crate) fn register() -> Self {
        Self {
            batches: counter!(BATCHES),
            entries: counter!(ENTRIES),
            bytes: counter!(BYTES),
            write: histogram!(WRITE),
            sync: histogram!(SYNC),
        }
    }
}

impl Observer for WalMeters {
    fn batch(&self, batch: &BatchStats) {
        self.batches.increment(1);
        self.entries.increment(batch.entries);
        self.bytes.increment(batch.bytes);
        self.write.record(batch.write);
        self.sync.record(batch.sync);
    }
}
