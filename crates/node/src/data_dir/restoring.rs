//! Fills a data directory from a backup. The directory may be a mount point, and its parent need not be writable.
//!
//! ```text
//! DATA/.restoring/…  ─ move ─►  DATA/…, identity.json last  ─►  first start removes the mark `restored`
//! ```
//!
//! Until `identity.json` has moved, the directory belongs to no node: a server rejects it, and another restore begins anew.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use longhaul_cluster::durable_file::{DurableFile, FileError, Sync, failed};

use super::identity::FILE_NAME as IDENTITY;
use super::lock::{DirLock, FILE_NAME as LOCK};
use super::{BEFORE_RECOVERY, CREDENTIALS, DATA, OpenError, create};

/// The directory that is filled.
pub(super) const DRAFT: &str = ".restoring";

/// Marks data that was restored, and has not been served yet.
pub(super) const MARK: &str = "restored";

/// The old data while it is moved aside.
pub(super) const MOVING: &str = ".moving-aside";

/// A locked data directory that is being restored.
pub(crate) struct Restoring {
    target: PathBuf,
    _lock: DirLock,
}

impl Restoring {
    /// Locks the directory, and removes what an interrupted restore has left.
    ///
    /// # Errors
    /// The directory has the data of a node, is in use, or cannot be written.
    pub(crate) fn begin(target: &Path) -> Result<Self, OpenError> {
        if !target.exists() {
            create_for_owner(target)?;
        }
        let lock = DirLock::take(target)?;
        if has_data(target) {
            return Err(OpenError::NotEmpty {
                dir: target.to_owned(),
            });
        }
        remove_data(target)?;
        remove(&target.join(DRAFT))?;
        Ok(Self {
            target: target.to_owned(),
            _lock: lock,
        })
    }

    /// Returns the directory to fill, as a data directory.
    pub(crate) fn draft(&self) -> PathBuf {
        self.target.join(DRAFT)
    }

    /// Moves the content of the draft into the data directory. If root restores, the owner of the directory gets the files.
    pub(crate) fn finish(self) -> Result<(), FileError> {
        let (draft, target) = (self.draft(), &self.target);
        fs::write(draft.join(MARK), "").map_err(failed("write in", &draft))?;
        if rustix::process::geteuid().is_root() {
            let owner = fs::metadata(target).map_err(failed("read", target))?;
            for path in [&draft, &target.join(LOCK)] {
                give(path, &owner).map_err(failed("change the owner of", path))?;
            }
        }
        let move_up = |name: &Path| {
            let (from, to) = (draft.join(name), target.join(name));
            remove(&to)?;
            fs::rename(&from, &to).map_err(failed("move", &from))?;
            DurableFile::real(to, Sync::Always).sync_directory()
        };
        let entries = fs::read_dir(&draft).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        for entry in entries.map_err(failed("read", &draft))? {
            let name = entry.file_name();
            if name != IDENTITY && name != LOCK {
                move_up(name.as_ref())?;
            }
        }
        move_up(IDENTITY.as_ref())?;
        remove(&draft)
    }
}

/// Creates a data directory. If root does that in the directory of another user, such as the volume of a container, that user gets it.
fn create_for_owner(target: &Path) -> Result<(), FileError> {
    let target = std::path::absolute(target).map_err(failed("find", target))?;
    let topmost = target.ancestors().take_while(|it| !it.exists()).last();
    create(&target)?;
    if let Some((topmost, above)) = topmost.and_then(|it| Some((it, it.parent()?)))
        && rustix::process::geteuid().is_root()
    {
        let owner = fs::metadata(above).map_err(failed("read", above))?;
        give(topmost, &owner).map_err(failed("change the owner of", topmost))?;
    }
    Ok(())
}

/// A directory that is removed when this is dropped, unless it is kept.
pub(crate) struct Scratch(pub(crate) PathBuf);

impl Scratch {
    pub(crate) fn keep(mut self) {
        self.0.clear();
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // If this fails, the next attempt removes the rest.
        if !self.0.as_os_str().is_empty() {
            drop(remove(&self.0));
        }
    }
}

/// Moves the data of a node into [`BEFORE_RECOVERY`] in `dir`, except for the entry `kept`. The caller has locked `dir`.
pub(crate) fn move_aside(dir: &Path, kept: &str) -> Result<(), FileError> {
    let moving = dir.join(MOVING);
    create(&moving)?;
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    for entry in entries.map_err(failed("read", dir))? {
        let name = entry.file_name();
        if ![MOVING, LOCK, CREDENTIALS, "lost+found", kept]
            .iter()
            .any(|it| name == *it)
        {
            fs::rename(entry.path(), moving.join(name)).map_err(failed("move", &entry.path()))?;
        }
    }
    DurableFile::real(moving.join(IDENTITY), Sync::Always).sync_directory()?;
    fs::rename(&moving, dir.join(BEFORE_RECOVERY)).map_err(failed("move", &moving))?;
    DurableFile::real(moving, Sync::Always).sync_directory()
}

/// Finishes a [`move_aside`] that was interrupted, if there is one.
pub(crate) fn finish_moving(dir: &Path, kept: &str) -> Result<(), OpenError> {
    if dir.join(MOVING).exists() {
        let _lock = DirLock::take(dir)?;
        move_aside(dir, kept)?;
    }
    Ok(())
}

/// Returns whether the directory has the data of a node. What an interrupted restore has left does not count.
pub(crate) fn has_data(dir: &Path) -> bool {
    let has = |name: &str| dir.join(name).exists();
    has(IDENTITY) || has(super::damaged::MOVING) || (!has(DRAFT) && DATA.into_iter().any(has))
}

/// Removes the mark durably.
pub(super) fn unmark(dir: &Path, sync: Sync) -> Result<(), FileError> {
    let mark = dir.join(MARK);
    remove(&mark)?;
    DurableFile::real(mark, sync).sync_directory()
}

/// Removes the data of a node, but not its identity.
pub(super) fn remove_data(dir: &Path) -> Result<(), FileError> {
    let mut names = DATA.into_iter().chain([super::FORMATION_RECORD]);
    names.try_for_each(|name| remove(&dir.join(name)))
}

/// Removes a file or a directory, if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), FileError> {
    let removed = match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    };
    removed.map_err(failed("remove", path))
}

/// Gives a file, or a directory with all its content, the owner and group of another file.
fn give(path: &Path, owner: &fs::Metadata) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            give(&entry?.path(), owner)?;
        }
    }
    if found.uid() == owner.uid() {
        return Ok(());
    }
    lchown(path, Some(owner.uid()), Some(owner.gid()))
}
