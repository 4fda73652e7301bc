//! Tests that the counts of instances agree with the records after any changes, and how they are stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_engine::Status;
use longhaul_engine::tables::{TableFault, Tables};
use proptest::collection::vec;
use proptest::prelude::*;

use super::super::PartitionTables;
use super::agreement::{Step, any_budget, any_record_change, any_step_with};
use super::world::{Change, HUBS, PARTITION, World, check_counts, key, state};
use crate::conformance::Subject;
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::records::{self, PartitionRow, Position};
use crate::rows::{RowBatch, Rows, RowsView};
use crate::testing::{Alteration, Altered, InMemory, OnDisk};

const COUNT_KEYS: u8 = 20;

/// A step of a test, and what follows it.
#[derive(Clone, Debug)]
enum Counting {
    Step(Step),
    /// Compares the counts with the records. Between two of these, many changes may be pending.
    Compare,
    /// Writes everything as a release does that knows no counts, and opens the rows again.
    Uncounted,
    /// Begins to count the running instances by name, if the index of waiting work is complete.
    CountNames,
    /// Gives an instance another name.
    Rename(u8, u8),
}

fn any_counting() -> impl Strategy<Value = Counting> {
    prop_oneof![
        12 => any_step_with(any_record_change(COUNT_KEYS)).prop_map(Counting::Step),
        2 => Just(Counting::Compare),
        1 => Just(Counting::Uncounted),
        3 => Just(Counting::CountNames),
        3 => (0..COUNT_KEYS, 0..3_u8).prop_map(|(key, name)| Counting::Rename(key, name)),
    ]
}

fn agree<S: Subject>(subject: S, budget: usize, steps: &[Counting]) {
    let mut world = World::new(subject, budget);
    world.apply(&Change::Upgrade);
    world.write_through();
    world.flush();
    for step in steps {
        match step {
            Counting::Step(step) => step.take(&mut world),
            Counting::CountNames => world.tables.count_running_by_index().expect("read"),
            Counting::Rename(number, name) => {
                for tables in [&mut world.tables as &mut dyn Tables, &mut world.model] {
                    if let Some(instance) = tables.instance_mut(&key(*number)).expect("read") {
                        instance.name = name.to_string().into();
                    }
                }
                world.apply(&Change::Nothing);
            }
            Counting::Compare => {
                check_counts(&mut world.tables, &world.model);
                world.tables.verify_counts().expect("equal");
            }
            Counting::Uncounted => {
                world.write_through();
                forget_counts(&**world.tables.rows());
                world.flush();
                world.crash();
            }
        }
    }
    check_counts(&mut world.tables, &world.model);
    world.tables.verify_counts().expect("equal");
    check_running(&mut world);
}

/// Checks that the running instances have the right sum at once, and the right names once they are counted.
fn check_running<S: Subject>(world: &mut World<S>) {
    let mut expected = BTreeMap::new();
    for (key, instance) in &world.model.instances {
        if !instance.status.is_terminal() {
            *expected
                .entry((key.hub, Some(instance.name.clone())))
                .or_insert(0) += 1;
        }
    }
    let sum: u64 = world.tables.running().iter().map(|it| it.count).sum();
    assert_eq!(sum, expected.values().sum::<u64>());
    world.tables.count_running_by_index().expect("read");
    let running = world.tables.running().into_iter();
    let found = BTreeMap::from_iter(running.map(|it| ((it.hub, it.name), it.count)));
    assert_eq!(found, expected);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn counts_in_memory_agree_with_the_records(
        budget in any_budget(),
        steps in vec(any_counting(), 0..80),
    ) {
        agree(InMemory::new(), budget, &steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn counts_on_disk_agree_with_the_records(
        budget in any_budget(),
        steps in vec(any_counting(), 0..60),
    ) {
        agree(OnDisk::new(), budget, &steps);
    }
}

/// Removes the counts from the partition's row, as an earlier release does with each checkpoint.
fn forget_counts(rows: &dyn Rows) {
    let Some(row) = rows.get(keys::PARTITION).expect("read") else {
        return;
    };
    let row = PartitionRow {
        instance_counts: None,
        ..records::decode_partition_row(row).expect("well formed")
    };
    let mut batch = RowBatch::default();
    batch.put_with(keys::PARTITION, |out| records::put_partition_row(&row, out));
    rows.write(batch).expect("written");
}

fn filled() -> World<InMemory> {
    let mut world = World::new(InMemory::new(), usize::MAX);
    for number in 0..9 {
        world.apply(&Change::PutInstance {
            key: number,
            status: Status::Running,
            second: number,
            payload_bytes: 10,
        });
    }
    world.write_through();
    world
}

/// Rows whose index cannot be walked.
struct Unindexed;

impl Alteration for Unindexed {
    fn view(&self, _: &dyn Rows) -> Result<Box<dyn RowsView>, TableFault> {
        Err(fault("rows", "nothing may be walked"))
    }
}

#[test]
fn stored_counts_are_used_without_walking_the_index() {
    let world = filled();
    let rows = Altered::new(Arc::clone(world.tables.rows()), Unindexed);
    let open = || PartitionTables::open(rows.clone(), state(), usize::MAX);
    check_counts(&mut open().expect("opened"), &world.model);
    forget_counts(&*rows);
    assert!(open().is_err(), "the instances have to be counted");
}

#[test]
fn a_replaced_record_that_cannot_be_read_stops_counts_and_checkpoints() {
    let world = filled();
    let mut batch = RowBatch::default();
    batch.put(&keys::instance::encode(Kind::Instance, &key(0)), b"\x02");
    world.tables.rows().write(batch).expect("written");
    let rows = world.subject.store().partition(PARTITION).expect("opened");
    let mut tables = PartitionTables::open(rows, state(), usize::MAX).expect("opened");
    assert!(tables.count(HUBS[0]).is_ok());
    tables.remove_instance(&key(0));
    tables.set_applied(Position { term: 1, index: 10 });
    let location = format!("instance {:?}", key(0));
    assert_eq!(
        tables.count(HUBS[0]).expect_err("damaged").location,
        location
    );
    assert_eq!(
        tables.write_through().expect_err("damaged").location,
        location
    );
}
