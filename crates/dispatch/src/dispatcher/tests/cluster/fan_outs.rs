//! Tests of how workers share a fan-out.

use std::task::{Context, Waker};

use super::*;
use crate::ThreadPool;
use crate::dispatcher::tests::pacing::with_timeout;

/// Numbers of nodes, and the nodes of three workers.
const LAYOUTS: [(usize, [usize; 3]); 6] = [
    (1, [0, 0, 0]),
    (3, [0, 0, 0]),
    (3, [1, 1, 1]),
    (3, [0, 1, 1]),
    (3, [1, 1, 2]),
    (3, [0, 1, 2]),
];

/// Opens a stream with 200 slots for activities at each of the first nodes, and lets it ask the other nodes for work.
async fn idle_streams(
    cluster: &mut Cluster,
    specs: &[Option<Filters>],
    pool: Option<ThreadPool>,
) -> Vec<WorkerStream> {
    let locations = specs.iter().cloned().enumerate();
    idle_streams_at(cluster, locations, pool).await
}

async fn idle_streams_at(
    cluster: &mut Cluster,
    locations: impl Iterator<Item = (usize, Option<Filters>)>,
    pool: Option<ThreadPool>,
) -> Vec<WorkerStream> {
    let open = |(node, filters): (usize, Option<Filters>)| {
        let mut stream = cluster.nodes[node].open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [0, 200, 0],
            filters,
            capabilities: Capabilities::default(),
        });
        if let Some(pool) = pool {
            stream.pace(pool, NodeId(0), Timestamp::EPOCH);
        }
        stream
    };
    let mut streams = Vec::from_iter(locations.map(open));
    take(cluster, &mut streams, 5).await;
    streams
}

/// Polls the streams for some ticks. Returns the items of each.
async fn take(
    cluster: &mut Cluster,
    streams: &mut [WorkerStream],
    ticks: usize,
) -> Vec<Vec<Claimed>> {
    let mut taken = Vec::from_iter(streams.iter().map(|_| Vec::new()));
    let cx = &mut Context::from_waker(Waker::noop());
    for _ in 0..ticks {
        for (stream, taken) in streams.iter_mut().zip(&mut taken) {
            while stream.poll_probe(cx, || with_timeout(None)).is_some() {}
            taken.extend(std::iter::from_fn(|| stream.next().now_or_never()?));
        }
        cluster.tick().await;
    }
    taken
}

/// Starts a fan-out of 36 activities at the only partition, which the first node leads.
async fn fan_out(cluster: &mut Cluster, id: &str) {
    cluster.start(id, ("Import", "Parse"), &[36]);
    cluster.run_turns().await;
}

/// Starts a fan-out, and returns as soon as its activities are ready. Returns the worker that has run its turn.
async fn begin_fan_out(cluster: &mut Cluster, id: &str, activities: usize) -> Worker {
    cluster.start(id, ("Import", "Parse"), &[activities]);
    let mut turns = cluster.worker([1, 0, 0]);
    cluster.respond(&turns.stream.next().await.expect("the first turn"));
    turns
}

fn counts(taken: &[Vec<Claimed>]) -> Vec<usize> {
    taken.iter().map(Vec::len).collect()
}

#[tokio::test(start_paused = true)]
async fn workers_with_many_slots_share_a_fan_out() {
    let mut cluster = Cluster::new(3, 1);
    let mut streams = idle_streams(&mut cluster, &[None, None, None], None).await;
    begin_fan_out(&mut cluster, "a", 36).await;
    let shares = counts(&take(&mut cluster, &mut streams, 50).await);
    assert_eq!(shares.iter().sum::<usize>(), 36);
    assert!(shares.iter().all(|it| (6..=18).contains(it)), "{shares:?}");
}

#[tokio::test(start_paused = true)]
async fn shares_do_not_depend_on_the_nodes_of_the_workers() {
    for (nodes, locations) in LAYOUTS {
        for activities in [36, 300] {
            let mut cluster = Cluster::new(nodes, 1);
            let specs = locations.into_iter().map(|node| (node, None));
            let mut streams = idle_streams_at(&mut cluster, specs, None).await;
            for id in ["a", "b", "c"] {
                let mut turns = begin_fan_out(&mut cluster, id, activities).await;
                let taken = take(&mut cluster, &mut streams, 200).await;
                let shares = counts(&taken);
                let fair = activities / 4..=activities * 5 / 12;
                assert_eq!(shares.iter().sum::<usize>(), activities);
                assert!(
                    shares.iter().all(|it| fair.contains(it)),
                    "{id} at {locations:?}: {shares:?}"
                );
                taken.iter().flatten().for_each(|it| cluster.respond(it));
                cluster.respond(&turns.stream.next().await.expect("the last turn"));
                take(&mut cluster, &mut streams, 5).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn fan_outs_that_begin_during_a_pause_are_shared() {
    for (nodes, locations) in LAYOUTS {
        for ticks_between in [1, 3, 10] {
            let mut cluster = Cluster::new(nodes, 4);
            let specs = locations.into_iter().map(|node| (node, None));
            let mut streams = idle_streams_at(&mut cluster, specs, None).await;
            let mut shares = [0; 3];
            for id in 0..6 {
                begin_fan_out(&mut cluster, &id.to_string(), 12).await;
                let ticks = if id < 5 { ticks_between } else { 200 };
                let taken = counts(&take(&mut cluster, &mut streams, ticks).await);
                shares = [0, 1, 2].map(|it| shares[it] + taken[it]);
            }
            assert_eq!(shares.iter().sum::<usize>(), 72);
            assert!(
                shares.iter().all(|it| (12..=36).contains(it)),
                "{ticks_between} ticks apart at {locations:?}: {shares:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_activities_of_another_task_hub_do_not_enlarge_a_share() {
    let mut cluster = Cluster::new(1, 1);
    let (hub, leader) = (HubId(HUB.0 + 1), cluster.leaders[0].0.clone());
    let key = InstanceKey::new(hub, Fixture::key("other").id);
    leader.with(|it| it.start_at(key, "Import", ReusePolicy::Default));
    let mut turns = cluster.nodes[0].open(StreamSpec {
        hub,
        worker_id: None,
        limits: [1, 0, 0],
        filters: None,
        capabilities: Capabilities::default(),
    });
    let turn = turns.next().await.expect("the first turn");
    let lease = Tokens::named_lease(turn.token()).expect("ours");
    leader.with(|it| it.respond(lease, vec![activity("Parse"); 100]));

    let specs = [0; 3].into_iter().map(|node| (node, None));
    let mut streams = idle_streams_at(&mut cluster, specs, None).await;
    begin_fan_out(&mut cluster, "a", 36).await;
    let shares = counts(&take(&mut cluster, &mut streams, 50).await);
    assert!(shares.iter().all(|it| (9..=15).contains(it)), "{shares:?}");
}

fn other_work() -> Option<Filters> {
    Some(Filters {
        activities: vec![NameFilter {
            name: "Other".to_owned(),
            versions: Vec::new(),
        }],
        ..Filters::default()
    })
}

#[tokio::test(start_paused = true)]
async fn a_worker_at_another_node_pauses_only_once_for_work_that_others_do_not_accept() {
    let mut cluster = Cluster::new(2, 1);
    let mut streams = idle_streams(&mut cluster, &[other_work(), None], None).await;
    begin_fan_out(&mut cluster, "a", 36).await;
    assert_eq!(counts(&take(&mut cluster, &mut streams, 20).await), [0, 18]);
    assert_eq!(counts(&take(&mut cluster, &mut streams, 25).await), [0, 18]);
}

#[tokio::test(start_paused = true)]
async fn a_worker_takes_the_rest_that_others_do_not_accept() {
    let mut cluster = Cluster::new(2, 1);
    let mut streams = idle_streams(&mut cluster, &[None, other_work()], None).await;
    fan_out(&mut cluster, "a").await;
    assert_eq!(counts(&take(&mut cluster, &mut streams, 20).await), [18, 0]);
    assert_eq!(counts(&take(&mut cluster, &mut streams, 10).await), [18, 0]);
}

#[tokio::test(start_paused = true)]
async fn windows_hold_for_the_work_of_other_nodes() {
    let mut cluster = Cluster::new(2, 1);
    let pool = ThreadPool {
        assumed: 2,
        runs_batches: false,
    };
    let mut streams = idle_streams(&mut cluster, &[None, None], Some(pool)).await;
    fan_out(&mut cluster, "a").await;
    let taken = take(&mut cluster, &mut streams, 50).await;
    assert_eq!(counts(&taken), [2, 2]);
    cluster.respond(&taken[1][0]);
    assert_eq!(counts(&take(&mut cluster, &mut streams, 50).await), [0, 1]);
}
