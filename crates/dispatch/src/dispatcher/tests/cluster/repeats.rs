//! Wake-ups that are repeated for the streams of the leader's node.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_stream_whose_wake_up_was_lost_gets_its_item_within_two_seconds() {
    let worker_streams = WorkerStreams::default();
    let leader = Leader::new(PartitionId(0), HashRange::around(0, 0), &worker_streams);
    worker_streams.set_partitions([leader.clone()].into_iter());
    tokio::spawn(worker_streams.repeat_wake_ups());
    let mut stream = leader.with(|it| it.stream(1, None));
    let state = stream.state.clone();
    let waiting = tokio::spawn(async move { stream.next().await });
    tokio::task::yield_now().await;

    let waker = state.waker.take().expect("it has polled");
    leader.with(|it| it.create("a", "A"));
    state.waker.register(&waker);
    let claimed = tokio::time::timeout(Duration::from_secs(2), waiting).await;
    let claimed = claimed.expect("in time").expect("no panic").expect("open");
    assert_eq!(claimed.key(), &Fixture::key("a"));
}
