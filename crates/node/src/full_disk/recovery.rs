//! Recovers a database that has found its disk full: waits for free space, and restarts the process, which opens it again.
//!
//! ```text
//! a write finds the disk full ─► the node stops leading and rejects changes ─► a probe fits ─► graceful stop ─► start
//! ```
//!
//! A probe cannot foresee every write, such as a compaction that exceeds a quota. So if the disk had room as soon as it was probed, a
//! restart may not help, and such restarts get further and further apart.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::is_full;
use crate::data_dir::occupy;
use crate::files::Files;
use crate::machine::Machine;

/// Time between two calls of [`Recovery::is_due`].
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Space that a start needs besides that for the unflushed rows.
const MARGIN_BYTES: u64 = 64 << 20;

/// Number of files that a start and its first flushes may create.
const FREE_INODES_MIN: u64 = 100;

/// After this many failed probes, the disk has really been full, and not just while a failed write was being removed.
const FAILED_PROBES_MIN: u32 = 2;

/// Bounds of the time between two restarts without such probes.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(10 * 60);

/// A restart that is this old has helped.
const RESTART_MEMORY: Duration = Duration::from_secs(60 * 60);

/// The file with the number of restarts in a row. It was modified at the last one. RocksDB ignores files that it does not know.
const RESTARTS_FILE: &str = "restarts";

/// Longer than a graceful stop takes.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// Makes the node recover if its database in `dir` finds the disk full.
pub(crate) fn prepare(files: &Files, dir: PathBuf, machine: &Machine) {
    let (wal, store) = (Arc::downgrade(&files.wal), Arc::downgrade(&files.store));
    let (restart, on_fault) = (machine.restart.clone(), machine.on_fault.clone());
    // This runs on the thread of the write, so it does not depend on threads that other halted writes may have used up.
    files.store.halt_when_full(Box::new(move |cause| {
        if let Some(wal) = wal.upgrade() {
            wal.report_full_disk();
        }
        let unflushed_bytes = store.upgrade().map_or(0, |it| it.unflushed_bytes());
        let mut recovery = Recovery::begin(dir.clone(), unflushed_bytes, cause);
        while !recovery.is_due() {
            thread::sleep(PROBE_INTERVAL);
        }
        restart.cancel();
        // The stop may need something that a halted write holds.
        thread::sleep(STOP_TIMEOUT);
        on_fault.restart(&cause);
    }));
}

/// Decides when the process restarts after a full disk.
pub(crate) struct Recovery {
    dir: PathBuf,
    needed_bytes: u64,
    failed_probes: u32,
}

impl Recovery {
    /// Logs the cause, and begins to wait for enough space in `dir` to flush `unflushed_bytes`.
    pub(crate) fn begin(dir: PathBuf, unflushed_bytes: u64, cause: &str) -> Self {
        let needed_bytes = unflushed_bytes.saturating_add(MARGIN_BYTES);
        tracing::error!(
            cause,
            needed_mib = needed_bytes.div_ceil(1 << 20),
            needed_inodes = FREE_INODES_MIN,
            "the disk is full; this process restarts itself once there is free space"
        );
        Self {
            dir,
            needed_bytes,
            failed_probes: 0,
        }
    }

    /// Probes the disk, and returns whether to restart now. If so, the restart is recorded. Blocks briefly.
    pub(crate) fn is_due(&mut self) -> bool {
        let (restarts, since) = self.earlier_restarts().unwrap_or_default();
        let attempt = self.check_free_space().and_then(|()| {
            if since < pause_after(restarts) {
                return Ok(false);
            }
            self.probe()?;
            let count = restarts.saturating_add(1).to_string();
            fs::write(self.dir.join(RESTARTS_FILE), count).map(|()| true)
        });
        match attempt {
            Ok(is_due) => is_due,
            Err(error) if is_full(&error) => {
                self.failed_probes = self.failed_probes.saturating_add(1);
                false
            }
            // Waiting does not help with other errors. The start reports them if they matter.
            Err(_) => true,
        }
    }

    /// Returns the number of restarts that have not helped, and the time since the last one.
    fn earlier_restarts(&self) -> Option<(u32, Duration)> {
        let path = self.dir.join(RESTARTS_FILE);
        let since = path.metadata().ok()?.modified().ok()?.elapsed().ok()?;
        let restarts = fs::read_to_string(path).ok()?.parse().ok()?;
        let is_unexplained = self.failed_probes < FAILED_PROBES_MIN;
        (is_unexplained && since < RESTART_MEMORY).then_some((restarts, since))
    }

    /// Fails if the file system reports too little room. Unlike a probe, this takes no space from the log.
    fn check_free_space(&self) -> io::Result<()> {
        let Ok(disk) = rustix::fs::statvfs(&self.dir) else {
            return Ok(());
        };
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        // A total of 0 means that there is no fixed limit.
        let lacks_bytes = disk.f_blocks > 0 && free_bytes < self.needed_bytes;
        let lacks_inodes = disk.f_files > 0 && disk.f_favail < FREE_INODES_MIN;
        match lacks_bytes || lacks_inodes {
            true => Err(io::ErrorKind::StorageFull.into()),
            false => Ok(()),
        }
    }

    /// Takes the space and the inodes for a moment, because only that reveals a quota. The files have no names, so none is left behind.
    fn probe(&self) -> io::Result<()> {
        let files = (0..FREE_INODES_MIN).map(|_| tempfile::tempfile_in(&self.dir));
        let mut files = files.collect::<io::Result<Vec<File>>>()?;
        occupy(&mut files[0], self.needed_bytes)
    }
}

fn pause_after(restarts: u32) -> Duration {
    restarts.checked_sub(1).map_or(Duration::ZERO, |doublings| {
        let factor = 2_u32.saturating_pow(doublings);
        PAUSE_MIN.saturating_mul(factor).min(PAUSE_MAX)
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::SystemTime;

    use super::*;

    fn recovery(dir: &Path, needed_bytes: u64) -> Recovery {
        Recovery {
            dir: dir.to_owned(),
            needed_bytes,
            failed_probes: 0,
        }
    }

    fn restarted(dir: &Path, restarts: u32, ago: Duration) {
        let path = dir.join(RESTARTS_FILE);
        fs::write(&path, restarts.to_string()).unwrap();
        let file = File::options().write(true).open(path).unwrap();
        file.set_modified(SystemTime::now() - ago).unwrap();
    }

    fn restarts(dir: &Path) -> String {
        fs::read_to_string(dir.join(RESTARTS_FILE)).unwrap()
    }

    #[test]
    fn restarts_that_do_not_help_get_further_apart() {
        let pauses = [0, 1, 2, 3, 7, u32::MAX].map(|it| pause_after(it).as_secs());
        assert_eq!(pauses, [0, 10, 20, 40, 600, 600]);

        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        assert!(recovery(dir, 4_096).is_due());
        assert_eq!(restarts(dir), "1");
        for (ago, is_due, count) in [
            (Duration::from_secs(1), false, "7"),
            (PAUSE_MAX, true, "8"),
            (RESTART_MEMORY, true, "1"),
        ] {
            restarted(dir, 7, ago);
            assert_eq!(recovery(dir, 4_096).is_due(), is_due);
            assert_eq!(restarts(dir), count);
        }
        assert_eq!(fs::read_dir(dir).unwrap().count(), 1, "no probe is left");
    }

    #[test]
    fn a_disk_that_was_really_full_is_used_as_soon_as_it_has_room() {
        let dir = tempfile::tempdir().unwrap();
        restarted(dir.path(), 7, Duration::from_secs(1));
        let mut recovery = recovery(dir.path(), u64::MAX);
        for _ in 0..FAILED_PROBES_MIN {
            assert!(!recovery.is_due());
        }
        recovery.needed_bytes = 4_096;
        assert!(recovery.is_due());
        assert_eq!(restarts(dir.path()), "1");
    }
}
