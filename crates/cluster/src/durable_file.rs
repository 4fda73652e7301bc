//! Small files that are replaced atomically: after a crash, they have either the old or the new content.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use longhaul_wal::{Files, RealFiles};

/// A file operation that failed.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot {action} {path}: {}",
    longhaul_process::explain_file_error(path, source)
)]
pub struct FileError {
    /// The failed operation, as a verb.
    pub action: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The system's error.
    pub source: io::Error,
}

impl FileError {
    /// Returns whether the only problem is a full disk or a used-up quota.
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(
            self.source.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        )
    }
}

/// Converts a system error to one that names the operation and the file.
pub fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError {
        action,
        path: path.to_owned(),
        source,
    }
}

/// Whether writes are synced to disk. They need not be for data that is deleted with the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sync {
    /// When a function returns, its effect survives a power failure.
    Always,
    /// Never.
    Never,
}

/// A small file, which need not exist.
#[derive(Debug, Clone)]
pub struct DurableFile {
    /// Its file system.
    pub files: Arc<dyn Files>,
    /// Its path.
    pub path: PathBuf,
    /// Whether changes are synced.
    pub sync: Sync,
}

impl DurableFile {
    /// Returns a file of the operating system.
    pub fn real(path: impl Into<PathBuf>, sync: Sync) -> Self {
        Self {
            files: Arc::new(RealFiles),
            path: path.into(),
            sync,
        }
    }

    /// Returns its content; `None` if there is no such file.
    ///
    /// # Errors
    /// [`FileError`].
    pub fn read(&self) -> Result<Option<Vec<u8>>, FileError> {
        match self.files.read(&self.path) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("read", &self.path)(error)),
        }
    }

    /// Returns whether there is a file or a directory with its name.
    #[must_use]
    pub fn exists(&self) -> bool {
        let names = self.files.list(self.directory()).unwrap_or_default();
        names.iter().any(|name| self.path.ends_with(name))
    }

    /// Replaces its content: writes and syncs a temporary file in the same directory, renames it, and syncs the
    /// directory.
    ///
    /// # Errors
    /// [`FileError`].
    pub fn replace(&self, content: &[u8]) -> Result<(), FileError> {
        let draft = self.path.with_extension("draft");
        let file = self.files.create_private(&draft);
        let file = file.map_err(failed("create", &draft))?;
        file.write_at(content, 0).map_err(failed("write", &draft))?;
        if self.sync == Sync::Always {
            file.sync().map_err(failed("sync", &draft))?;
        }
        let renamed = self.files.rename(&draft, &self.path);
        renamed.map_err(failed("rename", &draft))?;
        self.sync_directory()
    }

    /// Creates it without content, as a mark.
    ///
    /// # Errors
    /// [`FileError`].
    pub fn create_empty(&self) -> Result<(), FileError> {
        let created = self.files.create(&self.path);
        created.map_err(failed("write in", self.directory()))?;
        self.sync_directory()
    }

    /// Syncs its directory, so that created, renamed and removed files survive a crash.
    ///
    /// # Errors
    /// [`FileError`].
    pub fn sync_directory(&self) -> Result<(), FileError> {
        if self.sync == Sync::Never {
            return Ok(());
        }
        let synced = self.files.sync_dir(self.directory());
        synced.map_err(failed("sync", self.directory()))
    }

    fn directory(&self) -> &Path {
        let parent = self.path.parent().filter(|it| !it.as_os_str().is_empty());
        parent.unwrap_or(Path::new("."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_leaves_one_file_with_the_new_content() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = DurableFile::real(dir.path().join("a.json"), Sync::Always);
        assert_eq!(file.read().expect("readable"), None);
        for content in [b"one".as_slice(), b"two"] {
            file.replace(content).expect("written");
            assert_eq!(file.read().expect("readable").as_deref(), Some(content));
        }
        assert_eq!(std::fs::read_dir(dir.path()).expect("listed").count(), 1);
        let found = std::fs::metadata(&file.path).expect("it exists");
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&found) & 0o777, 0o600);
    }

    #[test]
    fn errors_name_the_file() {
        let error = DurableFile::real("/nowhere/at/all.json", Sync::Always)
            .replace(b"")
            .expect_err("no directory");
        assert!(
            error.to_string().contains("/nowhere/at/all.draft"),
            "{error}"
        );
    }
}
