//! Routes for nodes and partitions.

use axum::extract::{Path, State};
use longhaul_http_types::{
    BackupStatus, BaseRenewal, Cluster, ClusterNode, ClusterPartition, ErrorCode, Learner,
    MetaGroup, Move, MovePhase, NodeChoice, NodeState, NodeStateRequest,
};
use longhaul_proto::admin::v1 as admin;

use super::{JsonResult, ok_json, overview};
use crate::api_error::ApiError;
use crate::json::Body;
use crate::state::ApiState;

/// Returns the cluster's nodes, partitions and health findings, as seen by the responding node.
#[utoipa::path(get, path = "/api/v1/cluster", tag = "cluster", responses((status = 200, body = Cluster)))]
pub(super) async fn get(State(api): State<ApiState>) -> JsonResult<Cluster> {
    let (cluster, health) = tokio::join!(api.admin().cluster(), api.admin().health());
    let cluster = cluster?;
    // The health report may fail when the cluster has problems. The rest is still useful then.
    let health = health.unwrap_or_default();
    let meta_group = cluster.meta_group.unwrap_or_default();
    ok_json(Cluster {
        cluster_id: cluster.cluster_id,
        answered_by: cluster.answered_by,
        maybe_old: cluster.maybe_old,
        replicas: cluster.replicas,
        nodes: cluster
            .nodes
            .into_iter()
            .map(|it| node(it, &health.conditions))
            .collect(),
        partitions: cluster.partitions.into_iter().map(partition).collect(),
        meta_group: MetaGroup {
            leader: meta_group.leader,
            voters: meta_group.voters,
        },
        health: overview::findings(health.findings),
    })
}

/// Returns the state of the continuous backup.
#[utoipa::path(get, path = "/api/v1/backup", tag = "cluster", responses((status = 200, body = BackupStatus)))]
pub(super) async fn backup(State(api): State<ApiState>) -> JsonResult<BackupStatus> {
    let status = api.admin().backup_status().await?;
    ok_json(longhaul_backup::shown_status(status))
}

/// Asks each partition leader to upload a new base snapshot for the continuous backup. Responds
/// without waiting for the uploads.
#[utoipa::path(post, path = "/api/v1/backup/bases", tag = "cluster", responses((status = 200, body = BaseRenewal)))]
pub(super) async fn renew_bases(State(api): State<ApiState>) -> JsonResult<BaseRenewal> {
    crate::audit::notes().object("renew bases", "the cluster".to_owned());
    let requested_at = api
        .renew_bases()
        .map_err(|reason| ApiError::new(ErrorCode::FailedPrecondition, reason))?;
    ok_json(BaseRenewal { requested_at })
}

#[allow(clippy::cast_precision_loss)]
fn node(node: admin::Node, conditions: &[admin::NodeCondition]) -> ClusterNode {
    let condition = conditions
        .iter()
        .find(|condition| condition.node == node.id);
    let disk = condition.filter(|condition| condition.disk_bytes > 0);
    ClusterNode {
        id: node.id,
        state: match node.state() {
            admin::NodeState::Active | admin::NodeState::Unspecified => NodeState::Active,
            admin::NodeState::Draining => NodeState::Draining,
            admin::NodeState::Leaving => NodeState::Leaving,
            admin::NodeState::Gone => NodeState::Gone,
        },
        up: node.contact.map(|contact| contact.up),
        contact_since_seconds: node
            .contact
            .map(|contact| contact.milliseconds as f64 / 1_000.0),
        name: node.name,
        clients_address: node.clients_address,
        peers_address: node.peers_address,
        zone: Some(node.zone).filter(|zone| !zone.is_empty()),
        replicas_held: node.replicas_held,
        partitions_led: node.partitions_led,
        replaced_by: node.replaced_by,
        version: condition.map(|condition| condition.version.clone()),
        disk_bytes: disk.map(|disk| disk.disk_bytes),
        disk_free_bytes: disk.map(|disk| disk.disk_free_bytes),
    }
}

fn partition(partition: admin::Partition) -> ClusterPartition {
    let learners = partition.learners.into_iter();
    ClusterPartition {
        id: partition.id,
        range: partition.range.map(|it| {
            longhaul_types::HashRange::around(it.first, u8::try_from(it.bits).unwrap_or(u8::MAX))
                .to_string()
        }),
        bytes: partition.bytes,
        commands_per_second: partition.commands_per_second,
        splitting_into: partition.splitting_into,
        leader: partition.leader,
        voters: partition.voters,
        wanted: partition.wanted,
        learners: learners
            .map(|learner| Learner {
                node: learner.node,
                lag: learner.lag,
            })
            .collect(),
        moving: partition.r#move.map(|moving| Move {
            phase: match moving.phase() {
                admin::MovePhase::Switching => MovePhase::Switching,
                admin::MovePhase::CatchingUp | admin::MovePhase::Unspecified => {
                    MovePhase::CatchingUp
                }
            },
            add: moving.add,
            remove: moving.remove,
        }),
    }
}

/// Transfers a partition's leadership to another node, and responds once that node is the leader.
#[utoipa::path(post, path = "/api/v1/cluster/partitions/{id}/leader", tag = "cluster",
    params(("id" = u32, Path)), request_body = NodeChoice, responses((status = 200, body = NodeChoice)))]
pub(super) async fn transfer(
    State(api): State<ApiState>,
    Path(partition): Path<u32>,
    Body(to): Body<NodeChoice>,
) -> JsonResult<NodeChoice> {
    crate::audit::notes().object(
        "transfer leadership",
        format!("partition {partition} to node {}", to.node),
    );
    let request = admin::TransferLeaderRequest {
        partition,
        to: Some(admin::transfer_leader_request::To::Id(to.node)),
    };
    let transferred = api.admin().transfer_leader(request).await?;
    ok_json(NodeChoice {
        node: transferred.node,
    })
}

/// Sets a node's desired state: `active`, `draining` to hand leadership to other nodes, or
/// `leaving` to remove the node.
#[utoipa::path(post, path = "/api/v1/cluster/nodes/{id}/state", tag = "cluster",
    params(("id" = u64, Path)), request_body = NodeStateRequest, responses((status = 200, body = NodeChoice)))]
pub(super) async fn set_state(
    State(api): State<ApiState>,
    Path(node): Path<u64>,
    Body(wanted): Body<NodeStateRequest>,
) -> JsonResult<NodeChoice> {
    crate::audit::notes().object("set state", format!("node {node} to {:?}", wanted.state));
    let state = match wanted.state {
        NodeState::Active => admin::NodeState::Active,
        NodeState::Draining => admin::NodeState::Draining,
        NodeState::Leaving => admin::NodeState::Leaving,
        NodeState::Gone => {
            return Err(ApiError::invalid(
                "a node cannot be set to gone; it becomes gone when it has no replica left",
            )
            .about("state")
            .hint("request leaving; for a lost node, use `longhaul node replace`"));
        }
    };
    let request = admin::SetNodeStateRequest {
        state: state.into(),
        only_if_down: false,
        node: Some(admin::set_node_state_request::Node::Id(node)),
    };
    let set = api.admin().set_node_state(request).await?;
    ok_json(NodeChoice { node: set.node })
}
