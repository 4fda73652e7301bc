//! The directory of files that are created once per machine and used by every checkout.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use rustix::fs::{FlockOperation, flock};

/// The file in a directory whose lock [`claim`] takes.
pub(crate) const LOCK: &str = "in-use.lock";

/// Returns `$LONGHAUL_CACHE`, or `longhaul` in the user's cache directory.
pub(crate) fn dir() -> Result<PathBuf> {
    longhaul_build_support::cache::dir()
        .context("set LONGHAUL_CACHE or HOME: the machine's build cache needs a directory")
}

/// Creates `dir`, and waits until no other process uses it. It is the caller's until the returned file is closed.
pub(crate) fn claim(dir: &Path) -> Result<File> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let lock = File::create(dir.join(LOCK)).context("cannot create the lock file")?;
    if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
        eprintln!("waiting for another run that uses {}", dir.display());
        flock(&lock, FlockOperation::LockExclusive).map_err(io::Error::from)?;
    }
    Ok(lock)
}
