//! Tests of copying the readable rows of a damaged replica.

use std::path::Path;

use longhaul_types::{HubId, InstanceId, PartitionId};
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::rows::{RowBatch, Rows};
use crate::{Config, RocksStore};

const ENTITIES: u64 = 120;

fn entity(number: u64) -> InstanceKey {
    InstanceKey::new(
        HubId(1),
        InstanceId::trusted(format!("@counter@{number:03}")),
    )
}

fn open(dir: &Path) -> impl Rows + use<> {
    let store = RocksStore::open(dir, &Config::default()).expect("opens");
    store.rows(PartitionId(0)).expect("opens")
}

/// Writes entities of this size, every other one into a second file, and damages the largest file. Returns the entities that cannot
/// be read, those that the salvage leaves out, and its report.
fn check(
    bytes: u64,
    damage: impl FnOnce(&Path),
) -> (BTreeSet<InstanceKey>, BTreeSet<InstanceKey>, Lost) {
    let dir = tempfile::tempdir().expect("a directory");
    let rows = open(dir.path());
    for first in 0..2 {
        let mut batch = RowBatch::default();
        for number in (first..ENTITIES).step_by(2) {
            let words = (0..bytes / 8).map(|it| xxh3_64(&((it << 8) + number).to_le_bytes()));
            let value = Vec::from_iter(words.flat_map(u64::to_le_bytes));
            batch.put(&keys::instance::record(&entity(number)), &value);
        }
        rows.write(batch).expect("written");
        rows.flush().expect("flushed");
    }
    drop(rows);
    let files = std::fs::read_dir(dir.path()).expect("listed").flatten();
    let paths = files.map(|file| file.path());
    let data = paths.filter(|it| it.extension().is_some_and(|it| it == "sst" || it == "blob"));
    let largest = data.max_by_key(|it| it.metadata().expect("exists").len());
    damage(&largest.expect("a file"));

    let rows = open(dir.path());
    let mut missing = BTreeSet::from_iter((0..ENTITIES).map(entity));
    let mut unreadable = missing.clone();
    unreadable.retain(|it| rows.get(&keys::instance::record(it)).is_err());
    let lost = salvage(&*rows.view().expect("opens"), |key, value| {
        assert_eq!(rows.get(key)?.as_deref(), Some(value));
        assert!(missing.remove(&keys::owner(key).expect("valid").expect("an entity")));
        Ok(())
    });
    (unreadable, missing, lost.expect("salvaged"))
}

fn flip(path: &Path) {
    let mut content = std::fs::read(path).expect("read");
    let middle = content.len() / 2 + 100;
    content[middle] ^= 1;
    std::fs::write(path, content).expect("written");
}

#[test]
fn exactly_the_owners_of_damaged_blobs_are_named_and_left_out() {
    let remove: fn(&Path) = |path| std::fs::remove_file(path).expect("removed");
    for (damage, count) in [(remove, 60), (flip as fn(&Path), 1)] {
        let (unreadable, missing, lost) = check(4 << 10, damage);
        assert_eq!(unreadable.len(), count);
        assert_eq!((&missing, &lost.named), (&unreadable, &unreadable));
        assert!(!lost.has_unnamed);
    }
}

#[test]
fn a_damaged_block_costs_the_keys_in_its_range() {
    let (unreadable, missing, lost) = check(1 << 10, flip);
    assert!(!unreadable.is_empty() && unreadable.is_subset(&missing));
    // The other file has as many keys in that range.
    assert!(missing.len() <= 2 * unreadable.len() + 4, "{missing:?}");
    assert!(lost.has_unnamed);
}

#[test]
fn the_boundary_is_found_on_either_side_of_a_key() {
    let key = b"i\0\xffa".as_slice();
    assert_eq!(boundary(|it| it <= key), key.to_vec()..after(key));
    assert_eq!(boundary(|it| it < key).end, key);
}
