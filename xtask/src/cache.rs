//! The directory of files that are created once per machine and used by every checkout.

use std::{
    env,
    ffi::OsString,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use rustix::fs::{FlockOperation, flock};

/// The file in a directory whose lock [`claim`] takes.
pub(crate) const LOCK: &str = "in-use.lock";

/// Returns `$LONGHAUL_CACHE`, or `longhaul` in the user's cache directory.
pub(crate) fn dir() -> Result<PathBuf> {
    let set = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
    choose(set("LONGHAUL_CACHE"), set("XDG_CACHE_HOME"), set("HOME"))
        .context("set LONGHAUL_CACHE or HOME: the machine's build cache needs a directory")
}

/// Creates `dir`, and waits until no other process uses it. It is the caller's until the returned file is closed.
pub(crate) fn claim(dir: &Path) -> Result<File> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let lock = File::create(dir.join(LOCK)).context("cannot create the lock file")?;
    if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
        eprintln!("waiting for another run that uses {}", dir.display());
        flock(&lock, FlockOperation::LockExclusive).map_err(io::Error::from)?;
    }
    Ok(lock)
}

fn choose(
    own: Option<OsString>,
    user: Option<OsString>,
    home: Option<OsString>,
) -> Option<PathBuf> {
    let user = || {
        user.map(PathBuf::from)
            .or_else(|| Some(Path::new(&home?).join(".cache")))
    };
    own.map(PathBuf::from)
        .or_else(|| Some(user()?.join("longhaul")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_variable_wins_over_the_users_cache_and_that_over_home() {
        let set = |value: &str| Some(OsString::from(value));
        assert_eq!(
            choose(set("/own"), set("/user"), set("/home")),
            Some("/own".into())
        );
        assert_eq!(
            choose(None, set("/user"), set("/home")),
            Some("/user/longhaul".into())
        );
        assert_eq!(
            choose(None, None, set("/home")),
            Some("/home/.cache/longhaul".into())
        );
        assert_eq!(choose(None, None, None), None);
    }
}
