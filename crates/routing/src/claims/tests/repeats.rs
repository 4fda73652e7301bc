//! Tests of wake-ups that are repeated while work stays queued.

use super::*;

/// The time within which an idle stream gets a queued item.
const PROMISE: Duration = Duration::from_secs(2);

async fn promptly(stream: &mut WorkerStream) -> Claimed {
    let claimed = timeout(PROMISE, stream.next()).await;
    claimed.expect("in time").expect("open")
}

async fn nothing_for(stream: &mut WorkerStream, seconds: u64) {
    let claimed = timeout(Duration::from_secs(seconds), stream.next()).await;
    assert!(claimed.is_err(), "{claimed:?}");
}

fn notified(node: &Node) -> usize {
    node.handler.notified.load(Ordering::Relaxed)
}

#[tokio::test(start_paused = true)]
async fn a_lost_notice_is_repeated_every_second_until_the_item_is_claimed() {
    let world = World::start(&[ONE, TWO]).await;
    let node = world.node(ONE);
    let mut stream = node.stream_of([1, 0, 0], None);
    nothing(&mut stream).await;
    node.lose_notices(true);
    // It is too large for a push.
    world.node(TWO).create("large").await;
    nothing_for(&mut stream, 10).await;
    assert!((10..=11).contains(&notified(node)), "{}", notified(node));
    node.lose_notices(false);
    let turn = promptly(&mut stream).await;
    world.node(TWO).respond_to_turn(&turn).await;
    // The stream takes no activities, so this one would stay queued.
    drop(stream);
    let mut stream = node.stream(1);
    promptly(&mut stream).await;
    nothing_for(&mut stream, 1).await;
    let before = (notified(node), world.asked());
    nothing(&mut stream).await;
    assert_eq!((notified(node), world.asked()), before, "nothing at rest");
}

#[tokio::test(start_paused = true)]
async fn a_stalled_stream_gets_work_when_its_stall_ends() {
    for responds_late in [true, false] {
        let world = World::start(&[ONE, TWO]).await;
        let leader = world.node(TWO);
        let mut slow = world.node(ONE).stream(5);
        leader.create("a").await;
        let lost = next(&mut slow).await;
        let mut other = leader.stream_of([1, 0, 0], None);
        let taken_over = next(&mut other).await;
        let stalled_at = Instant::now();
        leader.respond_to_turn(&taken_over).await;
        nothing_for(&mut slow, 5).await;
        let before = (notified(world.node(ONE)), world.asked());
        nothing_for(&mut slow, 20).await;
        assert_eq!(
            (notified(world.node(ONE)), world.asked()),
            before,
            "nothing while it lasts"
        );
        let activity = if responds_late {
            assert!(leader.partition().turn_lease(leader.lease(&lost)).is_none());
            promptly(&mut slow).await
        } else {
            let activity = next(&mut slow).await;
            assert!((40..47).contains(&stalled_at.elapsed().as_secs()));
            activity
        };
        assert_eq!(text(&activity), "activity of a");
    }
}

#[tokio::test(start_paused = true)]
async fn an_item_that_all_streams_have_given_back_causes_no_messages_during_its_delay() {
    let world = World::start(&[ONE, TWO]).await;
    let (node, leader) = (world.node(ONE), world.node(TWO));
    let mut streams = futures::stream::select_all([node.stream(1), node.stream(1)]);
    leader.create("a").await;
    // Both streams give it back in each round. The delay after the sixth round is 32 s.
    for _ in 0..12 {
        let claimed = streams.next().await.expect("open");
        leader
            .partition()
            .abandon(leader.lease(&claimed), AbandonDelay::Backoff);
    }
    assert!(timeout(PROMISE, streams.next()).await.is_err());
    let before = (notified(node), world.asked());
    assert!(
        timeout(Duration::from_secs(20), streams.next())
            .await
            .is_err()
    );
    assert_eq!((notified(node), world.asked()), before);
    assert_eq!(promptly(&mut node.stream(1)).await.key(), &key("a"));
}
