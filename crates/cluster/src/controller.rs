//! The controller: computes the next steps from the catalog and the observed state of the cluster.
//!
//! It keeps no state of its own. The catalog has every move that was begun, and the groups show which steps are done.
//! So after a failure, the next leader's controller continues from any point.
//!
//! | observed | step |
//! |---|---|
//! | the wanted placement does not fit the usable nodes | want the one that needs the fewest moves |
//! | a partition's replicas are not on the wanted nodes, and the nodes concerned take part in no move | begin a move |
//! | a move whose new replica is not in its group | add it to the group as a learner |
//! | a move whose new replica has nearly all of the log | record that the voters change now |
//! | a leader that loses its replica when the voters change | transfer leadership |
//! | voters that differ from those after the move | change the voters |
//! | voters that are those after the move | record the end of the move |
//! | a learner that belongs to no move | remove it from its group |
//! | a leader other than the wanted one, while both nodes have been up for long enough and no replica is behind | transfer leadership, unless that keeps failing: see `controller/failed_transfers.rs` |
//! | too few partitions, or one that is too large and would get smaller | begin a split: see `controller/splits.rs` |
//! | a node that stays busier than the others | choose another leader for one of its partitions: see `controller/load.rs` |
//! | a leaving member without replicas | record that it is gone |

mod failed_transfers;
mod load;
mod sizes;
mod splits;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_placement::{Candidate, Placement};
use longhaul_types::{NodeId, PartitionId, PartitionMap};

pub use self::failed_transfers::FailedTransfers;
pub use self::load::BusyNodes;
pub use self::sizes::{Size, UsualDensity};
pub use self::splits::{Obstacle, obstacle};
use crate::catalog::{Catalog, Command, MemberState, Move, Phase, Plan, same};

/// Entries that a learner may still lack when it becomes a voter. They are few enough to be sent in one round.
pub const LAG_MAX: u64 = 1_000;

/// Settings of the controller.
#[derive(Clone, Debug)]
pub struct Config {
    /// A node that is silent for this long loses its replicas to other nodes.
    pub replace_after: Duration,
    /// Leadership moves to the wanted leader once both nodes have been up for this long.
    pub steady_after: Duration,
    /// Whether the controller begins splits.
    pub auto_split: bool,
    /// It splits partitions that have more bytes than this.
    pub split_bytes: u64,
    /// Leadership moves away from a node that has been busier than the others for this long; zero for never.
    pub balance_after: Duration,
    /// Computes the steps of a pass: [`steps`], unless a simulation plants a bug.
    pub steps: fn(&Catalog, &Observed, &Config) -> Vec<Step>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            replace_after: Duration::from_secs(600),
            steady_after: Duration::from_secs(30),
            auto_split: false,
            split_bytes: u64::MAX,
            balance_after: Duration::ZERO,
            steps,
        }
    }
}

/// The observed state of the cluster. Any part of it may be outdated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// Since when each node has been up or down. A node that is missing here has not been seen by this controller yet,
    /// so nothing is concluded about it.
    pub nodes: BTreeMap<NodeId, Contact>,
    /// The groups whose leader has reported them.
    pub groups: BTreeMap<PartitionId, Group>,
    /// The reports of the nodes that have responded.
    pub reports: BTreeMap<NodeId, Report>,
    /// For how long nodes have been busier than the others: see [`BusyNodes`].
    pub busy: BTreeMap<NodeId, Duration>,
    /// The nodes that have lately failed to take a leadership over: see [`FailedTransfers`].
    pub unfit_to_lead: BTreeSet<NodeId>,
}

/// The report of a node about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The file system with its data, if known.
    pub disk: Option<DiskSpace>,
    /// The child of the split that its replica has prepared or applied.
    pub prepared: Option<PartitionId>,
    /// Whether it is handing its partitions over, because it stops.
    pub is_stopping: bool,
}

/// The size of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// All of it.
    pub bytes: u64,
    /// The part that is free.
    pub free_bytes: u64,
}

/// Whether a node is up, and for how long that has been so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// It has been up for this long.
    Up(Duration),
    /// It has been down for this long.
    Down(Duration),
}

/// A group as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The leader.
    pub leader: NodeId,
    /// The voters; during a change, the voters after it.
    pub voters: Vec<NodeId>,
    /// Whether a change of members is in progress.
    pub changing: bool,
    /// The replicas that do not vote, and how many entries each of them lacks, if known.
    pub learners: BTreeMap<NodeId, Option<u64>>,
    /// The replicas that get a snapshot or lack much of the log, and how many snapshots each was sent since it fell behind.
    pub behind: BTreeMap<NodeId, u32>,
    /// The nodes that report a damaged replica. The leader does not know them, so they are added from their own reports.
    pub damaged: Vec<NodeId>,
    /// Size of the leader's files.
    pub bytes: u64,
    /// Commands that it has applied per second, in about the last half minute.
    pub commands_per_second: u64,
}

impl Group {
    /// Returns whether the replica on `node` is neither behind nor damaged.
    fn is_sound(&self, node: NodeId) -> bool {
        !self.behind.contains_key(&node) && !self.damaged.contains(&node)
    }

    /// Returns whether a move would leave only damaged voters, although there is an intact one now.
    fn loses_last_intact(&self, plan: &Plan) -> bool {
        let has_intact = |voters: &[NodeId]| voters.iter().any(|it| !self.damaged.contains(it));
        has_intact(&plan.voters) && !has_intact(&plan.next_voters())
    }
}

/// A step towards the wanted state. A step may be done twice and may fail, because the next pass computes all steps
/// anew.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Change the catalog.
    Decide(Command),
    /// Make the group's leader add a learner.
    AddLearner {
        /// The group.
        partition: PartitionId,
        /// The new replica's node.
        node: NodeId,
    },
    /// Make the group's leader change the voters. Learners that are not among the new voters are removed from the
    /// group.
    ChangeVoters {
        /// The group.
        partition: PartitionId,
        /// The voters afterwards.
        voters: Vec<NodeId>,
    },
    /// Make the group's leader transfer its leadership.
    TransferLeader {
        /// The group.
        partition: PartitionId,
        /// The next leader.
        to: NodeId,
    },
    /// Make the group's leader propose its split.
    Split {
        /// The group.
        partition: PartitionId,
        /// The map after the split.
        map: PartitionMap,
        /// The first voters of the child.
        voters: Vec<NodeId>,
    },
}

/// Returns the next steps. No step needs the result of another one.
#[must_use]
pub fn steps(catalog: &Catalog, observed: &Observed, config: &Config) -> Vec<Step> {
    let pass = Pass {
        catalog,
        observed,
        config,
    };
    if let Some(replicas) = pass.replacement() {
        return vec![Step::Decide(Command::Want { replicas })];
    }
    let mut steps: Vec<Step> = pass
        .plans()
        .filter_map(|(partition, plan)| pass.next_of_move(partition, plan))
        .collect();
    let split = pass.next_of_split();
    // The catalog would reject to move the partition whose split begins in this pass.
    if !matches!(split, Some(Step::Decide(Command::BeginSplit(_)))) {
        steps.extend(pass.new_moves());
    }
    steps.extend(split);
    steps.extend(pass.transfers());
    steps.extend(pass.relieve_busy_node());
    steps.extend(pass.departures());
    steps
}

struct Pass<'a> {
    catalog: &'a Catalog,
    observed: &'a Observed,
    config: &'a Config,
}

impl Pass<'_> {
    fn plans(&self) -> impl Iterator<Item = (PartitionId, &Plan)> {
        self.catalog.all_plans()
    }

    /// Returns another placement, if the usable nodes call for one.
    fn replacement(&self) -> Option<Vec<Vec<NodeId>>> {
        let spec = &self.catalog.spec;
        let candidates = self.candidates();
        let replicas = usize::from(spec.replicas);
        // If too few nodes are usable, no replica moves: a replica on an unreachable node is better than none.
        let holding = self.plans().map(|(_, plan)| plan.wanted.len()).max();
        if candidates.len() < replicas.min(holding.unwrap_or_default()) {
            return None;
        }
        let full = self.full_nodes();
        let from =
            |present: &[Vec<NodeId>]| Placement::avoiding(&full, present, replicas, &candidates);
        let wanted: Vec<_> = self.plans().map(|(_, plan)| plan.wanted.clone()).collect();
        let waits_for_room = |plan: &Plan| {
            plan.wanted
                .iter()
                .any(|node| full.contains(node) && !plan.holds(*node))
        };
        let placement = if holding == Some(0) && self.catalog.map.parents().is_empty() {
            Placement::first(spec.partitions, replicas, &candidates)
        } else if from(&wanted).into_replicas() == wanted
            && !self.catalog.plans.iter().any(waits_for_room)
        {
            return None;
        } else {
            from(&Vec::from_iter(
                self.plans().map(|(id, plan)| self.present(id, plan)),
            ))
        };
        Some(placement.into_replicas()).filter(|it| *it != wanted)
    }

    /// Returns the nodes that have the replicas of a partition, or are getting them; the leader first.
    fn present(&self, partition: PartitionId, plan: &Plan) -> Vec<NodeId> {
        let is_given_up = plan.learner().is_some_and(|node| !self.is_usable(node));
        let mut nodes = if is_given_up {
            plan.voters.clone()
        } else {
            plan.next_voters()
        };
        let leader = self
            .observed
            .groups
            .get(&partition)
            .map(|group| group.leader);
        nodes.sort_by_key(|node| (plan.wanted.first() != Some(node), leader != Some(*node)));
        nodes
    }

    /// Returns whether a node may hold replicas: it is neither leaving, nor has it been down for too long.
    fn is_usable(&self, node: NodeId) -> bool {
        let lost = matches!(self.observed.nodes.get(&node), Some(Contact::Down(since)) if *since >= self.config.replace_after);
        let member = self.catalog.members.get(node);
        member.is_some_and(|member| member.state.may_hold()) && !lost
    }

    fn candidates(&self) -> Vec<Candidate> {
        let members = self.catalog.members.present();
        let usable = members.filter(|(node, _)| self.is_usable(*node));
        let candidate = usable.map(|(node, member)| Candidate {
            node,
            zone: member.described.zone.clone(),
        });
        candidate.collect()
    }

    fn next_of_move(&self, partition: PartitionId, plan: &Plan) -> Option<Step> {
        let group = self.observed.groups.get(&partition)?;
        let Some((change, phase)) = plan.moving else {
            // A learner without a move belonged to a move that was dropped. Its node has deleted the data, so it must
            // be added again if it is wanted again.
            let settled = !group.changing && same(&plan.voters, &group.voters);
            let voters = plan.voters.clone();
            return (settled && !group.learners.is_empty())
                .then_some(Step::ChangeVoters { partition, voters });
        };
        match phase {
            // Wait for the change in progress. If its leader is lost, the next leader commits it.
            Phase::CatchingUp if group.changing => None,
            // Wait until a damaged replica has been rebuilt from the one that is to be removed.
            Phase::CatchingUp if group.loses_last_intact(plan) => None,
            Phase::CatchingUp => match change.add {
                Some(node) if !group.voters.contains(&node) => match group.learners.get(&node) {
                    None => Some(Step::AddLearner { partition, node }),
                    Some(Some(lag)) if *lag <= LAG_MAX && group.is_sound(node) => {
                        Some(switch(partition, change.add))
                    }
                    Some(_) => None,
                },
                _ => Some(switch(partition, change.add)),
            },
            Phase::Switching => {
                let voters = plan.next_voters();
                // If a leader is lost during the change, the group stays between the old and the new voters until the
                // controller asks again. Asking for a change that is in progress does no harm.
                if !group.changing && same(&voters, &group.voters) {
                    Some(Step::Decide(Command::Settle { partition, voters }))
                } else if let Some(to) = self.successor(plan, group, &voters) {
                    (!self.is_unfit(to)).then_some(Step::TransferLeader { partition, to })
                } else {
                    Some(Step::ChangeVoters { partition, voters })
                }
            }
        }
    }

    /// Returns the voter that has to lead before the present leader is removed from the voters. A leader that removes itself
    /// and crashes may be the only node with that entry. It then neither campaigns nor votes for nodes that lack it.
    fn successor(&self, plan: &Plan, group: &Group, voters: &[NodeId]) -> Option<NodeId> {
        if group.changing || voters.contains(&group.leader) {
            return None;
        }
        let stay = |node: &NodeId| {
            voters.contains(node) && group.voters.contains(node) && self.is_up(*node)
        };
        let candidates = plan.wanted.iter().chain(voters).copied().filter(stay);
        candidates.min_by_key(|node| {
            let is_sound = group.is_sound(*node);
            (!is_sound, self.is_unfit(*node), !self.may_lead(*node))
        })
    }

    /// Returns the moves to begin. A node takes part in one move at a time.
    fn new_moves(&self) -> Vec<Step> {
        let moving = self.plans().filter_map(|(_, plan)| plan.moving);
        let nodes = moving.flat_map(|(change, _)| [change.add, change.remove]);
        let mut busy: BTreeSet<NodeId> = nodes.flatten().collect();
        let (mut steps, full) = (Vec::new(), self.full_nodes());
        for (partition, plan) in self
            .plans()
            .filter(|(id, _)| !self.catalog.is_in_split(*id))
        {
            let nodes = |change: &Move| [change.add, change.remove].into_iter().flatten();
            let has_room = |change: &Move| change.add.is_none_or(|node| !full.contains(&node));
            let is_free =
                |change: &Move| has_room(change) && nodes(change).all(|node| !busy.contains(&node));
            let mut moves = self.best_moves(plan).into_iter();
            if let Some(change) = moves.find(|it| is_free(it) && self.may_begin(plan, *it)) {
                busy.extend(nodes(&change));
                steps.push(Step::Decide(Command::Move { partition, change }));
            }
        }
        steps
    }

    /// Returns the next moves of a partition after which its replicas are in the most zones. Those that replace a lost or leaving
    /// replica come first.
    fn best_moves(&self, plan: &Plan) -> Vec<Move> {
        let zones = |change: &Move| {
            let voters = plan.voters_after(*change).into_iter();
            BTreeSet::from_iter(voters.map(|node| self.catalog.members.zone(node).ok_or(node)))
                .len()
        };
        let mut moves = plan.next_moves();
        let most = moves.iter().map(zones).max();
        moves.retain(|change| Some(zones(change)) == most);
        moves.sort_by_key(|change| change.remove.is_some_and(|node| self.is_usable(node)));
        moves
    }

    /// Returns whether the nodes that keep or get a replica in a move are up. A node that loses its replica in a later move
    /// because it is lost or leaving may be down, while the others are a majority. Otherwise that move would never begin.
    fn may_begin(&self, plan: &Plan, change: Move) -> bool {
        let after = plan.voters_after(change);
        let mut down = after.iter().filter(|node| !self.is_up(**node));
        let is_replaced = |node: &NodeId| !self.is_usable(*node) && !plan.wanted.contains(node);
        let has_majority = |voters: &[NodeId]| {
            voters.iter().filter(|node| self.is_up(**node)).count() * 2 > voters.len()
        };
        let has_majorities = has_majority(&plan.voters) && has_majority(&after);
        down.all(|node| is_replaced(node) && has_majorities)
    }

    /// Returns the transfers of leadership to the wanted leaders. A node takes part in one at a time.
    fn transfers(&self) -> Vec<Step> {
        let mut busy = BTreeSet::new();
        let transfers = self.plans().filter_map(|(partition, plan)| {
            let group = self.observed.groups.get(&partition)?;
            let from = group.leader;
            let to = if self.may_lead(from) {
                let wanted = self.wanted_leader(plan, group);
                wanted.filter(|node| !self.is_unfit(*node))?
            } else {
                let mut leaders = self.possible_leaders(plan, group);
                leaders.find(|node| !self.is_unfit(*node))?
            };
            let settled = plan.moving.is_none()
                && !group.changing
                && group.voters.contains(&to)
                && !self.catalog.is_in_split(partition);
            // Another leader would have to begin a snapshot anew, and has not held its log for it.
            let catches_up = group.behind.keys().any(|node| self.is_up(*node));
            // Do not wait if the current leader should not lead, because an operator may want to stop that node.
            let steady =
                !self.may_lead(from) || (self.is_steady(to) && self.is_steady(from) && !catches_up);
            let is_free = !busy.contains(&from) && !busy.contains(&to);
            (settled && steady && from != to && is_free).then(|| {
                busy.extend([from, to]);
                Step::TransferLeader { partition, to }
            })
        });
        transfers.collect()
    }

    /// Returns a step for each leaving member that has no replica and is to get none.
    fn departures(&self) -> impl Iterator<Item = Step> {
        let leaving = self.catalog.members.present();
        let leaving = leaving.filter(|(_, member)| member.state == MemberState::Leaving);
        let free = leaving.filter(|(node, _)| {
            let has_part = |plan: &Plan| plan.holds(*node) || plan.wanted.contains(node);
            !self.catalog.plans.iter().any(has_part)
        });
        free.map(|(node, _)| {
            let state = MemberState::Gone;
            Step::Decide(Command::SetState { node, state })
        })
    }

    fn wanted_leader(&self, plan: &Plan, group: &Group) -> Option<NodeId> {
        self.possible_leaders(plan, group).next()
    }

    /// Returns the wanted nodes that may lead, are up, and are neither behind nor damaged, in the order of preference.
    fn possible_leaders(&self, plan: &Plan, group: &Group) -> impl Iterator<Item = NodeId> {
        plan.leaders()
            .filter(|node| self.may_lead(*node) && self.is_up(*node) && group.is_sound(*node))
    }

    fn is_unfit(&self, node: NodeId) -> bool {
        self.observed.unfit_to_lead.contains(&node)
    }

    fn may_lead(&self, node: NodeId) -> bool {
        let member = self.catalog.members.get(node);
        let is_stopping = self
            .observed
            .reports
            .get(&node)
            .is_some_and(|it| it.is_stopping);
        member.is_some_and(|member| member.state == MemberState::Active) && !is_stopping
    }

    fn is_up(&self, node: NodeId) -> bool {
        matches!(self.observed.nodes.get(&node), Some(Contact::Up(_)))
    }

    fn is_steady(&self, node: NodeId) -> bool {
        matches!(self.observed.nodes.get(&node), Some(Contact::Up(since)) if *since >= self.config.steady_after)
    }
}

fn switch(partition: PartitionId, add: Option<NodeId>) -> Step {
    Step::Decide(Command::Switch { partition, add })
}
