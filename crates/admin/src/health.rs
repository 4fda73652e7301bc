//! Finds problems that need an operator's attention, from the state of the cluster and the reports of its nodes.

mod links;
mod replicas;
mod sizes;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding, set_what, what};
use longhaul_proto::admin::v1 as wire;
use wire::{MovePhase, NodeState, Severity};

pub(crate) use self::sizes::oversized;
pub(crate) use self::upgrade::unfinished_upgrade;
use crate::lost_majority::WAYS_OUT;

/// Free disk space or inodes in percent below which there is a warning, and below which it is critical.
const DISK_LOW_PERCENT: u64 = 15;
const DISK_VERY_LOW_PERCENT: u64 = 5;

/// Maximum difference between the clocks of two nodes. A node does not use a clock that differs by more from those of
/// the majority.
pub(super) const CLOCKS_APART: Duration = Duration::from_secs(1);

/// The report of a node about itself.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Report {
    pub(super) message: wire::NodeReport,
    /// How far its clock is ahead of that of the requesting node, at least; negative if it is behind.
    pub(super) ahead_ms: i64,
}

/// Returns the severity and the free part in percent, if little of a disk's bytes or inodes is free. A total of 0 is unknown.
fn shortage(free: u64, total: u64) -> Option<(Severity, u64)> {
    // Some file systems report nearly `u64::MAX` inodes.
    let percent = (u128::from(free) * 100).checked_div(total.into())?;
    match u64::try_from(percent).ok()? {
        percent @ 0..DISK_VERY_LOW_PERCENT => Some((Severity::Critical, percent)),
        percent @ DISK_VERY_LOW_PERCENT..DISK_LOW_PERCENT => Some((Severity::Warning, percent)),
        _ => None,
    }
}

/// Returns the findings about nodes and partitions, the most severe first.
pub(super) fn findings(
    cluster: &wire::Cluster,
    reports: &BTreeMap<u64, Report>,
) -> Vec<wire::Finding> {
    let observed = Observed { cluster, reports };
    let mut findings = Vec::new();
    findings.extend(observed.majority());
    findings.extend(observed.partitions());
    findings.extend(observed.down());
    findings.extend(observed.cut_links());
    findings.extend(observed.behind());
    findings.extend(observed.zones());
    findings.extend(observed.few_partitions());
    findings.extend(observed.split());
    findings.extend(observed.moves());
    findings.extend(observed.disks());
    findings.extend(observed.inodes());
    findings.extend(observed.clocks());
    findings.extend(observed.releases());
    findings.extend(observed.few_nodes());
    findings.extend(observed.drained());
    findings.extend(observed.of_nodes());
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    findings
}

struct Observed<'a> {
    cluster: &'a wire::Cluster,
    reports: &'a BTreeMap<u64, Report>,
}

impl Observed<'_> {
    fn members(&self) -> impl Iterator<Item = &wire::Node> {
        self.cluster
            .nodes
            .iter()
            .filter(|node| node.state() != NodeState::Gone)
    }

    fn name(&self, id: u64) -> Phrase {
        let node = self.cluster.nodes.iter().find(|node| node.id == id);
        Phrase::name(node.map_or("?", |node| &node.name))
    }

    fn is_down(&self, id: u64) -> bool {
        let node = self.members().find(|node| node.id == id);
        node.and_then(|node| node.contact)
            .is_some_and(|contact| !contact.up)
    }

    /// Returns the findings that nodes have reported themselves, each once with the nodes that have it.
    fn of_nodes(&self) -> Vec<wire::Finding> {
        let mut by_text: BTreeMap<&str, (&wire::Finding, Vec<Phrase>)> = BTreeMap::new();
        for (node, report) in self.reports {
            let findings = report.message.findings.iter();
            for finding in findings.filter(|it| !self.is_premature(it)) {
                let (_, nodes) = by_text
                    .entry(&finding.what)
                    .or_insert((finding, Vec::new()));
                nodes.push(self.name(*node));
            }
        }
        let with_nodes = |(reported, nodes): (&wire::Finding, Vec<Phrase>)| {
            let (nodes, what) = (Phrase::join(nodes, ", "), what(reported));
            let mut finding = reported.clone();
            set_what(&mut finding, &phrase!("on {nodes}, {what}", nodes, what));
            finding
        };
        by_text.into_values().map(with_nodes).collect()
    }

    fn majority(&self) -> Option<wire::Finding> {
        self.cluster.maybe_old.then(|| {
            finding(
                Severity::Critical,
                FindingKind::NoMajority,
                "the meta group has no majority: the cluster's members and task hubs cannot be changed, and this \
                 report may be out of date",
                Phrase::from("start the nodes that are down, or repair the network between them; if their data is lost, ") + WAYS_OUT,
            )
        })
    }

    fn partitions(&self) -> Vec<wire::Finding> {
        let lost = self.numbers(|it| it.lost && it.leader.is_none());
        let stalled =
            |it: &wire::Partition| !it.lost && self.voters_down(it) * 2 >= it.voters.len().max(1);
        let leaderless = self.numbers(|it| it.leader.is_none() && !it.lost && !stalled(it));
        let without_majority = self.numbers(stalled);
        let at_risk =
            self.numbers(|it| it.leader.is_some() && self.voters_down(it) > 0 && !stalled(it));
        // The controller wants replicas on a node only a moment after it has joined.
        let hosts = self
            .members()
            .filter(|node| node.state() != NodeState::Leaving && !self.is_down(node.id));
        let possible = hosts.count().min(self.cluster.replicas as usize);
        let lacking = self.numbers(|it| {
            it.leader.is_some()
                && self.voters_down(it) == 0
                && it.voters.len() < it.wanted.len().max(possible)
        });
        let findings = [
            lost.map(|(partitions, are)| {
                finding(
                    Severity::Critical,
                    FindingKind::PartitionLost,
                    phrase!(
                        "{partitions} {are} lost: a majority of the replicas has lost its data, and calls to its \
                         instances fail with DATA_LOSS",
                        partitions,
                        are,
                    ),
                    WAYS_OUT,
                )
            }),
            without_majority.map(|(partitions, are)| {
                finding(
                    Severity::Critical,
                    FindingKind::PartitionWithoutMajority,
                    phrase!(
                        "{partitions} {are} without a majority of the replicas: calls to its instances wait or fail",
                        partitions,
                        are,
                    ),
                    phrase!(
                        "start {nodes}, which have the other replicas; if their data is lost, see \
                         https://github.com/longhaul/longhaul/blob/main/docs/operate/recovery.md",
                        nodes = self.missing(stalled)
                    ),
                )
            }),
            leaderless.map(|(partitions, are)| {
                finding(
                    Severity::Critical,
                    FindingKind::PartitionWithoutLeader,
                    phrase!(
                        "{partitions} {are} without a known leader: calls to its instances wait or fail",
                        partitions,
                        are,
                    ),
                    self.advice_without_leader(),
                )
            }),
            at_risk.map(|(partitions, are)| {
                finding(
                    Severity::Warning,
                    FindingKind::ReplicaDown,
                    phrase!(
                        "{partitions} {are} served, but with a replica on a node that is down",
                        partitions,
                        are,
                    ),
                    "start that node again, or follow the advice in this report to replace it",
                )
            }),
            lacking.map(|(partitions, are)| {
                finding(
                    Severity::Warning,
                    FindingKind::UnderReplicated,
                    phrase!(
                        "{partitions} {are} served, but with fewer replicas than configured",
                        partitions,
                        are,
                    ),
                    "wait until the replicas are created; `longhaul partition list` shows their progress",
                )
            }),
        ];
        findings.into_iter().flatten().collect()
    }

    fn advice_without_leader(&self) -> &'static str {
        if self.members().any(|node| self.is_down(node.id)) {
            "start the nodes that are down; each partition needs a majority of its replicas"
        } else {
            "an election takes a few seconds; if this persists, check the network between the nodes, and their disks"
        }
    }

    fn voters_down(&self, partition: &wire::Partition) -> usize {
        let voters = partition.voters.iter();
        voters.filter(|node| self.is_down(**node)).count()
    }

    /// Returns the names of the nodes that are down and have replicas of the partitions that `of` selects.
    fn missing(&self, of: impl Fn(&wire::Partition) -> bool) -> Phrase {
        let partitions = self.cluster.partitions.iter().filter(|it| of(it));
        let voters = partitions.flat_map(|partition| &partition.voters);
        let down: BTreeSet<u64> = voters.copied().filter(|node| self.is_down(*node)).collect();
        Phrase::list(down.into_iter().map(|node| self.name(node)))
    }

    /// Returns the ids of the partitions that `of` selects as text, with the verb "is" or "are"; `None` if there are
    /// none.
    fn numbers(&self, of: impl Fn(&wire::Partition) -> bool) -> Option<(Phrase, &'static str)> {
        let partitions = self.cluster.partitions.iter().filter(|it| of(it));
        let numbers = Vec::from_iter(partitions.map(|it| it.id));
        match &numbers[..] {
            [] => None,
            [one] => Some((phrase!("partition {one}", one), "is")),
            several => Some((
                Phrase::from("partitions ") + Phrase::join(several, ", "),
                "are",
            )),
        }
    }

    fn down(&self) -> impl Iterator<Item = wire::Finding> {
        let down = self.members().filter_map(|node| {
            let contact = node.contact.filter(|contact| !contact.up)?;
            Some((node, Duration::from_secs(contact.milliseconds / 1_000)))
        });
        down.map(|(node, since)| {
            let name = Phrase::name(&node.name);
            let replace = phrase!("`longhaul node replace {name}`", name);
            let advice = match node.state() {
                NodeState::Leaving => "nothing to do: other nodes take over its replicas, and then it is removed".into(),
                _ if self.can_spare(node.id) => phrase!(
                    "start it again, or run {replace} if it will not come back",
                    replace,
                ),
                _ => phrase!(
                    "start it again; if it will not come back, start a new node, and then run {replace}",
                    replace,
                ),
            };
            let what = phrase!(
                "{earlier}{name} has been down for {time}",
                earlier = node.replaced_by.is_some().then_some("the earlier "),
                name,
                time = Phrase::value(humantime::format_duration(since)),
            );
            finding(Severity::Warning, FindingKind::NodeDown, what, advice)
        })
    }

    /// Returns whether enough other nodes are up to hold all replicas. Otherwise the node cannot leave yet.
    fn can_spare(&self, node: u64) -> bool {
        let partitions = self.cluster.partitions.iter();
        let needed = partitions.map(|partition| partition.wanted.len()).max();
        let others = self.members().filter(|other| {
            other.id != node && !self.is_down(other.id) && other.state() != NodeState::Leaving
        });
        others.count() >= needed.unwrap_or_default()
    }

    fn moves(&self) -> impl Iterator<Item = wire::Finding> {
        let partitions = self.cluster.partitions.iter();
        let moving = partitions.filter_map(|partition| Some((partition, partition.r#move?)));
        moving.filter_map(|(partition, change)| {
            let add = change.add.filter(|node| self.is_down(*node));
            let (waits_for, advice) = match (add, partition.leader) {
                (Some(node), _) => (
                    self.name(node) + ", which is down",
                    "start the nodes that are down",
                ),
                (None, None) => ("a leader".into(), self.advice_without_leader()),
                (None, Some(_)) => return None,
            };
            let doing = match change.phase() {
                MovePhase::Switching => "a change of voters",
                MovePhase::CatchingUp | MovePhase::Unspecified => "a new replica",
            };
            Some(finding(
                Severity::Warning,
                FindingKind::MoveStuck,
                phrase!(
                    "{doing} of partition {id} waits for {waits_for}",
                    doing,
                    id = partition.id,
                    waits_for
                ),
                advice,
            ))
        })
    }

    fn disks(&self) -> impl Iterator<Item = wire::Finding> {
        self.reports
            .iter()
            .filter_map(|(node, Report { message, .. })| {
                let (severity, free) = shortage(message.disk_free_bytes, message.disk_bytes)?;
                let mebibytes = message.disk_free_bytes >> 20;
                Some(finding(
                    severity,
                    FindingKind::DiskNearlyFull,
                    phrase!(
                        "the disk of {node} has {free}% ({mebibytes} MiB) left",
                        node = self.name(*node),
                        free,
                        mebibytes
                    ),
                    "use a larger disk, delete finished instances sooner (`retention`), or add nodes",
                ))
            })
    }

    fn inodes(&self) -> impl Iterator<Item = wire::Finding> {
        self.reports
            .iter()
            .filter_map(|(node, Report { message, .. })| {
                let inodes = message.disk_free_inodes;
                let (severity, free) = shortage(inodes, message.disk_inodes)?;
                Some(finding(
                    severity,
                    FindingKind::DiskNearlyFull,
                    phrase!(
                        "the disk of {node} has {free}% ({inodes}) of its inodes left",
                        node = self.name(*node),
                        free,
                        inodes
                    ),
                    "expand the disk, which adds inodes, or delete files outside the data directory",
                ))
            })
    }

    fn clocks(&self) -> impl Iterator<Item = wire::Finding> {
        let caller = self.name(self.cluster.answered_by);
        self.reports.iter().filter_map(move |(node, report)| {
            let apart = Duration::from_millis(report.ahead_ms.unsigned_abs());
            let way = if report.ahead_ms > 0 {
                "ahead of"
            } else {
                "behind"
            };
            (apart > CLOCKS_APART).then(|| {
                finding(
                    Severity::Warning,
                    FindingKind::ClocksApart,
                    phrase!(
                        "the clock of {node} is {apart} {way} that of {caller}",
                        node = self.name(*node),
                        apart = Phrase::value(humantime::format_duration(apart)),
                        way,
                        caller
                    ),
                    "synchronize the clocks of all nodes (NTP)",
                )
            })
        })
    }

    fn releases(&self) -> Option<wire::Finding> {
        let mut nodes: BTreeMap<&str, Vec<Phrase>> = BTreeMap::new();
        for (node, report) in self.reports {
            nodes
                .entry(&report.message.version)
                .or_default()
                .push(self.name(*node));
        }
        (nodes.len() > 1).then(|| {
            let releases = nodes
                .iter()
                .map(|(release, nodes)| Phrase::name(release) + " on " + Phrase::join(nodes, ", "));
            finding(
                Severity::Note,
                FindingKind::SeveralReleases,
                Phrase::from("nodes run several releases: ") + Phrase::join(releases, "; "),
                "finish the upgrade",
            )
        })
    }

    /// Reports a cluster with fewer nodes than replicas. A single node is not reported, because it is a common choice.
    fn few_nodes(&self) -> Option<wire::Finding> {
        let count = self.members().count();
        let wanted = self.cluster.replicas as usize;
        (1 < count && count < wanted).then(|| {
            finding(
                Severity::Note,
                FindingKind::FewNodes,
                phrase!(
                    "{count} nodes cannot hold {wanted} replicas of each partition",
                    count,
                    wanted
                ),
                "start more nodes; they join the cluster and get replicas automatically",
            )
        })
    }

    fn drained(&self) -> impl Iterator<Item = wire::Finding> {
        let drained = self
            .members()
            .filter(|node| node.state() == NodeState::Draining);
        drained.map(|node| {
            let name = Phrase::name(&node.name);
            finding(
                Severity::Note,
                FindingKind::NodeDrained,
                phrase!("{name} is drained and leads no partitions", name),
                phrase!(
                    "after its maintenance, run `longhaul node resume {name}`",
                    name
                ),
            )
        })
    }
}
