//! Locates the build cache, which all of a user's checkouts share.

use std::{
    env,
    ffi::OsString,
    path::{self, Path, PathBuf},
};

/// Returns `$LONGHAUL_CACHE`, or `longhaul` in the user's cache directory.
#[must_use]
pub fn dir() -> Option<PathBuf> {
    let set = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
    let dir = choose(set("LONGHAUL_CACHE"), set("XDG_CACHE_HOME"), set("HOME"))?;
    path::absolute(dir).ok()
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
