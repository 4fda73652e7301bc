//! The events that rewinds remove stay on record, within limits, until their instance is deleted.

use std::time::Duration;

use longhaul_engine::blobs::{self, BlobChange};
use longhaul_engine::command::{PurgeTarget, ReusePolicy, Undo};
use longhaul_engine::removed::Rewinds;
use longhaul_engine::rewind::FromStep;
use longhaul_engine::turn::Action;
use longhaul_engine::{Command, FeatureLevel, Reply, Status, Tables};
use longhaul_types::limits;

use crate::support::{Cluster, decode_framed, kind_name};

const REFERENCE: &str = "blob:v2:https://account.example/payloads/1";

fn started(level: FeatureLevel) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.set_level(level);
    cluster.create("a", "Order");
    cluster
}

/// Fails the instance with this output. In the same turn, it schedules an activity for each input.
fn fail(cluster: &mut Cluster, inputs: Vec<Vec<u8>>, output: &'static str) {
    let activity = |input: Vec<u8>| Action::ScheduleTask {
        name: "Release".into(),
        version: None,
        input: Some(input.into()),
        tags: Default::default(),
        trace: None,
    };
    let end = Action::Complete {
        status: Status::Failed,
        result: Some(output.into()),
        failure: None,
    };
    let actions = inputs.into_iter().map(activity).chain([end]);
    cluster.turn("a", (1..).zip(actions).collect());
}

fn rewind(cluster: &mut Cluster) {
    let command = Command::Rewind {
        key: Cluster::key("a"),
        execution: cluster.fresh(),
        reason: None,
        undo: Undo::UnhandledFailures,
    };
    assert_eq!(cluster.apply(0, command).reply, Reply::Done);
}

fn rewind_from_release(cluster: &mut Cluster) {
    let reply = cluster.rewind_with("a", FromStep::first("Release").into());
    assert_eq!(reply, Reply::Done);
}

fn rewinds(cluster: &Cluster) -> Rewinds {
    let rewinds = cluster.live("a").rewinds.as_deref();
    rewinds.cloned().unwrap_or_default()
}

/// Returns the kinds of the events that a rewind has removed.
fn removed(cluster: &mut Cluster, number: u32) -> Vec<String> {
    let record = rewinds(cluster).get(number).expect("kept").clone();
    let (tables, key) = (&mut cluster.partitions[0], Cluster::key("a"));
    let runs = (0..record.runs).map(|run| tables.history(&key, &record.rows(), run));
    let events = runs.flat_map(|run| decode_framed(run.expect("stored")));
    let kinds = Vec::from_iter(events.map(|event| kind_name(&event).to_string()));
    assert_eq!(kinds.len() as u64, record.events);
    kinds
}

fn purge(cluster: &mut Cluster) {
    let targets = vec![PurgeTarget {
        key: Cluster::key("a"),
        completed_at: None,
    }];
    cluster.apply(0, Command::Purge { targets });
}

fn due_blobs(cluster: &mut Cluster) -> usize {
    cluster.pass(Duration::from_secs(600));
    let hub = Cluster::key("a").hub;
    let due = blobs::due(&mut cluster.partitions[0], hub, cluster.now, 10);
    due.expect("readable").len()
}

fn uses_blob(cluster: &mut Cluster) -> bool {
    let used = blobs::in_use(&mut cluster.partitions[0], &Cluster::key("a"));
    used.expect("readable").contains(REFERENCE)
}

/// Returns a cluster that purges blobs, with an instance whose only reference was removed by a rewind.
fn with_removed_blob() -> Cluster {
    let mut cluster = started(FeatureLevel::CURRENT);
    let (hub, change) = (Cluster::key("a").hub, BlobChange::Enable(true));
    cluster.apply(0, Command::Blobs { hub, change });
    fail(&mut cluster, vec![], REFERENCE);
    rewind(&mut cluster);
    assert!(uses_blob(&mut cluster));
    assert_eq!(due_blobs(&mut cluster), 0);
    cluster
}

#[test]
fn removed_events_outlast_continue_as_new_and_go_with_their_instance() {
    let deletions: [fn(&mut Cluster); 4] = [
        purge,
        |cluster| {
            let keys = vec![Cluster::key("a")];
            cluster.apply(0, Command::Remove { keys });
        },
        |cluster| {
            let restart = Command::Restart {
                key: Cluster::key("a"),
                execution: cluster.fresh(),
                parent_trace: None,
            };
            cluster.apply(0, restart);
        },
        |cluster| {
            let creation = cluster.creation("Order");
            cluster.create_as("a", creation, ReusePolicy::Default);
        },
    ];
    for delete in deletions {
        let mut cluster = started(FeatureLevel::CURRENT);
        fail(&mut cluster, vec![b"1".to_vec()], "2");
        let failed = cluster.live("a").execution.clone();
        rewind_from_release(&mut cluster);
        let next = Action::ContinueAsNew {
            input: None,
            version: None,
            carryover: Vec::new(),
        };
        cluster.turn("a", vec![(1, next)]);
        fail(&mut cluster, vec![], "3");

        let record = rewinds(&cluster).kept[0].clone();
        assert_eq!((record.execution, record.status), (failed, Status::Failed));
        assert_eq!(
            removed(&mut cluster, 1),
            ["TaskScheduled", "ExecutionCompleted"]
        );

        delete(&mut cluster);
        assert!(cluster.instance("a").is_none_or(|it| it.rewinds.is_none()));
        assert!(cluster.partitions[0].history.is_empty());
    }
}

#[test]
fn nothing_is_recorded_while_an_earlier_release_may_read_the_partition() {
    let mut cluster = started(FeatureLevel::V0_4);
    fail(&mut cluster, vec![], "1");
    rewind(&mut cluster);
    assert_eq!(cluster.live("a").rewinds, None);
    assert!(cluster.partitions[0].history.is_empty());
}

#[test]
fn the_oldest_rewind_is_dropped_with_its_rows_and_blobs() {
    let mut cluster = with_removed_blob();
    for _ in 0..limits::RECORDED_REWINDS_MAX {
        assert!(uses_blob(&mut cluster));
        fail(&mut cluster, vec![], "1");
        rewind(&mut cluster);
    }
    let Rewinds { count, kept } = rewinds(&cluster);
    assert_eq!((count, kept.len(), kept[0].number), (21, 20, 2));
    assert_eq!(cluster.partitions[0].history.len(), 20);
    assert!(!uses_blob(&mut cluster));
    assert_eq!(due_blobs(&mut cluster), 1);
}

#[test]
fn a_purge_releases_the_blobs_of_removed_events() {
    let mut cluster = with_removed_blob();
    fail(&mut cluster, vec![], "1");
    purge(&mut cluster);
    assert_eq!(due_blobs(&mut cluster), 1);
}

#[test]
fn a_rewind_that_exceeds_the_size_limit_keeps_its_latest_events() {
    let mut cluster = started(FeatureLevel::CURRENT);
    let mebibytes = |count| vec![vec![b'x'; 1 << 20]; count];
    for (number, count) in [(1, 2), (2, 17)] {
        fail(&mut cluster, mebibytes(count), "1");
        rewind_from_release(&mut cluster);
        assert_eq!(rewinds(&cluster).kept[0].number, number);
    }
    let record = rewinds(&cluster).kept[0].clone();
    assert_eq!((record.events, record.dropped_events), (16, 2));
    assert_eq!(removed(&mut cluster, 2)[15], "ExecutionCompleted");
    // The history keeps the rows of its own runs, without the removed events.
    let history = cluster.live("a").history.clone();
    assert!(history.bytes < 1 << 20);
    let rows = record.runs + history.sealed;
    assert_eq!(cluster.partitions[0].history.len(), rows as usize);
}
