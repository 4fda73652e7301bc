//! A cluster in one process with a paused clock: three nodes have replicas of all partitions, and a fourth one has
//! none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use longhaul_dispatch::Claimed;
use longhaul_engine::command::{CreateInstance, ReusePolicy};
use longhaul_engine::message::Creation;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Command, FeatureLevel, InstanceKey, Reply};
use longhaul_partition::{Clock, Config, Partition, Partitions, Randomness, ReplicaSetup, Setup};
use longhaul_peer::{Links, MemoryLinks, RelayedLinks};
use longhaul_replication::{BlockingThread, GroupConfig, GroupId, Network, RemoteConfig};
use longhaul_storage::{MemStore, PartitionTables, Store};
use longhaul_types::{
    ExecutionId, HubId, InstanceId, NodeId, PartitionCount, PartitionId, Timestamp,
};
use longhaul_wal::testing::SimFiles;
use longhaul_wal::{Hooks, Identity, Progress, Wal};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::claims::Encoder;
use crate::faulty_links::FaultyLinks;
use crate::{
    ClusterSetup, CompletionHandler, CompletionResult, ForwardedCompletion, PartitionClient,
    Placement, Router, RouterSetup,
};

pub(crate) const HUB: HubId = HubId(1);
/// The nodes with replicas.
pub(crate) const REPLICAS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
/// The node without replicas.
pub(crate) const BYSTANDER: NodeId = NodeId(4);
pub(crate) const PARTITIONS: u16 = 2;
/// How long a call is retried.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// The same while a leader can be elected.
pub(crate) const ELECTION_WAIT: Duration = Duration::from_secs(8);
/// Number of events that may wait for an instance.
pub(crate) const PENDING_MAX: usize = 40;

pub(crate) struct Cluster {
    pub(crate) nodes: BTreeMap<NodeId, Node>,
    pub(crate) links: MemoryLinks,
    /// Whether a majority of the replicas of every partition is said to have lost its data.
    pub(crate) lost: Arc<AtomicBool>,
    _members: watch::Sender<BTreeSet<NodeId>>,
}

pub(crate) struct Node {
    pub(crate) router: Router,
    pub(crate) partitions: Partitions,
    /// Injects faults into the links that this node opens.
    pub(crate) faulty_links: Arc<FaultyLinks>,
}

impl Cluster {
    /// Starts all nodes, and waits until every partition has a leader.
    pub(crate) async fn start() -> Self {
        Self::start_with(Arc::new(NoCompletions), Arc::new(NoWork)).await
    }

    /// Starts all nodes with these handlers for other nodes' workers.
    pub(crate) async fn start_with(
        completions: Arc<dyn CompletionHandler>,
        encoder: Arc<dyn Encoder>,
    ) -> Self {
        Self::start_at(FeatureLevel::CURRENT, completions, encoder).await
    }

    /// Starts all nodes as those of a cluster that may still have nodes of the previous release.
    pub(crate) async fn start_before_upgrade() -> Self {
        Self::start_at(
            FeatureLevel::BASELINE,
            Arc::new(NoCompletions),
            Arc::new(NoWork),
        )
        .await
    }

    async fn start_at(
        level: FeatureLevel,
        completions: Arc<dyn CompletionHandler>,
        encoder: Arc<dyn Encoder>,
    ) -> Self {
        let links = MemoryLinks::new();
        let all: BTreeSet<NodeId> = REPLICAS.into_iter().chain([BYSTANDER]).collect();
        let members = watch::Sender::new(all.clone());
        let lost = Arc::<AtomicBool>::default();
        let mut nodes = BTreeMap::new();
        for node in all {
            nodes.insert(
                node,
                Node::new(
                    (node, level),
                    &links,
                    members.subscribe(),
                    lost.clone(),
                    (completions.clone(), encoder.clone()),
                ),
            );
        }
        for node in REPLICAS {
            nodes[&node].host(node).await;
        }
        for id in count().all() {
            let founder = &nodes[&REPLICAS[usize::from(id.0) % REPLICAS.len()]];
            let founded = founder.partitions.found(id, REPLICAS.into());
            founded.await.expect("begins");
        }
        let cluster = Self {
            nodes,
            links,
            lost,
            _members: members,
        };
        for id in count().all() {
            cluster.leader(id).await;
        }
        cluster
    }

    pub(crate) fn router(&self, node: NodeId) -> &Router {
        &self.nodes[&node].router
    }

    /// Waits until a partition has a leader, and returns it.
    pub(crate) async fn leader(&self, id: PartitionId) -> NodeId {
        let leads = |node: &NodeId| self.replica(*node, id).is_some_and(|it| leads(&it));
        until(|| REPLICAS.iter().any(leads)).await;
        REPLICAS.into_iter().find(leads).expect("just seen")
    }

    pub(crate) fn replica(&self, node: NodeId, id: PartitionId) -> Option<Partition> {
        self.nodes[&node].partitions.hosted(id)
    }
}

/// Handles completions where a test sends none.
pub(crate) struct NoCompletions;

impl CompletionHandler for NoCompletions {
    fn complete(
        &self,
        _partition: Partition,
        completion: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, longhaul_partition::ProposeError>> {
        panic!("unexpected {completion:?}")
    }
}

/// Encodes nothing, where a test claims no work.
pub(crate) struct NoWork;

impl Encoder for NoWork {
    fn encode(&self, claimed: &Claimed) -> Result<Bytes, String> {
        Err(format!("unexpected claim of {}", claimed.token()))
    }
}

fn leads(partition: &Partition) -> bool {
    partition.leadership().borrow().is_leader
}

impl Node {
    fn new(
        (node, level): (NodeId, FeatureLevel),
        links: &MemoryLinks,
        members: watch::Receiver<BTreeSet<NodeId>>,
        lost: Arc<AtomicBool>,
        (completions, encoder): (Arc<dyn CompletionHandler>, Arc<dyn Encoder>),
    ) -> Self {
        let links = Arc::new(RelayedLinks::start(node, links.of(node)));
        let faulty_links = Arc::new(FaultyLinks::new(links));
        let links: Arc<dyn Links> = faulty_links.clone();
        let randomness = Arc::new(Counting(AtomicU64::new(node.0 << 32)));
        let partitions = Partitions::new(Setup {
            count: count(),
            node,
            config: Config {
                checkpoint_thread: BlockingThread::Caller,
                pending_events_max: PENDING_MAX,
                level,
                ..Config::default()
            },
            group_config: GroupConfig {
                checkpoint_thread: BlockingThread::Caller,
                ..GroupConfig::default()
            },
            network: Network::remote(node, links.clone(), RemoteConfig::default()),
            clock: Arc::new(TokioClock(Instant::now())),
            randomness: randomness.clone(),
            token_key: [5; 32],
            on_fault: Arc::new(|_, fault| panic!("{fault}")),
        });
        let router = Router::new(RouterSetup {
            node,
            partitions: partitions.clone(),
            cluster: Some(ClusterSetup {
                links,
                members,
                replicas: Arc::new(move |_| Placement {
                    nodes: REPLICAS.to_vec(),
                    lost: lost.load(Ordering::Relaxed),
                }),
                election_wait: ELECTION_WAIT,
                encoder,
            }),
            completions,
            retry_timeout: RETRY_TIMEOUT,
            randomness,
        });
        Self {
            router,
            partitions,
            faulty_links,
        }
    }

    async fn host(&self, node: NodeId) {
        let wal = log(node);
        let store = MemStore::new();
        for (id, group) in count().all().zip(1..) {
            let rows = store.partition(id).expect("memory");
            let state = PartitionState::new(id, count());
            let tables = PartitionTables::open(rows, state, usize::MAX).expect("memory");
            let replica = ReplicaSetup {
                tables,
                log: wal.group(GroupId(group)),
                store: None,
                outbox_transport: self.router.outbox_transport(),
            };
            let hosted = self.partitions.host(id, replica);
            hosted.await.expect("starts");
        }
    }
}

pub(crate) fn count() -> PartitionCount {
    PartitionCount::new(PARTITIONS).expect("a power of two")
}

pub(crate) fn key(id: &str) -> InstanceKey {
    InstanceKey::new(HUB, InstanceId::trusted(id))
}

/// Returns the partition of an instance.
pub(crate) fn partition_of(id: &str) -> PartitionId {
    count().partition_of(HUB, &key(id).id)
}

pub(crate) fn create(id: &str) -> Command {
    Command::CreateInstance(Box::new(CreateInstance {
        key: key(id),
        creation: Creation {
            execution: ExecutionId::new(format!("execution of {id}")),
            name: "A".into(),
            version: None,
            input: Some(Bytes::from(id.to_owned())),
            scheduled_start: None,
            tags: None,
            parent: None,
            parent_trace: None,
            request_fingerprint: 0,
        },
        reuse: ReusePolicy::Default,
        retry_window: Duration::ZERO,
    }))
}

pub(crate) fn raise(id: &str) -> Command {
    Command::RaiseEvent {
        key: key(id),
        event: Bytes::from_static(b"event"),
    }
}

pub(crate) fn terminate(id: &str) -> Command {
    Command::Terminate {
        key: key(id),
        output: None,
        recurse: false,
    }
}

/// Proposes a command that must succeed.
pub(crate) async fn done(client: &PartitionClient, command: Command) {
    let reply = client.propose(command).await;
    assert_eq!(reply, Ok(Reply::Done));
}

/// Waits until a condition is met. Panics after a minute.
pub(crate) async fn until(is_met: impl Fn() -> bool) {
    let mut looks = tokio::time::interval(Duration::from_millis(1));
    let looking = async {
        while !is_met() {
            looks.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), looking)
        .await
        .expect("the condition is met in time");
}

/// A clock that follows the paused clock of tokio.
pub(crate) struct TokioClock(pub(crate) Instant);

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        let begin = Timestamp {
            seconds: 1_000_000,
            nanos: 0,
        };
        begin + self.0.elapsed()
    }

    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// Generates numbers that differ for each call and each node, but are the same in each run.
pub(crate) struct Counting(pub(crate) AtomicU64);

impl Randomness for Counting {
    fn fill(&self, out: &mut [u8]) {
        let number = self.0.fetch_add(1, Ordering::Relaxed) + 1;
        out.fill(0);
        let len = out.len().min(8);
        out[..len].copy_from_slice(&number.to_le_bytes()[..len]);
    }
}

/// Creates a node's log in memory. A job of the current runtime writes to it, because a paused clock does not wait for
/// other threads.
pub(crate) fn log(node: NodeId) -> Arc<Wal> {
    let work = Arc::new(Notify::new());
    let wake = work.clone();
    let config = longhaul_wal::Config {
        segment_bytes: 1 << 20,
        hooks: Hooks {
            wake: Arc::new(move || wake.notify_one()),
            ..Hooks::default()
        },
        ..longhaul_wal::Config::new("/wal")
    };
    let identity = Identity {
        cluster_id: [7; 16],
        node_id: node.0,
    };
    let files = Arc::new(SimFiles::default());
    let (wal, mut writer) = Wal::open_unthreaded(config, identity, files).expect("a new log");
    let wal = Arc::new(wal);
    let kept = wal.clone();
    tokio::spawn(async move {
        loop {
            // The time that a disk needs for a sync.
            tokio::time::sleep(Duration::from_millis(1)).await; // tidy: simulated disk latency
            match writer.run_once() {
                Progress::Worked => {}
                Progress::Idle => {
                    writer.settle();
                    work.notified().await;
                }
                Progress::Closed => break drop(kept),
            }
        }
    });
    wal
}
