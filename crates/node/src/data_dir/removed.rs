//! The data directory of a node that was removed from its cluster. Its data is older than the cluster's, and its id is never
//! used again. The node can join as a new one: then the data moves into a directory beside the new data, for a day.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use longhaul_cluster::durable_file::{DurableFile, FileError, Sync, failed};

/// Marks the directory of a removed node.
pub(super) const MARK: &str = "removed";
/// The beginning of the names of directories with old data.
const OLD: &str = "gone-";
/// How long old data is kept.
const KEPT: Duration = Duration::from_secs(24 * 60 * 60);
/// The lock of this process, and a directory that volumes have.
const NOT_OURS: [&str; 2] = ["LOCK", "lost+found"];

/// Returns whether the directory belongs to a removed node.
pub(super) fn is_marked(dir: &Path) -> bool {
    dir.join(MARK).exists()
}

/// Moves the data of a removed node into a directory beside it, so that a new node can begin here. The mark moves last: after a
/// crash, the next start continues.
pub(super) fn set_aside(dir: &Path, now: SystemTime, sync: Sync) -> Result<(), FileError> {
    let since_1970 = now
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let unfinished = entries(dir)?
        .into_iter()
        .find(|(name, path)| name.starts_with(OLD) && !is_marked(path));
    let old = match unfinished {
        Some((_, old)) => old,
        None => dir.join(format!("{OLD}{}", since_1970.as_secs())),
    };
    fs::create_dir_all(&old).map_err(failed("create", &old))?;
    let ours = entries(dir)?.into_iter().filter(|(name, _)| {
        !name.starts_with(OLD) && name != MARK && !NOT_OURS.contains(&name.as_str())
    });
    for (name, path) in ours {
        fs::rename(&path, old.join(name)).map_err(failed("move", &path))?;
    }
    DurableFile::real(old.join(MARK), sync).sync_directory()?;
    let mark = dir.join(MARK);
    fs::rename(&mark, old.join(MARK)).map_err(failed("move", &mark))?;
    DurableFile::real(mark, sync).sync_directory()
}

/// Deletes old data after a day.
pub(super) fn clean(dir: &Path, now: SystemTime) -> Result<(), FileError> {
    for (name, path) in entries(dir)? {
        let Some(since) = name.strip_prefix(OLD).and_then(|since| since.parse().ok()) else {
            continue;
        };
        let since = SystemTime::UNIX_EPOCH + Duration::from_secs(since);
        if is_marked(&path) && now.duration_since(since).is_ok_and(|age| age > KEPT) {
            fs::remove_dir_all(&path).map_err(failed("delete", &path))?;
        }
    }
    Ok(())
}

/// Returns the names and paths of all entries whose name is text.
fn entries(dir: &Path) -> Result<Vec<(String, PathBuf)>, FileError> {
    let read = fs::read_dir(dir).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let read = read.map_err(failed("read", dir))?;
    let named = read.into_iter().filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        Some((name, entry.path()))
    });
    Ok(named.collect())
}
