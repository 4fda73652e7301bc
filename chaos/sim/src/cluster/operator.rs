//! Adds, drains and decommissions nodes and splits partitions, as an operator does, and records the moves that the controller makes.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Command, MemberState, Plan};
use longhaul_cluster::controller::Contact;
use longhaul_types::PartitionId;

use super::host::Host;
use super::network::HostId;
use super::simulation::Simulation;
use crate::trace_event::{InjectedFault, TraceEvent};

/// Time after which a command that has had no effect is repeated.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

/// Number of partitions from which on the operator splits none.
const PARTITIONS_MAX: usize = 7;

/// The operator's wishes.
#[derive(Default)]
pub(super) struct Operator {
    /// The nodes that are not to be active.
    states: BTreeMap<HostId, MemberState>,
    next: Duration,
    /// The plans as the leader of the meta group had them last.
    plans: Vec<Plan>,
    /// Number of the splits that have ended.
    pub(super) splits: u16,
}

impl Operator {
    /// Returns the state that a host's node is to have.
    pub(super) fn state_of(&self, host: HostId) -> MemberState {
        self.states
            .get(&host)
            .copied()
            .unwrap_or(MemberState::Active)
    }

    pub(super) fn has_drained(&self) -> bool {
        self.states.values().any(|it| *it == MemberState::Draining)
    }

    /// Drops the wish for a node that has lost its disk.
    pub(super) fn forget(&mut self, host: HostId) {
        self.states.remove(&host);
    }
}

impl Simulation {
    /// Returns the hosts that are neither switched off for good nor decommissioned.
    pub(super) fn staying(&self) -> Vec<HostId> {
        let hosts = self.hosts.iter().filter(|host| !host.is_retired());
        let ids = hosts.map(|host| host.id);
        ids.filter(|id| self.operator.state_of(*id).may_hold())
            .collect()
    }

    pub(super) fn add_node(&mut self) {
        let added = InjectedFault::Added(self.add_host(self.now).0);
        self.world.note(TraceEvent::InjectedFault(added));
    }

    /// Drains or decommissions a node, as soon as the cluster accepts that.
    pub(super) fn set_state(&mut self, host: HostId, state: MemberState) {
        self.operator.states.insert(host, state);
        self.operator.next = self.now;
        self.world.note(TraceEvent::InjectedFault(match state {
            MemberState::Draining => InjectedFault::Drained(host.0),
            _ => InjectedFault::Decommissioned(host.0),
        }));
    }

    /// Asks for the split of a partition once. Unlike the Admin service, this does not check that its replicas are up.
    pub(super) fn split(&mut self, parent: PartitionId) {
        let leader = self
            .processes()
            .find(|(_, it)| it.meta.leadership().borrow().is_leader);
        if let Some((number, process)) = leader.filter(|_| self.partitions().len() < PARTITIONS_MAX)
        {
            let command = Command::BeginSplit(process.catalog().next_split(parent));
            let running = self.hosts[number].running.as_ref().expect("it is up");
            drop(running.spawn(async move { drop(process.meta.propose(command).await) }));
        }
    }

    /// Sends the commands that the catalog does not show yet.
    pub(super) fn operate(&mut self) {
        let leader = self
            .processes()
            .find(|(_, it)| it.meta.leadership().borrow().is_leader);
        let Some((number, process)) = leader else {
            return;
        };
        let catalog = process.catalog();
        self.note_moves(&catalog);
        for (parent, child) in catalog.map.splits().skip(self.operator.splits.into()) {
            self.operator.splits += 1;
            self.world
                .note(TraceEvent::InjectedFault(InjectedFault::Split(
                    parent.0, child.0,
                )));
        }
        if self.now < self.operator.next {
            return;
        }
        self.operator.next = self.now + REPEAT_AFTER;
        let running = self.hosts[number].running.as_ref().expect("it is up");
        // The Admin service lets a node leave only if enough others are up to hold its replicas.
        let contacts = process.meta.status().contacts;
        let usable = catalog.members.present().filter(|(node, member)| {
            member.state.may_hold() && matches!(contacts.get(node), Some(Contact::Up(_)))
        });
        let mut spare = usable.count().saturating_sub(self.plan.replicas);
        // A node that is not a member yet knows only the addresses of the listed nodes, so one of these has to stay.
        let staying = self.staying();
        let is_joining = |it: &Host| !it.is_retired() && !it.has_been_up;
        let is_reachable =
            |it: &Host| staying.contains(&it.id) && it.has_been_up && it.id.0 <= self.plan.nodes;
        let needs_listed =
            self.hosts.iter().any(is_joining) && !self.hosts.iter().any(is_reachable);
        for (host, &state) in &self.operator.states {
            if state == MemberState::Leaving && needs_listed && host.0 <= self.plan.nodes {
                continue;
            }
            let node = catalog.members.named(&host.name());
            let differs = |node: &_| {
                catalog
                    .members
                    .get(*node)
                    .is_some_and(|it| it.state != state)
            };
            // A node that is removed before it has received its first catalog does not notice that, and keeps waiting.
            let has_started = self.hosts.iter().any(|it| it.id == *host && it.has_been_up);
            if let Some(node) = node.filter(|node| has_started && differs(node)) {
                if state == MemberState::Leaving {
                    let Some(left) = spare.checked_sub(1) else {
                        continue;
                    };
                    spare = left;
                }
                let (meta, command) = (process.meta.clone(), Command::SetState { node, state });
                drop(running.spawn(async move { drop(meta.propose(command).await) }));
            }
        }
    }

    fn note_moves(&mut self, catalog: &Catalog) {
        if self.operator.plans == catalog.plans {
            return;
        }
        let before = std::mem::replace(&mut self.operator.plans, catalog.plans.clone());
        for (id, (before, now)) in (0..).zip(before.iter().zip(&catalog.plans)) {
            let event = match (before.moving, now.moving) {
                (Some(_), _) if before.voters != now.voters => InjectedFault::Moved(id),
                (Some(_), None) => InjectedFault::MoveDropped(id),
                (None, Some(_)) => InjectedFault::Moving(id),
                _ => continue,
            };
            self.world.note(TraceEvent::InjectedFault(event));
        }
    }
}
