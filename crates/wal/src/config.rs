//! Configuration of a log: sizes, paths, and callbacks to the embedding program.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

use crate::batch::SECTOR_BYTES;
use crate::error::WalFault;
use crate::stats::Observer;

/// Allowed values of [`Config::segment_bytes`]. The upper bound lets offsets in a segment fit into
/// 32 bits.
const SEGMENT_BYTES: std::ops::RangeInclusive<u64> = 8 << 10..=1 << 30;

/// Allowed values of [`Config::batch_bytes`].
const BATCH_BYTES: std::ops::RangeInclusive<u64> = 512..=256 << 20;

/// Identifies the node that owns the log. Stored in every segment header and in the watermark, so
/// that opening the log of another node fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Id of the cluster.
    pub cluster_id: [u8; 16],
    /// Id of the node, never reused within its cluster.
    pub node_id: u64,
}

/// Configuration of a log.
#[derive(Clone, Debug)]
pub struct Config {
    /// Directory of the segments. Created if missing; it must not contain other files.
    pub dir: PathBuf,
    /// Path of the watermark. Must lie outside [`Config::dir`], because the watermark is what
    /// detects that this directory was lost or replaced by an old copy.
    pub watermark: PathBuf,
    /// Size of a segment file. A multiple of 512, from 8 KiB to 1 GiB. Default: 64 MiB.
    pub segment_bytes: u64,
    /// Limit for the payloads kept in memory for readers, over all groups. The newest entries are
    /// kept. Default: 64 MiB.
    pub cache_bytes: u64,
    /// The writer stops adding queued operations to a batch at this size. Default: 8 MiB.
    pub batch_bytes: u64,
    /// Maximum number of free segment files kept for reuse. Default: 2.
    pub spare_segments_max: usize,
    /// The watermark is synced at the latest after this many batches. Default: 32.
    pub watermark_batches: u32,
    /// The watermark is synced after the writer has been idle for this long. Default: 5 ms.
    pub watermark_idle: Duration,
    /// Whether files are synced. If false, every sync is a no-op and a crash of the machine may
    /// lose data. Default: true.
    pub sync: bool,
    /// Time that is added to every sync of a file, for benchmarks. Default: none.
    pub sync_delay: Duration,
    /// Whether new segments are filled with zeros instead of only reserving their blocks. Useful
    /// for disks on which the first write to a block is slow. Default: false.
    pub prewrite: bool,
    /// Whether this node has run before. If true, a missing log is reported as a loss; otherwise a
    /// new one is created. Default: false.
    pub must_exist: bool,
    /// Callbacks to the embedding program.
    pub hooks: Hooks,
}

impl Config {
    /// Returns the default configuration for a log in `dir`, with the watermark next to it (`wal`
    /// and `wal.watermark`).
    pub fn new(dir: impl Into<PathBuf>) -> Config {
        let dir = dir.into();
        Config {
            watermark: dir.with_extension("watermark"),
            dir,
            segment_bytes: 64 << 20,
            cache_bytes: 64 << 20,
            batch_bytes: 8 << 20,
            spare_segments_max: 2,
            watermark_batches: 32,
            watermark_idle: Duration::from_millis(5),
            sync: true,
            sync_delay: Duration::ZERO,
            prewrite: false,
            must_exist: false,
            hooks: Hooks::default(),
        }
    }

    /// Checks that every value is within its limits and that the paths fit together.
    ///
    /// # Errors
    /// Returns the first invalid value, with the name of its key.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !SEGMENT_BYTES.contains(&self.segment_bytes)
            || !self.segment_bytes.is_multiple_of(SECTOR_BYTES)
        {
            return Err(ConfigError::SegmentBytes(self.segment_bytes));
        }
        if !BATCH_BYTES.contains(&self.batch_bytes) {
            return Err(ConfigError::BatchBytes(self.batch_bytes));
        }
        if self.watermark_batches == 0 {
            return Err(ConfigError::WatermarkBatches);
        }
        if self.watermark.starts_with(&self.dir) {
            return Err(ConfigError::WatermarkInside {
                watermark: self.watermark.clone(),
                dir: self.dir.clone(),
            });
        }
        Ok(())
    }
}

/// An invalid configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// See [`Config::segment_bytes`].
    #[error("segment_bytes is {0}, but must be a multiple of 512 from 8 KiB to 1 GiB")]
    SegmentBytes(u64),
    /// See [`Config::batch_bytes`].
    #[error("batch_bytes is {0}, but must be from 512 bytes to 256 MiB")]
    BatchBytes(u64),
    /// See [`Config::watermark_batches`].
    #[error("watermark_batches is 0, but must be at least 1")]
    WatermarkBatches,
    /// See [`Config::watermark`].
    #[error("watermark {watermark} must not lie inside dir {dir}")]
    WatermarkInside {
        /// The watermark's path.
        watermark: PathBuf,
        /// The segments' directory.
        dir: PathBuf,
    },
}

/// Receives the first fault. Called at most once.
type OnFault = Arc<dyn Fn(WalFault) + Send + Sync>;

/// Receives a damaged segment, and a description of the damage.
type OnDamage = Arc<dyn Fn(&Path, &dyn fmt::Display) + Send + Sync>;

/// Callbacks to the embedding program.
#[derive(Clone)]
pub struct Hooks {
    /// Called by the writer on the first fault, before any operation fails with it. The server ends
    /// the process here.
    pub on_fault: OnFault,
    /// Called whenever a reader, the writer or [`crate::Wal::verify`] finds a damaged segment,
    /// before the operation fails. It must not call the log.
    pub on_damage: OnDamage,
    /// Receives size and duration of every batch, for metrics.
    pub observer: Arc<dyn Observer>,
    /// Called when an operation was queued or the log is being closed. Only needed by callers that
    /// drive the writer themselves. It may run while a group is locked, so it must not call the
    /// log.
    pub wake: Arc<dyn Fn() + Send + Sync>,
    /// Waits between two attempts to write to a full disk. Sleeps by default; a simulation replaces
    /// it.
    pub pause: Arc<dyn Fn(Duration) + Send + Sync>,
}

impl Default for Hooks {
    fn default() -> Hooks {
        Hooks {
            on_fault: Arc::new(|_| {}),
            on_damage: Arc::new(|_, _| {}),
            observer: Arc::new(()),
            wake: Arc::new(|| {}),
            pause: Arc::new(std::thread::sleep),
        }
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hooks")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(change: impl FnOnce(&mut Config), expected: Result<(), ConfigError>) {
        let mut config = Config::new("data/wal");
        change(&mut config);
        assert_eq!(config.validate(), expected);
    }

    #[test]
    fn relations_are_checked_and_named() {
        check(|_| {}, Ok(()));
        check(
            |c| c.segment_bytes = 100_000,
            Err(ConfigError::SegmentBytes(100_000)),
        );
        check(
            |c| c.segment_bytes = 4096,
            Err(ConfigError::SegmentBytes(4096)),
        );
        check(
            |c| c.segment_bytes = 2 << 30,
            Err(ConfigError::SegmentBytes(2 << 30)),
        );
        check(|c| c.batch_bytes = 0, Err(ConfigError::BatchBytes(0)));
        check(
            |c| c.watermark_batches = 0,
            Err(ConfigError::WatermarkBatches),
        );
        check(
            |c| c.watermark = "data/wal/mark".into(),
            Err(ConfigError::WatermarkInside {
                watermark: "data/wal/mark".into(),
                dir: "data/wal".into(),
            }),
        );
    }
}
