//! `longhaul cluster safe-to-restart`: checks whether the cluster keeps working while one node is down.

use longhaul_proto::admin::v1 as wire;
use serde_json::json;

use super::cluster::open;
use super::{Failure, Outcome, Session, Target, node, tables};

pub(super) async fn execute(
    name: Option<String>,
    target: Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut connection = open(&target).await?;
    let mut cluster = connection.cluster().await?;
    // A node responds to pings long before it has opened its replicas, but reports its condition only after that.
    let started = connection.health().await?.conditions;
    for node in &mut cluster.nodes {
        node.contact
            .take_if(|_| !started.is_empty() && started.iter().all(|it| it.node != node.id));
    }
    let id = match name {
        Some(name) => node::find(&cluster, &name)?.id,
        None => cluster.answered_by,
    };
    let mut reasons = reasons_against(&cluster, id);
    reasons.extend(relayed_link(&cluster, &started, id));
    let name = tables::name_of(&cluster, id);
    let table = || match &reasons[..] {
        [] => format!("{name} can be restarted"),
        reasons => format!("{name} must not be restarted now: {}", reasons.join("; ")),
    };
    let result = || json!({ "node": id, "safe": reasons.is_empty(), "reasons": reasons });
    session.print(target.output, table, result)?;
    Ok(match reasons.is_empty() {
        true => Outcome::Done,
        false => Outcome::Findings,
    })
}

/// Returns why the node must not be restarted now: the groups that have no majority or no leader, or would lose their
/// majority. An empty list means that the restart is safe.
fn reasons_against(cluster: &wire::Cluster, node: u64) -> Vec<String> {
    let is_up = |id: u64| {
        let mut nodes = cluster.nodes.iter();
        nodes.any(|it| it.id == id && it.contact.is_some_and(|contact| contact.up))
    };
    let has_majority = |voters: &[u64], unfit: &[u64]| {
        let left = voters
            .iter()
            .filter(|&&it| it != node && is_up(it) && !unfit.contains(&it));
        left.count() > voters.len() / 2
    };
    let mut reasons = Vec::new();
    let meta_group = cluster.meta_group.clone().unwrap_or_default();
    if cluster.maybe_old {
        reasons.push("no majority of the meta group answers".to_owned());
    } else if !has_majority(&meta_group.voters, &[]) {
        reasons.push("the meta group would have no majority".to_owned());
    }
    if let Some(partitions) = numbers(cluster, |it| it.leader.is_none()) {
        reasons.push(format!("no node leads {partitions}"));
    }
    let stops = |it: &wire::Partition| it.leader.is_some() && !has_majority(&it.voters, &[]);
    if let Some(partitions) = numbers(cluster, stops) {
        reasons.push(format!("no majority would remain for {partitions}"));
    }
    let needs_damaged = |it: &wire::Partition| {
        has_majority(&it.voters, &[]) && !has_majority(&it.voters, &it.damaged)
    };
    if let Some(partitions) = numbers(cluster, needs_damaged) {
        reasons.push(format!(
            "another node has a damaged replica of {partitions}"
        ));
    }
    let waits = |it: &wire::Partition| {
        let behind = it.behind.iter().map(|behind| behind.node);
        let unfit = Vec::from_iter(behind.chain(it.damaged.iter().copied()));
        has_majority(&it.voters, &it.damaged) && !has_majority(&it.voters, &unfit)
    };
    if let Some(partitions) = numbers(cluster, waits) {
        reasons.push(format!(
            "another node is still catching up with {partitions}"
        ));
    }
    reasons
}

/// Names a cut link that goes through the node. Without the node, both ends may take each other for down.
fn relayed_link(
    cluster: &wire::Cluster,
    conditions: &[wire::NodeCondition],
    node: u64,
) -> Option<String> {
    let links = conditions.iter().flat_map(|from| {
        let relayed = from.relays.iter().filter(|(_, via)| **via == node);
        relayed.map(|(to, _)| (from.node, *to))
    });
    let (from, to) = links.min()?;
    let [from, to] = [from, to].map(|id| tables::name_of(cluster, id));
    Some(format!("{from} reaches {to} through it"))
}

/// Returns the numbers of the partitions that match `of` as text, or `None` if no partition matches.
fn numbers(cluster: &wire::Cluster, of: impl Fn(&wire::Partition) -> bool) -> Option<String> {
    let partitions = cluster.partitions.iter().filter(|it| of(it));
    let numbers: Vec<String> = partitions.map(|it| it.id.to_string()).collect();
    match &numbers[..] {
        [] => None,
        [one] => Some(format!("partition {one}")),
        several => Some(format!("partitions {}", several.join(", "))),
    }
}
