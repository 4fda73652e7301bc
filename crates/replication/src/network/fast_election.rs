//! Elects a new leader as soon as the old one is known to be gone, without waiting until its lease has expired.
//!
//! This is safe because nothing relies on the leader's lease: reads ask a majority, and votes are counted as always. If
//! the old leader is alive after all, it is deposed as in any other election.
//!
//! Followers campaign one after another, because two that campaign at the same time take each other's votes. A follower
//! whose log is shorter than another one's loses. The other one then campaigns next, without further delay.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use longhaul_wal::GroupId;
use openraft::{
    ServerState,
    async_runtime::WatchReceiver,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
};
use tokio::{sync::Notify, time};

use super::Attached;
use crate::{
    server_state::ServerWatch,
    types::{NodeId, TypeConfig, Vote},
};

/// Delay between the campaigns of two followers that are next to each other in the order of campaigns.
const CAMPAIGN_STAGGER: Duration = Duration::from_millis(150);

/// How long a replica waits for a change after it has campaigned, before it does so again. Doubles with each attempt,
/// because votes have to be durable and disks can be slow.
const TIMEOUT: Duration = Duration::from_millis(100);

/// Maximum number of campaigns. After them, [`Attached::keep_time`] starts an election when the leader has been silent
/// for long enough.
const ATTEMPTS: u32 = 5;

/// Tracks whether a replica should campaign. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct ElectionTrigger(Arc<State>);

#[derive(Debug)]
struct State {
    /// Whether a task of this replica campaigns. There is at most one.
    asks: AtomicBool,
    /// Notified when this replica should campaign without further delay.
    now: Notify,
    /// Heartbeat ticks since a leader was last heard from.
    quiet: AtomicU64,
    /// The highest term in which this replica has rejected a candidate that had voted for itself.
    spent: AtomicU64,
}

/// Heartbeat ticks without a message from a known leader after which a replica campaigns. Longer than the leader's
/// lease.
const LEADER_QUIET: u64 = 16;

/// Heartbeat ticks after which a replica campaigns if no leader is known.
const LEADERLESS: u64 = 1;

/// Heartbeat ticks between two campaigns.
const PAUSE: u64 = 5;

impl Default for State {
    fn default() -> Self {
        Self {
            asks: AtomicBool::new(false),
            now: Notify::new(),
            // A replica that starts does not know how long the leader has been silent, so it waits for a few ticks
            // only.
            quiet: AtomicU64::new(LEADER_QUIET - 2),
            spent: AtomicU64::new(0),
        }
    }
}

impl Attached {
    /// Records that a message has arrived from a leader, if it is the current one.
    pub(crate) fn heard_of(&self, leader: &Vote) {
        if leader.leader_id() == self.raft.server_metrics().borrow_watched().vote.leader_id() {
            self.candidacy.0.quiet.store(0, Ordering::Relaxed);
        }
    }

    /// Handles a heartbeat tick. A leader sends heartbeats if `heartbeat` is set, as it is on every fifth tick. A voter
    /// that hears from no leader starts an election with a pre-vote, which does not disturb a leader that a majority
    /// follows.
    pub(crate) async fn keep_time(self, group: GroupId, heartbeat: bool) {
        let me = *self.raft.node_id();
        let seen = self.raft.server_metrics().borrow_watched().clone();
        let members = seen.membership_config.membership();
        let voters: BTreeSet<NodeId> = members.voter_ids().collect();
        let quiet = &self.candidacy.0.quiet;
        // The calls below fail only if the replica has stopped.
        if seen.state == ServerState::Leader {
            quiet.store(0, Ordering::Relaxed);
            if heartbeat && !self.guard.is_silent() && !self.quiet.is_quiet(&self.raft) {
                drop(self.raft.trigger().heartbeat().await);
            }
            return;
        }
        let limit = match self.log.stored_leader().current_leader(&seen) {
            Some(leader) if leader != me => LEADER_QUIET,
            _ => LEADERLESS,
        };
        let quiet = quiet.fetch_add(1, Ordering::Relaxed);
        // A voter whose removal is not committed campaigns last. The others may need its vote, and have shorter logs.
        let leaving = || {
            let mut committed = seen.committed_membership_config.voter_ids();
            u32::try_from(voters.len())
                .ok()
                .filter(|_| committed.any(|it| it == me))
        };
        let Some(turn) = turn(group, &voters, NodeId(u64::MAX), me).or_else(leaving) else {
            return;
        };
        let last = self.raft.data_metrics().borrow_watched().last_log;
        if let Some(pause) = campaign_delay(quiet, limit, turn)
            && self.guard.may_campaign(last.as_ref())
        {
            time::sleep(pause).await;
            if !self.log.is_saving_vote() {
                drop(self.raft.trigger().elect(true).await);
            }
        }
    }

    /// Campaigns to replace a leader that is gone, after a delay that differs between the followers, until there is a
    /// new leader. Does nothing if there is one already.
    pub(crate) async fn elect_successor(self, group: GroupId, gone: NodeId) {
        let (term, leader, turn) = {
            let seen = self.raft.server_metrics().borrow_watched().clone();
            let voters = seen.membership_config.membership().voter_ids().collect();
            let turn = turn(group, &voters, gone, *self.raft.node_id());
            (
                seen.vote.leader_id().term,
                self.log.stored_leader().current_leader(&seen),
                turn,
            )
        };
        let Some(turn) = turn.filter(|_| leader == Some(gone)) else {
            return;
        };
        self.ask(term, CAMPAIGN_STAGGER * turn).await;
    }

    /// Looks at this replica's response to a candidate. If it has rejected a candidate that replaces a lost leader,
    /// because its own log is longer, this replica is the better candidate and campaigns at once.
    pub(crate) fn compare(
        &self,
        asked: &VoteRequest<TypeConfig>,
        response: &VoteResponse<TypeConfig>,
    ) {
        if response.vote_granted
            || asked.leadership_transfer_from.is_none()
            || asked.last_log_id >= response.last_log_id
        {
            return;
        }
        let spent = asked.vote.leader_id().term;
        self.candidacy.0.spent.fetch_max(spent, Ordering::Relaxed);
        self.candidacy.0.now.notify_one();
        let term = response.vote.leader_id().term;
        let this = self.clone();
        tokio::spawn(async move { this.ask(term, Duration::ZERO).await });
    }

    /// Campaigns up to [`ATTEMPTS`] times, first after `pause`, until there is a leader of a term later than `term`.
    async fn ask(&self, term: u64, pause: Duration) {
        if self.candidacy.0.asks.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut timeout = pause;
        for attempt in 0..ATTEMPTS {
            if self.is_settled(term, timeout).await {
                break;
            }
            self.campaign().await;
            // Add the first pause each time. Otherwise two replicas that took each other's votes would do so every
            // time.
            timeout = pause + TIMEOUT * 2u32.pow(attempt);
        }
        self.candidacy.0.asks.store(false, Ordering::Release);
    }

    /// Waits until there is a leader of a term later than `term`, and returns `true`. Returns `false` if this replica
    /// should campaign: because nothing has changed for `timeout`, or because it was notified.
    async fn is_settled(&self, term: u64, mut timeout: Duration) -> bool {
        let mut seen = ServerWatch::new(&self.raft);
        loop {
            {
                // The wait below ends with the next change after this.
                let now = seen.current();
                if now.current_leader.is_some() && now.vote.leader_id().term > term {
                    return true;
                }
            }
            tokio::select! {
                biased;
                () = self.candidacy.0.now.notified() => return false,
                changed = time::timeout(timeout, seen.changed()) => match changed {
                    // Another replica campaigns. Votes take a while.
                    Ok(Ok(())) => timeout = timeout.max(2 * CAMPAIGN_STAGGER),
                    // The replica has stopped.
                    Ok(Err(_)) => return true,
                    Err(_) => return false,
                },
            }
        }
    }

    /// Asks for votes in a new term. Repeats that until the term is later than any in which a losing candidate has used
    /// its vote.
    async fn campaign(&self) {
        loop {
            let (vote, last) = {
                let vote = self.raft.server_metrics().borrow_watched().vote;
                let last = self.raft.data_metrics().borrow_watched().last_log;
                (vote, last)
            };
            if !self.guard.may_campaign(last.as_ref()) {
                return;
            }
            // The next change is this replica's new vote.
            let mut seen = ServerWatch::new(&self.raft);
            let request = TransferLeaderRequest::new(vote, *self.raft.node_id(), None);
            // This fails only if the replica has stopped.
            drop(self.raft.handle_transfer_leader(request).await);
            let asked = time::timeout(TIMEOUT, seen.changed()).await;
            let term = seen.current().vote.leader_id().term;
            if !matches!(asked, Ok(Ok(()))) || term > self.candidacy.0.spent.load(Ordering::Relaxed)
            {
                return;
            }
        }
    }
}

/// Returns how long after a heartbeat tick a voter campaigns that has heard from no leader for `quiet` ticks, or `None`
/// if it does not campaign after this tick.
///
/// Voters with different values of `turn` never campaign at the same time, however long each has waited. Otherwise they
/// would take each other's votes every time, because all nodes have their ticks at the same time.
fn campaign_delay(quiet: u64, limit: u64, turn: u32) -> Option<Duration> {
    let over = quiet.checked_sub(limit + u64::from(turn))?;
    (over % PAUSE == 0).then(|| CAMPAIGN_STAGGER * turn)
}

/// Returns this node's position in the order in which the remaining voters campaign, or `None` if it has no vote. The
/// order depends on the group, so that the groups of a lost leader are spread over the remaining nodes.
fn turn(group: GroupId, voters: &BTreeSet<NodeId>, gone: NodeId, me: NodeId) -> Option<u32> {
    let mut left: Vec<NodeId> = voters.iter().copied().filter(|it| *it != gone).collect();
    let first = usize::try_from(group.0).ok()? % left.len().max(1);
    left.rotate_left(first);
    let turn = left.iter().position(|it| *it == me)?;
    u32::try_from(turn).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(group: u32, me: u64) -> Option<u32> {
        let voters = [1, 2, 3].map(NodeId).into();
        turn(GroupId(group), &voters, NodeId(2), NodeId(me))
    }

    #[test]
    fn remaining_voters_have_different_positions_and_groups_begin_with_different_voters() {
        assert_eq!([of(4, 1), of(4, 3)], [Some(0), Some(1)]);
        assert_eq!([of(5, 1), of(5, 3)], [Some(1), Some(0)]);
    }

    #[test]
    fn two_never_ask_at_the_same_time() {
        let asks = |turn, quiet| campaign_delay(quiet, LEADERLESS, turn);
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            let both = (0..20).flat_map(|a| (0..20).map(move |b| (asks(one, a), asks(other, b))));
            let both: Vec<_> = both.filter_map(|(a, b)| a.zip(b)).collect();
            assert!(!both.is_empty());
            assert!(both.iter().all(|(a, b)| a != b), "{one} and {other}");
        }
    }

    #[test]
    fn a_lost_leader_and_nodes_without_a_vote_have_no_position() {
        assert_eq!([of(4, 2), of(4, 9)], [None, None]);
        let alone = [2].map(NodeId).into();
        assert_eq!(turn(GroupId(4), &alone, NodeId(2), NodeId(1)), None);
    }
}
