//! The log's directory: names of segment and spare files, and file operations whose errors name the
//! file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::config::Config;
use crate::error::FileError;
use crate::files::{File, Files, Lock};
use crate::room::Room;

const SEGMENT_SUFFIX: &str = ".seg";
const SPARE_SUFFIX: &str = ".spare";
const LOCK_NAME: &str = "LOCK";

/// Zeros are written in pieces of this size when segments are prewritten.
const PREWRITE_BYTES: usize = 1 << 20;

/// The directory of the segments. Clones refer to the same directory.
///
/// If the disk is full, renaming, removing and persisting wait for free space. Creating a file
/// fails instead; the caller then removes the incomplete file with [`Volume::discard`].
#[derive(Clone, Debug)]
pub(crate) struct Volume {
    files: Arc<dyn Files>,
    dir: PathBuf,
    sync: bool,
    sync_delay: Duration,
    room: Arc<Room>,
}

/// The offset in a file, and the bytes that belong there.
pub(crate) type Piece<'a> = (u64, &'a [u8]);

/// A file with reserved blocks that can become a segment. Its content is meaningless.
#[derive(Debug)]
pub(crate) struct Spare {
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn File>,
    pub(crate) bytes: u64,
}

/// The files in the directory.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// Numbers of the segments, ascending.
    pub(crate) segments: Vec<u64>,
    /// Paths of the spare files.
    pub(crate) spares: Vec<PathBuf>,
}

impl Volume {
    /// Creates the volume of a log.
    pub(crate) fn new(files: Arc<dyn Files>, config: &Config, room: Arc<Room>) -> Volume {
        Volume {
            files,
            dir: config.dir.clone(),
            sync: config.sync,
            sync_delay: config.sync_delay,
            room,
        }
    }

    /// Returns the tracker of free space on its disk.
    pub(crate) fn room(&self) -> &Arc<Room> {
        &self.room
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the path of a segment.
    pub(crate) fn segment_path(&self, seq: u64) -> PathBuf {
        self.dir.join(format!("{seq:016x}{SEGMENT_SUFFIX}"))
    }

    /// Creates the directory, and the parent directory of `outside`.
    pub(crate) fn create_dirs(&self, outside: &Path) -> Result<(), FileError> {
        for dir in [&self.dir, parent(outside)] {
            self.files.create_dir(dir).map_err(failed("create", dir))?;
            // The new name is an entry of the parent directory.
            self.sync_dir_of(dir)?;
        }
        Ok(())
    }

    /// Locks the directory. Returns `None` if it is locked already.
    pub(crate) fn lock(&self) -> Result<Option<Box<dyn Lock>>, FileError> {
        let path = self.dir.join(LOCK_NAME);
        match self.files.lock(&path) {
            Ok(lock) => Ok(Some(lock)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(failed("lock", &path)(error)),
        }
    }

    /// Lists the segments and spares in the directory.
    pub(crate) fn list(&self) -> Result<Listing, FileError> {
        let mut listing = Listing::default();
        for name in self
            .files
            .list(&self.dir)
            .map_err(failed("list", &self.dir))?
        {
            if let Some(digits) = name.strip_suffix(SEGMENT_SUFFIX) {
                listing
                    .segments
                    .extend(u64::from_str_radix(digits, 16).ok());
            } else if name.ends_with(SPARE_SUFFIX) {
                listing.spares.push(self.dir.join(name));
            }
        }
        listing.segments.sort_unstable();
        Ok(listing)
    }

    /// Opens a file. Returns `None` if it does not exist.
    pub(crate) fn open(&self, path: &Path) -> Result<Option<Arc<dyn File>>, FileError> {
        match self.files.open(path) {
            Ok(file) => Ok(Some(file)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("open", path)(error)),
        }
    }

    /// Creates a file of `bytes` zeros. Neither its content nor its name is durable.
    pub(crate) fn create(&self, path: &Path, bytes: u64) -> Result<Arc<dyn File>, FileError> {
        let file = self.files.create(path).map_err(failed("create", path))?;
        file.allocate(bytes)
            .map_err(failed("reserve space for", path))?;
        Ok(file)
    }

    /// Creates a spare, with `number` in its name, and syncs it.
    pub(crate) fn create_spare(
        &self,
        number: u64,
        bytes: u64,
        prewrite: bool,
    ) -> Result<Spare, FileError> {
        let path = self.dir.join(format!("new-{number}{SPARE_SUFFIX}"));
        let file = self.create(&path, bytes)?;
        if prewrite {
            let zeros = vec![0; PREWRITE_BYTES];
            let mut at = 0;
            while at < bytes {
                let len = (bytes - at).min(zeros.len() as u64);
                write_at(
                    &*file,
                    &path,
                    &zeros[..usize::try_from(len).expect("at most 1 MiB")],
                    at,
                )?;
                at += len;
            }
        }
        self.sync(&*file, &path)?;
        Ok(Spare { path, file, bytes })
    }

    /// Turns the segment `seq` into a spare.
    pub(crate) fn recycle(
        &self,
        seq: u64,
        file: Arc<dyn File>,
        bytes: u64,
    ) -> Result<Spare, FileError> {
        let path = self.dir.join(format!("{seq:016x}{SPARE_SUFFIX}"));
        self.rename(&self.segment_path(seq), &path)?;
        Ok(Spare { path, file, bytes })
    }

    /// Renames a file. The new name is durable once its directory is synced.
    pub(crate) fn rename(&self, from: &Path, to: &Path) -> Result<(), FileError> {
        let rename = || self.files.rename(from, to).map_err(failed("rename", from));
        self.room.wait(rename)
    }

    /// Removes a file. The removal is durable once its directory is synced.
    pub(crate) fn remove(&self, path: &Path) -> Result<(), FileError> {
        let remove = || self.files.remove(path).map_err(failed("remove", path));
        self.room.wait(remove)
    }

    /// Removes a spare file to free its blocks. Ignores errors, because opening the log removes all
    /// spares.
    pub(crate) fn discard(&self, path: &Path) {
        drop(self.files.remove(path));
    }

    /// Writes `bytes` at `at` without syncing them.
    pub(crate) fn write(
        &self,
        file: &dyn File,
        path: &Path,
        (at, bytes): Piece<'_>,
    ) -> Result<(), FileError> {
        self.room.wait(|| write_at(file, path, bytes, at))
    }

    /// Writes all `pieces` and makes them durable. Returns the time between the write and the sync.
    ///
    /// If the disk is full, calls `make_room` and writes everything again. After a failed sync it
    /// is unknown which bytes are on disk, and a later sync may succeed without writing them. The
    /// pieces are therefore read back from the disk before they count as durable.
    pub(crate) fn persist(
        &self,
        file: &dyn File,
        path: &Path,
        pieces: &[Piece<'_>],
        mut make_room: impl FnMut(),
    ) -> Result<Instant, FileError> {
        let mut is_repeated = false;
        self.room.wait(|| {
            let attempt = || {
                for (at, bytes) in pieces {
                    write_at(file, path, bytes, *at)?;
                }
                let written = Instant::now();
                self.sync(file, path)?;
                if is_repeated {
                    check(file, path, pieces)?;
                }
                Ok(written)
            };
            let done = attempt();
            if done.as_ref().is_err_and(FileError::is_full) {
                is_repeated = true;
                make_room();
            }
            done
        })
    }

    /// Makes a file's content durable. Fails if the disk is full.
    pub(crate) fn sync(&self, file: &dyn File, path: &Path) -> Result<(), FileError> {
        if self.sync {
            std::thread::sleep(self.sync_delay);
            file.sync().map_err(failed("sync", path))
        } else {
            Ok(())
        }
    }

    /// Makes the names in the segments' directory durable.
    pub(crate) fn sync_dir(&self) -> Result<(), FileError> {
        self.sync_names(&self.dir)
    }

    /// Makes the names in the directory of `path` durable.
    pub(crate) fn sync_dir_of(&self, path: &Path) -> Result<(), FileError> {
        self.sync_names(parent(path))
    }

    fn sync_names(&self, dir: &Path) -> Result<(), FileError> {
        if !self.sync {
            return Ok(());
        }
        // Repeating the sync of a directory is safe: names are in the file system's journal, not in
        // pages that a failed sync may drop.
        self.room
            .wait(|| self.files.sync_dir(dir).map_err(failed("sync", dir)))
    }
}

/// Returns the directory of a path. For a bare file name, this is the current directory.
fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Returns a function that turns an I/O error into a [`FileError`] with the attempted action and
/// the path.
pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError {
        action,
        path: path.to_path_buf(),
        source: Arc::new(source),
    }
}

/// Writes `bytes` at `at`.
pub(crate) fn write_at(
    file: &dyn File,
    path: &Path,
    bytes: &[u8],
    at: u64,
) -> Result<(), FileError> {
    file.write_at(bytes, at).map_err(failed("write", path))
}

/// Reads `pieces` back from the disk and fails if any of them differs.
fn check(file: &dyn File, path: &Path, pieces: &[Piece<'_>]) -> Result<(), FileError> {
    file.forget().map_err(failed("read back", path))?;
    for (at, bytes) in pieces {
        let mut found = vec![0; bytes.len()];
        file.read_at(&mut found, *at)
            .map_err(failed("read back", path))?;
        if found != *bytes {
            let lost = io::Error::new(
                io::ErrorKind::InvalidData,
                "the disk does not hold the bytes that were synced",
            );
            return Err(failed("read back", path)(lost));
        }
    }
    Ok(())
}

/// Reads a whole file.
pub(crate) fn read_all(file: &dyn File, path: &Path) -> Result<Vec<u8>, FileError> {
    let len = file.len().map_err(failed("measure", path))?;
    let mut bytes = vec![0; usize::try_from(len).expect("files of the log fit into memory")];
    file.read_at(&mut bytes, 0).map_err(failed("read", path))?;
    Ok(bytes)
}
