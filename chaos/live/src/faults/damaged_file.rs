//! Chooses a file of a data directory, and damages it.
//!
//! Bits flip only in data. Most bytes of a log segment are unused, and a scrub does not read the metadata of tables.

use std::{
    fmt,
    fs::{self, File},
    io::{ErrorKind, Read},
    ops::Range,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Result;

use crate::rng::Rng;

/// The age from which a table or blob file is complete, and listed in the manifest.
pub(super) const FINISHED_AFTER: Duration = Duration::from_secs(1);

/// At least the size of a table's properties and footer. Its filter and index are smaller than its data.
const TABLE_TRAILER_BYTES: usize = 2048;
/// At most the size of a table's first block.
const TABLE_DATA_BYTES_MIN: usize = 16;

/// The layout of a blob file. Source: RocksDB's `db/blob/blob_log_format.h`.
const BLOB_HEADER_BYTES: usize = 30;
const BLOB_RECORD_HEADER_BYTES: usize = 32;
/// Larger blobs hold signals of [`crate::workload::Workload::bulk`], which are garbage once their entity has run.
const BLOB_BYTES_MAX: usize = 64 << 10;

/// The layout of a log segment. Source: `segment.rs` and `batch.rs` of `crates/wal`.
const SECTOR_BYTES: usize = 512;
const BATCH_HEADER_BYTES: usize = 40;

/// A kind of file in a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Table,
    Blob,
    Segment,
    Manifest,
}

/// The kind of damage to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    FlippedBit,
    Truncated,
    Missing,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::Table, Self::Blob, Self::Segment, Self::Manifest];

    /// Returns whether reads of rows meet such files.
    pub(super) fn has_rows(self) -> bool {
        matches!(self, Self::Table | Self::Blob)
    }

    /// Returns a random file of this kind that holds data, if there is one. The node may be running.
    pub(super) fn choose(self, data: &Path, rng: &mut Rng) -> Result<Option<PathBuf>> {
        let (directory, part) = match self {
            Self::Table => ("state", ".sst"),
            Self::Blob => ("state", ".blob"),
            Self::Segment => ("wal", ".seg"),
            Self::Manifest => ("state", "MANIFEST-"),
        };
        let mut paths = Vec::new();
        for entry in fs::read_dir(data.join(directory))? {
            let entry = entry?;
            let modified = entry.metadata().and_then(|it| it.modified());
            let age = modified.ok().and_then(|at| at.elapsed().ok());
            if entry.file_name().to_string_lossy().contains(part)
                && (!self.has_rows() || age >= Some(FINISHED_AFTER))
            {
                paths.push(entry.path());
            }
        }
        paths.sort();
        while !paths.is_empty() {
            let path = paths.swap_remove(rng.index(paths.len()));
            if fs::read(&path).is_ok_and(|content| !self.data(&content).is_empty()) {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    /// Returns the parts of a file that hold data. None of them is empty.
    fn data(self, content: &[u8]) -> Vec<Range<usize>> {
        let end = match self {
            Self::Blob => return blobs(content),
            Self::Segment => return batches(content),
            Self::Manifest => content.len(),
            Self::Table => {
                let half = content.len().saturating_sub(TABLE_TRAILER_BYTES) / 2;
                half.max(TABLE_DATA_BYTES_MIN).min(content.len())
            }
        };
        Vec::from_iter((end > 0).then_some(0..end))
    }
}

/// Returns the small values of a blob file. A record's header begins with the lengths of its key and its value.
fn blobs(content: &[u8]) -> Vec<Range<usize>> {
    let value_after = |at: usize| {
        let start = (at + BLOB_RECORD_HEADER_BYTES).checked_add(number(content, at, 8)?)?;
        let end = start.checked_add(number(content, at + 8, 8)?)?;
        (end <= content.len()).then_some(start..end)
    };
    let first = value_after(BLOB_HEADER_BYTES);
    let values = std::iter::successors(first, |value| value_after(value.end));
    values
        .filter(|value| (1..=BLOB_BYTES_MAX).contains(&value.len()))
        .collect()
}

/// Returns the batches of a log segment without their padding. The last is left out, because a crash may tear it.
fn batches(content: &[u8]) -> Vec<Range<usize>> {
    let (mut batches, mut at) = (Vec::new(), SECTOR_BYTES);
    let mut previous = number(content, 56, 8);
    // A recycled file continues with older batches.
    while let (Some(sequence), Some(body)) =
        (number(content, at + 8, 8), number(content, at + 24, 4))
        && content[at..].starts_with(b"LHWB")
        && sequence.checked_sub(1) == previous
    {
        let end = at + BATCH_HEADER_BYTES + body;
        batches.push(at..end);
        (at, previous) = (end.next_multiple_of(SECTOR_BYTES), Some(sequence));
    }
    batches.pop();
    batches
}

/// Reads a little-endian integer of at most eight bytes.
fn number(content: &[u8], at: usize, width: usize) -> Option<usize> {
    let mut bytes = [0; 8];
    bytes[..width].copy_from_slice(content.get(at..at + width)?);
    usize::try_from(u64::from_le_bytes(bytes)).ok()
}

/// A file that was damaged.
#[derive(Debug)]
pub(super) struct DamagedFile {
    path: PathBuf,
    /// Kept open, so that no later file gets its inode.
    file: File,
    kind: Kind,
    harm: Harm,
    /// The offset and the earlier value of a changed byte.
    changed: Option<(u64, u8)>,
}

impl DamagedFile {
    /// Damages a file. Returns `None` if the node has deleted it since it was chosen.
    pub(super) fn new(
        path: PathBuf,
        kind: Kind,
        harm: Harm,
        retries: usize,
        rng: &mut Rng,
    ) -> Result<Option<Self>> {
        let mut file = match File::options().read(true).write(true).open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        let data = kind.data(&content);
        if data.is_empty() {
            return Ok(None);
        }
        let part = &data[rng.index(data.len())];
        let at = part.start + rng.index(part.len());
        let mut changed = None;
        match harm {
            Harm::FlippedBit => {
                file.write_all_at(&[content[at] ^ (1_u8 << rng.index(8))], at as u64)?;
                changed = Some((at as u64, content[at]));
            }
            // The log can make up for the end of a manifest, so each retry leaves less.
            Harm::Truncated => file.set_len((at >> (6 * retries)) as u64)?,
            Harm::Missing => fs::remove_file(&path)?,
        }
        file.sync_all()?;
        Ok(Some(Self {
            path,
            file,
            kind,
            harm,
            changed,
        }))
    }

    /// Returns whether its path still leads to it, and not to nothing or a new file.
    pub(super) fn is_in_place(&self) -> bool {
        let inodes = (self.file.metadata(), fs::metadata(&self.path));
        matches!(inodes, (Ok(damaged), Ok(found)) if damaged.ino() == found.ino())
    }

    /// Returns whether a node may be right not to report it after a start and a scrub.
    pub(super) fn may_be_harmless(&self) -> bool {
        match (self.kind, self.harm) {
            (_, Harm::Missing) => false,
            // The value may be garbage.
            (Kind::Blob, Harm::FlippedBit) => true,
            // The node has deleted the file without needing the damaged part. Each start replaces the manifest.
            _ => !self.is_in_place(),
        }
    }

    /// Flips a flipped bit back, so that the next fault is the only one.
    pub(super) fn undo(&self) -> Result<()> {
        // A log segment that is no longer in place may have been recycled.
        if let Some((at, byte)) = self.changed
            && self.is_in_place()
        {
            self.file.write_all_at(&[byte], at)?;
        }
        Ok(())
    }
}

impl fmt::Display for DamagedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path.file_name().unwrap_or_default().to_string_lossy())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_of_a_segment_ends_before_its_last_batch_and_older_content() {
        let mut content = vec![0; 8 * SECTOR_BYTES];
        content[56] = 6;
        for (sector, sequence, body) in [(1, 7, 600_u32), (3, 8, 10), (4, 9, 10), (5, 2, 10)] {
            let batch = &mut content[sector * SECTOR_BYTES..];
            batch[..4].copy_from_slice(b"LHWB");
            batch[8] = sequence;
            batch[24..28].copy_from_slice(&body.to_le_bytes());
        }
        assert_eq!(Kind::Segment.data(&content), [512..1152, 1536..1586]);
        assert!(Kind::Segment.data(&[0; 4096]).is_empty());
    }

    #[test]
    fn the_data_of_a_blob_file_is_its_small_values() {
        let mut content = vec![0; BLOB_HEADER_BYTES];
        for value in [100, BLOB_BYTES_MAX + 1, 200] {
            content.extend(5_u64.to_le_bytes());
            content.extend((value as u64).to_le_bytes());
            content.resize(content.len() + 16 + 5 + value, 0);
        }
        let end = content.len();
        content.extend([0xff; 32]);
        assert_eq!(Kind::Blob.data(&content), [67..167, end - 200..end]);
    }
}
