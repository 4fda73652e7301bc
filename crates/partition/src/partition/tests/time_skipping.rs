//! Tests of a node that skips time. Tokio's paused clock is the real time here.

use longhaul_dispatch::{Capabilities, StreamSpec};
use longhaul_engine::history::read::{Stored, read};
use longhaul_engine::turn::OperationRequest;
use longhaul_types::InstanceId;
use tokio::time::{Instant, timeout};

use super::*;
use crate::{AdvanceError, Obstacle, Pace, TimeSkipping};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

async fn start(partitions: u16) -> Node {
    let config = Config {
        skips_time: true,
        ..Config::default()
    };
    Node::with_partitions(config, partitions).await
}

impl Node {
    fn skipping(&self) -> &TimeSkipping {
        self.partitions.time_skipping().expect("enabled")
    }

    fn home(&self, key: &InstanceKey) -> Partition {
        let id = self.partitions.map().partition_of(key.hub, &key.id);
        self.partitions.hosted(id).expect("hosted")
    }

    async fn submit(&self, id: &str, command: Command) {
        let reply = self.home(&key(id)).propose(command).await;
        assert_eq!(reply.expect("committed"), Reply::Done);
    }

    /// Completes the next turn with the actions for its time. Returns its instance and its time.
    async fn turn(
        &self,
        stream: &mut WorkerStream,
        decide: impl FnOnce(Timestamp) -> Vec<Action>,
    ) -> (String, Timestamp) {
        let claimed = stream.next().await.expect("nothing drains");
        let opened = self
            .partitions
            .open_token_with_key(HUB, claimed.kind(), claimed.token());
        let (key, id) = opened.expect("ours");
        let partition = self.home(&key);
        let lease = partition.turn_lease(id).expect("a turn");
        let now = lease.context.started_at;
        let first = i32::try_from(lease.context.history_events).expect("short");
        let actions = decide(now).into_iter().zip(first..);
        let response = TurnResponse {
            actions: actions.map(|(action, id)| Decided { id, action }).collect(),
            ..TurnResponse::default()
        };
        let completed = partition.complete_turn(lease, response).await;
        assert!(completed.expect("committed"));
        (key.id.to_string(), now)
    }

    /// Starts an instance that sleeps, and returns when its timer is due.
    async fn sleeper(&self, stream: &mut WorkerStream, id: &str, lasts: Duration) -> Timestamp {
        self.submit(id, creation_for(id, None)).await;
        self.turn(stream, |now| vec![timer(now + lasts)]).await.1 + lasts
    }

    /// Asserts that the clock does not jump within ten seconds.
    async fn stands_still(&self) {
        let before = self.skipping().offset(HUB);
        let moved = until(|| self.skipping().offset(HUB) != before);
        assert!(timeout(10 * SECOND, moved).await.is_err());
    }
}

fn timer(fire_at: Timestamp) -> Action {
    Action::CreateTimer { fire_at }
}

fn activity() -> Action {
    schedules_an_activity().actions.remove(0).action
}

fn completion() -> Vec<Action> {
    vec![Action::Complete {
        status: longhaul_engine::Status::Completed,
        result: None,
        failure: None,
    }]
}

fn signal(scheduled: Option<Timestamp>) -> Action {
    Action::EntityOperation(OperationRequest {
        request_id: "r".to_owned(),
        operation: "add".to_owned(),
        scheduled,
        input: None,
        target: "@counter@a".to_owned(),
        call: false,
    })
}

#[tokio::test(start_paused = true)]
async fn a_node_without_the_option_has_no_clocks() {
    let node = Node::start(Config::default()).await;
    assert!(node.partitions.time_skipping().is_none());
    assert_eq!(node.partitions.clock_status(&key("a")), None);
}

#[tokio::test(start_paused = true)]
async fn a_wait_skips_to_timers_that_are_only_on_disk_and_ends_with_its_instance() {
    let node = start(1).await;
    let (mut stream, began) = (node.stream(1), Instant::now());
    // More than one page of keys.
    for number in 0..100 {
        node.sleeper(&mut stream, &format!("a{number}"), 2 * HOUR)
            .await;
    }
    let due = node.sleeper(&mut stream, "z", HOUR).await;
    node.partition().checkpoint().await.expect("written");
    node.stands_still().await;

    let _wait = node.skipping().begin_wait(&key("z"));
    let (id, now) = node.turn(&mut stream, |_| completion()).await;
    assert_eq!(id, "z");
    assert!(due < now && now < due + SECOND && began.elapsed() < HOUR / 2);
    node.stands_still().await;
    assert!(node.skipping().offset(HUB) < HOUR);
    assert_eq!(node.skipping().offset(HubId(2)), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn unfinished_work_stops_the_clock_wherever_it_is() {
    let node = start(1).await;
    let obstacle = || node.partitions.clock_obstacle(HUB);
    let _wait = node.skipping().begin_wait(&key("a"));
    node.create("a").await;
    node.stands_still().await;
    assert_eq!(obstacle(), Some(Obstacle::Turn(key("a").id)));

    let mut turns = node.stream_with([1, 0, 0]);
    node.turn(&mut turns, |now| vec![timer(now + HOUR), activity()])
        .await;
    node.stands_still().await;
    let mut activities = node.stream_with([0, 1, 0]);
    let lease = claim(&node, &mut activities).await;
    node.stands_still().await;
    node.partition().abandon(lease, AbandonDelay::Backoff);
    assert!(matches!(obstacle(), Some(Obstacle::Activity { .. })));
    let lease = claim(&node, &mut activities).await;
    let partition = node.partition();
    let lease = partition.activity_lease(&key("a"), lease).expect("leased");
    let result = partition.complete_activity(lease, ActivityResult::Completed(None));
    result.await.expect("committed");

    node.turn(&mut turns, |_| vec![signal(None)]).await;
    node.stands_still().await;
    let entity = InstanceId::trusted("@counter@a");
    assert_eq!(obstacle(), Some(Obstacle::Operations(entity)));
    assert_eq!(node.skipping().offset(HUB), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_child_in_another_partition_beats_a_timeout() {
    let node = start(4).await;
    let mut stream = node.stream(1);
    for round in 0..20 {
        let parent = format!("parent-{round}");
        let children = (0..).map(|it| format!("child-{round}-{it}"));
        let home = |id: &str| node.home(&key(id)).id();
        let child = children.into_iter().find(|it| home(it) != home(&parent));
        let child = child.expect("endless");
        let _wait = node.skipping().begin_wait(&key(&parent));
        node.submit(&parent, creation_for(&parent, None)).await;
        let call = Action::CreateChild {
            instance: child.clone(),
            name: "Child".to_owned(),
            version: None,
            input: None,
            tags: Default::default(),
            trace: None,
        };
        node.turn(&mut stream, |now| vec![timer(now + HOUR), call])
            .await;
        assert_eq!(node.turn(&mut stream, |_| completion()).await.0, child);
        assert_eq!(node.turn(&mut stream, |_| completion()).await.0, parent);
        assert_eq!(node.skipping().offset(HUB), Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn a_suspended_instance_causes_no_jump_until_it_is_resumed() {
    let node = start(1).await;
    let mut stream = node.stream(1);
    let due = node.sleeper(&mut stream, "a", HOUR).await;
    let (key, reason) = (key("a"), None);
    node.submit(
        "a",
        Command::Suspend {
            key: key.clone(),
            reason,
        },
    )
    .await;
    node.turn(&mut stream, |_| Vec::new()).await;
    let _wait = node.skipping().begin_wait(&key);
    node.stands_still().await;
    node.submit("a", Command::Resume { key, reason: None })
        .await;
    assert!(node.turn(&mut stream, |_| Vec::new()).await.1 < due);
    assert!(node.turn(&mut stream, |_| completion()).await.1 > due);
}

#[tokio::test(start_paused = true)]
async fn after_an_advance_timers_use_the_hub_time_and_scheduled_signals_the_real_time() {
    let node = start(1).await;
    let advanced = node.skipping().advance(HUB, 720 * HOUR, Pace::Stepwise);
    assert_eq!(advanced.await, Ok(720 * HOUR));
    let mut stream = node.stream(1);
    node.create("a").await;
    let began = Instant::now();
    let decide = |now: Timestamp| vec![timer(now + 5 * SECOND), signal(Some(now + 9 * SECOND))];
    let (_, now) = node.turn(&mut stream, decide).await;
    assert!(now.since(node.clock.now()) > 719 * HOUR);
    let inspection = node.partition().diagnostics().inspect(&key("a")).await;
    let awaited = inspection.expect("it leads").expect("it exists").awaited;
    let is_soon = |at: Timestamp| at <= node.clock.now() + 5 * SECOND;
    assert!(matches!(awaited[..], [crate::Awaited::Timer { fire_at, .. }] if is_soon(fire_at)));

    node.turn(&mut stream, |_| completion()).await;
    assert_eq!(began.elapsed().as_secs(), 5);
    let batch = stream.next().await.expect("nothing drains");
    assert_eq!(
        (batch.kind(), began.elapsed().as_secs()),
        (WorkKind::Entity, 9)
    );
    assert_eq!(node.skipping().offset(HUB), 720 * HOUR);
}

#[tokio::test(start_paused = true)]
async fn an_advance_waits_for_work_unless_it_is_immediate() {
    let node = start(1).await;
    let mut turns = node.stream_with([1, 0, 0]);
    node.create("a").await;
    let decide = |now: Timestamp| vec![timer(now + 2 * HOUR), timer(now + HOUR), activity()];
    node.turn(&mut turns, decide).await;
    let stepwise = node.skipping().advance(HUB, 3 * HOUR, Pace::Stepwise);
    assert!(timeout(10 * SECOND, stepwise).await.is_err());
    assert_eq!(node.skipping().offset(HUB), Duration::ZERO);

    drop(turns);
    let immediate = node.skipping().advance(HUB, 3 * HOUR, Pace::Immediate);
    assert_eq!(immediate.await, Ok(3 * HOUR));
    let mut turns = node.stream_with([1, 0, 0]);
    let Some(Claimed::Turn { turn, .. }) = turns.next().await else {
        panic!("no turn");
    };
    let fired = Vec::from_iter(turn.new.iter().map(read));
    assert_eq!(fired, [Stored::TimerFired(1), Stored::TimerFired(0)]);
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_its_own_clock_prevents_skipping_while_it_is_connected() {
    let node = start(1).await;
    let mut stream = node.stream(1);
    let due = node.sleeper(&mut stream, "a", HOUR).await;
    let framework = node.partitions.worker_streams().open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [0; 3],
        filters: None,
        capabilities: Capabilities {
            computes_turns: true,
            ..Capabilities::default()
        },
    });
    let _wait = node.skipping().begin_wait(&key("a"));
    node.stands_still().await;
    let advanced = node.skipping().advance(HUB, HOUR, Pace::Immediate).await;
    assert_eq!(advanced, Err(AdvanceError::WorkerClock));
    drop(framework);
    assert!(node.turn(&mut stream, |_| completion()).await.1 > due);
    assert!(node.skipping().offset(HUB) > HOUR / 2);
}
