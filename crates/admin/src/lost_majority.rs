//! Tells nodes that are down from nodes that run, and have lost their data or belong to another cluster.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::data_dir::hex;
use longhaul_node::findings::{FindingKind, finding, set_advice};
use longhaul_node::strangers::Stranger;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use wire::Severity;

/// The ways out, as the end of an advice.
pub(crate) const WAYS_OUT: &str = "stop all nodes, and make a new cluster from the data of those that are left with \
                                   `longhaul recover`, or from a backup with `longhaul restore`; see \
                                   https://github.com/longhaul/longhaul/blob/main/docs/operate/recovery.md";

/// The kinds of findings whose advice to start nodes is wrong if they run.
const CONSEQUENCES: [&str; 6] = [
    "no-majority",
    "partition-without-majority",
    "partition-without-leader",
    "replica-down",
    "node-down",
    "move-stuck",
];

/// Adds a finding, and corrects the advice of the others, if `strangers` belong to another cluster, or leave a group without a
/// majority for good.
pub(crate) fn explain(
    findings: &mut Vec<wire::Finding>,
    cluster: &wire::Cluster,
    strangers: &BTreeMap<NodeId, Stranger>,
) {
    let Some(cause) = second_cluster(cluster, strangers).or_else(|| lost(cluster, strangers))
    else {
        return;
    };
    let advice =
        Phrase::from("waiting or restarting does not help; see ") + Phrase::value(&cause.kind);
    for other in findings
        .iter_mut()
        .filter(|it| CONSEQUENCES.contains(&&*it.kind))
    {
        set_advice(other, &advice);
    }
    findings.insert(0, cause);
}

fn names(cluster: &wire::Cluster, is_named: impl Fn(NodeId) -> bool) -> Phrase {
    let nodes = cluster.nodes.iter().filter(|it| is_named(NodeId(it.id)));
    let names = BTreeSet::from_iter(nodes.map(|it| &*it.name));
    Phrase::list(names.into_iter().map(Phrase::name))
}

fn second_cluster(
    cluster: &wire::Cluster,
    strangers: &BTreeMap<NodeId, Stranger>,
) -> Option<wire::Finding> {
    let other = strangers.values().find_map(|it| match it {
        Stranger::OfCluster(id) => Some(*id),
        Stranger::Empty => None,
    })?;
    let names = names(cluster, |node| {
        strangers.get(&node) == Some(&Stranger::OfCluster(other))
    });
    let what = phrase!(
        "another cluster, {other}, runs on {names}; this one is {ours}",
        other = Phrase::name(hex(&other)),
        names,
        ours = Phrase::name(&cluster.cluster_id)
    );
    let advice = "after a recovery or a restore, both may run the same orchestrations: stop the nodes of the old cluster now, and \
                  empty their data directories";
    Some(finding(
        Severity::Critical,
        FindingKind::SecondCluster,
        what,
        advice,
    ))
}

fn lost(cluster: &wire::Cluster, strangers: &BTreeMap<NodeId, Stranger>) -> Option<wire::Finding> {
    let of_partitions = cluster.partitions.iter().map(|it| &it.voters);
    let mut groups = cluster
        .meta_group
        .iter()
        .map(|it| &it.voters)
        .chain(of_partitions);
    let is_lost = |voters: &Vec<u64>| {
        let lost = voters
            .iter()
            .filter(|it| strangers.contains_key(&NodeId(**it)))
            .count();
        lost > 0 && lost * 2 >= voters.len()
    };
    groups.any(is_lost).then(|| {
        let names = names(cluster, |node| strangers.contains_key(&node));
        let what = phrase!(
            "a majority is lost: the data of {names} is gone, and they run with new data directories",
            names,
        );
        let advice = Phrase::from("if the old directories still exist, start them with those; otherwise ") + WAYS_OUT;
        finding(Severity::Critical, FindingKind::MajorityLost, what, advice)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the findings of a cluster of three nodes without a majority.
    fn explained(strangers: &[(u64, Stranger)]) -> Vec<wire::Finding> {
        let node = |id| wire::Node {
            id,
            name: format!("n{id}"),
            ..wire::Node::default()
        };
        let cluster = wire::Cluster {
            nodes: vec![node(1), node(2), node(3)],
            meta_group: Some(wire::MetaGroup {
                voters: vec![1, 2, 3],
                ..wire::MetaGroup::default()
            }),
            ..wire::Cluster::default()
        };
        let mut findings = vec![finding(
            Severity::Critical,
            FindingKind::NoMajority,
            "",
            "start them",
        )];
        let strangers = strangers.iter().map(|(id, it)| (NodeId(*id), *it));
        explain(&mut findings, &cluster, &strangers.collect());
        findings
    }

    #[test]
    fn only_empty_nodes_that_are_a_majority_change_the_advice() {
        let findings = explained(&[(2, Stranger::Empty)]);
        assert_eq!((findings.len(), &*findings[0].advice), (1, "start them"));
        let findings = explained(&[(2, Stranger::Empty), (3, Stranger::Empty)]);
        assert!(findings[0].what.contains("the data of n2 and n3 is gone"));
        assert!(findings[0].advice.contains("longhaul recover"));
        assert!(findings[1].advice.ends_with("see majority-lost"));
    }

    #[test]
    fn an_old_node_beside_a_recovered_cluster_advises_no_further_recovery() {
        let findings = explained(&[(2, Stranger::OfCluster([7; 16])), (3, Stranger::Empty)]);
        assert_eq!(findings[0].kind, "second-cluster");
        assert!(findings[0].what.contains("runs on n2;"));
        assert!(
            findings
                .iter()
                .all(|it| !it.advice.contains("longhaul recover"))
        );
    }
}
