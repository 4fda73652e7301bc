//! Tests that compressed entries use less disk space, and otherwise behave like any other entry.

use longhaul_wal::testing::{SimFiles, forged_record, forged_segment};
use longhaul_wal::{Config, Entry, OpenError};

use crate::common::{A, Acks, Dice, IDENTITY, Node, config, entries, entry, segments};

/// Appends entries with compression, and returns the number of bytes written.
fn append(node: &mut Node, entries: &[Entry]) -> u64 {
    let (log, acks, before) = (node.group(A), Acks::default(), node.wal.stats().bytes);
    let prepared = entries.iter().map(|entry| log.compress(entry.clone()));
    log.append_prepared(prepared.collect(), acks.next());
    node.run();
    assert_eq!(acks.results(), [Ok(())]);
    node.wal.stats().bytes - before
}

/// Opens a log that reads every durable entry from disk.
fn open_uncached(files: &SimFiles) -> Node {
    let uncached = Config {
        cache_bytes: 0,
        ..config()
    };
    Node::open_with(files, uncached).expect("open")
}

#[test]
fn a_log_mixes_compressed_and_uncompressed_entries() {
    let files = SimFiles::new();
    let mut node = Node::open(&files).expect("open");
    let written = entries(0..2, 5000);
    let acks = Acks::default();
    node.group(A).append(written[..1].to_vec(), acks.next());
    node.run();
    assert!(node.wal.stats().bytes > 5000);
    assert_eq!(append(&mut node, &written[1..]), 512);

    let cached = node.group(A).read(..).expect("readable");
    assert_eq!(cached[1].payload.as_ptr(), written[1].payload.as_ptr());
    node.close();
    let node = Node::open(&files).expect("reopened");
    assert_eq!(node.group(A).read(..).expect("readable"), written);
}

#[test]
fn small_and_incompressible_entries_are_stored_unchanged() {
    let mut dice = Dice(1);
    let mut noise = Vec::from_iter((0..3000).map(|_| dice.roll() as u8));
    noise[..200].fill(1);
    for payload in [vec![1; 500], noise] {
        let files = SimFiles::new();
        append(&mut open_uncached(&files), &[entry(1, 0, payload.clone())]);
        let segment = files.content(&segments(&files)[0]);
        assert!(segment.windows(payload.len()).any(|it| it == payload));
    }
}

#[test]
fn limits_count_uncompressed_sizes() {
    let mut node = open_uncached(&SimFiles::new());
    let written = entries(0..10, 5000);
    assert!(append(&mut node, &written) < 5000);
    let log = node.group(A);
    assert_eq!(log.read_first(.., 12_000).expect("readable"), written[..2]);
    assert_eq!(log.bytes(), 10 * (32 + 5000));
}

#[test]
fn a_scrub_moves_entries_without_decompressing_them() {
    let files = SimFiles::new();
    let mut node = open_uncached(&files);
    let written = entries(0..3, 5000);
    append(&mut node, &written);
    // The second scrub moves records that were already moved once.
    for _ in 0..2 {
        let old = segments(&files);
        node.wal.scrub();
        node.run();
        assert!(old.iter().all(|path| !files.paths().contains(path)));
        assert_eq!(node.group(A).read(..).expect("readable"), written);
    }
    assert!(node.wal.stats().bytes < 5000);
    node.close();
    let node = Node::open(&files).expect("reopened");
    assert_eq!(node.group(A).read(..).expect("readable"), written);
}

#[test]
fn malformed_compressed_records_are_reported_as_damage() {
    const COMPRESSED_APPEND: u8 = 10;
    let open = |payload: &[u8]| {
        let files = SimFiles::new();
        Node::open(&files).expect("a first start").close();
        let record = forged_record(A, COMPRESSED_APPEND, 0, 1, payload);
        let segment = forged_segment(IDENTITY, 8 << 10, &[record]);
        files.replace(&segments(&files)[0], segment);
        Node::open(&files)
    };
    let error = open(&[0xff; 8]).expect_err("the size is impossible");
    assert!(matches!(error, OpenError::Damaged { .. }), "{error}");

    let node = open(&[100, 0, 0, 0, 0xff, 0xff]).expect("the size is possible");
    let error = node.group(A).read(..).expect_err("not an LZ4 block");
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
}
