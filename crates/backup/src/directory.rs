//! The directory of a backup. Only its owner can read it, because it has all payloads.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use longhaul_bucket::Location;

/// Where a backup is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupLocation {
    /// In a directory of this machine.
    Directory(PathBuf),
    /// In a bucket.
    Bucket(Location),
}

impl FromStr for BackupLocation {
    type Err = String;

    /// Rejects other URLs than those of buckets, which would be taken for a local directory such as `https:`.
    fn from_str(text: &str) -> Result<Self, String> {
        let is_scheme = |scheme: &str| {
            let is_allowed = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
            scheme.starts_with(|it: char| it.is_ascii_alphabetic())
                && scheme.chars().all(is_allowed)
        };
        let is_login = |text: &str| text.contains('@') && !text.contains('/');
        match text.split_once(":/") {
            Some((before, _)) if is_scheme(before) || is_login(before) => {
                let rejection = |error| format!("name a directory of this machine, or {error}");
                text.parse().map(Self::Bucket).map_err(rejection)
            }
            _ if text.is_empty() => Err("name a directory, or the URL of a bucket".to_owned()),
            _ => Ok(Self::Directory(text.into())),
        }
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
        for url in ["s3://bucket/a", "gs://b", "az://b", "file:///b"] {
            assert!(
                matches!(url.parse(), Ok(BackupLocation::Bucket(_))),
                "{url}"
            );
        }
        for url in [
            "s3:/bucket",
            "https://host/b",
            "backup.example:/srv",
            "me@10.0.0.9:/srv",
            "",
        ] {
            assert!(url.parse::<BackupLocation>().is_err(), "{url}");
        }
        for path in [
            "nightly",
            "/backups/03:00",
            "./s3://bucket",
            "2026-12-26T03:00/a",
        ] {
            assert_eq!(path.parse(), Ok(BackupLocation::Directory(path.into())));
        }
    }
}
