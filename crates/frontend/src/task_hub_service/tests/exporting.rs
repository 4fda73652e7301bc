//! Exports that resume from their last key while instances finish and the clock changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use longhaul_partition::Clock;
use longhaul_proto::sidecar::ListInstanceIdsRequest;
use longhaul_types::Timestamp;

use super::{start, state, terminate};
use crate::Config;
use crate::testing::{Client, Node};

const NOON: i64 = 1_700_000_000;
const YEAR: i64 = 365 * 24 * 3_600;

/// A clock that shows the second to which it was last set.
struct SetClock(AtomicI64);

impl SetClock {
    fn set(&self, seconds: i64) {
        self.0.store(seconds, Ordering::Relaxed);
    }
}

impl Clock for SetClock {
    fn now(&self) -> Timestamp {
        let seconds = self.0.load(Ordering::Relaxed);
        Timestamp { seconds, nanos: 0 }
    }

    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }
}

struct Export {
    client: Client,
    key: Option<String>,
}

impl Export {
    fn new(client: Client) -> Self {
        Self { client, key: None }
    }

    async fn finish(&mut self, id: &str) {
        start(&mut self.client, id).await;
        terminate(&mut self.client, id).await;
    }

    /// Returns the IDs after the key, and keeps the new key.
    async fn resume(&mut self) -> Vec<String> {
        let mut ids = Vec::new();
        loop {
            let request = ListInstanceIdsRequest {
                page_size: 1,
                last_instance_key: self.key.clone(),
                ..Default::default()
            };
            let page = self.client.list_instance_ids(request).await;
            let page = page.expect("a response").into_inner();
            if page.instance_ids.is_empty() {
                return ids;
            }
            ids.extend(page.instance_ids);
            self.key = page.last_instance_key;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_that_finishes_at_the_time_of_the_key_is_listed_once() {
    // The clock stands still, and the calls pass through another node.
    let (node, neighbor) = Node::start_beside(Config::default()).await;
    let mut export = Export::new(neighbor.client());
    for id in ["e", "d", "c", "b", "a"] {
        export.finish(id).await;
        assert_eq!(export.resume().await, [id]);
    }
    let stored = node.state();
    assert!(export.resume().await.is_empty());
    assert_eq!(Export::new(node.client()).resume().await.len(), 5);
    assert_eq!(node.state(), stored, "reading again writes nothing");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_follows_a_clock_that_is_set_back() {
    let clock = Arc::new(SetClock(AtomicI64::new(NOON)));
    let node = Node::with_clock(clock.clone()).await;
    let mut export = Export::new(node.client());
    for (id, seconds) in [
        ("first", NOON),
        ("skewed", NOON - 1),
        ("ahead", NOON + YEAR),
    ] {
        clock.set(seconds);
        export.finish(id).await;
        assert_eq!(export.resume().await, [id]);
    }
    for seconds in NOON + 60..NOON + 68 {
        let id = format!("corrected-{seconds}");
        clock.set(seconds);
        export.finish(&id).await;
        assert_eq!(export.resume().await, [id.as_str()]);
        let ended = state(&mut export.client, &id).await.expect("there");
        assert_eq!(ended.completed_timestamp.expect("ended").seconds, seconds);
    }
    node.stop().await;
}
