//! Combines the catalog and the observed state of the cluster to the message that clients get.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Member, MemberState, Phase, Plan};
use longhaul_cluster::controller::Contact;
use longhaul_cluster::meta::MetaStatus;
use longhaul_node::data_dir::hex;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::PartitionId;

/// The sources of a view of the cluster.
pub(super) struct ClusterView<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) status: &'a MetaStatus,
    /// The leader of each partition, as far as this node knows it.
    pub(super) leaders: &'a BTreeMap<PartitionId, Option<NodeId>>,
    pub(super) answered_by: NodeId,
    /// Whether a majority has confirmed the catalog and the state.
    pub(super) confirmed: bool,
}

impl ClusterView<'_> {
    pub(super) fn cluster(&self) -> wire::Cluster {
        let spec = &self.catalog.spec;
        let partitions: Vec<_> = self
            .plans()
            .take(self.catalog.map.count().into())
            .map(|(id, plan)| self.partition(id, plan))
            .collect();
        let members = self.catalog.members.present();
        wire::Cluster {
            cluster_id: hex(&spec.cluster_id),
            partition_count: self.catalog.map.count().into(),
            replicas: spec.replicas.into(),
            answered_by: self.answered_by.0,
            maybe_old: !self.confirmed,
            nodes: members
                .map(|(id, member)| self.node(id, member, &partitions))
                .collect(),
            partitions,
            meta_group: Some(wire::MetaGroup {
                leader: self.status.leader.map(|node| node.0),
                voters: self.status.voters.iter().map(|node| node.0).collect(),
            }),
        }
    }

    fn plans(&self) -> impl Iterator<Item = (PartitionId, &Plan)> {
        self.catalog.all_plans()
    }

    fn node(&self, id: NodeId, member: &Member, partitions: &[wire::Partition]) -> wire::Node {
        let described = &member.described;
        let held = self.plans().filter(|(_, plan)| plan.holds(id)).count();
        let led = partitions
            .iter()
            .filter(|it| it.leader == Some(id.0))
            .count();
        let contact = self.status.contacts.get(&id);
        wire::Node {
            id: id.0,
            name: described.name.to_string(),
            peers_address: described.addresses.peers.to_string(),
            clients_address: described.addresses.clients.to_string(),
            zone: described.zone.as_deref().unwrap_or_default().to_owned(),
            state: state(member.state).into(),
            contact: contact.map(|contact| contact_message(*contact)),
            replicas_held: count(held),
            partitions_led: count(led),
            replaced_by: member.replaced_by.map(|node| node.0),
        }
    }

    fn partition(&self, id: PartitionId, plan: &Plan) -> wire::Partition {
        let group = self.status.groups.get(&id);
        let learners = group.into_iter().flat_map(|group| &group.learners);
        wire::Partition {
            id: id.0.into(),
            lost: self.catalog.is_lost(id),
            leader: self.leader(id).map(|node| node.0),
            voters: plan.voters.iter().map(|node| node.0).collect(),
            wanted: plan.leaders().map(|node| node.0).collect(),
            range: self.catalog.map.range(id).map(|it| wire::HashRange {
                first: it.first(),
                bits: it.bits().into(),
            }),
            bytes: group.map_or(0, |it| it.bytes),
            commands_per_second: group.map_or(0, |it| it.commands_per_second),
            splitting_into: self
                .catalog
                .split()
                .filter(|it| it.parent == id)
                .map(|it| it.child.0.into()),
            r#move: plan.moving.map(|(change, phase)| wire::Move {
                add: change.add.map(|node| node.0),
                remove: change.remove.map(|node| node.0),
                phase: phase_message(phase).into(),
            }),
            damaged: group
                .into_iter()
                .flat_map(|group| &group.damaged)
                .map(|node| node.0)
                .collect(),
            behind: group
                .into_iter()
                .flat_map(|group| &group.behind)
                .map(|(node, &snapshots)| wire::Behind {
                    node: node.0,
                    snapshots,
                })
                .collect(),
            learners: learners
                .map(|(node, lag)| wire::Learner {
                    node: node.0,
                    lag: *lag,
                })
                .collect(),
        }
    }

    /// Returns the leader of a partition, unless that node is down: it may still consider itself the leader, but no
    /// other node can reach it.
    fn leader(&self, partition: PartitionId) -> Option<NodeId> {
        let reported = self.status.groups.get(&partition).map(|group| group.leader);
        let known = self.leaders.get(&partition).copied().flatten();
        let candidates = [reported, known].into_iter().flatten();
        candidates.into_iter().find(|node| !self.is_down(*node))
    }

    fn is_down(&self, node: NodeId) -> bool {
        matches!(self.status.contacts.get(&node), Some(Contact::Down(_)))
    }
}

fn state(state: MemberState) -> wire::NodeState {
    match state {
        MemberState::Active => wire::NodeState::Active,
        MemberState::Draining => wire::NodeState::Draining,
        MemberState::Leaving => wire::NodeState::Leaving,
        MemberState::Gone => wire::NodeState::Gone,
    }
}

fn phase_message(phase: Phase) -> wire::MovePhase {
    match phase {
        Phase::CatchingUp => wire::MovePhase::CatchingUp,
        Phase::Switching => wire::MovePhase::Switching,
    }
}

fn contact_message(contact: Contact) -> wire::Contact {
    let (up, since) = match contact {
        Contact::Up(since) => (true, since),
        Contact::Down(since) => (false, since),
    };
    wire::Contact {
        up,
        milliseconds: milliseconds(since),
    }
}

pub(super) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn count(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
