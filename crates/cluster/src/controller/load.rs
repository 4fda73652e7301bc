//! Moves leaders away from busy nodes, and keeps replicas away from full disks.
//!
//! The load of a node is the number of commands per second of the partitions that it should lead. A decision therefore counts at
//! once, before the leader has moved. Each decision leaves both nodes clearly below the earlier load of the busy one, so none is
//! undone while the load stays the same.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_types::{NodeId, PartitionId};
use tokio::time::Instant;

use super::{Config, Observed, Pass, Step};
use crate::catalog::{Catalog, Command};

/// A node is busy above this share of the mean load, in percent, and above this many commands per second.
const BUSY_PERCENT: u64 = 120;
const BUSY_COMMANDS_MIN: u64 = 100;

/// A node that takes a partition must stay below this share of the busy node's load, and the partition must have this share.
const TAKER_PERCENT_MAX: u64 = 90;
const PARTITION_PERCENT_MIN: u64 = 2;

/// A disk is full if it has less free than this share, and less than this many times the largest partition.
const FREE_PERCENT_MIN: u64 = 15;
const FREE_PARTITIONS_MIN: u64 = 20;

/// Since when nodes have been busy without a pause. A new controller begins without any.
#[derive(Debug, Default)]
pub struct BusyNodes(BTreeMap<NodeId, Instant>);

impl BusyNodes {
    /// Looks at the loads. Returns the value for [`Observed::busy`].
    pub fn update(
        &mut self,
        catalog: &Catalog,
        observed: &Observed,
        config: &Config,
        now: Instant,
    ) -> BTreeMap<NodeId, Duration> {
        let loads = Pass {
            catalog,
            observed,
            config,
        }
        .loads();
        let (total, nodes) = (loads.values().sum::<u64>(), loads.len() as u64);
        let busy = loads.into_iter().filter(|(_, load)| {
            *load >= BUSY_COMMANDS_MIN && load * nodes * 100 > total * BUSY_PERCENT
        });
        self.0 = busy
            .map(|(node, _)| (node, self.0.get(&node).copied().unwrap_or(now)))
            .collect();
        self.0
            .iter()
            .map(|(node, since)| (*node, now - *since))
            .collect()
    }
}

impl Pass<'_> {
    /// Returns each partition with the node that should lead it, and its load.
    fn led(&self) -> impl Iterator<Item = (PartitionId, NodeId, u64)> {
        self.plans().filter_map(|(partition, plan)| {
            let group = self.observed.groups.get(&partition)?;
            Some((
                partition,
                self.wanted_leader(plan, group)?,
                group.commands_per_second,
            ))
        })
    }

    /// Returns the load of each node that may lead.
    fn loads(&self) -> BTreeMap<NodeId, u64> {
        let nodes = self.catalog.members.present().map(|(node, _)| node);
        let mut loads = BTreeMap::from_iter(
            nodes
                .filter(|node| self.may_lead(*node) && self.is_up(*node))
                .map(|node| (node, 0)),
        );
        for (_, node, load) in self.led() {
            *loads.entry(node).or_default() += load;
        }
        loads
    }

    /// Returns the choice of a leader that relieves a node most, of those that have been busy for long enough.
    pub(super) fn relieve_busy_node(&self) -> Option<Step> {
        let after = self.config.balance_after;
        let is_due = |node: &NodeId| {
            self.observed
                .busy
                .get(node)
                .is_some_and(|since| *since >= after)
        };
        if after.is_zero() || !self.observed.busy.keys().any(is_due) {
            return None;
        }
        let loads = &self.loads();
        let choices =
            self.led()
                .filter(|(_, from, _)| is_due(from))
                .flat_map(|(partition, from, load)| {
                    let (plan, before) =
                        (&self.catalog.plans[usize::from(partition.0)], loads[&from]);
                    let is_current = move |node: &&NodeId| {
                        plan.voters.contains(node)
                            && self.is_steady(**node)
                            && !self.is_unfit(**node)
                            && self.observed.groups[&partition].is_sound(**node)
                    };
                    plan.wanted
                        .iter()
                        .filter(is_current)
                        .filter_map(move |&node| {
                            let taken = loads.get(&node)? + load;
                            let helps = taken * 100 <= before * TAKER_PERCENT_MAX
                                && load * 100 >= before * PARTITION_PERCENT_MIN;
                            helps.then(|| (before - taken.max(before - load), partition, node))
                        })
                });
        choices
            .max()
            .map(|(_, partition, node)| Step::Decide(Command::Lead { partition, node }))
    }

    /// Returns the nodes that get no further replica.
    pub(super) fn full_nodes(&self) -> Vec<NodeId> {
        let largest = self
            .observed
            .groups
            .values()
            .map(|it| it.bytes)
            .max()
            .unwrap_or(0);
        let disks = self
            .observed
            .reports
            .iter()
            .filter_map(|(node, report)| Some((*node, report.disk?)));
        let full = disks.filter(|(_, it)| {
            it.free_bytes
                < (it.bytes / 100 * FREE_PERCENT_MIN)
                    .min(largest.saturating_mul(FREE_PARTITIONS_MIN))
        });
        full.map(|(node, _)| node).collect()
    }
}
