//! A maximum of deliveries fails an activity that ends its workers, and not those beside it.

use super::*;

const UPLOAD: (&str, &str) = ("Upload", "Convert");

/// Runs ten sound activities beside one that ends its worker, which then starts again. Returns the cluster when all have ended or
/// failed. With `is_deployed`, the sound ones are first lost once on their own.
async fn run(nodes: usize, max: u32, bad: &str, is_deployed: bool) -> Cluster {
    let mut cluster = Cluster::new(nodes, 8);
    let definition = Definition {
        max_deliveries: Some(max),
        ..Definition::default()
    };
    cluster.define(WorkKind::Activity, UPLOAD.1, definition);
    for number in 0..10 {
        cluster.start(&format!("sound-{number}"), UPLOAD, &[1]);
    }
    if is_deployed {
        let mut worker = cluster.worker([20, 20, 0]);
        cluster
            .work_until(&mut worker, |it| it.begun.len() == 10)
            .await;
    }
    cluster.start(bad, UPLOAD, &[1]);
    cluster.run_turns().await;
    let is_over = |it: &Cluster| it.ended.len() + it.failed.len() == 11;
    let runs = |it: &Cluster| it.begun.iter().filter(|id| *id == bad).count();
    while !is_over(&cluster) {
        let (mut worker, before) = (cluster.worker([20, 20, 0]), runs(&cluster));
        cluster
            .work_until(&mut worker, |it| is_over(it) || runs(it) > before)
            .await;
        // All other items arrive before the worker ends.
        for _ in 0..4 {
            cluster.work(&mut worker).await;
        }
        drop(worker);
        for _ in 0..4 {
            cluster.tick().await;
        }
    }
    cluster
}

#[tokio::test(start_paused = true)]
async fn only_the_activity_that_ends_its_workers_fails() {
    for (nodes, max, is_deployed) in [1, 3].into_iter().flat_map(|nodes| {
        [(2, false), (3, false), (3, true), (4, false), (5, false)]
            .map(|(max, it)| (nodes, max, it))
    }) {
        // They are in partitions of different nodes.
        for bad in ["bad-1", "bad-2", "bad-3", "bad-4"] {
            let cluster = run(nodes, max, bad, is_deployed).await;
            let failed = Vec::from_iter(cluster.failed.iter().map(|it| it.key.id.as_str()));
            assert_eq!(failed, [bad], "{nodes} nodes, at most {max}, {is_deployed}");
            let runs = cluster.begun.iter().filter(|id| *id == bad).count();
            assert_eq!(runs, max as usize);
        }
    }
}
