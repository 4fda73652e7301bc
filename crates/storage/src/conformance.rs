//! The contract of a store, as functions that check it for any implementation.
//!
//! A test calls each of [`ALL`] with a [`Subject`] of its own.

mod crashes;
mod transfers;
mod views;
mod writes;

use bytes::Bytes;
use longhaul_engine::tables::PartitionState;
use longhaul_types::{PartitionCount, PartitionId};

use crate::keys;
use crate::records::{PartitionRow, Position, put_partition_row};
use crate::rows::{RowBatch, Rows, Store};

/// A store under test. It is empty at first.
pub trait Subject {
    /// Returns the store, which is a new one after a crash.
    fn store(&self) -> &dyn Store;

    /// Simulates a crash and a restart of the node.
    fn crash(&mut self);
}

/// A check of one requirement. Panics if the store does not meet it.
pub type Behaviour = fn(&mut dyn Subject);

/// All requirements, with their names.
pub const ALL: [(&str, Behaviour); 16] = [
    ("writes are visible at once", writes::are_visible_at_once),
    (
        "a batch is performed in order",
        writes::are_performed_in_order,
    ),
    (
        "rows are scanned in order, by prefix and page",
        writes::are_scanned_in_order,
    ),
    ("a range is removed without its end", writes::remove_ranges),
    ("values may be empty and large", writes::hold_any_value),
    ("partitions are apart", writes::of_partitions_are_apart),
    ("views stay as they were", views::stay_as_they_were),
    (
        "views are walked in order, by range",
        views::are_walked_in_order,
    ),
    (
        "what was flushed survives a crash",
        crashes::keep_what_was_flushed,
    ),
    ("a crash leaves whole batches", crashes::leave_whole_batches),
    (
        "what is called durable survives a crash",
        crashes::keep_what_is_called_durable,
    ),
    ("facts of the node survive a crash", crashes::keep_facts),
    (
        "rows that arrived replace a partition",
        transfers::replace_a_partition,
    ),
    (
        "rows that arrived begin a partition",
        transfers::begin_a_partition,
    ),
    (
        "rows that arrive change nothing until they are installed",
        transfers::change_nothing_until_installed,
    ),
    (
        "the rows of a removed partition are gone",
        transfers::of_a_removed_partition_are_gone,
    ),
];

const P0: PartitionId = PartitionId(0);
const P1: PartitionId = PartitionId(1);

fn put(rows: &dyn Rows, key: &[u8], value: &[u8]) {
    let mut batch = RowBatch::default();
    batch.put(key, value);
    rows.write(batch).expect("written");
}

fn get(rows: &dyn Rows, key: &[u8]) -> Option<Bytes> {
    rows.get(key).expect("read")
}

/// Returns all rows, in order.
fn all(rows: &dyn Rows) -> Vec<(Bytes, Bytes)> {
    rows.scan(b"", None, usize::MAX).expect("scanned")
}

/// Writes the partition's row of a checkpoint at this log index.
fn put_applied(rows: &dyn Rows, partition: PartitionId, index: u64) -> Position {
    let count = PartitionCount::new(4).expect("a power of two");
    let applied = Position { term: 1, index };
    let row = PartitionRow {
        applied: Some(applied),
        membership: Some(Bytes::from_static(b"voters")),
        state: PartitionState::new(partition, count),
        indexes_version: 0,
        instance_counts: None,
    };
    let mut batch = RowBatch::default();
    batch.put_with(keys::PARTITION, |out| put_partition_row(&row, out));
    rows.write(batch).expect("written");
    applied
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{InMemory, OnDisk};

    #[test]
    fn the_store_in_memory_conforms() {
        for (name, behaviour) in ALL {
            println!("{name}");
            behaviour(&mut InMemory::new());
        }
    }

    #[test]
    fn the_store_on_disk_conforms() {
        for (name, behaviour) in ALL {
            println!("{name}");
            behaviour(&mut OnDisk::new());
        }
    }
}
