//! Consistent hashing: places each node on a ring, and lists the nodes that a partition meets on its way around.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hasher};

use hashring::HashRing;
use longhaul_types::{NodeId, PartitionId};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::Candidate;

/// Number of points of one node on the ring. With this many, the nodes' shares differ little before replicas are moved.
const POINTS_PER_NODE: u64 = 128;

pub(crate) struct Ring(HashRing<RingPoint, Stable>);

/// One point of a node on the ring.
#[derive(Clone, Debug)]
struct RingPoint {
    node: NodeId,
    hash: u64,
}

impl std::hash::Hash for RingPoint {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

/// Hashes only the bytes that it is given, so that all releases and platforms compute the same ring.
struct Stable;

impl BuildHasher for Stable {
    type Hasher = Xxh3;

    fn build_hasher(&self) -> Xxh3 {
        Xxh3::new()
    }
}

impl Ring {
    pub(crate) fn new(candidates: &[Candidate]) -> Self {
        let mut ring = HashRing::with_hasher(Stable);
        let points = candidates.iter().flat_map(|candidate| {
            let node = candidate.node;
            (0..POINTS_PER_NODE).map(move |index| RingPoint {
                node,
                hash: hash_of([node.0, index]),
            })
        });
        ring.batch_add(points.collect());
        Self(ring)
    }

    /// Returns every node once, in the order in which `partition` meets them clockwise.
    pub(crate) fn walk(&self, partition: PartitionId) -> Vec<NodeId> {
        let key = hash_of([u64::MAX, u64::from(partition.0)]);
        let round = self.0.get_with_replicas(&key, self.0.len());
        let mut seen = BTreeSet::new();
        let nodes = round.into_iter().flatten().map(|point| point.node);
        nodes.filter(|node| seen.insert(*node)).collect()
    }
}

fn hash_of(numbers: [u64; 2]) -> u64 {
    xxh3_64(&numbers.map(u64::to_le_bytes).concat())
}
