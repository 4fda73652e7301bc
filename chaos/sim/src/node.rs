//! One process of a node: the node of a server, over a simulated disk, clock and source of randomness.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use longhaul_config::{ByteCount, Config, MemorySize};
use longhaul_frontend::CompletionContext;
use longhaul_node::component_configs::{WorkerProtocol, content_limits};
use longhaul_node::data_dir::DataDir;
use longhaul_node::fault::FaultHandler;
use longhaul_node::peer_port::PeerPort;
use longhaul_node::readiness::Readiness;
use longhaul_node::{Components, Endpoints, Machine, NodeSetup, memory};
use longhaul_partition::Partitions;
use longhaul_replication::{BlockingThread, HeartbeatClock, RemoteConfig};
use longhaul_types::{OnCodeMismatch, PartitionId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use crate::disk::ProcessDisk;
use crate::frontend::Frontend;
use crate::plan::Plan;
use crate::randomness::SimRandomness;
use crate::rng::Rng;
use crate::sabotage::{self, HastyClock, Sabotage, StuckRandomness};
use crate::workers::{Recorder, WithinPromise};
use crate::world::{ProcessId, World};

/// The data directory of every node.
pub(crate) const DATA: &str = "/data";

/// A process before its start.
pub(crate) struct Boot {
    pub(crate) config: Config,
    pub(crate) machine: Machine,
    pub(crate) components: Components,
    world: World,
    id: ProcessId,
    disk: Arc<ProcessDisk>,
}

/// A running process.
pub(crate) struct Node {
    pub(crate) node: longhaul_node::Node,
    pub(crate) frontend: Frontend,
    disk: Arc<ProcessDisk>,
}

/// The first fault that makes a process give up.
#[derive(Clone, Default)]
pub(crate) struct Faults {
    first: Arc<Mutex<Option<String>>>,
    raised: Arc<Notify>,
}

impl Faults {
    pub(crate) fn raise(&self, reason: String) {
        self.first.lock().get_or_insert(reason);
        self.raised.notify_one();
    }

    /// Returns the first fault so far.
    #[must_use]
    pub(crate) fn seen(&self) -> Option<String> {
        self.first.lock().clone()
    }

    /// Waits for the first fault.
    pub(crate) async fn first(&self) -> String {
        loop {
            if let Some(reason) = self.first.lock().clone() {
                return reason;
            }
            self.raised.notified().await;
        }
    }
}

/// Returns the configuration of a node that is alone.
pub(crate) fn config(plan: &Plan) -> Config {
    let bytes = |bytes| MemorySize::Bytes(ByteCount(bytes));
    let mut config = Config::server();
    config.cluster.name.0 = Some("alone".to_owned());
    config.cluster.partitions = plan.partitions.into();
    config.memory.limit = bytes(1 << 30);
    config.wal.segment_size = ByteCount(plan.segment_bytes);
    config.wal.cache_size = bytes(plan.cache_bytes);
    config.storage.checkpoint_interval = plan.checkpoint_interval;
    config.storage.instance_memory =
        bytes((plan.record_cache_bytes as u64).saturating_mul(plan.partitions.into()));
    config.work_items.early_turns = plan.early_turns;
    config.work_items.entity_lease_max = Duration::from_secs(30);
    if plan.has_mismatches {
        config.hubs.on_code_mismatch = OnCodeMismatch::Hold;
        // Streams outlast the faults, and then have to run the items that they have rejected.
        config.work_items.park_retry = Duration::from_secs(10);
    }
    if plan.without_tokens {
        config.work_items.orchestration_patience = Duration::from_secs(1);
    }
    config
}

impl Boot {
    /// Prepares a process on the machine with this index.
    pub(crate) fn new(
        world: &World,
        (id, machine): (ProcessId, usize),
        mut config: Config,
        faults: &Faults,
    ) -> Self {
        let (plan, sabotage) = (world.plan(), world.sabotage());
        if sabotage == Sabotage::AppliedMismatch {
            config.hubs.on_code_mismatch = OnCodeMismatch::Fail;
        }
        let rng = Rng::new(plan.seed, &format!("node {} {}", id.node, id.life));
        let (hardware, faults) = (world.machine(machine), faults.clone());
        let disk = Arc::new(ProcessDisk::new(world, id, hardware.disk, rng.clone()));
        let clock = Arc::new(hardware.clock);
        let machine = Machine {
            disk: disk.clone(),
            blocking: BlockingThread::Caller,
            clock: match sabotage {
                Sabotage::HastyClock => Arc::new(HastyClock(clock)),
                _ => clock,
            },
            randomness: match sabotage {
                Sabotage::StuckRandomness => Arc::new(StuckRandomness),
                _ => Arc::new(SimRandomness::new(rng)),
            },
            on_fault: FaultHandler::new(move |reason| faults.raise(reason.to_owned())),
            memory: memory::Plan::of_process(&config),
            removed: Default::default(),
            restart: Default::default(),
        };
        let components = components(world, id, &config, &machine);
        Self {
            config,
            machine,
            components,
            world: world.clone(),
            id,
            disk,
        }
    }

    /// Starts the node. Must be called within its runtime.
    ///
    /// # Errors
    /// Why it cannot start.
    pub(crate) async fn start(self, peers: impl PeerPort + 'static) -> Result<Node, String> {
        let Self {
            config,
            machine,
            components,
            world,
            id,
            disk,
        } = self;
        let data = DataDir::simulated(disk.files(), Path::new(DATA), machine.fresh_directory());
        let mut data = data.map_err(|error| error.to_string())?;
        let setup = NodeSetup {
            config: &config,
            sets_retention: true,
            machine: &machine,
            components,
            readiness: &Readiness::default(),
        };
        let endpoints = Endpoints {
            peers: Box::new(peers),
            clients: config.listen.grpc.clone(),
        };
        let node = longhaul_node::Node::start(setup, &mut data, endpoints).await;
        let node = node.map_err(|error| format!("{error:#}"))?;
        let frontend = Frontend::new(&world, id, &node);
        tokio::spawn(crate::windows::watch(world, node.partitions.downgrade()));
        Ok(Node {
            node,
            frontend,
            disk,
        })
    }
}

/// Changes the components of a server as the plan says, and lets them record what they do with work items.
fn components(world: &World, process: ProcessId, config: &Config, machine: &Machine) -> Components {
    let usual = Components::of(config, machine);
    let (clock, limits) = (machine.clock.clone(), content_limits(config));
    let (world, plan, sabotage) = (world.clone(), world.plan(), world.sabotage());
    Components {
        partition: longhaul_partition::Config {
            turn_lease_max: Duration::from_secs(30),
            entries_in_flight_max: plan.entries_in_flight_max,
            risks_stale_early_turns: plan.risks_stale_early_turns,
            entry_commands_max: plan.entry_commands_max,
            rebuild_page: plan.rebuild_page,
            window_items_max: plan.window_items,
            given_back_items_min: plan
                .given_back_items
                .unwrap_or(usual.partition.given_back_items_min),
            index_slice_rows: plan.index_slice_rows,
            queue_bytes_max: plan.queue_bytes_max,
            durable_checkpoint_bytes: plan.durable_checkpoint_bytes,
            // Workers may fail any number of times without an operation being given up.
            batch_failures_max: u32::MAX,
            ..usual.partition
        },
        remote: RemoteConfig {
            beat_clock: HeartbeatClock::Own,
            ..usual.remote
        },
        worker_protocol: Box::new(move |partitions, payload_limits| {
            let recorder = Arc::new(Recorder::new(&world, process, partitions));
            if !world.plan().alone {
                world.register(process, partitions);
                tokio::spawn(watch_replicas(world.clone(), process, partitions.clone()));
            }
            let completions = CompletionContext {
                partitions: partitions.clone(),
                clock: clock.clone(),
                limits: limits.clone(),
                payload_limits: payload_limits.clone(),
                start_trace_percent: 0,
                interceptor: world.plan().records_work.then(|| recorder.clone() as _),
            };
            WorkerProtocol {
                encoder: recorder,
                completions: Arc::new(WithinPromise(world.clone(), completions)),
            }
        }),
        outbox_transport: Box::new(move |router| {
            sabotage::cluster::outbox_transport(sabotage, router.outbox_transport())
        }),
        limiter_transport: Box::new(move |router| {
            sabotage::limiter::transport(sabotage, router.limiter_transport())
        }),
        ..usual
    }
}

/// Records each change of leadership of each replica that the node has or gets.
async fn watch_replicas(world: World, process: ProcessId, partitions: Partitions) {
    let mut watching: BTreeMap<PartitionId, JoinHandle<()>> = BTreeMap::new();
    loop {
        watching.retain(|_, job| !job.is_finished());
        for partition in partitions.all_hosted() {
            watching.entry(partition.id()).or_insert_with(|| {
                let (world, id, mut leadership) =
                    (world.clone(), partition.id(), partition.leadership());
                leadership.mark_changed();
                tokio::spawn(async move {
                    while leadership.changed().await.is_ok() {
                        let seen = *leadership.borrow_and_update();
                        world.observe(process, id, &seen);
                    }
                })
            });
        }
        tokio::time::sleep(world.plan().hosted_interval).await;
    }
}

impl Node {
    pub(crate) fn partitions(&self) -> &Partitions {
        &self.node.partitions
    }

    /// Stops the process gracefully, as a server does.
    pub(crate) async fn stop(self) {
        drop(self.frontend);
        self.node.hand_over().await;
        self.node.stop().await;
        self.disk.until_log_is_closed().await;
    }
}
