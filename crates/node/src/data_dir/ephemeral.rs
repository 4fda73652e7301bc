//! Creates the temporary data directories of `longhaul dev --ephemeral`, and deletes those that killed servers have left.
//!
//! A server first locks its new directory, and then writes a mark with the directory's name. A directory that has this mark
//! but is not locked has therefore lost its server. All others are kept: a server that is just starting has no mark yet,
//! releases before 0.5 write none, and the mark in a renamed or copied directory has another name.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use longhaul_cluster::durable_file::{FileError, failed};

use super::OpenError;
use super::lock::{self, DirLock};

const PREFIX: &str = "longhaul-ephemeral-";
const MARK: &str = "delete-when-unlocked";

/// A temporary data directory, which is deleted when this is dropped.
#[derive(Debug)]
pub(super) struct EphemeralDir(PathBuf);

impl EphemeralDir {
    /// Creates and locks a directory in `parent` that only this user can read.
    pub(super) fn create(parent: &Path) -> Result<(Self, DirLock), OpenError> {
        let dir = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent);
        let dir = Self(dir.map_err(failed("create a directory in", parent))?.keep());
        let lock = DirLock::take(dir.path())?;
        let mark = dir.path().join(MARK);
        fs::write(&mark, name_of(dir.path())).map_err(failed("write", &mark))?;
        Ok((dir, lock))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for EphemeralDir {
    fn drop(&mut self) {
        // After a failure, the directory still has its mark, so the next server tries again.
        let _ = remove(&self.0);
    }
}

/// Deletes this user's ephemeral data directories in `parent` whose servers no longer run. Skips those that cannot be deleted.
pub fn remove_abandoned(parent: &Path) {
    remove_abandoned_of(rustix::process::geteuid().as_raw(), parent);
}

fn remove_abandoned_of(user: u32, parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let dir = entry.path();
        // The mark is read before locking, which would disturb a starting server, and again after it, because a server may
        // have kept the directory in between.
        if name_of(&dir).starts_with(PREFIX.as_bytes())
            && fs::symlink_metadata(&dir).is_ok_and(|it| it.is_dir() && it.uid() == user)
            && is_marked(&dir)
            && let Some(_lock) = DirLock::take_if_free(&dir)
            && is_marked(&dir)
            && let Err(error) = remove(&dir)
        {
            tracing::warn!(%error, dir = %dir.display(), "cannot delete the data of a killed ephemeral server");
        }
    }
}

/// Makes a locked directory permanent. A user can pass the directory of a crashed server to `--data`.
pub(super) fn keep(dir: &Path) -> Result<(), FileError> {
    if !is_marked(dir) {
        return Ok(());
    }
    let mark = dir.join(MARK);
    fs::remove_file(&mark).map_err(failed("delete", &mark))
}

fn is_marked(dir: &Path) -> bool {
    fs::read(dir.join(MARK)).is_ok_and(|name| name == name_of(dir))
}

fn name_of(dir: &Path) -> &[u8] {
    dir.file_name().unwrap_or_default().as_bytes()
}

/// Deletes the mark and the lock file last, so that another process can finish the job if this one is killed.
fn remove(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else if entry.file_name() != MARK && entry.file_name() != lock::FILE_NAME {
            fs::remove_file(entry.path())?;
        }
    }
    fs::remove_dir_all(dir)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::time::SystemTime;

    use super::*;
    use crate::data_dir::{DataDir, Fresh};

    /// Creates a directory with the files that a killed server leaves.
    fn abandoned(parent: &Path, name: &str) -> PathBuf {
        let dir = parent.join(name);
        fs::create_dir_all(dir.join("reserve")).expect("created");
        for (file, content) in [("reserve/1", "data"), (lock::FILE_NAME, "1"), (MARK, name)] {
            fs::write(dir.join(file), content).expect("written");
        }
        dir
    }

    #[test]
    fn only_marked_directories_without_a_server_are_deleted() {
        let parent = tempfile::tempdir().expect("a directory");
        let parent = parent.path();
        let killed = abandoned(parent, "longhaul-ephemeral-killed");
        let (running, _lock) = EphemeralDir::create(parent).expect("created");
        assert!(is_marked(running.path()));
        // Its server has created the lock file, but has not locked it yet.
        let starting = abandoned(parent, "longhaul-ephemeral-starting");
        fs::remove_file(starting.join(MARK)).expect("deleted");
        let renamed = parent.join("longhaul-ephemeral-saved");
        fs::rename(abandoned(parent, "longhaul-ephemeral-1"), &renamed).expect("renamed");
        let other_name = abandoned(parent, "longhaul-a1B2c3");
        let link = parent.join("longhaul-ephemeral-link");
        let target = abandoned(&parent.join("elsewhere"), "longhaul-ephemeral-link");
        symlink(&target, &link).expect("linked");
        symlink(&target, killed.join("link")).expect("linked");

        remove_abandoned(parent);

        assert!(!killed.exists());
        assert!(running.path().exists());
        for kept in [starting, renamed, other_name, link, target] {
            assert!(kept.join("reserve/1").exists(), "{}", kept.display());
        }
    }

    #[test]
    fn directories_of_other_users_are_kept() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = abandoned(parent.path(), "longhaul-ephemeral-1");
        let owner = fs::metadata(&dir).expect("exists").uid();
        remove_abandoned_of(owner + 1, parent.path());
        assert!(dir.exists());
        remove_abandoned_of(owner, parent.path());
        assert!(!dir.exists());
    }

    #[test]
    fn a_directory_that_was_passed_to_data_is_kept() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = abandoned(parent.path(), "longhaul-ephemeral-1");
        let fresh = Fresh {
            directory: [1; 16],
            now: SystemTime::UNIX_EPOCH,
            rejoin: false,
        };
        drop(DataDir::open(&dir, fresh).expect("opened"));
        remove_abandoned(parent.path());
        assert!(dir.join("identity.json").exists());
    }
}
