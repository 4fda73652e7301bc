//! Tests that running instances end while a backlog of new ones waits.

use std::collections::BTreeMap;

use super::*;

const INSTANCES: usize = 1_000;
const STEPS: usize = 5;

/// Runs instances of five activities, with as many turns before each activity as are ready, up to `turns_max`. Returns how many
/// activities have run when the first instance has had its last one.
async fn until_the_first_end(turns_max: usize) -> usize {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    for number in 0..INSTANCES {
        node.create(&number.to_string()).await;
    }
    let stream = |limits| {
        let mut spec = node.stream(0).spec().clone();
        spec.limits = limits;
        node.partitions.worker_streams().open(spec)
    };
    let (mut turns, mut activities) = (stream([1, 0, 0]), stream([0, 1, 0]));
    let mut steps: BTreeMap<InstanceKey, usize> = BTreeMap::new();
    loop {
        for _ in 0..turns_max {
            let Some(turn) = claim(&node, &mut turns).now_or_never() else {
                break;
            };
            let lease = partition.turn_lease(turn).expect("leased");
            let completed = partition.complete_turn(lease, schedules_an_activity());
            completed.await.expect("committed");
        }
        let claimed = activities.next().await.expect("nothing drains");
        let opened = node
            .partitions
            .open_token(HUB, claimed.kind(), claimed.token());
        let lease = partition.activity_lease(claimed.key(), opened.expect("ours"));
        let completed =
            partition.complete_activity(lease.expect("leased"), ActivityResult::Completed(None));
        completed.await.expect("committed");
        let done = steps.entry(claimed.key().clone()).or_default();
        *done += 1;
        if *done == STEPS {
            return steps.values().sum();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn running_instances_end_first_whether_turns_or_activities_are_scarce() {
    for turns_max in [1, INSTANCES] {
        let activities = until_the_first_end(turns_max).await;
        assert!(
            activities <= 2 * STEPS,
            "{activities} activities with {turns_max} turns for each"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_gives_way_to_the_running_instances_of_other_partitions() {
    for (of_backlog, of_running) in [(0, 1), (1, 0)] {
        let node = Node::with_partitions(Config::default(), 2).await;
        let [of_backlog, of_running] = [of_backlog, of_running]
            .map(|id| node.partitions.hosted(PartitionId(id)).expect("hosted"));
        let ids = |partition: &Partition| {
            let (count, id) = (node.partitions.map(), partition.id());
            let ids = (0..).map(|number: u32| number.to_string());
            ids.filter(move |it| count.partition_of(HUB, &key(it).id) == id)
        };
        let mut stream = node.stream(1);
        for id in ids(&of_running).take(9) {
            of_running
                .propose(creation_for(&id, None))
                .await
                .expect("committed");
            let lease = of_running
                .turn_lease(claim(&node, &mut stream).await)
                .expect("leased");
            of_running
                .complete_turn(lease, TurnResponse::default())
                .await
                .expect("committed");
        }
        drop(stream);
        for id in ids(&of_backlog).take(100) {
            of_backlog
                .propose(creation_for(&id, None))
                .await
                .expect("committed");
        }
        for id in ids(&of_running).take(9) {
            of_running.propose(raised(&id)).await.expect("committed");
        }
        let queued = || [&of_backlog, &of_running].map(|it| it.diagnostics().stats().queued);
        let mut streams = vec![node.stream(10)];
        claim(&node, &mut streams[0]).await;
        assert_eq!(queued(), [99, 0]);
        streams.push(node.stream(50));
        claim(&node, &mut streams[1]).await;
        assert_eq!(queued(), [49, 0], "it fills the slots that are left");
    }
}
