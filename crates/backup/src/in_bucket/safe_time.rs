//! Computes the safe time from segments: everything that was acknowledged before it is in the bucket.

use std::collections::BTreeMap;

use super::{Millis, Segment, Slice};

/// The safe time as far as some segments show it. Their order does not matter.
#[derive(Debug, Clone, Default)]
pub struct SafeTime {
    /// See [`super::Description::partitions`].
    roots: u32,
    /// The highest `through` of each partition, for each list of its children.
    through: BTreeMap<u32, BTreeMap<Vec<u32>, Millis>>,
}

impl SafeTime {
    /// Begins without segments.
    #[must_use]
    pub fn new(roots: u32) -> Self {
        let through = BTreeMap::new();
        Self { roots, through }
    }

    /// Adds a segment of this time.
    pub fn add(&mut self, segment: &Segment, time: Millis) {
        for slice in &segment.slices {
            self.add_slice(slice, time);
        }
    }

    /// Adds a slice of a segment of this time.
    pub fn add_slice(&mut self, slice: &Slice, time: Millis) {
        if let Some(through) = Millis::unless_zero(slice.through).filter(|_| slice.has_base) {
            let of_partition = self.through.entry(slice.partition).or_default();
            let known = of_partition.entry(slice.children.clone()).or_default();
            *known = through.min(time).max(*known);
        }
    }

    /// Lowers the safe time of a partition to `time`, if it is later.
    pub(super) fn lower(&mut self, partition: u32, time: Millis) {
        for through in self.through.entry(partition).or_default().values_mut() {
            *through = time.min(*through);
        }
    }

    /// Returns the safe time of one partition.
    #[must_use]
    pub fn of(&self, partition: u32) -> Option<Millis> {
        self.through.get(&partition)?.values().max().copied()
    }

    /// Returns the safe time; `None` while a partition has none.
    #[must_use]
    pub fn get(&self) -> Option<Millis> {
        (0..self.roots).map(|it| self.with_children(it)).min()?
    }

    /// Returns the safe time of a partition and of those that were split off it.
    fn with_children(&self, partition: u32) -> Option<Millis> {
        let times = self.through.get(&partition)?.iter();
        let times = times.map(|(children, through)| {
            let children = children.iter().filter(|child| **child > partition);
            let of_children = children.map(|child| self.with_children(*child));
            of_children.fold(Some(*through), Ord::min)
        });
        times.max()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_partition_counts_from_its_split_on() {
        let mut safe = SafeTime::new(2);
        for (partition, through, has_base, children, expected) in [
            (0, 10, true, vec![], None),
            (1, 20, false, vec![], None),
            (1, 0, true, vec![], None),
            (1, 90, true, vec![], Some(10)),
            (0, 50, true, vec![2], Some(10)),
            (2, 40, true, vec![], Some(40)),
            (2, 30, true, vec![], Some(40)),
            (2, 70, true, vec![], Some(50)),
        ] {
            let slices = vec![Slice {
                partition,
                through,
                has_base,
                children,
                ..Slice::default()
            }];
            safe.add(
                &Segment {
                    slices,
                    ..Segment::default()
                },
                Millis::MAX,
            );
            assert_eq!(safe.get(), expected.map(Millis), "{partition} {through}");
        }
    }
}
