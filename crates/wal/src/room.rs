//! Repeats file operations that fail because the disk is full.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use crate::error::FileError;
use crate::queue::lock;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Repeats operations until the disk of the log has free space. While the log is being opened or
/// closed, a full disk is an error instead.
pub(crate) struct Room {
    dir: PathBuf,
    is_awaited: AtomicBool,
    full_since: Mutex<Option<Instant>>,
    /// See [`crate::Wal::report_full_disk`].
    reported_at: OnceLock<Instant>,
    pause: Arc<dyn Fn(Duration) + Send + Sync>,
}

impl Room {
    /// Creates the tracker for the disk of `dir`. A full disk is an error until
    /// [`Room::set_awaited`] changes that. `pause` waits between two attempts.
    pub(crate) fn new(dir: PathBuf, pause: Arc<dyn Fn(Duration) + Send + Sync>) -> Room {
        Room {
            dir,
            is_awaited: AtomicBool::new(false),
            full_since: Mutex::default(),
            reported_at: OnceLock::new(),
            pause,
        }
    }

    /// Sets whether operations wait while the disk is full. If they no longer do, one that is
    /// already waiting fails with its next attempt.
    pub(crate) fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Ordering::Relaxed);
    }

    /// Returns the directory of the log.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Makes the disk count as full from now on.
    pub(crate) fn report_full(&self) {
        self.reported_at.get_or_init(Instant::now);
    }

    /// Returns how long ago the disk was reported as full, if it was.
    pub(crate) fn reported_for(&self) -> Option<Duration> {
        self.reported_at.get().map(Instant::elapsed)
    }

    /// Returns for how long the disk has been full; `None` if no operation waits for free space
    /// and nothing was reported.
    pub(crate) fn lacking_for(&self) -> Option<Duration> {
        let waited = lock(&self.full_since).map(|since| since.elapsed());
        waited.max(self.reported_for())
    }

    /// Repeats `act` as long as it fails because the disk is full.
    pub(crate) fn wait<T>(
        &self,
        mut act: impl FnMut() -> Result<T, FileError>,
    ) -> Result<T, FileError> {
        loop {
            let done = act();
            let is_full = done.as_ref().is_err_and(|error| error.is_full());
            let waits = is_full && self.is_awaited.load(Ordering::Relaxed);
            let mut full_since = lock(&self.full_since);
            if !waits {
                *full_since = None;
                return done;
            }
            full_since.get_or_insert_with(Instant::now);
            drop(full_since);
            (self.pause)(PAUSE);
        }
    }
}

impl fmt::Debug for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Room")
            .field("dir", &self.dir)
            .field("is_awaited", &self.is_awaited)
            .field("full_since", &self.full_since)
            .finish_non_exhaustive()
    }
}
