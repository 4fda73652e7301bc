//! Damage is found while the log is open, and reported with its file.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use longhaul_wal::testing::SimFiles;
use longhaul_wal::{Files, Identity, Verification, Wal};

use crate::common::{A, Acks, IDENTITY, Node, config, entries, segments};

type Reported = Arc<Mutex<Vec<PathBuf>>>;

/// Returns a log of several segments without a cache, and the files that it has reported as damaged.
fn filled(files: &SimFiles) -> (Node, Reported) {
    let (mut config, reported) = (config(), Reported::default());
    let paths = reported.clone();
    config.hooks.on_damage = Arc::new(move |path, _| paths.lock().unwrap().push(path.to_owned()));
    config.cache_bytes = 0;
    let mut node = Node::open_with(files, config).expect("a first start");
    for index in 0..24 {
        node.append(A, entries(index..index + 1, 900));
    }
    assert!(segments(files).len() >= 3);
    (node, reported)
}

/// Makes a whole pass, one batch at a time. Returns the number of steps.
fn verify(wal: &Wal, mut pass: Verification) -> usize {
    let is_complete = |_: &usize| matches!(wal.verify(&mut pass, 1), Ok(true));
    (0..1_000).find(is_complete).expect("a pass ends")
}

#[test]
fn an_intact_log_is_verified_in_small_steps() {
    let files = SimFiles::new();
    let (node, reported) = filled(&files);
    assert!(verify(&node.wal, Verification::default()) > 2 * segments(&files).len());
    assert!(reported.lock().unwrap().is_empty());
}

#[test]
fn each_kind_of_damage_to_a_sealed_segment_is_reported_with_its_file() {
    let kinds: [fn(&SimFiles, &Path); 6] = [
        |files, path| files.flip(path, 20, 1),
        |files, path| files.flip(path, 520, 1),
        |files, path| files.flip(path, 2_000, 1),
        |files, path| files.zero(path, 3_584..8_192),
        |files, path| files.truncate(path, 4_096),
        |files, path| files.delete(path),
    ];
    for (nth, damage) in kinds.into_iter().enumerate() {
        let files = SimFiles::new();
        let (node, reported) = filled(&files);
        let path = segments(&files).remove(1);
        damage(&files, &path);
        verify(&node.wal, Verification::default());
        let mut reported = reported.lock().unwrap().clone();
        reported.dedup();
        assert!(node.wal.uses(&path));
        assert_eq!(reported, [path], "kind {nth}");
    }
}

#[test]
fn segments_that_are_freed_during_a_pass_are_not_damage() {
    let files = SimFiles::new();
    let (mut node, reported) = filled(&files);
    let (oldest, mut pass) = (segments(&files).remove(0), Verification::default());
    assert!(!node.wal.verify(&mut pass, 1).expect("intact"));
    node.group(A).destroy(Acks::default().next());
    node.run();
    assert!(!node.wal.uses(&oldest));
    verify(&node.wal, pass);
    assert!(reported.lock().unwrap().is_empty());
}

#[test]
fn a_pass_ends_although_the_log_grows_faster() {
    let files = SimFiles::new();
    let (mut node, _) = filled(&files);
    let mut pass = Verification::default();
    let has_ended = (0..200).any(|step| {
        for index in 24 + 2 * step..26 + 2 * step {
            node.append(A, entries(index..index + 1, 900));
        }
        node.wal.verify(&mut pass, 1).expect("intact")
    });
    assert!(has_ended);
}

#[test]
fn a_read_that_fails_its_checksum_is_reported() {
    let files = SimFiles::new();
    let (node, reported) = filled(&files);
    let path = segments(&files).remove(0);
    let file = files.open(&path).expect("exists");
    file.write_at(&[0xFF], 1_000).expect("written");
    node.group(A).read(..).expect_err("entry 0 is damaged");
    assert_eq!(*reported.lock().unwrap(), [path]);
}

#[test]
fn the_log_of_another_node_is_not_damage() {
    let files = SimFiles::new();
    filled(&files).0.close();
    let other = Identity {
        node_id: 2,
        ..IDENTITY
    };
    let error = Wal::open_unthreaded(config(), other, Arc::new(files)).expect_err("not its log");
    assert_eq!(error.damaged_file(), None, "{error}");
}
