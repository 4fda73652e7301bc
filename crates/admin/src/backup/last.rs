//! The time of the cluster's last backup, as far as this node knows it. It is stored in a small file, so that it
//! survives restarts.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics::{Gauge, gauge};

use longhaul_cluster::durable_file::{DurableFile, Sync};

const FILE: &str = "last-backup";
const LAST: &str = "longhaul_last_backup_timestamp_seconds";

/// The time of the last backup, in milliseconds since 1970; zero for none.
pub(crate) struct LastBackup {
    at_ms: AtomicU64,
    /// The safe time of the continuous backup, which is not stored.
    safe_ms: AtomicU64,
    file: DurableFile,
    shown: Gauge,
}

impl LastBackup {
    /// Reads the time that was stored in the data directory `data`.
    pub(crate) fn read(data: &Path) -> Self {
        let file = DurableFile::real(data.join(FILE), Sync::Never);
        // If the file cannot be read, the time is learned from other nodes, or with the next backup.
        let content = file.read().ok().flatten();
        let text = content.and_then(|content| String::from_utf8(content).ok());
        let at_ms: u64 = text.and_then(|text| text.parse().ok()).unwrap_or(0);
        let last = Self {
            at_ms: AtomicU64::new(at_ms),
            safe_ms: AtomicU64::new(0),
            file,
            shown: gauge!(LAST),
        };
        last.show(at_ms);
        last
    }

    pub(crate) fn at_ms(&self) -> u64 {
        self.at_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn safe_ms(&self) -> u64 {
        self.safe_ms.load(Ordering::Relaxed)
    }

    /// Records the safe time of the continuous backup. It goes back if objects are lost.
    pub(crate) fn note_safe(&self, safe_ms: u64) {
        self.safe_ms.store(safe_ms, Ordering::Relaxed);
        self.show(self.at_ms());
    }

    /// Records the time of a backup that was taken through this or another node.
    pub(crate) fn note(&self, at_ms: u64) {
        if self.at_ms.fetch_max(at_ms, Ordering::Relaxed) >= at_ms {
            return;
        }
        self.show(at_ms);
        let content = at_ms.to_string();
        let kept = self.file.replace(content.as_bytes());
        if let Err(error) = kept {
            tracing::warn!(%error, "cannot store the time of the last backup; it is lost when this node restarts");
        }
    }

    fn show(&self, at_ms: u64) {
        let newest = Duration::from_millis(at_ms.max(self.safe_ms()));
        self.shown.set(newest.as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use super::LastBackup;

    #[test]
    fn the_latest_is_known_after_a_restart() {
        let dir = tempfile::tempdir().expect("a directory");
        let last = LastBackup::read(dir.path());
        assert_eq!(last.at_ms(), 0);
        last.note(5_000);
        last.note(3_000);
        assert_eq!(last.at_ms(), 5_000);
        assert_eq!(LastBackup::read(dir.path()).at_ms(), 5_000);
    }
}
