//! Keeps a replica from voting or campaigning in cases in which openraft would allow it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use openraft::{
    async_runtime::WatchReceiver,
    raft::{TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse},
};
use tokio::sync::Notify;

use crate::types::{LogId, NodeId, Raft, TypeConfig};

/// Decides whether a replica may vote and campaign. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct ElectionGuard(Arc<State>);

#[derive(Debug, Default)]
struct State {
    /// Notified when the log stalls or recovers.
    changed: Notify,
    /// Whether this replica has stepped down although openraft still counts it as the leader.
    silent: AtomicBool,
    /// The end of the logs of earlier replicas on this node. Those logs were destroyed, but entries up to here may be
    /// committed because this node had acknowledged them.
    previous_end: Option<LogId>,
    /// Whether the node's log has stalled.
    stalled: AtomicBool,
    /// Whether the node does not hear from a majority of the group.
    cut_off: AtomicBool,
}

impl ElectionGuard {
    pub(crate) fn new(previous_end: Option<LogId>) -> Self {
        Self(Arc::new(State {
            previous_end,
            ..State::default()
        }))
    }

    /// Returns whether there was an earlier replica of the group on this node.
    pub(crate) fn had_earlier_replica(&self) -> bool {
        self.0.previous_end.is_some()
    }

    /// Returns the end of the logs of earlier replicas on this node.
    pub(crate) fn previous_end(&self) -> Option<LogId> {
        self.0.previous_end
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.0.stalled.load(Ordering::Acquire)
    }

    pub(crate) fn set_stalled(&self, stalled: bool) {
        if self.0.stalled.swap(stalled, Ordering::AcqRel) != stalled {
            self.0.changed.notify_one();
        }
    }

    /// Waits until the log stalls or recovers.
    pub(crate) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// Returns whether this replica sends no heartbeats although it leads, so that the others elect another leader.
    pub(crate) fn is_silent(&self) -> bool {
        self.0.silent.load(Ordering::Acquire)
    }

    pub(crate) fn set_silent(&self, silent: bool) {
        self.0.silent.store(silent, Ordering::Release);
    }

    /// Returns whether proposals of this replica would not reach a majority.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.0.cut_off.load(Ordering::Acquire)
    }

    pub(crate) fn set_cut_off(&self, cut_off: bool) {
        self.0.cut_off.store(cut_off, Ordering::Release);
    }

    /// Returns whether this replica may campaign if its log ends with `last`.
    pub(crate) fn may_campaign(&self, last: Option<&LogId>) -> bool {
        !self.is_stalled() && self.has_all(last)
    }

    /// Returns whether a log that ends with `last` has every entry that earlier replicas on this node may have
    /// acknowledged.
    fn has_all(&self, last: Option<&LogId>) -> bool {
        last >= self.0.previous_end.as_ref()
    }

    /// Returns the response to a candidate that this replica must not vote for, or `None` if openraft may decide.
    fn rejection(
        &self,
        raft: &Raft,
        request: &VoteRequest<TypeConfig>,
    ) -> Option<VoteResponse<TypeConfig>> {
        (!self.has_all(request.last_log_id.as_ref())).then(|| {
            let stands = raft.server_metrics().borrow_watched().vote;
            VoteResponse::new(stands, self.0.previous_end, false)
        })
    }

    /// Handles a request for a vote.
    ///
    /// openraft lets a transfer of leadership override only the lease of the leader that it names. Here it overrides
    /// any lease: a fast election needs that from its second attempt on, and no read relies on a lease.
    pub(crate) async fn vote(
        &self,
        raft: &Raft,
        mut request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, String> {
        if let Some(rejection) = self.rejection(raft, &request) {
            return Ok(rejection);
        }
        if let Some(leader) = &mut request.leadership_transfer_from {
            // Not from the metrics, which lag while a vote is being saved.
            let current = raft.with_raft_state(|state| *state.vote_ref()).await;
            *leader = current.map_err(|fatal| fatal.to_string())?;
        }
        raft.vote(request).await.map_err(|fatal| fatal.to_string())
    }

    pub(crate) async fn pre_vote(
        &self,
        raft: &Raft,
        request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, String> {
        match self.rejection(raft, &request) {
            Some(rejection) => Ok(rejection),
            None => {
                let response = raft.pre_vote(request).await;
                response.map_err(|fatal| fatal.to_string())
            }
        }
    }

    /// Handles a transfer of leadership. Rejects it if this replica may not campaign, because openraft would start the
    /// election at once.
    pub(crate) async fn transfer_leader(
        &self,
        node: NodeId,
        raft: &Raft,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Result<TransferLeaderResponse<TypeConfig>, String> {
        if *request.to_node_id() == node && !self.may_campaign(request.last_log_id()) {
            return Err(format!(
                "node {node} cannot lead now: its log has stalled or lacks entries"
            ));
        }
        let response = raft.handle_transfer_leader(request).await;
        response.map_err(|fatal| fatal.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    #[test]
    fn the_first_replica_on_a_node_may_campaign() {
        let guard = ElectionGuard::new(None);
        assert!(!guard.had_earlier_replica());
        assert!(guard.may_campaign(None) && guard.may_campaign(Some(&id(1, 1))));
    }

    #[test]
    fn a_replica_with_less_than_an_earlier_one_may_not_campaign() {
        let guard = ElectionGuard::new(Some(id(3, 10)));
        assert!(guard.had_earlier_replica());
        for short in [None, Some(id(3, 9)), Some(id(2, 99))] {
            assert!(!guard.may_campaign(short.as_ref()), "{short:?}");
        }
        for long in [id(3, 10), id(4, 2)] {
            assert!(guard.may_campaign(Some(&long)), "{long:?}");
        }
    }

    #[test]
    fn a_replica_with_a_stalled_log_may_not_campaign() {
        let guard = ElectionGuard::new(None);
        guard.set_stalled(true);
        assert!(!guard.may_campaign(Some(&id(1, 1))));
        guard.set_stalled(false);
        assert!(guard.may_campaign(Some(&id(1, 1))));
    }
}
