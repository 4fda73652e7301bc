//! Running instances go before a backlog of new ones, with any number of partitions and nodes.

use super::*;

const ORDER: (&str, &str) = ("Order", "Step");
const IMPORT: (&str, &str) = ("Import", "Row");

/// Nodes and partitions.
const SIZES: [(usize, u16); 5] = [(1, 1), (1, 4), (1, 32), (1, 256), (3, 32)];

fn start_orders(cluster: &mut Cluster, numbers: std::ops::Range<usize>, steps: &[usize]) {
    for number in numbers {
        cluster.start(&format!("order-{number}"), ORDER, steps);
    }
}

/// Returns a cluster in which a running instance has a fan-out.
async fn with_a_fan_out(nodes: usize, partitions: u16) -> Cluster {
    let mut cluster = Cluster::new(nodes, partitions);
    cluster.start("import", IMPORT, &[1, 1_000]);
    let mut worker = cluster.worker([1, 1, 0]);
    cluster
        .work_until(&mut worker, |it| it.begun.len() == 2)
        .await;
    cluster.begun.clear();
    cluster
}

/// Returns the positions of the activities of orders among all that have begun.
fn positions_of_orders(cluster: &Cluster) -> Vec<usize> {
    let begun = cluster.begun.iter().enumerate();
    begun
        .filter(|(_, id)| id.starts_with("order"))
        .map(|(position, _)| position)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn the_instances_of_a_backlog_end_one_after_the_other() {
    for (nodes, partitions) in SIZES {
        let mut cluster = Cluster::new(nodes, partitions);
        start_orders(&mut cluster, 0..200, &[1; 10]);
        let mut worker = cluster.worker([200, 4, 0]);
        cluster
            .work_until(&mut worker, |it| it.ended.len() == 200)
            .await;
        let steps = [0, 99].map(|it| cluster.ended[it].1);
        println!("{steps:?} with {nodes} nodes and {partitions} partitions");
        assert!(
            steps[0] <= 300 && steps[1] <= 1_200,
            "{steps:?} of 2,000 steps with {nodes} nodes and {partitions} partitions"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_gets_one_item_in_ten_and_the_slots_that_are_left() {
    for partitions in [1, 32] {
        let mut cluster = with_a_fan_out(1, partitions).await;
        start_orders(&mut cluster, 0..500, &[1]);
        cluster.run_turns().await;
        let mut worker = cluster.worker([0, 1, 0]);
        cluster
            .work_until(&mut worker, |it| it.begun.len() == 200)
            .await;
        let positions = positions_of_orders(&cluster);
        let later = Vec::from_iter(positions.iter().skip_while(|it| **it < 50));
        assert!(
            later.len() == 15 && later.is_sorted_by(|a, b| **a + 10 == **b),
            "{positions:?} with {partitions} partitions"
        );

        let mut large = cluster.worker([0, 1_000, 0]);
        cluster.work(&mut large).await;
        cluster.work(&mut large).await;
        assert_eq!(large.running.len(), 1_000);
        assert_eq!(
            cluster.begun.len() - positions_of_orders(&cluster).len(),
            1_000
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_small_burst_keeps_its_position() {
    for (nodes, partitions) in SIZES {
        let (mut cluster, burst) = (with_a_fan_out(nodes, partitions).await, 64);
        start_orders(&mut cluster, 0..burst, &[1]);
        cluster.run_turns().await;
        let mut worker = cluster.worker([0, 1, 0]);
        cluster
            .work_until(&mut worker, |it| positions_of_orders(it).len() == burst)
            .await;
        let all = cluster.begun.len();
        assert!(
            all <= 2 * burst,
            "{all} activities with {nodes} nodes and {partitions} partitions"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn new_instances_wait_behind_the_backlog_of_their_name_and_no_other() {
    let mut cluster = Cluster::new(1, 32);
    start_orders(&mut cluster, 0..200, &[1]);
    cluster.run_turns().await;
    let mut worker = cluster.worker([10, 1, 0]);
    cluster
        .work_until(&mut worker, |it| it.begun.len() == 150)
        .await;
    cluster.start("import", IMPORT, &[1]);
    for number in 0..50 {
        cluster.start(&format!("late-{number}"), ORDER, &[1]);
    }
    cluster
        .work_until(&mut worker, |it| it.begun.len() == 175)
        .await;
    let begun = &cluster.begun[150..];
    assert!(begun[..3].contains(&"import".to_owned()), "{begun:?}");
    assert!(
        begun.iter().filter(|it| it.starts_with("late")).count() <= 5,
        "{begun:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn first_work_that_comes_back_from_a_worker_is_not_overtaken() {
    let mut cluster = Cluster::new(1, 1);
    start_orders(&mut cluster, 0..500, &[1, 5]);
    cluster.run_turns().await;
    let (mut lost, mut sound) = (cluster.worker([0, 1, 0]), cluster.worker([1, 1, 0]));
    cluster.work(&mut lost).await;
    cluster
        .work_until(&mut sound, |it| it.begun.len() == 5)
        .await;
    drop(lost);
    cluster
        .work_until(&mut sound, |it| it.begun.len() == 6)
        .await;
    assert_eq!(cluster.begun[5], cluster.begun[0]);
}

#[tokio::test(start_paused = true)]
async fn a_node_reports_the_wait_of_a_backlog_from_its_last_turn() {
    for (instances, expected) in [(500, [10, 1, 2]), (50, [10, 11, 13])] {
        let mut cluster = Cluster::new(1, 1);
        start_orders(&mut cluster, 0..instances, &[]);
        let (worker, node) = (cluster.worker([3, 0, 0]), &cluster.nodes[0]);
        let mut waits = Vec::new();
        for seconds in [10, 1, 2] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            let slots = (WorkKind::Orchestration, 1);
            let served = node.claim(
                &worker.stream.state,
                slots,
                &node.partitions(),
                &mut VecDeque::new(),
            );
            waits.push(served.waited.as_secs());
        }
        assert_eq!(waits, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_ends_when_its_instances_are_removed_or_sorted_again() {
    let has_backlog = |cluster: &Cluster| {
        let mut leaders = cluster.leaders.iter();
        leaders.any(|(it, _)| {
            it.ready
                .has_backlog(WorkKind::Orchestration, Priority::DEFAULT)
        })
    };
    for is_sorted_again in [false, true] {
        let mut cluster = Cluster::new(1, 4);
        start_orders(&mut cluster, 0..100, &[]);
        assert!(has_backlog(&cluster));
        if is_sorted_again {
            cluster.define(
                WorkKind::Orchestration,
                ORDER.0,
                with_tenants(Limits::default(), Limits::default()),
            );
            cluster.tick().await;
        } else {
            for id in cluster.plans.keys() {
                cluster
                    .leader(id)
                    .with(|it| it.dispatcher.void_turn(&Fixture::key(id)));
            }
            start_orders(&mut cluster, 100..164, &[]);
        }
        assert!(!has_backlog(&cluster));
    }
}
