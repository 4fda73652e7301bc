//! Controls which nodes lead partitions.
//!
//! Each partition has a list of preferred nodes. The first one that is not drained leads the partition, and the cluster
//! moves the leadership back to it after any other transfer. To keep a node from leading, the benchmark therefore
//! drains it.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use longhaul_cli::operate::Connection;
use longhaul_proto::admin::v1 as wire;
use tokio::time::sleep;
use wire::{
    NodeState, set_node_state_request as state_request, transfer_leader_request as transfer,
};

const LOOK_INTERVAL: Duration = Duration::from_millis(100);
const DONE_WITHIN: Duration = Duration::from_secs(60);

/// The nodes that should lead partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Lead {
    /// Every node.
    All,
    /// This number of nodes, chosen so that they share the partitions as evenly as possible.
    Some(usize),
    /// All nodes except the one with this name.
    AllBut(String),
}

/// Makes exactly these nodes lead partitions. Returns their names when every partition has its preferred leader and no
/// replica is being moved.
pub(crate) async fn arrange(admin: &mut Connection, lead: Lead) -> anyhow::Result<Vec<String>> {
    let began = Instant::now();
    let leading = lead.nodes(&admin.cluster().await?);
    ensure!(!leading.is_empty(), "no node is left to lead");
    for (state, chosen) in [(NodeState::Active, true), (NodeState::Draining, false)] {
        for node in admin.cluster().await?.nodes {
            if node.state() != state && leading.contains(&node.id) == chosen {
                let request = wire::SetNodeStateRequest {
                    node: Some(state_request::Node::Id(node.id)),
                    state: state.into(),
                    only_if_down: false,
                };
                admin.set_node_state(request).await?;
            }
        }
    }
    loop {
        let cluster = admin.cluster().await?;
        let Some(astray) = astray(&cluster, &leading) else {
            let nodes = cluster.nodes.into_iter();
            let named = nodes.filter(|node| leading.contains(&node.id));
            return Ok(named.map(|node| node.name).collect());
        };
        ensure!(
            began.elapsed() < DONE_WITHIN,
            "after {DONE_WITHIN:?}, partition {} still has the wrong leader or is moving: {astray:?}",
            astray.id
        );
        if let Some(to) = owner(astray, &leading) {
            // Ignore a failure: the next iteration finds the partition again and retries.
            let _ = hand_over(admin, astray.id, to).await;
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Transfers the leadership of partition number `nth`, modulo the number of partitions, to the next node in its list.
pub(crate) async fn move_on(admin: &mut Connection, nth: usize) -> anyhow::Result<()> {
    let cluster = admin.cluster().await?;
    let partition = &cluster.partitions[nth % cluster.partitions.len()];
    let to = next(partition).with_context(|| format!("no other node can lead {partition:?}"))?;
    hand_over(admin, partition.id, to).await
}

async fn hand_over(admin: &mut Connection, partition: u32, to: u64) -> anyhow::Result<()> {
    let to = Some(transfer::To::Id(to));
    admin
        .transfer_leader(wire::TransferLeaderRequest { partition, to })
        .await?;
    Ok(())
}

impl Lead {
    fn nodes(&self, cluster: &wire::Cluster) -> Vec<u64> {
        let all = || cluster.nodes.iter();
        match self {
            Self::All => all().map(|node| node.id).collect(),
            Self::AllBut(name) => {
                let others = all().filter(|node| node.name != *name);
                others.map(|node| node.id).collect()
            }
            Self::Some(count) => most_even(cluster, *count),
        }
    }
}

/// Returns the `count` nodes for which the busiest of them leads the fewest partitions.
fn most_even(cluster: &wire::Cluster, count: usize) -> Vec<u64> {
    let choices =
        (0..1_u32 << cluster.nodes.len()).filter(|bits| bits.count_ones() as usize == count);
    let nodes = |bits: u32| -> Vec<u64> {
        let numbered = cluster.nodes.iter().enumerate();
        numbered
            .filter(|(nth, _)| bits >> nth & 1 == 1)
            .map(|(_, node)| node.id)
            .collect()
    };
    let busiest = |leading: &Vec<u64>| {
        let led = |node: &u64| {
            let partitions = cluster.partitions.iter();
            partitions
                .filter(|partition| owner(partition, leading) == Some(*node))
                .count()
        };
        leading.iter().map(led).max()
    };
    choices.map(nodes).min_by_key(busiest).unwrap_or_default()
}

/// Returns the node that leads a partition if only the nodes in `leading` may lead.
fn owner(partition: &wire::Partition, leading: &[u64]) -> Option<u64> {
    let mut wanted = partition.wanted.iter().copied();
    wanted.find(|node| leading.contains(node))
}

/// Returns a partition that does not have its preferred leader yet or whose replicas are moving.
fn astray<'a>(cluster: &'a wire::Cluster, leading: &[u64]) -> Option<&'a wire::Partition> {
    cluster.partitions.iter().find(|partition| {
        let owner = owner(partition, leading);
        owner.is_none()
            || partition.leader != owner
            || partition.r#move.is_some()
            || partition.voters.len() != partition.wanted.len()
    })
}

/// Returns the node after the current leader in the partition's list, or `None` if there is no other one.
fn next(partition: &wire::Partition) -> Option<u64> {
    let leader = partition
        .wanted
        .iter()
        .position(|node| Some(*node) == partition.leader)?;
    let next = partition.wanted[(leader + 1) % partition.wanted.len()];
    (Some(next) != partition.leader).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a cluster with the nodes 1 to 3, whose partitions are led by the first node in their lists.
    fn cluster(wanted: &[[u64; 3]]) -> wire::Cluster {
        let node = |id| wire::Node {
            id,
            name: format!("n{id}"),
            ..wire::Node::default()
        };
        let partition = |(id, wanted): (u32, &[u64; 3])| wire::Partition {
            id,
            leader: Some(wanted[0]),
            voters: wanted.to_vec(),
            wanted: wanted.to_vec(),
            ..wire::Partition::default()
        };
        wire::Cluster {
            nodes: (1..=3).map(node).collect(),
            partitions: (0..).zip(wanted).map(partition).collect(),
            ..wire::Cluster::default()
        }
    }

    #[test]
    fn chosen_nodes_share_the_partitions_evenly() {
        // Without node 1, node 2 would lead three partitions. Without node 3, each of the others leads two.
        let uneven = cluster(&[[1, 2, 3], [1, 2, 3], [2, 1, 3], [3, 2, 1]]);
        for (lead, nodes) in [
            (Lead::All, vec![1, 2, 3]),
            (Lead::AllBut("n2".to_owned()), vec![1, 3]),
            (Lead::Some(2), vec![1, 2]),
            (Lead::Some(1), vec![1]),
        ] {
            assert_eq!(lead.nodes(&uneven), nodes, "{lead:?}");
        }
    }

    #[test]
    fn a_partition_is_astray_until_its_first_allowed_node_leads_it() {
        let mut cluster = cluster(&[[1, 2, 3], [2, 3, 1]]);
        let id = |astray: Option<&wire::Partition>| astray.map(|partition| partition.id);
        assert_eq!(id(astray(&cluster, &[1, 2, 3])), None);
        assert_eq!(id(astray(&cluster, &[1, 3])), Some(1));
        assert_eq!(owner(&cluster.partitions[1], &[1, 3]), Some(3));
        cluster.partitions[0].r#move = Some(wire::Move::default());
        assert_eq!(id(astray(&cluster, &[1, 2, 3])), Some(0));
    }

    #[test]
    fn leadership_goes_round_the_nodes_of_a_partition() {
        let mut partition = cluster(&[[2, 3, 1]]).partitions.remove(0);
        for (leader, to) in [(Some(2), Some(3)), (Some(1), Some(2)), (None, None)] {
            partition.leader = leader;
            assert_eq!(next(&partition), to);
        }
        partition = wire::Partition {
            leader: Some(1),
            wanted: vec![1],
            ..partition
        };
        assert_eq!(next(&partition), None);
    }
}
