//! Compares the voters' digests of the log, and writes the majority's digest into the log so that a diverged replica
//! finds out.

use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use longhaul_wal::GroupId;
use openraft::{async_runtime::WatchReceiver, impls::ProgressResponder};
use tokio::sync::watch;

use crate::{
    divergence::{Check, Finished},
    leadership::Leadership,
    network::{Network, Peer},
    types::{Content, LeaderTerm, NodeId, Raft},
};

/// How long a voter may take to apply the entries that the leader has applied.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// The task that has ranges of the log compared while this replica leads. Ends with the machine.
pub(crate) struct Comparison {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) network: Network,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) finished: watch::Receiver<Finished>,
}

impl Comparison {
    pub(crate) async fn run(mut self) {
        let mut compared = None;
        while self.finished.changed().await.is_ok() {
            let finished = self.finished.borrow_and_update().clone();
            for ours in finished.after(compared) {
                compared = Some(ours.through);
                self.compare(ours).await;
            }
        }
    }

    async fn compare(&self, ours: Check) {
        let Leadership {
            term, is_leader, ..
        } = *self.leadership.borrow();
        let members = self
            .raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .clone();
        let others = members.voter_ids().filter(|node| *node != self.node);
        let others = others.map(|node| self.network.connect(self.group, self.node, node));
        let others: Vec<_> = others.collect();
        if !is_leader || others.is_empty() {
            return;
        }
        if let Some(agreed) = majority(ours, others).await {
            let (responder, _outcome) = ProgressResponder::complete_only();
            let write = self.raft.write(Content::Check(agreed));
            let write = write.with_leader(LeaderTerm::new(term));
            // If this fails, the next leader compares the next range.
            drop(write.responder(responder).await);
        }
    }
}

/// Returns the digest that a majority of the voters has in common, as soon as it is certain, or `None` if there is
/// none.
async fn majority(ours: Check, others: Vec<Box<dyn Peer>>) -> Option<Check> {
    let enough = others.len().div_ceil(2) + 1;
    let asked = others.into_iter();
    let mut responses: FuturesUnordered<_> = asked
        .map(async |mut peer| peer.check(ours.through, TIMEOUT).await)
        .collect();
    let mut found = vec![ours];
    while let Some(outcome) = responses.next().await {
        found.extend(outcome.ok().filter(|theirs| theirs.scheme == ours.scheme));
        let says = |check: &&Check| found.iter().filter(|other| other == check).count();
        if let Some(agreed) = found.iter().find(|check| says(check) >= enough) {
            return Some(*agreed);
        }
    }
    if found.iter().any(|theirs| *theirs != ours) {
        tracing::error!(
            ?found,
            "replica states differ and no majority agrees; start all voters so that the faulty one can be found"
        );
    }
    None
}
