//! While the disk is full, the log waits and loses nothing. It continues by itself.

use std::io::ErrorKind;
use std::thread;
use std::time::{Duration, Instant};

use longhaul_wal::testing::SimFiles;
use longhaul_wal::{Config, Progress};

use crate::common::{A, Acks, Node, config, entries, segments};

/// More than a segment holds.
const ENTRIES: std::ops::Range<u64> = 0..20;

#[test]
fn operations_on_a_full_disk_are_retried_and_survive_a_power_loss() {
    let steps = |files: &SimFiles, full: Option<(u64, ErrorKind)>| {
        let mut node = Node::open(files).expect("a first start");
        let before = files.mutations();
        if let Some((after, why)) = full {
            files.fill_after(after, 3, why);
        }
        for index in ENTRIES {
            node.append(A, entries(index..index + 1, 1_000));
            if index == ENTRIES.end / 2 {
                node.group(A)
                    .purge(index, "purged".into(), Box::new(|_| {}));
            }
        }
        node.writer.settle();
        files.mutations() - before
    };
    let all = steps(&SimFiles::new(), None);
    assert!(all > 50, "{all}");
    for step in 0..all {
        for why in [ErrorKind::StorageFull, ErrorKind::QuotaExceeded] {
            let files = SimFiles::new();
            steps(&files, Some((step, why)));
            files.crash(step);
            let node = Node::open(&files).unwrap_or_else(|error| panic!("step {step}: {error}"));
            let found = node.group(A).read(..).expect("readable");
            assert_eq!(found, entries(11..20, 1_000), "step {step}");
        }
    }
}

#[test]
fn a_log_says_that_it_waits_for_room() {
    let files = SimFiles::new();
    let Node { wal, mut writer } = Node::open(&files).expect("a first start");
    let (log, acks) = (wal.group(A), Acks::default());
    files.fill_after(0, u64::MAX, ErrorKind::StorageFull);
    log.append(entries(ENTRIES, 1_000), acks.next());
    assert!(!wal.lacks_room(), "nothing has been tried yet");
    thread::scope(|scope| {
        scope.spawn(|| while writer.run_once() == Progress::Worked {});
        while !wal.lacks_room() {
            thread::yield_now();
        }
        files.fill_after(0, 0, ErrorKind::StorageFull);
    });
    assert!(!wal.lacks_room());
    assert_eq!(log.durable_index(), Some(19));
}

#[test]
fn a_reported_full_disk_lasts_although_the_log_still_writes() {
    let Node { wal, mut writer } = Node::open(&SimFiles::new()).expect("a first start");
    let (log, acks) = (wal.group(A), Acks::default());
    assert_eq!(log.stalled_for(Instant::now()), Duration::ZERO);
    wal.report_full_disk();
    log.append(entries(ENTRIES, 1_000), acks.next());
    while writer.run_once() == Progress::Worked {}
    assert_eq!(log.durable_index(), Some(19));
    assert!(wal.lacks_room() && log.full_for(Duration::ZERO).is_some());
    assert!(log.stalled_for(Instant::now()) > Duration::ZERO);
}

#[test]
fn a_log_that_is_closed_does_not_wait_and_that_is_no_fault() {
    let files = SimFiles::new();
    let mut config = config();
    config.hooks.on_fault = std::sync::Arc::new(|fault| panic!("{fault}"));
    let node = Node::open_with(&files, config).expect("a first start");
    let Node { wal, mut writer } = node;
    let (log, acks) = (wal.group(A), Acks::default());
    files.fill_after(0, u64::MAX, ErrorKind::QuotaExceeded);
    log.append(entries(ENTRIES, 1_000), acks.next());
    drop(wal);
    while writer.run_once() == Progress::Worked {}
    assert_eq!(log.durable_index(), None);
    assert_eq!(acks.results(), [Err("the log is closed".to_owned())]);
}

#[test]
fn opening_says_that_the_disk_is_full_and_may_be_repeated() {
    let files = SimFiles::new();
    let mut node = Node::open(&files).expect("a first start");
    node.append(A, entries(ENTRIES, 1_000));
    drop(node);
    files.kill();
    files.fill_after(0, 2, ErrorKind::StorageFull);
    for _ in 0..2 {
        assert!(Node::open(&files).expect_err("full").is_full());
    }
    let node = Node::open(&files).expect("there is room again");
    assert_eq!(node.group(A).durable_index(), Some(19));
}

#[test]
fn spares_are_removed_if_a_write_finds_the_disk_full() {
    let files = SimFiles::new();
    let config = Config {
        spare_segments_max: 1,
        ..config()
    };
    let mut node = Node::open_with(&files, config).expect("a first start");
    node.append(A, entries(0..5, 1_000));
    node.writer.settle();
    let spares = |files: &SimFiles| files.paths().len() - segments(files).len();
    let before = spares(&files);
    files.fill_after(0, 1, ErrorKind::StorageFull);
    node.append(A, entries(5..6, 10));
    assert_eq!(spares(&files), before - 1);
}
