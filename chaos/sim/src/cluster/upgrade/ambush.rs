//! Aims crashes and cuts at the steps of an upgrade, which are too short for faults at random times.

use std::time::Duration;

use super::Stage;
use crate::cluster::nemesis::Nemesis;
use crate::cluster::simulation::Simulation;
use crate::rng::Rng;
use crate::trace_event::Ending;

/// Chance in percent that a fault strikes in a step of the simulation in which it has a target.
const STRIKE_PERCENT: u64 = 30;

/// A step of an upgrade, and the faults that are left for it.
struct Target {
    stage: Stage,
    faults: u64,
    crash_counts_as: &'static str,
    cut_counts_as: &'static str,
}

/// Injects the faults of an upgrade.
pub(in crate::cluster) struct Ambush {
    rng: Rng,
    targets: Vec<Target>,
    next: Duration,
}

impl Ambush {
    pub(in crate::cluster) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed, "ambush");
        let raise = Target {
            stage: Stage::BelowBaseline,
            faults: rng.between(2, 3),
            crash_counts_as: "leader crashed during the raise",
            cut_counts_as: "leader isolated during the raise",
        };
        let build = Target {
            stage: Stage::Indexing,
            faults: rng.between(2, 3),
            crash_counts_as: "crashed while indexing",
            cut_counts_as: "isolated while indexing",
        };
        Self {
            rng,
            targets: vec![raise, build],
            next: Duration::ZERO,
        }
    }

    /// Crashes or isolates a host if it has reached a step for which faults are left.
    pub(in crate::cluster) fn happen(
        &mut self,
        simulation: &mut Simulation,
        nemesis: &mut Nemesis,
    ) {
        self.targets.retain(|it| it.faults > 0);
        if simulation.now < self.next || !self.rng.percent(STRIKE_PERCENT) {
            return;
        }
        let host = self.rng.below(simulation.hosts.len() as u64);
        let first = usize::try_from(host).expect("an index");
        let hosts = (first..simulation.hosts.len()).chain(0..first);
        let found = self.targets.iter_mut().find_map(|target| {
            let host = hosts.clone().find(|it| simulation.is_at(*it, target.stage));
            Some((host?, target))
        });
        let Some((host, target)) = found else {
            return;
        };
        target.faults -= 1;
        self.next = simulation.now + self.rng.millis(0, 100);
        // Crashes and cuts alternate, so that a few seeds have both.
        if target.faults.is_multiple_of(2) {
            simulation.world.count(target.crash_counts_as);
            simulation.end(host, self.rng.pick(&[Ending::Killed, Ending::PowerLost]));
            // Soon, so that its next attempt also meets faults.
            simulation.hosts[host].starts = Some(simulation.now + self.rng.millis(0, 400));
        } else {
            simulation.world.count(target.cut_counts_as);
            let node = simulation.hosts[host].id;
            nemesis.isolate_node(simulation, node);
        }
    }
}

impl Simulation {
    /// Returns whether a host runs a replica in this stage. Below the baseline, only elected leaders that do not serve yet count.
    fn is_at(&self, number: usize, stage: Stage) -> bool {
        let host = &self.hosts[number];
        let is_running = host.running.as_ref().is_some_and(|it| it.paused.is_none());
        // Replicas run before their process is up.
        let partitions = is_running.then(|| self.world.partitions_of(host.id.0));
        let replicas = partitions.flatten().map(|it| it.all_hosted());
        replicas.into_iter().flatten().any(|replica| {
            let is_preparing = replica.group().leadership().borrow().is_leader
                && !replica.leadership().borrow().is_leader;
            (is_preparing || stage != Stage::BelowBaseline)
                && self.stage(number, replica.id()).is_ok_and(|it| it == stage)
        })
    }
}
