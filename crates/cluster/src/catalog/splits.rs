//! Splits in the catalog. There is one at a time, and neither half takes part in a move meanwhile.
//!
//! ```text
//!   BeginSplit ─► the replicas prepare ─► the parent's group commits `Split` ─► the child elects a leader ─► EndSplit
//! ```

use longhaul_types::{PartitionId, PartitionMap};

use super::{Catalog, Plan, Rejection, Reply};

/// The split of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Split {
    /// The partition that keeps the lower half.
    pub parent: PartitionId,
    /// The new partition.
    pub child: PartitionId,
}

impl Catalog {
    /// Returns the split that would begin next for a partition.
    #[must_use]
    pub fn next_split(&self, parent: PartitionId) -> Split {
        Split {
            parent,
            child: PartitionId(self.map.count()),
        }
    }

    /// Returns the split in progress.
    #[must_use]
    pub fn split(&self) -> Option<Split> {
        self.splitting.map(|parent| self.next_split(parent))
    }

    /// Returns the map after the split in progress, if there is one.
    #[must_use]
    pub fn next_map(&self) -> Option<PartitionMap> {
        self.map.split(self.splitting?)
    }

    /// Returns whether a partition is the parent or the child of the split in progress.
    #[must_use]
    pub fn is_in_split(&self, partition: PartitionId) -> bool {
        self.split()
            .is_some_and(|it| it.parent == partition || it.child == partition)
    }

    pub(super) fn begin_split(&mut self, split: Split) -> Result<Reply, Rejection> {
        let Split { parent, child } = split;
        if self.split() == Some(split) || self.map.parent(child) == Some(parent) {
            return Ok(Reply::Done);
        }
        let is_next = self.splitting.is_none()
            && self.next_split(parent) == split
            && self.map.split(parent).is_some();
        let plan = self
            .plans
            .get(usize::from(parent.0))
            .filter(|it| it.moving.is_none() && !it.voters.is_empty());
        let plan = plan
            .filter(|_| is_next && !self.has_legacy_placement())
            .ok_or(Rejection::Outdated(parent))?;
        self.plans.push(plan.of_child());
        self.splitting = Some(parent);
        Ok(Reply::Done)
    }

    pub(super) fn end_split(&mut self, split: Split) -> Result<Reply, Rejection> {
        if let Some(map) = self.next_map().filter(|_| self.split() == Some(split)) {
            (self.map, self.splitting) = (map, None);
        }
        match self.map.parent(split.child) == Some(split.parent) {
            true => Ok(Reply::Done),
            false => Err(Rejection::Outdated(split.parent)),
        }
    }

    pub(super) fn restore_splits(&mut self, parents: Vec<PartitionId>) -> Result<Reply, Rejection> {
        let map = PartitionMap::new(self.spec.partitions, parents);
        let map =
            map.filter(|it| self.splitting.is_none() && it.with_only(self.map.count()) == self.map);
        let map = map.ok_or(Rejection::Outdated(PartitionId(0)))?;
        for parent in &map.parents()[self.map.parents().len()..] {
            self.plans
                .push(self.plans[usize::from(parent.0)].of_child());
        }
        self.map = map;
        Ok(Reply::Done)
    }
}

impl Plan {
    /// Returns the first plan of a child, whose replicas are on the same nodes.
    fn of_child(&self) -> Self {
        let mut wanted = self.voters.clone();
        wanted.sort_by_key(|node| self.wanted.first() != Some(node));
        Self {
            voters: self.voters.clone(),
            founders: self.voters.clone(),
            wanted,
            ..Self::default()
        }
    }
}
