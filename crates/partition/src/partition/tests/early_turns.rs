//! Tests of turns that are handed out before the message that they begin with is committed.

use futures::future::{BoxFuture, join};
use metrics_exporter_prometheus::PrometheusBuilder;

use super::*;

/// Long enough for the log to commit, and for everything that follows.
const PAUSE: Duration = Duration::from_millis(50);

/// The outcome of a completion that is being committed.
type Committing<'a, T> = BoxFuture<'a, Result<T, ProposeError>>;

/// A node on which the result of an instance's activity waits for the log.
struct Waiting {
    node: Node,
    partition: Partition,
    stream: WorkerStream,
}

impl Waiting {
    /// Runs the instance `a` until its activity is leased. Returns the lease.
    async fn for_activity(config: Config) -> (Self, ActivityLease) {
        let node = Node::start(config).await;
        let partition = node.partition();
        let mut stream = node.stream(1);
        let activity = claim_activity(&node, &mut stream).await;
        let lease = partition.activity_lease(&key("a"), activity);
        let lease = lease.expect("leased");
        node.stall(true);
        let waiting = Self {
            node,
            partition,
            stream,
        };
        (waiting, lease)
    }

    /// Returns the next work item if there is one although nothing is committed.
    async fn next(&mut self) -> Option<LeaseId> {
        let claimed = tokio::time::timeout(PAUSE, claim(&self.node, &mut self.stream));
        claimed.await.ok()
    }

    /// Returns the number of the instance's committed events after those of its first turn.
    async fn later_events(&self) -> usize {
        let history = self.partition.history_page(&key("a"), None, None).await;
        let runs = history.expect("readable").expect("exists").runs;
        let events: usize = runs
            .into_iter()
            .map(|run| longhaul_engine::history::Frames::new(run).count())
            .sum();
        events - FIRST_TURN_EVENTS
    }
}

/// OrchestratorStarted, ExecutionStarted and TaskScheduled.
const FIRST_TURN_EVENTS: usize = 3;

fn result() -> ActivityResult {
    ActivityResult::Completed(Some(Bytes::from_static(b"1")))
}

/// Polls a call once, so that its command is proposed.
fn begun<T>(mut call: Committing<'_, T>) -> Committing<'_, T> {
    assert!((&mut call).now_or_never().is_none(), "the log is stalled");
    call
}

/// Begins to complete a leased turn.
fn respond(partition: &Partition, turn: LeaseId) -> Committing<'_, bool> {
    let lease = partition.turn_lease(turn).expect("leased");
    let response = schedules_an_activity();
    begun(partition.complete_turn(lease, response).boxed())
}

#[tokio::test(start_paused = true)]
async fn a_turn_is_handed_out_before_the_result_is_committed_and_its_response_waits() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    let partition = waiting.partition.clone();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    let responded = respond(&partition, turn);
    assert_eq!(
        waiting.next().await,
        None,
        "the next activity waits for the commit"
    );
    waiting.node.stall(false);
    let (completed, responded) = join(completed, responded).await;
    completed.expect("committed");
    responded.expect("committed");
    waiting.next().await.expect("the next activity");
    // OrchestratorStarted, TaskCompleted, TaskScheduled.
    assert_eq!(waiting.later_events().await, 3);
}

#[tokio::test(start_paused = true)]
async fn without_the_setting_a_turn_waits_for_the_commit() {
    let config = Config {
        early_turns: false,
        ..Config::default()
    };
    let (mut waiting, activity) = Waiting::for_activity(config).await;
    let partition = waiting.partition.clone();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    assert_eq!(waiting.next().await, None);
    waiting.node.stall(false);
    completed.await.expect("committed");
    waiting.next().await.expect("the turn");
}

/// Settings with which early turns are handed out although their responses will be stale.
fn risky() -> Config {
    Config {
        risks_stale_early_turns: true,
        ..Config::default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_and_its_turn_are_one_entry() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    waiting.node.stall(false);
    let partition = waiting.partition.clone();
    let before = partition.group().last_written();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    respond(&partition, turn).await.expect("committed");
    completed.await.expect("committed");
    assert_eq!(waiting.later_events().await, 3);
    assert_eq!(partition.group().last_written() - before, 1);
}

#[tokio::test(start_paused = true)]
async fn a_result_is_committed_although_its_turn_gets_no_response() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    waiting.node.stall(false);
    let partition = waiting.partition.clone();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    let completed = tokio::time::timeout(Duration::from_millis(25), completed).await;
    completed.expect("after the hold").expect("committed");
    assert!(respond(&partition, turn).await.expect("committed"));
}

#[tokio::test(start_paused = true)]
async fn a_turn_waits_for_the_commit_if_an_earlier_command_may_reach_the_instance() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    let partition = waiting.partition.clone();
    let completed = overtaken(&partition, activity).await;
    assert_eq!(waiting.next().await, None);
    waiting.node.stall(false);
    completed.await.expect("committed");
    let turn = waiting.next().await.expect("the turn");
    assert!(respond(&partition, turn).await.expect("committed"));
}

#[tokio::test(start_paused = true)]
async fn commands_reach_the_log_while_it_syncs_earlier_ones() {
    let (waiting, _) = Waiting::for_activity(Config::default()).await;
    let partition = &waiting.partition;
    let before = partition.group().last_written();
    for number in 0..10 {
        drop(begun(
            partition
                .propose(creation_for(&number.to_string(), None))
                .boxed(),
        ));
        // tidy: the clock is paused
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(partition.shared.lock().calls.len(), 10);
    waiting.node.stall(false);
    until(|| partition.group().last_written() - before == 10).await;
}

/// Proposes to suspend the instance, and then the result of its activity, whose early turn is therefore stale.
async fn overtaken(partition: &Partition, activity: ActivityLease) -> Committing<'_, ()> {
    let suspended = Command::Suspend {
        key: key("a"),
        reason: None,
    };
    drop(begun(partition.propose(suspended).boxed()));
    // The proposer puts the two commands into entries of their own.
    // tidy: the clock is paused
    tokio::time::sleep(Duration::from_millis(1)).await;
    begun(partition.complete_activity(activity, result()).boxed())
}

#[tokio::test(start_paused = true)]
async fn a_response_is_dropped_if_the_turn_now_begins_with_another_message() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let has_dropped = |count| {
        let sample = format!("\nlonghaul_early_turns_dropped_total {count}\n");
        recorder.handle().render().contains(&sample)
    };
    let (mut waiting, activity) = Waiting::for_activity(risky()).await;
    let partition = waiting.partition.clone();
    let completed = overtaken(&partition, activity).await;
    let turn = waiting.next().await.expect("the turn is early");
    let responded = respond(&partition, turn);
    assert!(has_dropped(0));
    waiting.node.stall(false);
    completed.await.expect("committed");
    assert!(!responded.await.expect("the worker gets no error"));
    assert!(has_dropped(1));
    assert!(partition.turn_lease(turn).is_none(), "the lease has ended");
    assert_eq!(
        waiting.later_events().await,
        0,
        "the response has no effect"
    );
    let turn = waiting.next().await.expect("the turn is offered again");
    let lease = partition.turn_lease(turn).expect("leased");
    assert_eq!(lease.context.dispatched, 2, "suspended, and the result");
}

#[tokio::test(start_paused = true)]
async fn a_late_response_without_a_token_is_not_taken_for_that_of_the_next_turn() {
    let (mut waiting, activity) = Waiting::for_activity(risky()).await;
    let partition = waiting.partition.clone();
    let completed = overtaken(&partition, activity).await;
    waiting.next().await.expect("the turn is early");
    waiting.node.stall(false);
    completed.await.expect("committed");
    assert_eq!(waiting.next().await, None, "the worker has not responded");

    let response = longhaul_dispatch::TokenlessResponse {
        digest: 0,
        is_repeated: false,
    };
    let longhaul_dispatch::Attribution::Lease(lease) = partition.turn_lease_of(&key("a"), response)
    else {
        panic!("the early turn is leased");
    };
    let responded = partition.complete_turn(lease, schedules_an_activity());
    assert!(!responded.await.expect("the worker gets no error"));
    assert_eq!(
        waiting.later_events().await,
        0,
        "the response has no effect"
    );
    waiting.next().await.expect("the turn is offered again");
}

#[tokio::test(start_paused = true)]
async fn a_hub_whose_worker_echoes_no_tokens_gets_no_early_turns() {
    let (mut waiting, with_token) = Waiting::for_activity(Config::default()).await;
    let partition = waiting.partition.clone();
    let activity = partition
        .activity_lease_of(&key("a"), with_token.activity.task_id)
        .await;
    let completed = partition.complete_activity(activity.expect("leased"), result());
    let completed = begun(completed.boxed());
    assert_eq!(waiting.next().await, None);
    waiting.node.stall(false);
    completed.await.expect("committed");
    waiting.next().await.expect("the turn");
}

#[tokio::test(start_paused = true)]
async fn a_response_fails_if_the_leader_ends_before_the_commit() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    let partition = waiting.partition.clone();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    let lease = partition.turn_lease(turn).expect("leased");
    let responded = begun(
        partition
            .complete_turn(lease, TurnResponse::default())
            .boxed(),
    );
    let retired = waiting.node.partitions.retire(PartitionId(0));
    let (responded, completed, ()) = futures::join!(responded, completed, retired);
    assert!(
        matches!(responded, Err(ProposeError::NotApplied(_))),
        "{responded:?}"
    );
    completed.expect_err("nothing was committed");
}

#[tokio::test(start_paused = true)]
async fn an_early_turn_that_is_abandoned_is_offered_to_another_stream() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    let partition = waiting.partition.clone();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    let mut other = waiting.node.stream(1);
    partition.abandon(turn, AbandonDelay::Backoff);
    let again = claim(&waiting.node, &mut other).await;
    let responded = respond(&partition, again);
    waiting.node.stall(false);
    completed.await.expect("committed");
    responded.await.expect("committed");
    assert_eq!(waiting.later_events().await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_result_that_is_sent_twice_is_in_the_turn_once() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    let partition = waiting.partition.clone();
    let id = activity.guard.lease();
    let again = partition.activity_lease(&key("a"), id).expect("leased");
    let first = begun(partition.complete_activity(activity, result()).boxed());
    let second = begun(partition.complete_activity(again, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    let lease = partition.turn_lease(turn).expect("leased");
    assert_eq!(lease.context.dispatched, 1);
    waiting.node.stall(false);
    let responded = partition.complete_turn(lease, schedules_an_activity());
    responded.await.expect("committed");
    first.await.expect("committed");
    second.await.expect("it came too late");
}

#[tokio::test(start_paused = true)]
async fn the_message_of_an_early_turn_is_committed_although_the_turn_is_held() {
    let (mut waiting, activity) = Waiting::for_activity(Config::default()).await;
    waiting.node.partitions.set_hold_policy(crate::HoldPolicy {
        by_default: true,
        ..crate::HoldPolicy::default()
    });
    let partition = waiting.partition.clone();
    let completed = begun(partition.complete_activity(activity, result()).boxed());
    let turn = waiting.next().await.expect("the turn is early");
    let action = Action::Complete {
        status: longhaul_engine::Status::Failed,
        result: None,
        failure: Some(event::failure_details(
            "NonDeterminismError",
            "A previous execution called X",
        )),
    };
    let mismatch = TurnResponse {
        actions: vec![Decided { id: 1, action }],
        ..TurnResponse::default()
    };
    let lease = partition.turn_lease(turn).expect("leased");
    let discarded = partition.complete_turn(lease, mismatch).await;
    discarded.expect("needs no commit");
    waiting.node.stall(false);
    completed.await.expect("committed");
    assert_eq!(waiting.next().await, None, "this stream has rejected it");
    assert_eq!(partition.diagnostics().stats().held, [1, 0, 0]);
    assert_eq!(waiting.later_events().await, 0);

    waiting.stream = waiting.node.stream(1);
    let turn = waiting.next().await.expect("another stream gets it");
    let lease = partition.turn_lease(turn).expect("leased");
    let completed = partition.complete_turn(lease, schedules_an_activity());
    completed.await.expect("committed");
    assert_eq!(waiting.later_events().await, 3);
}
