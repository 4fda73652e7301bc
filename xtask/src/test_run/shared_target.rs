//! One target directory for all CI runs on a machine.
//!
//! Without it, a fresh clone would compile some hundred dependencies again. Cargo detects changes by modification times
//! alone, so it would take the output of another checkout for its own. Therefore, everything in this directory is compiled
//! from one [copy of the sources](super::source_copy), by one run at a time. Plain builds must not use it.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use rustix::fs::statvfs;

use crate::cache;

/// Free space that a test run needs if nothing is compiled yet, in GiB.
const FIRST_RUN_GIB: u64 = 20;

/// Free space that a further run needs, in GiB.
const FURTHER_RUN_GIB: u64 = 10;

/// The exclusive use of a shared target directory, until it is dropped.
pub(crate) struct SharedTarget {
    dir: PathBuf,
    _lock: File,
}

impl SharedTarget {
    /// Waits until no other run uses `dir`.
    pub(crate) fn claim(dir: PathBuf) -> Result<Self> {
        let lock = cache::claim(&dir)?;
        Ok(Self { dir, _lock: lock })
    }

    /// Empties the directory if the disk is nearly full, because cargo never deletes outdated files. Fails if that does not
    /// make enough room, instead of letting every phase fail on its own.
    pub(crate) fn make_room(&self) -> Result<()> {
        self.make_room_by(|| free_gib(&self.dir))
    }

    fn make_room_by(&self, free_gib: impl Fn() -> Result<u64>) -> Result<()> {
        if free_gib()? >= FURTHER_RUN_GIB {
            return Ok(());
        }
        let dir = self.dir.display();
        eprintln!("the disk is nearly full; deleting the builds in {dir}");
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            }
        }
        let free = free_gib()?;
        ensure!(
            free >= FIRST_RUN_GIB,
            "the tests need {FIRST_RUN_GIB} GiB in {dir}, and {free} GiB are free; make room, or set LONGHAUL_CACHE to a \
             directory on another disk"
        );
        Ok(())
    }

    /// Returns the directory of the copy of the sources.
    pub(crate) fn sources(&self) -> PathBuf {
        self.dir.join("sources")
    }

    /// Returns the directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }
}

/// Warns if the disk with the user's own target directory may fill up. Nothing is deleted there.
pub(super) fn warn_if_nearly_full(dir: &Path) {
    if let Ok(free @ ..FURTHER_RUN_GIB) = free_gib(dir) {
        eprintln!(
            "warning: only {free} GiB are free in {}, and the tests may need {FURTHER_RUN_GIB} GiB; make room, or set \
             CARGO_TARGET_DIR to a directory on another disk",
            dir.display()
        );
    }
}

fn free_gib(dir: &Path) -> Result<u64> {
    let disk = statvfs(dir)?;
    Ok((disk.f_bavail * disk.f_frsize) >> 30)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_are_deleted_only_if_the_disk_is_nearly_full() {
        for (before, after, is_kept, has_room) in [
            (10, 50, true, true),
            (9, 20, false, true),
            (9, 19, false, false),
        ] {
            let dir = tempfile::tempdir().expect("temporary directory");
            let target = SharedTarget::claim(dir.path().join("target")).expect("claimed");
            let build = target.dir().join("debug");
            fs::create_dir(&build).expect("create");
            let made = target.make_room_by(|| Ok(if build.exists() { before } else { after }));
            assert_eq!((build.exists(), made.is_ok()), (is_kept, has_room));
            assert!(target.dir().join(cache::LOCK).exists());
        }
    }
}
