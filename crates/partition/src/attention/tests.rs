//! Counts and lists are current and complete, and callers share counts.

use std::ops::Range;

use futures::StreamExt;
use futures::future::join_all;
use longhaul_dispatch::{Capabilities, Filters, NameFilter, StreamSpec, Thresholds};
use longhaul_engine::attention::Reason;
use longhaul_engine::attention::Selector;
use longhaul_engine::attention::Term;
use longhaul_engine::search::{Direction, InstanceSearch};
use longhaul_engine::turn::{Action, Decided, OperationRequest, TurnResponse};
use longhaul_limiter::{Change, Definition, Pause};

use super::scanner::REUSE_MAX;
use super::*;
use crate::Config;
use crate::diagnostics::attention_job::EXAMINE_INTERVAL;
use crate::errors::ReadError;
use crate::testing::{HUB, Node, key};

/// Starts instances that no worker accepts, and waits until they need attention.
async fn start_unaccepted(node: &Node, numbers: Range<u64>) {
    for number in numbers {
        node.create(&format!("order-{number}")).await;
    }
    // tidy: the clock is paused
    tokio::time::sleep(Thresholds::default().waiting + Duration::from_secs(1)).await;
}

/// Returns the number of instances that need attention, and whether it is partial.
async fn count(node: &Node) -> (u64, bool) {
    let summary = node
        .partition()
        .diagnostics()
        .attention(None)
        .await
        .expect("it leads");
    let total = summary.reasons.values().map(|names| names.total).sum();
    (total, summary.is_partial)
}

/// Returns how many instances without a worker one page of a search has.
async fn list(node: &Node, selector: Selector) -> Result<usize, ReadError> {
    let terms = vec![Term {
        any_of: vec![(Reason::NoWorker, None)],
        is_negated: false,
    }];
    let wanted = InstanceSearch {
        attention: Selector { terms, ..selector },
        ..InstanceSearch::all_of(HUB)
    };
    let partition = node.partition();
    let page = partition
        .diagnostics()
        .search(wanted, Direction::Backwards, None, 5_000)
        .await?;
    Ok(page.found.len())
}

/// Adds a task queue after some milliseconds, so that the leader sorts all items again.
async fn add_task_queue(node: &Node, after: u64) {
    // tidy: the clock is paused
    tokio::time::sleep(Duration::from_millis(after)).await;
    let name = format!("queue-{}", node.partitions.task_queues().of(HUB).revision());
    let queues = [(name.into(), Some(Definition::default()))].into();
    change_task_queues(
        node,
        Change {
            queues,
            pause: None,
        },
    )
    .await;
}

async fn change_task_queues(node: &Node, change: Change) {
    let task_queues = node.partitions.task_queues();
    let new = Arc::new(task_queues.of(HUB).changed(change));
    task_queues.define([(HUB, new.clone())].into());
    let partition = node.partition();
    partition
        .confirm_queues(HUB, new.revision())
        .await
        .expect("it leads");
}

#[tokio::test(start_paused = true)]
async fn no_instance_is_passed_over_while_task_queues_change() {
    let node = Node::start(Config {
        rebuild_page: 100,
        ..Config::default()
    })
    .await;
    start_unaccepted(&node, 0..1_800).await;
    add_task_queue(&node, 0).await;
    assert!(count(&node).await.1, "the count is partial");
    assert_eq!(
        list(&node, Selector::default()).await.expect("listed"),
        1_800
    );
    for after in 0..4 {
        let (listed, ()) = tokio::join!(
            list(&node, Selector::default()),
            add_task_queue(&node, after)
        );
        assert_eq!(listed.expect("listed"), 1_800, "after {after} ms");
        tokio::time::advance(2 * REUSE_MAX).await;
        list(&node, Selector::default()).await.expect("sorted");
        let ((total, is_partial), ()) = tokio::join!(count(&node), add_task_queue(&node, after));
        assert!(is_partial || total == 1_800, "{total} after {after} ms");
        list(&node, Selector::default()).await.expect("sorted");
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_for_the_flags_before_the_election_is_rejected_unless_it_is_a_recheck() {
    let node = Node::start(Config::default()).await;
    let earlier = |is_recheck| Selector {
        as_of: Some(Timestamp::EPOCH),
        is_recheck,
        terms: Vec::new(),
    };
    assert!(matches!(
        list(&node, earlier(false)).await,
        Err(ReadError::Outdated)
    ));
    assert!(matches!(list(&node, earlier(true)).await, Ok(0)));
}

/// Returns the selector of a job that has counted its instances a second ago.
async fn recheck(node: &Node) -> Selector {
    let as_of = Some(node.partition().shared.now().real());
    tokio::time::advance(Duration::from_secs(1)).await;
    Selector {
        as_of,
        is_recheck: true,
        terms: Vec::new(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_keeps_a_counted_instance_only_until_its_worker_is_back() {
    let node = Node::start(Config::default()).await;
    node.create("order").await;
    tokio::time::advance(Duration::from_secs(1)).await;
    let counted = recheck(&node).await;
    node.partition().shared.with_leader(|leader, _, _| {
        leader.attention_scans = AttentionScans::default();
        Ok(())
    });
    assert!(matches!(list(&node, counted.clone()).await, Ok(1)));
    let _worker = node.stream(1);
    assert!(matches!(list(&node, counted).await, Ok(0)));
}

#[tokio::test(start_paused = true)]
async fn a_pause_and_its_end_outdate_a_selection_and_a_new_task_queue_does_not() {
    let node = Node::start(Config::default()).await;
    start_unaccepted(&node, 0..1).await;
    for (pause, listed) in [(Some(Pause::default()), 1), (None, 0)] {
        tokio::time::advance(Duration::from_secs(1)).await;
        let counted = recheck(&node).await;
        add_task_queue(&node, 0).await;
        assert_eq!(list(&node, counted.clone()).await.expect("listed"), listed);
        let change = Change {
            queues: BTreeMap::new(),
            pause: Some(pause),
        };
        change_task_queues(&node, change).await;
        assert!(matches!(
            list(&node, counted).await,
            Err(ReadError::Outdated)
        ));
    }
}

#[tokio::test(start_paused = true)]
async fn a_count_begins_again_when_its_task_hub_is_paused() {
    let node = Node::start(Config::default()).await;
    start_unaccepted(&node, 0..3_000).await;
    let pause = async {
        // tidy: the clock is paused
        tokio::time::sleep(PAGE_PAUSE).await;
        let change = Change {
            queues: BTreeMap::new(),
            pause: Some(Some(Pause::default())),
        };
        change_task_queues(&node, change).await;
    };
    let ((total, _), ()) = tokio::join!(count(&node), pause);
    assert_eq!(total, 0);
}

#[tokio::test(start_paused = true)]
async fn a_count_of_many_pages_is_current_after_a_pause() {
    let node = Node::start(Config::default()).await;
    start_unaccepted(&node, 0..3_000).await;
    assert_eq!(count(&node).await, (3_000, false));
    start_unaccepted(&node, 3_000..3_007).await;
    assert_eq!(count(&node).await, (3_007, false));
}

#[tokio::test(start_paused = true)]
async fn callers_that_wait_together_get_the_result_of_one_scan() {
    let node = Node::start(Config::default()).await;
    start_unaccepted(&node, 0..3_000).await;
    let began = Instant::now();
    count(&node).await;
    let alone = began.elapsed();
    let counts = join_all((0..4).map(|_| count(&node))).await;
    assert_eq!(counts, [(3_000, false); 4]);
    assert!(began.elapsed() < 2 * alone, "in simulated time");
}

#[tokio::test(start_paused = true)]
async fn an_expired_result_stands_in_for_half_as_long_as_it_was_used() {
    let attention_scans = AttentionScans {
        last: Some(FinishedScan {
            summary: Arc::default(),
            at: Instant::now(),
            reused_for: REUSE_MAX,
        }),
        ..AttentionScans::default()
    };
    tokio::time::advance(Duration::from_secs(44)).await;
    assert!(attention_scans.recent().is_some());
    tokio::time::advance(Duration::from_secs(1)).await;
    assert!(attention_scans.recent().is_none());
}

/// Starts instances that call an entity, with a worker that has only their orchestration.
async fn start_callers(node: &Node, count: usize) {
    let filters = Filters {
        orchestrations: vec![NameFilter {
            name: "A".to_owned(),
            versions: Vec::new(),
        }],
        ..Filters::default()
    };
    let mut worker = node.partitions.worker_streams().open(StreamSpec {
        hub: HUB,
        worker_id: None,
        limits: [1; 3],
        filters: Some(filters),
        capabilities: Capabilities::default(),
    });
    for number in 0..count {
        node.create(&format!("post-{number}")).await;
        let turn = worker.next().await.expect("a turn");
        let lease = node.partitions.open_token(HUB, turn.kind(), turn.token());
        let lease = node.partition().turn_lease(lease.expect("ours"));
        let action = Action::EntityOperation(OperationRequest {
            call: true,
            target: "@Ledger@main".to_owned(),
            request_id: number.to_string(),
            operation: "add".to_owned(),
            input: None,
            scheduled: None,
        });
        let response = TurnResponse {
            actions: vec![Decided { id: 1, action }],
            ..TurnResponse::default()
        };
        let completed = node
            .partition()
            .complete_turn(lease.expect("leased"), response)
            .await;
        completed.expect("committed");
    }
}

#[tokio::test(start_paused = true)]
async fn the_callers_of_an_entity_need_attention_while_no_worker_has_it() {
    let node = Node::start(Config::default()).await;
    start_callers(&node, 600).await;
    // tidy: the clock is paused
    tokio::time::sleep(2 * EXAMINE_INTERVAL).await;
    assert_eq!(count(&node).await, (0, false), "they have not waited long");
    start_unaccepted(&node, 0..0).await;
    assert_eq!(count(&node).await, (600, false));
    assert!(matches!(list(&node, Selector::default()).await, Ok(600)));
    let flags = node
        .partition()
        .diagnostics()
        .flags(&[key("post-0")])
        .expect("it leads");
    let flag = flags[0].as_ref().expect("flagged");
    assert_eq!((flag.reason, &*flag.name), (Reason::NoWorker, "ledger"));

    let purge = longhaul_engine::Command::Remove {
        keys: vec![key("post-0")],
    };
    node.partition().propose(purge).await.expect("committed");
    assert!(matches!(list(&node, Selector::default()).await, Ok(599)));
    let _worker = node.stream(1);
    assert!(matches!(list(&node, Selector::default()).await, Ok(0)));
}
