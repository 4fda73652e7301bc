//! Tests of leases and completions on a whole node, with a log that can be stalled.

mod backlog;
mod cancellations;
mod clocks;
mod cron;
mod early_turns;
mod entity_batches;
mod entry_limit;
mod large_records;
mod memory;
mod remote_streams;
mod shares;
mod time_skipping;
mod waiting_work;

use std::time::Duration;

use futures::{FutureExt, StreamExt};
use longhaul_dispatch::{Claimed, WorkerStream};
use longhaul_engine::turn::{Action, Decided};

use super::*;
use crate::testing::{HUB, Node, creation_for, key, until};
use crate::{Clock, Config};

/// Waits for the next item on the stream, and returns its lease.
async fn claim(node: &Node, stream: &mut WorkerStream) -> LeaseId {
    let claimed = stream.next().await.expect("nothing drains");
    let opened = node
        .partitions
        .open_token(HUB, claimed.kind(), claimed.token());
    opened.expect("ours")
}

fn schedules_an_activity() -> TurnResponse {
    let action = Action::ScheduleTask {
        name: "X".to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    };
    TurnResponse {
        actions: vec![Decided { id: 1, action }],
        ..TurnResponse::default()
    }
}

/// Creates the instance `a`, and runs it until its activity is leased. Returns that lease.
async fn claim_activity(node: &Node, stream: &mut WorkerStream) -> LeaseId {
    let partition = node.partition();
    node.create("a").await;
    let turn = claim(node, stream).await;
    let lease = partition.turn_lease(turn).expect("leased");
    let completed = partition.complete_turn(lease, schedules_an_activity());
    completed.await.expect("committed");
    claim(node, stream).await
}

/// Begins a call and drops it before it has an outcome.
fn give_up<T>(call: impl Future<Output = T>) {
    let outcome = Box::pin(call).now_or_never();
    assert!(outcome.is_none(), "the log is stalled");
}

#[tokio::test(start_paused = true)]
async fn a_token_is_known_in_its_hub_for_its_kind_only() {
    let node = Node::start(Config::default()).await;
    node.create("a").await;
    let mut stream = node.stream(1);
    let Some(Claimed::Turn { token, .. }) = stream.next().await else {
        panic!("a turn is ready");
    };
    let known = |hub, kind| node.partitions.open_token(hub, kind, &token).is_some();
    assert!(known(HUB, WorkKind::Orchestration));
    assert!(!known(HUB, WorkKind::Activity));
    assert!(!known(HUB, WorkKind::Entity));
    assert!(!known(longhaul_types::HubId(2), WorkKind::Orchestration));
}

#[tokio::test(start_paused = true)]
async fn a_start_that_is_offered_by_a_clock_that_is_set_back_happens_in_its_time() {
    let node = Node::start(Config::default()).await;
    let start = node.clock.now() + Duration::from_secs(60);
    let partition = node.partition();
    let created = partition.propose(creation_for("a", Some(start)));
    created.await.expect("committed");
    node.clock.set_ahead(100);
    until(|| node.partition().diagnostics().stats().queued == 1).await;
    node.clock.set_ahead(0);
    let mut stream = node.stream(1);
    assert!(node.clock.now() < start);
    claim(&node, &mut stream).await;
    assert!(node.clock.now() >= start);
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_item_comes_again_however_the_clock_is_set_meanwhile() {
    let node = Node::start(Config::default()).await;
    node.create("a").await;
    let mut stream = node.stream(1);
    let id = claim(&node, &mut stream).await;
    node.clock.set_ahead(3_600);
    node.partition().abandon(id, AbandonDelay::Backoff);
    node.clock.set_ahead(0);
    let again = tokio::time::timeout(Duration::from_secs(60), claim(&node, &mut stream));
    again.await.expect("the delay is over");
}

#[tokio::test(start_paused = true)]
async fn a_response_that_was_never_sent_does_not_hold_the_turn() {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    node.create("a").await;
    let mut first = node.stream(1);
    let id = claim(&node, &mut first).await;
    drop(partition.turn_lease(id).expect("leased"));
    let lease = partition.turn_lease(id).expect("still leased");
    drop(partition.complete_turn(lease, TurnResponse::default()));
    drop(first);
    let mut second = node.stream(1);
    claim(&node, &mut second).await;
    assert!(partition.turn_lease(id).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_turn_whose_caller_gave_up_is_over_once_it_is_committed() {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    node.create("a").await;
    let mut stream = node.stream(1);
    let id = claim(&node, &mut stream).await;
    node.stall(true);
    let lease = partition.turn_lease(id).expect("leased");
    give_up(partition.complete_turn(lease, schedules_an_activity()));
    drop(partition.turn_lease(id).expect("the lease stays"));
    node.stall(false);
    claim(&node, &mut stream).await;
    assert!(partition.turn_lease(id).is_none());
    let response = longhaul_dispatch::TokenlessResponse {
        digest: 0,
        is_repeated: false,
    };
    let found = partition.turn_lease_of(&key("a"), response);
    assert!(
        matches!(found, longhaul_dispatch::Attribution::Late),
        "{found:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_activity_whose_caller_gave_up_is_over_once_it_is_committed() {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    let mut stream = node.stream(1);
    let id = claim_activity(&node, &mut stream).await;
    node.stall(true);
    let lease = partition.activity_lease(&key("a"), id).expect("leased");
    give_up(partition.complete_activity(lease, ActivityResult::Completed(None)));
    drop(
        partition
            .activity_lease(&key("a"), id)
            .expect("the lease stays"),
    );
    assert_eq!(node.partitions.worker_streams().out(), 1);
    node.stall(false);
    claim(&node, &mut stream).await;
    until(|| partition.activity_lease(&key("a"), id).is_none()).await;
    assert_eq!(
        node.partitions.worker_streams().out(),
        1,
        "the next turn only"
    );
}

#[tokio::test(start_paused = true)]
async fn a_turn_whose_caller_gave_up_is_leased_again_when_the_stream_is_lost() {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    node.create("a").await;
    let mut first = node.stream(1);
    let id = claim(&node, &mut first).await;
    node.stall(true);
    let lease = partition.turn_lease(id).expect("leased");
    let committing = Box::pin(partition.complete_turn(lease, schedules_an_activity()));
    let committing = {
        let mut committing = committing;
        assert!((&mut committing).now_or_never().is_none());
        committing
    };
    drop(first);
    assert_eq!(
        partition.diagnostics().stats().queued,
        0,
        "it is being committed"
    );
    drop(committing);
    assert_eq!(
        partition.diagnostics().stats().queued,
        1,
        "its outcome is unknown"
    );
    let mut second = node.stream(1);
    let again = claim(&node, &mut second).await;
    node.stall(false);
    until(|| partition.turn_lease(again).is_none()).await;
    assert_eq!(
        node.partitions.worker_streams().out(),
        0,
        "the first completion counted, and ended the second lease"
    );
    claim(&node, &mut second).await;
}

#[tokio::test(start_paused = true)]
async fn an_item_that_is_leased_for_too_long_is_offered_again() {
    let node = Node::start(Config {
        turn_lease_max: Duration::from_secs(30),
        ..Config::default()
    })
    .await;
    node.create("a").await;
    let mut stream = node.stream(1);
    let forgotten = claim(&node, &mut stream).await;
    let again = tokio::time::timeout(Duration::from_secs(60), claim(&node, &mut stream));
    let again = again.await.expect("offered again");
    assert!(node.partition().turn_lease(forgotten).is_none());
    assert!(node.partition().turn_lease(again).is_some());
}

#[tokio::test(start_paused = true)]
async fn an_item_that_no_worker_completes_is_parked_and_counted() {
    let node = Node::start(Config {
        park_after: 2,
        park_retry: Duration::from_secs(900),
        ..Config::default()
    })
    .await;
    node.create("a").await;
    let partition = node.partition();
    let mut stream = node.stream(1);
    let mut waits = Vec::new();
    for _ in 0..4 {
        let id = claim(&node, &mut stream).await;
        partition.abandon(id, AbandonDelay::Backoff);
        let since = tokio::time::Instant::now();
        until(|| partition.diagnostics().stats().queued == 1 || since.elapsed().as_secs() >= 55)
            .await;
        waits.push(since.elapsed().as_secs());
    }
    assert_eq!(waits, [1, 2, 55, 55]);
    assert_eq!(partition.diagnostics().stats().parked, [1, 0, 0]);
}

fn raised(id: &str) -> Command {
    Command::RaiseEvent {
        key: key(id),
        event: event::event_raised(Timestamp::EPOCH, "Paid", None),
    }
}

fn signalled(id: &str, request_id: &str, due: Option<Timestamp>) -> Command {
    Command::SignalEntity {
        key: key(id),
        request_id: request_id.into(),
        event: Bytes::from_static(b"an operation"),
        due,
    }
}

fn sends_an_event(target: &str) -> TurnResponse {
    let action = Action::SendEvent {
        instance: target.to_owned(),
        name: "Paid".to_owned(),
        data: None,
    };
    TurnResponse {
        actions: vec![Decided { id: 1, action }],
        ..TurnResponse::default()
    }
}

/// Returns how many commands were accepted. All others must have been rejected because the instance is full.
fn taken(replies: Vec<Result<Reply, ProposeError>>, max: usize) -> usize {
    let taken = |reply| match reply {
        Ok(reply) => {
            assert_eq!(reply, Reply::Done);
            1
        }
        Err(ProposeError::Full { pending, max: of }) => {
            assert_eq!((pending, of), (max, max));
            0
        }
        Err(error) => panic!("{error}"),
    };
    replies.into_iter().map(taken).sum()
}

async fn few_may_wait(max: usize) -> Node {
    Node::start(Config {
        pending_events_max: max,
        entry_commands_max: 2,
        ..Config::default()
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn clients_let_exactly_as_much_wait_as_may() {
    const MAX: usize = 5;
    let node = few_may_wait(MAX).await;
    let partition = node.partition();
    node.create("full").await;
    node.create("beside").await;
    let due = Some(Timestamp::EPOCH + Duration::from_secs(2_000_000));
    let cases = [
        (0..12).map(|_| raised("full")).collect::<Vec<_>>(),
        (0..12)
            .map(|it| signalled("@e@full", &it.to_string(), due.filter(|_| it % 2 == 0)))
            .collect(),
    ];
    for commands in cases {
        // All at once, in several entries. Commands that were proposed but not applied count, too.
        let replies = commands.into_iter().map(|it| partition.propose(it));
        let replies = futures::future::join_all(replies).await;
        assert_eq!(taken(replies, MAX), MAX);
    }
    let others = [raised("beside"), signalled("@e@beside", "0", None)];
    for command in others {
        let reply = partition.propose(command).await;
        assert_eq!(reply.expect("there is room"), Reply::Done);
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_instance_takes_more_once_a_worker_took_some() {
    let node = few_may_wait(3).await;
    let partition = node.partition();
    node.create("full").await;
    let full = async || {
        let replies = [0; 4].map(|_| partition.propose(raised("full")));
        taken(futures::future::join_all(replies).await, 3)
    };
    assert_eq!(full().await, 3);
    let mut stream = node.stream(1);
    let id = claim(&node, &mut stream).await;
    assert_eq!(full().await, 0, "they are leased, but still pending");
    let lease = partition.turn_lease(id).expect("leased");
    let completed = partition
        .complete_turn(lease, TurnResponse::default())
        .await;
    completed.expect("committed");
    assert_eq!(full().await, 3);
}

#[tokio::test(start_paused = true)]
async fn commands_that_change_nothing_are_accepted_for_a_full_instance() {
    let node = few_may_wait(1).await;
    let partition = node.partition();
    node.create("full").await;
    node.create("ended").await;
    let end = Command::Terminate {
        key: key("ended"),
        output: None,
        recurse: false,
    };
    let first = [raised("full"), signalled("@e@full", "a", None), end];
    for command in first {
        let reply = partition.propose(command).await;
        assert_eq!(reply.expect("committed"), Reply::Done);
    }
    let ended = longhaul_engine::effects::EventObstacle::Ended(longhaul_engine::Status::Terminated);
    let cases = [
        (raised("ended"), Reply::NotRaised(ended)),
        (raised("missing"), Reply::NotFound),
        // A client repeats a call because the first response was lost.
        (signalled("@e@full", "a", None), Reply::Done),
    ];
    for (command, expected) in cases {
        let reply = partition.propose(command).await;
        assert_eq!(reply.expect("nothing is added"), expected);
    }
    for command in [raised("full"), signalled("@e@full", "b", None)] {
        assert_eq!(taken(vec![partition.propose(command).await], 1), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn messages_between_instances_are_always_accepted_and_results_do_not_count() {
    let node = few_may_wait(1).await;
    let partition = node.partition();
    node.create("sender").await;
    let mut stream = node.stream(1);
    let sending = claim(&node, &mut stream).await;
    node.create("full").await;
    assert_eq!(
        taken(vec![partition.propose(raised("full")).await], 1),
        1,
        "an ExecutionStarted is no event that waits"
    );
    let lease = partition.turn_lease(sending).expect("leased");
    let sent = partition.complete_turn(lease, sends_an_event("full")).await;
    sent.expect("committed");
    let Some(Claimed::Turn { turn, .. }) = stream.next().await else {
        panic!("a turn of the receiver is ready");
    };
    assert_eq!(turn.new.len(), 3, "its start and both events");
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_is_about_to_lead_takes_no_completion_for_stale() {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    node.create("a").await;
    // Its group has elected it, and it has not begun its leadership yet.
    let leader = partition.shared.lock().leader.take();
    let rejected = partition.reject_stale(HUB, WorkKind::Activity).await;
    assert!(matches!(rejected, Err(ProposeError::NotApplied(_))));

    partition.shared.lock().leader = leader;
    let rejected = partition.reject_stale(HUB, WorkKind::Activity).await;
    rejected.expect("this replica leads");
}

#[tokio::test(start_paused = true)]
async fn late_timers_and_late_responses_are_counted() {
    let node = Node::start(Config::default()).await;
    let partition = node.partition();
    node.create("a").await;
    let mut stream = node.stream(1);
    let id = claim(&node, &mut stream).await;
    let lease = partition.turn_lease(id).expect("leased");
    let fire_at = partition.shared.node.clock.now() + Duration::from_secs(5);
    let action = Action::CreateTimer { fire_at };
    let response = TurnResponse {
        actions: vec![Decided { id: 1, action }],
        ..TurnResponse::default()
    };
    let completed = partition.complete_turn(lease, response).await;
    completed.expect("committed");
    claim(&node, &mut stream).await;
    // A timer is counted after the task that fires it has received the reply.
    // tidy: the clock is paused.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let rejected = partition.reject_stale(HUB, WorkKind::Orchestration).await;
    rejected.expect("this replica leads");
    let stats = partition.diagnostics().take_stats().expect("it leads");
    let hub = &stats.hubs[&HUB];
    assert_eq!(hub.timers.count(), 1);
    assert!(hub.timers.quantile(1.0) < Some(Duration::from_secs(1)));
    assert_eq!(hub.work[WorkKind::Orchestration as usize].stale, 1);
}
