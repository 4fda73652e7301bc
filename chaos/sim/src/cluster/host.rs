//! A machine of the cluster with its processes. Each process has its own runtime, so that the simulation can end it at
//! any moment, or pause it while the others run.

use std::sync::Arc;
use std::time::Duration;

use longhaul_node::peer_port::NoPeerPort;
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::network::{HostId, Net};
use super::peer_port::SimPeerPort;
use super::plan::ClusterPlan;
use super::process::{self, Process};
use crate::node::Faults;
use crate::rng::Rng;
use crate::world::{ProcessId, World};

/// A machine, switched on or off.
pub(crate) struct Host {
    pub(crate) id: HostId,
    /// Index of its present machine.
    pub(crate) machine: usize,
    lives: u32,
    /// Whether the node on its present disk has ever completed its start.
    pub(crate) has_been_up: bool,
    /// The running process.
    pub(crate) running: Option<Running>,
    /// When the next process starts, if none runs; `None` if it is switched off for good.
    pub(crate) starts: Option<Duration>,
}

/// A running process and its runtime.
pub(crate) struct Running {
    runtime: Runtime,
    /// When it began, by the runtime's clock and by the simulation's.
    began: (Instant, Duration),
    faults: Faults,
    /// Whether its disk was set to fail, which excuses a fault of the process.
    pub(crate) excused: bool,
    /// Set while the process is paused.
    pub(crate) paused: Option<Pause>,
    /// Number of its workers.
    pub(crate) workers: u64,
    /// Returns whether the node has noticed that it is no longer a member.
    is_removed: Box<dyn Fn() -> bool>,
    boot: Arc<watch::Sender<Boot>>,
    stopping: Option<JoinHandle<()>>,
}

/// Period in which a process is paused.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pause {
    pub(crate) since: Duration,
    pub(crate) until: Duration,
}

enum Boot {
    Starting,
    Up(Box<Process>),
    Failed(String),
}

/// State of a process.
pub(crate) enum State {
    /// Starting or running.
    Well,
    /// It could not start.
    Rejected(String),
    /// It gave up because of a fault.
    Faulty(String),
    /// It has stopped gracefully.
    Stopped,
    /// It is no longer a member of the cluster.
    Removed,
}

impl Host {
    /// Creates a machine that is switched on at `starts`.
    pub(crate) fn new(id: HostId, machine: usize, starts: Duration) -> Self {
        Self {
            id,
            machine,
            lives: 0,
            has_been_up: false,
            running: None,
            starts: Some(starts),
        }
    }

    /// Starts the next process.
    pub(crate) fn start(
        &mut self,
        (world, plan, net): (&World, &ClusterPlan, &Net),
        now: Duration,
        rng: &mut Rng,
    ) {
        let runtime = runtime(rng.roll());
        let boot = Arc::new(watch::Sender::new(Boot::Starting));
        let faults = Faults::default();
        let id = ProcessId {
            node: self.id.0,
            life: self.lives,
        };
        let prepared = process::boot(world, plan, (id, self.machine), &faults);
        let removed = prepared.machine.removed.clone();
        let port = SimPeerPort {
            net: net.clone(),
            host: self.id,
        };
        let (state, is_alone) = (boot.clone(), plan.nodes == 1);
        runtime.spawn(async move {
            let started = if is_alone {
                prepared.start(NoPeerPort).await
            } else {
                prepared.start(port).await
            };
            state.send_replace(match started {
                Ok(node) => Boot::Up(Box::new(Process::new(node))),
                Err(reason) => Boot::Failed(reason),
            });
        });
        let began = runtime.block_on(async { Instant::now() });
        self.lives += 1;
        self.starts = None;
        self.running = Some(Running {
            runtime,
            began: (began, now),
            faults,
            excused: false,
            paused: None,
            workers: 0,
            is_removed: Box::new(move || removed.is_cancelled()),
            boot,
            stopping: None,
        });
    }

    /// Ends the process at once. Only its disk remains.
    pub(crate) fn end(&mut self) {
        self.running = None;
    }

    /// Returns the process if it is up, and neither paused nor stopping.
    pub(crate) fn process(&self) -> Option<Process> {
        let running = self.running.as_ref()?;
        match &*running.boot.borrow() {
            Boot::Up(process) if running.paused.is_none() && running.stopping.is_none() => {
                Some(Process::clone(process))
            }
            _ => None,
        }
    }

    /// Returns whether it is switched off for good.
    pub(crate) fn is_retired(&self) -> bool {
        self.running.is_none() && self.starts.is_none()
    }

    /// Returns the number of the latest process, counted from 0.
    pub(crate) fn life(&self) -> u32 {
        self.lives.saturating_sub(1)
    }

    /// Returns for how long the process has been paused.
    pub(crate) fn stands_still_since(&self, now: Duration) -> Duration {
        let paused = self.running.as_ref().and_then(|it| it.paused.as_ref());
        paused.map_or(Duration::ZERO, |pause| now.saturating_sub(pause.since))
    }
}

impl Running {
    /// Runs the process until `now`, unless it is paused.
    pub(crate) fn run_until(&self, now: Duration) {
        if self.paused.is_some() {
            return;
        }
        let until = self.began.0 + (now - self.began.1);
        run_until(&self.runtime, until);
    }

    /// Ends a pause. The process finds that its clock has jumped to `now`.
    pub(crate) fn resume(&mut self, now: Duration) {
        self.paused = None;
        let until = self.began.0 + (now - self.began.1);
        self.runtime.block_on(async {
            tokio::time::advance(until.saturating_duration_since(Instant::now())).await;
        });
    }

    /// Returns how often its tasks were polled.
    pub(crate) fn polls(&self) -> u64 {
        self.runtime.metrics().worker_poll_count(0)
    }

    /// Spawns a task in the process's runtime.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.runtime.spawn(work)
    }

    /// Waits until the process is up, and returns it. Returns `None` if it cannot start.
    pub(crate) fn booting(&self) -> impl Future<Output = Option<Process>> + Send + 'static {
        let mut boot = self.boot.subscribe();
        async move {
            let booted = boot.wait_for(|boot| !matches!(boot, Boot::Starting)).await;
            match &*booted.ok()? {
                Boot::Up(process) => Some(Process::clone(process)),
                Boot::Starting | Boot::Failed(_) => None,
            }
        }
    }

    /// Begins a graceful stop.
    pub(crate) fn stop(&mut self) {
        let boot = self.boot.clone();
        let stopping = async move {
            let process = match &*boot.borrow() {
                Boot::Up(process) => Some(Process::clone(process)),
                _ => None,
            };
            if let Some(process) = process {
                process.stop().await;
            }
        };
        self.stopping = Some(self.runtime.spawn(stopping));
    }

    /// Returns the current state.
    pub(crate) fn state(&self) -> State {
        if let Some(reason) = self.faults.seen() {
            return State::Faulty(reason);
        }
        if (self.is_removed)() {
            return State::Removed;
        }
        if self.stopping.as_ref().is_some_and(JoinHandle::is_finished) {
            return State::Stopped;
        }
        match &*self.boot.borrow() {
            Boot::Failed(reason) => State::Rejected(reason.clone()),
            _ => State::Well,
        }
    }
}

/// Runs the tasks of a runtime until a given time.
pub(crate) fn run_until(runtime: &Runtime, until: Instant) {
    runtime.block_on(async move { tokio::time::sleep_until(until).await });
}

/// Creates a runtime with one thread and simulated time.
pub(crate) fn runtime(seed: u64) -> Runtime {
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build()
        .expect("a runtime without threads")
}
