//! Runs with one fault that lasts for minutes: see [`long_plan`].

use std::time::Duration;

use longhaul_cluster::catalog::MemberState;
use longhaul_engine::Command;
use longhaul_engine::seal::Seal;
use longhaul_limiter::{DEFAULT_QUEUE, Pause};

use super::long_plan::{self, LongFault, LongPlan, Step};
use super::network::{HostId, LostNotices};
use super::placement;
use super::simulation::{Simulation, run_plan};
use crate::Outcome;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::trace_event::{Ending, InjectedFault, TraceEvent};

/// Time in which the leaders must be on their planned nodes before the work begins.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// For how long [`LongFault::Changes`] changes task queues several times in a second. After that, each change lasts.
const RAPID_CHANGES: Duration = Duration::from_secs(15);

/// Runs the long plan of a seed; `echo` prints the trace.
#[must_use]
pub fn run_long(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (plan, work) = long_plan::of(seed);
    run_plan(plan, work, sabotage, echo)
}

/// Time after which a seal that a partition does not have yet is proposed again.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

/// A change of the seal that not all partitions have yet.
struct Sealing {
    seal: Seal,
    proposes: Duration,
}

impl Simulation {
    /// Lets the scripts begin, and runs until the fault and the quiet after it are over.
    pub(super) fn inject_long_fault(&mut self, long: &LongPlan) {
        let mut rng = Rng::new(self.plan.seed, "long fault");
        self.place_leaders(long.only_leader);
        let origin = self.now;
        self.origin = Some(origin);
        self.run_until(origin + long.begins, |_| {});
        let cut = self.begin_fault(long, origin, &mut rng);
        let (mut splits, mut changes) = (long.splits.iter().peekable(), self.now);
        let (mut steps, mut seal) = (long.steps.iter().peekable(), None);
        self.run_until(origin + long.ends, |it| {
            match steps.next_if(|(at, _)| origin + *at <= it.now) {
                Some((_, Step::Employ(host, plan))) => it.employ(host.index(), plan.clone()),
                Some((_, Step::Seal(wanted))) => seal = Some(it.begin_sealing(*wanted)),
                Some((_, Step::Pause(is_paused))) => {
                    let mut definition = it.task_queues.wanted(DEFAULT_QUEUE);
                    definition.pause = is_paused.then(Pause::default);
                    it.set_task_queue(DEFAULT_QUEUE, definition);
                }
                None => {}
            }
            seal.take_if(|sealing| it.continue_sealing(sealing));
            if splits.next_if(|at| origin + **at <= it.now).is_some() {
                it.split_at(long.host, &mut rng);
            }
            if !long.changed.is_empty() && changes <= it.now && it.task_queues.are_set() {
                it.change_task_queue(rng.pick(&long.changed), &mut rng);
                let is_rapid = long.fault == LongFault::Changes
                    && it.now < origin + long.begins + RAPID_CHANGES;
                let (low, high) = if is_rapid { (0, 400) } else { (4_000, 15_000) };
                changes = it.now + rng.millis(low, high);
            }
        });
        self.end_fault(long, &cut);
        self.run_until(origin + long.heals, Self::resume_task_queues);
        self.world.heal();
        // As after a deployment: this worker rejects nothing.
        self.employ_anywhere();
    }

    fn run_until(&mut self, ends: Duration, mut after_step: impl FnMut(&mut Self)) {
        while self.now < ends && self.world.violation().is_none() {
            self.step();
            after_step(self);
        }
    }

    fn place_leaders(&mut self, only_leader: Option<HostId>) {
        for host in self.staying() {
            if only_leader.is_some_and(|it| it != host) {
                self.set_state(host, MemberState::Draining);
            }
        }
        if !self.until(PLACEMENT_TIMEOUT, |it| it.check_placement().is_ok())
            && let Err(text) = self.check_placement()
        {
            self.world.broken(placement::PROMISE, text);
        }
    }

    /// Returns the directions that were cut.
    fn begin_fault(
        &mut self,
        long: &LongPlan,
        origin: Duration,
        rng: &mut Rng,
    ) -> Vec<(HostId, HostId)> {
        let host = long.host;
        match long.fault {
            LongFault::Cut => {
                let mut others = self.staying();
                others.retain(|it| *it != host);
                let other = long.only_leader.filter(|it| *it != host);
                let other = other.unwrap_or_else(|| rng.pick(&others));
                let ways = [(host, other), (other, host)];
                let ways = rng.pick(&[&ways[..], &ways[..], &ways[..1], &ways[1..]]);
                self.cut(ways);
                return ways.to_vec();
            }
            LongFault::SlowDisk => self.slow_disk(host, rng.pick(&[900, 1_500])),
            LongFault::StalledDisk => self.slow_disk(host, rng.pick(&[3_000, 12_000])),
            // Of four nodes, the last two hold a majority of some partitions, and only one voter of the meta group. So changes
            // overtake turns that are being committed.
            LongFault::Changes => {
                for host in self.staying().into_iter().rev().take(2) {
                    self.slow_disk(host, 400);
                }
            }
            LongFault::LostNotices => self.net.lose_notices(LostNotices::EverySecond),
            LongFault::Outage => {
                self.end(host.index(), Ending::PowerLost);
                self.hosts[host.index()].starts = Some(origin + long.ends);
                self.world.count("node down for minutes");
            }
            // The workers do that.
            LongFault::FrozenWorker | LongFault::Rejections => {}
        }
        vec![]
    }

    fn end_fault(&mut self, long: &LongPlan, cut: &[(HostId, HostId)]) {
        match long.fault {
            LongFault::Cut => self.mend(cut),
            LongFault::SlowDisk | LongFault::StalledDisk => self.slow_disk(long.host, 0),
            LongFault::LostNotices => {
                self.net.lose_notices(LostNotices::None);
                if self.net.lost_notices() > 0 {
                    self.world.count("notice lost");
                }
            }
            LongFault::Changes => {
                for host in self.staying() {
                    self.slow_disk(host, 0);
                }
            }
            LongFault::FrozenWorker | LongFault::Rejections | LongFault::Outage => {}
        }
    }

    fn begin_sealing(&self, seal: Seal) -> Sealing {
        self.world.note(TraceEvent::InjectedFault(match seal {
            Seal::Open => InjectedFault::Unsealed,
            _ => InjectedFault::Sealed,
        }));
        Sealing {
            seal,
            proposes: self.now,
        }
    }

    /// Proposes the seal at the replicas that lack it; only leaders accept that. Returns whether all replicas have it.
    fn continue_sealing(&self, Sealing { seal, proposes }: &mut Sealing) -> bool {
        if self.now < *proposes {
            return false;
        }
        *proposes = self.now + REPEAT_AFTER;
        let mut is_done = true;
        for (number, process) in self.processes() {
            let running = self.hosts[number].running.as_ref().expect("it is up");
            let replicas = process.partitions().all_hosted().into_iter();
            for replica in replicas.filter(|it| it.seal() != *seal) {
                let command = Command::Seal(*seal);
                drop(running.spawn(async move { drop(replica.propose(command).await) }));
                is_done = false;
            }
        }
        is_done
    }

    fn slow_disk(&self, host: HostId, millis: u64) {
        let machine = self.world.machine(self.hosts[host.index()].machine);
        machine.disk.slow_down(millis);
        let slow = InjectedFault::SlowDisk(host.0, millis);
        self.world.note(TraceEvent::InjectedFault(slow));
    }

    /// Splits a partition that the host leads, or any if there is none.
    fn split_at(&mut self, host: HostId, rng: &mut Rng) {
        let all = self.partitions();
        let mut led = all.clone();
        led.retain(|id| self.world.leader(*id).is_some_and(|it| it.node == host.0));
        self.split(rng.pick(if led.is_empty() { &all } else { &led }));
    }

    /// Resumes a task queue if it is paused. Otherwise pauses it, or changes its limit.
    fn change_task_queue(&mut self, queue: &'static str, rng: &mut Rng) {
        let mut definition = self.task_queues.wanted(queue);
        let limits = &mut definition.limits;
        let limit = limits.instances.as_mut().or(limits.concurrency.as_mut());
        if definition.pause.take().is_none() {
            match limit.filter(|_| rng.percent(60)) {
                Some(limit) => *limit = *limit % 4 + 1,
                None => definition.pause = Some(Pause::default()),
            }
        }
        self.set_task_queue(queue, definition);
    }

    /// Resumes a task queue that is paused, unless another change is under way.
    fn resume_task_queues(&mut self) {
        if let Some(queue) = self
            .task_queues
            .paused()
            .filter(|_| self.task_queues.are_set())
        {
            let mut definition = self.task_queues.wanted(queue);
            definition.pause = None;
            self.set_task_queue(queue, definition);
        }
    }
}
