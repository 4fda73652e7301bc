//! Runs the real service with real partitions. Only the files of the log, the store, the clock and the task hubs are
//! replaced by versions in memory.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::tables::PartitionState;
use longhaul_partition::testing::start_single_node;
use longhaul_partition::{Clock, Partitions, Setup, SystemRandomness};
use longhaul_peer::MemoryLinks;
use longhaul_replication::{GroupConfig, GroupId, Network, NodeId, RemoteConfig};
use longhaul_routing::{ClusterSetup, Placement, Router, RouterSetup};
use longhaul_storage::{MemStore, PartitionTables, Store};
use longhaul_types::{HubId, HubName, PartitionCount, Timestamp};
use longhaul_wal::testing::SimFiles;
use longhaul_wal::{Identity, Wal};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::codegen::BoxFuture;

use super::Connection;
use super::client::{BackendClient, Client, backend, client};
use crate::{
    CompletionContext, Config, Dependencies, Existing, HubManagementError, Hubs, MessageMemory,
    RemoteEncoder, Server, UnknownHub, service,
};

/// The hub of calls that do not name one.
pub(crate) const HUB: &str = "default";
/// Another hub.
pub(crate) const OTHER_HUB: &str = "other";

/// A small limit, so that exceeding it is cheap.
pub(crate) const PENDING_EVENTS_MAX: usize = 32;

/// More than one, so that results from several partitions have to be merged.
const PARTITIONS: u16 = 4;

const NODE: NodeId = NodeId(1);
const NEIGHBOUR: NodeId = NodeId(2);

/// Memory for messages, in bytes.
const MESSAGE_MEMORY: u64 = 64 << 20;

/// A running node.
pub(crate) struct Node {
    pub(crate) memory: Arc<MessageMemory>,
    pub(crate) partitions: Partitions,
    service: Server,
    wal: Arc<Wal>,
}

impl Node {
    /// Starts a single node.
    pub(crate) async fn start(config: Config) -> Self {
        Self::start_among(config, None, Arc::new(Noon)).await
    }

    /// Starts a single node whose partitions have this clock.
    pub(crate) async fn with_clock(clock: Arc<dyn Clock>) -> Self {
        Self::start_among(Config::default(), None, clock).await
    }

    /// Starts a node that leads all partitions, and a second one that forwards calls to it.
    pub(crate) async fn start_beside(config: Config) -> (Self, Neighbour) {
        let links = MemoryLinks::new();
        let node = Self::start_among(config.clone(), Some(&links), Arc::new(Noon)).await;
        let partitions = Partitions::new(setup(NEIGHBOUR));
        let memory = MessageMemory::new(MESSAGE_MEMORY);
        let neighbour = Neighbour(serve(NEIGHBOUR, partitions, Some(&links), config, memory));
        (node, neighbour)
    }

    async fn start_among(
        config: Config,
        links: Option<&MemoryLinks>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        config.validate().expect("valid");
        let identity = Identity {
            cluster_id: [3; 16],
            node_id: NODE.0,
        };
        let files = Arc::new(SimFiles::default());
        let wal_config = longhaul_wal::Config {
            segment_bytes: 1 << 20,
            ..longhaul_wal::Config::new("/wal")
        };
        let wal = Arc::new(Wal::open(wal_config, identity, files).expect("a new log"));
        let store = MemStore::new();
        let replicas = count().all().zip(1..).map(|(id, group)| {
            let rows = store.partition(id).expect("memory");
            let state = PartitionState::new(id, count());
            let tables = PartitionTables::open(rows, state, usize::MAX).expect("memory");
            (tables, wal.group(GroupId(group)))
        });
        let partitions = start_single_node(
            Setup {
                clock,
                ..setup(NODE)
            },
            replicas.collect(),
        );
        let partitions = partitions.await.expect("starts");
        let memory = MessageMemory::new(MESSAGE_MEMORY);
        Self {
            service: serve(NODE, partitions.clone(), links, config, memory.clone()),
            memory,
            partitions,
            wal,
        }
    }

    pub(crate) fn service(&self) -> Server {
        self.service.clone()
    }

    pub(crate) async fn connect(&self) -> Connection {
        Connection::open(self.service.clone()).await
    }

    pub(crate) fn client(&self) -> Client {
        client(self.service.clone())
    }

    pub(crate) fn backend(&self) -> BackendClient {
        backend(self.service.clone())
    }

    /// Returns digests of the stored state, which change whenever something is stored.
    pub(crate) fn state(&self) -> Vec<u128> {
        let digests = self
            .partitions
            .all_hosted()
            .into_iter()
            .map(|it| it.diagnostics().state_digest());
        digests.map(|digest| digest.expect("memory")).collect()
    }

    pub(crate) async fn stop(self) {
        self.partitions.stop().await;
        drop(self.wal);
    }
}

/// A node without replicas.
pub(crate) struct Neighbour(Server);

impl Neighbour {
    pub(crate) fn client(&self) -> Client {
        client(self.0.clone())
    }

    pub(crate) fn backend(&self) -> BackendClient {
        backend(self.0.clone())
    }
}

fn count() -> PartitionCount {
    PartitionCount::new(PARTITIONS).expect("a power of two")
}

fn setup(node: NodeId) -> Setup {
    Setup {
        count: count(),
        node,
        config: longhaul_partition::Config {
            pending_events_max: PENDING_EVENTS_MAX,
            ..longhaul_partition::Config::default()
        },
        group_config: GroupConfig::default(),
        network: Network::remote(node, MemoryLinks::new().of(node), RemoteConfig::default()),
        clock: Arc::new(Noon),
        randomness: Arc::new(SystemRandomness::default()),
        token_key: [8; 32],
        on_fault: Arc::new(|_, fault| panic!("{fault}")),
    }
}

fn serve(
    node: NodeId,
    partitions: Partitions,
    links: Option<&MemoryLinks>,
    config: Config,
    memory: Arc<MessageMemory>,
) -> Server {
    let randomness = Arc::new(SystemRandomness::default());
    let cluster = links.map(|links| ClusterSetup {
        links: links.of(node),
        election_wait: Duration::ZERO,
        members: watch::channel(BTreeSet::from([NODE, NEIGHBOUR])).1,
        replicas: Arc::new(|_| Placement {
            nodes: vec![NODE],
            lost: false,
        }),
        encoder: Arc::new(RemoteEncoder),
    });
    let completions = CompletionContext {
        partitions: partitions.clone(),
        clock: Arc::new(Noon),
        limits: config.limits.clone(),
        payload_limits: crate::PayloadLimits::default(),
        start_trace_percent: config.start_trace_percent,
        interceptor: None,
    };
    let router = Router::new(RouterSetup {
        node,
        partitions,
        cluster,
        completions: Arc::new(completions),
        retry_timeout: Duration::from_secs(5),
        randomness: randomness.clone(),
    });
    service(Dependencies {
        router,
        hubs: Arc::new(TwoHubs),
        clock: Arc::new(Noon),
        randomness,
        draining: CancellationToken::new(),
        memory,
        payload_limits: crate::PayloadLimits::default(),
        config,
    })
}

/// A clock that stands still, so that nothing changes by itself.
struct Noon;

impl Clock for Noon {
    fn now(&self) -> Timestamp {
        Timestamp {
            seconds: 1_700_000_000,
            nanos: 0,
        }
    }

    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }
}

/// Two hubs, which cannot be changed. Creating a hub called `full` fails because there are too many.
struct TwoHubs;

impl Hubs for TwoHubs {
    fn resolve(&self, name: &HubName) -> Result<HubId, UnknownHub> {
        match name.folded().as_str() {
            HUB => Ok(HubId(1)),
            OTHER_HUB => Ok(HubId(2)),
            _ => Err(UnknownHub { name: name.clone() }),
        }
    }

    fn first_use(&self, name: HubName) -> BoxFuture<Option<HubId>, HubManagementError> {
        let resolved = self.resolve(&name).ok();
        Box::pin(async move { Ok(resolved) })
    }

    fn create(&self, name: HubName, _: Existing) -> BoxFuture<(), HubManagementError> {
        let rejected = match name.folded().as_str() {
            "full" => HubManagementError::TooMany { max: 2 },
            _ => not_allowed(),
        };
        Box::pin(async { Err(rejected) })
    }

    fn delete(&self, _: HubName) -> BoxFuture<(), HubManagementError> {
        Box::pin(async { Err(not_allowed()) })
    }
}

fn not_allowed() -> HubManagementError {
    HubManagementError::NotAllowed {
        list: "hubs.create",
        switch: "hubs.manage_over_rpc",
    }
}
