//! Logs the decisions of the controller in the words of operators.

use longhaul_types::NodeId;

use crate::catalog::{Command, MemberState};

/// Logs a decision that was committed. A cluster of one node has no replicas to place, so that its first start logs
/// nothing here.
pub(super) fn log(command: &Command) {
    match command {
        Command::Want { replicas } => {
            let mut nodes: Vec<u64> = replicas.iter().flatten().map(|node| node.0).collect();
            nodes.sort_unstable();
            nodes.dedup();
            let partitions = replicas.len();
            match nodes.as_slice() {
                [_] => tracing::debug!(partitions, ?nodes, "assigned partitions to the only node"),
                _ => tracing::info!(partitions, ?nodes, "assigned partitions to nodes"),
            }
        }
        Command::Move { partition, change } => tracing::info!(
            %partition,
            to = number(change.add),
            from = number(change.remove),
            "began to move a replica"
        ),
        Command::Switch { partition, add } => tracing::info!(
            %partition,
            node = number(*add),
            "a moved replica has caught up, and will vote"
        ),
        Command::Settle { partition, voters } => {
            let nodes: Vec<u64> = voters.iter().map(|node| node.0).collect();
            tracing::info!(%partition, ?nodes, "a partition has all its replicas in place");
        }
        Command::BeginSplit(split) => {
            tracing::info!(partition = %split.parent, child = %split.child, "began to split a partition")
        }
        Command::EndSplit(split) => {
            tracing::info!(partition = %split.parent, child = %split.child, "split a partition; both halves serve")
        }
        Command::Lead { partition, node } => {
            tracing::info!(%partition, node = node.0, "chose another leader, because the last one was busier than the other nodes")
        }
        Command::SetState {
            node,
            state: MemberState::Gone,
        } => tracing::info!(node = node.0, "a node has left the cluster"),
        other => tracing::info!(change = ?other, "the cluster has changed"),
    }
}

fn number(node: Option<NodeId>) -> Option<u64> {
    node.map(|node| node.0)
}
