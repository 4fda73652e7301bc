//! Decides what a node without an identity does next. Pure: takes the responses of the peers and returns a decision.

use longhaul_types::NodeId;

use super::{Description, FormationError, Peer};
use crate::catalog::Join;

/// A peer with its response, or the reason why there is none.
pub(super) struct Seen<'a> {
    pub(super) peer: &'a Peer,
    pub(super) response: Result<Description, String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FormationStep<'a> {
    /// Join through one of these members of a cluster.
    Join(Vec<&'a Peer>),
    /// Found a cluster with these nodes, in this order.
    Found(Vec<Join>),
    /// Try again later, for these reasons.
    Wait(Vec<String>),
}

/// Decides from the responses of all peers. `names` are the first nodes, as configured on this node; `seen` has all of
/// them except this node.
pub(super) fn decide<'a>(
    me: &Join,
    names: &[Box<str>],
    seen: &[Seen<'a>],
) -> Result<FormationStep<'a>, FormationError> {
    let members = members(seen)?;
    if !members.is_empty() {
        return Ok(FormationStep::Join(members));
    }
    let (mut empty, mut reasons) = (Vec::new(), Vec::new());
    for Seen { peer, response } in seen {
        match response {
            Ok(found) if found.node.name == peer.name => empty.push(found),
            Ok(found) => reasons.push(format!(
                "{} is expected at {}, but there is {}; correct the list of peers",
                peer.name, peer.address, found.node.name
            )),
            Err(reason) => reasons.push(format!("{} does not answer: {reason}", peer.name)),
        }
    }
    if !reasons.is_empty() {
        return Ok(FormationStep::Wait(reasons));
    }
    let ours = sorted(names);
    if let Some(other) = empty.iter().find(|it| sorted(&it.peers) != ours) {
        return Err(FormationError::ListsDiffer {
            peer: other.node.name.clone(),
            ours: ours.join(", "),
            theirs: sorted(&other.peers).join(", "),
        });
    }
    let mut nodes: Vec<Join> = empty.iter().map(|it| it.node.clone()).collect();
    nodes.push(me.clone());
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    if let Some((a, b)) = same_directory(&nodes) {
        return Err(FormationError::SameDirectory(
            a.name.clone(),
            b.name.clone(),
        ));
    }
    let wait = |reason: String| Ok(FormationStep::Wait(vec![reason]));
    if !names.contains(&me.name) {
        let first = ours.join(", ");
        return wait(format!("one of {first} must create the cluster first"));
    }
    match ours.first() {
        Some(first) if **first == *me.name => Ok(FormationStep::Found(nodes)),
        Some(first) => wait(format!("{first} must create the cluster first")),
        None => wait("the list of first nodes is empty".to_owned()),
    }
}

/// Returns the peers that belong to a cluster. A node with another name than the list has for its address does not count,
/// because the address may have been given to a node of another cluster.
///
/// # Errors
/// They belong to different clusters.
fn members<'a>(seen: &[Seen<'a>]) -> Result<Vec<&'a Peer>, FormationError> {
    let belong = seen.iter().filter_map(|Seen { peer, response }| {
        let found = response
            .as_ref()
            .ok()
            .filter(|it| it.node.name == peer.name)?;
        Some((*peer, found.membership?.cluster_id))
    });
    let belong: Vec<_> = belong.collect();
    if let Some((first, cluster)) = belong.first()
        && let Some((other, another)) = belong.iter().find(|(_, it)| it != cluster)
    {
        return Err(FormationError::TwoClusters {
            peers: [first.name.clone(), other.name.clone()],
            clusters: [*cluster, *another],
        });
    }
    Ok(belong.into_iter().map(|(peer, _)| peer).collect())
}

fn sorted(names: &[Box<str>]) -> Vec<&str> {
    let mut names: Vec<_> = names.iter().map(|name| &**name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn same_directory(nodes: &[Join]) -> Option<(&Join, &Join)> {
    let mut pairs = nodes.iter().enumerate();
    pairs.find_map(|(at, node)| {
        let mut others = nodes[at + 1..].iter();
        let other = others.find(|other| other.directory == node.directory)?;
        Some((node, other))
    })
}

/// Returns the node id that belongs to a data directory of the first nodes.
pub(super) fn id_of(directory: [u8; 16], nodes: &[Join]) -> Option<NodeId> {
    let index = nodes.iter().position(|node| node.directory == directory)?;
    Some(NodeId(index as u64 + 1))
}
