//! Tests of the Admin service with fake clusters.

mod healthy;
mod serving;
mod wanting;
mod work_findings;

use std::time::Duration;

use longhaul_cluster::catalog::{Addresses, Catalog, ClusterSpec, Command, Join, Move};
use longhaul_cluster::controller::{Contact, Group};
use longhaul_cluster::meta::MetaStatus;
use longhaul_replication::NodeId;
use longhaul_types::{PartitionCount, PartitionId};

/// The catalog and the observed state of a fake cluster.
#[derive(Clone)]
pub(super) struct MadeUp {
    pub(super) catalog: Catalog,
    pub(super) status: MetaStatus,
}

/// Creates a cluster of nodes `n1`, `n2` … that are all up. It has two partitions with up to three replicas, led by
/// `n1`.
pub(super) fn of_nodes(count: u8) -> MadeUp {
    let spec = ClusterSpec {
        cluster_id: [7; 16],
        partitions: PartitionCount::new(2).expect("a power of two"),
        replicas: 3,
        token_key: [0; 32],
    };
    let joins = (1..=count).map(|number| Join {
        directory: [number; 16],
        name: format!("n{number}").into(),
        addresses: Addresses {
            peers: format!("n{number}:8081").into(),
            clients: format!("n{number}:8080").into(),
        },
        zone: (number == 1).then(|| "a".into()),
    });
    let mut made_up = MadeUp {
        catalog: Catalog::found(spec, joins.collect()),
        status: MetaStatus::default(),
    };
    let nodes: Vec<NodeId> = (1..=count).map(|number| NodeId(number.into())).collect();
    let replicas: Vec<NodeId> = nodes.iter().copied().take(3).collect();
    made_up.apply(Command::Want {
        replicas: vec![replicas.clone(), replicas.clone()],
    });
    let status = &mut made_up.status;
    status.leader = nodes.first().copied();
    status.voters = nodes.iter().copied().take(3).collect();
    let up = Contact::Up(Duration::from_secs(60));
    status.contacts = nodes.iter().map(|node| (*node, up)).collect();
    let group = Group {
        bytes: 0,
        commands_per_second: 0,
        leader: NodeId(1),
        voters: replicas,
        changing: false,
        learners: [].into(),
        behind: [].into(),
        damaged: Vec::new(),
    };
    status.groups = [PartitionId(0), PartitionId(1)]
        .map(|partition| (partition, group.clone()))
        .into();
    made_up
}

impl MadeUp {
    pub(super) fn apply(&mut self, command: Command) {
        self.catalog.apply(command);
    }

    pub(super) fn goes_down(&mut self, node: u64) {
        let down = Contact::Down(Duration::from_secs(90));
        self.status.contacts.insert(NodeId(node), down);
    }

    /// Begins to move a replica of partition 1.
    pub(super) fn moves(&mut self, wanted: [u64; 3], change: Move) {
        let kept = self.catalog.plans[0].wanted.clone();
        self.apply(Command::Want {
            replicas: vec![kept, wanted.map(NodeId).to_vec()],
        });
        self.apply(Command::Move {
            partition: PartitionId(1),
            change,
        });
        assert!(self.catalog.plans[1].moving.is_some());
    }
}
