//! One target directory for the test runs of all checkouts on a machine.
//!
//! Without it, a fresh clone would compile some hundred dependencies again. Sharing is safe for two reasons. Cargo
//! gives a package the same output path in every checkout, and detects changes by modification times alone, so it would
//! use the output of another checkout as its own. Therefore, a run that follows one of another checkout first marks all
//! its sources as changed. And only one run at a time may use the directory, so plain builds must not use it.
//!
//! The optimised server, which takes longest, is compiled from a [copy of the sources](source_copy) instead. The tests cannot
//! be, because they contain the path of their checkout, where they read and write files.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::Command,
    time::SystemTime,
};

use anyhow::{Context, Result, ensure};
use rustix::fs::{FlockOperation, flock, statvfs};

use super::source_copy;
use crate::{build_env::BuildEnv, files};

const LOCK: &str = "in-use.lock";

/// Free space that a test run needs if nothing is compiled yet, in GiB.
const FIRST_RUN_GIB: u64 = 20;

/// Free space that a further run needs, in GiB.
const FURTHER_RUN_GIB: u64 = 10;

/// The exclusive use of a shared target directory, until it is dropped.
pub(crate) struct SharedTarget {
    dir: PathBuf,
    _lock: File,
}

impl SharedTarget {
    /// Waits until no other run uses `dir`. If another checkout used it last, marks all sources as changed.
    pub(crate) fn claim(dir: PathBuf, root: &Path) -> Result<Self> {
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let lock = File::create(dir.join(LOCK)).context("cannot create the lock file")?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
            eprintln!("waiting for another run that uses {}", dir.display());
            flock(&lock, FlockOperation::LockExclusive).map_err(io::Error::from)?;
        }
        let marker = dir.join("last-checkout");
        let this = root.to_string_lossy();
        if fs::read_to_string(&marker).ok().as_deref() != Some(&*this) {
            mark_changed(root)?;
            fs::write(&marker, &*this).context("cannot write the path of the checkout")?;
        }
        Ok(Self { dir, _lock: lock })
    }

    /// Empties the directory if the disk is nearly full, because cargo never deletes outdated files. Fails if that does not
    /// make enough room, instead of letting every phase fail on its own.
    pub(crate) fn make_room(&self) -> Result<()> {
        self.make_room_by(|| {
            let disk = statvfs(&self.dir)?;
            Ok((disk.f_bavail * disk.f_frsize) >> 30)
        })
    }

    fn make_room_by(&self, free_gib: impl Fn() -> Result<u64>) -> Result<()> {
        if free_gib()? >= FURTHER_RUN_GIB {
            return Ok(());
        }
        let dir = self.dir.display();
        eprintln!("the disk is nearly full; deleting the builds in {dir}");
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            }
        }
        let free = free_gib()?;
        ensure!(
            free >= FIRST_RUN_GIB,
            "the tests need {FIRST_RUN_GIB} GiB in {dir}, and {free} GiB are free; make room, or set LONGHAUL_CACHE to a \
             directory on another disk"
        );
        Ok(())
    }

    /// Copies the sources of a checkout, and returns the command that builds the optimised server from the copy.
    pub(crate) fn optimised_server(&self, root: &Path) -> Result<Command> {
        let copy = self.dir.join("sources");
        source_copy::update(root, &copy)?;
        let mut cargo = BuildEnv::with_target(&copy, self.dir.clone()).optimised_server();
        if let Some(commit) = checked_out_commit(root) {
            cargo.env("LONGHAUL_COMMIT", commit);
        }
        Ok(cargo)
    }

    /// Returns the directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }
}

/// Returns the commit for `longhaul version`, which the server's build cannot ask git for in the copy.
fn checked_out_commit(root: &Path) -> Option<String> {
    let mut git = Command::new("git");
    git.args(["--git-dir=.git", "rev-parse", "HEAD"]);
    let output = git.current_dir(root).output().ok()?;
    let commit = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| commit.trim().to_owned())
}

fn mark_changed(root: &Path) -> Result<()> {
    let now = SystemTime::now();
    for path in files::sources(root)? {
        let path = root.join(path);
        let file = File::options().append(true).open(&path);
        let touched = file.and_then(|file| file.set_modified(now));
        touched.with_context(|| format!("cannot touch {}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn builds_are_deleted_only_if_the_disk_is_nearly_full() {
        for (before, after, is_kept, has_room) in [
            (10, 50, true, true),
            (9, 20, false, true),
            (9, 19, false, false),
        ] {
            let dir = tempfile::tempdir().expect("temporary directory");
            let target =
                SharedTarget::claim(dir.path().join("target"), dir.path()).expect("claimed");
            let build = target.dir().join("debug");
            fs::create_dir(&build).expect("create");
            let made = target.make_room_by(|| Ok(if build.exists() { before } else { after }));
            assert_eq!((build.exists(), made.is_ok()), (is_kept, has_room));
            assert!(target.dir().join(LOCK).exists());
        }
    }

    #[test]
    fn sources_count_as_changed_after_another_checkout_only() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let target = dir.path().join("target");
        let checkout = |name: &str| {
            let root = dir.path().join(name);
            fs::create_dir_all(&root).expect("create");
            fs::write(root.join("lib.rs"), "").expect("write");
            root
        };
        let (first, second) = (checkout("first"), checkout("second"));
        let long_ago = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        let changed_by_claim = |root: &Path| {
            let open = || {
                File::options()
                    .append(true)
                    .open(root.join("lib.rs"))
                    .expect("open")
            };
            open().set_modified(long_ago).expect("set mtime");
            let claim = SharedTarget::claim(target.clone(), root).expect("claimed");
            assert_eq!(claim.dir(), target);
            open()
                .metadata()
                .and_then(|metadata| metadata.modified())
                .expect("mtime")
                != long_ago
        };
        assert!(changed_by_claim(&first));
        assert!(!changed_by_claim(&first));
        assert!(changed_by_claim(&second));
        assert!(changed_by_claim(&first));
    }
}
