//! Computes which nodes hold which partitions: at first from the set of nodes, later from the present placement.
//!
//! ```text
//! nodes ─► ring: every node at 128 points ─► replicas: the first distinct ones clockwise, ─► leaders: shared
//!          of a hash circle                  zones apart, no node above its share            evenly
//! nodes, present placement ────────────────► rebalance: as few moves as possible ─────────►
//! ```
//!
//! The result is the placement that the cluster aims for. The cluster stores it, and finds partitions by the stored
//! placement instead of computing it again. Therefore, no partition moves merely because a node joins or leaves.

mod leaders;
mod rebalance;
mod replicas;
mod ring;
#[cfg(test)]
mod tests;

use longhaul_types::{NodeId, PartitionCount, PartitionId};

use crate::ring::Ring;

/// A new cluster has at least this many different sets of nodes, if it has as many partitions.
const SETS_MIN: usize = 16;

/// A node that can hold replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// Failure domain, such as a rack or a data centre: its nodes may fail together. `None` is a zone of its own.
    pub zone: Option<Box<str>>,
}

/// The nodes of every partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    replicas: Vec<Vec<NodeId>>,
}

impl Placement {
    /// Returns the placement of a new cluster, with `factor` replicas of each partition, or as many as there are candidates.
    ///
    /// The replicas of a partition are on distinct nodes, and in distinct zones as far as there are enough. The same candidates in
    /// any order give the same placement.
    ///
    /// The ring places about as many partitions as there are nodes, and the others repeat them. So a node shares partitions with
    /// about ten others, however large the cluster is: it has few nodes to exchange heartbeats with, and two nodes that fail rarely
    /// stop a partition.
    #[must_use]
    pub fn first(partitions: PartitionCount, factor: usize, candidates: &[Candidate]) -> Self {
        let candidates = sorted(candidates);
        let sets = candidates.len().next_power_of_two().max(SETS_MIN);
        let sets = along_ring(partitions.all().take(sets), factor, &candidates);
        let mut replicas: Vec<_> = sets
            .into_iter()
            .cycle()
            .take(partitions.get().into())
            .collect();
        leaders::share(&mut replicas);
        Self::from_present(&replicas, factor, &candidates)
    }

    /// Returns the placement for `candidates` that differs least from the `present` replicas of each partition, of which the
    /// first leads.
    ///
    /// Replicas are spread over the zones as evenly as the nodes allow. Nodes differ by one replica at most, unless zones forbid
    /// it. The result is its own result, so it tells whether a placement has to change.
    #[must_use]
    pub fn from_present(present: &[Vec<NodeId>], factor: usize, candidates: &[Candidate]) -> Self {
        Self::avoiding(&[], present, factor, candidates)
    }

    /// Does the same, but gives the `full` nodes a further replica only if no other node can take it.
    #[must_use]
    pub fn avoiding(
        full: &[NodeId],
        present: &[Vec<NodeId>],
        factor: usize,
        candidates: &[Candidate],
    ) -> Self {
        let mut replicas = rebalance::rebalance(present, factor, &sorted(candidates), full);
        leaders::level(&mut replicas);
        Self { replicas }
    }

    /// Returns the replicas of all partitions, in order.
    #[must_use]
    pub fn into_replicas(self) -> Vec<Vec<NodeId>> {
        self.replicas
    }

    /// Returns the replicas of a partition; the first is the preferred leader. Empty if there were no candidates.
    #[must_use]
    pub fn replicas(&self, partition: PartitionId) -> &[NodeId] {
        self.replicas
            .get(usize::from(partition.0))
            .map_or(&[], Vec::as_slice)
    }
}

fn sorted(candidates: &[Candidate]) -> Vec<Candidate> {
    let mut candidates = candidates.to_vec();
    candidates.sort_unstable_by_key(|candidate| candidate.node);
    candidates.dedup_by_key(|candidate| candidate.node);
    candidates
}

fn along_ring(
    partitions: impl Iterator<Item = PartitionId>,
    factor: usize,
    candidates: &[Candidate],
) -> Vec<Vec<NodeId>> {
    let ring = Ring::new(candidates);
    replicas::choose(
        partitions.map(|it| ring.walk(it)).collect(),
        factor,
        candidates,
    )
}
