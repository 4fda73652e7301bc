//! Tests of the lease table without a dispatcher.

use longhaul_engine::InstanceKey;
use longhaul_types::InstanceId;

use super::*;
use crate::{Capabilities, Effects, LeaseHolder, StreamSpec, WorkerStream, WorkerStreams};

const HUB: HubId = HubId(1);

type Transition = fn(&mut LeaseTable, u64);

/// Returns a table in which a stream has one activity.
fn with_activity(streams: &WorkerStreams) -> (LeaseTable, WorkerStream, LeaseId) {
    let stream = streams.open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [1; 3],
        filters: None,
        capabilities: Capabilities::default(),
    });
    let mut table = LeaseTable::new(1);
    let id = LeaseId::from_parts(table.next_number(), 7);
    let item = Item::Activity(InstanceKey::new(HUB, InstanceId::trusted("a")), 1);
    let body = Body::Activity {
        execution: ExecutionId::new("first"),
        task_id: 0,
    };
    let work = (item, Class::new("X".into(), None, None), body);
    let holder = Holder::Connected(stream.state.clone());
    table.add(Lease::new(id, work, holder, Timestamp::EPOCH));
    (table, stream, id)
}

#[test]
fn any_two_transitions_free_the_slot_exactly_once() {
    let transitions: [Transition; 4] = [
        |table, number| drop(table.end(number, &mut Effects::default())),
        |table, number| _ = table.lose(number),
        |table, number| table.await_reconnection(number, Instant::now()),
        |table, _| table.clear(),
    ];
    for first in transitions {
        for second in transitions {
            let streams = WorkerStreams::default();
            let (mut table, stream, id) = with_activity(&streams);
            assert_eq!((stream.state.out(), table.connected()), (1, 1));
            for transition in [first, second] {
                transition(&mut table, id.number);
                assert_eq!((stream.state.out(), table.connected()), (0, 0));
            }
        }
    }
}

#[test]
fn the_next_leader_learns_of_an_activity_until_its_worker_is_lost() {
    let streams = WorkerStreams::default();
    let (mut table, stream, id) = with_activity(&streams);
    let holder = |table: &LeaseTable| table.known_only_here().pop().map(|it| it.holder);
    assert_eq!(holder(&table), Some(LeaseHolder::Stream(stream.state.id)));
    let until = Instant::now();
    table.await_reconnection(id.number, until);
    assert_eq!(
        holder(&table),
        Some(LeaseHolder::Reconnecting {
            until,
            worker: None
        })
    );
    table.lose(id.number);
    assert_eq!(holder(&table), None);
    assert!(table.contains(id), "its result still counts");
}

#[test]
fn a_completion_needs_the_nonce_and_the_kind_of_its_lease() {
    let streams = WorkerStreams::default();
    let (mut table, _stream, id) = with_activity(&streams);
    let forged = LeaseId { nonce: 8, ..id };
    assert_eq!(table.begin_commit(forged, |_| Some(())), None);
    assert!(table.begin_turn(id).is_none());
    assert!(table.get(id).is_some_and(Lease::is_running));
    assert_eq!(table.begin_commit(id, |_| Some(())), Some(()));
    assert!(!table.get(id).is_some_and(Lease::is_running));
}
