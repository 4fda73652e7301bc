//! Tests that an outline never takes the place of a whole record.

use bytes::Bytes;
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::search::{Condition, Direction, InstanceSearch};
use longhaul_engine::{
    Command, FeatureLevel, Instance, InstanceKey, InstanceView, Reply, Status, Tables, apply,
};
use longhaul_types::{HubId, InstanceId, PartitionCount, Timestamp};

use super::super::{PartitionState, PartitionTables};
use super::world::{PARTITION, at};
use crate::records::samples;
use crate::{MemStore, Store};

const PAYLOAD_BYTES: usize = 20_000;

fn key(number: u8) -> InstanceKey {
    InstanceKey::new(HubId(1), InstanceId::trusted(number.to_string()))
}

fn ended() -> Instance {
    let payload = |byte: u8| Some(Bytes::from(vec![byte; PAYLOAD_BYTES]));
    Instance {
        status: Status::Completed,
        completed_at: Some(at(9)),
        input: payload(b'i'),
        output: payload(b'o'),
        custom_status: payload(b'c'),
        ..samples::plain_instance()
    }
}

/// Returns tables with ten ended instances, and a cache that evicts everything at each checkpoint.
fn stored() -> PartitionTables {
    let rows = MemStore::new().partition(PARTITION).unwrap();
    let state = PartitionState {
        level: FeatureLevel::CURRENT,
        ..PartitionState::new(PARTITION, PartitionCount::new(1).unwrap())
    };
    let mut tables = PartitionTables::open(rows, state, 0).unwrap();
    (0..10).for_each(|it| tables.put_instance(key(it), ended()));
    tables.write_through().unwrap();
    assert_eq!(tables.statistics().cached_records, 0);
    tables
}

fn purge(tables: &mut PartitionTables, completed_at: Timestamp) -> Reply {
    let targets = vec![PurgeTarget {
        key: key(0),
        completed_at: Some(completed_at),
    }];
    apply(tables, Timestamp::EPOCH, Command::Purge { targets })
        .unwrap()
        .reply
}

#[test]
fn a_purge_that_does_not_delete_leaves_the_payloads_readable() {
    let mut tables = stored();
    assert_eq!(
        purge(&mut tables, at(8)),
        Reply::Purged { count: 0, live: 0 }
    );
    let view = tables.read(&key(0)).view().unwrap().unwrap();
    assert_eq!(view.output, ended().output);
    assert_eq!(*tables.instance_mut(&key(0)).unwrap().unwrap(), ended());
    tables.write_through().unwrap();
    assert_eq!(tables.instance(&key(0)).unwrap(), Some(&ended()));
}

#[test]
fn a_purge_reads_no_payloads() {
    let mut tables = stored();
    assert_eq!(
        purge(&mut tables, at(9)),
        Reply::Purged { count: 1, live: 0 }
    );
    assert!(tables.read_bytes() < PAYLOAD_BYTES as u64);
    assert_eq!(tables.instance_outline(&key(0)).unwrap(), None);
    tables.write_through().unwrap();
    assert_eq!(tables.instance_outline(&key(0)).unwrap(), None);
    tables.state_digest().unwrap();
}

#[test]
fn a_purged_id_can_be_reused_before_the_next_checkpoint() {
    let mut tables = stored();
    assert_eq!(
        purge(&mut tables, at(9)),
        Reply::Purged { count: 1, live: 0 }
    );
    let successor = Instance {
        name: "Refund".into(),
        output: None,
        ..ended()
    };
    tables.put_instance(key(0), successor.clone());
    tables.write_through().unwrap();
    assert_eq!(tables.instance(&key(0)).unwrap(), Some(&successor));
    tables.state_digest().unwrap();
}

#[test]
fn an_outline_does_not_outlive_a_change() {
    let mut tables = stored();
    assert_eq!(tables.instance_outline(&key(0)).unwrap().unwrap().turns, 0);
    tables.instance_mut(&key(0)).unwrap().unwrap().turns = 1;
    tables.write_through().unwrap();
    assert_eq!(tables.instance_outline(&key(0)).unwrap().unwrap().turns, 1);
}

#[test]
fn a_search_that_reads_outlines_still_checks_and_returns_payloads() {
    let plain = || Instance {
        custom_status: None,
        ..ended()
    };
    let failed = Instance {
        failure: ended().output,
        ..plain()
    };
    for (instance, conditions) in [
        (ended(), Vec::new()),
        (failed, Vec::new()),
        (plain(), vec![Condition::Input("iii".to_owned())]),
    ] {
        let expected = [InstanceView::of(&key(0), &instance).in_short()];
        let mut tables = stored();
        tables.put_instance(key(0), instance);
        tables.write_through().unwrap();
        let snapshot = tables.query_snapshot().unwrap();
        let wanted = InstanceSearch {
            conditions,
            ..InstanceSearch::all_of(HubId(1))
        };
        for page in [
            snapshot.search(&wanted, Direction::Forwards, None, 1),
            snapshot.search_among(&[key(9), key(0)], &wanted, Direction::Forwards, None, 1),
        ] {
            assert_eq!(page.unwrap().found, expected);
        }
    }
}
