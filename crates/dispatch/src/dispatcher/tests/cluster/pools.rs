//! Workers with different filters share the limit of a task queue, with any number of partitions and nodes.

use super::*;

const SLOW_TURN: Duration = Duration::from_secs(1);

/// Returns a worker with one slot, for the turns of one orchestration.
fn worker_for(cluster: &Cluster, name: &str) -> Worker {
    let filters = Filters {
        orchestrations: vec![NameFilter {
            name: name.to_owned(),
            versions: Vec::new(),
        }],
        ..Filters::default()
    };
    cluster.worker_with(Some(filters), [1, 0, 0])
}

/// Lets a tick pass for a worker that needs [`SLOW_TURN`] for each item.
async fn work_slowly(cluster: &mut Cluster, worker: &mut Worker) {
    cluster.work(worker).await;
    for (due, _) in &mut worker.running {
        if *due <= Instant::now() {
            *due += SLOW_TURN;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_older_instances_of_a_slow_worker_leave_a_free_slot_to_an_idle_one() {
    for (nodes, partitions) in [(1, 1), (1, 32), (3, 32)] {
        let mut cluster = Cluster::new(nodes, partitions);
        let mut definition = Definition::default();
        definition.limits.instances = Some(2);
        definition.names[WorkKind::Orchestration as usize].push("Slow".to_owned());
        cluster.define(WorkKind::Orchestration, "Quick", definition);
        for number in 0..200 {
            cluster.start(&format!("slow-{number}"), ("Slow", ""), &[]);
        }
        let mut slow = worker_for(&cluster, "Slow");
        for _ in 0..100 {
            work_slowly(&mut cluster, &mut slow).await;
        }
        for number in 0..10 {
            cluster.start(&format!("quick-{number}"), ("Quick", ""), &[]);
        }
        let (mut quick, began) = (worker_for(&cluster, "Quick"), Instant::now());
        while began.elapsed() < 3 * SLOW_TURN {
            work_slowly(&mut cluster, &mut slow).await;
            cluster.work(&mut quick).await;
        }
        let ended = |prefix: &str| {
            cluster
                .ended
                .iter()
                .filter(|(id, _)| id.starts_with(prefix))
                .count()
        };
        assert!(
            ended("quick") == 10 && ended("slow") >= 2,
            "{nodes} nodes, {partitions} partitions: {:?}",
            cluster.ended
        );
    }
}
