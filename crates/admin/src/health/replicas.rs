//! Finds replicas that are behind or badly spread, and clusters that have outgrown their partitions.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1 as wire;
use wire::{NodeState, Severity};

use super::Observed;

impl Observed<'_> {
    /// Reports the nodes that are up and have a voter that is behind, or any replica that needs one snapshot after the other.
    pub(super) fn behind(&self) -> impl Iterator<Item = wire::Finding> {
        let up = self.members().filter(|node| !self.is_down(node.id));
        up.flat_map(|node| {
            let snapshots = |of: &wire::Partition| of.behind.iter().find(|it| it.node == node.id).map(|it| it.snapshots);
            let name = Phrase::name(&node.name);
            let repeating = self.numbers(|it| snapshots(it) > Some(1));
            let catching_up = self.numbers(|it| it.voters.contains(&node.id) && snapshots(it).is_some_and(|count| count <= 1));
            let repeating = repeating.map(|(partitions, _)| {
                finding(
                    Severity::Warning,
                    FindingKind::SnapshotsRepeat,
                    phrase!(
                        "{name} needs another snapshot of {partitions}, because the log was purged while it received \
                         the previous one",
                        name,
                        partitions,
                    ),
                    "raise cluster.snapshot_rate or wal.hold_max, or free up space on the leader's disk",
                )
            });
            let catching_up = catching_up.map(|(partitions, _)| {
                finding(
                    Severity::Warning,
                    FindingKind::ReplicaBehind,
                    phrase!(
                        "{name} is behind with {partitions}, and does not count towards their majority",
                        name,
                        partitions,
                    ),
                    "wait until it has caught up before you restart another node",
                )
            });
            repeating.into_iter().chain(catching_up)
        })
    }

    /// Reports the zones whose loss would leave a group without a majority, in a cluster with several zones.
    pub(super) fn zones(&self) -> Vec<wire::Finding> {
        let zone_of: BTreeMap<u64, &str> = self.members().map(|it| (it.id, &*it.zone)).collect();
        let zones = BTreeSet::from_iter(zone_of.values().copied());
        if zones.len() < 2 {
            return Vec::new();
        }
        let (severity, advice) = match zones.len() {
            2 => (
                Severity::Note,
                "a cluster needs nodes in three zones to survive the loss of one",
            ),
            _ => (
                Severity::Warning,
                "replicas move to the other zones automatically while the nodes there are up",
            ),
        };
        let meta_voters = self
            .cluster
            .meta_group
            .as_ref()
            .map_or(&[][..], |it| &it.voters);
        let findings = zones
            .into_iter()
            .filter(|zone| !zone.is_empty())
            .filter_map(|zone| {
                let is_needed = |voters: &[u64]| {
                    let there = voters.iter().filter(|it| zone_of.get(it) == Some(&zone));
                    voters.len() >= 3 && there.count() * 2 >= voters.len()
                };
                let partitions = self
                    .numbers(|it| is_needed(&it.voters))
                    .map(|(text, _)| text);
                let meta_group = is_needed(meta_voters).then(|| Phrase::from("the meta group"));
                let groups = Phrase::join(meta_group.into_iter().chain(partitions), " and ");
                let zone = Phrase::name(zone);
                let what = phrase!(
                    "without zone {zone}, {groups} would have no majority",
                    zone,
                    groups
                );
                (!groups.is_empty())
                    .then(|| finding(severity, FindingKind::ZoneHoldsMajority, what, advice))
            });
        findings.collect()
    }

    /// Reports the split in progress.
    pub(super) fn split(&self) -> Option<wire::Finding> {
        let mut partitions = self.cluster.partitions.iter();
        let (parent, child) = partitions.find_map(|it| Some((it.id, it.splitting_into?)))?;
        let what = phrase!(
            "partition {parent} is being split, and gives half of its instances to partition {child}",
            parent,
            child
        );
        Some(finding(
            Severity::Note,
            FindingKind::PartitionSplitting,
            what,
            "the partition remains available; the split finishes automatically as long as a majority of its replicas is up",
        ))
    }

    /// Reports a cluster in which nodes lead no partition, or in which some lead twice as many as others.
    pub(super) fn few_partitions(&self) -> Option<wire::Finding> {
        let nodes = self
            .members()
            .filter(|it| it.state() != NodeState::Leaving)
            .count();
        let partitions = self.cluster.partitions.len();
        // With as many nodes as replicas, each node has all the data and does most of the work, regardless of the leaders.
        let has_grown = nodes > self.cluster.replicas as usize;
        let (severity, effect) = if has_grown && nodes > partitions {
            (Severity::Warning, "some nodes lead none")
        } else if has_grown && nodes * 2 > partitions {
            (Severity::Note, "additional nodes add little capacity")
        } else {
            return None;
        };
        let advice = "the cluster splits them once all nodes have been up for 30 s; with cluster.auto_split = false, run `longhaul partition split`";
        let noun = if partitions == 1 {
            "partition"
        } else {
            "partitions"
        };
        let what = phrase!(
            "{nodes} nodes share {partitions} {noun}, so {effect}",
            nodes,
            partitions,
            noun,
            effect
        );
        Some(finding(severity, FindingKind::FewPartitions, what, advice))
    }
}
