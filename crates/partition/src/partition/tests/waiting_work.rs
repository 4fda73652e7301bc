//! Timers and ready work leave memory once they are written, and nothing else changes.

use std::collections::BTreeMap;

use longhaul_dispatch::report;
use longhaul_dispatch::{HostedPartition, ItemLocation, Thresholds};
use longhaul_engine::Status;
use longhaul_engine::attention::{Reason, Selector, Term};
use longhaul_engine::search::{Direction, InstanceSearch};
use longhaul_limiter::{Change, Definition, Limits, Need, PRIORITY_TAG, Pause};
use tokio::time::Instant;

use super::*;
use crate::testing::{LocalLimiter, creation};

const WINDOW: usize = 4;
const SECOND: Duration = Duration::from_secs(1);

fn config() -> Config {
    Config {
        window_items_max: WINDOW,
        index_slice_rows: 8,
        ..Config::default()
    }
}

pub(super) async fn pass(time: Duration) {
    // tidy: the clock is paused
    tokio::time::sleep(time).await;
}

/// Waits until all changes are written.
async fn checkpoint() {
    pass(3 * SECOND).await;
}

fn id(number: usize) -> String {
    // The keys sort unlike the numbers.
    format!("{}:{number}", ["b", "a"][number % 2])
}

async fn create_many(node: &Node, count: usize) {
    for number in 0..count {
        node.create(&id(number)).await;
    }
    checkpoint().await;
}

/// Returns the numbers of the work items and of the alarms in memory.
pub(super) fn in_memory(node: &Node) -> (usize, usize) {
    let counts = node.partition().shared.with_leader(|leader, _, _| {
        let delayed = report::backlog(&leader.dispatcher, None)
            .into_iter()
            .map(|it| it.delayed as usize);
        let alarms = leader.timers.len() - delayed.sum::<usize>();
        Ok((report::queued_in(&leader.dispatcher, HUB), alarms))
    });
    counts.expect("it leads")
}

pub(super) fn elect_again(node: &Node) {
    let (shared, mut notifications) = (node.partition().shared, Default::default());
    let restarted = shared.restart_leadership(
        &mut shared.lock(),
        Shared::earlier_leases,
        &mut notifications,
    );
    restarted.expect("readable");
    shared.wake(notifications);
}

/// Completes the next turn, and returns its instance and the number of its new events.
pub(super) async fn complete_next_turn(
    node: &Node,
    stream: &mut WorkerStream,
    actions: Vec<Action>,
) -> (String, u32) {
    let lease = node
        .partition()
        .turn_lease(claim(node, stream).await)
        .expect("leased");
    let turn = (lease.context.key.id.to_string(), lease.context.dispatched);
    let ids = lease.context.turn as i32 * 1_000..;
    let response = TurnResponse {
        actions: ids
            .zip(actions)
            .map(|(id, action)| Decided { id, action })
            .collect(),
        ..TurnResponse::default()
    };
    node.partition()
        .complete_turn(lease, response)
        .await
        .expect("committed");
    turn
}

async fn complete_next(node: &Node, stream: &mut WorkerStream) -> String {
    let complete = Action::Complete {
        status: Status::Completed,
        result: None,
        failure: None,
    };
    complete_next_turn(node, stream, vec![complete]).await.0
}

pub(super) async fn define(node: &Node, definition: Definition) {
    let (task_queues, queues) = (
        node.partitions.task_queues(),
        [("default".into(), Some(definition))],
    );
    let change = Change {
        queues: queues.into(),
        pause: None,
    };
    let new = Arc::new(task_queues.of(HUB).changed(change));
    task_queues.define([(HUB, new.clone())].into());
    node.partition()
        .confirm_queues(HUB, new.revision())
        .await
        .expect("it leads");
}

pub(super) async fn attention(node: &Node, reason: Reason) -> (u64, bool, usize) {
    let wanted = InstanceSearch {
        attention: Selector {
            terms: vec![Term {
                any_of: vec![(reason, None)],
                is_negated: false,
            }],
            ..Selector::default()
        },
        ..InstanceSearch::all_of(HUB)
    };
    let partition = node.partition();
    let page = partition
        .diagnostics()
        .search(wanted, Direction::Backwards, None, 5_000)
        .await;
    let summary = partition
        .diagnostics()
        .attention(None)
        .await
        .expect("it leads");
    let total = summary.reasons.get(&(HUB, reason)).map_or(0, |it| it.total);
    (total, summary.is_partial, page.expect("listed").found.len())
}

#[tokio::test(start_paused = true)]
async fn a_backlog_leaves_memory_and_is_served_oldest_first_by_each_leader() {
    let node = Node::start(config()).await;
    create_many(&node, 60).await;
    let mut stream = node.stream(1);
    for number in 0..60 {
        if number % 20 == 0 {
            checkpoint().await;
            elect_again(&node);
            let backlog = node
                .partition()
                .diagnostics()
                .backlog(None)
                .expect("it leads");
            assert_eq!(
                (in_memory(&node).0, backlog[0].queued),
                (WINDOW, 60 - number as u64)
            );
        }
        assert_eq!(complete_next(&node, &mut stream).await, id(number));
    }
    checkpoint().await;
    assert_eq!(node.partitions.memory().waiting.used(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_instance_on_disk_is_counted_and_explained_like_one_in_memory() {
    let node = Node::start(config()).await;
    create_many(&node, 200).await;
    let (partition, last) = (node.partition(), key(&id(199)));
    let inspection = partition
        .diagnostics()
        .inspect(&last)
        .await
        .expect("it leads")
        .expect("it exists");
    let work = inspection.work.expect("it has a turn");
    assert_eq!(
        (work.location, work.since),
        (ItemLocation::Queued, inspection.record.changed_at)
    );
    let load = partition
        .shared
        .with_leader(|it, _, _| Ok(report::load(&it.dispatcher, HUB, inspection.at)));
    assert_eq!(load.expect("it leads").pending, [200, 0, 0]);

    pass(Thresholds::default().waiting).await;
    assert_eq!(attention(&node, Reason::NoWorker).await, (200, false, 200));
    let flags = partition.diagnostics().flags(&[last]).expect("it leads");
    assert_eq!(
        flags[0].as_ref().map(|it| it.reason),
        Some(Reason::NoWorker)
    );
}

#[tokio::test(start_paused = true)]
async fn urgent_work_on_disk_goes_before_other_work_in_memory() {
    let node = Node::start(config()).await;
    create_many(&node, 10).await;
    for number in 10..40 {
        let mut command = creation(&id(number));
        if let Command::CreateInstance(create) = &mut command {
            create.creation.tags = Some(Arc::new([(PRIORITY_TAG.into(), "1".into())].into()));
        }
        node.partition().propose(command).await.expect("committed");
    }
    checkpoint().await;
    let mut stream = node.stream(100);
    for number in (10..40).chain(0..10) {
        assert_eq!(complete_next(&node, &mut stream).await, id(number));
    }
}

#[tokio::test(start_paused = true)]
async fn written_timers_leave_memory_and_fire_in_time_under_the_next_leader() {
    let node = Node::start(config()).await;
    let (mut stream, began, first) = (
        node.stream(1),
        Instant::now(),
        node.clock.now() + 60 * SECOND,
    );
    node.create("a").await;
    let timers = (0..300).rev().map(|nth| Action::CreateTimer {
        fire_at: first + nth * SECOND,
    });
    complete_next_turn(&node, &mut stream, timers.collect()).await;
    checkpoint().await;
    assert_eq!(
        (
            in_memory(&node).1,
            node.partition().diagnostics().stats().timers
        ),
        (0, 300)
    );
    for nth in 0..300 {
        if nth % 100 == 50 {
            elect_again(&node);
        }
        assert_eq!(
            complete_next_turn(&node, &mut stream, Vec::new()).await.1,
            1
        );
        let late = began.elapsed() - (60 + nth) * SECOND;
        assert!(
            late < SECOND / 10 && in_memory(&node).1 == 0,
            "{nth}: {late:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn written_timers_fire_in_time_however_far_apart_they_are() {
    const DUE: [u32; 6] = [10, 69, 129, 190, 400, 1_000];
    let node = Node::start(config()).await;
    let (mut stream, began, now) = (node.stream(1), Instant::now(), node.clock.now());
    node.create("a").await;
    let timers = DUE.map(|due| Action::CreateTimer {
        fire_at: now + due * SECOND,
    });
    complete_next_turn(&node, &mut stream, timers.into()).await;
    for due in DUE {
        let turn = complete_next_turn(&node, &mut stream, Vec::new());
        let turn = tokio::time::timeout_at(began + due * SECOND + SECOND / 10, turn);
        assert_eq!(turn.await.expect("fires in time").1, 1);
        assert!(began.elapsed() >= due * SECOND);
    }
}

#[tokio::test(start_paused = true)]
async fn a_timer_in_memory_does_not_pass_one_on_disk() {
    let node = Node::start(config()).await;
    // Between two checkpoints.
    let (mut stream, fire_at) = (node.stream(1), node.clock.now() + 60 * SECOND + SECOND / 2);
    for name in ["a", "b"] {
        node.create(name).await;
        complete_next_turn(&node, &mut stream, vec![Action::CreateTimer { fire_at }]).await;
        pass(fire_at.since(node.clock.now()).saturating_sub(SECOND / 10)).await;
    }
    assert_eq!(in_memory(&node).1, 1);
    for name in ["a", "b"] {
        assert_eq!(complete_next(&node, &mut stream).await, name);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_has_unwritten_work_before_the_next_checkpoint() {
    let node = Node::start(config()).await;
    node.create("a").await;
    checkpoint().await;
    let fire_at = node.clock.now() + 60 * SECOND;
    let timer = vec![Action::CreateTimer { fire_at }];
    complete_next_turn(&node, &mut node.stream(1), timer).await;
    node.create("b").await;
    elect_again(&node);
    assert_eq!(in_memory(&node), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn events_for_instances_on_disk_do_not_bring_them_back_into_memory() {
    let node = Node::start(config()).await;
    create_many(&node, 50).await;
    for number in 0..50 {
        let raise = Command::RaiseEvent {
            key: key(&id(number)),
            event: event::event_raised(node.clock.now(), "Go", None),
        };
        node.partition().propose(raise).await.expect("committed");
    }
    checkpoint().await;
    assert_eq!(in_memory(&node).0, WINDOW);
}

#[tokio::test(start_paused = true)]
async fn scheduled_starts_that_no_worker_takes_do_not_stay_in_memory() {
    let node = Node::start(config()).await;
    let start = node.clock.now() + 60 * SECOND;
    for number in 0..50 {
        let command = creation_for(
            &id(number),
            Some(start + Duration::from_millis(number as u64)),
        );
        node.partition().propose(command).await.expect("committed");
    }
    checkpoint().await;
    assert_eq!(
        (
            in_memory(&node),
            node.partition().diagnostics().stats().queued
        ),
        ((0, 0), 0)
    );
    pass(start.since(node.clock.now()) + SECOND / 10).await;
    assert_eq!(node.partition().diagnostics().stats().queued, 50);
    checkpoint().await;
    assert_eq!(
        (
            in_memory(&node),
            node.partition().diagnostics().stats().queued
        ),
        ((WINDOW, 0), 50)
    );
    let mut stream = node.stream(1);
    for number in 0..50 {
        assert_eq!(complete_next(&node, &mut stream).await, id(number));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_start_goes_after_the_backlog_of_its_task_queue() {
    let node = Node::start(Config {
        window_items_max: 64,
        ..config()
    })
    .await;
    let limiter = Arc::new(LocalLimiter(node.partitions.downgrade()));
    node.partitions.task_queues().set_transport(limiter);
    let definition = Definition {
        tenant: "tag:customer".parse().ok(),
        ..Definition::default()
    };
    define(&node, definition).await;
    create_many(&node, 200).await;
    node.create(&id(200)).await;
    let mut stream = node.stream(1);
    for number in 0..=200 {
        assert_eq!(complete_next(&node, &mut stream).await, id(number));
    }
}

#[tokio::test(start_paused = true)]
async fn other_tasks_run_while_a_new_leader_fills_the_window_of_a_task_queue() {
    const ITEMS: usize = 10_000;
    let node = Node::start(Config::default()).await;
    let limiter = Arc::new(LocalLimiter(node.partitions.downgrade()));
    node.partitions.task_queues().set_transport(limiter);
    let definition = Definition {
        tenant: "instance".parse().ok(),
        limits: Limits {
            concurrency: Some(20),
            ..Limits::default()
        },
        ..Definition::default()
    };
    node.create("fan-out").await;
    let activity = schedules_an_activity().actions.remove(0).action;
    complete_next_turn(&node, &mut node.stream(1), vec![activity; ITEMS]).await;
    define(&node, definition).await;
    checkpoint().await;
    elect_again(&node);
    let (began, mut read) = (Instant::now(), 0);
    while read < ITEMS {
        assert!(began.elapsed() < 60 * SECOND, "only {read} were read");
        tokio::time::advance(Duration::from_millis(5)).await;
        let shared = node.partition().shared;
        // Not `with_leader`, which reads a page itself.
        let leader = &shared.lock().leader;
        let now = report::queued_in(&leader.as_ref().expect("it leads").dispatcher, HUB);
        assert!(now < read + ITEMS / 2, "from {read} to {now} at once");
        read = now;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_begins_no_instance_before_it_has_counted_all_slots() {
    // More than it counts at a time.
    const SLOTS: usize = 1_200;
    let node = Node::start(Config::default()).await;
    let limiter = Arc::new(LocalLimiter(node.partitions.downgrade()));
    node.partitions.task_queues().set_transport(limiter);
    let definition = Definition {
        limits: Limits {
            instances: Some(SLOTS as u32),
            ..Limits::default()
        },
        ..Definition::default()
    };
    define(&node, definition).await;
    create_many(&node, SLOTS + 10).await;
    let mut stream = node.stream(1);
    for _ in 0..SLOTS {
        complete_next_turn(&node, &mut stream, Vec::new()).await;
    }
    checkpoint().await;
    elect_again(&node);
    let further = tokio::time::timeout(60 * SECOND, claim(&node, &mut stream)).await;
    further.expect_err("all slots are taken");
}

#[tokio::test(start_paused = true)]
async fn a_backlog_gets_the_tenants_and_the_slots_of_a_new_task_queue() {
    let node = Node::start(Config {
        window_items_max: 16,
        ..config()
    })
    .await;
    create_many(&node, 100).await;
    let mut stream = node.stream(1);
    for _ in 0..3 {
        complete_next_turn(&node, &mut stream, Vec::new()).await;
    }
    let definition = Definition {
        tenant: "id-prefix::".parse().ok(),
        limits: Limits {
            instances: Some(3),
            ..Limits::default()
        },
        pause: Some(Pause::default()),
        ..Definition::default()
    };
    define(&node, definition).await;
    node.create("c:0").await;
    for _ in 0..2 {
        checkpoint().await;
        let tenants = node
            .partition()
            .diagnostics()
            .tenants(HUB, "default", None)
            .await
            .expect("it leads");
        let tenants = tenants
            .iter()
            .map(|(name, it)| (&**name, (it.waiting, it.instances)));
        assert_eq!(
            BTreeMap::from_iter(tenants),
            [("a", (49, 1)), ("b", (48, 2)), ("c", (1, 0))].into()
        );
        let stats = node
            .partition()
            .diagnostics()
            .task_queue_stats(None)
            .expect("it leads");
        assert_eq!(stats.queues[&(HUB, "default".into())].waiting, 98);
        let inspection = node
            .partition()
            .diagnostics()
            .inspect(&key(&id(99)))
            .await
            .expect("it leads");
        let hold = inspection
            .and_then(|it| it.work?.hold)
            .expect("it waits at the gate");
        assert_eq!((&*hold.account.tenant, hold.need), ("a", Need::Start));
        assert!(in_memory(&node).0 <= 16);
        elect_again(&node);
    }
}

#[tokio::test(start_paused = true)]
async fn suspended_instances_without_room_in_memory_are_listed_and_their_count_says_that_it_is_partial()
 {
    let node = Node::start(Config {
        node_waiting_bytes_max: 40_000,
        ..config()
    })
    .await;
    for number in 0..100 {
        node.create(&id(number)).await;
        let suspend = Command::Suspend {
            key: key(&id(number)),
            reason: None,
        };
        node.partition().propose(suspend).await.expect("committed");
        checkpoint().await;
    }
    for _ in 0..2 {
        let (counted, is_partial, listed) = attention(&node, Reason::Suspended).await;
        assert!((1..50).contains(&counted), "{counted}");
        assert_eq!((is_partial, listed), (true, 100));
        elect_again(&node);
    }
    let keys = (0..90).map(|number| key(&id(number))).collect();
    node.partition()
        .propose(Command::Remove { keys })
        .await
        .expect("committed");
    pass(10 * SECOND).await;
    assert_eq!(attention(&node, Reason::Suspended).await, (10, false, 10));
}

#[tokio::test(start_paused = true)]
async fn items_that_workers_give_back_neither_fill_the_memory_nor_hide_the_others() {
    let node = Node::start(config()).await;
    create_many(&node, 300).await;
    let (partition, mut stream) = (node.partition(), node.stream(1));
    for _ in 0..300 {
        partition.abandon(claim(&node, &mut stream).await, AbandonDelay::Backoff);
    }
    let backlog = partition.diagnostics().backlog(None).expect("it leads");
    assert_eq!((backlog[0].delayed, backlog[0].queued), (64, 236));
    let mut completed = std::collections::BTreeSet::new();
    for _ in 0..300 {
        assert!(completed.insert(complete_next(&node, &mut stream).await));
    }
}

#[tokio::test(start_paused = true)]
async fn given_back_items_return_although_all_rows_fit_and_no_checkpoint_follows() {
    let node = Node::start(Config {
        window_items_max: 128,
        ..config()
    })
    .await;
    create_many(&node, 100).await;
    let (partition, mut stream) = (node.partition(), node.stream(1));
    for _ in 0..100 {
        partition.abandon(claim(&node, &mut stream).await, AbandonDelay::Backoff);
    }
    assert_eq!(
        partition.diagnostics().backlog(None).expect("it leads")[0].delayed,
        64
    );
    drop(stream);
    // Completions would cause a checkpoint.
    let mut other = node.stream(100);
    for _ in 0..100 {
        let claimed = tokio::time::timeout(10 * SECOND, claim(&node, &mut other)).await;
        assert!(claimed.is_ok(), "an item stays on disk");
    }
}

/// Returns a task queue in which each tenant runs one instance at a time.
fn one_instance_per_tenant() -> Definition {
    Definition {
        tenant: "id-prefix::".parse().ok(),
        tenant_limits: Limits {
            instances: Some(1),
            ..Limits::default()
        },
        ..Definition::default()
    }
}

/// Starts a node with that task queue and a limiter.
async fn node_with_tenants(config: Config) -> Node {
    let node = Node::start(config).await;
    let limiter = Arc::new(LocalLimiter(node.partitions.downgrade()));
    node.partitions.task_queues().set_transport(limiter);
    define(&node, one_instance_per_tenant()).await;
    node
}

#[tokio::test(start_paused = true)]
async fn a_tenant_whose_slot_is_freed_does_not_wait_for_a_lap_over_the_full_ones() {
    let node = node_with_tenants(Config {
        window_items_max: 16,
        ..config()
    })
    .await;
    let mut stream = node.stream(1);
    for tenant in 0..100 {
        node.create(&format!("{tenant}:1")).await;
        complete_next_turn(&node, &mut stream, Vec::new()).await;
        node.create(&format!("{tenant}:2")).await;
    }
    let idle = tokio::time::timeout(10 * SECOND, claim(&node, &mut stream)).await;
    assert!(idle.is_err(), "all tenants are full");
    for tenant in [90, 50, 70, 30] {
        let (key, began) = (key(&format!("{tenant}:1")), Instant::now());
        let terminate = Command::ForceTerminate { key, reason: None };
        node.partition()
            .propose(terminate)
            .await
            .expect("committed");
        let (next, _) = complete_next_turn(&node, &mut stream, Vec::new()).await;
        assert_eq!(next, format!("{tenant}:2"));
        assert!(began.elapsed() < SECOND, "{:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn given_back_items_of_a_full_tenant_do_not_hide_those_of_another_one() {
    let node = node_with_tenants(config()).await;
    for number in 0..200 {
        node.create(&format!("a:{number}")).await;
    }
    node.create("z:0").await;
    checkpoint().await;
    let (partition, mut old) = (node.partition(), node.stream(1));
    // The old worker rejects each item several times, so that the leader's room for such items is full.
    for _ in 0..1_000 {
        partition.abandon(claim(&node, &mut old).await, AbandonDelay::Backoff);
    }
    drop(old);
    let mut new = node.stream(1);
    let mut tenants = Vec::new();
    for _ in 0..2 {
        let next =
            tokio::time::timeout(90 * SECOND, complete_next_turn(&node, &mut new, Vec::new()));
        let (id, _) = next.await.expect("both tenants have room");
        tenants.push(id[..1].to_owned());
    }
    tenants.sort_unstable();
    assert_eq!(tenants, ["a", "z"]);
}

#[tokio::test(start_paused = true)]
async fn starts_are_rejected_when_the_slots_of_sleeping_instances_fill_the_memory() {
    const BYTES: usize = 100_000;
    let node = node_with_tenants(Config {
        node_waiting_bytes_max: BYTES,
        ..config()
    })
    .await;
    let mut stream = node.stream(1);
    for tenant in 0..BYTES / 40 {
        match node
            .partition()
            .propose(creation(&format!("{tenant}:1")))
            .await
        {
            Ok(_) => drop(complete_next_turn(&node, &mut stream, Vec::new()).await),
            Err(ProposeError::MemoryFull(crate::FullBudget::Slots(BYTES))) => {
                assert!(tenant >= BYTES / 200, "after only {tenant} instances");
                return;
            }
            Err(other) => panic!("{other}"),
        }
    }
    panic!("no start was rejected");
}

/// A backlog, and memory for the leases of a third of it.
const BACKLOG: usize = 2_000;
const BUDGET: usize = 1_200_000;

async fn node_with_backlog() -> Node {
    let node = Node::start(Config {
        node_waiting_bytes_max: BUDGET,
        ..config()
    })
    .await;
    for number in 1..=BACKLOG {
        node.create(&id(number)).await;
        if number % 100 == 0 {
            checkpoint().await;
        }
    }
    node
}

async fn take_all(node: &Node, stream: &mut WorkerStream) -> Vec<LeaseId> {
    let mut leases = Vec::new();
    while let Ok(lease) = tokio::time::timeout(2 * SECOND, claim(node, stream)).await {
        leases.push(lease);
    }
    leases
}

#[tokio::test(start_paused = true)]
async fn the_leases_of_a_lost_worker_do_not_hold_back_the_next_one() {
    let node = node_with_backlog().await;
    take_all(&node, &mut node.stream(10_000)).await;
    assert_eq!(take_all(&node, &mut node.stream(200)).await.len(), 200);
}

#[tokio::test(start_paused = true)]
async fn a_worker_with_many_slots_gets_only_the_items_that_fit_into_memory() {
    let node = node_with_backlog().await;
    let mut greedy = node.stream(10_000);
    let mut leases = take_all(&node, &mut greedy).await;
    assert!((600..900).contains(&leases.len()), "{}", leases.len());
    assert!(node.partitions.memory().waiting.used() < BUDGET);
    pass(10 * SECOND).await;
    let overdue = HostedPartition::overdue_classes(&node.partition());
    assert_eq!(overdue, [], "the rest is not reported as missed");

    let mut small = node.stream(10);
    let of_small = take_all(&node, &mut small).await;
    assert_eq!(of_small.len(), 10, "other workers still get work");
    leases.extend(of_small);

    let (partition, mut completed) = (node.partition(), 0);
    while !leases.is_empty() {
        for id in leases {
            let lease = partition.turn_lease(id).expect("leased");
            let turn = partition.complete_turn(lease, TurnResponse::default());
            completed += usize::from(turn.await.expect("committed"));
        }
        leases = take_all(&node, &mut greedy).await;
    }
    assert_eq!(completed, BACKLOG);
}
