//! A small tenant waits for few activities of a large one, with any number of partitions and nodes.

use super::*;

const CHAIN: (&str, &str) = ("Chain", "Step");

/// Returns a cluster in which a tenant with 400 instances keeps a worker with four slots busy.
async fn busy(nodes: usize, partitions: u16, limits: Limits) -> (Cluster, Worker) {
    let mut cluster = Cluster::new(nodes, partitions);
    cluster.define(
        WorkKind::Orchestration,
        CHAIN.0,
        with_tenants(limits, Limits::default()),
    );
    for number in 0..400 {
        cluster.start(&format!("large:{number}"), CHAIN, &[1; 10]);
    }
    let mut worker = cluster.worker([200, 4, 0]);
    cluster
        .work_until(&mut worker, |it| it.begun.len() >= 50)
        .await;
    (cluster, worker)
}

#[tokio::test(start_paused = true)]
async fn three_steps_of_a_small_tenant_wait_for_at_most_50_of_a_large_one() {
    for (nodes, partitions) in [(1, 1), (1, 8), (1, 64), (3, 8), (3, 64)] {
        for limits in [
            Limits::default(),
            concurrency(4),
            concurrency(100),
            rate(200),
            rate(2_000),
        ] {
            let (mut cluster, mut worker) = busy(nodes, partitions, limits).await;
            let mut counts = Vec::new();
            // Their ids are in different partitions, and their names sort before and after that of the large tenant.
            for id in ["acme:1", "small:1", "small:2", "tiny:1"] {
                let before = cluster.begun.len();
                cluster.start(id, CHAIN, &[1; 3]);
                cluster
                    .work_until(&mut worker, |it| it.ended.iter().any(|(of, _)| of == id))
                    .await;
                counts.push(cluster.begun.len() - before - 3);
            }
            println!("{counts:?} with {nodes} nodes, {partitions} partitions, {limits:?}");
            assert!(
                counts.iter().all(|it| *it <= 50),
                "{counts:?} with {nodes} nodes, {partitions} partitions, {limits:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn small_tenants_do_not_starve_a_large_one_on_any_node() {
    for nodes in [1, 3] {
        let (mut cluster, mut worker) = busy(nodes, 32, Limits::default()).await;
        for number in 0..10 {
            cluster.start(&format!("small-{number}:1"), CHAIN, &[100]);
        }
        cluster.begun.clear();
        cluster
            .work_until(&mut worker, |it| it.begun.len() >= 400)
            .await;
        let large = Vec::from_iter(cluster.begun.iter().filter(|it| it.starts_with("large")));
        let leaders = large.iter().map(|it| usize::from(cluster.leader(it).id.0));
        let served = BTreeSet::from_iter(leaders.map(|it| it % nodes));
        assert!(
            large.len() >= 100 && served.len() == nodes,
            "{} of 400, from the nodes {served:?}",
            large.len()
        );
    }
}

/// Lets 60 instances that are their own tenants loop under a concurrency limit. Returns how many of 600 activities they get.
async fn shares_of_loops(nodes: usize, partitions: u16) -> BTreeSet<usize> {
    let mut cluster = Cluster::new(nodes, partitions);
    let definition = Definition {
        tenant: Some(TenantKey::Instance),
        limits: concurrency(4),
        ..Definition::default()
    };
    cluster.define(WorkKind::Orchestration, CHAIN.0, definition);
    for number in 0..60 {
        cluster.start(&format!("loop-{number}"), CHAIN, &[1; 100]);
    }
    let mut worker = cluster.worker([200, 4, 0]);
    cluster
        .work_until(&mut worker, |it| it.begun.len() >= 700)
        .await;
    // At first, some instances still wait for their first turn.
    let later = &cluster.begun[100..700];
    let steps = |id| later.iter().filter(|it| *it == id).count();
    cluster.plans.keys().map(steps).collect()
}

#[tokio::test(start_paused = true)]
async fn a_concurrency_limit_keeps_the_shares_of_tenants_in_different_partitions_close() {
    for (nodes, partitions) in [(1, 8), (3, 32)] {
        let shares = shares_of_loops(nodes, partitions).await;
        assert!(
            shares.iter().all(|it| (4..=13).contains(it)),
            "{shares:?} with {nodes} nodes and {partitions} partitions"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_names_of_tenants_do_not_affect_their_shares() {
    let shares = shares_of_loops(1, 1).await;
    assert!(shares.iter().all(|it| (9..=11).contains(it)), "{shares:?}");
}
