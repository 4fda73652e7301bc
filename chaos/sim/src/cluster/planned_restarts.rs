//! Restarts one node after the other, while workers run activities that outlast all restarts. Each worker reconnects under its
//! identity to any node, after a backoff in which further nodes may restart.

use std::time::Duration;

use longhaul_dispatch::RECONNECT_MAX;
use tokio::task::JoinHandle;

use super::costs::without_faults;
use super::simulation::{QUIET_TICK, Simulation};
use crate::clients::Client;
use crate::plan::{ClientOp, ClientScript};
use crate::rng::Rng;
use crate::workers::{Worker, WorkerPlan};

const WORKERS: usize = 3;
const SLOTS: u8 = 4;

/// Half of the slots stay free, so that an activity that is offered again is delivered at once.
const ACTIVITIES: usize = WORKERS * SLOTS as usize / 2;

/// One activity that runs until the faults end.
const INPUT: &str = "stay:1";

/// The longest backoff of an SDK, in milliseconds.
const BACKOFF_MAX: u64 = 40_000;

/// Simulated time for any one step.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A worker whose process outlives the nodes. For the cluster, an activity that gets no response is still running.
enum Roaming {
    Connected { host: usize, job: JoinHandle<()> },
    BacksOff { until: Duration },
}

struct Restarts {
    simulation: Simulation,
    workers: Vec<Roaming>,
    /// Number of the workers that were replaced by new processes.
    generation: u32,
    are_replaced: bool,
}

/// Returns how many activities were delivered again while each node restarted twice. If workers `are_replaced`, a new process
/// connects in place of each one that has lost its stream.
///
/// # Panics
/// A step takes too long, or another promise is broken.
#[must_use]
pub fn repeats_in_restarts(nodes: u16, are_replaced: bool, seed: u64) -> usize {
    let mut simulation = without_faults(nodes, 4, Vec::new(), seed);
    simulation.plan.tick = Duration::from_millis(5);
    simulation.form();
    let until = Duration::ZERO;
    let mut run = Restarts {
        simulation,
        workers: (0..WORKERS).map(|_| Roaming::BacksOff { until }).collect(),
        generation: 0,
        are_replaced,
    };
    run.start_activities();
    let delivered = run.deliveries();
    for host in (0..2 * usize::from(nodes)).map(|it| it % usize::from(nodes)) {
        run.restart(host);
        let pause = run.simulation.rng.millis(0, 20_000);
        run.until(pause, |_| false);
    }
    run.simulation.plan.tick = QUIET_TICK;
    run.until(RECONNECT_MAX + TIMEOUT, |_| false);
    assert_eq!(run.simulation.world.violation(), None);
    run.deliveries() - delivered
}

impl Restarts {
    fn deliveries(&self) -> usize {
        self.simulation.world.deliveries().activities()
    }

    /// Runs until a condition holds or the time is over, and connects the workers whose backoff ends meanwhile.
    fn until(&mut self, time: Duration, is_met: impl Fn(&Self) -> bool) -> bool {
        let ends = self.simulation.now + time;
        while self.simulation.now < ends && !is_met(self) {
            (0..WORKERS).for_each(|worker| self.connect(worker));
            self.simulation.step();
        }
        is_met(self)
    }

    fn connect(&mut self, worker: usize) {
        let simulation = &mut self.simulation;
        if !matches!(self.workers[worker], Roaming::BacksOff { until } if until <= simulation.now) {
            return;
        }
        let mut up = Vec::from_iter(simulation.processes());
        up.retain(|(_, it)| !it.partitions().worker_streams().is_draining());
        if up.is_empty() {
            return;
        }
        let chosen = usize::try_from(simulation.rng.below(up.len() as u64)).expect("an index");
        let (host, process) = up.swap_remove(chosen);
        self.generation += u32::from(self.are_replaced);
        let plan = WorkerPlan {
            id: Some(format!("worker-{worker}-{}", self.generation)),
            slots: Some(SLOTS),
            ..WorkerPlan::default()
        };
        let rng = Rng::new(simulation.rng.roll(), "worker");
        let live = Worker::new(simulation.world.clone(), process.frontend, plan, rng).live();
        let job = simulation.hosts[host]
            .running
            .as_ref()
            .expect("it is up")
            .spawn(live);
        self.workers[worker] = Roaming::Connected { host, job };
    }

    fn start_activities(&mut self) {
        let simulation = &self.simulation;
        let (host, process) = simulation.processes().next().expect("all nodes are up");
        for number in 0..ACTIVITIES {
            let client = Client {
                world: simulation.world.clone(),
                frontend: process.frontend.clone(),
                rng: Rng::new(number as u64, "client"),
                story: ClientScript {
                    instance: format!("long-{number}"),
                    begins: Duration::ZERO,
                    after: None,
                    deed: ClientOp::Run {
                        input: INPUT.to_owned(),
                        delay: None,
                    },
                },
                number,
                stories: simulation.stories.clone(),
            };
            let running = simulation.hosts[host].running.as_ref().expect("it is up");
            drop(running.spawn(async move { _ = client.run_once(INPUT).await }));
        }
        assert!(self.until(TIMEOUT, |it| it.deliveries() >= ACTIVITIES));
        self.until(Duration::from_secs(1), |_| false);
    }

    /// Stops a node in the steps of a server, and waits until it is back.
    fn restart(&mut self, host: usize) {
        let life = self.simulation.hosts[host].life();
        let process = self.simulation.hosts[host].process().expect("it is up");
        process.partitions().worker_streams().drain();
        let router = process.frontend.router.clone();
        drop(process);
        // SDKs end their streams before or after the node's last announcement.
        for is_last in [false, true] {
            let (running, router) = (self.simulation.hosts[host].running.as_ref(), router.clone());
            let announcing = running
                .expect("it is up")
                .spawn(async move { router.announce_stop().await });
            assert!(self.until(TIMEOUT, |_| announcing.is_finished()));
            for worker in &mut self.workers {
                if let Roaming::Connected { host: of, job } = worker
                    && *of == host
                    && (is_last || self.simulation.rng.percent(50))
                {
                    job.abort();
                    let until = self.simulation.now + self.simulation.rng.millis(0, BACKOFF_MAX);
                    *worker = Roaming::BacksOff { until };
                }
            }
            self.until(Duration::from_millis(100), |_| false);
        }
        drop(router);
        self.simulation.hosts[host]
            .running
            .as_mut()
            .expect("it is up")
            .stop();
        let is_back = |it: &Self| it.simulation.hosts[host].life() > life && it.simulation.is_up();
        assert!(
            self.until(TIMEOUT, is_back),
            "{:?}",
            self.simulation.world.violation()
        );
    }
}
