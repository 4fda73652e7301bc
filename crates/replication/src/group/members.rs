//! The members of a group, and how they change while it runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use openraft::{
    ChangeMembers,
    async_runtime::WatchReceiver,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
    raft::Precondition,
};

use super::{Group, Stopped, not_here};
use crate::types::{LeaderTerm, NodeId, TypeConfig};

/// First pause between the attempts of [`Group::campaign_first`]. It grows, because a new attempt ends the last one.
const FIRST_CAMPAIGN_PAUSE: std::time::Duration = std::time::Duration::from_millis(10);

/// The members of a group, as one of its replicas knows them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Membership {
    /// The members with a vote. While a change is in progress, those that will be voters after it.
    pub voters: BTreeSet<NodeId>,
    /// Whether a change is in progress. If the leader fails meanwhile, [`Group::change_voters`] on the next leader
    /// completes the change.
    pub changing: bool,
    /// The members without a vote, which receive all entries, and how many entries each is behind. Only the leader
    /// knows that number, and only for learners that it has heard from.
    pub learners: BTreeMap<NodeId, Option<u64>>,
}

/// The reason why a change of members, or of the leader, is not known to have happened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Not started: this replica does not lead.
    #[error("another replica leads")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Not started: the leader temporarily accepts no changes, or another change is in progress. Retry here.
    #[error("the leader temporarily accepts no changes of members; retry")]
    RetryHere,
    /// Not started: the node does not have the role that the change requires. New voters must be members already, only
    /// a voter can become the leader, and only a learner can be removed without a change of voters.
    #[error("node {0} does not have the role in the group that this change requires")]
    Unfit(NodeId),
    /// Not started: a group without voters could never commit anything again.
    #[error("no voters would be left")]
    NoVoters,
    /// Leadership was lost, or the replica stopped, while the change was in progress. After a transfer of leadership:
    /// no other replica became the leader in time.
    #[error("the outcome of the change is unknown")]
    Unknown,
    /// The replica has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Group {
    /// Returns the members of the group, by the newest configuration that this replica has, committed or not.
    #[must_use]
    pub fn membership(&self) -> Membership {
        let data = self.0.raft.data_metrics().borrow_watched().clone();
        let server = self.0.raft.server_metrics().borrow_watched().clone();
        let stored = server.membership_config;
        let configs = stored.membership().get_joint_config();
        let uncommitted = *stored.log_id() > data.local_committed;
        let lag = |node: &NodeId| {
            let matched = data.replication.as_ref()?.get(node)?.as_ref()?;
            let last = data.last_log.as_ref().map_or(0, |last| last.index());
            Some(last.saturating_sub(matched.index()))
        };
        let learners = stored.membership().non_write_voter_ids();
        Membership {
            voters: configs.last().cloned().unwrap_or_default(),
            changing: configs.len() > 1 || uncommitted,
            learners: learners.map(|node| (node, lag(&node))).collect(),
        }
    }

    /// Adds a node as a learner: it receives all entries but has no vote. Does not wait until the node has caught up;
    /// see [`Group::membership`]. Does nothing if the node is already a member.
    ///
    /// # Errors
    /// Each [`ChangeError`] says whether the change may have happened.
    pub async fn add_learner(&self, node: NodeId) -> Result<(), ChangeError> {
        self.change(ChangeMembers::AddNodes(BTreeMap::from([(node, ())])))
            .await
    }

    /// Removes a learner, which then receives no more entries. Does nothing if the node is not a member.
    ///
    /// # Errors
    /// Each [`ChangeError`] says whether the change may have happened.
    pub async fn remove_learner(&self, node: NodeId) -> Result<(), ChangeError> {
        if self.membership().voters.contains(&node) {
            return Err(ChangeError::Unfit(node));
        }
        self.change(ChangeMembers::RemoveNodes(BTreeSet::from([node])))
            .await
    }

    /// Replaces the voters. All new voters must be members already, and should have caught up. If every old majority
    /// overlaps every new one, this takes one entry. Otherwise it takes two, and every decision in between needs
    /// majorities of both the old and the new voters. Afterwards, voters that were replaced are no longer members.
    /// If the leader is among them, it hands leadership over by itself.
    ///
    /// The change can remain half done if the caller stops waiting or the leader fails. Calling this again, on the next
    /// leader, completes it.
    ///
    /// # Errors
    /// Each [`ChangeError`] says whether the change may have happened.
    pub async fn change_voters(&self, voters: BTreeSet<NodeId>) -> Result<(), ChangeError> {
        if voters.is_empty() {
            return Err(ChangeError::NoVoters);
        }
        self.change(ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// Changes the members, as a leader that has committed an entry of its own term.
    ///
    /// Without that condition, two leaders that each start from the same committed members could commit two different
    /// changes, with majorities that have no voter in common.
    async fn change(&self, change: ChangeMembers<NodeId, ()>) -> Result<(), ChangeError> {
        let now = *self.leadership().borrow();
        if !now.is_leader {
            return Err(match now.leader {
                Some(leader) if leader == self.0.node => ChangeError::RetryHere,
                leader => ChangeError::NotLeader { leader },
            });
        }
        let same_leadership = Precondition::CommittedLeaderId {
            committed_leader_id: LeaderTerm::new(now.term),
        };
        let changed = self
            .0
            .raft
            .change_membership_if(change, false, [same_leadership]);
        match changed.await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(error)) => Err(error.into()),
            Err(RaftError::Fatal(_)) => Err(Stopped.into()),
        }
    }

    /// Campaigns in a new group as soon as a majority of its replicas runs, instead of after an election timeout. Returns once an
    /// election has begun, or after that timeout.
    pub async fn campaign_first(&self) {
        let (mut leadership, mut pause) = (self.leadership(), FIRST_CAMPAIGN_PAUSE);
        while leadership.borrow().term == 0
            && !self.0.log.is_saving_vote()
            && pause < self.0.election_timeout_max / 4
        {
            // With a pre-vote, which changes nothing if it fails. An error means that the replica has stopped.
            drop(self.0.raft.trigger().elect(true).await);
            drop(tokio::time::timeout(pause, leadership.wait_for(|it| it.term > 0)).await);
            pause += pause / 4;
        }
    }

    /// Hands leadership over to another voter. Waits until this replica no longer leads and knows the new leader, which
    /// can be a third voter if `to` cannot be reached. Proposals are rejected meanwhile. Those that are already being
    /// replicated are not lost.
    ///
    /// # Errors
    /// [`ChangeError::Unknown`] if no other replica leads within two election timeouts.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), ChangeError> {
        let mut leadership = self.leadership();
        let now = *leadership.borrow_and_update();
        if now.leader != Some(self.0.node) {
            return Err(ChangeError::NotLeader { leader: now.leader });
        }
        if to == self.0.node {
            return Ok(());
        }
        let membership = self.membership();
        if !membership.voters.contains(&to) {
            return Err(ChangeError::Unfit(to));
        }
        let asked = self.0.raft.trigger().transfer_leader(to).await;
        asked.map_err(|_| Stopped)?;
        let another =
            leadership.wait_for(|seen| seen.leader.is_some_and(|leader| leader != self.0.node));
        match tokio::time::timeout(self.transfer_timeout(), another).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Stopped.into()),
            Err(_) => Err(ChangeError::Unknown),
        }
    }

    fn transfer_timeout(&self) -> Duration {
        2 * self.0.election_timeout_max
    }
}

impl From<ClientWriteError<TypeConfig>> for ChangeError {
    fn from(error: ClientWriteError<TypeConfig>) -> Self {
        match error {
            ClientWriteError::ForwardToLeader(forward) => {
                not_here(&forward).map_or(Self::RetryHere, |leader| Self::NotLeader { leader })
            }
            ClientWriteError::LogEntryDiscarded(_) => Self::Unknown,
            ClientWriteError::ChangeMembershipError(error) => match error {
                ChangeMembershipError::LearnerNotFound(missing) => Self::Unfit(missing.node_id),
                ChangeMembershipError::EmptyMembership(_) => Self::NoVoters,
                ChangeMembershipError::NodeMetadataChanged(changed) => Self::Unfit(changed.node_id),
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_)
                | ChangeMembershipError::UnsupportedMembershipTransition(_) => Self::RetryHere,
                // Only custom kinds of membership get these errors, before anything is appended.
                ChangeMembershipError::UnprovenReadWriteIntersection(_)
                | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
                | ChangeMembershipError::UserDefined(_) => Self::RetryHere,
            },
            // A new term has begun, or another caller has changed the members, perhaps between the two steps of this
            // change.
            ClientWriteError::PreconditionFailed(_) => Self::Unknown,
        }
    }
}
