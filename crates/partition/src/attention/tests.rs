//! Counts that take several pages are current, and callers share them.

use std::ops::Range;

use futures::future::join_all;

use super::*;
use crate::Config;
use crate::testing::Node;

/// Starts instances that no worker accepts, and waits until they need attention.
async fn start_unaccepted(node: &Node, numbers: Range<u64>) {
    for number in numbers {
        node.create(&format!("order-{number}")).await;
    }
    // tidy: the clock is paused
    tokio::time::sleep(Patience::default().waiting + Duration::from_secs(1)).await;
}

/// Returns the number of instances that need attention, and whether it is partial.
async fn count(node: &Node) -> (u64, bool) {
    let summary = node.partition().attention(None).await.expect("it leads");
    let total = summary.reasons.values().map(|names| names.total).sum();
    (total, summary.is_partial)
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
async fn callers_that_wait_together_get_the_result_of_one_survey() {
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
    let surveys = Surveys {
        last: Some(Surveyed {
            summary: Arc::default(),
            at: Instant::now(),
            reused_for: REUSE_MAX,
        }),
        ..Surveys::default()
    };
    tokio::time::advance(Duration::from_secs(44)).await;
    assert!(surveys.recent().is_some());
    tokio::time::advance(Duration::from_secs(1)).await;
    assert!(surveys.recent().is_none());
}
