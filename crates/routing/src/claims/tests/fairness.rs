//! Tests of how the work of several nodes is divided among streams.

use std::collections::BTreeMap;
use std::future::poll_fn;

use super::*;

/// Polls a stream in a task of its own, and keeps its items. Returns the numbers of its polls and of its items.
fn serve(mut stream: WorkerStream) -> Arc<[AtomicUsize; 2]> {
    let counts: Arc<[AtomicUsize; 2]> = Arc::default();
    let [polls, items] = [0, 1].map(|index| {
        let counts = counts.clone();
        move || counts[index].fetch_add(1, Ordering::Relaxed)
    });
    tokio::spawn(async move {
        let mut next = |cx: &mut std::task::Context<'_>| {
            polls();
            stream.poll_claim(cx)
        };
        while poll_fn(&mut next).await.is_some() {
            items();
        }
    });
    counts
}

fn counted(streams: &[Arc<[AtomicUsize; 2]>], index: usize) -> Vec<usize> {
    let counts = streams.iter().map(|it| it[index].load(Ordering::Relaxed));
    counts.collect()
}

#[tokio::test(start_paused = true)]
async fn a_busy_worker_serves_the_instances_of_all_nodes_alike() {
    let world = World::start(&[ONE, TWO, THREE]).await;
    let mut homes = BTreeMap::new();
    for (node, instances) in [(ONE, 20), (TWO, 30), (THREE, 5)] {
        for id in (0..instances).map(|number| format!("{node}-{number}")) {
            world.node(node).create(&id).await;
            homes.insert(id, (node, 0));
        }
    }
    let mut stream = world.node(ONE).stream_of([1, 0, 0], None);
    for _ in 0..10 * homes.len() {
        let claimed = next(&mut stream).await;
        pass(Duration::from_millis(20)).await;
        let id = claimed.key().id.as_str();
        let (home, turns) = homes.get_mut(id).expect("one of ours");
        *turns += 1;
        let partition = world.node(*home).partition();
        let lease = partition.turn_lease(world.node(*home).lease(&claimed));
        let completed = partition.complete_turn(lease.expect("leased"), TurnResponse::default());
        completed.await.expect("committed");
        partition.propose(raise(id)).await.expect("committed");
    }
    let turns = homes.values().map(|(_, turns)| *turns);
    assert!(
        turns.clone().min() >= Some(8) && turns.max() <= Some(13),
        "{homes:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn idle_workers_share_a_burst_of_another_node() {
    for items in [30, 90] {
        let world = World::apart(&[ONE, TWO]).await;
        for number in 0..items {
            world.node(TWO).create(&number.to_string()).await;
        }
        let streams = [(); 3].map(|()| serve(world.node(ONE).stream(100)));
        world.meet().await;
        until(|| counted(&streams, 1).iter().sum::<usize>() == items).await;
        let shares = counted(&streams, 1);
        assert!(shares.iter().all(|it| *it >= items / 6), "{shares:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_item_causes_as_many_polls_with_a_hundred_streams_as_with_few() {
    for home in [ONE, TWO] {
        let mut polls = Vec::new();
        for count in [1, 2, 100] {
            let world = World::start(&[ONE, TWO]).await;
            let streams: Vec<_> = (0..count)
                .map(|_| serve(world.node(ONE).stream(50)))
                .collect();
            pass(Duration::from_secs(1)).await;
            let before: usize = counted(&streams, 0).iter().sum();
            for number in 0..20 {
                world.node(home).create(&number.to_string()).await;
                pass(Duration::from_millis(100)).await;
            }
            let items = counted(&streams, 1);
            assert_eq!(items.iter().sum::<usize>(), 20);
            assert_eq!(
                items.iter().max(),
                Some(&20_usize.div_ceil(count)),
                "in rotation"
            );
            polls.push(counted(&streams, 0).iter().sum::<usize>() - before);
        }
        assert_eq!(polls[1], polls[2], "with work of node {home}");
        // A single stream gives another node more credit, and so has to claim less often.
        match home {
            ONE => assert_eq!(polls[0], polls[2]),
            _ => assert!(
                polls[0] <= polls[2] && polls[2] <= 2 * polls[0],
                "{polls:?}"
            ),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_item_reaches_the_one_stream_whose_client_reads() {
    for (home, reading) in [(ONE, ONE), (TWO, ONE), (TWO, THREE)] {
        let world = World::start(&[ONE, TWO, THREE]).await;
        let mut stuck: Vec<_> = (0..20).map(|_| world.node(ONE).stream(5)).collect();
        for stream in &mut stuck {
            nothing(stream).await;
        }
        let streams = [serve(world.node(reading).stream(5))];
        pass(Duration::from_secs(1)).await;
        world.node(home).create("a").await;
        pass(Duration::from_millis(100)).await;
        assert_eq!(counted(&streams, 1), [1], "from {home} to {reading}");
    }
}

#[tokio::test(start_paused = true)]
async fn work_that_a_stream_of_the_leader_takes_soon_is_not_offered_to_other_nodes() {
    let world = World::start(&[ONE, TWO]).await;
    let (leader, other) = (world.node(ONE), world.node(TWO));
    let (mut near, mut far) = (leader.stream(100), other.stream(100));
    nothing(&mut far).await;
    nothing(&mut near).await;
    let notices = || other.handler.notified.load(Ordering::Relaxed);
    let before = notices();
    // With some of these gaps, the second item is ready during the check that the first one has caused.
    for gap in 0..15 {
        leader.create(&format!("first-{gap}")).await;
        let first = next(&mut near).await;
        pass(Duration::from_millis(gap)).await;
        leader.create(&format!("second-{gap}")).await;
        pass(Duration::from_millis(2)).await;
        assert_eq!(notices(), before, "after {gap} ms");
        for turn in [first, next(&mut near).await] {
            leader.complete_turn(&turn, TurnResponse::default()).await;
        }
        nothing(&mut near).await;
    }
    leader.create("left").await;
    let left = timeout(Duration::from_millis(20), next(&mut far)).await;
    assert_eq!(text(&left.expect("offered")), "orchestration of left");
}
