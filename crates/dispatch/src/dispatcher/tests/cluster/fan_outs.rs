//! Tests of how workers at different nodes share a fan-out.

use std::task::{Context, Waker};

use super::*;
use crate::ThreadPool;
use crate::dispatcher::tests::pacing::with_timeout;

/// Opens a stream with 200 slots for activities at each of the first nodes, and lets it ask the other nodes for work.
async fn idle_streams(
    cluster: &mut Cluster,
    specs: &[Option<Filters>],
    pool: Option<ThreadPool>,
) -> Vec<WorkerStream> {
    let open = |(node, filters): (&WorkerStreams, &Option<Filters>)| {
        let mut stream = node.open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [0, 200, 0],
            filters: filters.clone(),
            capabilities: Capabilities::default(),
        });
        if let Some(pool) = pool {
            stream.pace(pool, NodeId(0), Timestamp::EPOCH);
        }
        stream
    };
    let mut streams = Vec::from_iter(cluster.nodes.iter().zip(specs).map(open));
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

fn counts(taken: &[Vec<Claimed>]) -> Vec<usize> {
    taken.iter().map(Vec::len).collect()
}

#[tokio::test(start_paused = true)]
async fn workers_with_many_slots_share_a_fan_out() {
    let mut cluster = Cluster::new(3, 1);
    let mut streams = idle_streams(&mut cluster, &[None, None, None], None).await;
    cluster.start("a", ("Import", "Parse"), &[36]);
    let mut turns = cluster.worker([1, 0, 0]);
    cluster.answer(&turns.stream.next().await.expect("the first turn"));
    let shares = counts(&take(&mut cluster, &mut streams, 50).await);
    assert_eq!(shares.iter().sum::<usize>(), 36);
    assert!(shares.iter().all(|it| (6..=18).contains(it)), "{shares:?}");
}

#[tokio::test(start_paused = true)]
async fn a_worker_takes_the_rest_that_others_do_not_accept() {
    let mut cluster = Cluster::new(2, 1);
    let other_work = Filters {
        activities: vec![NameFilter {
            name: "Other".to_owned(),
            versions: Vec::new(),
        }],
        ..Filters::default()
    };
    let mut streams = idle_streams(&mut cluster, &[None, Some(other_work)], None).await;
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
    cluster.answer(&taken[1][0]);
    assert_eq!(counts(&take(&mut cluster, &mut streams, 50).await), [0, 1]);
}
