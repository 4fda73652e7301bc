//! Repeats writes while the disk is full. During that time, the node's log holds all changes.
//!
//! After `ENOSPC`, RocksDB continues by itself as soon as there is free space. After `EDQUOT`, it fails every write
//! with the first error until it is opened again, and its interface offers no other way to continue. So while a quota
//! is used up, a probe file of our own shows when there is space again.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// Name of the probe file. RocksDB ignores files that it does not know.
const PROBE: &str = "room.probe";
const PROBE_BYTES: usize = 1 << 20;

/// Repeats operations until the disk of a database has free space.
#[derive(Debug)]
pub(super) struct Room {
    /// The database's directory.
    dir: PathBuf,
    /// Whether operations wait for free space. While the database is being opened, a full disk is an error instead.
    is_awaited: AtomicBool,
    /// Number of threads that wait.
    waiting: AtomicUsize,
    must_reopen: AtomicBool,
}

/// The reason why there is no space for a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lack {
    Space,
    Quota,
}

impl Room {
    pub(super) fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            is_awaited: AtomicBool::new(false),
            waiting: AtomicUsize::new(0),
            must_reopen: AtomicBool::new(false),
        }
    }

    /// Makes operations wait for free space from now on.
    pub(super) fn begin_to_wait(&self) {
        self.is_awaited.store(true, Ordering::Relaxed);
    }

    /// Returns whether operations wait for free space.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::Relaxed)
    }

    /// Repeats `act` as long as it fails because of a full disk. Blocks.
    pub(super) fn wait<T, E: AsRef<str>>(
        &self,
        mut act: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        let mut done = act();
        if lack(&done).is_none() || !self.is_awaited() {
            return done;
        }
        self.waiting.fetch_add(1, Ordering::Relaxed);
        while let Some(lack) = lack(&done) {
            thread::sleep(PAUSE);
            // Checked before the attempt: if the attempt fails although there is space, all later ones will fail, too.
            let has_room = lack == Lack::Quota && self.has_room();
            done = act();
            if has_room && self::lack(&done) == Some(Lack::Quota) {
                self.must_reopen.store(true, Ordering::Relaxed);
                break;
            }
        }
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        done
    }

    /// Returns whether an operation is waiting for free space.
    pub(super) fn is_lacking(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Returns whether RocksDB rejects all writes although there is free space again.
    pub(super) fn must_reopen(&self) -> bool {
        self.must_reopen.load(Ordering::Relaxed)
    }

    fn has_room(&self) -> bool {
        let path = self.dir.join(PROBE);
        let written = write_probe(&path);
        // If this fails, the next probe overwrites the file.
        drop(std::fs::remove_file(&path));
        written.is_ok()
    }
}

/// Removes files that RocksDB left behind when it could not open the database in `dir` because of a full disk.
/// Otherwise, each attempt would leave less space for the next one.
pub(super) fn remove_drafts(dir: &Path) {
    let Ok(current) = std::fs::read_to_string(dir.join(super::CURRENT_FILE)) else {
        return;
    };
    for file in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let name = file.file_name();
        let name = name.to_string_lossy();
        let is_old = name.starts_with("MANIFEST-") && name != current.trim_end();
        if is_old || name.ends_with(".dbtmp") {
            // If this fails, the next successful start removes the file.
            drop(std::fs::remove_file(file.path()));
        }
    }
}

/// Writes a file whose content no file system can compress.
fn write_probe(path: &Path) -> io::Result<()> {
    let words = (0..PROBE_BYTES as u64 / 8).map(|word| xxh3_64(&word.to_le_bytes()));
    let content: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
    let mut file = File::create(path)?;
    file.write_all(&content)?;
    file.sync_all()
}

fn lack<T, E: AsRef<str>>(done: &Result<T, E>) -> Option<Lack> {
    lack_in(done.as_ref().err()?.as_ref())
}

/// Recognizes a full disk by the text of an error, because RocksDB's C interface returns nothing else.
fn lack_in(error: &str) -> Option<Lack> {
    if error.contains("No space left on device") {
        Some(Lack::Space)
    } else if error.contains("Disk quota exceeded") {
        Some(Lack::Quota)
    } else {
        None
    }
}

/// Returns whether the text of an error, from RocksDB or from a file operation, says that the disk is full.
pub(crate) fn says_full(error: &str) -> bool {
    lack_in(error).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: &str =
        "IO error: No space left on device: While appending to file: state/000012.sst";
    const USED_UP: &str =
        "IO error: While appending to file: state/000012.sst: Disk quota exceeded";
    const BROKEN: &str = "IO error: While fsync: state/000012.sst: Input/output error";

    #[test]
    fn only_a_full_disk_is_waited_for_and_known_to_be_full_meanwhile() {
        let room = Room::new(Path::new("state"));
        assert_eq!(room.wait(|| Err::<(), _>(FULL)), Err(FULL));
        room.begin_to_wait();
        let mut attempts = 0;
        let done = room.wait(|| {
            attempts += 1;
            match attempts {
                1 => Err(FULL),
                _ => {
                    assert!(room.is_lacking());
                    Ok(())
                }
            }
        });
        assert_eq!((done, attempts), (Ok(()), 2));
        assert!(!room.is_lacking());
        assert_eq!(room.wait(|| Err::<(), _>(BROKEN)), Err(BROKEN));
    }

    #[test]
    fn only_drafts_are_removed() {
        let dir = tempfile::tempdir().expect("a directory");
        let files = [
            "000007.sst",
            "000012.dbtmp",
            "CURRENT",
            "MANIFEST-000005",
            "MANIFEST-000011",
        ];
        for name in files {
            std::fs::write(dir.path().join(name), "MANIFEST-000005\n").expect("written");
        }
        remove_drafts(dir.path());
        let left = files.map(|name| dir.path().join(name).exists());
        assert_eq!(left, [true, false, true, true, false]);
    }

    #[test]
    fn a_quota_is_waited_for_until_a_file_fits_and_then_the_database_must_be_reopened() {
        let dir = tempfile::tempdir().expect("a directory");
        let state_dir = dir.path().join("state");
        let room = Room::new(&state_dir);
        room.begin_to_wait();
        let mut attempts = 0;
        let done = room.wait(|| {
            attempts += 1;
            if attempts == 2 {
                assert!(room.is_lacking() && !room.must_reopen());
                std::fs::create_dir(&state_dir).expect("made");
            }
            Err::<(), _>(USED_UP)
        });
        assert_eq!((done, attempts), (Err(USED_UP), 3));
        assert!(room.must_reopen());
        assert_eq!(std::fs::read_dir(&state_dir).expect("listed").count(), 0);
    }
}
