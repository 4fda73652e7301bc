//! One run: several processes start and end on one disk. In the last one, everything must come to rest.
//!
//! ```text
//!   life 0 ─✗─ life 1 ─✗─ … ─✗─ last life: faults end ─► all scripts end ─► at rest ─✗─ the same state again, twice
//!          power lost, killed, stopped, disk failed
//! ```

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use longhaul_node::peer_port::NoPeerPort;
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::time::{Instant, timeout};

use crate::clients::{self, Client};
use crate::idleness;
use crate::node::{self, Boot, Faults, Node};
use crate::panics;
use crate::plan::{ClientScript, Plan};
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::script_progress::Stories;
use crate::trace_event::{Ending, TraceEvent};
use crate::workers::{Worker, WorkerPlan};
use crate::world::{ProcessId, Violation, World};

/// Simulated time after the last fault in which everything must have ended.
const TIMEOUT: Duration = Duration::from_secs(1_800);

/// Simulated time in which a process must be up.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The first broken promise.
    pub violation: Option<Violation>,
    /// Digest of the trace.
    pub trace: u128,
    /// Number of events in the trace.
    pub moments: u64,
    /// Digest of each partition's state at the end.
    pub states: Vec<u128>,
    /// Digest of the disk at the end.
    pub disk: u128,
    /// How often each kind of event has happened.
    pub counts: BTreeMap<&'static str, u64>,
}

/// Runs the plan of a seed; `echo` prints the trace.
#[must_use]
pub fn run(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    run_plan(Plan::of(seed), sabotage, echo)
}

/// Does the same with workers that echo no completion tokens.
#[must_use]
pub fn run_without_tokens(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    run_plan(Plan::of(seed).without_tokens(), sabotage, echo)
}

fn run_plan(plan: Plan, sabotage: Sabotage, echo: bool) -> Outcome {
    let mut simulation = Simulation {
        rng: Rng::new(plan.seed, "simulation"),
        world: World::new(plan, sabotage, echo),
        stories: Stories::default(),
        life: 0,
    };
    if echo {
        eprintln!("{:#?}", simulation.world.plan());
    }
    panics::watch();
    let states = simulation.run();
    let world = simulation.world;
    let (trace, moments) = world.trace();
    Outcome {
        violation: world.violation(),
        trace,
        moments,
        states,
        disk: world.disk().digest(),
        counts: world.counts(),
    }
}

struct Simulation {
    world: World,
    rng: Rng,
    stories: Stories,
    life: u32,
}

impl Simulation {
    /// Runs the simulation. Returns the digests of the partitions' states at the end.
    fn run(&mut self) -> Vec<u128> {
        while self.life < self.world.plan().lives && self.world.violation().is_none() {
            self.short_life();
        }
        let before = self.last_life();
        let after = self.afterlife();
        self.compare(before, after.clone());
        let again = self.afterlife();
        self.compare(after, again.clone());
        again
    }

    fn compare(&self, before: Vec<u128>, after: Vec<u128>) {
        if self.world.violation().is_none() {
            self.world.note(TraceEvent::Survived { before, after });
        }
    }

    /// Runs a process that ends early.
    fn short_life(&mut self) {
        // Slow turns are looked for every 5 s.
        let longest = if self.world.plan().without_tokens {
            20_000
        } else {
            6_000
        };
        let until = self.rng.millis(1, longest);
        let planned_end = match self.rng.below(10) {
            0..3 => PlannedEnd::DiskStops(self.rng.below(500)),
            3 => PlannedEnd::SyncFails(self.rng.between(1, 60)),
            4 => PlannedEnd::Ends(Ending::Stopped),
            5 | 6 => PlannedEnd::Ends(Ending::Killed),
            _ => PlannedEnd::Ends(Ending::PowerLost),
        };
        let life = Life::begin(self);
        let ending = panics::block_on(&life.runtime, life.live_until(until, planned_end));
        self.leave(life, ending.unwrap_or(Ending::Killed));
    }

    /// Runs a process in which everything must come to rest. Then the machine loses power.
    fn last_life(&mut self) -> Vec<u128> {
        if self.world.violation().is_some() {
            return vec![];
        }
        let life = Life::begin(self);
        let states = panics::block_on(&life.runtime, life.watched(life.come_to_rest()));
        self.leave(life, Ending::PowerLost);
        states.flatten().unwrap_or_default()
    }

    /// Runs a process that must find the same state again, and stops it gracefully.
    fn afterlife(&mut self) -> Vec<u128> {
        if self.world.violation().is_some() {
            return vec![];
        }
        let life = Life::begin(self);
        let states = panics::block_on(&life.runtime, life.watched(life.find_everything()));
        self.leave(life, Ending::Stopped);
        states.flatten().unwrap_or_default()
    }

    fn leave(&mut self, life: Life, ending: Ending) {
        drop(life);
        panics::report(&self.world);
        self.world.note(TraceEvent::Down(ending));
        self.world.disk().left(ending, self.rng.roll());
        self.life += 1;
    }
}

/// Planned end of a process.
#[derive(Clone, Copy, Debug)]
enum PlannedEnd {
    /// It ends in this way when its time is over.
    Ends(Ending),
    /// The disk halts after this many changes, perhaps in the middle of a write.
    DiskStops(u64),
    /// The nth sync fails.
    SyncFails(u64),
}

impl PlannedEnd {
    fn is_a_broken_disk(self) -> bool {
        matches!(self, Self::DiskStops(_) | Self::SyncFails(_))
    }
}

/// One process, with its workers and clients.
struct Life {
    world: World,
    stories: Stories,
    number: u32,
    rng: Rng,
    faults: Faults,
    runtime: Runtime,
    down: Duration,
}

impl Life {
    fn begin(simulation: &mut Simulation) -> Self {
        let rng = &mut simulation.rng;
        let down = rng.millis(0, 3_000);
        let own_dice = Rng::new(rng.roll(), "life");
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&rng.roll().to_le_bytes()))
            .build()
            .expect("a runtime without threads");
        Self {
            world: simulation.world.clone(),
            stories: simulation.stories.clone(),
            number: simulation.life,
            rng: own_dice,
            faults: Faults::default(),
            runtime,
            down,
        }
    }

    /// Sometimes makes the disk full for a number of attempts. The node must survive that.
    fn fill_the_disk(&self) {
        let mut rng = Rng::new(self.rng.clone().roll(), "room");
        if rng.percent(30) {
            let why = match rng.percent(50) {
                true => ErrorKind::StorageFull,
                false => ErrorKind::QuotaExceeded,
            };
            let (after, attempts) = (rng.between(100, 3_000), rng.between(1, 5));
            self.world.disk().files.fill_after(after, attempts, why);
        }
    }

    async fn live_until(&self, until: Duration, planned_end: PlannedEnd) -> Ending {
        let world = &self.world;
        world.clock().boot(self.down);
        match planned_end {
            PlannedEnd::DiskStops(after) => world.disk().files.halt_after(after),
            PlannedEnd::SyncFails(nth) => world.disk().files.fail_sync(nth),
            PlannedEnd::Ends(_) => self.fill_the_disk(),
        }
        let excused = planned_end.is_a_broken_disk();
        let living = async {
            let node = self.start().await?;
            self.populate(&node);
            self.set_clock_now_and_then(until).await;
            let stopping = timeout(TIMEOUT, node.stop()).await;
            stopping.map_err(|_| "it does not stop".to_owned())
        };
        let dies = async {
            match planned_end {
                PlannedEnd::Ends(Ending::Stopped) => std::future::pending().await,
                _ => tokio::time::sleep(until).await,
            }
        };
        let mut ending = Ending::PowerLost;
        tokio::select! {
            biased;
            () = world.until_broken() => {}
            reason = self.faults.first() => world.note(TraceEvent::Fault { reason, excused }),
            () = dies => if let PlannedEnd::Ends(as_planned) = planned_end {
                ending = as_planned;
            },
            lived = living => match lived {
                Ok(()) => ending = Ending::Stopped,
                Err(reason) => world.note(TraceEvent::Rejected { reason, excused }),
            },
        }
        world.clock().halt();
        ending
    }

    /// Runs `living` without planned faults. Returns its result unless a promise is broken.
    async fn watched<T>(&self, living: impl Future<Output = Result<T, String>>) -> Option<T> {
        self.world.clock().boot(self.down);
        let lived = tokio::select! {
            biased;
            () = self.world.until_broken() => None,
            reason = self.faults.first() => {
                self.world.note(TraceEvent::Fault { reason, excused: false });
                None
            }
            lived = living => match lived {
                Ok(lived) => Some(lived),
                Err(reason) => {
                    self.world.note(TraceEvent::Rejected { reason, excused: false });
                    None
                }
            },
        };
        self.world.clock().halt();
        lived
    }

    async fn start(&self) -> Result<Node, String> {
        let config = node::config(self.world.plan());
        let boot = Boot::new(&self.world, (self.id(), 0), config, &self.faults);
        let starting = async {
            let node = boot.start(NoPeerPort).await?;
            node.node.wait_for_leaders().await;
            Ok::<_, String>(node)
        };
        let started = timeout(START_TIMEOUT, starting).await;
        let node = started.map_err(|_| "it does not come up".to_owned())??;
        self.world.note(TraceEvent::Up { life: self.number });
        Ok(node)
    }

    fn id(&self) -> ProcessId {
        ProcessId {
            node: 1,
            life: self.number,
        }
    }

    fn populate(&self, node: &Node) {
        let mut rng = self.rng.clone();
        for _ in 0..rng.between(1, 4) {
            let (world, frontend) = (self.world.clone(), node.frontend.clone());
            let rng = Rng::new(rng.roll(), "worker");
            let worker = Worker::new(world, frontend, WorkerPlan::default(), rng);
            tokio::spawn(worker.live());
        }
        for (number, story) in self.world.plan().stories.iter().enumerate() {
            if self.stories.progress(number).done {
                continue;
            }
            let client = Client {
                world: self.world.clone(),
                frontend: node.frontend.clone(),
                rng: Rng::new(rng.roll(), "client"),
                story: story.clone(),
                number,
                stories: self.stories.clone(),
            };
            tokio::spawn(client.live());
        }
    }

    async fn set_clock_now_and_then(&self, until: Duration) {
        let mut rng = Rng::new(self.rng.clone().roll(), "clock");
        let ends = Instant::now() + until;
        loop {
            let next = Instant::now() + rng.millis(200, 4_000);
            tokio::time::sleep_until(next.min(ends)).await;
            if next >= ends {
                return;
            }
            let by = i64::try_from(rng.below(8_000)).expect("small") - 5_000;
            self.world.clock().set_by(i128::from(by) * 1_000_000);
            self.world.note(TraceEvent::ClockSet(by));
        }
    }

    async fn come_to_rest(&self) -> Result<Vec<u128>, String> {
        self.world.heal();
        let node = self.start().await?;
        self.populate(&node);
        tokio::spawn(idleness::watch(
            self.world.clone(),
            node.partitions().clone(),
        ));
        let stories = self.world.plan().stories.len();
        if timeout(TIMEOUT, self.stories.all_done(stories))
            .await
            .is_err()
        {
            let open = self.stories.open(&self.world);
            let text = format!("these scripts have not ended: {open:?}");
            self.world.broken("everything comes to rest", text);
            return Ok(vec![]);
        }
        // Children of terminated instances come to rest as well, and so do instances that clients no longer wait for.
        let rested = async {
            while !is_at_rest(&node) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            tokio::time::sleep(Duration::from_secs(2)).await;
        };
        // After a timeout, the invariants judge the state that is found then.
        let _ = timeout(TIMEOUT, rested).await;
        self.look_at_everything(&node).await;
        self.world.note(rest(&node));
        clients::check_export(&self.world, &node.frontend).await;
        clients::list(&self.world, &node.frontend).await;
        clients::age(&self.world, &node.frontend.router).await;
        clients::list(&self.world, &node.frontend).await;
        states(&node)
    }

    async fn find_everything(&self) -> Result<Vec<u128>, String> {
        let node = self.start().await?;
        self.look_at_everything(&node).await;
        let states = states(&node)?;
        let stopping = timeout(TIMEOUT, node.stop()).await;
        stopping.map_err(|_| "it does not stop".to_owned())?;
        Ok(states)
    }

    async fn look_at_everything(&self, node: &Node) {
        let plan = self.world.plan();
        let look = async |instance: &str| {
            clients::look(&self.world, &node.frontend, instance).await;
        };
        for story in plan.stories.iter().filter(|it| it.starts_its_instance()) {
            look(&story.instance).await;
            for child in story.children() {
                look(&child).await;
            }
        }
        for born in plan.stories.iter().flat_map(ClientScript::born) {
            look(born).await;
        }
        for entity in &plan.entities {
            clients::look_at_entity(&self.world, &node.frontend, entity).await;
        }
    }
}

fn rest(node: &Node) -> TraceEvent {
    let mut queued = 0;
    let mut outboxes = 0;
    for partition in node.partitions().all_hosted() {
        let stats = partition.diagnostics().stats();
        queued += stats.queued;
        outboxes += stats.outboxes;
    }
    TraceEvent::Rest {
        queued,
        out: node.partitions().worker_streams().out(),
        outboxes,
    }
}

fn is_at_rest(node: &Node) -> bool {
    let quiet = node.partitions().all_hosted().iter().all(|partition| {
        let stats = partition.diagnostics().stats();
        stats.queued == 0 && stats.outboxes == 0 && !idleness::has_work(partition)
    });
    quiet && node.partitions().worker_streams().out() == 0
}

fn states(node: &Node) -> Result<Vec<u128>, String> {
    let digests = node
        .partitions()
        .all_hosted()
        .into_iter()
        .map(|it| it.diagnostics().state_digest());
    digests
        .collect::<Result<_, _>>()
        .map_err(|fault| fault.to_string())
}
