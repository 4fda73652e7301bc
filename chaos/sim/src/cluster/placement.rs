//! The promise of the controller: once the faults are over, replicas and leaders are where the operator wants them.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_cluster::catalog::{Catalog, MemberState};
use longhaul_types::{NodeId, PartitionId};

use super::network::HostId;
use super::simulation::Simulation;

/// The name of the promise.
pub(super) const PROMISE: &str = "replicas and leaders are where the operator wants them";

/// Returns an error with the text, unless the condition holds.
macro_rules! must {
    ($holds:expr, $($text:tt)+) => {
        if !$holds {
            return Err(format!($($text)+));
        }
    };
}

impl Simulation {
    /// Checks the running nodes, their groups and their catalogs.
    ///
    /// # Errors
    /// The first thing that is not where it belongs.
    pub(super) fn check_placement(&self) -> Result<(), String> {
        let running: Vec<_> = self.processes().collect();
        let nodes: BTreeMap<NodeId, HostId> = running
            .iter()
            .map(|(number, it)| (it.id, self.hosts[*number].id))
            .collect();
        let (hosts, staying) = (
            Vec::from_iter(running.iter().map(|(number, _)| self.hosts[*number].id)),
            self.staying(),
        );
        must!(
            self.is_up() && hosts == staying,
            "{hosts:?} run, and {staying:?} should"
        );
        let catalog = running[0].1.catalog();
        for (_, process) in &running {
            must!(
                process.catalog() == catalog,
                "node {} has another catalog",
                process.id
            );
        }
        must!(
            catalog.splitting.is_none() && catalog.plans.len() == self.partitions().len(),
            "a split has not ended"
        );
        let (members, partitions) = (catalog.members.present().count(), catalog.plans.len());
        let wanted = if members > self.plan.replicas {
            4 * members
        } else {
            members
        };
        must!(
            !self.plan.auto_split
                || members > running.len()
                || partitions >= wanted.next_power_of_two(),
            "{members} nodes share {partitions} partitions"
        );
        for (node, member) in catalog.members.present() {
            must!(
                member.state != MemberState::Leaving,
                "node {node} is still leaving"
            );
        }
        let voters = running[0].1.meta.status().voters;
        must!(
            voters.len() >= self.plan.replicas,
            "the meta group has the voters {voters:?}"
        );
        let zone = |host: &HostId| self.plan.zone_of(*host);
        let voting = BTreeSet::from_iter(voters.iter().filter_map(|it| nodes.get(it)).map(zone));
        must!(
            voting == nodes.values().map(zone).collect(),
            "the voters of the meta group are in the zones {voting:?}"
        );
        let mut partitions = self.partitions().into_iter();
        partitions.try_for_each(|id| {
            self.check_partition(id, &catalog, &nodes)
                .map_err(|it| format!("partition {id}: {it}"))
        })
    }

    fn check_partition(
        &self,
        id: PartitionId,
        catalog: &Catalog,
        nodes: &BTreeMap<NodeId, HostId>,
    ) -> Result<(), String> {
        let (number, leader) = self.leader_of(id).ok_or("no leader")?;
        let group = leader.group().membership();
        let hosting = self
            .processes()
            .filter(|(_, it)| it.partitions().hosted(id).is_some());
        let hosting: BTreeSet<NodeId> = hosting.map(|(_, it)| it.id).collect();
        let is_whole = hosting.len() == self.plan.replicas && group.voters == hosting;
        must!(
            is_whole && !group.changing && group.learners.is_empty(),
            "{hosting:?} have replicas of {group:?}"
        );
        let zones = |hosts: &mut dyn Iterator<Item = &HostId>| {
            BTreeSet::from_iter(hosts.map(|it| self.plan.zone_of(*it))).len()
        };
        let (used, all) = (
            zones(&mut hosting.iter().map(|it| &nodes[it])),
            zones(&mut nodes.values()),
        );
        must!(used == all, "{hosting:?} are in {used} of {all} zones");

        let is_active = |host: HostId| self.operator.state_of(host) == MemberState::Active;
        must!(is_active(self.hosts[number].id), "a draining node leads");
        let plan = &catalog.plans[usize::from(id.0)];
        must!(
            plan.moving.is_none() && plan.wanted.iter().all(|it| hosting.contains(it)),
            "{plan:?} is not carried out"
        );
        let wanted = plan.leaders().find(|it| is_active(nodes[it]));
        must!(
            wanted == Some(leader.group().node()),
            "{wanted:?} does not lead"
        );
        Ok(())
    }
}
