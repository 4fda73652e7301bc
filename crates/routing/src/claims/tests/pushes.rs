//! Tests of items that a leader pushes to a node that waits for work.

use metrics_exporter_prometheus::PrometheusBuilder;

use super::*;

/// Lets the nodes exchange their messages, without a round of the reminder.
async fn exchange() {
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_millis(1)).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiting_stream_gets_eight_items_without_a_claim() {
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(100);
    nothing(&mut stream).await;
    let before = world.asked();
    let mut requests = Vec::new();
    for number in 0..10 {
        world.node(TWO).create(&number.to_string()).await;
        assert_eq!(
            text(&next(&mut stream).await),
            format!("orchestration of {number}")
        );
        requests.push(world.asked() - before);
        assert!(
            timeout(Duration::from_millis(1), stream.next())
                .await
                .is_err()
        );
    }
    assert_eq!(requests, [0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
    assert_eq!(world.node(ONE).out(), 10);
}

#[tokio::test(start_paused = true)]
async fn a_slot_that_is_free_again_is_filled_without_a_claim() {
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(2);
    nothing(&mut stream).await;
    let before = world.asked();
    for number in 0..7 {
        world.node(TWO).create(&number.to_string()).await;
        let turn = next(&mut stream).await;
        world
            .node(TWO)
            .complete_turn(&turn, TurnResponse::default())
            .await;
        until(|| world.node(ONE).out() == 0).await;
    }
    assert_eq!(world.asked(), before);
}

#[tokio::test(start_paused = true)]
async fn an_item_goes_back_if_its_slot_was_filled_meanwhile() {
    for first in [ONE, THREE] {
        let world = World::start(&[ONE, TWO, THREE]).await;
        let mut stream = world.node(ONE).stream(1);
        nothing(&mut stream).await;
        world.node(first).create("a").await;
        let turn = next(&mut stream).await;
        world.node(TWO).create("b").await;
        exchange().await;
        assert_eq!(world.node(TWO).partition().diagnostics().stats().queued, 1);
        assert_eq!(world.node(ONE).out(), 1);
        world.node(first).respond_to_turn(&turn).await;
        let items = [next(&mut stream).await, next(&mut stream).await];
        let mut items = items.map(|it| (it.key().id.as_str().to_owned(), it.kind().name()));
        items.sort();
        assert_eq!(
            items,
            [
                ("a".to_owned(), "activity"),
                ("b".to_owned(), "orchestration")
            ]
        );
        until(|| world.node(ONE).out() == 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_item_goes_back_if_the_client_does_not_read() {
    let world = World::start(&[ONE, TWO]).await;
    let mut stuck = world.node(ONE).stream(5);
    nothing(&mut stuck).await;
    world.node(TWO).create("a").await;
    exchange().await;
    assert_eq!(world.node(ONE).out(), 1, "pushed");
    let mut reading = world.node(TWO).stream(5);
    let claimed = timeout(Duration::from_millis(50), reading.next()).await;
    assert_eq!(claimed.expect("in time").expect("open").key(), &key("a"));
    until(|| world.node(ONE).out() == 0).await;
}

/// Returns a world whose first node has announced that it stops, a waiting stream there, and a turn that the second node leads.
async fn stopping_world() -> (World, WorkerStream, Claimed) {
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(5);
    nothing(&mut stream).await;
    world.node(TWO).create("a").await;
    let turn = next(&mut stream).await;
    world.node(ONE).handler.claims.announce_stop().await;
    (world, stream, turn)
}

async fn expect_activity_elsewhere(world: &World) {
    let mut other = world.node(TWO).stream(5);
    let claimed = timeout(Duration::from_secs(1), other.next()).await;
    let claimed = claimed.expect("no wait for a worker that never got it");
    assert_eq!(claimed.expect("open").kind().name(), "activity");
}

#[tokio::test(start_paused = true)]
async fn a_stopping_node_returns_an_activity_that_was_pushed_as_its_stream_closed() {
    // The stream closes before, while and after the activity is on its way.
    for steps in 0..30 {
        let (world, stream, turn) = stopping_world().await;
        world.node(TWO).respond_to_turn(&turn).await;
        for _ in 0..steps {
            tokio::task::yield_now().await;
        }
        drop(stream);
        exchange().await;
        expect_activity_elsewhere(&world).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopping_node_returns_an_activity_that_a_closed_stream_had_claimed() {
    let (world, stream, _) = stopping_world().await;
    drop(stream);
    let mut local = world.node(TWO).stream(1);
    world
        .node(TWO)
        .respond_to_turn(&next(&mut local).await)
        .await;
    drop(local);
    world.node(TWO).handler.held.send_replace(true);
    let mut claiming = world.node(ONE).stream(5);
    assert!(
        timeout(Duration::from_millis(5), claiming.next())
            .await
            .is_err()
    );
    assert_eq!(
        world.node(TWO).partition().diagnostics().stats().queued,
        0,
        "leased"
    );
    drop(claiming);
    world.node(TWO).handler.held.send_replace(false);
    expect_activity_elsewhere(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_large_item_is_claimed() {
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(5);
    nothing(&mut stream).await;
    let before = world.asked();
    world.node(TWO).create("large").await;
    assert_eq!(text(&next(&mut stream).await).len(), LARGE_BYTES);
    assert_eq!(world.asked() - before, 1);
    exchange().await;
    assert_eq!(world.node(ONE).out(), 1);
}

#[tokio::test(start_paused = true)]
async fn nothing_that_was_pushed_is_delivered_after_leases_were_reported() {
    for is_pushed_before in [true, false] {
        let world = World::start(&[ONE, TWO]).await;
        let mut stream = world.node(ONE).stream(5);
        nothing(&mut stream).await;
        let before = world.asked();
        if is_pushed_before {
            world.node(TWO).create("a").await;
            exchange().await;
        }
        let claims = &world.node(ONE).handler.claims.claims;
        // A partition without a replica here, so that no leader here yields to it.
        let request = longhaul_dispatch::claims::LeasesRequest {
            partition: PartitionId(1),
            range: longhaul_types::HashRange::around(0, 0),
            term: 1,
        };
        claims.tell_leases(THREE, request).await;
        if !is_pushed_before {
            world.node(TWO).create("a").await;
        }
        next(&mut stream).await;
        assert!(world.asked() - before >= 2, "returned, and claimed");
        until(|| world.node(ONE).out() == 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn claims_notices_and_returned_items_are_counted() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let world = World::start(&[ONE, TWO]).await;
    let mut stream = world.node(ONE).stream(5);
    nothing(&mut stream).await;
    world.node(TWO).create("a").await;
    until(|| world.node(ONE).out() == 1).await;
    until(|| world.node(ONE).out() == 0).await;
    next(&mut stream).await;
    let page = recorder.handle().render();
    for sample in [
        r#"longhaul_claims_total{outcome="empty"} 1"#,
        r#"longhaul_work_notices_total{content="items"} 1"#,
        "longhaul_pushed_items_returned_total 1",
        r#"longhaul_work_notices_total{content="ready"} 1"#,
        r#"longhaul_claims_total{outcome="items"} 1"#,
    ] {
        assert!(
            page.lines().any(|line| line == sample),
            "{sample} in {page}"
        );
    }
}
