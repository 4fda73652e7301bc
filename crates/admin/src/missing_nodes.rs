//! Finds the nodes of `cluster.peers` that have never joined the cluster, as after a restore on one node.

use longhaul_cluster::catalog::Catalog;
use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings;
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1::{Finding, Severity};

/// Returns the names of the missing nodes. None are missing once the cluster has as many members as the list has names, because
/// other nodes have replaced them.
pub(super) fn names<'a>(first_nodes: &'a [String], catalog: &Catalog) -> Vec<&'a str> {
    let members = &catalog.members;
    if members.present().count() >= first_nodes.len() {
        return Vec::new();
    }
    first_nodes
        .iter()
        .map(String::as_str)
        .filter(|name| !members.has_ever_had(name))
        .collect()
}

/// Returns the finding about them, if there are any.
pub(super) fn finding(first_nodes: &[String], catalog: &Catalog) -> Option<Finding> {
    let names = names(first_nodes, catalog);
    let have = match names.len() {
        0 => return None,
        1 => "has",
        _ => "have",
    };
    let copies = catalog
        .plans
        .iter()
        .map(|plan| plan.voters.len())
        .min()
        .unwrap_or(0);
    Some(findings::finding(
        Severity::Warning,
        FindingKind::NodeMissing,
        phrase!(
            "{names} of cluster.peers {have} never joined the cluster; partitions have {copies} of {wanted} replicas",
            names = Phrase::list(names.into_iter().map(Phrase::name)),
            have,
            copies,
            wanted = catalog.spec.replicas,
        ),
        "start each with an empty data directory; if it is no longer needed, remove it from cluster.peers",
    ))
}
