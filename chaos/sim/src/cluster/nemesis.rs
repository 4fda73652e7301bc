//! Injects faults into the cluster and ends them.

use std::time::Duration;

use longhaul_cluster::catalog::MemberState;
use longhaul_types::{NodeId, PartitionId};

use super::host::Pause;
use super::network::HostId;
use super::plan::{ClusterPlan, Trouble};
use super::simulation::Simulation;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::sabotage::cluster::copy_identity;
use crate::trace_event::{Ending, InjectedFault, TraceEvent};

/// Number of hosts beyond which no node is added, but for a lost one.
const HOSTS_MAX: usize = 6;

/// Injects the faults of a run.
pub(super) struct Nemesis {
    kinds: Vec<Trouble>,
    between: u64,
    rng: Rng,
    next: Duration,
    /// Splits have a schedule of their own, so that other faults strike in the middle of them.
    next_split: Option<Duration>,
    /// Cuts, each with the time at which it ends.
    passing: Vec<(Duration, Vec<(HostId, HostId)>)>,
    /// Whether a disk is lost already.
    has_lost_a_disk: bool,
}

impl Nemesis {
    pub(super) fn new(plan: &ClusterPlan, now: Duration, rng: &mut Rng) -> Self {
        Self {
            kinds: plan
                .troubles
                .iter()
                .copied()
                .filter(|it| *it != Trouble::Split)
                .collect(),
            next_split: plan
                .troubles
                .contains(&Trouble::Split)
                .then(|| now + Rng::new(plan.seed, "first split").millis(0, 1_500)),
            between: plan.between,
            rng: Rng::new(rng.roll(), "troubles"),
            next: now
                + Duration::from_millis(if plan.troubled_from_the_start {
                    50
                } else {
                    500
                }),
            passing: vec![],
            has_lost_a_disk: false,
        }
    }

    /// Injects the fault that is due, and ends the cuts whose time is over.
    pub(super) fn happen(&mut self, simulation: &mut Simulation) {
        let now = simulation.now;
        let (over, passing) = std::mem::take(&mut self.passing)
            .into_iter()
            .partition(|(ends, _)| *ends <= now);
        self.passing = passing;
        for (_, ways) in over {
            simulation.mend(&ways);
        }
        if self.next_split.is_some_and(|next| next <= now) {
            self.next_split = Some(now + self.rng.millis(20, 1_500));
            self.strike(Trouble::Split, simulation);
        }
        if now < self.next {
            return;
        }
        self.next = now + self.rng.millis(50, self.between);
        let kind = self.rng.pick(&self.kinds);
        self.strike(kind, simulation);
    }

    /// Ends all faults. Nodes that are down start.
    pub(super) fn end(&mut self, simulation: &mut Simulation) {
        for (_, ways) in std::mem::take(&mut self.passing) {
            simulation.mend(&ways);
        }
        simulation.net.heal();
        for number in 0..simulation.hosts.len() {
            simulation.resume(number);
            let host = &mut simulation.hosts[number];
            host.starts = host.starts.map(|starts| starts.min(simulation.now));
            // The node loses power, because that also cancels a disk fault that was set and has not struck yet.
            let broken = host.running.as_ref().is_some_and(|it| it.excused);
            if broken {
                simulation.end(number, Ending::PowerLost);
                simulation.hosts[number].starts = Some(simulation.now);
            }
        }
        simulation.world.heal();
    }

    fn strike(&mut self, kind: Trouble, simulation: &mut Simulation) {
        match kind {
            Trouble::Crash => self.crash(simulation),
            Trouble::Blackout => {
                simulation
                    .world
                    .note(TraceEvent::InjectedFault(InjectedFault::Blackout));
                for number in 0..simulation.hosts.len() {
                    simulation.end(number, Ending::PowerLost);
                }
            }
            Trouble::Pause => self.pause(simulation),
            Trouble::Isolation => self.isolate(simulation),
            Trouble::Cut => self.cut(simulation),
            Trouble::Breaks => {
                let percent = self.rng.pick(&[10, 50, 100]);
                simulation
                    .world
                    .note(TraceEvent::InjectedFault(InjectedFault::LinksBroken));
                simulation.net.break_some(percent);
            }
            Trouble::SlowNode => {
                let node = self.node(simulation);
                let millis = self.rng.pick(&[0, 5, 30, 120]);
                let slow = InjectedFault::Slow(node.0, millis);
                simulation.world.note(TraceEvent::InjectedFault(slow));
                simulation.net.slow_down(node, millis);
            }
            Trouble::BrokenDisk => self.break_disk(simulation),
            Trouble::Clock => self.set_clock(simulation),
            Trouble::Transfer => self.transfer(simulation),
            Trouble::Move => self.add_or_decommission(simulation),
            Trouble::Drain => self.drain(simulation),
            Trouble::Loss => self.lose(simulation),
            Trouble::Wipe => self.wipe(simulation),
            Trouble::Zone => self.fail_zone(simulation),
            Trouble::Split => simulation.split(self.rng.pick(&simulation.partitions())),
        }
    }

    fn fail_zone(&mut self, simulation: &mut Simulation) {
        let zone = self.rng.below(simulation.plan.zones);
        simulation
            .world
            .note(TraceEvent::InjectedFault(InjectedFault::ZoneFails(zone)));
        let hosts = simulation.hosts.iter().map(|host| host.id).enumerate();
        let (inside, outside): (Vec<_>, Vec<_>) =
            hosts.partition(|(_, id)| simulation.plan.zone_of(*id) == Some(zone));
        if self.rng.percent(50) {
            for (number, _) in inside {
                simulation.end(number, Ending::PowerLost);
            }
            return;
        }
        let pairs = inside
            .iter()
            .flat_map(|(_, a)| outside.iter().flat_map(|(_, b)| [(*a, *b), (*b, *a)]));
        self.cut_for_a_while(simulation, pairs.collect());
    }

    fn crash(&mut self, simulation: &mut Simulation) {
        let number = self.host(simulation);
        match self.rng.below(4) {
            0 => {
                if let Some(running) = &mut simulation.hosts[number].running
                    && running.paused.is_none()
                {
                    running.stop();
                }
            }
            1 => simulation.end(number, Ending::Killed),
            _ => simulation.end(number, Ending::PowerLost),
        }
    }

    fn pause(&mut self, simulation: &mut Simulation) {
        let number = self.host(simulation);
        let since = simulation.now;
        let until = since + self.rng.millis(50, 3_000);
        let host = &mut simulation.hosts[number];
        if let Some(running) = &mut host.running
            && running.paused.is_none()
        {
            running.paused = Some(Pause { since, until });
            simulation.net.set_silent(host.id, true);
            let paused = InjectedFault::Paused(host.id.0);
            simulation.world.note(TraceEvent::InjectedFault(paused));
        }
    }

    fn isolate(&mut self, simulation: &mut Simulation) {
        let node = self.node(simulation);
        self.isolate_node(simulation, node);
    }

    /// Cuts a node off from all others for a while.
    pub(super) fn isolate_node(&mut self, simulation: &mut Simulation, node: HostId) {
        let others = simulation.hosts.iter().map(|host| host.id);
        let ways = others
            .filter(|other| *other != node)
            .flat_map(|other| [(node, other), (other, node)])
            .collect();
        self.cut_for_a_while(simulation, ways);
    }

    fn cut(&mut self, simulation: &mut Simulation) {
        let one = self.node(simulation);
        let others = simulation.hosts.iter().map(|host| host.id);
        let others: Vec<HostId> = others.filter(|other| *other != one).collect();
        let other = self.rng.pick(&others);
        let ways = match self.rng.percent(50) {
            true => vec![(one, other)],
            false => vec![(one, other), (other, one)],
        };
        self.cut_for_a_while(simulation, ways);
    }

    fn cut_for_a_while(&mut self, simulation: &mut Simulation, ways: Vec<(HostId, HostId)>) {
        simulation.cut(&ways);
        let ends = simulation.now + self.rng.millis(100, 4_000);
        self.passing.push((ends, ways));
    }

    fn break_disk(&mut self, simulation: &mut Simulation) {
        let number = self.host(simulation);
        let host = &mut simulation.hosts[number];
        let Some(running) = &mut host.running else {
            return;
        };
        running.excused = true;
        let files = simulation.world.machine(host.machine).disk.files;
        match self.rng.percent(50) {
            true => files.halt_after(self.rng.below(200)),
            false => files.fail_sync(self.rng.between(1, 30)),
        }
        let broken = InjectedFault::DiskBroken(host.id.0);
        simulation.world.note(TraceEvent::InjectedFault(broken));
    }

    fn set_clock(&mut self, simulation: &mut Simulation) {
        let number = self.host(simulation);
        let host = &simulation.hosts[number];
        let by = i64::try_from(self.rng.below(8_000)).expect("small") - 5_000;
        let machine = simulation.world.machine(host.machine);
        machine.clock.set_by(i128::from(by) * 1_000_000);
        let set = InjectedFault::ClockSet(host.id.0, by);
        simulation.world.note(TraceEvent::InjectedFault(set));
    }

    fn transfer(&mut self, simulation: &mut Simulation) {
        let partitions = simulation.partitions();
        let id: PartitionId = self.rng.pick(&partitions);
        let Some((number, partition)) = simulation.leader_of(id) else {
            return;
        };
        let voters: Vec<NodeId> = partition.group().membership().voters.into_iter().collect();
        let to = self.rng.pick(&voters);
        simulation
            .world
            .note(TraceEvent::InjectedFault(InjectedFault::Transfer {
                partition: id.0,
                to: to.0,
            }));
        let running = simulation.hosts[number].running.as_ref().expect("it leads");
        // The transfer may fail. Then the leader stays.
        drop(running.spawn(async move { drop(partition.group().transfer_leader(to).await) }));
    }

    fn add_or_decommission(&mut self, simulation: &mut Simulation) {
        let staying = simulation.staying();
        if staying.len() > simulation.plan.replicas && self.rng.percent(60) {
            simulation.set_state(self.rng.pick(&staying), MemberState::Leaving);
        } else if simulation.hosts.len() < HOSTS_MAX {
            simulation.add_node();
        }
    }

    /// Drains one node, so that others are left to lead.
    fn drain(&mut self, simulation: &mut Simulation) {
        if !simulation.operator.has_drained() {
            let host = self.rng.pick(&simulation.staying());
            simulation.set_state(host, MemberState::Draining);
        }
    }

    /// Switches a node off and returns its index, if the cluster can do without its disk. That is so once in a run, and
    /// after all groups have begun.
    fn take_disk(&mut self, simulation: &mut Simulation) -> Option<usize> {
        let host = self.rng.pick(&simulation.staying());
        let number = simulation.hosts.iter().position(|it| it.id == host)?;
        let has_begun = |id: &PartitionId| simulation.world.leader(*id).is_some();
        let is_member = simulation.hosts[number].has_been_up;
        if self.has_lost_a_disk || !is_member || !simulation.partitions().iter().all(has_begun) {
            return None;
        }
        self.has_lost_a_disk = true;
        simulation.end(number, Ending::PowerLost);
        simulation.operator.forget(host);
        Some(number)
    }

    /// Switches a node off for good. Adds another one if too few are left.
    fn lose(&mut self, simulation: &mut Simulation) {
        let Some(number) = self.take_disk(simulation) else {
            return;
        };
        let host = &mut simulation.hosts[number];
        host.starts = None;
        simulation
            .world
            .note(TraceEvent::InjectedFault(InjectedFault::Lost(host.id.0)));
        if simulation.staying().len() < simulation.plan.replicas {
            simulation.add_node();
        }
    }

    /// Makes a node lose everything. It comes back under its name, and has to replace its former self.
    fn wipe(&mut self, simulation: &mut Simulation) {
        let Some(number) = self.take_disk(simulation) else {
            return;
        };
        let new = simulation.new_machine();
        let (world, host) = (&simulation.world, &mut simulation.hosts[number]);
        let old = std::mem::replace(&mut host.machine, new);
        host.starts = Some(simulation.now + self.rng.millis(0, 2_000));
        host.has_been_up = false;
        world.note(TraceEvent::InjectedFault(InjectedFault::Wiped(host.id.0)));
        if world.sabotage() == Sabotage::ReusedNodeId {
            copy_identity(&world.machine(old).disk, &world.machine(new).disk);
        }
    }

    fn host(&mut self, simulation: &Simulation) -> usize {
        let hosts = simulation.hosts.len() as u64;
        usize::try_from(self.rng.below(hosts)).expect("an index")
    }

    fn node(&mut self, simulation: &Simulation) -> HostId {
        let number = self.host(simulation);
        simulation.hosts[number].id
    }
}

impl Simulation {
    /// Blocks all frames in these directions.
    pub(super) fn cut(&self, ways: &[(HostId, HostId)]) {
        for (from, to) in ways {
            self.net.cut(*from, *to);
        }
        let cut = InjectedFault::Cut(numbers(ways));
        self.world.note(TraceEvent::InjectedFault(cut));
    }

    pub(super) fn mend(&self, ways: &[(HostId, HostId)]) {
        for (from, to) in ways {
            self.net.mend(*from, *to);
        }
        let mended = InjectedFault::Mended(numbers(ways));
        self.world.note(TraceEvent::InjectedFault(mended));
    }
}

fn numbers(ways: &[(HostId, HostId)]) -> Vec<(u64, u64)> {
    ways.iter().map(|(from, to)| (from.0, to.0)).collect()
}
