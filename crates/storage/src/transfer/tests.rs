//! Tests with streams that are divided, damaged or invalid.

use longhaul_engine::tables::PartitionState;
use longhaul_types::PartitionCount;
use proptest::prelude::*;

use super::*;
use crate::MemStore;
use crate::conformance::Subject;
use crate::records::put_partition_row;
use crate::rows::{Row, RowBatch};
use crate::testing::OnDisk;

const PARTITION: PartitionId = PartitionId(2);

fn source(values: &[Vec<u8>]) -> (MemStore, Vec<Row>) {
    let store = MemStore::new();
    let rows = store.partition(PARTITION).expect("memory");
    let count = PartitionCount::new(4).expect("a power of two");
    let row = PartitionRow {
        applied: Some(Position { term: 3, index: 9 }),
        membership: None,
        state: PartitionState::new(PARTITION, count),
        indexes_version: 0,
        instance_counts: None,
    };
    let mut batch = RowBatch::default();
    batch.put_with(keys::PARTITION, |out| put_partition_row(&row, out));
    for (number, value) in (0_u32..).zip(values) {
        batch.put(&[b"i", &number.to_be_bytes()[..]].concat(), value);
    }
    rows.write(batch).expect("memory");
    let content = rows.scan(b"", None, usize::MAX).expect("memory");
    (store, content)
}

fn chunks(store: &MemStore) -> Vec<Bytes> {
    let rows = store.partition(PARTITION).expect("memory");
    let mut outgoing = Outgoing::open(&*rows).expect("memory").expect("written");
    std::iter::from_fn(|| outgoing.next_chunk().expect("memory")).collect()
}

/// Returns the stream without its compression.
fn stream(store: &MemStore) -> Vec<u8> {
    let mut stream = Vec::new();
    for chunk in chunks(store) {
        let plain = zstd::bulk::decompress(&chunk, CHUNK_BYTES).expect("within the limit");
        assert!(!plain.is_empty());
        stream.extend_from_slice(&plain);
    }
    stream
}

fn received(stream: &[u8], partition: PartitionId) -> Result<Vec<Row>, TableFault> {
    let store = MemStore::new();
    let mut incoming = Incoming::begin(&store, partition)?;
    incoming.write(stream)?;
    let rows = incoming.finish()?.install()?;
    rows.scan(b"", None, usize::MAX)
}

/// Creates a stream of these rows, which need not be valid.
fn made(rows: &[(&[u8], &[u8])]) -> Vec<u8> {
    let mut body = Vec::new();
    for (key, value) in rows {
        body.extend_from_slice(&length(key).to_le_bytes());
        body.extend_from_slice(&length(value).to_le_bytes());
        body.extend_from_slice(key);
        body.extend_from_slice(value);
    }
    let mut hash = Xxh3::new();
    hash.update(&body);
    let mut stream = vec![FORMAT];
    stream.extend_from_slice(&body);
    stream.extend_from_slice(&END.to_le_bytes());
    stream.extend_from_slice(&(rows.len() as u64).to_le_bytes());
    stream.extend_from_slice(&hash.digest().to_le_bytes());
    stream
}

proptest! {
    #[test]
    fn a_stream_may_be_cut_anywhere(
        values in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40), 0..20),
        cuts in prop::collection::vec(1_usize..50, 1..40),
    ) {
        let (store, content) = source(&values);
        let stream = stream(&store);
        let target = MemStore::new();
        let mut incoming = Incoming::begin(&target, PARTITION).expect("memory");
        let (mut rest, mut cuts) = (&stream[..], cuts.into_iter().cycle());
        while !rest.is_empty() {
            let cut = cuts.next().expect("endless").min(rest.len());
            let (chunk, behind) = rest.split_at(cut);
            incoming.write(chunk).expect("kept");
            rest = behind;
        }
        let rows = incoming.finish().expect("complete").install().expect("memory");
        prop_assert_eq!(rows.scan(b"", None, usize::MAX).expect("memory"), content);
    }

    #[test]
    fn a_damaged_stream_is_rejected(at in any::<prop::sample::Index>(), bit in 0..8_u32) {
        let (store, _) = source(&[b"value".to_vec(), Vec::new()]);
        let mut stream = stream(&store);
        let at = at.index(stream.len());
        stream[at] ^= 1_u8 << bit;
        prop_assert!(received(&stream, PARTITION).is_err(), "byte {}", at);
    }
}

#[test]
fn a_row_may_be_longer_than_chunks() {
    let long = vec![7; 3 * CHUNK_BYTES + 5];
    let (store, content) = source(&[long, b"short".to_vec()]);
    let rows = received(&stream(&store), PARTITION);
    assert_eq!(rows.expect("whole"), content);
}

#[test]
fn rows_go_from_one_kind_of_store_to_the_other() {
    // Enough for more than one file.
    let (store, content) = source(&vec![vec![5; 1_000_000]; 40]);
    let disk = OnDisk::new();
    let mut incoming = Incoming::begin(disk.store(), PARTITION).expect("begun");
    for chunk in stream(&store).chunks(CHUNK_BYTES) {
        incoming.write(chunk).expect("kept");
    }
    let rows = incoming.finish().expect("complete").install();
    let rows = rows.expect("installed");
    assert_eq!(rows.scan(b"", None, usize::MAX).expect("read"), content);

    let mut outgoing = Outgoing::open(&*rows).expect("read").expect("written");
    let memory = MemStore::new();
    let mut incoming = Incoming::begin(&memory, PARTITION).expect("begun");
    while let Some(chunk) = outgoing.next_chunk().expect("read") {
        incoming.write(&chunk).expect("kept");
    }
    let rows = incoming.finish().expect("complete").install();
    let rows = rows.expect("installed");
    assert_eq!(rows.scan(b"", None, usize::MAX).expect("read"), content);
}

#[test]
fn staged_files_are_removed_when_the_transfer_is_dropped() {
    let disk = OnDisk::new();
    let staging = disk.database().join("staging");
    let left = || std::fs::read_dir(&staging).expect("listed").count();
    let (store, _) = source(&vec![vec![5; 1_000_000]; 40]);
    let mut incoming = Incoming::begin(disk.store(), PARTITION).expect("begun");
    incoming.write(&stream(&store)).expect("kept");
    assert_eq!(left(), 1);
    let arrived = incoming.finish().expect("complete");
    assert_eq!(left(), 1);
    drop(arrived);
    assert_eq!(left(), 0);

    // After a crash, they are removed when the database is opened.
    let mut disk = disk;
    let incoming = Incoming::begin(disk.store(), PARTITION).expect("begun");
    disk.crash();
    assert!(!disk.database().join("staging").exists());
    drop(incoming);
}

#[test]
fn what_is_not_a_state_of_the_partition_is_rejected() {
    let (store, content) = source(&[b"value".to_vec()]);
    let whole = stream(&store);
    let rejected = |stream: &[u8], partition, reason: &str| {
        let rejected = received(stream, partition).expect_err(reason);
        assert!(rejected.to_string().contains(reason), "{rejected}");
    };
    rejected(&whole, PartitionId(1), "not of this partition");
    rejected(&whole[..whole.len() - 1], PARTITION, "its end is missing");
    rejected(&[], PARTITION, "its end is missing");
    rejected(
        &[&whole[..], &[0]].concat(),
        PARTITION,
        "there is data after its end",
    );
    rejected(&[2], PARTITION, "format is 2");
    let too_long = [&[FORMAT][..], &[0xfe, 0xff, 0xff, 0xff], &[0; 4]].concat();
    rejected(&too_long, PARTITION, "too long");

    let row = &content[0].1[..];
    assert!(received(&made(&[(b"a", row), (b"i", b"1")]), PARTITION).is_ok());
    rejected(&made(&[(b"i", b"1")]), PARTITION, "not of this partition");
    for disorder in [
        [(&b"a"[..], row), (b"i", b"1"), (b"b", b"2")],
        [(b"a", row), (b"i", b"1"), (b"i", b"2")],
    ] {
        rejected(&made(&disorder), PARTITION, "not in order");
    }
    rejected(&made(&[(b"a", b"no row")]), PARTITION, "partition row");
}

#[test]
fn chunks_are_compressed_up_to_the_maximum_ratio() {
    let (store, content) = source(&[vec![7; 3 * CHUNK_BYTES + 5], b"short".to_vec()]);
    let plain = stream(&store);
    let chunks = chunks(&store);
    assert!(chunks.concat().len() < plain.len() / 100);
    assert!(chunks.concat().len() >= plain.len() / COMPRESSION_RATIO_MAX);
    let target = MemStore::new();
    let mut incoming = Incoming::begin(&target, PARTITION).unwrap();
    for chunk in chunks {
        incoming.write(&chunk).unwrap();
    }
    let rows = incoming.finish().unwrap().install().unwrap();
    assert_eq!(rows.scan(b"", None, usize::MAX).unwrap(), content);
}

#[test]
fn a_compressed_value_in_a_plain_stream_stays_as_it_is() {
    let value = zstd::bulk::compress(b"value", ZSTD_LEVEL).unwrap();
    let (store, content) = source(std::slice::from_ref(&value));
    let plain = stream(&store);
    let (first, second) = plain.split_at(plain.len() - END_BYTES - value.len());
    assert!(second.starts_with(ZSTD_MAGIC));
    let target = MemStore::new();
    let mut incoming = Incoming::begin(&target, PARTITION).unwrap();
    incoming.write(first).unwrap();
    incoming.write(second).unwrap();
    let rows = incoming.finish().unwrap().install().unwrap();
    assert_eq!(rows.scan(b"", None, usize::MAX).unwrap(), content);
}

#[test]
fn oversized_and_truncated_compressed_chunks_are_rejected() {
    let (store, _) = source(&[vec![7; CHUNK_BYTES]]);
    let plain = stream(&store);
    let with_size = zstd::bulk::compress(&plain, ZSTD_LEVEL).unwrap();
    let without_size = zstd::stream::encode_all(&plain[..], ZSTD_LEVEL).unwrap();
    let mut truncated = chunks(&store)[0].to_vec();
    truncated.pop();
    for chunk in [with_size, without_size, truncated] {
        let error = received(&chunk, PARTITION).unwrap_err();
        assert!(error.reason.contains("cannot be decompressed"), "{error}");
    }
}
