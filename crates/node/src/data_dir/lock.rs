//! An advisory lock (`flock`) on the data directory, so that only one process uses it. The system releases it when the
//! process ends, also after a crash.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use longhaul_cluster::durable_file::{FileError, failed};
use longhaul_process::Process;

pub(super) const FILE_NAME: &str = "LOCK";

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
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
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
