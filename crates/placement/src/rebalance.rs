//! Changes a placement as little as possible, so that it fits the present nodes.
//!
//! Replicas on nodes that are gone are replaced first, then those that share a zone without need. Last, replicas move from the
//! fullest nodes to the emptiest ones. Among equal choices, the one wins by which the fewest nodes get a new neighbour, which is
//! a node with which they share a partition.

use std::cmp::Reverse;

use longhaul_types::NodeId;

use crate::Candidate;

/// Returns the new replicas of each partition, in which those that stay keep their order. `candidates` are sorted by node.
pub(crate) fn rebalance(
    present: &[Vec<NodeId>],
    factor: usize,
    candidates: &[Candidate],
    full: &[NodeId],
) -> Vec<Vec<NodeId>> {
    let factor = factor.min(candidates.len());
    let mut layout = Layout::new(present, factor, candidates);
    layout.is_full = candidates
        .iter()
        .map(|it| full.contains(&it.node))
        .collect();
    for partition in 0..present.len() {
        while layout.replicas[partition].len() < factor {
            let to = layout.best_for(&layout.replicas[partition]);
            layout.add(partition, to.expect("there are more nodes than replicas"));
        }
        while let Some((from, to)) = layout.zone_repair(partition) {
            layout.shift(partition, from, to);
        }
    }
    while let Some((partition, from, to)) = layout.levelling_move() {
        layout.shift(partition, from, to);
    }
    let nodes = |replicas: Vec<usize>| replicas.into_iter().map(|it| candidates[it].node).collect();
    layout.replicas.into_iter().map(nodes).collect()
}

/// A placement in which nodes are indexes of the candidates.
struct Layout {
    /// By partition: the nodes that had replicas at the beginning, and those that have them now.
    before: Vec<Vec<usize>>,
    replicas: Vec<Vec<usize>>,
    /// By node: the first node of its zone, and the number of its replicas.
    zones: Vec<usize>,
    loads: Vec<usize>,
    /// By node: whether its disk is full.
    is_full: Vec<bool>,
    /// For each pair of nodes, the number of partitions that they share.
    shared: Vec<Vec<u16>>,
}

impl Layout {
    fn new(present: &[Vec<NodeId>], factor: usize, candidates: &[Candidate]) -> Self {
        let zone = |(node, it): (usize, &Candidate)| {
            let first = candidates.iter().position(|other| other.zone == it.zone);
            first.filter(|_| it.zone.is_some()).unwrap_or(node)
        };
        let mut layout = Self {
            before: Vec::new(),
            replicas: vec![Vec::new(); present.len()],
            zones: candidates.iter().enumerate().map(zone).collect(),
            loads: vec![0; candidates.len()],
            is_full: Vec::new(),
            shared: vec![vec![0; candidates.len()]; candidates.len()],
        };
        let index = |node: &NodeId| candidates.binary_search_by_key(node, |it| it.node).ok();
        for (partition, nodes) in present.iter().enumerate() {
            for node in nodes.iter().filter_map(index).take(factor) {
                layout.add(partition, node);
            }
        }
        layout.before = layout.replicas.clone();
        layout
    }

    fn add(&mut self, partition: usize, node: usize) {
        for &other in &self.replicas[partition] {
            self.shared[node][other] += 1;
            self.shared[other][node] += 1;
        }
        self.replicas[partition].push(node);
        self.loads[node] += 1;
    }

    fn shift(&mut self, partition: usize, from: usize, to: usize) {
        self.replicas[partition].retain(|it| *it != from);
        for &other in &self.replicas[partition] {
            self.shared[from][other] -= 1;
            self.shared[other][from] -= 1;
        }
        self.loads[from] -= 1;
        self.add(partition, to);
    }

    /// Returns how many of `others` are in the zone of `node`.
    fn in_zone<'a>(&self, node: usize, others: impl IntoIterator<Item = &'a usize>) -> usize {
        others
            .into_iter()
            .filter(|it| self.zones[**it] == self.zones[node])
            .count()
    }

    /// Returns how many of `others` would be new neighbours of `node`.
    fn strangers<'a>(&self, node: usize, others: impl IntoIterator<Item = &'a usize>) -> usize {
        others
            .into_iter()
            .filter(|it| self.shared[node][**it] == 0)
            .count()
    }

    /// Returns the best node for a further replica beside these.
    fn best_for(&self, replicas: &[usize]) -> Option<usize> {
        let others = (0..self.loads.len()).filter(|node| !replicas.contains(node));
        others.min_by_key(|&node| {
            (
                self.is_full[node],
                self.in_zone(node, replicas),
                self.loads[node],
                self.strangers(node, replicas),
            )
        })
    }

    /// Returns a move after which fewer replicas of a partition share a zone.
    fn zone_repair(&self, partition: usize) -> Option<(usize, usize)> {
        let replicas = &self.replicas[partition];
        let crowding = |node: &usize| (self.in_zone(*node, replicas), self.loads[*node]);
        let from = replicas.iter().copied().max_by_key(crowding)?;
        let crowd = self.in_zone(from, replicas);
        if crowd == 1 {
            return None;
        }
        let to = self.best_for(replicas).filter(|to| !self.is_full[*to])?;
        (self.in_zone(to, replicas) + 1 < crowd).then_some((from, to))
    }

    /// Returns a move to the emptiest node that can take a replica from one with at least two more.
    fn levelling_move(&self) -> Option<(usize, usize, usize)> {
        let most = self.loads.iter().copied().max()?;
        let mut emptier: Vec<usize> = (0..self.loads.len())
            .filter(|it| self.loads[*it] + 2 <= most && !self.is_full[*it])
            .collect();
        emptier.sort_by_key(|node| self.loads[*node]);
        emptier.into_iter().find_map(|to| self.best_move_to(to))
    }

    fn best_move_to(&self, to: usize) -> Option<(usize, usize, usize)> {
        let partitions = self
            .replicas
            .iter()
            .enumerate()
            .filter(|(_, replicas)| !replicas.contains(&to));
        let moves = partitions.flat_map(|(partition, replicas)| {
            let fuller = replicas
                .iter()
                .filter(|from| self.loads[**from] >= self.loads[to] + 2);
            fuller.filter_map(move |&from| {
                let rest = || replicas.iter().filter(|it| **it != from);
                let keeps_zones = self.in_zone(to, rest()) <= self.in_zone(from, rest());
                // A replica that has not been copied yet can go to another node for free.
                let copies = self.before[partition].contains(&from);
                let cost = || {
                    (
                        Reverse(self.loads[from]),
                        copies,
                        self.strangers(to, rest()),
                        from == replicas[0],
                    )
                };
                keeps_zones.then(|| (cost(), partition, from))
            })
        });
        moves
            .min()
            .map(|(_, partition, from)| (partition, from, to))
    }
}
