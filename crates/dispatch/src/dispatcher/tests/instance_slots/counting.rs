//! The work that it takes to count the holders of slots, during which no limited work begins.

use std::collections::BTreeSet;

use longhaul_engine::TableFault;
use longhaul_waiting::{Alarm, ClassId, ClassKind, Group, Index, Position, RowClass};

use super::*;

/// An index with one class of open instances.
#[derive(Debug)]
struct OpenJobs(Vec<Position>);

impl OpenJobs {
    /// Creates the rows of instances that were created in this order.
    fn new(ids: &[&str]) -> Self {
        let rows = (0..).zip(ids).map(|(seconds, id)| Position {
            since: Timestamp::EPOCH + Duration::from_secs(seconds),
            id: InstanceId::trusted(*id),
            ..Position::first()
        });
        Self(rows.collect())
    }
}

impl Index for OpenJobs {
    fn classes(&self) -> Result<Vec<(RowClass, u64)>, TableFault> {
        let class = RowClass::new(HUB, ClassKind::Open, "Job".into());
        Ok(vec![(class, self.0.len() as u64)])
    }

    fn rows(
        &self,
        _: ClassId,
        from: &Position,
        _: Option<&Group>,
        limit: usize,
    ) -> Result<Vec<Position>, TableFault> {
        let rows = self.0.iter().filter(|it| *it >= from);
        Ok(rows.take(limit).cloned().collect())
    }

    fn count_groups(
        &self,
        _: ClassId,
        _: Option<&Group>,
        _: &mut dyn FnMut(Group, u64),
    ) -> Result<(), TableFault> {
        unreachable!("open instances have no groups")
    }

    fn alarms(&self, _: &Alarm, _: Option<&Alarm>, _: usize) -> Result<Vec<Alarm>, TableFault> {
        unreachable!("no instance has a timer")
    }
}

/// Returns a task queue in which each tenant has one slot, and these instances have begun.
fn with_sleepers(ids: &[&str]) -> (Limited, WorkerStream) {
    let mut limited = Limited::new(Limits::default(), instances(1));
    let stream = limited.fixture.stream(10, None);
    for id in ids {
        limited.create(&[id]);
        let lease = limited.claim_only(&stream, id);
        limited.respond(lease, Vec::new());
    }
    (limited, stream)
}

#[tokio::test(start_paused = true)]
async fn a_task_queue_for_other_work_reads_no_holder_and_frees_no_slot() {
    let (mut limited, stream) = with_sleepers(&["a:1", "b:1"]);
    limited.create(&["a:2"]);
    limited.begin_change("mail", Some(listing_other(WorkKind::Activity)));
    assert!(limited.next_slice(10).is_empty());
    limited.create(&["c:1"]);
    limited.claim_only(&stream, "c:1");
    assert_eq!(limited.holders().len(), 3);

    limited.begin_change("mail", Some(listing_other(WorkKind::Orchestration)));
    assert_eq!(limited.next_slice(10), ["a:1", "a:2", "b:1", "c:1"]);
}

#[tokio::test(start_paused = true)]
async fn a_count_continues_through_such_a_change() {
    let (mut limited, stream) = with_sleepers(&["a:1", "b:1"]);
    limited.create(&["b:2"]);
    limited.begin_change("reports", Some(listing_other(WorkKind::Orchestration)));
    limited.define("mail", Some(listing_other(WorkKind::Activity)));
    limited.claim_nothing(&stream);
    assert_eq!(limited.holders().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn holders_from_the_index_are_read_once_and_in_the_order_of_their_records() {
    let ids = ["d:1", "a:1", "e:1", "c:1", "b:1"];
    let (mut limited, _stream) = with_sleepers(&ids);
    limited.begin_change("reports", Some(listing_other(WorkKind::Orchestration)));
    let (index, unwritten) = (OpenJobs::new(&ids[..4]), || {
        BTreeSet::from([Fixture::key(ids[4])])
    });
    let flow_control = &mut limited.fixture.dispatcher.flow_control;
    flow_control
        .find_holders_in_index(&index, unwritten)
        .expect("memory does not break");
    for expected in [&["a:1", "b:1"][..], &["c:1", "d:1"], &["e:1"], &[]] {
        assert_eq!(limited.next_slice(2), expected);
    }
}
