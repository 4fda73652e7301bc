//! Detects followers whose disk was replaced with an older copy.
//!
//! The leader remembers up to where each follower has acknowledged its log. If the follower's log turns out to be
//! shorter afterwards, its data directory is an older copy, which has lost votes as well.
//!
//! openraft assumes that this cannot happen. Its leader therefore never sees such a response, and treats the follower
//! as unreachable. The follower is told, because it must not vote any more: with its vote, a candidate without
//! acknowledged entries could win an election.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    io,
    sync::Arc,
};

use openraft::{
    errors::RPCError,
    raft::{AppendError, AppendResult},
    storage::{RaftLogReader, RaftLogStorage},
};
use parking_lot::Mutex;

use super::{Attached, unreachable};
use crate::{
    fault::RolledBack,
    types::{LogId, Membership, NodeId, Position, TypeConfig, Vote},
};

type Checked = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// The last entry that each follower of a replica has acknowledged while the replica leads. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct MatchIndexes(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    followers: BTreeMap<NodeId, Follower>,
    /// The members after the last change that this replica has seen.
    members: Option<BTreeSet<NodeId>>,
    /// How many times this replica has seen each node join.
    joins: BTreeMap<NodeId, u64>,
}

#[derive(Debug, Default)]
struct Follower {
    /// The term in which the leader got the follower's acknowledgement. A leader of a later term may replace the
    /// entries.
    term: u64,
    last: Option<LogId>,
    /// How many responses in a row have said that the follower lacks entries that it had acknowledged.
    found_lacking: u32,
}

/// Number of such responses in a row after which the entries count as lost. Fewer can be coincidence, because a
/// response may have been overtaken by a later one.
const SET_BACK: u32 = 3;

impl Known {
    /// Compares a follower's response to the leader of `term` with its earlier ones, before openraft sees it.
    ///
    /// # Errors
    /// The follower lacks entries that it had acknowledged.
    fn check(
        &mut self,
        follower: NodeId,
        term: u64,
        response: AppendResult<TypeConfig>,
    ) -> Checked {
        let known = self.followers.entry(follower).or_default();
        if term < known.term {
            return Ok(response);
        }
        if term > known.term {
            *known = Follower {
                term,
                ..Follower::default()
            };
        }
        match &response {
            Ok(last) => {
                known.last = (*last).max(known.last);
                known.found_lacking = 0;
            }
            Err(AppendError::Conflict { log_id: at, .. }) if known.last.as_ref() >= Some(at) => {
                known.found_lacking = known.found_lacking.saturating_add(1);
                if known.found_lacking == SET_BACK {
                    tracing::error!(
                        node = %follower,
                        had = ?known.last.map(Position::of),
                        missing = ?Position::of(*at),
                        "a follower lacks entries that it had acknowledged, so its data directory is an older copy; telling \
                         it to stop, and to rejoin as a new node"
                    );
                }
                return Err(unreachable(format!(
                    "node {follower} lacks entries that it had acknowledged"
                )));
            }
            Err(_) => {}
        }
        Ok(response)
    }
}

impl MatchIndexes {
    /// Forgets nodes that are not members before and after a change, because a node that joins again begins with an
    /// empty log. A node can be known although it has left, because its last responses may come after that. Called
    /// before the entry with the change is written.
    pub(crate) fn note_members(&self, members: &Membership) {
        let members: BTreeSet<_> = members.nodes().map(|(node, _)| *node).collect();
        let mut known = self.0.lock();
        let before = known.members.replace(members.clone());
        let stays = |node: &NodeId| {
            members.contains(node) && before.as_ref().is_none_or(|before| before.contains(node))
        };
        known.followers.retain(|follower, _| stays(follower));
        for joined in members.iter().filter(|node| !stays(node)) {
            *known.joins.entry(*joined).or_default() += 1;
        }
    }

    /// Returns the check for the responses of a new stream. openraft keeps reading a stream after closing it, so a response can
    /// come from a replica that has since been removed and added again. That ends the stream.
    pub(super) fn stream_check(
        &self,
        follower: NodeId,
        term: u64,
    ) -> impl Fn(AppendResult<TypeConfig>) -> Checked + use<> {
        let shared = self.0.clone();
        let joins = shared.lock().joins.get(&follower).copied();
        move |response| {
            let mut known = shared.lock();
            if known.joins.get(&follower).copied() != joins {
                return Err(unreachable(format!(
                    "node {follower} has rejoined the group"
                )));
            }
            known.check(follower, term, response)
        }
    }

    /// Records that a follower has installed a snapshot that ends with `last`.
    pub(super) fn note_installed(&self, follower: NodeId, term: u64, last: Option<LogId>) {
        // The follower has the entries, because it has responded. Such an acknowledgement never fails the check.
        drop(self.stream_check(follower, term)(Ok(last)));
    }

    /// Returns the last entry that a follower of the leader of `term` had acknowledged, if the follower has lost it and
    /// must be told now. Also resets the count, so that the loss is detected and reported again if this report does not
    /// arrive.
    pub(super) fn take_rollback(&self, follower: NodeId, term: u64) -> Option<LogId> {
        let mut known = self.0.lock();
        let known = known.followers.get_mut(&follower)?;
        if known.term != term || known.found_lacking < SET_BACK {
            return None;
        }
        known.found_lacking = 0;
        known.last
    }
}

impl Attached {
    /// Checks the leader's report that this replica lacks an entry that it had acknowledged. If the entry is missing,
    /// the replica stops permanently.
    ///
    /// # Errors
    /// Always fails: with [`RolledBack`] if the entry is missing, otherwise with the reason why the report is wrong.
    pub(crate) async fn verify_rollback(&self, leader: Vote, had: LogId) -> io::Result<Infallible> {
        let mut log = self.log.clone();
        // Read the log before the vote. Entries are only replaced after a vote for a newer leader, which is then seen
        // here.
        let last = log.get_log_state().await?.last_log_id;
        let newest = log.read_vote().await?;
        let is_old = newest.is_some_and(|it| it.leader_id().term > leader.leader_id().term);
        // An earlier replica on this node may have acknowledged the entry.
        if is_old || last.max(self.guard.previous_end()) >= Some(had) {
            return Err(io::Error::other(
                "no entry is lost: this replica has it, or a newer leader may have replaced it",
            ));
        }
        self.log.give_up(had).await?;
        Err(io::Error::other(RolledBack))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn id(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    impl MatchIndexes {
        fn check(
            &self,
            follower: NodeId,
            term: u64,
            response: AppendResult<TypeConfig>,
        ) -> Checked {
            self.stream_check(follower, term)(response)
        }
    }

    fn has(index: u64) -> AppendResult<TypeConfig> {
        Ok(Some(id(1, index)))
    }

    fn lacks(index: u64) -> AppendResult<TypeConfig> {
        Err(AppendError::Conflict {
            log_id: id(1, index),
            hint: None,
        })
    }

    #[test]
    fn a_follower_may_lack_entries_that_it_never_acknowledged() {
        let match_indexes = MatchIndexes::default();
        assert!(
            match_indexes.check(NODE, 1, lacks(9)).is_ok(),
            "asked too much"
        );
        assert!(match_indexes.check(NODE, 1, has(5)).is_ok(), "fine");
        assert!(
            match_indexes.check(NODE, 1, lacks(6)).is_ok(),
            "asked too much"
        );
        assert!(
            match_indexes.check(NodeId(3), 1, lacks(5)).is_ok(),
            "another node"
        );
    }

    #[test]
    fn a_follower_may_not_lack_entries_that_it_acknowledged() {
        let match_indexes = MatchIndexes::default();
        assert!(match_indexes.check(NODE, 1, has(5)).is_ok(), "fine");
        for index in [5, 3] {
            assert!(match_indexes.check(NODE, 1, lacks(index)).is_err(), "lost");
        }
        assert!(
            match_indexes.check(NODE, 1, has(2)).is_ok(),
            "an older response"
        );
        assert!(
            match_indexes.check(NODE, 1, lacks(5)).is_err(),
            "still lost"
        );
    }

    #[test]
    fn a_loss_is_told_when_it_is_certain_and_again_when_it_is_found_again() {
        let match_indexes = MatchIndexes::default();
        assert!(match_indexes.check(NODE, 1, has(5)).is_ok(), "fine");
        for _ in 0..2 {
            for _ in 0..SET_BACK {
                assert_eq!(match_indexes.take_rollback(NODE, 1), None, "may be chance");
                assert!(match_indexes.check(NODE, 1, lacks(4)).is_err(), "lost");
            }
            assert_eq!(
                match_indexes.take_rollback(NODE, 2),
                None,
                "another leadership"
            );
            assert_eq!(match_indexes.take_rollback(NODE, 1), Some(id(1, 5)));
        }
    }

    #[test]
    fn a_late_response_from_an_earlier_term_does_not_hide_a_rollback() {
        let match_indexes = MatchIndexes::default();
        assert!(match_indexes.check(NODE, 2, has(5)).is_ok());
        assert!(match_indexes.check(NODE, 1, has(3)).is_ok());
        assert!(match_indexes.check(NODE, 2, lacks(5)).is_err());
    }

    #[test]
    fn a_stream_from_before_a_node_rejoined_is_ignored() {
        let match_indexes = MatchIndexes::default();
        let old_stream = match_indexes.stream_check(NODE, 1);
        for other in [NodeId(3), NODE] {
            let voters = vec![BTreeSet::from([NodeId(1), other])];
            match_indexes.note_members(&Membership::new_with_defaults(voters, []));
        }
        assert!(old_stream(has(5)).is_err());
        assert!(match_indexes.check(NODE, 1, lacks(5)).is_ok());
    }

    #[test]
    fn another_leadership_or_a_new_replica_begins_anew() {
        let match_indexes = MatchIndexes::default();
        assert!(match_indexes.check(NODE, 1, has(5)).is_ok(), "fine");
        assert!(
            match_indexes.check(NODE, 2, lacks(5)).is_ok(),
            "entries replaced"
        );
        assert!(match_indexes.check(NODE, 2, has(5)).is_ok(), "fine");
        let voters = |ids: [u64; 2]| {
            let ids: BTreeSet<NodeId> = ids.map(NodeId).into();
            Membership::new_with_defaults(vec![ids], [])
        };
        match_indexes.note_members(&voters([1, 2]));
        assert!(
            match_indexes.check(NODE, 2, lacks(5)).is_err(),
            "still a member"
        );
        match_indexes.note_members(&voters([1, 3]));
        assert!(
            match_indexes.check(NODE, 2, lacks(5)).is_ok(),
            "it was emptied meanwhile"
        );
    }

    #[test]
    fn a_late_response_of_a_removed_replica_says_nothing_about_its_next_one() {
        let match_indexes = MatchIndexes::default();
        let voters = |ids: &[u64]| {
            let ids: BTreeSet<NodeId> = ids.iter().copied().map(NodeId).collect();
            Membership::new_with_defaults(vec![ids], [])
        };
        match_indexes.note_members(&voters(&[1, 2, 3]));
        match_indexes.note_members(&voters(&[1, 3]));
        assert!(match_indexes.check(NODE, 1, has(5)).is_ok(), "late");
        match_indexes.note_members(&voters(&[1, 2, 3]));
        assert!(
            match_indexes.check(NODE, 1, lacks(4)).is_ok(),
            "it has joined again with an empty log"
        );
    }
}
