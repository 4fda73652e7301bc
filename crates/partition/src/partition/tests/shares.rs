//! Tests of streams that leave work to others which do not take it.

use std::time::Duration;

use futures::StreamExt;
use longhaul_dispatch::{AbandonDelay, WorkKind, WorkerStream};
use tokio::time::{Instant, timeout};

use crate::Config;
use crate::testing::{HUB, Node};

/// Much longer than any pause, and shorter than anything else that wakes a stream.
const SOON: Duration = Duration::from_millis(100);

async fn next(stream: &mut WorkerStream) -> String {
    let began = Instant::now();
    let claimed = timeout(SOON, stream.next()).await;
    // When the time is up, the stream is polled once more. So an item that it returns then proves nothing.
    assert!(began.elapsed() < SOON, "it comes back by itself");
    let claimed = claimed.expect("within the time");
    claimed.expect("nothing drains").token().to_owned()
}

#[tokio::test(start_paused = true)]
async fn a_stream_takes_what_it_left_to_others_if_they_do_not() {
    let node = Node::start(Config::default()).await;
    for id in ["a", "b", "c", "d"] {
        node.create(id).await;
    }
    let mut stream = node.stream(4);
    let _never_looks = node.stream(4);
    for _ in 0..4 {
        next(&mut stream).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_claimed_nothing_comes_back_for_what_it_abandoned() {
    let node = Node::start(Config::default()).await;
    node.create("a").await;
    let mut stream = node.stream(1);
    let _never_looks = node.stream(1);
    let token = next(&mut stream).await;
    let opened = node
        .partitions
        .open_token(HUB, WorkKind::Orchestration, &token);
    let lease = opened.expect("ours");
    node.partition().abandon(lease, AbandonDelay::None);
    // This has woken the current task. The notice is used up here, as if other streams had been faster.
    tokio::task::yield_now().await;
    assert_ne!(next(&mut stream).await, token);
}
