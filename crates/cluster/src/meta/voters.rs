//! Decides which nodes vote in the meta group and which only learn. Pure: takes what the leader knows and returns the
//! next change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_replication::Membership;
use longhaul_types::NodeId;

use crate::catalog::{Catalog, MemberState};
use crate::controller::{Contact, LAG_MAX};

/// With this many nodes or more, five of them vote.
const MANY: usize = 7;

/// A change towards the wanted members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    AddLearner(NodeId),
    RemoveLearner(NodeId),
    ReplaceVoters(BTreeSet<NodeId>),
    TransferLeader(NodeId),
}

/// Returns the number of voters for a number of nodes.
pub(super) fn voters_of(nodes: usize) -> usize {
    if nodes < MANY { 3 } else { 5 }
}

/// The state of the group and the cluster, as the group's leader knows it.
pub(super) struct View<'a> {
    pub(super) me: NodeId,
    pub(super) catalog: &'a Catalog,
    pub(super) membership: &'a Membership,
    /// The contact with every node, including this one.
    pub(super) contacts: &'a BTreeMap<NodeId, Contact>,
    /// A node that is silent for this long need not stay a voter.
    pub(super) replace_after: Duration,
}

impl View<'_> {
    /// Returns the next change, if one is needed.
    pub(super) fn next_change(&self) -> Option<Change> {
        if self.membership.changing {
            // Finish the change that an earlier leader began.
            return Some(Change::ReplaceVoters(self.membership.voters.clone()));
        }
        if !self.membership.voters.contains(&self.me) {
            // Only a voter may change the group. This node leads until another one is elected.
            return self.successor(&self.membership.voters);
        }
        let missing = self.present().find(|node| !self.membership(*node));
        if let Some(node) = missing {
            return Some(Change::AddLearner(node));
        }
        let mut learners = self.membership.learners.keys();
        if let Some(gone) = learners.find(|node| self.catalog.members.get(**node).is_none()) {
            return Some(Change::RemoveLearner(*gone));
        }
        let voters = self.wanted_voters();
        let up = voters.iter().filter(|node| self.is_up(**node)).count();
        if voters != self.membership.voters && up * 2 > voters.len() {
            // This node hands over its leadership before it loses its vote.
            let successor = match voters.contains(&self.me) {
                true => None,
                false => self.successor(&voters),
            };
            return Some(successor.unwrap_or(Change::ReplaceVoters(voters)));
        }
        self.better_leader().map(Change::TransferLeader)
    }

    /// Returns the wanted voters: first the current ones, then learners that are up and have caught up, in order of
    /// ids, then voters that have been silent for too long. A leaving voter stays while its successor catches up.
    ///
    /// Current voters and learners are taken from one zone after the other, so that the loss of a zone costs the fewest votes.
    fn wanted_voters(&self) -> BTreeSet<NodeId> {
        let (stay, lost): (Vec<_>, Vec<_>) = self
            .membership
            .voters
            .iter()
            .copied()
            .filter(|node| self.may_hold(*node))
            .partition(|node| !self.is_lost(*node));
        let learners = self.membership.learners.iter();
        let fit = learners.filter(|(node, lag)| {
            self.may_hold(**node) && self.is_up(**node) && lag.is_some_and(|lag| lag <= LAG_MAX)
        });
        let usable = self.present().filter(|node| self.may_hold(*node)).count();
        let mut ordered = stay;
        ordered.extend(fit.map(|(node, _)| *node));
        let mut in_zone: BTreeMap<_, usize> = BTreeMap::new();
        let mut ranks = BTreeMap::new();
        for node in &ordered {
            let count = in_zone
                .entry(self.catalog.members.zone(*node).ok_or(*node))
                .or_default();
            *count += 1;
            ranks.insert(*node, *count);
        }
        ordered.sort_by_key(|node| ranks[node]);
        ordered.extend(lost);
        let leaving = self.present().filter(|node| !self.may_hold(*node));
        ordered.extend(leaving.filter(|node| self.membership.voters.contains(node)));
        let count = voters_of(usable).min(usable);
        let wanted: BTreeSet<_> = ordered.into_iter().take(count).collect();
        match wanted.is_empty() {
            true => self.membership.voters.clone(),
            false => wanted,
        }
    }

    /// Transfers the leadership to a present voter that is one of `voters`, if one is up.
    fn successor(&self, voters: &BTreeSet<NodeId>) -> Option<Change> {
        let mut stay = self.membership.voters.intersection(voters).copied();
        let next = stay.find(|node| *node != self.me && self.is_up(*node));
        next.map(Change::TransferLeader)
    }

    /// Returns a voter that should lead instead of this node, if this node is draining or leaving.
    fn better_leader(&self) -> Option<NodeId> {
        let is_active = |node: NodeId| {
            let member = self.catalog.members.get(node);
            member.is_some_and(|member| member.state == MemberState::Active)
        };
        if is_active(self.me) {
            return None;
        }
        let mut voters = self.membership.voters.iter().copied();
        voters.find(|node| is_active(*node) && self.is_up(*node))
    }

    fn present(&self) -> impl Iterator<Item = NodeId> {
        self.catalog.members.present().map(|(node, _)| node)
    }

    fn membership(&self, node: NodeId) -> bool {
        self.membership.voters.contains(&node) || self.membership.learners.contains_key(&node)
    }

    fn may_hold(&self, node: NodeId) -> bool {
        let member = self.catalog.members.get(node);
        member.is_some_and(|member| member.state.may_hold())
    }

    fn is_up(&self, node: NodeId) -> bool {
        matches!(self.contacts.get(&node), Some(Contact::Up(_)))
    }

    fn is_lost(&self, node: NodeId) -> bool {
        matches!(self.contacts.get(&node), Some(Contact::Down(since)) if *since >= self.replace_after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Command;
    use crate::formation::tests::{join, spec};

    const LONG: Duration = Duration::from_secs(600);

    /// Nodes 1 to `count`. Those in `voters` vote and the others learn; all of them are up.
    struct World {
        catalog: Catalog,
        membership: Membership,
        contacts: BTreeMap<NodeId, Contact>,
        me: NodeId,
    }

    impl World {
        fn new(count: u8, voters: &[u64]) -> Self {
            let joins = (1..=count).map(|number| join(&format!("n{number}"), number));
            let nodes: Vec<_> = (1..=u64::from(count)).map(NodeId).collect();
            let voters: BTreeSet<_> = voters.iter().copied().map(NodeId).collect();
            let learners = nodes.iter().filter(|node| !voters.contains(node));
            Self {
                catalog: Catalog::found(spec(1), joins.collect()),
                membership: Membership {
                    changing: false,
                    learners: learners.map(|node| (*node, Some(0))).collect(),
                    voters,
                },
                contacts: nodes.iter().map(|it| (*it, Contact::Up(LONG))).collect(),
                me: NodeId(1),
            }
        }

        fn set(mut self, node: u64, state: MemberState) -> Self {
            let node = NodeId(node);
            self.catalog.apply(Command::SetState { node, state });
            self
        }

        fn down(mut self, node: u64, since: Duration) -> Self {
            self.contacts.insert(NodeId(node), Contact::Down(since));
            self
        }

        fn learner(mut self, node: u64, lag: Option<u64>) -> Self {
            self.membership.learners.insert(NodeId(node), lag);
            self
        }

        fn check(&self, expected: Option<Change>) {
            let view = View {
                me: self.me,
                catalog: &self.catalog,
                membership: &self.membership,
                contacts: &self.contacts,
                replace_after: LONG,
            };
            assert_eq!(view.next_change(), expected, "{:?}", self.membership);
        }
    }

    fn voters(ids: &[u64]) -> Option<Change> {
        let ids = ids.iter().copied().map(NodeId);
        Some(Change::ReplaceVoters(ids.collect()))
    }

    #[test]
    fn three_vote_and_five_of_many() {
        World::new(1, &[1]).check(None);
        World::new(2, &[1]).check(voters(&[1, 2]));
        World::new(4, &[1]).check(voters(&[1, 2, 3]));
        World::new(6, &[1, 2, 3]).check(None);
        World::new(7, &[1, 2, 3]).check(voters(&[1, 2, 3, 4, 5]));
        World::new(6, &[1, 2, 3, 4, 5]).check(voters(&[1, 2, 3]));
    }

    #[test]
    fn a_node_that_is_behind_or_down_does_not_vote() {
        let behind = World::new(3, &[1, 2]).learner(3, Some(LAG_MAX + 1));
        behind.check(None);
        World::new(3, &[1, 2]).learner(3, None).check(None);
        World::new(3, &[1, 2])
            .learner(3, Some(LAG_MAX))
            .check(voters(&[1, 2, 3]));
        World::new(3, &[1, 2]).down(3, Duration::ZERO).check(None);
    }

    #[test]
    fn a_voter_is_replaced_after_a_long_absence_if_another_node_can_vote() {
        let short = LONG - Duration::from_secs(1);
        World::new(4, &[1, 2, 3]).down(2, short).check(None);
        World::new(4, &[1, 2, 3])
            .down(2, LONG)
            .check(voters(&[1, 3, 4]));
        World::new(3, &[1, 2, 3]).down(2, LONG).check(None);
        // A node that is back becomes a voter again only when a voter is missing.
        World::new(4, &[1, 3, 4]).check(None);
    }

    #[test]
    fn a_leaving_node_does_not_vote_and_a_gone_node_is_removed() {
        let leaving = World::new(4, &[1, 2, 3]).set(3, MemberState::Leaving);
        leaving.check(voters(&[1, 2, 4]));
        leaving.learner(4, None).check(None);
        let smaller = World::new(3, &[1, 2, 3]).set(3, MemberState::Leaving);
        smaller.check(voters(&[1, 2]));
        let alone = World::new(1, &[1]).set(1, MemberState::Leaving);
        alone.check(None);
        let gone = World::new(4, &[1, 2, 3])
            .set(4, MemberState::Leaving)
            .set(4, MemberState::Gone);
        gone.check(Some(Change::RemoveLearner(NodeId(4))));
    }

    #[test]
    fn voters_are_spread_over_the_zones() {
        let in_zones = |zones: &str, voters: &[u64]| {
            let mut world = World::new(u8::try_from(zones.len()).expect("few"), voters);
            for (number, zone) in (1..).zip(zones.chars()) {
                let mut described = join(&format!("n{number}"), number);
                described.zone = Some(zone.to_string().into());
                world.catalog.apply(Command::Join(described));
            }
            world
        };
        in_zones("aaabbbccc", &[1, 2, 3, 4, 5]).check(voters(&[1, 2, 4, 5, 7]));
        in_zones("aaabbbccc", &[1, 2, 4, 5, 7]).check(None);
        in_zones("aaabbbccc", &[1, 4, 6, 8, 9]).check(None);
        in_zones("aabbcc", &[1, 2, 3]).check(voters(&[1, 3, 5]));
        in_zones("aabbcc", &[1, 3, 5])
            .down(5, Duration::ZERO)
            .check(None);
        in_zones("aabbcc", &[1, 3, 5])
            .down(5, LONG)
            .check(voters(&[1, 3, 6]));
    }

    #[test]
    fn every_node_has_a_copy() {
        let mut missing = World::new(4, &[1, 2, 3]);
        missing.membership.learners.clear();
        missing.check(Some(Change::AddLearner(NodeId(4))));
    }

    #[test]
    fn no_change_leaves_a_minority_to_decide() {
        let mut world = World::new(5, &[1, 2, 3]).set(1, MemberState::Leaving);
        world.me = NodeId(2);
        world.check(voters(&[2, 3, 4]));
        let short = Duration::ZERO;
        let world = World::new(5, &[1, 2, 3]).set(1, MemberState::Leaving);
        let world = world.down(2, short).down(3, short);
        world.check(None);
    }

    #[test]
    fn a_leader_that_drains_is_followed_by_one_that_does_not() {
        let draining = || World::new(3, &[1, 2, 3]).set(1, MemberState::Draining);
        draining().check(Some(Change::TransferLeader(NodeId(2))));
        let down = draining().down(2, Duration::ZERO);
        down.check(Some(Change::TransferLeader(NodeId(3))));
        draining()
            .set(2, MemberState::Draining)
            .set(3, MemberState::Draining)
            .check(None);
    }

    #[test]
    fn a_leader_hands_over_before_it_loses_its_vote_and_changes_nothing_without_one() {
        let leaving = World::new(4, &[1, 2, 3]).set(1, MemberState::Leaving);
        leaving.check(Some(Change::TransferLeader(NodeId(2))));
        let mut removed = World::new(4, &[2, 3, 4]).set(1, MemberState::Leaving);
        removed = removed.set(1, MemberState::Gone);
        removed.check(Some(Change::TransferLeader(NodeId(2))));
    }

    #[test]
    fn a_change_in_progress_is_finished_first() {
        let mut world = World::new(4, &[1, 2, 3]);
        world.membership.changing = true;
        world.membership.learners.clear();
        world.check(voters(&[1, 2, 3]));
    }
}
