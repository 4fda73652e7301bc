//! The range of hashes that each partition owns.

use std::sync::Arc;

use crate::{HashRange, HubId, InstanceId, PartitionCount, PartitionId, limits};

/// No partition owns less than one in 2^16 of the hashes. Otherwise one huge instance could cause splits without end.
const BITS_MAX: u8 = 16;

/// The first partitions of a cluster, and the splits since. Cheap to clone.
///
/// A split leaves the lower half of a range to the *parent*, and gives the upper half to a *child* with the next free id. A
/// cluster makes one split at a time, so of two of its maps, the shorter one is the beginning of the longer one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionMap(Arc<Map>);

#[derive(Debug, PartialEq, Eq)]
struct Map {
    first: PartitionCount,
    parents: Vec<PartitionId>,
    /// By partition.
    ranges: Vec<HashRange>,
    /// The first hash of each partition, ascending.
    starts: Vec<(u64, PartitionId)>,
}

impl From<PartitionCount> for PartitionMap {
    fn from(first: PartitionCount) -> Self {
        Self::new(first, []).expect("there is no split")
    }
}

impl PartitionMap {
    /// Returns the map after splits of these `parents`, or `None` if one of them does not exist or exceeds a limit.
    #[must_use]
    pub fn new(
        first: PartitionCount,
        parents: impl IntoIterator<Item = PartitionId>,
    ) -> Option<Self> {
        let (bits, parents) = (first.get().ilog2(), Vec::from_iter(parents));
        let start = |id: PartitionId| u64::from(id.0).checked_shl(64 - bits).unwrap_or(0);
        let mut ranges = Vec::from_iter(
            first
                .all()
                .map(|id| HashRange::around(start(id), bits as u8)),
        );
        for parent in &parents {
            let has_room = ranges.len() < limits::PARTITIONS_MAX.into();
            let range = ranges
                .get_mut(usize::from(parent.0))
                .filter(|it| has_room && it.bits() < BITS_MAX)?;
            let [lower, upper] = range.halves();
            *range = lower;
            ranges.push(upper);
        }
        let mut starts = Vec::from_iter(
            ranges
                .iter()
                .map(|it| it.first())
                .zip((0..).map(PartitionId)),
        );
        starts.sort_unstable();
        Some(Self(Arc::new(Map {
            first,
            parents,
            ranges,
            starts,
        })))
    }

    /// Returns the map after a further split; `None` as [`PartitionMap::new`].
    #[must_use]
    pub fn split(&self, parent: PartitionId) -> Option<Self> {
        Self::new(self.0.first, self.parents().iter().copied().chain([parent]))
    }

    /// Returns the map as it was while there were only this many partitions.
    #[must_use]
    pub fn with_only(&self, count: u16) -> Self {
        let splits = count.saturating_sub(self.0.first.get());
        Self::new(
            self.0.first,
            self.parents().iter().copied().take(splits.into()),
        )
        .expect("these splits were made")
    }

    /// Returns the number of partitions before any split.
    #[must_use]
    pub fn first(&self) -> PartitionCount {
        self.0.first
    }

    /// Returns the partitions that were split, in order.
    #[must_use]
    pub fn parents(&self) -> &[PartitionId] {
        &self.0.parents
    }

    /// Returns the parent and the child of each split, in order.
    pub fn splits(&self) -> impl Iterator<Item = (PartitionId, PartitionId)> {
        self.parents()
            .iter()
            .copied()
            .zip((self.0.first.get()..).map(PartitionId))
    }

    /// Returns the partitions that were split off `parent` itself, oldest first.
    pub fn children(&self, parent: PartitionId) -> impl Iterator<Item = PartitionId> {
        let splits = self.splits();
        splits.filter_map(move |(of, child)| (of == parent).then_some(child))
    }

    /// Returns the partition whose split has made this one.
    #[must_use]
    pub fn parent(&self, child: PartitionId) -> Option<PartitionId> {
        self.parents()
            .get(usize::from(child.0.checked_sub(self.0.first.get())?))
            .copied()
    }

    /// Returns the number of partitions.
    #[must_use]
    pub fn count(&self) -> u16 {
        self.0.ranges.len() as u16
    }

    /// Returns every partition, in order.
    pub fn all(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..self.count()).map(PartitionId)
    }

    /// Returns the range of a partition; `None` if there is no such partition.
    #[must_use]
    pub fn range(&self, id: PartitionId) -> Option<HashRange> {
        self.0.ranges.get(usize::from(id.0)).copied()
    }

    /// Returns how many splits have led to the range of a partition. Two maps with the same number agree on that range.
    #[must_use]
    pub fn halvings(&self, id: PartitionId) -> u8 {
        self.range(id)
            .map_or(0, |it| it.bits() - self.0.first.get().ilog2() as u8)
    }

    /// Returns the partition that owns the first hash of a range.
    #[must_use]
    pub fn at(&self, range: HashRange) -> PartitionId {
        let starts = &self.0.starts;
        starts[starts.partition_point(|(start, _)| *start <= range.first()) - 1].1
    }

    /// Returns whether a partition owns all of a range.
    #[must_use]
    pub fn owns(&self, id: PartitionId, range: HashRange) -> bool {
        self.range(id).is_some_and(|it| it.covers(range))
    }

    /// Returns the partition of an instance.
    #[must_use]
    pub fn partition_of(&self, hub: HubId, instance: &InstanceId) -> PartitionId {
        self.at(HashRange::of(hub, instance))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(first: u16, parents: &[u16]) -> Option<PartitionMap> {
        PartitionMap::new(
            PartitionCount::new(first)?,
            parents.iter().copied().map(PartitionId),
        )
    }

    #[test]
    fn a_parent_keeps_the_lower_half() {
        let map = map(2, &[1, 2, 0]).expect("valid");
        let ranges = Vec::from_iter(
            map.all()
                .map(|id| (map.range(id).expect("exists").to_string(), map.halvings(id))),
        );
        let expected = [
            ("0000-3fff", 1),
            ("8000-bfff", 1),
            ("c000-dfff", 2),
            ("e000-ffff", 2),
            ("4000-7fff", 1),
        ];
        assert_eq!(
            ranges,
            expected.map(|(range, halvings)| (range.to_owned(), halvings))
        );
        assert_eq!(
            [1, 3].map(|id| map.parent(PartitionId(id))),
            [None, Some(PartitionId(2))]
        );
        assert_eq!(map.with_only(3).parents(), [PartitionId(1)]);
    }

    #[test]
    fn an_instance_stays_in_its_partition_or_goes_to_the_child() {
        for first in [1, 8, 512] {
            let before = map(first, &[]).expect("valid");
            let after = before.split(PartitionId(0)).expect("valid");
            for id in (0..5_000).map(|number| InstanceId::trusted(number.to_string())) {
                let old = before.first().partition_of(HubId(1), &id);
                let new = after.partition_of(HubId(1), &id);
                assert_eq!(before.partition_of(HubId(1), &id), old);
                assert!(new == old || (old.0, new.0) == (0, first));
                assert!(after.owns(new, HashRange::of(HubId(1), &id)));
            }
        }
    }

    #[test]
    fn splits_have_limits() {
        assert!(map(2, &[2]).is_none() && map(1024, &[0]).is_none());
        assert!(map(1, &[0; 16]).is_some() && map(1, &[0; 17]).is_none());
    }
}
