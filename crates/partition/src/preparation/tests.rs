//! Tests of leaders whose partitions are new, or have the rows of an old release.

use std::collections::BTreeSet;

use futures::{FutureExt, StreamExt};
use longhaul_dispatch::{Capabilities, StreamSpec, WorkerStream, report};
use longhaul_engine::seal::Seal;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::turn::{Action, Decided, TurnResponse};
use longhaul_engine::{Status, apply};
use longhaul_storage::{MemStore, Store};
use longhaul_types::PartitionCount;

use super::*;
use crate::testing::cluster::{Cluster, Member, PARTITION};
use crate::testing::{HUB, creation, until};
use crate::{Config, ProposeError};

const WINDOW: usize = 4;
const SLICE: usize = 8;

fn config() -> Config {
    Config {
        level: FeatureLevel::BASELINE,
        window_items_max: WINDOW,
        index_slice_rows: SLICE,
        ..Config::default()
    }
}

/// Returns a store in which this many instances wait for their first turn.
fn old_store(level: FeatureLevel, instances: usize, seal: Seal) -> MemStore {
    let (store, count) = (MemStore::new(), PartitionCount::new(1).expect("valid"));
    let state = PartitionState {
        level,
        ..PartitionState::new(PARTITION, count)
    };
    let rows = store.partition(PARTITION).expect("memory");
    let mut tables = PartitionTables::open(rows, state, usize::MAX).expect("memory");
    for number in 0..instances {
        let now = Timestamp::EPOCH + Duration::from_secs(number as u64);
        apply(&mut tables, now, creation(&number.to_string())).expect("memory");
    }
    tables.partition_mut().seal = seal;
    tables.write_through().expect("memory");
    tables.durability().flush().expect("memory");
    store
}

fn state(member: &Member) -> PartitionState {
    let partition = member.partition();
    partition.shared.tables().partition().clone()
}

fn stream(member: &Member) -> WorkerStream {
    member.partitions.worker_streams().open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [1; 3],
        filters: None,
        capabilities: Capabilities::default(),
    })
}

/// Returns the number of work items that a leader has in memory, and whether its index is complete.
fn progress(member: &Member) -> (usize, bool) {
    let progress = member.partition().shared.with_leader(|leader, tables, _| {
        let (_, index) = tables.index().expect("it leads");
        Ok((
            report::queued_in(&leader.dispatcher, HUB),
            index.is_complete,
        ))
    });
    progress.expect("it leads")
}

#[tokio::test(start_paused = true)]
async fn a_new_partition_is_raised_through_its_log() {
    let cluster = Cluster::start(3, config()).await;
    let leader = &cluster.members[cluster.leader(&[0, 1, 2]).await];
    assert_eq!(state(leader).level, FeatureLevel::BASELINE);
    assert_eq!(progress(leader), (0, true));
    cluster.converge(&[0, 1, 2]).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_or_sealed_partition_is_raised_and_otherwise_stays_as_it_is() {
    for level in [FeatureLevel::V0_2, FeatureLevel::V0_3, FeatureLevel::V0_4] {
        for seal in [Seal::Open, Seal::Sealed(7), Seal::Superseded] {
            let stores = [(); 3].map(|()| old_store(level, 3, seal));
            let cluster = Cluster::start_on(stores, config()).await;
            let expected = PartitionState {
                level: FeatureLevel::BASELINE,
                ..state(&cluster.members[0])
            };
            let leader = &cluster.members[cluster.leader(&[0, 1, 2]).await];
            assert_eq!(state(leader), expected);
            assert_eq!(leader.partition().diagnostics().stats().queued, 3);
            cluster.converge(&[0, 1, 2]).await;
            cluster.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_served_before_the_raise_is_committed() {
    let stores = [old_store(FeatureLevel::V0_4, 1, Seal::Open)];
    let cluster = Cluster::start_on(stores, config()).await;
    let (member, partition) = (&cluster.members[0], cluster.members[0].partition());
    let mut elected = partition.group().leadership();
    drop(elected.wait_for(|it| it.is_leader).await.expect("it runs"));
    member.stalled.send_replace(true);
    let mut stream = stream(member);
    let claimed = tokio::time::timeout(Duration::from_millis(200), stream.next()).await;
    assert!(claimed.is_err() && !partition.serves() && !member.leads());
    let rejected = partition.propose(creation("new")).await;
    assert!(matches!(rejected, Err(ProposeError::NotLeader { .. })));
    assert_eq!(state(member).level, FeatureLevel::V0_4);

    member.stalled.send_replace(false);
    assert!(stream.next().await.is_some());
    assert_eq!(state(member).level, FeatureLevel::BASELINE);
}

#[tokio::test(start_paused = true)]
async fn an_old_backlog_stays_on_disk_while_it_is_indexed_and_ends_once_despite_a_crash() {
    const BACKLOG: usize = 400;
    let stores = [old_store(FeatureLevel::V0_3, BACKLOG, Seal::Open)];
    let mut cluster = Cluster::start_on(stores, config()).await;
    let is_within_window = |member: &Member| {
        let (in_memory, is_complete) = progress(member);
        assert!(in_memory <= WINDOW, "{in_memory}");
        is_complete
    };
    cluster.leader(&[0]).await;
    let member = &mut cluster.members[0];
    until(|| is_within_window(member) || member.partition().diagnostics().stats().queued >= 100)
        .await;
    member.partition().checkpoint().await.expect("it runs");
    assert!(!is_within_window(member), "the index is being built");
    member.crash().await;

    cluster.leader(&[0]).await;
    let (member, partition) = (&cluster.members[0], cluster.members[0].partition());
    assert!(
        partition.diagnostics().stats().queued >= 100,
        "the build resumes"
    );
    until(|| is_within_window(member)).await;
    assert_eq!(partition.diagnostics().stats().queued, BACKLOG as u64);
    let (mut stream, mut ended) = (stream(member), BTreeSet::new());
    for _ in 0..BACKLOG {
        let claimed = stream.next().await.expect("nothing drains");
        let lease = member
            .partitions
            .open_token(HUB, claimed.kind(), claimed.token());
        let lease = partition.turn_lease(lease.expect("ours")).expect("leased");
        assert!(ended.insert(lease.context.key.clone()));
        let action = Action::Complete {
            status: Status::Completed,
            result: None,
            failure: None,
        };
        let response = TurnResponse {
            actions: vec![Decided { id: 1, action }],
            ..TurnResponse::default()
        };
        let completed = partition.complete_turn(lease, response).await;
        completed.expect("committed");
    }
    assert!(stream.next().now_or_never().is_none());
    partition
        .diagnostics()
        .state_digest()
        .expect("the indexes are right");
}

#[tokio::test(start_paused = true)]
async fn a_level_above_the_baseline_comes_with_the_next_command() {
    let cluster = Cluster::start(1, config()).await;
    let member = &cluster.members[cluster.leader(&[0]).await];
    member.partitions.allow_level(FeatureLevel::CURRENT);
    assert_eq!(state(member).level, FeatureLevel::BASELINE);
    cluster.create(&[0], "a", 1).await;
    assert_eq!(state(member).level, FeatureLevel::CURRENT);
}
