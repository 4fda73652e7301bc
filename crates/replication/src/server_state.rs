//! Reads a replica's vote, role, leader and members from openraft.

use openraft::{
    async_runtime::WatchReceiver, metrics::RaftServerMetrics, type_config::alias::WatchReceiverOf,
};

use crate::{
    group::Stopped,
    types::{NodeId, Raft, TypeConfig, Vote},
};

type Metrics = RaftServerMetrics<TypeConfig>;

/// Watches openraft's server metrics, but ignores the time of the last message from the leader.
pub(crate) struct ServerWatch {
    receiver: WatchReceiverOf<TypeConfig, Metrics>,
    seen: Metrics,
}

impl ServerWatch {
    pub(crate) fn new(raft: &Raft) -> Self {
        let receiver = raft.server_metrics();
        let seen = receiver.borrow_watched().clone();
        Self { receiver, seen }
    }

    /// Returns the current state.
    pub(crate) fn current(&mut self) -> &Metrics {
        self.seen = self.receiver.borrow_watched().clone();
        &self.seen
    }

    /// Waits until the state differs from the one that was last read, or from the one at the start of the watch.
    pub(crate) async fn changed(&mut self) -> Result<(), Stopped> {
        loop {
            {
                let now = WatchReceiver::borrow_and_update(&mut self.receiver);
                self.seen.last_leader_contact = now.last_leader_contact;
                if *now != self.seen {
                    return Ok(());
                }
            }
            let changed = WatchReceiver::changed(&mut self.receiver).await;
            changed.map_err(|_| Stopped)?;
        }
    }
}

/// The leader that a replica followed before it started.
///
/// openraft would give that leader a new lease, so that a restarted cluster could elect no other until it expires. That
/// protects only reads that rely on leases. So openraft gets the vote as one for a candidate, which binds the replica
/// for the term just the same. The next message from the leader commits it again.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct StoredLeader(Option<Vote>);

impl StoredLeader {
    pub(crate) fn new(node: NodeId, stored: Option<Vote>) -> Self {
        Self(stored.filter(|vote| vote.is_committed() && vote.leader_id().voted_for != node))
    }

    /// Returns a stored vote as openraft must see it.
    pub(crate) fn without_lease(self, vote: Vote) -> Vote {
        match self.0 == Some(vote) {
            true => Vote::new(vote.leader_id().term, vote.leader_id().voted_for),
            false => vote,
        }
    }

    /// Returns the leader of the current term, if openraft knows it or it is the stored one.
    pub(crate) fn current_leader(self, seen: &Metrics) -> Option<NodeId> {
        let stored = self.0.filter(|it| it.leader_id() == seen.vote.leader_id());
        seen.current_leader
            .or(stored.map(|it| it.leader_id().voted_for))
    }
}
