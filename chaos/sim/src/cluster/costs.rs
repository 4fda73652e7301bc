//! Counts what an orchestration of five activities costs in a cluster of any size, without faults.
//!
//! Two orchestrations run at a time, so that hardly any messages share a frame or a sync. What the cluster does at rest is
//! counted first, and subtracted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use parking_lot::Mutex;

use super::network::{FRAMES, HostId};
use super::plan::ClusterPlan;
use super::simulation::Simulation;
use crate::clients::Client;
use crate::clock::{SimClock, TrueTime};
use crate::plan::{ClientOp, ClientScript, Plan};
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::workers::WorkerPlan;
use crate::world::World;

const AT_A_TIME: usize = 2;
const INPUT: &str = "seq:5";

/// Simulated time for the cluster to form, and for the orchestrations.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The period of heartbeats. Counts last for whole periods, so that the heartbeats cancel out.
const SECOND: Duration = Duration::from_secs(1);

/// The costs of one orchestration, in all nodes together.
#[derive(Clone, Copy, Debug)]
pub struct Costs {
    /// Number of the nodes that have a worker.
    pub with_worker: u16,
    /// Frames with calls, claims, work items and notices.
    pub forward_frames: f64,
    /// Frames of Raft groups.
    pub raft_frames: f64,
    /// Claims that have got no work item.
    pub empty_claims: f64,
    /// Times that the nodes have found an item waiting beside an idle stream.
    pub missed_items: f64,
    /// Log entries, each counted once.
    pub entries: f64,
    /// Syncs of logs.
    pub syncs: f64,
    /// Polls of tasks.
    pub wake_ups: f64,
    /// Frames that one node sends in a second without any orchestration.
    pub frames_at_rest: f64,
}

/// Returns the costs in a cluster with 8 or more partitions for each node: with a worker on one node, on half of them and on all.
/// The seed decides the order of tasks, and the `slots` of each worker unless they are given. Fewer slots mean more empty claims.
/// A node that is up before the first one gets a further worker. Each count is the average of so many `orchestrations`.
///
/// # Panics
/// The cluster does not form, or an orchestration does not complete.
#[must_use]
pub fn costs(nodes: u16, slots: Option<u8>, orchestrations: usize, seed: u64) -> [Costs; 3] {
    let worker = WorkerPlan {
        slots,
        ..WorkerPlan::default()
    };
    let counters = Counters::default();
    metrics::with_local_recorder(&counters, || {
        let partitions = (8 * nodes).next_power_of_two();
        let mut simulation =
            without_faults(nodes, partitions, vec![(HostId(1), worker.clone())], seed);
        simulation.world.heal();
        simulation.form();
        simulation.until(SECOND, |_| false);
        let (at_rest, rested) = counters.during(&mut simulation, |_| {});
        let mut employed = 1;
        [1, nodes.div_ceil(2), nodes].map(|with_worker| {
            for host in std::mem::replace(&mut employed, with_worker)..with_worker {
                simulation.employ(host.into(), worker.clone());
            }
            simulation.until(SECOND, |_| false);
            let (loaded, took) = counters.during(&mut simulation, |it| {
                run_orchestrations(it, orchestrations, with_worker)
            });
            assert_eq!(simulation.world.violation(), None);
            let each = |name: &str| {
                (sum(&loaded, name) - sum(&at_rest, name) * took / rested) / orchestrations as f64
            };
            Costs {
                with_worker,
                forward_frames: each(&format!("{FRAMES} forward")),
                raft_frames: each(&format!("{FRAMES} raft")),
                empty_claims: each("longhaul_claims_total empty"),
                missed_items: each("longhaul_work_missed_total"),
                entries: each("longhaul_partition_entries_applied_total")
                    / simulation.plan.replicas as f64,
                syncs: each("longhaul_wal_batches_total"),
                wake_ups: each(POLLS),
                frames_at_rest: sum(&at_rest, FRAMES) / rested / f64::from(nodes),
            }
        })
    })
}

/// Returns a simulation without faults and scripts, whose nodes have not started yet.
pub(super) fn without_faults(
    nodes: u16,
    partitions: u16,
    workers: Vec<(HostId, WorkerPlan)>,
    seed: u64,
) -> Simulation {
    let plan = ClusterPlan {
        seed,
        nodes: nodes.into(),
        replicas: nodes.min(3).into(),
        tick: Duration::from_millis(2),
        latency: 1,
        zones: 0,
        election_timeout: Duration::from_secs(1),
        replace_after: Duration::from_secs(600),
        keeps_log: true,
        holds_log: true,
        workers: Some(workers),
        ..ClusterPlan::of(0).0
    };
    let usual = longhaul_partition::Config::default();
    let work = Plan {
        partitions,
        trouble: 0,
        segment_bytes: 1 << 20,
        cache_bytes: 1 << 20,
        checkpoint_interval: usual.checkpoint_interval,
        durable_checkpoint_bytes: usual.durable_checkpoint_bytes,
        record_cache_bytes: 1 << 20,
        entries_in_flight_max: usual.entries_in_flight_max,
        entry_commands_max: usual.entry_commands_max,
        queue_bytes_max: usual.queue_bytes_max,
        sync_millis: 2,
        padding: 0,
        stories: Vec::new(),
        entities: Vec::new(),
        early_turns: true,
        risks_stale_early_turns: false,
        seed,
        ..Plan::small(0)
    };
    let time = TrueTime::default();
    let world = World::without_machines(
        work,
        Sabotage::None,
        false,
        SimClock::following(time.clone(), 0),
    );
    Simulation::new(world, plan, time)
}

impl Simulation {
    /// Waits until all replicas and leaders are where they belong.
    pub(super) fn form(&mut self) {
        self.until(TIMEOUT, |it| it.check_placement().is_ok());
        assert_eq!(self.check_placement(), Ok(()));
    }
}

/// Runs all orchestrations through the last node. Their ids differ from those of other rounds.
fn run_orchestrations(simulation: &mut Simulation, orchestrations: usize, round: u16) {
    let (host, process) = simulation.processes().last().expect("all nodes are up");
    let completed = Arc::new(AtomicU64::new(0));
    for first in 0..AT_A_TIME {
        let clients = (first..orchestrations)
            .step_by(AT_A_TIME)
            .map(|number| Client {
                world: simulation.world.clone(),
                frontend: process.frontend.clone(),
                rng: Rng::new(number as u64, "client"),
                story: ClientScript {
                    instance: format!("run-{round}-{number}"),
                    begins: Duration::ZERO,
                    after: None,
                    deed: ClientOp::Run {
                        input: INPUT.to_owned(),
                        delay: None,
                    },
                },
                number,
                stories: simulation.stories.clone(),
            });
        let (clients, completed) = (Vec::from_iter(clients), completed.clone());
        let running = simulation.hosts[host].running.as_ref().expect("it is up");
        drop(running.spawn(async move {
            for client in clients {
                completed.fetch_add(client.run_once(INPUT).await.into(), Ordering::Relaxed);
            }
        }));
    }
    let all_completed = simulation.until(TIMEOUT, |_| {
        completed.load(Ordering::Relaxed) == orchestrations as u64
    });
    assert!(
        all_completed,
        "{completed:?}: {:?}",
        simulation.world.violation()
    );
}

/// The name under which the polls of tasks are counted.
const POLLS: &str = "polls";

/// Counts by the name of a counter, followed by the values of its labels.
type Counts = BTreeMap<String, u64>;

fn sum(counts: &Counts, prefix: &str) -> f64 {
    let matching = counts.iter().filter(|(name, _)| name.starts_with(prefix));
    matching.map(|(_, count)| count).sum::<u64>() as f64
}

/// Records the counters of all nodes together.
#[derive(Default)]
struct Counters(Mutex<BTreeMap<String, Arc<AtomicU64>>>);

impl Counters {
    /// Returns by how much the counts grow during `act` and until the next whole second, and the simulated seconds that this takes.
    fn during(
        &self,
        simulation: &mut Simulation,
        act: impl FnOnce(&mut Simulation),
    ) -> (Counts, f64) {
        let (before, began) = (self.read(simulation), simulation.now);
        act(simulation);
        let taken = simulation.now - began;
        simulation.until(Duration::from_secs(taken.as_secs() + 1) - taken, |_| false);
        let mut grown = self.read(simulation);
        for (name, count) in &mut grown {
            *count -= before.get(name).unwrap_or(&0);
        }
        (grown, (simulation.now - began).as_secs_f64())
    }

    fn read(&self, simulation: &Simulation) -> Counts {
        let polls = simulation
            .hosts
            .iter()
            .filter_map(|it| it.running.as_ref())
            .map(|it| it.polls());
        let counters = self.0.lock();
        let counts = counters
            .iter()
            .map(|(name, count)| (name.clone(), count.load(Ordering::Relaxed)));
        counts.chain([(POLLS.to_owned(), polls.sum())]).collect()
    }
}

impl Recorder for Counters {
    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        let words = std::iter::once(key.name()).chain(key.labels().map(|it| it.value()));
        Counter::from_arc(
            self.0
                .lock()
                .entry(Vec::from_iter(words).join(" "))
                .or_default()
                .clone(),
        )
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }

    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
}
