//! A history that is rewound in its rows ends up like one that is read whole and written anew.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::history::event;
use longhaul_engine::rewind::{FromStep, RewindOptions};
use longhaul_engine::turn::Action;
use longhaul_engine::{Command, FeatureLevel, Reply, Status};
use longhaul_types::limits;

use super::complete;
use super::stage::{ORDER, order};
use crate::support::Cluster;

/// Returns a payload of which two seal a run, and three fit into the lists of a record.
fn payload(byte: u8) -> Option<Bytes> {
    Some(vec![byte; limits::HISTORY_SEAL_BYTES * 5 / 8].into())
}

fn activity(name: &str) -> Action {
    Action::ScheduleTask {
        name: name.to_owned(),
        version: None,
        input: payload(name.as_bytes()[0]),
        tags: [("note".to_owned(), name.to_owned())].into(),
        trace: None,
    }
}

fn finish(cluster: &mut Cluster, task_id: i32, succeeds: bool) {
    let instance = cluster.live(ORDER);
    let mut activities = instance.activities.inline.iter();
    let (seq, _) = activities.find(|(_, it)| it.task_id == task_id).unwrap();
    let failure = event::failure_details("Declined", &"x".repeat(1_000));
    let command = Command::CompleteActivity {
        key: Cluster::key(ORDER),
        execution: instance.execution.clone(),
        seq: *seq,
        event: match succeeds {
            true => event::task_completed(cluster.now, task_id, payload(b'r').as_deref()),
            false => event::task_failed(cluster.now, task_id, &failure),
        },
    };
    cluster.apply(0, command);
}

/// Returns an order that has failed after a retry, with an open activity, an open child, and an action in its last turn.
fn failed_order(level: FeatureLevel) -> Cluster {
    let child = Action::CreateChild {
        instance: "child".to_owned(),
        name: "Child".to_owned(),
        version: None,
        input: payload(b'c'),
        tags: Default::default(),
        trace: None,
    };
    let mut cluster = order(1, level, vec![activity("Audit"), child, activity("Book")]);
    finish(&mut cluster, 3, true);
    cluster.turn(ORDER, vec![(4, activity("Pack"))]);
    finish(&mut cluster, 4, true);
    cluster.turn(ORDER, vec![(5, activity("Ship"))]);
    finish(&mut cluster, 5, false);
    cluster.turn(ORDER, vec![(6, activity("Ship"))]);
    finish(&mut cluster, 6, false);
    // The last timer of a retry policy, whose removal renumbers later actions.
    let fire_at = cluster.now - Duration::from_secs(1);
    cluster.turn(ORDER, vec![(7, Action::CreateTimer { fire_at })]);
    let last = vec![(8, activity("Notify")), (9, complete(Status::Failed))];
    cluster.turn(ORDER, last);
    cluster
}

#[test]
fn both_ways_leave_the_same_history_and_work() {
    let one_call = FromStep {
        call: std::num::NonZeroU32::new(1),
        ..FromStep::first("Ship")
    };
    let all: [RewindOptions; 4] = [
        RewindOptions::default(),
        FromStep::first("Pack").into(),
        FromStep::first("Audit").into(),
        one_call.into(),
    ];
    for options in all {
        let [anew, in_place] = [FeatureLevel::BASELINE, FeatureLevel::CURRENT].map(|level| {
            let mut cluster = failed_order(level);
            assert_eq!(cluster.rewind_with(ORDER, options.clone()), Reply::Done);
            let it = cluster.live(ORDER).clone();
            assert_eq!(it.history.rows.is_some(), level == FeatureLevel::CURRENT);
            let removed = &it.rewinds.as_ref().expect("recorded").kept[0];
            let sizes = [it.history.events, it.history.bytes, removed.bytes];
            let work = (it.activities, it.children, it.timers, it.handover);
            (cluster.history(ORDER), sizes, work)
        });
        assert!(anew == in_place, "{options:?}");
    }
}

#[test]
fn the_rows_follow_the_instance_through_further_turns_and_rewinds_until_it_is_purged() {
    let mut cluster = failed_order(FeatureLevel::CURRENT);
    let first = cluster.live(ORDER).execution.clone();
    for _ in 0..2 {
        let reply = cluster.rewind_with(ORDER, FromStep::first("Audit").into());
        assert_eq!(reply, Reply::Done);
        let sealed = cluster.live(ORDER).history.sealed;
        let actions = vec![
            (1, activity("Audit")),
            (2, activity("Book")),
            (3, complete(Status::Failed)),
        ];
        cluster.turn(ORDER, actions);
        let history = cluster.live(ORDER).history.clone();
        assert_eq!(history.rows.as_ref(), Some(&first));
        assert_eq!(history.sealed, sealed + 1);
        assert_eq!(cluster.history(ORDER).len() as u64, history.events);
    }
    let targets = vec![PurgeTarget {
        key: Cluster::key(ORDER),
        completed_at: None,
    }];
    cluster.apply(0, Command::Purge { targets });
    let mut rows = cluster.partitions[0].history.keys();
    assert!(rows.all(|(key, ..)| *key != Cluster::key(ORDER)));
}
