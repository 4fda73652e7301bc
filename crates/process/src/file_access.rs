//! Explains why this process cannot use a file.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns the text of an error at `path`. If permissions are the cause, it names the owner, this process's user and the fix.
#[must_use]
pub fn explain_file_error(path: &Path, error: &io::Error) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let mut existing = path
        .ancestors()
        .filter_map(|it| Some((it, it.metadata().ok()?)));
    let Some((obstacle, found)) = existing.next() else {
        return error.to_string();
    };
    let (shown, user) = (obstacle.display(), rustix::process::geteuid().as_raw());
    let (owner, mode) = (found.uid(), found.mode() & 0o7777);
    match error.kind() {
        // The fix must never be to give away a directory of the system.
        ErrorKind::PermissionDenied if obstacle.parent().is_some_and(|_| owner != user) => format!(
            "{error}; {shown} belongs to user {owner} with mode {mode:o}, and Longhaul runs as user {user}; choose a directory that \
             user {user} can write to, or, if this one is meant for Longhaul, give it to that user with `chown -R {user}` (for a \
             container, on the host), or run Longhaul as user {owner}"
        ),
        ErrorKind::PermissionDenied => format!(
            "{error}; {shown} belongs to user {owner} with mode {mode:o}, and Longhaul runs as user {user}; choose a directory that \
             user {user} can write to"
        ),
        ErrorKind::ReadOnlyFilesystem if obstacle == std::env::temp_dir() => {
            format!(
                "{error}; in a container, add `--tmpfs {shown}`, or set TMPDIR to a writable directory"
            )
        }
        ErrorKind::ReadOnlyFilesystem => format!(
            "{error}; {shown} is read-only for Longhaul, so mount a writable volume there, or add it to ReadWritePaths of the systemd service"
        ),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denied_write_names_the_nearest_existing_directory_and_both_users() {
        let dir = tempfile::tempdir().expect("a directory");
        let (path, user) = (
            dir.path().join("data/LOCK"),
            rustix::process::geteuid().as_raw(),
        );
        let text = explain_file_error(&path, &ErrorKind::PermissionDenied.into());
        let expected = format!(
            "; {} belongs to user {user} with mode",
            dir.path().display()
        );
        assert!(
            text.contains(&expected) && text.contains(&format!("runs as user {user}")),
            "{text}"
        );
        assert_eq!(
            explain_file_error(&path, &io::Error::other("broken")),
            "broken"
        );
    }
}
