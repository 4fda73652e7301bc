//! Checks whether a change that an operator requests is allowed in the present state of the cluster.
//!
//! | requested state | rejected |
//! |---|---|
//! | active | while the node is leaving |
//! | draining | if no other node could lead its partitions |
//! | leaving | if the remaining nodes are too few for all replicas |
//! | gone | while the node holds replicas, or is not leaving |
//! | another leader of a partition | if that node has no intact voting replica, is down, or is not active |
//! | a split | for each [`Obstacle`] |
//!
//! A state that the node has already is always allowed.

use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Member, MemberState, Split};
use longhaul_cluster::controller::{Contact, Observed, Obstacle, obstacle};
use longhaul_cluster::meta::MetaStatus;
use longhaul_replication::NodeId;
use longhaul_types::PartitionId;
use longhaul_types::limits::PARTITIONS_MAX;

/// The time that a new member has to respond to its first ping.
const FIRST_CONTACT: Duration = Duration::from_secs(5);

/// The reason why a change is rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Rejected {
    /// The node or partition does not exist.
    Unknown(String),
    /// The present state does not allow it. The text says what to do first.
    NotNow(String),
}

/// The id or name of a node in a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NodeRef {
    Id(u64),
    Name(String),
}

/// The state of the cluster that requests are checked against.
pub(super) struct Cluster<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) status: &'a MetaStatus,
}

impl Cluster<'_> {
    /// Returns the member that a request refers to.
    pub(super) fn find(&self, called: &NodeRef) -> Result<(NodeId, &Member), Rejected> {
        let members = &self.catalog.members;
        let found = match called {
            NodeRef::Id(id) => Some(NodeId(*id)),
            NodeRef::Name(name) => members.named(name),
        };
        let found = found.and_then(|node| Some((node, members.get(node)?)));
        found.ok_or_else(|| {
            Rejected::Unknown(match called {
                NodeRef::Id(id) => {
                    format!("no member of the cluster has ID {id}; IDs of removed nodes are never reused")
                }
                NodeRef::Name(name) => {
                    let name = longhaul_types::excerpt::of(name);
                    format!("no member of the cluster is named {name}")
                }
            })
        })
    }

    /// Returns the id of the node that a request refers to, if it has left the cluster.
    pub(super) fn gone(&self, called: &NodeRef) -> Option<NodeId> {
        let members = &self.catalog.members;
        if self.find(called).is_ok() {
            return None;
        }
        members.gone(|node, name| match called {
            NodeRef::Id(id) => node.0 == *id,
            NodeRef::Name(called) => name == called,
        })
    }

    /// Checks whether the state of a node may be changed to `wanted`; with `only_if_down`, only if the node is down.
    pub(super) fn check_transition(
        &self,
        (node, member): (NodeId, &Member),
        wanted: MemberState,
        only_if_down: bool,
    ) -> Result<(), Rejected> {
        if member.state == wanted {
            return Ok(());
        }
        let name = &member.described.name;
        if only_if_down && !self.is_down(node) {
            return Err(Rejected::NotNow(format!(
                "{name} is up, or not known to be down; stop it before you replace it, or decommission it"
            )));
        }
        match (member.state, wanted) {
            (
                MemberState::Leaving | MemberState::Gone,
                MemberState::Active | MemberState::Draining,
            ) => Err(Rejected::NotNow(format!(
                "{name} is leaving, which is final; once it is gone, it can join again with an empty data directory"
            ))),
            (_, MemberState::Draining) => self.may_drain(node, name),
            (_, MemberState::Leaving) => self.may_leave(node, name),
            (_, MemberState::Gone) => self.may_go(node, member),
            (_, MemberState::Active) => Ok(()),
        }
    }

    fn may_drain(&self, node: NodeId, name: &str) -> Result<(), Rejected> {
        let mut others = self.catalog.members.present();
        let leads = others.any(|(other, member)| {
            other != node && member.state == MemberState::Active && !self.is_down(other)
        });
        match leads {
            true => Ok(()),
            false => Err(Rejected::NotNow(format!(
                "no other node is active and up to lead instead of {name}; resume or start one first"
            ))),
        }
    }

    /// Checks that enough other nodes can hold the replicas of a node that leaves.
    fn may_leave(&self, node: NodeId, name: &str) -> Result<(), Rejected> {
        let plans = &self.catalog.plans;
        let holds = plans
            .iter()
            .any(|plan| plan.holds(node) || plan.wanted.contains(&node));
        let needed = self.replicas_needed();
        let others = self.usable().filter(|other| *other != node).count();
        if !holds || others >= needed {
            return Ok(());
        }
        let missing = needed - others;
        let nodes = if missing == 1 { "node" } else { "nodes" };
        Err(Rejected::NotNow(format!(
            "each partition has {needed} replicas, and without {name} only {others} nodes that are up could hold them: \
             {missing} {nodes} must join, or come back, first"
        )))
    }

    /// Returns how many nodes can leave one after the other while the remaining ones hold all replicas.
    pub(super) fn removable(&self) -> usize {
        self.usable().count().saturating_sub(self.replicas_needed())
    }

    /// Returns the number of replicas that each partition should have now.
    fn replicas_needed(&self) -> usize {
        let plans = self.catalog.plans.iter();
        plans
            .map(|plan| plan.wanted.len())
            .max()
            .unwrap_or_default()
    }

    /// Returns the nodes that are up and can hold replicas.
    fn usable(&self) -> impl Iterator<Item = NodeId> {
        let members = self.catalog.members.present();
        let usable = members.filter(|(node, member)| {
            member.state.may_hold() && (!self.is_down(*node) || self.has_just_joined(*node))
        });
        usable.map(|(node, _)| node)
    }

    /// Returns whether a node is down only because it has not responded to its first ping yet.
    fn has_just_joined(&self, node: NodeId) -> bool {
        let contact = self.status.contacts.get(&node);
        matches!(contact, Some(Contact::Down(since)) if *since < FIRST_CONTACT)
            && self.catalog.held_by(node).next().is_none()
    }

    fn may_go(&self, node: NodeId, member: &Member) -> Result<(), Rejected> {
        let name = &member.described.name;
        match self.catalog.held_by(node).count() {
            0 if member.state == MemberState::Leaving => Ok(()),
            0 => Err(Rejected::NotNow(format!(
                "{name} is {}; decommission it, and it is removed once it holds no replicas",
                member.state
            ))),
            held => Err(Rejected::NotNow(format!(
                "{name} still holds replicas of {held} partitions; decommission it, and it is removed once it holds no \
                 replicas"
            ))),
        }
    }

    /// Checks whether a node can become the leader of a partition.
    pub(super) fn may_lead(
        &self,
        partition: u32,
        (node, member): (NodeId, &Member),
    ) -> Result<PartitionId, Rejected> {
        let name = &member.described.name;
        let id = self.partition(partition)?;
        let plan = &self.catalog.plans[usize::from(id.0)];
        if !plan.voters.contains(&node) {
            return Err(Rejected::NotNow(format!(
                "{name} has no voting replica of partition {partition}, so it cannot lead it"
            )));
        }
        if member.state != MemberState::Active {
            return Err(Rejected::NotNow(format!(
                "{name} is {}, and only active nodes lead partitions",
                member.state
            )));
        }
        if self.is_down(node) {
            return Err(Rejected::NotNow(format!("{name} is down")));
        }
        let group = self.status.groups.get(&id);
        if group.is_some_and(|it| it.damaged.contains(&node)) {
            return Err(Rejected::NotNow(format!(
                "the replica of partition {partition} on {name} is damaged; wait until it has been rebuilt"
            )));
        }
        Ok(id)
    }

    /// Returns the split of a partition if it is in progress or can begin.
    pub(super) fn may_split(&self, partition: u32) -> Result<Split, Rejected> {
        let id = self.partition(partition)?;
        let MetaStatus {
            contacts: nodes,
            groups,
            reports,
            ..
        } = self.status.clone();
        let observed = Observed {
            nodes,
            groups,
            reports,
            ..Observed::default()
        };
        let name = |node| {
            self.catalog
                .members
                .get(node)
                .map_or("a removed node", |it| &it.described.name)
        };
        let reason = match obstacle(self.catalog, &observed, id).filter(|it| *it != Obstacle::OtherSplit(id)) {
            None => return Ok(self.catalog.next_split(id)),
            Some(Obstacle::OtherSplit(other)) => format!("partition {other} is being split; wait until \
                                                          `longhaul partition list` shows that the split has finished"),
            Some(Obstacle::Limit) => format!("a cluster has at most {PARTITIONS_MAX} partitions, each with at least 1/65536 of the instances"),
            Some(Obstacle::Lost(lost)) => format!("partition {lost} has lost its data; restore a backup"),
            Some(Obstacle::Moving) => "one of its replicas is being moved; wait until `longhaul partition list` shows no move".to_owned(),
            Some(Obstacle::NoLeader) => "it has no leader; see `longhaul cluster health`".to_owned(),
            Some(Obstacle::NotCurrent(node)) => format!("its replica on {} is down, behind or damaged; start that node, or wait for it", name(node)),
            Some(Obstacle::NoRoom(node)) => format!("{} needs twice its size in free disk space; free up space there", name(node)),
        };
        Err(Rejected::NotNow(format!(
            "partition {id} cannot be split: {reason}"
        )))
    }

    fn partition(&self, number: u32) -> Result<PartitionId, Rejected> {
        let map = &self.catalog.map;
        let unknown = || {
            Rejected::Unknown(format!(
                "partition {number} does not exist; run `longhaul partition list`"
            ))
        };
        map.all()
            .find(|it| u32::from(it.0) == number)
            .ok_or_else(unknown)
    }

    fn is_down(&self, node: NodeId) -> bool {
        matches!(self.status.contacts.get(&node), Some(Contact::Down(_)))
    }
}
