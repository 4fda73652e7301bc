//! Disk space that is reserved for starts on a full disk, because a start has to write a little before the node can
//! serve reads.
//!
//! The reserve consists of a few files. A start that finds the disk full deletes one after the other. When there is
//! enough free space again, the node creates them anew.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, fallocate, statvfs, syncfs};
use rustix::io::Errno;

const DIRECTORY: &str = "reserve";
const PIECES: u64 = 4;
/// Several megabytes, because btrfs needs that much free space to rename a file where a quota is enforced.
const PIECE_BYTES: u64 = 8 << 20;
/// With less free space than this, the reserve is not filled, because the space is needed for data.
const PLENTY_BYTES: u64 = 4 * PIECES * PIECE_BYTES;

/// Minimum time between the deletions of two files: some file systems take a while until the space of a deleted file
/// can be used.
pub(crate) const PAUSE: Duration = Duration::from_secs(1);

/// The reserve of one data directory. Clones share the time of the last deletion, so that together they keep to
/// [`PAUSE`]. The default has no files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reserve {
    dir: Option<PathBuf>,
    given: Arc<Mutex<Option<Instant>>>,
}

impl Reserve {
    /// Returns the reserve of the data directory `data`. Its files need not exist.
    pub(crate) fn of(data: &Path) -> Self {
        Self {
            dir: Some(data.join(DIRECTORY)),
            given: Arc::default(),
        }
    }

    /// Deletes one file of the reserve, unless one was deleted less than [`PAUSE`] ago or none is left. Blocks.
    pub(crate) fn give(&self) {
        let Some(dir) = &self.dir else { return };
        let mut given = self.given.lock();
        if given.is_some_and(|given| given.elapsed() < PAUSE) {
            return;
        }
        if self.pieces().any(|piece| fs::remove_file(piece).is_ok()) {
            // Without this, the space may count as used for another half a minute.
            drop(File::open(dir).map(syncfs));
            *given = Some(Instant::now());
        }
    }

    /// Creates the missing files, if there is enough free space.
    ///
    /// # Errors
    /// A file cannot be created; what was written of it is deleted.
    pub(crate) fn fill(&self) -> io::Result<()> {
        let Some(dir) = &self.dir else { return Ok(()) };
        let missing: Vec<PathBuf> = self.pieces().filter(|piece| !piece.exists()).collect();
        if missing.is_empty() {
            return Ok(());
        }
        fs::create_dir_all(dir)?;
        let disk = statvfs(dir)?;
        if disk.f_bavail * disk.f_frsize < PLENTY_BYTES {
            return Ok(());
        }
        missing.iter().try_for_each(|piece| {
            let taken = occupy(&mut File::create(piece)?, PIECE_BYTES);
            taken.inspect_err(|_| drop(fs::remove_file(piece)))
        })
    }

    fn pieces(&self) -> impl Iterator<Item = PathBuf> {
        (1..=PIECES).filter_map(|number| Some(self.dir.as_ref()?.join(number.to_string())))
    }
}

/// Makes an empty file really occupy `bytes`. On file systems without `fallocate`, or with compression, it is filled with
/// random bytes.
pub(crate) fn occupy(file: &mut File, bytes: u64) -> io::Result<()> {
    match fallocate(&*file, FallocateFlags::empty(), 0, bytes) {
        Ok(()) if file.metadata()?.blocks() * 512 >= bytes => Ok(()),
        Err(full @ (Errno::NOSPC | Errno::DQUOT)) => Err(full.into()),
        _ => {
            io::copy(&mut File::open("/dev/urandom")?.take(bytes), file)?;
            file.sync_all()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_deleted_file_by_file_and_filled_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let left = || {
            let files = fs::read_dir(dir.path().join(DIRECTORY)).expect("listed");
            let blocks =
                files.map(|file| file.expect("listed").metadata().expect("there").blocks());
            blocks.sum::<u64>() * 512 / PIECE_BYTES
        };
        let reserve = Reserve::of(dir.path());
        reserve.give();
        reserve.fill().expect("there is room");
        assert_eq!(left(), PIECES);
        reserve.give();
        reserve.clone().give();
        assert_eq!(left(), PIECES - 1, "one at a time");
        for expected in (0..PIECES - 1).rev().chain([0]) {
            Reserve::of(dir.path()).give();
            assert_eq!(left(), expected);
        }
        reserve.fill().expect("there is room");
        assert_eq!(left(), PIECES);
    }
}
