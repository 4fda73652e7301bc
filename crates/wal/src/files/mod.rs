//! The file operations that the log and the small files of a node need, as traits, so that a simulation can replace the disk.

use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(crate) mod real;
#[cfg(feature = "testing")]
pub(crate) mod sim;

pub use real::RealFiles;

/// A file system.
///
/// Names follow POSIX: creating, renaming and removing are durable only after [`Files::sync_dir`]
/// of the directory.
pub trait Files: Debug + Send + Sync {
    /// Creates a directory and its parents if they are missing.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns the names of the files in a directory, in no particular order.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Creates a file for reading and writing; an existing one is emptied.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Does the same for a file that only its owner may read.
    fn create_private(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.create(path)
    }

    /// Returns the whole content of a file. Fails with [`io::ErrorKind::NotFound`] if there is none.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open(path)?;
        let mut content = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
        file.read_at(&mut content, 0)?;
        Ok(content)
    }

    /// Opens an existing file for reading and writing. Fails with [`io::ErrorKind::NotFound`] if
    /// there is none.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Renames a file, replacing an existing one.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes the names in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Locks a file exclusively, until the result is dropped or the process ends. Creates the file
    /// if it is missing. Fails with [`io::ErrorKind::WouldBlock`] if it is locked already.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;
}

/// An open file. It stays readable after it was renamed or removed.
pub trait File: Debug + Send + Sync {
    /// Returns its length in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Returns whether it has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Fills `buffer` from the bytes at `at`, or fails.
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()>;

    /// Writes all of `bytes` at `at`.
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()>;

    /// Reserves blocks up to `len` and makes the file that long; new bytes read as zero.
    fn allocate(&self, len: u64) -> io::Result<()>;

    /// Makes content and length durable, like `fdatasync`. After an error, it is unknown which
    /// earlier writes are durable.
    fn sync(&self) -> io::Result<()>;

    /// Drops synced content from the page cache, so that the next read comes from the disk.
    fn forget(&self) -> io::Result<()>;
}

/// Holds a file lock until dropped.
pub trait Lock: Debug + Send + Sync {}
