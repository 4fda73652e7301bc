//! Nodes and partitions.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Health;

/// The cluster, as known to the node that returned this response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// Id of the cluster: 32 hex digits.
    pub cluster_id: String,
    /// Id of the node that returned this response.
    pub answered_by: u64,
    /// Whether this data may be stale, because no majority of the meta group confirmed it.
    pub maybe_old: bool,
    /// Configured number of replicas for each partition.
    pub replicas: u32,
    /// Members of the cluster.
    pub nodes: Vec<ClusterNode>,
    /// Partitions among which instances are divided.
    pub partitions: Vec<ClusterPartition>,
    /// The Raft group that stores the cluster's own state.
    pub meta_group: MetaGroup,
    /// Problems of the cluster.
    pub health: Health,
}

/// A node.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterNode {
    /// Id of the node.
    pub id: u64,
    /// Name of the node.
    pub name: String,
    /// Desired state of the node.
    pub state: NodeState,
    /// Whether the node is reachable; absent if the responding node cannot tell.
    pub up: Option<bool>,
    /// Seconds since `up` last changed.
    pub contact_since_seconds: Option<f64>,
    /// Address at which SDKs connect, `host:port`.
    pub clients_address: String,
    /// Address at which other nodes connect, `host:port`.
    pub peers_address: String,
    /// Failure domain of the node. Replicas of a partition are spread over zones.
    pub zone: Option<String>,
    /// Number of replicas on the node.
    pub replicas_held: u32,
    /// Number of partitions that the node leads.
    pub partitions_led: u32,
    /// Id of the node that took over its name.
    pub replaced_by: Option<u64>,
    /// Release that the node runs.
    pub version: Option<String>,
    /// Size of the file system that holds its data, in bytes.
    pub disk_bytes: Option<u64>,
    /// Free space of that file system, in bytes.
    pub disk_free_bytes: Option<u64>,
}

/// Desired state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node holds replicas and may lead partitions.
    Active,
    /// The node keeps its replicas, but leads a partition only if no other node can.
    Draining,
    /// The replicas of the node are being moved to other nodes. The node is `gone` when it has none left.
    Leaving,
    /// The node is no longer a member.
    Gone,
}

/// A partition.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterPartition {
    /// Id of the partition.
    pub id: u32,
    /// First 16 bits of its lowest and highest hash of instance ids, such as `4000-5fff`.
    pub range: Option<String>,
    /// Size of its leader's files.
    #[serde(default)]
    #[schema(required)]
    pub bytes: u64,
    /// Commands per second, in about the last half minute.
    #[serde(default)]
    #[schema(required)]
    pub commands_per_second: u64,
    /// While it is being split: id of the new partition.
    pub splitting_into: Option<u32>,
    /// Id of the leading node; absent if no leader is known.
    pub leader: Option<u64>,
    /// Ids of the nodes whose replicas are Raft voters.
    pub voters: Vec<u64>,
    /// Ids of the nodes that should hold the replicas; the first is the preferred leader.
    pub wanted: Vec<u64>,
    /// Replicas that are Raft learners.
    pub learners: Vec<Learner>,
    /// Replica move in progress.
    #[serde(rename = "move")]
    pub moving: Option<Move>,
}

/// A replica that receives the log but does not vote.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Learner {
    /// Id of its node.
    pub node: u64,
    /// Number of log entries by which it is behind.
    pub lag: Option<u64>,
}

/// A move of a replica from one node to another.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Move {
    /// Id of the node that gets a replica.
    pub add: Option<u64>,
    /// Id of the node that loses its replica.
    pub remove: Option<u64>,
    /// Current phase of the move.
    pub phase: MovePhase,
}

/// Phase of a replica move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MovePhase {
    /// The new replica receives the existing state and log.
    CatchingUp,
    /// The Raft membership is being changed.
    Switching,
}

/// The Raft group that stores the cluster's own state, such as members, replica placement and task hubs.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MetaGroup {
    /// Id of the leading node.
    pub leader: Option<u64>,
    /// Ids of the nodes whose replicas are Raft voters.
    pub voters: Vec<u64>,
}

/// A node, selected by its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeChoice {
    /// Id of the node.
    pub node: u64,
}

/// A request to change the desired state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeStateRequest {
    /// `active`, `draining` or `leaving`. A leaving node becomes `gone` by itself when it has no replica left. To
    /// replace a lost node, use `longhaul node replace`.
    pub state: NodeState,
}
