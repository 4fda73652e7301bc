//! The directory of a backup. Only its owner can read it, because it has all payloads.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Parses the place of a backup on the command line.
///
/// # Errors
/// It is a URL, which would be taken for a local directory such as `s3:`.
pub fn parse_directory(text: &str) -> Result<PathBuf, &'static str> {
    let is_scheme = |scheme: &str| {
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
        scheme.starts_with(|it: char| it.is_ascii_alphabetic()) && scheme.chars().all(is_allowed)
    };
    let is_login = |text: &str| text.contains('@') && !text.contains('/');
    match text.split_once(":/") {
        Some((before, _)) if is_scheme(before) || is_login(before) => Err(
            "this release keeps backups only in directories of this machine; name one, and copy it to or from the other place \
             with your own tools",
        ),
        _ if text.is_empty() => Err("name a directory"),
        _ => Ok(text.into()),
    }
}

/// Creates the directory. Fails if it has other content than the `lost+found` of a new volume.
pub fn claim(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    for entry in fs::read_dir(dir)? {
        if entry?.file_name() != "lost+found" {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
    }
    Ok(())
}

/// Creates a file of a backup.
pub fn create_file(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_not_taken_for_directories() {
        for url in [
            "s3://bucket/a",
            "s3:/bucket",
            "gs://b",
            "az://b",
            "https://host/b",
            "file:///b",
            "backup.example:/srv",
            "me@10.0.0.9:/srv",
            "",
        ] {
            assert!(parse_directory(url).is_err(), "{url}");
        }
        for path in [
            "nightly",
            "/backups/03:00",
            "./s3://bucket",
            "2026-12-26T03:00/a",
        ] {
            assert_eq!(parse_directory(path), Ok(path.into()));
        }
    }
}
