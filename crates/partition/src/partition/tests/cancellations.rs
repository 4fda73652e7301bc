//! The leader's part of a cancellation: leases, waiting work, task queues and attention.

use longhaul_engine::attention::Reason;
use longhaul_engine::cancel::{OVERDUE, Phase, Request};
use longhaul_engine::lists::InlineLimit;
use longhaul_limiter::Definition;

use super::waiting_work::{attention, complete_next_turn, define, elect_again, in_memory, pass};
use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn activities(count: usize) -> Vec<Action> {
    vec![schedules_an_activity().actions.remove(0).action; count]
}

/// Creates the instance `a`, whose first turn schedules this many activities.
async fn start(node: &Node, count: usize) {
    node.create("a").await;
    let mut turns = node.stream_with([1, 0, 0]);
    complete_next_turn(node, &mut turns, activities(count)).await;
}

async fn cancel(node: &Node) {
    let (key, request) = (key("a"), Request::default());
    let reply = node
        .partition()
        .propose(Command::Cancel { key, request })
        .await;
    assert_eq!(reply.expect("committed"), Reply::Done);
}

/// Returns the phase and the number of open activities, after some time.
async fn state_after(node: &Node, time: Duration) -> (Phase, u64) {
    pass(time).await;
    let view = node.partition().view(&key("a")).await;
    let view = view.expect("it leads").expect("it exists");
    let ties = view.ties.expect("it is local");
    (
        view.cancellation.expect("it is canceled").phase,
        ties.activities,
    )
}

async fn complete(node: &Node, lease: LeaseId) {
    let partition = node.partition();
    let lease = partition.activity_lease(&key("a"), lease).expect("leased");
    let completed = partition.complete_activity(lease, ActivityResult::Completed(None));
    completed.await.expect("committed");
}

#[tokio::test(start_paused = true)]
async fn a_running_activity_is_awaited_across_leaders_and_no_queued_one_starts() {
    let node = Node::start(Config::default()).await;
    start(&node, 3).await;
    let mut stream = node.stream_with([0, 1, 0]);
    let running = claim(&node, &mut stream).await;
    cancel(&node).await;
    let mut idle = node.stream(5);
    assert!(tokio::time::timeout(5 * SECOND, idle.next()).await.is_err());
    assert_eq!(state_after(&node, SECOND).await, (Phase::Stopping, 1));
    elect_again(&node);
    assert_eq!(state_after(&node, 5 * SECOND).await, (Phase::Stopping, 1));
    complete(&node, running).await;
    assert_eq!(
        complete_next_turn(&node, &mut idle, activities(1)).await.1,
        4
    );
    assert!(matches!(idle.next().await, Some(Claimed::Activity { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_lost_activity_is_not_delivered_again() {
    for changes_leader in [false, true] {
        let node = Node::start(Config::default()).await;
        start(&node, 1).await;
        let mut stream = node.stream(1);
        let running = claim(&node, &mut stream).await;
        cancel(&node).await;
        assert_eq!(state_after(&node, 5 * SECOND).await, (Phase::Stopping, 1));
        if changes_leader {
            elect_again(&node);
            pass(5 * SECOND).await;
        }
        assert!(node.partition().abandon(running, AbandonDelay::None));
        let Some(Claimed::Turn { turn, .. }) = stream.next().await else {
            panic!("the activity was delivered again");
        };
        assert!(String::from_utf8_lossy(&turn.new[1]).contains("may have started"));
    }
}

#[tokio::test(start_paused = true)]
async fn activities_on_disk_are_dropped_without_a_worker_and_stay_out_of_memory() {
    const WINDOW: usize = 64;
    let config = Config {
        window_items_max: WINDOW,
        ..Config::default()
    };
    let node = Node::start(config).await;
    start(&node, 10_000).await;
    pass(3 * SECOND).await;
    cancel(&node).await;
    let mut has_changed_leader = false;
    for _ in 0..100_000 {
        let (phase, open) = state_after(&node, Duration::from_millis(1)).await;
        // A new leader also queues the activities in the record, because the request has changed that.
        let queued = in_memory(&node).0;
        assert!(
            queued <= InlineLimit::DEFAULT.entries + 2 * WINDOW,
            "{queued}"
        );
        if phase == Phase::Delivered {
            return assert_eq!((open, in_memory(&node).0), (0, 1));
        }
        if !std::mem::replace(&mut has_changed_leader, true) {
            elect_again(&node);
        }
    }
    panic!("the cancellation is never delivered");
}

#[tokio::test(start_paused = true)]
async fn the_activities_of_an_uncancelable_task_queue_run() {
    let node = Node::start(Config::default()).await;
    let definition = Definition {
        uncancelable: true,
        ..Definition::default()
    };
    define(&node, definition).await;
    start(&node, 1).await;
    cancel(&node).await;
    let mut stream = node.stream(1);
    let running = claim(&node, &mut stream).await;
    complete(&node, running).await;
    assert_eq!(state_after(&node, SECOND).await, (Phase::Postponed, 0));
}

#[tokio::test(start_paused = true)]
async fn an_ignored_or_long_cancellation_needs_attention() {
    let node = Node::start(Config::default()).await;
    let count = async |reason| {
        pass(60 * SECOND).await;
        attention(&node, reason).await.0
    };
    start(&node, 0).await;
    cancel(&node).await;
    let mut stream = node.stream(1);
    complete_next_turn(&node, &mut stream, Vec::new()).await;
    assert_eq!(count(Reason::CancelIgnored).await, 1);
    elect_again(&node);
    assert_eq!(count(Reason::CancelIgnored).await, 1);
    let retried = node
        .partition()
        .propose(Command::ForceTurn { key: key("a") })
        .await;
    retried.expect("committed");
    let fire_at = node.clock.now() + 10 * OVERDUE;
    complete_next_turn(&node, &mut stream, vec![Action::CreateTimer { fire_at }]).await;
    assert_eq!(
        count(Reason::CancelIgnored).await + count(Reason::CancelOverdue).await,
        0
    );
    pass(OVERDUE).await;
    assert_eq!(count(Reason::CancelOverdue).await, 1);
}
