//! Checks the files of a backup against its manifest.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use xxhash_rust::xxh3::Xxh3;

use super::manifest::{Manifest, RowsFile, checksum_text};
use super::rows::RowReader;
use super::{consistency, keys_and_settings};

const BUFFER_BYTES: usize = 1 << 20;

/// A defect of a backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The manifest does not list each partition once, in order.
    #[error(
        "the manifest lists {found} partitions, but not each of the cluster's {expected} once and in order"
    )]
    Partitions {
        /// The number of partitions in the manifest.
        found: usize,
        /// The number of partitions of the cluster.
        expected: u32,
    },
    /// A file is missing or cannot be read.
    #[error("{file}: {reason}")]
    Unreadable {
        /// The file's name.
        file: String,
        /// The system's error message.
        reason: String,
    },
    /// A file has changed since it was written.
    #[error("{file} is damaged: {reason}")]
    Damaged {
        /// The file's name.
        file: String,
        /// The difference that was found.
        reason: String,
    },
    /// The copies of two partitions are inconsistent.
    #[error("{0}")]
    Inconsistent(consistency::Inconsistent),
}

/// Reads the whole backup in `dir` and returns its defects. `manifest` is the backup's manifest.
#[must_use]
pub fn problems(dir: &Path, manifest: &Manifest) -> Vec<Problem> {
    find_problems(dir, manifest, |_| ())
}

/// Does the work of [`problems`], and calls `begins` for each file before reading it.
pub fn find_problems(
    dir: &Path,
    manifest: &Manifest,
    mut begins: impl FnMut(&RowsFile),
) -> Vec<Problem> {
    let mut problems = Vec::new();
    let (found, expected) = (manifest.partitions.len(), manifest.cluster.partitions);
    let numbers = manifest.partitions.iter().map(|it| it.copy.id);
    if !numbers.eq(0..expected) {
        problems.push(Problem::Partitions { found, expected });
    }
    let files = manifest.partitions.iter().map(|it| &it.file);
    problems.extend(files.filter_map(|file| {
        begins(file);
        problem_of(dir, file)
    }));
    problems.extend(keys_and_settings::read(dir, manifest).err());
    problems.extend(consistency::inconsistency(&manifest.copies()).map(Problem::Inconsistent));
    problems
}

fn problem_of(dir: &Path, expected: &RowsFile) -> Option<Problem> {
    let file = expected.name.clone();
    if Path::new(&file).file_name() != Some(file.as_ref()) {
        let reason = "it is not the name of a file in the backup".to_owned();
        return Some(Problem::Damaged { file, reason });
    }
    match read(&dir.join(&file)) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            let reason = error.to_string();
            Some(Problem::Damaged { file, reason })
        }
        Err(error) => {
            let reason = error.to_string();
            Some(Problem::Unreadable { file, reason })
        }
        Ok(found) => differs(&found, expected).map(|reason| Problem::Damaged { file, reason }),
    }
}

/// The properties of a file of rows, as read.
struct Found {
    rows: u64,
    bytes: u64,
    checksum: u64,
    in_order: bool,
}

fn differs(found: &Found, expected: &RowsFile) -> Option<String> {
    if found.bytes != expected.bytes {
        return Some(format!(
            "it has {} bytes, not {}",
            found.bytes, expected.bytes
        ));
    }
    if checksum_text(found.checksum) != expected.checksum {
        return Some("its checksum differs".to_owned());
    }
    if found.rows != expected.rows {
        return Some(format!("it has {} rows, not {}", found.rows, expected.rows));
    }
    (!found.in_order).then(|| "its rows are not in order".to_owned())
}

fn read(path: &Path) -> io::Result<Found> {
    let mut hashing = Hashing {
        file: BufReader::with_capacity(BUFFER_BYTES, File::open(path)?),
        hasher: Xxh3::new(),
        bytes: 0,
    };
    let mut reader = RowReader::new(&mut hashing);
    let (mut rows, mut in_order, mut last) = (0, true, None);
    while let Some((key, _)) = reader.next()? {
        rows += 1;
        in_order &= last.is_none_or(|last| last < key);
        last = Some(key);
    }
    Ok(Found {
        rows,
        bytes: hashing.bytes,
        checksum: hashing.hasher.digest(),
        in_order,
    })
}

/// A file reader that counts and hashes the bytes as they are read.
struct Hashing {
    file: BufReader<File>,
    hasher: Xxh3,
    bytes: u64,
}

impl Read for Hashing {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read(buffer)?;
        self.hasher.update(&buffer[..read]);
        self.bytes += read as u64;
        Ok(read)
    }
}
