//! Decides when a partition is split, and takes a split through its steps.

use std::cmp::Reverse;

use longhaul_types::{NodeId, PartitionId, limits};

use super::{Contact, Observed, Pass, Size, Step, UsualDensity};
use crate::catalog::{Catalog, Command, MemberState};

/// Partitions for each node, so that their shares are about equal, and a further node has something to take.
const PARTITIONS_PER_NODE: usize = 4;

/// The reason why a partition cannot be split now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// This partition is being split.
    OtherSplit(PartitionId),
    /// The cluster has the most partitions possible, or the partition the smallest range.
    Limit,
    /// This partition has lost its data.
    Lost(PartitionId),
    /// One of its replicas is being moved.
    Moving,
    /// It has no leader.
    NoLeader,
    /// This node has one of its replicas, and is down, behind or damaged.
    NotCurrent(NodeId),
    /// This node has one of its replicas, and less free disk space than twice its size.
    NoRoom(NodeId),
}

/// Returns why a partition of the catalog cannot be split now.
#[must_use]
pub fn obstacle(
    catalog: &Catalog,
    observed: &Observed,
    partition: PartitionId,
) -> Option<Obstacle> {
    let lost = || catalog.map.all().find(|id| catalog.is_lost(*id));
    let of_cluster = catalog
        .splitting
        .map(Obstacle::OtherSplit)
        .or_else(|| {
            catalog
                .map
                .split(partition)
                .is_none()
                .then_some(Obstacle::Limit)
        })
        .or_else(|| lost().map(Obstacle::Lost));
    of_cluster.or_else(|| {
        let plan = &catalog.plans[usize::from(partition.0)];
        let Some(group) = observed.groups.get(&partition) else {
            return Some(Obstacle::NoLeader);
        };
        let of_node = |&node: &NodeId| {
            let is_up = matches!(observed.nodes.get(&node), Some(Contact::Up(_)));
            let disk = observed.reports.get(&node).and_then(|it| it.disk);
            let not_current =
                (!is_up || !group.is_sound(node)).then_some(Obstacle::NotCurrent(node));
            not_current.or(disk
                .filter(|it| it.free_bytes / 2 < group.bytes)
                .map(|_| Obstacle::NoRoom(node)))
        };
        plan.moving
            .map(|_| Obstacle::Moving)
            .or_else(|| plan.voters.iter().find_map(of_node))
    })
}

/// Returns the number of partitions that this many nodes should have. It is a power of two, so that all have the same share. While
/// each node has all partitions, further ones spread only the leaders.
fn partitions_for(nodes: usize, replicas: usize) -> usize {
    let each = if nodes > replicas {
        PARTITIONS_PER_NODE
    } else {
        1
    };
    (nodes * each)
        .next_power_of_two()
        .min(limits::PARTITIONS_MAX.into())
}

impl Pass<'_> {
    /// Returns the next step of the split in progress, or else the beginning of one that is due.
    pub(super) fn next_of_split(&self) -> Option<Step> {
        let Some(split) = self.catalog.split() else {
            return self
                .due_split()
                .map(|parent| Step::Decide(Command::BeginSplit(self.catalog.next_split(parent))));
        };
        if self.observed.groups.contains_key(&split.child) {
            return Some(Step::Decide(Command::EndSplit(split)));
        }
        let voters = &self.catalog.plans[usize::from(split.child.0)].founders;
        let is_prepared = |node: &&NodeId| {
            self.observed
                .reports
                .get(node)
                .is_some_and(|it| it.prepared == Some(split.child))
        };
        // The leader and a majority are enough for both halves to serve at once.
        let leader = self.observed.groups.get(&split.parent)?.leader;
        let is_ready =
            is_prepared(&&leader) && voters.iter().filter(is_prepared).count() * 2 > voters.len();
        let map = self.catalog.next_map().filter(|_| is_ready)?;
        Some(Step::Split {
            partition: split.parent,
            map,
            voters: voters.clone(),
        })
    }

    /// Returns the partition to split: the largest of those that are too large and would get smaller, or that have the widest
    /// range while there are too few. A split cannot be undone, so all nodes must have been up for a while.
    fn due_split(&self) -> Option<PartitionId> {
        let (catalog, config) = (self.catalog, self.config);
        let staying = catalog
            .members
            .present()
            .filter(|(_, it)| it.state != MemberState::Leaving);
        let staying = Vec::from_iter(staying.map(|(node, _)| node));
        if !config.auto_split || !staying.iter().all(|node| self.is_steady(*node)) {
            return None;
        }
        let wanted = partitions_for(staying.len(), catalog.spec.replicas.into());
        let bits = |id| catalog.map.range(id).map_or(0, |it| it.bits());
        let widest = catalog
            .map
            .all()
            .map(bits)
            .min()
            .filter(|_| usize::from(catalog.map.count()) < wanted);
        let bytes = |id| self.observed.groups.get(&id).map_or(0, |it| it.bytes);
        let size = |id| Size {
            bits: bits(id),
            bytes: bytes(id),
        };
        // A partition that has not reported counts as empty, which can only put a split off.
        let usual = UsualDensity::of(catalog.map.all().map(size));
        let is_too_large = |id| bytes(id) > config.split_bytes && usual.split_helps(size(id));
        let mut due = Vec::from_iter(
            catalog
                .map
                .all()
                .filter(|id| Some(bits(*id)) == widest || is_too_large(*id)),
        );
        due.sort_by_key(|id| Reverse(bytes(*id)));
        due.into_iter()
            .find(|id| obstacle(catalog, self.observed, *id).is_none())
    }
}
