//! Tests with a partition whose time is an hour ahead: the node's clock was wrong for a while, and is right again.

use longhaul_engine::InstanceView;

use super::*;

const HOUR: u64 = 3_600;

async fn ahead_by_an_hour() -> Node {
    let node = Node::start(Config::default()).await;
    node.clock.set_ahead(HOUR);
    node.create("before").await;
    node.clock.set_ahead(0);
    assert!(node.partition().shared.now().ahead.as_secs() >= HOUR - 1);
    node
}

fn only(action: Action) -> TurnResponse {
    TurnResponse {
        actions: vec![Decided { id: 1, action }],
        ..TurnResponse::default()
    }
}

/// Completes the instance's next turn with a timer that takes `lasts` by the orchestrator's clock.
async fn makes_a_timer(node: &Node, stream: &mut WorkerStream, lasts: Duration) {
    let id = claim(node, stream).await;
    let lease = node.partition().turn_lease(id).expect("leased");
    let fire_at = lease.context.started_at + lasts;
    let response = only(Action::CreateTimer { fire_at });
    let completed = node.partition().complete_turn(lease, response).await;
    completed.expect("committed");
}

async fn seen(node: &Node, id: &str) -> InstanceView {
    let view = node.partition().view(&key(id)).await;
    view.expect("it leads").expect("it exists")
}

#[tokio::test(start_paused = true)]
async fn a_timer_lasts_as_long_as_it_should() {
    let node = ahead_by_an_hour().await;
    let mut stream = node.stream(1);
    for lasts in [1, 1, 60].map(Duration::from_secs) {
        makes_a_timer(&node, &mut stream, lasts).await;
        let began = tokio::time::Instant::now();
        let id = claim(&node, &mut stream).await;
        let took = began.elapsed();
        assert!(lasts <= took && took < lasts * 11 / 10, "{took:?}");
        node.partition().abandon(id, AbandonDelay::None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_written_timer_from_the_wrong_clock_lasts_as_long_as_it_should_under_the_next_leader() {
    let node = Node::start(Config::default()).await;
    let (mut stream, lasts) = (node.stream(1), Duration::from_secs(60));
    node.clock.set_ahead(HOUR);
    node.create("before").await;
    makes_a_timer(&node, &mut stream, lasts).await;
    node.clock.set_ahead(0);
    let began = tokio::time::Instant::now();
    node.partition().checkpoint().await.expect("written");
    super::waiting_work::elect_again(&node);
    claim(&node, &mut stream).await;
    let took = began.elapsed();
    assert!(lasts <= took && took < lasts * 11 / 10, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_is_scheduled_for_a_point_in_time_begins_then() {
    let node = ahead_by_an_hour().await;
    let mut stream = node.stream(1);
    makes_a_timer(&node, &mut stream, Duration::from_secs(HOUR)).await;
    let start = node.clock.now() + Duration::from_secs(60);
    let partition = node.partition();
    let created = partition.propose(creation_for("a", Some(start)));
    created.await.expect("committed");
    let mut stream = node.stream(1);
    claim(&node, &mut stream).await;
    let late = node.clock.now().since(start);
    assert!(node.clock.now() >= start && late < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn new_instances_have_the_right_dates_and_old_ones_keep_theirs() {
    let node = ahead_by_an_hour().await;
    let now = node.clock.now();
    node.create("after").await;
    let after = seen(&node, "after").await;
    assert!(after.created_at.since(now) < Duration::from_secs(1));
    assert!(now.since(after.created_at) < Duration::from_secs(1));
    let end = Command::Terminate {
        key: key("before"),
        output: None,
        recurse: false,
    };
    let ended = node.partition().propose(end).await;
    assert_eq!(ended.expect("committed"), Reply::Done);
    let before = seen(&node, "before").await;
    assert_eq!(before.updated_at, before.created_at);
    let ended = before.completed_at.expect("it has ended");
    assert!(ended.since(now) < Duration::from_secs(1));
}
