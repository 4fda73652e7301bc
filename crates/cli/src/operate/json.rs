//! Converts replies of the server to JSON for programs. Fields may be added, but never renamed or removed.

use longhaul_proto::admin::v1 as wire;
use serde_json::{Value, json};

use super::{cluster, tables};

/// `longhaul cluster status`.
pub(super) fn status(cluster: &wire::Cluster) -> Value {
    let group = cluster.meta_group.clone().unwrap_or_default();
    json!({
        "cluster_id": cluster.cluster_id,
        "partition_count": cluster.partition_count,
        "replicas": cluster.replicas,
        "answered_by": cluster.answered_by,
        "maybe_old": cluster.maybe_old,
        "meta_group": { "leader": group.leader, "voters": group.voters },
        "nodes": members(cluster),
        "partitions": partitions(cluster),
    })
}

/// `longhaul node list`: all nodes, including those that have left the cluster.
pub(super) fn members(cluster: &wire::Cluster) -> Value {
    cluster.nodes.iter().map(node).collect()
}

/// `longhaul partition list`.
pub(super) fn partitions(cluster: &wire::Cluster) -> Value {
    cluster.partitions.iter().map(partition).collect()
}

/// `longhaul cluster health`.
pub(super) fn health(report: &wire::HealthReport) -> Value {
    let findings = report.findings.iter().map(|finding| {
        json!({
            "severity": tables::severity(finding),
            "kind": finding.kind,
            "affects_availability": cluster::affects_availability(finding),
            "what": finding.what,
            "advice": finding.advice,
        })
    });
    let scrubs = report.conditions.iter().map(|it| {
        let completed_ms = Some(it.last_scrub_ms).filter(|ms| *ms > 0);
        json!({ "node": it.node, "completed_ms": completed_ms })
    });
    json!({
        "healthy": cluster::is_healthy(report),
        "findings": findings.collect::<Value>(),
        "scrubs": scrubs.collect::<Value>(),
    })
}

/// `longhaul node get`.
pub(super) fn node(node: &wire::Node) -> Value {
    json!({
        "id": node.id,
        "name": node.name,
        "state": tables::state(node),
        "up": node.contact.map(|contact| contact.up),
        "since_ms": node.contact.map(|contact| contact.milliseconds),
        "replicas_held": node.replicas_held,
        "partitions_led": node.partitions_led,
        "zone": text(&node.zone),
        "clients_address": text(&node.clients_address),
        "peers_address": text(&node.peers_address),
        "replaced_by": node.replaced_by,
    })
}

/// `longhaul partition get`.
pub(super) fn partition(partition: &wire::Partition) -> Value {
    let learners = partition.learners.iter();
    json!({
        "id": partition.id,
        "range": tables::range(partition),
        "share": partition.range.map(|it| 0.5_f64.powf(it.bits.into())),
        "bytes": partition.bytes,
        "commands_per_second": partition.commands_per_second,
        "splitting_into": partition.splitting_into,
        "leader": partition.leader,
        "voters": partition.voters,
        "wanted": partition.wanted,
        "move": partition.r#move.map(|change| json!({
            "add": change.add,
            "remove": change.remove,
            "phase": match change.phase() {
                wire::MovePhase::Unspecified | wire::MovePhase::CatchingUp => "catching-up",
                wire::MovePhase::Switching => "switching",
            },
        })),
        "learners": learners.map(|it| json!({ "node": it.node, "lag": it.lag })).collect::<Value>(),
        "behind": partition.behind.iter().map(|it| json!({ "node": it.node, "snapshots": it.snapshots })).collect::<Value>(),
    })
}

fn text(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
