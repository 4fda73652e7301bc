//! Looks for damage before a caller meets it.
//!
//! The scrub walks all rows with an iterator, for which RocksDB verifies the checksum of each block of a table file and of each
//! value in a blob file. `VerifyChecksum` is no alternative: it skips blob files, and cannot pause.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use longhaul_engine::tables::TableFault;
use rocksdb::ReadOptions;

use super::blob_files::BlobFiles;
use super::damage::{is_in_table, is_table};
use super::{Database, node_metadata};
use crate::damage::{Scrub, says_damaged};

/// The sizes of the parts of a blob file: a header, records that each begin with a header, and a footer.
const BLOB_HEADER_BYTES: u64 = 30;
const RECORD_HEADER_BYTES: usize = 32;
const BLOB_FOOTER_BYTES: u64 = 32;

/// One pass over a database.
pub(super) struct RocksScrub {
    database: Arc<Database>,
    /// The column families that are left, the current one last. `None` before the first step.
    families: Option<Vec<String>>,
    /// The key at which the current one continues.
    from: Vec<u8>,
}

/// A file that RocksDB's manifest lists.
#[derive(PartialEq, Eq)]
pub(super) struct ExpectedFile {
    pub(super) family: String,
    pub(super) name: String,
    bytes: u64,
}

impl RocksScrub {
    pub(super) fn new(database: Arc<Database>) -> Self {
        Self {
            database,
            families: None,
            from: Vec::new(),
        }
    }
}

impl Scrub for RocksScrub {
    fn step(&mut self, bytes: usize) -> Result<bool, TableFault> {
        let database = &self.database;
        if self.families.is_none() {
            self.families = Some(database.families_in_use()?);
        }
        let families = self.families.get_or_insert_default();
        let Some(family) = families.last() else {
            return Ok(false);
        };
        match database.verify_rows(family, &std::mem::take(&mut self.from), bytes) {
            Ok(Some(next)) => {
                self.from = next;
                return Ok(true);
            }
            Ok(None) => database.end_clean_walk(family),
            Err(fault) if says_damaged(&fault.reason) => {}
            Err(fault) => return Err(fault),
        }
        families.pop();
        Ok(!families.is_empty())
    }
}

impl Database {
    fn families_in_use(&self) -> Result<Vec<String>, TableFault> {
        let mut names = vec![node_metadata::FAMILY.to_owned()];
        for partition in self.all_current()? {
            names.extend(self.current(partition)?.map(|copy| copy.name()));
        }
        Ok(names)
    }

    /// Reads about `bytes` of rows. Returns the key of the next row, unless there is none or the column family was dropped.
    fn verify_rows(
        &self,
        family: &str,
        from: &[u8],
        bytes: usize,
    ) -> Result<Option<Vec<u8>>, TableFault> {
        let Ok(handle) = self.family(family) else {
            return Ok(None);
        };
        let mut options = ReadOptions::default();
        options.set_verify_checksums(true);
        options.fill_cache(false);
        let mut rows = self.db.raw_iterator_cf_opt(&handle, options);
        rows.seek(from);
        let mut read = 0;
        while let Some((key, value)) = rows.item() {
            if read >= bytes {
                return Ok(Some(key.to_vec()));
            }
            read += key.len() + value.len();
            rows.next();
        }
        let ended = rows.status().map(|()| None);
        ended.map_err(|error| self.read_failed(family, &error))
    }

    /// Removes the mark of a column family whose rows are all readable, because the damaged ones were purged or the file is back.
    /// A table file stays suspect: compactions read blocks that a walk may skip, or find in the cache.
    fn end_clean_walk(&self, family: &str) {
        let are_whole = self.check_sizes(|it| it == family);
        if are_whole && self.marks.get(family).is_some_and(|it| !is_in_table(&it)) {
            self.marks.remove(family);
        }
    }

    /// Returns the files of the selected column families that are in use.
    pub(super) fn expected_files(&self, is_selected: impl Fn(&str) -> bool) -> Vec<ExpectedFile> {
        let tables = self.db.live_files().unwrap_or_default().into_iter();
        let tables = tables.map(|it| ExpectedFile {
            name: it.name.trim_start_matches('/').to_owned(),
            family: it.column_family_name,
            bytes: it.size as u64,
        });
        let mut files = Vec::from_iter(tables.filter(|it| is_selected(&it.family)));
        let families = self.families_in_use().unwrap_or_default();
        for family in families.into_iter().filter(|it| is_selected(it)) {
            let Ok(handle) = self.family(&family) else {
                continue;
            };
            let blobs = BlobFiles::of(self, handle).record_bytes().into_iter();
            files.extend(blobs.map(|(name, bytes)| ExpectedFile {
                family: family.clone(),
                name,
                bytes: BLOB_HEADER_BYTES + bytes + BLOB_FOOTER_BYTES,
            }));
        }
        files
    }

    /// Marks the selected column families that have a missing or truncated file. Returns whether none has.
    pub(super) fn check_sizes(&self, is_selected: impl Fn(&str) -> bool) -> bool {
        let mut are_whole = true;
        for file in self.expected_files(is_selected) {
            let ExpectedFile { name, bytes, .. } = &file;
            let reason = match std::fs::metadata(self.db.path().join(name)).map(|it| it.len()) {
                Ok(found) if found < *bytes => format!("{name} has {found} of its {bytes} bytes"),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    format!("{name} is missing")
                }
                Ok(_) | Err(_) => continue,
            };
            // A compaction may have deleted it meanwhile.
            if self.expected_files(|it| it == file.family).contains(&file) {
                self.mark(&file.family, &reason, Some(name));
                are_whole = false;
            }
        }
        are_whole
    }

    /// Returns whether this is a blob file with a record that does not match its checksums.
    pub(super) fn has_bad_blob(&self, file: &ExpectedFile) -> bool {
        let path = self.db.path().join(&file.name);
        !is_table(&file.name)
            && match are_blobs_intact(&path, file.bytes) {
                Ok(are_intact) => !are_intact,
                Err(error) => error.kind() == io::ErrorKind::UnexpectedEof,
            }
    }
}

/// Checks the records of a blob file of this size. Their header has the lengths of the key and the value (u64 each), a time (u64),
/// the checksum of these three (u32), and that of the key and the value (u32). Source: RocksDB's `db/blob/blob_log_format.h`.
fn are_blobs_intact(path: &Path, bytes: u64) -> io::Result<bool> {
    let matches = |content: &[u8], stored: &[u8]| {
        let masked = crc32c::crc32c(content).rotate_right(15);
        masked.wrapping_add(0xa282_ead8).to_le_bytes() == stored
    };
    let mut file = BufReader::new(File::open(path)?);
    file.read_exact(&mut [0; BLOB_HEADER_BYTES as usize])?;
    let (mut read, mut header, mut content) =
        (BLOB_HEADER_BYTES, [0; RECORD_HEADER_BYTES], Vec::new());
    while read < bytes - BLOB_FOOTER_BYTES {
        file.read_exact(&mut header)?;
        if !matches(&header[..24], &header[24..28]) {
            return Ok(false);
        }
        let (lengths, _) = header[..16].as_chunks::<8>();
        let length: u64 = lengths.iter().map(|it| u64::from_le_bytes(*it)).sum();
        content.clear();
        file.by_ref().take(length).read_to_end(&mut content)?;
        if !matches(&content, &header[28..]) {
            return Ok(false);
        }
        read += RECORD_HEADER_BYTES as u64 + length;
    }
    Ok(true)
}
