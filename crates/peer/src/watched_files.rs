//! Values that are made from files, such as certificates and keys, and made again when the files change.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use longhaul_types::text;
use parking_lot::RwLock;

/// A file cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {path}: {cause}")]
pub struct UnreadableFile {
    /// The file.
    pub path: PathBuf,
    /// The reason.
    pub cause: io::Error,
}

/// Makes the value from the contents of the files, in their order, as [`text::decode_trimmed`] returns them.
type Make<T, E> = Box<dyn Fn(&[Vec<u8>]) -> Result<T, E> + Send + Sync>;

/// A value that is made from files.
pub struct WatchedFiles<T, E> {
    paths: Vec<PathBuf>,
    make: Make<T, E>,
    current: RwLock<Made<T>>,
}

struct Made<T> {
    contents: Vec<Vec<u8>>,
    value: Arc<T>,
}

/// The outcome of a check for changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reload {
    /// The changed files are in use.
    Taken,
    /// The changed files cannot be used, so the value is still made from the old ones.
    Rejected,
}

impl<T, E> WatchedFiles<T, E>
where
    T: Send + Sync + 'static,
    E: From<UnreadableFile> + Display + Send + 'static,
{
    /// Reads the files and makes the value.
    ///
    /// # Errors
    /// A file cannot be read, or `make` fails.
    pub fn load(
        paths: Vec<PathBuf>,
        make: impl Fn(&[Vec<u8>]) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, E> {
        let contents = read(&paths)?;
        let value = Arc::new(make(&contents)?);
        Ok(Arc::new(Self {
            paths,
            make: Box::new(make),
            current: RwLock::new(Made { contents, value }),
        }))
    }

    /// Returns the value.
    #[must_use]
    pub fn current(&self) -> Arc<T> {
        self.current.read().value.clone()
    }

    /// Reads the files again. Returns whether they have changed.
    ///
    /// # Errors
    /// The changed files cannot be used. The value stays as it is.
    pub fn refresh(&self) -> Result<bool, E> {
        let contents = read(&self.paths)?;
        if contents == self.current.read().contents {
            return Ok(false);
        }
        let value = Arc::new((self.make)(&contents)?);
        *self.current.write() = Made { contents, value };
        Ok(true)
    }

    /// Checks the files at each interval, and calls `on_change` after a change. `what` names the content in the log. Never
    /// returns.
    pub async fn keep_fresh(
        self: Arc<Self>,
        interval: Duration,
        what: &'static str,
        on_change: impl Fn(Reload) + Send,
    ) {
        let mut interval = tokio::time::interval(interval);
        let mut complained = None;
        loop {
            interval.tick().await;
            let files = self.clone();
            // After a panic, try again at the next interval.
            let Ok(outcome) = tokio::task::spawn_blocking(move || files.refresh()).await else {
                continue;
            };
            match outcome {
                Ok(changed) => {
                    complained = None;
                    if changed {
                        on_change(Reload::Taken);
                        tracing::info!("the changed {what} is in use");
                    }
                }
                Err(error) => {
                    let complaint = error.to_string();
                    if complained.as_ref() != Some(&complaint) {
                        on_change(Reload::Rejected);
                        tracing::warn!(
                            error = complaint,
                            "the changed {what} cannot be used; keeping the old one"
                        );
                        complained = Some(complaint);
                    }
                }
            }
        }
    }
}

fn read(paths: &[PathBuf]) -> Result<Vec<Vec<u8>>, UnreadableFile> {
    let contents = paths.iter().map(|path| {
        let read = std::fs::read(path);
        let read = read.and_then(|bytes| Ok(text::decode_trimmed(&bytes)?.into_bytes()));
        read.map_err(|cause| UnreadableFile {
            path: path.clone(),
            cause,
        })
    });
    contents.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    enum Invalid {
        #[error(transparent)]
        File(#[from] UnreadableFile),
        #[error("it is empty")]
        Empty,
    }

    #[test]
    fn a_bad_change_keeps_the_old_value() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        std::fs::write(&path, "one").expect("written");
        let files = WatchedFiles::load(vec![path.clone()], |contents| {
            match contents[0].is_empty() {
                true => Err(Invalid::Empty),
                false => Ok(contents[0].len()),
            }
        });
        let files = files.expect("readable");
        assert!(matches!(files.refresh(), Ok(false)));
        std::fs::write(&path, "").expect("written");
        assert!(matches!(files.refresh(), Err(Invalid::Empty)));
        std::fs::remove_file(&path).expect("removed");
        assert!(matches!(files.refresh(), Err(Invalid::File(_))));
        assert_eq!(*files.current(), 3);
        std::fs::write(&path, "four").expect("written");
        assert!(matches!(files.refresh(), Ok(true)));
        assert_eq!(*files.current(), 4);
    }
}
