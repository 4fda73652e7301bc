//! Watches one replica: publishes who leads its group, and steps down if the log stalls or the replica is removed.

use std::time::Duration;

use futures::FutureExt;
use openraft::{ServerState, async_runtime::WatchReceiver, metrics::RaftServerMetrics};
use tokio::{sync::watch, task::coop, time};

use crate::{
    election_guard::ElectionGuard,
    fault::{Faults, GroupFault},
    network::Attachment,
    server_state::{ServerWatch, StoredLeader},
    single_voter::SingleVoter,
    state_machine::MachineProgress,
    types::{NodeId, Raft, TypeConfig},
};

/// How long a removed leader keeps leading, so that the other replicas learn that its removal is committed.
const REMOVAL_DELAY: Duration = Duration::from_millis(150);

/// How long a removed leader waits for its successor before it steps down anyway.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(250);

/// The leader of a group, as this replica knows it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The newest term.
    pub term: u64,
    /// The leader of that term, if known.
    pub leader: Option<NodeId>,
    /// Whether this replica leads and its machine has applied everything from earlier terms. No other replica or
    /// process has led or will lead in this term.
    pub is_leader: bool,
}

/// The background task of a running replica. Ends with the replica.
pub(crate) struct ReplicaMonitor {
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) machine: watch::Receiver<MachineProgress>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) solo: SingleVoter,
    pub(crate) faults: Faults,
    /// Becomes true, or closes, when the replica must stop.
    pub(crate) stop: watch::Receiver<bool>,
    pub(crate) attachment: Attachment,
    pub(crate) guard: ElectionGuard,
    pub(crate) stored_leader: StoredLeader,
    /// The last term in which this replica stepped down because its log had stalled.
    pub(crate) given_up: Option<u64>,
}

fn is_removed_leader(seen: &RaftServerMetrics<TypeConfig>) -> bool {
    let mut members = seen.membership_config.membership().nodes();
    seen.state == ServerState::Leader
        && members.all(|(node, ())| *node != seen.id)
        && seen.committed_membership_config == seen.membership_config
}

/// Hands leadership over, and then gives it up. The monitor cancels this when the replica's state changes.
async fn step_down_after_removal(raft: &Raft, seen: &RaftServerMetrics<TypeConfig>) {
    time::sleep(REMOVAL_DELAY).await;
    // These calls fail only if the core has stopped, which the monitor notices.
    let trigger = raft.trigger();
    if let Some(successor) = successor(raft, seen) {
        drop(trigger.transfer_leader(successor).await);
    }
    time::sleep(HANDOVER_TIMEOUT).await;
    let removal = *seen.membership_config.log_id();
    drop(trigger.refresh_server_state(Some(seen.vote), removal).await);
}

/// Returns the other voter that has the most entries of this replica's log.
fn successor(raft: &Raft, seen: &RaftServerMetrics<TypeConfig>) -> Option<NodeId> {
    let data = raft.data_metrics().borrow_watched().clone();
    let matched = |node: &NodeId| data.replication.as_ref()?.get(node).copied().flatten();
    let others = seen.membership_config.voter_ids();
    others.filter(|node| *node != seen.id).max_by_key(matched)
}

impl ReplicaMonitor {
    pub(crate) async fn run(mut self) {
        let mut server = ServerWatch::new(&self.raft);
        let mut faulty = self.faults.watch();
        loop {
            let seen = server.current().clone();
            let alone = self.is_alone(&seen);
            self.step_down_if_stalled(&seen, alone);
            if alone {
                self.elect_if_voter(&seen).await;
            }
            self.publish(&seen);
            tokio::select! {
                _ = self.stop.wait_for(|stop| *stop) => break,
                _ = faulty.wait_for(|faulty| *faulty) => break,
                changed = server.changed() => if changed.is_err() { break },
                changed = self.machine.changed() => if changed.is_err() { break },
                () = self.guard.changed() => {}
                () = step_down_after_removal(&self.raft, &seen), if is_removed_leader(&seen) => {}
            }
        }
        self.solo.follow();
        let asked = *self.stop.borrow() || self.stop.has_changed().is_err();
        if !asked && !*faulty.borrow() {
            self.report_end().await;
        }
        drop(self.attachment);
        // openraft's core may have ended already, even with a panic. That has been reported by now.
        drop(self.raft.shutdown().await);
        self.leadership
            .send_if_modified(|leadership| std::mem::replace(&mut leadership.is_leader, false));
    }

    fn is_alone(&self, seen: &RaftServerMetrics<TypeConfig>) -> bool {
        let membership = seen.membership_config.membership();
        membership.nodes().all(|(node, ())| *node == self.node)
    }

    fn may_campaign(&self) -> bool {
        let last = self.raft.data_metrics().borrow_watched().last_log;
        self.guard.may_campaign(last.as_ref())
    }

    /// Steps down if this replica leads and its log has stalled. Such a leader acknowledges nothing, but its heartbeats
    /// would keep the other replicas from electing a new one. It hands leadership over and, even if no replica takes
    /// it, stops its heartbeats.
    fn step_down_if_stalled(&mut self, seen: &RaftServerMetrics<TypeConfig>, alone: bool) {
        if alone {
            self.guard.set_stalled(false);
        }
        let term = seen.vote.leader_id().term;
        let leads = seen.state == ServerState::Leader;
        if leads
            && self.guard.is_stalled()
            && self.given_up != Some(term)
            && let Some(successor) = successor(&self.raft, seen)
        {
            self.given_up = Some(term);
            // If openraft's queue is full, the request is lost. The missing heartbeats then lead to an election.
            let transfer = self.raft.trigger();
            let transfer = transfer.transfer_leader(successor);
            drop(coop::unconstrained(transfer).now_or_never());
        }
        let silent = leads && self.given_up == Some(term);
        self.guard.set_silent(silent);
    }

    /// Elects a replica that is the only member of its group. It has no leader whose silence could start an election.
    async fn elect_if_voter(&self, seen: &RaftServerMetrics<TypeConfig>) {
        let mut voters = seen.membership_config.voter_ids();
        let is_voter = voters.any(|voter| voter == self.node);
        if is_voter && seen.state == ServerState::Follower && self.may_campaign() {
            // `run` notices if the core has stopped.
            drop(self.raft.trigger().elect(false).await);
        }
    }

    fn publish(&self, seen: &RaftServerMetrics<TypeConfig>) {
        let term = seen.vote.leader_id().term;
        let elected = seen.state == ServerState::Leader;
        let given_up = self.given_up == Some(term);
        let next = Leadership {
            term,
            leader: self
                .stored_leader
                .current_leader(seen)
                .filter(|leader| *leader != self.node || !given_up),
            is_leader: elected
                && !given_up
                && self
                    .machine
                    .borrow()
                    .applied
                    .is_some_and(|applied| applied.term == term),
        };
        if next.is_leader {
            self.solo
                .lead(self.node, seen.vote, &seen.membership_config);
        } else {
            self.solo.follow();
        }
        self.leadership.send_if_modified(|current| {
            let modified = *current != next;
            *current = next;
            modified
        });
    }

    /// Reports why openraft's core has ended, if no component of this crate is the reason.
    async fn report_end(&self) {
        /// How long to wait for the core's error, which it publishes just after its channels close.
        const TIMEOUT: Duration = Duration::from_secs(1);
        let stopped = self
            .raft
            .wait(Some(TIMEOUT))
            .metrics(|seen| seen.running_state.is_err(), "stopped")
            .await;
        let reason = match stopped {
            Ok(metrics) => metrics
                .running_state
                .err()
                .map_or_else(String::new, |fatal| fatal.to_string()),
            Err(gone) => gone.to_string(),
        };
        self.faults.report(GroupFault::Consensus(reason));
    }
}
