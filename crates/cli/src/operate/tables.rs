//! Formats replies of the server as tables.

use std::time::Duration;

use longhaul_http_types::Phrase;
use longhaul_proto::admin::v1 as wire;
use longhaul_types::HashRange;

use super::cluster;
use crate::document::{Document, Fit};
use crate::text::{self, coarse};

/// `longhaul cluster status`.
pub(super) fn status(cluster: &wire::Cluster, sealed: Option<&str>) -> Document {
    let mut facts = vec![
        ("cluster", cluster.cluster_id.clone()),
        (
            "partitions",
            format!(
                "{}, {} replicas each; {}",
                cluster.partition_count,
                replicas_in_short(cluster),
                partitions_in_short(cluster)
            ),
        ),
        ("nodes", nodes_in_short(cluster)),
        ("meta group", meta_group(cluster)),
        ("answered by", name_of(cluster, cluster.answered_by)),
    ];
    facts.extend(sealed.map(|it| ("sealed", it.to_owned())));
    if cluster.maybe_old {
        facts.push(("warning", MAYBE_OLD.to_owned()));
    }
    let mut document = Document::facts(facts);
    document.push("\n");
    document.push(members(cluster));
    document
}

const MAYBE_OLD: &str =
    "the meta group has no quorum: this status may be outdated, and the cluster cannot be changed";

/// Returns the number of replicas that all partitions have, and the number that they should have if that is higher.
fn replicas_in_short(cluster: &wire::Cluster) -> String {
    let wanted = cluster.replicas as usize;
    match cluster.partitions.iter().map(|it| it.voters.len()).min() {
        Some(fewest) if fewest < wanted => format!("{fewest} of {wanted}"),
        _ => wanted.to_string(),
    }
}

fn partitions_in_short(cluster: &wire::Cluster) -> String {
    let count = |what: fn(&wire::Partition) -> bool| {
        cluster.partitions.iter().filter(|it| what(it)).count()
    };
    let led = count(|partition| partition.leader.is_some());
    match count(|partition| partition.r#move.is_some()) {
        0 => format!("{led} with a leader, none moving"),
        moving => format!("{led} with a leader, {moving} moving"),
    }
}

fn nodes_in_short(cluster: &wire::Cluster) -> String {
    let nodes = cluster.nodes.iter().filter(|node| !is_gone(node));
    let up = nodes
        .clone()
        .filter(|node| node.contact.is_some_and(|it| it.up));
    format!("{} of {} up", up.count(), nodes.count())
}

fn meta_group(cluster: &wire::Cluster) -> String {
    let group = cluster.meta_group.clone().unwrap_or_default();
    let voters = names(cluster, &group.voters);
    match group.leader {
        Some(leader) => format!("led by {}, voters {voters}", name_of(cluster, leader)),
        None => format!("without a known leader, voters {voters}"),
    }
}

/// `longhaul node list`: all nodes except those that have left the cluster.
pub(super) fn members(cluster: &wire::Cluster) -> Document {
    nodes(cluster.nodes.iter().filter(|node| !is_gone(node)))
}

/// Formats nodes as a table with one line per node.
pub(super) fn nodes<'a>(nodes: impl Iterator<Item = &'a wire::Node>) -> Document {
    let heading = [
        "ID", "NAME", "STATE", "CONTACT", "REPLICAS", "LEADS", "ZONE", "CLIENTS", "PEERS",
    ];
    let rows = nodes.map(|node| {
        vec![
            node.id.to_string(),
            node.name.clone(),
            state(node).to_owned(),
            contact(node.contact),
            node.replicas_held.to_string(),
            node.partitions_led.to_string(),
            or_dash(&node.zone),
            or_dash(&node.clients_address),
            or_dash(&node.peers_address),
        ]
    });
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["PEERS", "CLIENTS", "ZONE", "LEADS", "REPLICAS"],
            names: &["ZONE"],
            sentence: None,
        },
    )
}

/// `longhaul partition list`.
pub(super) fn partitions(cluster: &wire::Cluster, is_abridged: bool) -> Document {
    let has_wanted = !is_abridged
        || cluster
            .partitions
            .iter()
            .any(|it| !same(&it.voters, &it.wanted));
    let rows = cluster.partitions.iter().map(|partition| {
        let mut cells = vec![
            partition.id.to_string(),
            partition
                .leader
                .map_or("-".to_owned(), |it| name_of(cluster, it)),
            replicas(cluster, partition),
        ];
        cells.extend(
            has_wanted.then(|| match same(&partition.voters, &partition.wanted) {
                true => "as they are".to_owned(),
                false => names(cluster, &partition.wanted),
            }),
        );
        cells.extend([
            movement(cluster, partition),
            or_dash(&range(partition).unwrap_or_default()),
            text::bytes(partition.bytes),
            partition.commands_per_second.to_string(),
        ]);
        cells
    });
    let mut heading = vec!["PARTITION", "LEADER", "REPLICAS"];
    heading.extend(has_wanted.then_some("WANTED"));
    heading.extend(["MOVE", "RANGE", "SIZE", "CMDS/S"]);
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["RANGE", "CMDS/S", "SIZE", "WANTED", "MOVE"],
            names: &[],
            sentence: Some("REPLICAS"),
        },
    )
}

fn replicas(cluster: &wire::Cluster, partition: &wire::Partition) -> String {
    let behind = partition
        .behind
        .iter()
        .map(|it| it.node)
        .filter(|node| partition.voters.contains(node));
    match (
        names(cluster, &partition.voters),
        &Vec::from_iter(behind)[..],
    ) {
        (all, []) => all,
        (all, behind) => format!("{all} (behind: {})", names(cluster, behind)),
    }
}

/// Returns the hashes of a partition; `None` if the message has no valid range.
pub(super) fn range(partition: &wire::Partition) -> Option<String> {
    let range = partition.range?;
    Some(HashRange::around(range.first, u8::try_from(range.bits).ok()?).to_string())
}

fn movement(cluster: &wire::Cluster, partition: &wire::Partition) -> String {
    let Some(change) = partition.r#move else {
        return partition
            .splitting_into
            .map_or("-".to_owned(), |child| format!("splitting off {child}"));
    };
    let comes = change.add.map(|it| format!("to {}", name_of(cluster, it)));
    let goes = change
        .remove
        .map(|it| format!("from {}", name_of(cluster, it)));
    let mut way: Vec<String> = goes.into_iter().chain(comes).collect();
    way.push(match change.phase() {
        wire::MovePhase::Unspecified | wire::MovePhase::CatchingUp => {
            let learner = partition
                .learners
                .iter()
                .find(|it| Some(it.node) == change.add);
            match learner.and_then(|it| it.lag) {
                Some(lag) => format!("(lacks {lag} entries)"),
                None => "(catching up)".to_owned(),
            }
        }
        wire::MovePhase::Switching => "(voters change)".to_owned(),
    });
    way.join(" ")
}

/// `longhaul cluster health`.
pub(super) fn health(report: &wire::HealthReport) -> Document {
    let mut document = Document::default();
    if cluster::is_healthy(report) {
        document.push("healthy\n");
    }
    let (of_cluster, of_applications): (Vec<_>, Vec<_>) =
        report.findings.iter().partition(|it| it.hub.is_empty());
    let has_sections = !of_applications.is_empty();
    for (heading, findings) in [
        ("Cluster\n", of_cluster),
        ("\nApplications\n", of_applications),
    ] {
        if has_sections {
            document.push(heading);
            if findings.is_empty() {
                document.push("no problems\n");
            }
        }
        document.push(Document::sentences(findings.into_iter().flat_map(
            |finding| {
                [
                    (severity(finding), said(&finding.what_parts, &finding.what)),
                    ("", said(&finding.advice_parts, &finding.advice)),
                ]
            },
        )));
    }
    document
}

/// Returns a text of a finding for a terminal.
pub(super) fn said(parts: &[wire::PhrasePart], plain: &str) -> String {
    Phrase::received(parts).or_plain(plain).for_terminal()
}

pub(super) fn severity(finding: &wire::Finding) -> &'static str {
    match finding.severity() {
        wire::Severity::Critical => "critical",
        wire::Severity::Warning => "warning",
        wire::Severity::Note | wire::Severity::Unspecified => "note",
    }
}

pub(super) fn state(node: &wire::Node) -> &'static str {
    match node.state() {
        wire::NodeState::Unspecified => "unknown",
        wire::NodeState::Active => "active",
        wire::NodeState::Draining => "draining",
        wire::NodeState::Leaving => "leaving",
        wire::NodeState::Gone => "gone",
    }
}

pub(super) fn is_gone(node: &wire::Node) -> bool {
    node.state() == wire::NodeState::Gone
}

fn contact(contact: Option<wire::Contact>) -> String {
    let Some(contact) = contact else {
        return "unknown".to_owned();
    };
    // Whole seconds are precise enough.
    let since = Duration::from_secs(contact.milliseconds / 1_000);
    let state = if contact.up { "up" } else { "down" };
    format!("{state} {}", coarse(since))
}

/// Returns the name of a node, or `#id` if the node is unknown.
pub(super) fn name_of(cluster: &wire::Cluster, id: u64) -> String {
    let node = cluster.nodes.iter().find(|node| node.id == id);
    match node.map(|node| &node.name) {
        // A replaced or removed node may share its name with a current one, so its id is appended.
        Some(name) if node.is_some_and(|it| it.replaced_by.is_none() && !is_gone(it)) => {
            name.clone()
        }
        Some(name) => format!("{name}#{id}"),
        None => format!("#{id}"),
    }
}

fn names(cluster: &wire::Cluster, ids: &[u64]) -> String {
    if ids.is_empty() {
        return "-".to_owned();
    }
    let names = ids.iter().map(|id| name_of(cluster, *id));
    names.collect::<Vec<_>>().join(" ")
}

fn or_dash(text: &str) -> String {
    if text.is_empty() { "-" } else { text }.to_owned()
}

/// Returns whether two lists without duplicates contain the same nodes, in any order.
fn same(a: &[u64], b: &[u64]) -> bool {
    a.len() == b.len() && a.iter().all(|node| b.contains(node))
}
