//! Tests of how the store notices and marks damaged files.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::rows::RowBatch;
use crate::{Config, RocksStore, Store, says_damaged};

const DAMAGED_ONE: PartitionId = PartitionId(1);
const OTHER: PartitionId = PartitionId(0);
const ROWS: u8 = 200;

/// The sizes of values that go into table files, and into blob files.
const SMALL: u64 = 1 << 10;
const LARGE: u64 = 8 << 10;

fn open(dir: &TempDir) -> RocksStore {
    RocksStore::open(dir.path(), &Config::default()).expect("opens")
}

/// Writes and flushes values that do not compress.
fn write(
    store: &RocksStore,
    partition: PartitionId,
    keys: impl Iterator<Item = u8>,
    bytes: u64,
) -> Result<(), TableFault> {
    let (rows, mut batch) = (store.partition(partition)?, RowBatch::default());
    for key in keys {
        let words = (0..bytes / 8).map(|it| xxh3_64(&(it << 8 | u64::from(key)).to_le_bytes()));
        let value = Vec::from_iter(words.flat_map(u64::to_le_bytes));
        batch.put(&[b'h', key], &value);
    }
    rows.write(batch)?;
    rows.flush()
}

/// Returns a closed database with two partitions, and the largest file of [`DAMAGED_ONE`].
fn prepared(bytes: u64) -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().expect("a directory");
    let store = open(&dir);
    write(&store, OTHER, 0..2, bytes).expect("written");
    write(&store, DAMAGED_ONE, 0..ROWS, bytes).expect("written");
    let files = store.database.expected_files(|it| it == "p1-1");
    let paths = files.iter().map(|it| dir.path().join(&it.name));
    let largest = paths.max_by_key(|it| it.metadata().expect("exists").len());
    drop(store);
    (dir, largest.expect("a file"))
}

fn flip(path: &Path) {
    let mut content = std::fs::read(path).expect("read");
    let middle = content.len() / 2;
    content[middle] ^= 1;
    std::fs::write(path, content).expect("written");
}

fn scrub(store: &RocksStore) {
    let mut pass = store.scrub().expect("it has files");
    while pass.step(16 << 10).expect("only replicas are damaged") {}
}

fn check_named(store: &RocksStore, file: &Path) {
    let name = file.file_name().expect("a name").to_string_lossy();
    let found = store.damage().into_iter().map(|(id, it)| (id, it.files));
    let expected = (DAMAGED_ONE, BTreeSet::from([name.into_owned()]));
    assert_eq!(Vec::from_iter(found), [expected]);
}

#[test]
fn a_read_marks_its_replica_until_the_rows_are_replaced() {
    for bytes in [SMALL, LARGE] {
        let (dir, file) = prepared(bytes);
        flip(&file);
        let (store, calls) = (open(&dir), Arc::new(AtomicUsize::new(0)));
        let count = calls.clone();
        store.on_damage(Box::new(move || {
            count.fetch_add(1, Ordering::Relaxed);
        }));
        let rows = store.partition(DAMAGED_ONE).expect("opens");
        let faults = Vec::from_iter((0..ROWS).filter_map(|key| rows.get(&[b'h', key]).err()));
        assert!((1..20).contains(&faults.len()), "{faults:?}");
        assert!(faults.iter().all(|it| says_damaged(&it.to_string())));
        assert!(rows.is_damaged());
        assert_eq!(calls.load(Ordering::Relaxed), 1);
        store.locate_damage(DAMAGED_ONE);
        drop((rows, store));

        let store = open(&dir);
        check_named(&store, &file);
        let mut staged = store.stage(DAMAGED_ONE).expect("begun");
        staged.put(b"h", b"new").expect("staged");
        let complete = staged.finish().expect("finished");
        check_named(&store, &file);
        assert!(!complete.install().expect("installed").is_damaged());
        drop(store);
        assert_eq!(open(&dir).damage(), BTreeMap::new());
    }
}

#[test]
fn a_scrub_finds_a_flipped_bit_and_nothing_else() {
    for bytes in [SMALL, LARGE] {
        let (dir, file) = prepared(bytes);
        let store = open(&dir);
        scrub(&store);
        assert_eq!(store.damage(), BTreeMap::new());
        let files = store.database.expected_files(|_| true);
        assert!(!files.iter().any(|it| store.database.has_bad_blob(it)));
        drop(store);

        flip(&file);
        let store = open(&dir);
        scrub(&store);
        store.locate_damage(DAMAGED_ONE);
        check_named(&store, &file);
    }
}

#[test]
fn a_missing_or_truncated_blob_file_is_noticed_at_once_and_forgotten_when_it_is_back() {
    let (dir, file) = prepared(LARGE);
    let content = std::fs::read(&file).expect("read");
    for left in [None, Some(&content[..content.len() - 1])] {
        match left {
            None => std::fs::remove_file(&file).expect("removed"),
            Some(left) => std::fs::write(&file, left).expect("written"),
        }
        let store = open(&dir);
        check_named(&store, &file);
        scrub(&store);
        check_named(&store, &file);
        std::fs::write(&file, &content).expect("written");
        scrub(&store);
        assert_eq!(store.damage(), BTreeMap::new());
    }
}

#[test]
fn a_compaction_that_meets_damage_stops_writes_only_until_the_database_is_reopened() {
    let (dir, file) = prepared(SMALL);
    flip(&file);
    let store = open(&dir);
    let overlapping = || [0, ROWS - 1].into_iter();
    write(&store, DAMAGED_ONE, overlapping(), SMALL).expect("written");
    let _ = store.compact(DAMAGED_ONE);
    assert!(store.is_halted_by_damage());
    write(&store, OTHER, 0..1, SMALL).expect_err("all writes are rejected");
    drop(store);

    let store = open(&dir);
    check_named(&store, &file);
    for _ in 0..8 {
        write(&store, DAMAGED_ONE, overlapping(), SMALL).expect("written");
    }
    assert!(!store.compact(DAMAGED_ONE));
    let options = rocksdb::WaitForCompactOptions::default();
    store.database.db.wait_for_compact(&options).expect("idle");
    write(&store, OTHER, 0..1, SMALL).expect("written");
    assert!(!store.is_halted_by_damage());
}

#[test]
fn an_erasure_that_meets_a_damaged_blob_marks_its_replica() {
    let (dir, file) = prepared(LARGE);
    flip(&file);
    let store = open(&dir);
    write(&store, DAMAGED_ONE, 0..1, LARGE).expect("written");
    assert!(store.compact(DAMAGED_ONE));
    assert!(!store.erase_garbage(DAMAGED_ONE));
    assert!(store.is_halted_by_damage());
    drop(store);

    let store = open(&dir);
    check_named(&store, &file);
    assert!(!store.erase_garbage(DAMAGED_ONE));
    write(&store, OTHER, 0..1, LARGE).expect("written");
}

#[test]
fn damage_to_the_metadata_is_reported_and_marks_no_replica() {
    let (dir, _) = prepared(SMALL);
    let (store, reported) = (open(&dir), Arc::new(Mutex::new(BTreeSet::new())));
    let files = reported.clone();
    store.on_metadata_damage(Box::new(move |file, _| {
        files.lock().insert(file.to_owned());
    }));
    let options = rocksdb::WaitForCompactOptions::default();
    store.database.db.wait_for_compact(&options).expect("idle");
    scrub(&store);
    assert!(reported.lock().is_empty());

    let files = store
        .database
        .expected_files(|it| it == node_metadata::FAMILY);
    let file = dir.path().join(&files[0].name);
    std::fs::remove_file(&file).expect("removed");
    let mut pass = store.scrub().expect("it has files");
    while pass.step(16 << 10).unwrap_or(false) {}
    assert_eq!(*reported.lock(), BTreeSet::from([file]));
    assert_eq!(store.damage(), BTreeMap::new());
}

#[test]
fn only_errors_about_the_content_of_files_mean_damage() {
    for (error, is_damage, file) in [
        ("Corruption: Blob CRC mismatch", true, None),
        (
            "Corruption: block checksum mismatch: stored = 1, computed = 2 in /a.b/000012.sst offset 0 size 9",
            true,
            Some("000012.sst"),
        ),
        (
            "IO error: While pread offset 0 len 9: /a/000013.blob: Input/output error",
            true,
            Some("000013.blob"),
        ),
        (
            "IO error: While fsync: /a/000013.blob: Input/output error",
            false,
            Some("000013.blob"),
        ),
        (
            "IO error: While open a file for random read: /a/000013.blob: Too many open files",
            false,
            Some("000013.blob"),
        ),
    ] {
        assert_eq!((means_damage(error), named_file(error)), (is_damage, file));
    }
}
