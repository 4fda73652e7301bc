//! `manifest.json`, which describes the contents of a backup.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use longhaul_proto::admin::v1 as wire;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The version of the backup format. It changes whenever older releases cannot read a new backup.
pub const FORMAT: u32 = 1;

/// Version of the format of the rows, whose keys and records are described in `docs/internals/storage.md`. It changes when
/// older releases cannot read them.
pub const ROWS_FORMAT: u32 = 5;

/// The format of rows in releases 0.1 and 0.2. A cluster writes an older format as long as it follows an earlier release's rules.
pub const OLDEST_ROWS_FORMAT: u32 = 1;

/// The name of the manifest file.
pub const FILE_NAME: &str = "manifest.json";

/// The contents of a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The cluster that was copied.
    pub cluster: Cluster,
    /// The time of the backup in UTC, by the clock of the node that took it.
    pub taken_at: String,
    /// The server's release.
    pub version: String,
    /// The version of the row format. A release can restore only the versions it knows.
    pub rows_format: u32,
    /// The task hubs.
    pub hubs: Hubs,
    /// All partitions, ordered by number.
    pub partitions: Vec<Partition>,
}

/// The properties that were fixed when the cluster was formed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's id, 32 hex digits.
    pub id: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replicas: u32,
}

/// The task hubs; their ids are part of the rows' keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hubs {
    /// The highest id that was ever assigned to a task hub.
    pub last_id: u32,
    /// The existing task hubs.
    pub listed: Vec<Hub>,
    /// Ids of deleted task hubs whose data may not be removed completely.
    pub doomed: Vec<u32>,
}

impl From<wire::Hubs> for Hubs {
    fn from(hubs: wire::Hubs) -> Self {
        let listed = hubs.listed.into_iter();
        Self {
            last_id: hubs.last_id,
            listed: listed
                .map(|wire::Hub { id, name }| Hub { id, name })
                .collect(),
            doomed: hubs.doomed,
        }
    }
}

/// A task hub.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hub {
    /// The hub's id.
    pub id: u32,
    /// The hub's name, in the case in which it was created.
    pub name: String,
}

/// One partition: its copy, and the file that holds it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// The log position and the message counters of the copied state.
    pub copy: PartitionCopy,
    /// The file with the rows.
    pub file: RowsFile,
}

/// The state of a partition that was copied.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionCopy {
    /// The partition's number.
    pub id: u32,
    /// The term of the last log entry that the state includes.
    pub term: u64,
    /// The index of that entry.
    pub index: u64,
    /// The messages exchanged with other partitions, for each partition with which there were any.
    pub exchanged: Vec<Exchanged>,
}

/// Messages between this partition and another one, numbered from 1 in each direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exchanged {
    /// The other partition.
    pub partition: u32,
    /// The last message put into the outbox for the other partition.
    pub sent: u64,
    /// The last message that the other partition had acknowledged, and which was therefore deleted from the outbox.
    pub acknowledged: u64,
    /// The last message received from the other partition.
    pub received: u64,
}

/// A file of rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RowsFile {
    /// The file's name, without a directory.
    pub name: String,
    /// The number of rows.
    pub rows: u64,
    /// The file's length.
    pub bytes: u64,
    /// The 64-bit XXH3 hash of the file, 16 hex digits.
    pub checksum: String,
}

/// Why a directory's manifest cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The directory has no manifest.
    #[error(
        "there is no {FILE_NAME}, which is written last: this is not a backup, or it was not finished"
    )]
    Missing,
    /// The directory has backups in the form of a bucket.
    #[error("this directory is a bucket; name it by its URL, file:// and its whole path")]
    IsBucket,
    /// The file cannot be read.
    #[error(
        "{FILE_NAME} cannot be read: {0}; only the user who has taken a backup, and root, can read it"
    )]
    Unreadable(io::Error),
    /// The backup was written by a release with another format.
    #[error(
        "{FILE_NAME} has format {0}, this binary reads format {FORMAT}; use the release that wrote it"
    )]
    Format(u32),
    /// The content has changed since it was written.
    #[error("{FILE_NAME} is damaged: {0}")]
    Damaged(String),
}

/// The file's JSON. `format` is read first and alone, because a release may change everything else.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    format: u32,
    /// The checksum of `content`, serialized without white space.
    checksum: String,
    content: Manifest,
}

#[derive(Deserialize)]
struct FormatOnly {
    format: u32,
}

impl Manifest {
    /// Reads the manifest of the backup in `dir`.
    ///
    /// # Errors
    /// [`ManifestError`].
    pub fn read(dir: &Path) -> Result<Self, ManifestError> {
        let text = std::fs::read(dir.join(FILE_NAME)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound if is_bucket(dir) => ManifestError::IsBucket,
            io::ErrorKind::NotFound => ManifestError::Missing,
            _ => ManifestError::Unreadable(error),
        })?;
        let damaged = |error: serde_json::Error| ManifestError::Damaged(error.to_string());
        let FormatOnly { format } = serde_json::from_slice(&text).map_err(damaged)?;
        if format != FORMAT {
            return Err(ManifestError::Format(format));
        }
        let record: Record = serde_json::from_slice(&text).map_err(damaged)?;
        if record.checksum != record.content.checksum() {
            return Err(ManifestError::Damaged("its checksum differs".to_owned()));
        }
        Ok(record.content)
    }

    /// Writes the manifest into `dir`, durably and atomically.
    ///
    /// # Errors
    /// Fails if the file cannot be written. Then `dir` has no manifest.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let record = Record {
            format: FORMAT,
            checksum: self.checksum(),
            content: self.clone(),
        };
        let mut text = serde_json::to_vec_pretty(&record).expect("plain fields have a JSON form");
        text.push(b'\n');
        let written = dir.join(format!("{FILE_NAME}.new"));
        let mut file = super::directory::create_file(&written)?;
        file.write_all(&text)?;
        file.sync_all()?;
        std::fs::rename(written, dir.join(FILE_NAME))?;
        File::open(dir)?.sync_all()
    }

    /// Returns the copied states, without their files.
    #[must_use]
    pub fn copies(&self) -> Vec<PartitionCopy> {
        let partitions = self.partitions.iter();
        partitions.map(|partition| partition.copy.clone()).collect()
    }

    /// Returns a hash that tells this backup from others.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        xxh3_64(&serde_json::to_vec(self).expect("plain fields have a JSON form"))
    }

    fn checksum(&self) -> String {
        checksum_text(self.fingerprint())
    }
}

fn is_bucket(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .any(|it| crate::in_bucket::names::of_backup(&it.file_name().to_string_lossy()).is_some())
}

/// Formats a checksum as in the manifest.
#[must_use]
pub fn checksum_text(checksum: u64) -> String {
    format!("{checksum:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        Manifest {
            taken_at: "2026-01-01T00:00:00Z".to_owned(),
            partitions: vec![Partition::default()],
            ..Manifest::default()
        }
    }

    #[test]
    fn a_written_manifest_is_read_back() {
        let dir = tempfile::tempdir().expect("a directory");
        manifest().write(dir.path()).expect("written");
        assert_eq!(Manifest::read(dir.path()).expect("whole"), manifest());
        let left: Vec<_> = std::fs::read_dir(dir.path()).expect("listed").collect();
        assert_eq!(left.len(), 1);
    }

    #[test]
    fn a_changed_manifest_is_rejected() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(matches!(
            Manifest::read(dir.path()),
            Err(ManifestError::Missing)
        ));
        manifest().write(dir.path()).expect("written");
        let path = dir.path().join(FILE_NAME);
        let text = std::fs::read_to_string(&path).expect("read");
        for (from, to, says) in [
            ("2026", "2025", "checksum"),
            ("\"format\": 1", "\"format\": 9", "format 9"),
            ("\"content\"", "\"contents\"", "damaged"),
            ("{", "", "damaged"),
        ] {
            std::fs::write(&path, text.replacen(from, to, 1)).expect("written");
            let error = Manifest::read(dir.path()).expect_err(says).to_string();
            assert!(error.contains(says), "{from}: {error}");
        }
    }
}
