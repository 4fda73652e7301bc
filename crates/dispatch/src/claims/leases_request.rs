//! A new leader's request for leases, and what it shows about the leaders on the node that receives it.

use longhaul_types::{HashRange, PartitionId};

/// Asks a node to report the leases of its streams to the new leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeasesRequest {
    /// The partition.
    pub partition: PartitionId,
    /// Its hashes.
    pub range: HashRange,
    /// The term of its leader.
    pub term: u64,
}

impl LeasesRequest {
    /// Returns whether the sender has taken over work of a replica that still leads `range` in `term`. The sender then leads that
    /// partition in a later term, or a half of it after a split that the replica has not applied.
    #[must_use]
    pub fn supersedes(&self, partition: PartitionId, range: HashRange, term: u64) -> bool {
        let is_successor = self.partition == partition && self.term > term;
        let is_part = range.covers(self.range) && self.range != range;
        is_successor || is_part
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_term_or_a_part_of_its_range_supersedes_a_leader() {
        let [ours, other] = HashRange::around(0, 0).halves();
        let [lower, upper] = ours.halves();
        for (sender, partition, range, term, supersedes) in [
            ("the successor", 0, ours, 6, true),
            ("a deposed leader", 0, ours, 4, false),
            ("another partition", 1, other, 6, false),
            ("the child", 2, upper, 1, true),
            ("the lower half", 0, lower, 5, true),
            ("a grandchild", 3, upper.halves()[1], 1, true),
            ("a late parent", 1, HashRange::around(0, 0), 6, false),
        ] {
            let request = LeasesRequest {
                partition: PartitionId(partition),
                range,
                term,
            };
            let found = request.supersedes(PartitionId(0), ours, 5);
            assert_eq!(found, supersedes, "{sender}");
        }
    }
}
