//! An advisory lock (`flock`) on the data directory, so that only one process uses it. The system releases it when the
//! process ends, also after a crash.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use longhaul_cluster::durable_file::{FileError, failed};
use longhaul_process::Process;

pub(super) const FILE_NAME: &str = "LOCK";

/// How often, and how long each time, a process waits for others that only check whether the lock is held.
const PROBE_WAITS_MAX: u32 = 1_000;
const PROBE_WAIT: Duration = Duration::from_millis(5);

/// The lock on a directory. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct DirLock {
    /// Closing the file releases the lock.
    _file: File,
}

/// The reason why the lock was not acquired.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds it.
    #[error("{dir} is in use by {holder}; stop it, or choose another data directory with --data")]
    InUse {
        /// The directory.
        dir: PathBuf,
        /// The process that holds the lock, as far as it is known.
        holder: String,
    },
    /// The lock file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
}

impl DirLock {
    /// Locks the file `LOCK` in `dir` and writes the id of this process into it, for the error message of other
    /// processes.
    pub(super) fn take(dir: &Path) -> Result<Self, LockError> {
        let path = dir.join(FILE_NAME);
        // Not truncated: until the lock is acquired, the file has the process id of the holder.
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(failed("create", &path))?;
        match lock_after_probes(&file) {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => {
                return Err(LockError::InUse {
                    dir: dir.to_owned(),
                    holder: holder(&mut file),
                });
            }
            Err(error) => return Err(failed("lock", &path)(error.into()).into()),
        }
        let written = file
            .set_len(0)
            .and_then(|()| file.rewind())
            .and_then(|()| writeln!(file, "{}", std::process::id()));
        written.map_err(failed("write", &path))?;
        Ok(Self { _file: file })
    }

    /// Takes the lock if the lock file exists and no process holds it. Neither waits nor changes the directory.
    pub(super) fn take_if_free(dir: &Path) -> Option<Self> {
        let mut options = OpenOptions::new();
        let file = options.write(true).open(dir.join(FILE_NAME)).ok()?;
        flock(&file, FlockOperation::NonBlockingLockExclusive).ok()?;
        Some(Self { _file: file })
    }

    /// Returns whether a process holds the lock. The probe takes a shared lock, so that others can tell it from a holder.
    pub(super) fn is_held(dir: &Path) -> bool {
        File::open(dir.join(FILE_NAME)).is_ok_and(|file| {
            flock(&file, FlockOperation::NonBlockingLockShared) == Err(Errno::WOULDBLOCK)
        })
    }
}

/// Takes the exclusive lock. Waits for probes, but not for a holder.
fn lock_after_probes(file: &File) -> Result<(), Errno> {
    for _ in 0..PROBE_WAITS_MAX {
        match flock(file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => {}
            outcome => return outcome,
        }
        flock(file, FlockOperation::NonBlockingLockShared)?;
        flock(file, FlockOperation::Unlock)?;
        std::thread::sleep(PROBE_WAIT);
    }
    Err(Errno::WOULDBLOCK)
}

fn holder(file: &mut File) -> String {
    let mut text = String::new();
    // If the holder has not written its id yet, it stays unknown.
    let read = file.read_to_string(&mut text);
    let pid: Option<u32> = read.ok().and_then(|_| text.trim().parse().ok());
    match (pid, pid.and_then(|pid| Process { pid }.name())) {
        (Some(pid), Some(name)) => format!("{name} (process {pid})"),
        (Some(pid), None) => format!("process {pid}"),
        (None, _) => "another process".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_no_holder() {
        let dir = tempfile::tempdir().expect("a directory");
        drop(DirLock::take(dir.path()).expect("nobody holds it"));
        let probe = File::open(dir.path().join(FILE_NAME)).expect("it stays");
        flock(&probe, FlockOperation::LockShared).expect("it can be locked");
        assert!(!DirLock::is_held(dir.path()));
        let ending = std::thread::spawn(move || {
            // tidy: the lock is asked for meanwhile, and cannot tell that it waits
            std::thread::sleep(10 * PROBE_WAIT);
            drop(probe);
        });
        let _lock = DirLock::take(dir.path()).expect("it waits for the probe");
        ending.join().expect("no panic");
        assert!(DirLock::is_held(dir.path()));
        assert!(matches!(
            DirLock::take(dir.path()),
            Err(LockError::InUse { .. })
        ));
    }
}
