//! Ends all writes to a database once one of them has found the disk full. The node's log holds the missing changes.
//!
//! RocksDB does not reliably continue after that. `EDQUOT` is fatal to it, and its recovery from `ENOSPC` can wait forever if the caller
//! asks for another flush meanwhile. So no write is repeated, and the owner opens the database again when there is free space.

use std::path::Path;
use std::sync::OnceLock;
use std::thread;

use crate::rows::OnFullDisk;

/// Remembers that the disk of a database was full.
pub(super) struct Room<E = rocksdb::Error> {
    /// The error of the first write that found the disk full.
    failure: OnceLock<E>,
    on_full: OnceLock<OnFullDisk>,
}

impl<E: AsRef<str> + Clone> Room<E> {
    pub(super) fn new() -> Self {
        Self {
            failure: OnceLock::new(),
            on_full: OnceLock::new(),
        }
    }

    /// See [`crate::Store::halt_when_full`].
    pub(super) fn halt_when_full(&self, on_full: OnFullDisk) {
        self.on_full.get_or_init(|| on_full);
    }

    /// Returns whether writes block on a full disk instead of failing.
    pub(super) fn halts(&self) -> bool {
        self.on_full.get().is_some()
    }

    /// Returns whether a write has found the disk full.
    pub(super) fn was_full(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Performs a write, unless the disk was full. In that case, it fails or never returns.
    pub(super) fn attempt<T>(&self, write: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let mut is_first = false;
        let failure = match self.failure.get() {
            Some(failure) => failure,
            None => match write() {
                Err(error) if says_full(error.as_ref()) => self.failure.get_or_init(|| {
                    is_first = true;
                    error
                }),
                done => return done,
            },
        };
        let Some(on_full) = self.on_full.get() else {
            return Err(failure.clone());
        };
        if is_first {
            on_full(failure.as_ref());
        }
        loop {
            thread::park();
        }
    }
}

/// Removes files that RocksDB left behind when it could not open the database in `dir` because of a full disk.
/// Otherwise, each attempt would leave less space for the next one.
pub(super) fn remove_drafts(dir: &Path) {
    let Ok(current) = std::fs::read_to_string(dir.join(super::CURRENT_FILE)) else {
        return;
    };
    for file in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = file.file_name();
        let name = name.to_string_lossy();
        let is_old = name.starts_with("MANIFEST-") && name != current.trim_end();
        if is_old || name.ends_with(".dbtmp") {
            // If this fails, the next successful start removes the file.
            drop(std::fs::remove_file(file.path()));
        }
    }
}

/// Returns whether the text of an error, from RocksDB or from a file operation, says that the disk is full, has no inodes left, or is
/// over quota. RocksDB's C interface returns nothing but that text.
pub(crate) fn says_full(error: &str) -> bool {
    error.contains("No space left on device") || error.contains("Disk quota exceeded")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: &str =
        "IO error: No space left on device: While appending to file: state/000012.sst";
    const USED_UP: &str =
        "IO error: While appending to file: state/000012.sst: Disk quota exceeded";
    const BROKEN: &str = "IO error: While fsync: state/000012.sst: Input/output error";

    #[test]
    fn no_write_reaches_the_database_after_a_full_disk() {
        for full in [FULL, USED_UP] {
            let room = Room::new();
            assert_eq!(room.attempt(|| Err::<(), _>(BROKEN)), Err(BROKEN));
            assert_eq!(room.attempt(|| Ok(1)), Ok(1));
            assert!(!room.was_full());
            assert_eq!(room.attempt(|| Err::<(), _>(full)), Err(full));
            assert!(room.was_full());
            assert_eq!(room.attempt(|| Ok(2)), Err(full));
        }
    }

    #[test]
    #[should_panic(expected = "told of IO error: No space left")]
    fn the_owner_is_told_of_a_full_disk_instead_of_the_caller() {
        let room = Room::new();
        room.halt_when_full(Box::new(|cause| panic!("told of {cause}")));
        assert_eq!(room.attempt(|| Err::<(), _>(BROKEN)), Err(BROKEN));
        assert_eq!(room.attempt(|| Err::<(), _>(FULL)), Err(FULL));
    }

    #[test]
    fn only_drafts_are_removed() {
        let dir = tempfile::tempdir().expect("a directory");
        let files = [
            "000007.sst",
            "000012.dbtmp",
            "CURRENT",
            "MANIFEST-000005",
            "MANIFEST-000011",
        ];
        for name in files {
            std::fs::write(dir.path().join(name), "MANIFEST-000005\n").expect("written");
        }
        remove_drafts(dir.path());
        let left = files.map(|name| dir.path().join(name).exists());
        assert_eq!(left, [true, false, true, true, false]);
    }
}
