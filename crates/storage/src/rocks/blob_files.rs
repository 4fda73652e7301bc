//! Garbage collection and merging for the blob files that hold a partition's large values.
//!
//! A flush writes one blob file, and RocksDB deletes it once all of its values have been removed. With a uniform retention period,
//! that is all it takes. RocksDB's own garbage collection would rewrite the oldest files in every compaction, just before they
//! expire, so it is only switched on here: when long-lived values pin too much garbage, when there are too many small files, and for
//! erasure. A store with [`crate::Config::automatic_blob_gc`] leaves the first two to RocksDB's own compactions.

use std::sync::Arc;

use rocksdb::BoundColumnFamily;

use super::Database;

/// Garbage is collected when it exceeds one part in this many, so freeing a byte rewrites at most two.
const GARBAGE_PART: u64 = 3;

/// Less garbage than this is not worth a compaction.
const GARBAGE_BYTES_MIN: u64 = 16 << 20;

/// An erasure gives up after this many rewrites that delete no file. One can fail by chance, because a manual compaction skips the
/// output of an automatic one that was already running.
const FRUITLESS_REWRITES_MAX: usize = 3;

/// Files are merged when there are this many more than one per [`FILE_BYTES`] of the partition. A merge rewrites at most that much for
/// each file that it removes, so that is also the most that a flush can cost later. Larger files are never merged, and expire whole.
const SPARE_FILES: u64 = 16;
const FILE_BYTES: u64 = 256 << 10;

/// The option that makes compactions rewrite the oldest files.
const GC_SWITCH: &str = "enable_blob_garbage_collection";

/// The blob files of one column family.
pub(super) struct BlobFiles<'a> {
    database: &'a Database,
    family: Arc<BoundColumnFamily<'a>>,
}

#[derive(Clone, Copy, Debug)]
struct BlobFile {
    number: u64,
    bytes: u64,
    garbage_bytes: u64,
}

impl<'a> BlobFiles<'a> {
    pub(super) fn of(database: &'a Database, family: Arc<BoundColumnFamily<'a>>) -> Self {
        Self { database, family }
    }

    /// Returns their size, including garbage.
    pub(super) fn bytes(&self) -> u64 {
        self.property("rocksdb.live-blob-file-size")
    }

    /// Returns the name of each file, and the size of its records.
    pub(super) fn record_bytes(&self) -> Vec<(String, u64)> {
        let files = self.list().into_iter().flatten();
        files
            .map(|it| (format!("{:06}.blob", it.number), it.bytes))
            .collect()
    }

    /// Returns whether there is much garbage or there are too many files, and enough free space to do something about it.
    pub(super) fn need_rewrite(&self) -> bool {
        let garbage_bytes = self.property("rocksdb.live-blob-file-garbage-size");
        // The SST files count too, because they are rewritten as well.
        let all_bytes = self.bytes() + self.sst_bytes();
        let has_much_garbage = garbage_bytes >= GARBAGE_BYTES_MIN.max(all_bytes / GARBAGE_PART);
        let are_too_many =
            self.property("rocksdb.num-blob-files") > SPARE_FILES + all_bytes / FILE_BYTES;
        // Listing the files is much slower than reading their totals.
        (has_much_garbage || are_too_many)
            && self.list().is_some_and(|files| {
                let collectable = self.affordable(&files[..worth_rewriting(&files)]);
                (has_much_garbage && collectable > 0) || self.mergeable(&files) > 0
            })
    }

    /// Lets RocksDB's own compactions rewrite the oldest files if, and only if, that is needed now.
    pub(super) fn adjust_automatic_gc(&self, family: &str) {
        let is_needed = self.need_rewrite() && !self.database.marks.has(family);
        let mut collected = self.database.collecting.lock();
        let has_changed = match is_needed {
            true => collected.insert(family.to_owned()),
            false => collected.remove(family),
        };
        if has_changed {
            self.set_options(&[(GC_SWITCH, &is_needed.to_string())]);
        }
    }

    /// Rewrites the oldest files, as far as that frees enough space or removes enough files. A removed value only counts as garbage
    /// after a compaction has dropped its key.
    pub(super) fn collect_garbage(&self) {
        let _collecting = self.database.collecting.lock();
        if let Some(files) = self.list() {
            self.rewrite_oldest(&files, worth_rewriting(&files).max(self.mergeable(&files)));
        }
    }

    /// Rewrites the files that contain any garbage, and returns whether they are all gone.
    pub(super) fn erase_garbage(&self) -> bool {
        let _collecting = self.database.collecting.lock();
        let Some(mut files) = self.list() else {
            return false;
        };
        let Some(last) = files.iter().rfind(|it| it.garbage_bytes > 0).copied() else {
            return true;
        };
        let remaining = |files: &[BlobFile]| files.partition_point(|it| it.number <= last.number);
        let mut fruitless = 0;
        while remaining(&files) > 0 && fruitless < FRUITLESS_REWRITES_MAX {
            self.rewrite_oldest(&files, remaining(&files));
            let Some(left) = self.list() else {
                return false;
            };
            fruitless += usize::from(remaining(&left) >= remaining(&files));
            files = left;
        }
        remaining(&files) == 0
    }

    /// Returns how many of the first files can be rewritten in half of the free disk space. Each spans all keys, so none is deleted
    /// until the compaction ends.
    fn affordable(&self, files: &[BlobFile]) -> usize {
        let disk = rustix::fs::statvfs(self.database.db.path());
        let free = disk.map_or(u64::MAX, |it| it.f_bavail.saturating_mul(it.f_frsize));
        fitting(files, free.saturating_sub(self.sst_bytes()) / 2)
    }

    /// Returns how many of the oldest files should and can be merged.
    fn mergeable(&self, files: &[BlobFile]) -> usize {
        worth_merging(&files[..self.affordable(files)], self.sst_bytes())
    }

    fn sst_bytes(&self) -> u64 {
        self.property("rocksdb.live-sst-files-size")
    }

    /// Moves the live values of up to `count` files into new ones. RocksDB can only select files by age.
    fn rewrite_oldest(&self, files: &[BlobFile], count: usize) {
        let count = self.affordable(&files[..count]);
        if count == 0 {
            return;
        }
        // RocksDB multiplies this by the number of files, and rounds down.
        let cutoff = ((count as f64 + 0.5) / files.len() as f64)
            .min(1.0)
            .to_string();
        if self.set_options(&[
            (GC_SWITCH, "true"),
            ("blob_garbage_collection_age_cutoff", &cutoff),
        ]) {
            self.database.compact(&self.family);
        }
        // This takes effect even if RocksDB fails to record it.
        self.set_options(&[(GC_SWITCH, "false")]);
    }

    /// Returns the files, oldest first. The C API only describes them as text, so this returns `None` if that is not understood.
    fn list(&self) -> Option<Vec<BlobFile>> {
        let text = self
            .database
            .db
            .property_value_cf(&self.family, "rocksdb.sstables")
            .ok()??;
        let lines = text
            .lines()
            .filter(|it| it.starts_with("blob_file_number:"));
        let files: Vec<_> = lines.map(BlobFile::parse).collect::<Option<_>>()?;
        (!files.is_empty() || self.bytes() == 0).then_some(files)
    }

    fn property(&self, name: &str) -> u64 {
        let value = self.database.db.property_int_value_cf(&self.family, name);
        value.ok().flatten().unwrap_or(0)
    }

    fn set_options(&self, options: &[(&str, &str)]) -> bool {
        self.database
            .db
            .set_options_cf(&self.family, options)
            .is_ok()
    }
}

impl BlobFile {
    fn live_bytes(self) -> u64 {
        self.bytes.saturating_sub(self.garbage_bytes)
    }

    fn parse(line: &str) -> Option<Self> {
        let field = |name: &str| {
            line.split_once(name)?
                .1
                .split_whitespace()
                .next()?
                .parse()
                .ok()
        };
        Some(Self {
            number: field("blob_file_number:")?,
            bytes: field("total_blob_bytes:")?,
            garbage_bytes: field("garbage_blob_bytes:")?,
        })
    }
}

/// Returns the number of oldest files for which the freed space outweighs the rewritten bytes the most.
fn worth_rewriting(files: &[BlobFile]) -> usize {
    let gain = |it: &BlobFile| i128::from(it.garbage_bytes * GARBAGE_PART) - i128::from(it.bytes);
    best_prefix(files, gain).1
}

/// Returns the number of oldest files for which the removed files outweigh the rewritten bytes the most, or 0 if that gains too little.
fn worth_merging(files: &[BlobFile], sst_bytes: u64) -> usize {
    let gain = |it: &BlobFile| i128::from(FILE_BYTES) - i128::from(it.live_bytes());
    let (gain, count) = best_prefix(files, gain);
    match gain > i128::from(SPARE_FILES * FILE_BYTES + sst_bytes) {
        true => count,
        false => 0,
    }
}

/// Returns the highest sum of gains that any number of oldest files has, and that number.
fn best_prefix(files: &[BlobFile], gain: impl Fn(&BlobFile) -> i128) -> (i128, usize) {
    let (mut sum, mut best) = (0, (0, 0));
    for (count, file) in (1..).zip(files) {
        sum += gain(file);
        best = best.max((sum, count));
    }
    best
}

/// Returns the number of oldest files whose live values fit into `room` bytes.
fn fitting(files: &[BlobFile], room: u64) -> usize {
    let mut live_bytes = 0;
    let fits = |file: &&BlobFile| {
        live_bytes += file.live_bytes();
        live_bytes <= room
    };
    files.iter().take_while(fits).count()
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::path::Path;

    use longhaul_types::PartitionId;
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::rows::RowBatch;
    use crate::testing::OnDisk;
    use crate::{Config, RocksStore, Store};

    const PARTITION: PartitionId = PartitionId(0);

    /// Returns 256 KiB that do not compress.
    fn value(key: u8) -> Vec<u8> {
        let words = (0..32_u64 << 10).map(|it| xxh3_64(&(it << 8 | u64::from(key)).to_le_bytes()));
        Vec::from_iter(words.map(u64::to_le_bytes)).into_flattened()
    }

    fn flush(store: &RocksStore, added: Range<u8>, removed: Range<u8>) {
        let (rows, mut batch) = (store.partition(PARTITION).unwrap(), RowBatch::default());
        added.for_each(|key| batch.put(&[b'h', key], &value(key)));
        removed.for_each(|key| batch.delete(&[b'h', key]));
        rows.write(batch).unwrap();
        rows.flush().unwrap();
    }

    fn numbers(store: &RocksStore) -> Vec<u64> {
        let files = store.blob_files(PARTITION).unwrap().list().unwrap();
        files.iter().map(|it| it.number).collect()
    }

    fn is_intact(store: &RocksStore, key: u8) -> bool {
        let rows = store.partition(PARTITION).unwrap();
        rows.get(&[b'h', key]).unwrap() == Some(value(key).into())
    }

    #[test]
    fn an_expired_file_is_deleted_without_rewriting_the_others() {
        let disk = OnDisk::new();
        let store = disk.rocks();
        flush(store, 0..2, 0..0);
        flush(store, 2..4, 0..2);
        let before = numbers(store);
        assert!(store.compact(PARTITION));
        assert_eq!(numbers(store), [before[1]]);
    }

    #[test]
    fn erasure_removes_a_value_from_a_file_that_is_still_in_use() {
        let disk = OnDisk::new();
        let store = disk.rocks();
        let secret = value(1)[1_000..1_016].to_vec();
        let is_on_disk = || {
            let files = std::fs::read_dir(disk.database()).unwrap().flatten();
            let mut contents = files.filter_map(|it| std::fs::read(it.path()).ok());
            contents.any(|it| it.windows(secret.len()).any(|it| it == secret))
        };
        flush(store, 0..4, 0..0);
        flush(store, 4..5, 1..2);
        assert!(store.compact(PARTITION));
        assert!(is_on_disk(), "too little garbage to be worth a rewrite");
        assert!(store.erase_garbage(PARTITION));
        store
            .database
            .db
            .wait_for_compact(&rocksdb::WaitForCompactOptions::default())
            .unwrap();
        assert!(!is_on_disk());
        assert!(is_intact(store, 0) && is_intact(store, 2));
    }

    #[test]
    fn only_a_view_from_before_a_write_counts_as_older() {
        let disk = OnDisk::new();
        let store = disk.rocks();
        flush(store, 0..1, 0..0);
        let rows = store.partition(PARTITION).unwrap();
        let older = rows.view().unwrap();
        flush(store, 0..0, 0..1);
        let are_closed = store.watch_older_views();
        let _newer = rows.view().unwrap();
        assert!(!are_closed());
        drop(older);
        assert!(are_closed());
    }

    #[test]
    fn a_long_lived_value_does_not_pin_much_garbage() {
        let disk = OnDisk::new();
        let store = disk.rocks();
        flush(store, 0..70, 0..0);
        flush(store, 70..71, 1..70);
        store.database.compact(&store.family_of(PARTITION).unwrap());
        let before = numbers(store);
        assert!(store.file_bytes(PARTITION) > GARBAGE_BYTES_MIN);
        assert!(store.needs_compaction(PARTITION));
        assert!(store.compact(PARTITION));
        assert!(!store.needs_compaction(PARTITION));
        assert!(store.file_bytes(PARTITION) < 1 << 20);
        assert_eq!(numbers(store)[0], before[1], "the clean file stays");
        assert!(is_intact(store, 0));
    }

    /// Returns a store with automatic garbage collection after rounds of flushes. Each writes a small value that stays, and replaces
    /// `large` values.
    fn after_flushes(dir: &Path, rounds: u16, large: u8) -> RocksStore {
        let config = Config {
            automatic_blob_gc: true,
            ..Config::default()
        };
        let store = RocksStore::open(dir, &config).unwrap();
        let rows = store.partition(PARTITION).unwrap();
        let (small, values) = (value(0), Vec::from_iter((0..large).map(value)));
        for round in 0..rounds {
            let (mut batch, [high, low]) = (RowBatch::default(), round.to_le_bytes());
            batch.put(&[b'h', 1, high, low], &small[..4 << 10]);
            // All files overlap, so that compactions cannot just move them.
            batch.put(b"h", b"first");
            batch.put(b"i", b"last");
            (0..)
                .zip(&values)
                .for_each(|(key, value)| batch.put(&[b'h', 0, key], value));
            rows.write(batch).unwrap();
            rows.flush().unwrap();
            let options = rocksdb::WaitForCompactOptions::default();
            store.database.db.wait_for_compact(&options).unwrap();
        }
        assert_eq!(
            rows.get(&[b'h', 1, 0, 0]).unwrap().unwrap(),
            small[..4 << 10]
        );
        store
    }

    #[test]
    fn automatic_collection_bounds_the_garbage_without_manual_compactions() {
        let dir = tempfile::tempdir().unwrap();
        let store = after_flushes(dir.path(), 96, 4);
        let written = 96 * 4 * value(0).len() as u64;
        assert!(store.file_bytes(PARTITION) < written / 2);
    }

    #[test]
    fn automatic_collection_rewrites_clean_files_only_if_there_are_too_many() {
        for (rounds, files) in [(16, 16..=16), (160, 1..=SPARE_FILES as usize + 16)] {
            let dir = tempfile::tempdir().unwrap();
            let found = numbers(&after_flushes(dir.path(), rounds, 0)).len();
            assert!(files.contains(&found), "{found} after {rounds} flushes");
        }
    }

    #[test]
    fn small_files_are_merged_once_there_are_too_many() {
        let disk = OnDisk::new();
        let store = disk.rocks();
        let (rows, small) = (store.partition(PARTITION).unwrap(), value(0));
        let small = &small[..4 << 10];
        let mut merges = 0;
        for key in 0..60 {
            let mut batch = RowBatch::default();
            batch.put(&[b'h', key], small);
            rows.write(batch).unwrap();
            rows.flush().unwrap();
            if store.needs_compaction(PARTITION) {
                assert!(store.compact(PARTITION));
                merges += 1;
            }
            assert!(numbers(store).len() <= SPARE_FILES as usize + 4);
        }
        assert!((3..=6).contains(&merges), "{merges}");
        for key in 0..60 {
            assert_eq!(rows.get(&[b'h', key]).unwrap().unwrap(), small);
        }
    }

    #[test]
    fn merges_bound_the_files_and_the_rewritten_bytes_for_any_size_of_flushes() {
        const FLUSHES: u64 = 2_000;
        let file = |bytes| BlobFile {
            number: 0,
            bytes,
            garbage_bytes: 0,
        };
        for flush_bytes in [2 << 10, 30 << 10, 200 << 10, FILE_BYTES, 8 << 20] {
            let (mut files, mut rewritten) = (Vec::new(), 0);
            for flushes in 1..=FLUSHES {
                files.push(file(flush_bytes));
                let count = worth_merging(&files, 0);
                if count > 0 {
                    let merged: u64 = files.drain(..count).map(|it| it.bytes).sum();
                    files.push(file(merged));
                    rewritten += merged;
                }
                let files_max = SPARE_FILES + 1 + flushes * flush_bytes / FILE_BYTES;
                assert!(files.len() as u64 <= files_max, "{flush_bytes}");
            }
            assert!(rewritten <= FLUSHES * FILE_BYTES, "{flush_bytes}");
            assert_eq!(rewritten == 0, flush_bytes >= FILE_BYTES);
        }
    }

    #[test]
    fn large_values_go_into_blob_files_from_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let store = RocksStore::open(dir.path(), &Config::default()).unwrap();
        flush(&store, 0..1, 0..0);
        assert_eq!(numbers(&store).len(), 1);
    }

    #[test]
    fn a_rewrite_takes_only_the_files_that_fit_on_the_disk() {
        let files = [BlobFile {
            number: 0,
            bytes: 100,
            garbage_bytes: 60,
        }; 3];
        assert_eq!([39, 80, 500].map(|room| fitting(&files, room)), [0, 2, 3]);
    }

    #[test]
    fn clean_files_are_only_rewritten_to_reach_enough_garbage() {
        for (garbage, count) in [
            ([99, 90, 5, 0], 2),
            ([0, 99, 99, 0], 3),
            ([0, 0, 0, 99], 0),
            ([40; 4], 4),
        ] {
            let files = garbage.map(|garbage_bytes| BlobFile {
                number: 0,
                bytes: 100,
                garbage_bytes,
            });
            assert_eq!(worth_rewriting(&files), count, "{garbage:?}");
        }
    }
}
