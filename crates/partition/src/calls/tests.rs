//! Tests which repetitions of a call take effect.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::command::PurgeTarget;

use super::*;
use crate::Config;
use crate::testing::{Node, creation, key};

/// Creates a client's call to raise an event.
fn raise(content: u64, number: u64, attempts: u8) -> Command {
    named(
        Call {
            content,
            number,
            attempts,
        },
        Command::RaiseEvent {
            key: key("a"),
            event: Bytes::from_static(b"event"),
        },
    )
}

fn named(call: Call, command: Command) -> Command {
    Command::Once {
        request: call.into(),
        command: Box::new(command),
    }
}

struct Raised(Node);

impl Raised {
    async fn start() -> Self {
        let node = Node::start(Config::default()).await;
        node.create("a").await;
        Self(node)
    }

    /// Proposes a command; returns how many events have arrived so far.
    async fn after(&self, command: Command) -> usize {
        let partition = self.0.partition();
        let reply = partition.propose(command).await;
        assert_eq!(reply.expect("committed"), Reply::Done);
        let mut core = partition.shared.lock();
        let instance = core.tables.instance(&key("a")).expect("readable");
        // The first message is the start.
        instance.expect("there").inbox.len() - 1
    }
}

#[tokio::test(start_paused = true)]
async fn a_repetition_is_taken_for_the_earlier_call_however_often_it_comes() {
    let node = Raised::start().await;
    assert_eq!(node.after(raise(1, 10, 0)).await, 1);
    assert_eq!(node.after(raise(1, 11, 1)).await, 1);
    assert_eq!(node.after(raise(1, 12, 2)).await, 1);
    // Forwarded again by another node.
    assert_eq!(node.after(raise(1, 12, 2)).await, 1);
    // Its first attempt never arrived.
    assert_eq!(node.after(raise(2, 13, 1)).await, 2);
    assert_eq!(node.after(raise(2, 14, 2)).await, 2);
}

#[tokio::test(start_paused = true)]
async fn an_earlier_call_is_recognised_in_one_repetition_only() {
    let node = Raised::start().await;
    assert_eq!(node.after(raise(1, 10, 0)).await, 1);
    assert_eq!(node.after(raise(1, 11, 1)).await, 1);
    assert_eq!(node.after(raise(1, 12, 1)).await, 2, "of another call");
}

#[tokio::test(start_paused = true)]
async fn equal_calls_at_the_same_time_are_recognised_each() {
    let node = Raised::start().await;
    let both = futures::join!(node.after(raise(1, 10, 0)), node.after(raise(1, 11, 0)));
    assert_eq!(both.0.max(both.1), 2);
    let both = futures::join!(node.after(raise(1, 12, 1)), node.after(raise(1, 13, 1)));
    assert_eq!(both, (2, 2));
}

#[tokio::test(start_paused = true)]
async fn calls_that_a_program_repeats_itself_all_take_effect() {
    let node = Raised::start().await;
    for number in 1..=3 {
        let arrived = node.after(raise(1, number, 0)).await;
        assert_eq!(arrived as u64, number);
    }
    // The first attempt may have been lost on its way, so this one takes effect.
    assert_eq!(node.after(raise(1, 4, 1)).await, 4);
}

#[tokio::test(start_paused = true)]
async fn after_a_while_nothing_is_taken_for_a_repetition() {
    let node = Raised::start().await;
    assert_eq!(node.after(raise(1, 10, 0)).await, 1);
    // tidy: the clock is paused
    tokio::time::sleep(REPEATED_FOR + Duration::from_secs(1)).await;
    assert_eq!(node.after(raise(1, 11, 1)).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_purge_returns_the_count_of_the_first_one() {
    let node = Node::start(Config::default()).await;
    let purge = |number, attempts| {
        let call = Call {
            content: 5,
            number,
            attempts,
        };
        let targets = vec![PurgeTarget {
            key: key("a"),
            completed_at: None,
        }];
        named(call, Command::Purge { targets })
    };
    let propose = async |command| node.partition().propose(command).await.expect("committed");
    let end = || Command::ForceTerminate {
        key: key("a"),
        reason: None,
    };
    let one = Reply::Purged { count: 1, live: 0 };
    for first in [1, 3] {
        assert_eq!(propose(creation("a")).await, Reply::Done);
        assert_eq!(propose(end()).await, Reply::Done);
        assert_eq!(propose(purge(first, 0)).await, one);
    }
    assert_eq!(
        propose(purge(6, 0)).await,
        Reply::Purged { count: 0, live: 0 }
    );

    let node = Node::start(Config::default()).await;
    let propose = async |command| node.partition().propose(command).await.expect("committed");
    propose(creation("a")).await;
    propose(end()).await;
    assert_eq!(propose(purge(1, 0)).await, one);
    assert_eq!(propose(purge(2, 1)).await, one, "repeated");
}
