//! Purges leave tombstones for the blobs of large payloads, in task hubs that ask for it.

use std::time::Duration;

use longhaul_engine::blobs::{self, BlobChange, Disposition};
use longhaul_engine::command::{PurgeTarget, ReusePolicy};
use longhaul_engine::history::event::event_raised;
use longhaul_engine::turn::TurnResponse;
use longhaul_engine::{Command, FeatureLevel, Reply};

use crate::support::Cluster;

const REFERENCE: &str = "blob:v2:https://account.example/payloads/1";

fn change(cluster: &mut Cluster, change: BlobChange) -> Reply {
    cluster
        .apply(
            0,
            Command::Blobs {
                hub: Cluster::key("a").hub,
                change,
            },
        )
        .reply
}

/// Creates, ends and purges an instance with this input.
fn purge_one(cluster: &mut Cluster, input: &'static str) {
    let (key, mut creation) = (Cluster::key("a"), cluster.creation("Job"));
    creation.input = Some(input.into());
    cluster.create_as("a", creation, ReusePolicy::Default);
    cluster.apply(
        0,
        Command::ForceTerminate {
            key: key.clone(),
            reason: None,
        },
    );
    cluster.apply(
        0,
        Command::Purge {
            targets: vec![PurgeTarget {
                key,
                completed_at: None,
            }],
        },
    );
    assert!(cluster.instance("a").is_none());
}

fn due(cluster: &mut Cluster) -> Vec<(u64, String)> {
    let due = blobs::due(
        &mut cluster.partitions[0],
        Cluster::key("a").hub,
        cluster.now,
        10,
    );
    due.expect("readable")
        .into_iter()
        .map(|(number, it)| (number, it.reference.to_string()))
        .collect()
}

fn enabled() -> Cluster {
    let mut cluster = Cluster::new(1);
    assert_eq!(change(&mut cluster, BlobChange::Enable(true)), Reply::Done);
    cluster
}

#[test]
fn a_tombstone_is_due_until_its_blob_is_deleted() {
    let mut cluster = enabled();
    purge_one(&mut cluster, REFERENCE);
    let [(first, reference)] = &due(&mut cluster)[..] else {
        panic!("one tombstone")
    };
    assert_eq!(reference, REFERENCE);

    change(
        &mut cluster,
        BlobChange::Resolve(vec![(*first, Disposition::Retry)]),
    );
    assert_eq!(due(&mut cluster), []);
    cluster.pass(Duration::from_secs(60));
    let [(second, _)] = due(&mut cluster)[..] else {
        panic!("due again")
    };
    change(
        &mut cluster,
        BlobChange::Resolve(vec![(second, Disposition::Done)]),
    );
    assert!(cluster.partitions[0].lists.is_empty());
}

#[test]
fn an_unshared_tombstone_has_no_sharers_and_is_due_from_the_time_of_that_outcome() {
    let (mut cluster, hub) = (enabled(), Cluster::key("a").hub);
    purge_one(&mut cluster, REFERENCE);
    let (purged_at, number) = (cluster.now, due(&mut cluster)[0].0);
    cluster.pass(Duration::from_secs(60));
    change(
        &mut cluster,
        BlobChange::Resolve(vec![(number, Disposition::Unshared)]),
    );

    let sharers = [purged_at, cluster.now].map(|time| {
        let due = blobs::due(&mut cluster.partitions[0], hub, time, 10).expect("readable");
        Vec::from_iter(due.iter().map(|(_, it)| it.sharers.len()))
    });
    assert_eq!(sharers, [vec![], vec![0]]);
}

#[test]
fn a_custom_status_that_is_replaced_gets_a_tombstone() {
    let mut cluster = enabled();
    cluster.create("a", "Job");
    for (custom_status, expected) in [(REFERENCE, 0), (REFERENCE, 0), ("\"small\"", 1)] {
        let (key, event) = (Cluster::key("a"), event_raised(cluster.now, "Go", None));
        cluster.apply(0, Command::RaiseEvent { key, event });
        let turn = cluster.take("a").expect("a turn is ready");
        let response = TurnResponse {
            custom_status: Some(custom_status.into()),
            ..TurnResponse::default()
        };
        cluster.respond(&turn, response);
        cluster.pass(Duration::from_secs(600));
        assert_eq!(due(&mut cluster).len(), expected);
    }
}

#[test]
fn only_references_in_task_hubs_that_ask_get_tombstones() {
    let mut cluster = enabled();
    purge_one(
        &mut cluster,
        "\"see blob:v2:https://account.example/payloads/1\"",
    );
    change(&mut cluster, BlobChange::Enable(false));
    purge_one(&mut cluster, REFERENCE);
    assert!(cluster.partitions[0].lists.is_empty());
}

#[test]
fn the_rules_of_release_0_2_reject_tombstones() {
    let mut cluster = Cluster::new(1);
    cluster.set_level(FeatureLevel::V0_2);
    assert_eq!(
        change(&mut cluster, BlobChange::Enable(true)),
        Reply::Rejected
    );
}
