//! A cluster for tests. Each node has a replica of one partition, a simulated disk, and a network that can be cut.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use longhaul_engine::Reply;
use longhaul_engine::tables::PartitionState;
use longhaul_peer::MemoryLinks;
use longhaul_replication::{BlockingThread, GroupConfig, GroupLog, Network, NodeId, RemoteConfig};
use longhaul_storage::{MemStore, Outgoing, PartitionTables, Store};
use longhaul_types::{PartitionCount, PartitionId};
use longhaul_wal::testing::SimFiles;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{Counting, TokioClock, creation, log, until};
use crate::partitions::ReplicaSetup;
use crate::testing::LocalTransport;
use crate::{Config, Partition, Partitions, ProposeError, Setup};

pub(crate) const PARTITION: PartitionId = PartitionId(0);

/// The error that callers get from a log whose process was made to crash.
const LOG_OF_THE_DEAD: &str = "the process that opened the file is gone";

/// A cluster with one partition.
pub(crate) struct Cluster {
    pub(crate) network: MemoryLinks,
    pub(crate) members: Vec<Member>,
    config: Config,
}

/// A node: its process, and the data that survives a crash.
pub(crate) struct Member {
    pub(crate) id: NodeId,
    pub(crate) store: MemStore,
    /// The store in which its replica installs snapshots.
    pub(crate) through: Arc<dyn Store>,
    pub(crate) log: GroupLog,
    pub(crate) partitions: Partitions,
    /// While this is true, its log writes nothing.
    pub(crate) stalled: watch::Sender<bool>,
    /// Faults of its replicas.
    pub(crate) faults: Arc<Mutex<Vec<String>>>,
    files: SimFiles,
    crashes: AtomicU64,
}

impl Cluster {
    /// Starts the nodes and initialises their partition.
    pub(crate) async fn start(nodes: u64, config: Config) -> Self {
        Self::start_on((0..nodes).map(|_| MemStore::new()), config).await
    }

    /// Starts a node on each store. They must all have the same rows.
    pub(crate) async fn start_on(
        stores: impl IntoIterator<Item = MemStore>,
        config: Config,
    ) -> Self {
        let mut cluster = Self {
            network: MemoryLinks::new(),
            members: Vec::new(),
            config: Config {
                checkpoint_thread: BlockingThread::Caller,
                ..config
            },
        };
        for store in stores {
            cluster.add_on(store).await;
        }
        let voters: BTreeSet<NodeId> = cluster.members.iter().map(|it| it.id).collect();
        let founder = &cluster.members[0].partitions;
        founder.found(PARTITION, voters).await.expect("hosted");
        cluster
    }

    /// Adds a node whose replica is not a member of the group yet. Returns the node's index.
    pub(crate) async fn add(&mut self) -> usize {
        self.add_on(MemStore::new()).await
    }

    async fn add_on(&mut self, store: MemStore) -> usize {
        let id = NodeId(self.members.len() as u64 + 1);
        let (stalled, stalls) = watch::channel(false);
        let files = SimFiles::default();
        let faults = Arc::<Mutex<Vec<String>>>::default();
        let told = faults.clone();
        let partitions = Partitions::new(Setup {
            count: PartitionCount::new(1).expect("a power of two"),
            node: id,
            config: self.config.clone(),
            group_config: GroupConfig {
                checkpoint_thread: BlockingThread::Caller,
                keeps_log: false,
                ..GroupConfig::default()
            },
            network: Network::remote(
                id,
                self.network.of(id),
                RemoteConfig {
                    snapshot_thread: BlockingThread::Caller,
                    ..RemoteConfig::default()
                },
            ),
            clock: Arc::new(TokioClock::new()),
            randomness: Arc::new(Counting::starting(id.0 << 32)),
            token_key: [5; 32],
            on_fault: Arc::new(move |_, fault| {
                if !fault.contains(LOG_OF_THE_DEAD) {
                    told.lock().push(fault);
                }
            }),
        });
        self.members.push(Member {
            id,
            through: Arc::new(store.clone()),
            store,
            log: log(&files, id.0, stalls),
            partitions,
            stalled,
            faults,
            files,
            crashes: AtomicU64::new(0),
        });
        let at = self.members.len() - 1;
        self.members[at].host().await;
        at
    }

    /// Waits until one of these nodes leads, and returns its index.
    pub(crate) async fn leader(&self, among: &[usize]) -> usize {
        let leads = |at: &&usize| self.members[**at].leads();
        until(|| among.iter().any(|at| leads(&at))).await;
        let term = |at: &&usize| self.members[**at].partition().leadership().borrow().term;
        *among
            .iter()
            .filter(|at| leads(at))
            .max_by_key(term)
            .expect("just seen")
    }

    /// Creates instances through the leader among these nodes.
    pub(crate) async fn create(&self, among: &[usize], prefix: &str, count: usize) {
        for number in 0..count {
            let id = format!("{prefix} {number}");
            loop {
                let leader = self.leader(among).await;
                match self.members[leader]
                    .partition()
                    .propose(creation(&id))
                    .await
                {
                    Ok(Reply::Done) => break,
                    Ok(other) => panic!("{other:?}"),
                    Err(error) => assert!(!matches!(error, ProposeError::Overloaded), "{error}"),
                }
                // tidy: the clock is paused.
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }

    /// Waits until these nodes have the same state.
    pub(crate) async fn converge(&self, among: &[usize]) {
        let applied = |at: &usize| self.members[*at].partition().group().progress().applied;
        let last = |at: &usize| self.members[*at].partition().group().progress().last;
        until(|| {
            let newest = among.iter().map(last).max().expect("some");
            among.iter().all(|at| applied(at) == newest)
        })
        .await;
        let digests: BTreeSet<u128> = among
            .iter()
            .map(|at| {
                self.members[*at]
                    .partition()
                    .diagnostics()
                    .state_digest()
                    .expect("memory")
            })
            .collect();
        assert_eq!(digests.len(), 1, "replicas differ");
    }

    pub(crate) async fn stop(self) {
        for member in self.members {
            member.partitions.stop().await;
            assert_eq!(*member.faults.lock(), [""; 0]);
        }
    }
}

impl Member {
    pub(crate) fn partition(&self) -> Partition {
        self.partitions.hosted(PARTITION).expect("hosted")
    }

    pub(crate) fn leads(&self) -> bool {
        let partition = self.partitions.hosted(PARTITION);
        partition.is_some_and(|it| it.leadership().borrow().is_leader)
    }

    pub(crate) fn replica(&self, tables: PartitionTables) -> ReplicaSetup {
        ReplicaSetup {
            tables,
            log: self.log.clone(),
            store: Some(self.through.clone()),
            outbox_transport: Arc::new(LocalTransport(self.partitions.downgrade())),
        }
    }

    /// Starts the replica from the data on the disk.
    pub(crate) async fn host(&self) {
        let rows = self.store.partition(PARTITION).expect("memory");
        let count = PartitionCount::new(1).expect("a power of two");
        let state = PartitionState::new(PARTITION, count);
        let tables = PartitionTables::open(rows, state, usize::MAX).expect("readable");
        let replica = self.replica(tables);
        let hosted = self.partitions.host(PARTITION, replica);
        hosted.await.expect("starts");
    }

    /// Drops all data that was neither flushed nor synced, and starts the replica again.
    pub(crate) async fn crash(&mut self) {
        self.partitions.retire(PARTITION).await;
        self.files
            .crash(self.crashes.fetch_add(1, Ordering::Relaxed));
        self.store.crash();
        let (stalled, stalls) = watch::channel(false);
        self.log = log(&self.files, self.id.0, stalls);
        self.stalled = stalled;
        self.host().await;
    }

    /// Makes everything durable, and waits until the log has been purged up to there.
    pub(crate) async fn purge(&self) {
        let partition = self.partition();
        let durable = partition.checkpoint().await.expect("running");
        let durable = durable.map(|position| position.index);
        until(|| partition.group().progress().purged >= durable).await;
    }

    /// Returns the index of the last entry whose changes are in the rows.
    pub(crate) fn rows_at(&self) -> Option<u64> {
        let rows = self.store.partition(PARTITION).expect("memory");
        let written = Outgoing::open(&*rows).expect("memory");
        written.and_then(|it| it.applied()).map(|it| it.index)
    }
}
