//! Files that are made once per machine and used by all checkouts and profiles.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use rustix::fs::{FlockOperation, flock};

/// A directory in the cache. No other process uses it until this is dropped.
pub(crate) struct Entry {
    dir: PathBuf,
    _lock: File,
}

/// Waits until no other process uses an entry. Returns `None` if the user has no cache directory that can be written.
pub(crate) fn entry(name: &str) -> Option<Entry> {
    let dir = longhaul_build_support::cache::dir()?.join(name);
    fs::create_dir_all(&dir).ok()?;
    let lock = File::create(dir.join("in-use.lock")).ok()?;
    flock(&lock, FlockOperation::LockExclusive).ok()?;
    Some(Entry { dir, _lock: lock })
}

impl Entry {
    /// Returns the path of a file.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Copies a file into the directory. It appears only when it is complete, even if the process is killed.
    pub(crate) fn store(&self, file: &Path) -> io::Result<()> {
        let partial = self.file("partial");
        fs::copy(file, &partial)?;
        fs::rename(
            &partial,
            self.dir.join(file.file_name().unwrap_or_default()),
        )
    }
}
