//! Tests of the rate of a task queue whose workers are at another node.

use longhaul_limiter::{Change, Definition, Limits, PERMIT_LIFETIME, Rate};
use longhaul_partition::testing::LocalLimiter;

use super::*;

/// The time between two tokens.
const INTERVAL: Duration = Duration::from_secs(10);

/// Starts two nodes. The second one hands out one turn in each [`INTERVAL`].
async fn start() -> World {
    let world = World::apart_with(&[ONE, TWO], Duration::ZERO).await;
    world.meet().await;
    let partitions = &world.node(TWO).partitions;
    let mut definition = Definition {
        limits: Limits {
            rate: Rate::new(6, 60),
            ..Limits::default()
        },
        ..Definition::default()
    };
    definition.names[longhaul_dispatch::WorkKind::Orchestration as usize] = vec!["A".to_owned()];
    let task_queues = partitions.task_queues();
    let queues = task_queues.of(HUB).changed(Change {
        queues: [("slow".into(), Some(definition))].into(),
        pause: None,
    });
    task_queues.set_transport(Arc::new(LocalLimiter(partitions.downgrade())));
    task_queues.define([(HUB, Arc::new(queues))].into());
    pass(Duration::from_secs(1)).await;
    world
}

/// Returns the number of items that the task queue has counted as dispatched.
fn dispatched(world: &World) -> u64 {
    let stats = world
        .node(TWO)
        .partition()
        .diagnostics()
        .take_stats()
        .expect("it leads");
    stats.queues.values().map(|it| it.dispatched.count()).sum()
}

#[tokio::test(start_paused = true)]
async fn large_items_get_the_whole_rate() {
    let world = start().await;
    let mut stream = world.node(ONE).stream(100);
    for number in 0..5 {
        world.node(TWO).create(&format!("large {number}")).await;
    }
    let begun = Instant::now();
    for _ in 0..5 {
        next(&mut stream).await;
    }
    let time = begun.elapsed();
    assert!(4 * INTERVAL <= time && time < 11 * INTERVAL / 2, "{time:?}");
    assert_eq!(dispatched(&world), 5);
}

#[tokio::test(start_paused = true)]
async fn a_lost_notice_is_sent_again_before_the_permit_expires() {
    let world = start().await;
    let (node, mut stream) = (world.node(ONE), world.node(ONE).stream(100));
    let notified = || node.handler.notified.load(Ordering::Relaxed);
    for number in 0..2 {
        world.node(TWO).create(&format!("large {number}")).await;
    }
    next(&mut stream).await;
    assert!(timeout(INTERVAL / 2, stream.next()).await.is_err());
    let before = notified();
    node.lose_notices(true);
    let lost = async {
        while notified() == before {
            pass(Duration::from_millis(10)).await;
        }
    };
    timeout(INTERVAL, lost).await.expect("the next token");
    node.lose_notices(false);
    let claimed = timeout(PERMIT_LIFETIME / 2, stream.next()).await;
    claimed.expect("with that permit").expect("open");
    assert!(timeout(INTERVAL, stream.next()).await.is_err());
    assert_eq!(notified(), before + 2);
}

#[tokio::test(start_paused = true)]
async fn an_item_that_is_returned_or_cannot_be_encoded_uses_no_token() {
    for id in ["returned", "impossible"] {
        let world = start().await;
        let (leader, mut stream) = (world.node(TWO), world.node(ONE).stream(5));
        // The lane learns that a worker asks for it, and then there is a token.
        leader.create("first").await;
        next(&mut stream).await;
        nothing(&mut stream).await;
        // The client of the stream reads no more, so a pushed item goes back.
        leader.create(id).await;
        until(|| world.node(ONE).out() == 2 || id == "impossible").await;
        pass(Duration::from_millis(100)).await;
        let mut local = leader.stream(1);
        let claimed = timeout(INTERVAL / 2, local.next()).await;
        assert_eq!(
            claimed.expect("with the same token").expect("open").key(),
            &key(id)
        );
        assert_eq!(dispatched(&world), 2);
    }
}
