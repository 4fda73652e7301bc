//! Results of workers that have reached this node and are not committed yet.
//!
//! When all nodes stop, the last results find no majority. Their workers drop them, and any node may have stored their leases. So a node
//! stores these results with its leases, and sends them to the leaders after its next start.

use std::collections::BTreeMap;

use futures::future::join_all;
use longhaul_types::HashRange;
use parking_lot::Mutex;

use crate::completions::ForwardedCompletion;
use crate::partition_client::{PartitionClient, Scope};
use crate::router::Router;

/// A result that is not known to be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingResult {
    /// The hash of its instance.
    pub(crate) range: HashRange,
    pub(crate) completion: ForwardedCompletion,
}

/// The pending results of one node, numbered in the order of their arrival.
#[derive(Debug, Default)]
pub(crate) struct PendingResults(Mutex<BTreeMap<u64, PendingResult>>);

impl PendingResults {
    pub(crate) fn all(&self) -> Vec<PendingResult> {
        self.0.lock().values().cloned().collect()
    }
}

/// Keeps a result pending. If it is dropped while the node stops, the result stays for the next start.
#[must_use]
pub struct PendingGuard<'a> {
    router: &'a Router,
    number: u64,
    is_settled: bool,
}

impl PendingGuard<'_> {
    /// Ends the guard without keeping the result: a leader has handled it, or another guard takes over.
    pub fn settle(mut self) {
        self.is_settled = true;
    }
}

impl std::fmt::Debug for PendingGuard<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "pending result {}", self.number)
    }
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        if self.is_settled || !self.router.worker_streams().is_draining() {
            self.router.0.pending_results.0.lock().remove(&self.number);
        }
    }
}

impl Router {
    pub(crate) fn keep_pending(&self, result: PendingResult) -> PendingGuard<'_> {
        let mut pending = self.0.pending_results.0.lock();
        let number = pending.last_key_value().map_or(0, |(last, _)| last + 1);
        pending.insert(number, result);
        PendingGuard {
            router: self,
            number,
            is_settled: false,
        }
    }

    /// Sends the results that were pending when this node stopped to their leaders. Waits until there are leaders.
    pub async fn send_again(self, results: Vec<PendingResult>) {
        let router = &self;
        let sent = results.into_iter().map(|result| async move {
            let client = PartitionClient::new(router.clone(), Scope::Range(result.range));
            let completion = ForwardedCompletion {
                is_repeated: true,
                ..result.completion.clone()
            };
            let pending = router.keep_pending(result);
            match client.complete(completion).await {
                Ok(_) => pending.settle(),
                Err(error) => {
                    tracing::warn!(%error, "could not commit a result that arrived while this node stopped; its work may be repeated");
                }
            }
        });
        join_all(sent).await;
    }
}
