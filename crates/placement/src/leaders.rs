//! Balances leadership: every node leads as many partitions as any other, give or take one, if its replicas allow it.

use std::collections::{BTreeMap, VecDeque};

use longhaul_types::NodeId;

/// The partitions that each node leads.
type Led = BTreeMap<NodeId, Vec<usize>>;

/// Moves the preferred leader of each partition to the front of its replicas.
pub(crate) fn share(replicas: &mut [Vec<NodeId>]) {
    let mut led: BTreeMap<NodeId, usize> = replicas.iter().flatten().map(|it| (*it, 0)).collect();
    for nodes in replicas.iter_mut() {
        let fewest = (0..nodes.len()).min_by_key(|index| led[&nodes[*index]]);
        if let Some(index) = fewest {
            nodes.swap(0, index);
            *led.get_mut(&nodes[0]).expect("counted") += 1;
        }
    }
    level(replicas);
}

/// Changes as few leaders as possible, so that all nodes lead equally many partitions.
pub(crate) fn level(replicas: &mut [Vec<NodeId>]) {
    while let Some(path) = transfer_path(replicas) {
        for (partition, to) in path {
            let nodes = &mut replicas[partition];
            let index = nodes.iter().position(|it| *it == to);
            nodes.swap(0, index.expect("a replica"));
        }
    }
}

/// Returns partitions with their new leaders, so that an overloaded node leads one partition less, and a node that led
/// at least two partitions less than it leads one more. The numbers of all other nodes stay the same.
fn transfer_path(replicas: &[Vec<NodeId>]) -> Option<Vec<(usize, NodeId)>> {
    let mut led: Led = replicas
        .iter()
        .flatten()
        .map(|it| (*it, Vec::new()))
        .collect();
    for (partition, nodes) in replicas.iter().enumerate() {
        if let Some(leader) = nodes.first() {
            led.entry(*leader).or_default().push(partition);
        }
    }
    let mut by_load: Vec<(usize, NodeId)> =
        led.iter().map(|(node, led)| (led.len(), *node)).collect();
    by_load.sort_unstable();
    let least = by_load.first()?.0;
    let mut overloaded = by_load
        .into_iter()
        .rev()
        .take_while(|(load, _)| least + 2 <= *load);
    overloaded
        .find_map(|(load, from)| path(replicas, &led, from, |node| led[&node].len() + 2 <= load))
}

/// Returns the shortest chain of handovers from `from` to a node for which `takes` is true.
fn path(
    replicas: &[Vec<NodeId>],
    led: &Led,
    from: NodeId,
    takes: impl Fn(NodeId) -> bool,
) -> Option<Vec<(usize, NodeId)>> {
    let mut came: BTreeMap<NodeId, (usize, NodeId)> = BTreeMap::new();
    let mut open = VecDeque::from([from]);
    while let Some(node) = open.pop_front() {
        if takes(node) {
            let mut steps = Vec::new();
            let mut at = node;
            while at != from {
                let (partition, before) = came[&at];
                steps.push((partition, at));
                at = before;
            }
            return Some(steps);
        }
        for &partition in &led[&node] {
            for next in &replicas[partition][1..] {
                if *next != from && !came.contains_key(next) {
                    came.insert(*next, (partition, node));
                    open.push_back(*next);
                }
            }
        }
    }
    None
}
