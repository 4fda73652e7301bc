//! One run: nodes start and end while faults are injected. Then everything must come to rest.

use std::time::Duration;

use longhaul_types::PartitionId;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::EnvFilter;

use super::backups::Samples;
use super::host::{self, Host, State};
use super::nemesis::Nemesis;
use super::network::{HostId, LostNotices, Net};
use super::operator::Operator;
use super::plan::{ClusterPlan, Trouble};
use super::process::Process;
use super::queue_settings::QueueSettings;
use super::upgrade::Ambush;
use super::waiting_work::WaitingWork;
use crate::Outcome;
use crate::clients::Client;
use crate::clock::{SimClock, TrueTime};
use crate::panics;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::script_progress::Stories;
use crate::trace_event::{Ending, InjectedFault, TraceEvent};
use crate::workers::{Worker, WorkerPlan};
use crate::world::{Machine, ProcessId, World};

/// How often the simulation checks hosts, links and clients.
const ROUND: Duration = Duration::from_millis(20);

/// Duration of a step in a long run, once nothing has happened for [`QUIET_AFTER`]. A frame takes at least one step, so
/// elections need shorter ones.
pub(super) const QUIET_TICK: Duration = Duration::from_millis(40);
const QUIET_AFTER: Duration = Duration::from_millis(100);

/// Time in which a cluster must form.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a node may be paused before its clients leave it.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(400);

/// Runs the plan of a seed; `echo` prints the trace.
#[must_use]
pub fn run(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (plan, work) = ClusterPlan::of(seed);
    run_plan(plan, work, sabotage, echo)
}

/// Does the same with workers that echo no completion tokens.
#[must_use]
pub fn run_without_tokens(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (plan, work) = ClusterPlan::of(seed);
    run_plan(plan, work.without_tokens(), sabotage, echo)
}

/// Does the same with workers that report code mismatches, in a task hub that holds such work.
#[must_use]
pub fn run_with_mismatches(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (plan, mut work) = ClusterPlan::of(seed);
    work.has_mismatches = true;
    run_plan(plan, work, sabotage, echo)
}

pub(super) fn run_plan(plan: ClusterPlan, work: Plan, sabotage: Sabotage, echo: bool) -> Outcome {
    run_with((plan, work), sabotage, echo, Simulation::run)
}

/// Lets `run` drive a simulation. It returns the digests of the partitions' states at the end.
pub(super) fn run_with(
    (plan, work): (ClusterPlan, Plan),
    sabotage: Sabotage,
    echo: bool,
    run: impl FnOnce(&mut Simulation) -> Vec<u128>,
) -> Outcome {
    if echo {
        eprintln!("{plan:#?}\n{work:#?}");
    }
    let _logs = echo.then(print_logs);
    let time = TrueTime::default();
    let clock = SimClock::following(time.clone(), 0);
    let world = World::without_machines(work, sabotage, echo, clock);
    panics::watch();
    let states = run(&mut Simulation::new(world.clone(), plan, time));
    let (trace, moments) = world.trace();
    let mut disk = xxhash_rust::xxh3::Xxh3::new();
    for machine in world.machines() {
        disk.update(&machine.disk.digest().to_le_bytes());
    }
    Outcome {
        violation: world.violation(),
        trace,
        moments,
        states,
        disk: disk.digest128(),
        counts: world.counts(),
    }
}

/// Prints the log lines of the nodes that `RUST_LOG` selects between those of the trace, until the guard is dropped.
fn print_logs() -> DefaultGuard {
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::from_default_env())
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .without_time();
    tracing::subscriber::set_default(subscriber.finish())
}

/// Returns whether the run of a seed may inject one of these faults.
#[must_use]
pub fn has_trouble(seed: u64, troubles: &[Trouble]) -> bool {
    let (plan, _) = ClusterPlan::of(seed);
    plan.troubles.iter().any(|it| troubles.contains(it))
}

pub(super) struct Simulation {
    pub(super) world: World,
    pub(super) net: Net,
    pub(super) plan: ClusterPlan,
    pub(super) rng: Rng,
    pub(super) stories: Stories,
    pub(super) hosts: Vec<Host>,
    pub(super) now: Duration,
    pub(super) operator: Operator,
    /// The states that partitions were seen in, if there is a backup.
    pub(super) samples: Samples,
    pub(super) task_queues: QueueSettings,
    pub(super) waiting: WaitingWork,
    /// When the scripts of the clients begin; `None` until then.
    pub(super) origin: Option<Duration>,
    clients: Vec<Option<Attached>>,
    time: TrueTime,
    network: Runtime,
    network_began: Instant,
    round: Duration,
}

/// A client and the node it is connected to.
struct Attached {
    host: usize,
    /// The number of the host's process.
    life: u32,
    job: JoinHandle<()>,
    /// When it moves to another node.
    leaves: Duration,
}

impl Simulation {
    pub(super) fn new(world: World, plan: ClusterPlan, time: TrueTime) -> Self {
        let mut rng = Rng::new(plan.seed, "cluster simulation");
        let network = host::runtime(rng.roll());
        let network_began = network.block_on(async { Instant::now() });
        let net_rng = Rng::new(rng.roll(), "network");
        let net = Net::new(network.handle().clone(), net_rng, plan.latency);
        if world.sabotage() == Sabotage::LostNotices {
            net.lose_notices(LostNotices::All);
        }
        let nodes = plan.nodes;
        let stories = world.plan().stories.len();
        let mut simulation = Self {
            world,
            net,
            rng,
            stories: Stories::default(),
            hosts: vec![],
            now: Duration::ZERO,
            operator: Operator::default(),
            samples: Samples::default(),
            task_queues: QueueSettings::default(),
            waiting: WaitingWork::default(),
            origin: None,
            clients: (0..stories).map(|_| None).collect(),
            time,
            network,
            network_began,
            round: Duration::ZERO,
            plan,
        };
        for _ in 0..nodes {
            let starts = simulation.rng.millis(0, 300);
            simulation.add_host(starts);
        }
        simulation
    }

    /// Adds a host, which is switched on at `starts`.
    pub(super) fn add_host(&mut self, starts: Duration) -> HostId {
        let (id, machine) = (HostId(self.hosts.len() as u64 + 1), self.new_machine());
        self.hosts.push(Host::new(id, machine, starts));
        id
    }

    /// Creates a machine with an empty disk. Returns its index.
    pub(super) fn new_machine(&mut self) -> usize {
        let drift = self.rng.pick(&[0, 0, 200, -200, 20_000]);
        let clock = SimClock::following(self.time.clone(), drift);
        self.world.add_machine(Machine::new(clock))
    }

    /// Runs the simulation. Returns the digests of the partitions' states at the end.
    fn run(&mut self) -> Vec<u128> {
        if !self.plan.troubled_from_the_start && !self.until(FORMATION_TIMEOUT, Self::is_up) {
            let text = "not all nodes have started, although there were no faults".to_owned();
            self.world.broken("the cluster forms", text);
        }
        if let Some(upgrade) = self.plan.upgrade {
            self.install_old_data(upgrade);
        }
        self.create_task_queues();
        match self.plan.long.clone() {
            Some(long) => self.inject_long_fault(&long),
            None => self.inject_short_faults(),
        }
        if let Some(upgrade) = self.plan.upgrade {
            self.check_upgrade(upgrade);
        }
        let states = self.come_to_rest();
        self.check_backup();
        states
    }

    fn inject_short_faults(&mut self) {
        self.origin = Some(self.now);
        let ends = self.now + self.plan.troubled;
        let mut troubles = Nemesis::new(&self.plan, self.now, &mut self.rng);
        let mut ambush = self.plan.upgrade.map(|_| Ambush::new(self.plan.seed));
        while self.now < ends && self.world.violation().is_none() {
            self.step();
            troubles.happen(self);
            if let Some(ambush) = &mut ambush {
                ambush.happen(self, &mut troubles);
            }
        }
        troubles.end(self);
    }

    /// Returns whether all hosts run a node, except for those that are switched off for good.
    pub(super) fn is_up(&self) -> bool {
        self.hosts
            .iter()
            .all(|host| host.is_retired() || host.process().is_some())
    }

    /// Returns all partitions.
    pub(super) fn partitions(&self) -> Vec<PartitionId> {
        (0..self.world.plan().partitions + self.operator.splits)
            .map(PartitionId)
            .collect()
    }

    /// Advances the simulation by one step.
    pub(super) fn step(&mut self) {
        let is_quiet = self.waiting.has_leaders && self.world.quiet_for() >= QUIET_AFTER;
        let tick = if is_quiet { QUIET_TICK } else { self.plan.tick };
        self.now += tick;
        self.time.advance(tick);
        let until = self.network_began + self.now;
        host::run_until(&self.network, until);
        let first = self.rng.below(self.hosts.len() as u64);
        let (behind, ahead) = self
            .hosts
            .split_at(usize::try_from(first).expect("an index"));
        for host in ahead.iter().chain(behind) {
            if let Some(running) = &host.running {
                let span = tracing::error_span!("host", id = host.id.0, ms = self.now.as_millis());
                span.in_scope(|| running.run_until(self.now));
            }
        }
        if self.now >= self.round {
            self.round = self.now + ROUND;
            self.look_after_everything();
        }
    }

    fn look_after_everything(&mut self) {
        panics::report(&self.world);
        self.net.break_stalled(self.now);
        for number in 0..self.hosts.len() {
            self.look_after(number);
        }
        for story in 0..self.clients.len() {
            self.attach(story);
        }
        self.operate();
        self.follow_task_queues();
        self.note_waiting_work();
        self.sample();
        if self.world.healed() {
            let up = self.hosts.iter().filter(|host| host.process().is_some());
            let mut running = up.filter_map(|host| host.running.as_ref());
            if running.all(|it| it.workers == 0) {
                self.employ_anywhere();
            }
        }
    }

    fn look_after(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let Some(running) = &mut host.running else {
            if host.starts.is_some_and(|starts| starts <= self.now) {
                self.start(number);
            }
            return;
        };
        if running.paused.is_some_and(|pause| pause.until <= self.now) {
            self.resume(number);
            return;
        }
        let excused = running.excused;
        match running.state() {
            State::Well => host.has_been_up = host.has_been_up || host.process().is_some(),
            State::Stopped => self.end(number, Ending::Stopped),
            State::Removed => {
                self.world
                    .note(TraceEvent::InjectedFault(InjectedFault::Left(host.id.0)));
                self.end(number, Ending::Killed);
                self.hosts[number].starts = None;
            }
            State::Faulty(reason) => {
                self.world.note(TraceEvent::Fault { reason, excused });
                self.end(number, Ending::PowerLost);
            }
            State::Rejected(reason) => {
                self.world.note(TraceEvent::Rejected { reason, excused });
                self.end(number, Ending::PowerLost);
            }
        }
    }

    fn start(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let node = host.id;
        // A new process does not know the links of the previous one.
        self.net.break_links_of(node);
        self.net.set_silent(node, false);
        host.start(
            (&self.world, &self.plan, &self.net),
            self.now,
            &mut self.rng,
        );
        let process = ProcessId {
            node: node.0,
            life: host.life(),
        };
        self.world
            .note(TraceEvent::InjectedFault(InjectedFault::Starts(process)));
        let workers = match &self.plan.workers {
            Some(all) => {
                let here = all.iter().filter(|(host, _)| *host == node);
                here.map(|(_, plan)| plan.clone()).collect()
            }
            None if number > 0 && self.rng.percent(25) => vec![],
            None => vec![WorkerPlan::default(); self.rng.pick(&[1, 2])],
        };
        for plan in workers {
            self.employ(number, plan);
        }
    }

    /// Starts a worker that lives as long as the process.
    pub(super) fn employ(&mut self, number: usize, plan: WorkerPlan) {
        let running = self.hosts[number].running.as_mut().expect("it runs");
        running.workers += 1;
        let (world, rng) = (self.world.clone(), Rng::new(self.rng.roll(), "worker"));
        let booting = running.booting();
        drop(running.spawn(async move {
            if let Some(frontend) = booting.await.map(|it| it.frontend) {
                Worker::new(world, frontend, plan, rng).live().await;
            }
        }));
    }

    /// Starts a worker that runs everything, at the first node that is up. It has the slots of the planned ones.
    pub(super) fn employ_anywhere(&mut self) {
        let first = self.processes().next();
        if let Some((number, _)) = first {
            let slots = self.plan.workers.iter().flatten().find_map(|it| it.1.slots);
            self.employ(
                number,
                WorkerPlan {
                    slots,
                    ..WorkerPlan::default()
                },
            );
        }
    }

    /// Ends a process in the given way.
    pub(super) fn end(&mut self, number: usize, ending: Ending) {
        let host = &mut self.hosts[number];
        if host.running.is_none() {
            return;
        }
        match ending {
            // Other nodes are not notified: their links stall instead of breaking.
            Ending::PowerLost => self.net.set_silent(host.id, true),
            Ending::Stopped | Ending::Killed => self.net.break_links_of(host.id),
        }
        host.end();
        let machine = self.world.machine(host.machine);
        machine.disk.left(ending, self.rng.roll());
        let down = self.rng.millis(0, 2_500);
        self.hosts[number].starts = Some(self.now + down);
        let node = self.hosts[number].id.0;
        self.world
            .note(TraceEvent::InjectedFault(InjectedFault::Ends(node, ending)));
    }

    pub(super) fn resume(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        if let Some(running) = &mut host.running
            && running.paused.is_some()
        {
            self.world
                .note(TraceEvent::InjectedFault(InjectedFault::Resumed(host.id.0)));
            self.net.set_silent(host.id, false);
            running.resume(self.now);
        }
    }

    /// Connects the client of a script that has not ended to a node that is up, if its last node is not.
    fn attach(&mut self, story: usize) {
        if let Some(attached) = &self.clients[story] {
            let host = &self.hosts[attached.host];
            let there = host.life() == attached.life && host.running.is_some();
            let stands_still = host.stands_still_since(self.now) > CLIENT_TIMEOUT;
            let restless =
                attached.leaves <= self.now && !self.world.healed() && self.plan.long.is_none();
            if there && !stands_still && !restless {
                return;
            }
            attached.job.abort();
            self.clients[story] = None;
            if there {
                self.world
                    .note(TraceEvent::InjectedFault(InjectedFault::ClientMoved(
                        story as u64,
                    )));
            }
        }
        let begins = self.world.plan().stories[story].begins;
        let Some(origin) = self.origin.filter(|it| *it + begins <= self.now + ROUND) else {
            return;
        };
        if self.stories.progress(story).done {
            return;
        }
        let up: Vec<(usize, Process)> = self.processes().collect();
        if up.is_empty() {
            return;
        }
        let chosen = usize::try_from(self.rng.below(up.len() as u64)).expect("an index");
        let (host, process) = &up[chosen];
        let mut script = self.world.plan().stories[story].clone();
        script.begins += origin;
        let client = Client {
            world: self.world.clone(),
            frontend: process.frontend.clone(),
            rng: Rng::new(self.rng.roll(), "client"),
            story: script,
            number: story,
            stories: self.stories.clone(),
        };
        let leaves = self.now + self.rng.millis(500, 8_000);
        let running = self.hosts[*host].running.as_ref().expect("it is up");
        self.clients[story] = Some(Attached {
            host: *host,
            life: self.hosts[*host].life(),
            job: running.spawn(client.live()),
            leaves,
        });
    }

    /// Returns the processes that are up, each with the index of its host.
    pub(super) fn processes(&self) -> impl Iterator<Item = (usize, Process)> {
        let hosts = self.hosts.iter().enumerate();
        hosts.filter_map(|(number, host)| Some((number, host.process()?)))
    }
}
