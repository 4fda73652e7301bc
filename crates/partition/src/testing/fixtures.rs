//! A node with one partition, in memory and on a paused clock. `cluster.rs` has several of them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use longhaul_dispatch::{Capabilities, StreamSpec, WorkerStream};
use longhaul_engine::command::{CreateInstance, ReusePolicy};
use longhaul_engine::message::Creation;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Command, InstanceKey, Reply};
use longhaul_peer::MemoryLinks;
use longhaul_replication::{BlockingThread, GroupConfig, GroupId, Network, NodeId, RemoteConfig};
use longhaul_storage::{MemStore, PartitionTables, Store};
use longhaul_types::{ExecutionId, HubId, InstanceId, PartitionCount, PartitionId, Timestamp};
use longhaul_wal::testing::SimFiles;
use longhaul_wal::{Hooks, Identity, Progress, Wal};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::start_single_node;
use crate::{Clock, Config, Partition, Partitions, Randomness, Setup};

pub(crate) const HUB: HubId = HubId(1);

/// A running node.
pub(crate) struct Node {
    pub(crate) partitions: Partitions,
    /// While this is true, the log writes nothing, and nothing is committed.
    stalled: watch::Sender<bool>,
    pub(crate) clock: Arc<TokioClock>,
}

/// A clock that follows the paused clock of tokio.
pub(crate) struct TokioClock {
    begun: Instant,
    seconds_ahead: AtomicU64,
}

impl TokioClock {
    /// Creates a clock that starts now.
    pub(crate) fn new() -> Self {
        Self {
            begun: Instant::now(),
            seconds_ahead: AtomicU64::new(0),
        }
    }

    /// Sets the clock ahead by this number of seconds.
    pub(crate) fn set_ahead(&self, seconds: u64) {
        self.seconds_ahead.store(seconds, Ordering::Relaxed);
    }
}

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        let begin = Timestamp {
            seconds: 1_000_000,
            nanos: 0,
        };
        let ahead = Duration::from_secs(self.seconds_ahead.load(Ordering::Relaxed));
        begin + self.begun.elapsed() + ahead
    }

    fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }
}

/// A source of numbers that are all different, but the same in every run.
#[derive(Default)]
pub(crate) struct Counting(AtomicU64);

impl Counting {
    /// Starts with another number, so that several nodes draw different ones.
    pub(crate) fn starting(at: u64) -> Self {
        Self(AtomicU64::new(at))
    }
}

impl Randomness for Counting {
    fn fill(&self, out: &mut [u8]) {
        let number = self.0.fetch_add(1, Ordering::Relaxed) + 1;
        out.fill(0);
        let len = out.len().min(8);
        out[..len].copy_from_slice(&number.to_le_bytes()[..len]);
    }
}

impl Node {
    pub(crate) async fn start(config: Config) -> Self {
        Self::with_partitions(config, 1).await
    }

    pub(crate) async fn with_partitions(config: Config, count: u16) -> Self {
        let (stalled, stalls) = watch::channel(false);
        let count = PartitionCount::new(count).expect("a power of two");
        let replicas = count.all().map(|id| {
            let rows = MemStore::new().partition(id).expect("memory");
            let tables = PartitionTables::open(rows, PartitionState::new(id, count), usize::MAX);
            let group = GroupId(1 + u32::from(id.0));
            (
                tables.expect("memory"),
                log_of(group, &SimFiles::default(), 1, stalls.clone()),
            )
        });
        let clock = Arc::new(TokioClock::new());
        let setup = Setup {
            count,
            node: NodeId(1),
            config: Config {
                checkpoint_thread: BlockingThread::Caller,
                ..config
            },
            group_config: GroupConfig {
                checkpoint_thread: BlockingThread::Caller,
                keeps_log: false,
                ..GroupConfig::default()
            },
            network: Network::remote(
                NodeId(1),
                MemoryLinks::new().of(NodeId(1)),
                RemoteConfig::default(),
            ),
            clock: clock.clone(),
            randomness: Arc::new(Counting::default()),
            token_key: [5; 32],
            on_fault: Arc::new(|_, fault| panic!("{fault}")),
        };
        let partitions = start_single_node(setup, replicas.collect())
            .await
            .expect("starts");
        Self {
            partitions,
            stalled,
            clock,
        }
    }

    pub(crate) fn partition(&self) -> Partition {
        self.partitions
            .hosted(PartitionId(0))
            .expect("the only one")
    }

    /// Stops the log, so that nothing is committed, or lets it continue.
    pub(crate) fn stall(&self, stalled: bool) {
        self.stalled.send_replace(stalled);
    }

    pub(crate) async fn create(&self, id: &str) {
        let reply = self.partition().propose(creation(id)).await;
        assert_eq!(reply.expect("committed"), Reply::Done);
    }

    pub(crate) fn stream(&self, limit: u32) -> WorkerStream {
        self.stream_with([limit; 3])
    }

    /// Opens a stream with a limit for each kind of work.
    pub(crate) fn stream_with(&self, limits: [u32; 3]) -> WorkerStream {
        self.partitions.worker_streams().open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits,
            filters: None,
            capabilities: Capabilities::default(),
        })
    }
}

/// Returns a command that creates an instance.
pub(crate) fn creation(id: &str) -> Command {
    creation_for(id, None)
}

/// Returns a command that creates an instance which does not begin before a time.
pub(crate) fn creation_for(id: &str, scheduled_start: Option<Timestamp>) -> Command {
    let creation = Creation {
        execution: ExecutionId::new(format!("execution of {id}")),
        name: "A".into(),
        version: None,
        input: None,
        scheduled_start,
        tags: None,
        parent: None,
        parent_trace: None,
        request_fingerprint: 0,
    };
    Command::CreateInstance(Box::new(CreateInstance {
        key: key(id),
        creation,
        reuse: ReusePolicy::Default,
        retry_window: Duration::ZERO,
    }))
}

/// Waits until the condition holds. Panics after a minute.
pub(crate) async fn until(condition: impl Fn() -> bool) {
    let mut checks = tokio::time::interval(Duration::from_millis(1));
    let holds = async {
        while !condition() {
            checks.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), holds)
        .await
        .expect("the condition holds within a minute");
}

pub(crate) fn key(id: &str) -> InstanceKey {
    InstanceKey::new(HUB, InstanceId::trusted(id))
}

/// Creates the log of a node's only partition. A task of the current runtime writes it, because a paused clock does not
/// wait for other threads. While `stalled` is true, nothing is written.
pub(crate) fn log(
    files: &SimFiles,
    node_id: u64,
    stalled: watch::Receiver<bool>,
) -> longhaul_replication::GroupLog {
    log_of(GroupId(1), files, node_id, stalled)
}

fn log_of(
    group: GroupId,
    files: &SimFiles,
    node_id: u64,
    mut stalled: watch::Receiver<bool>,
) -> longhaul_replication::GroupLog {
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
        node_id,
    };
    let (wal, mut writer) = Wal::open_unthreaded(config, identity, Arc::new(files.clone()))
        .expect("the log can be opened after a crash");
    let log = wal.group(group);
    tokio::spawn(async move {
        loop {
            // The time that a disk takes to sync.
            tokio::time::sleep(Duration::from_millis(1)).await;
            // Fails when the node has been dropped.
            let _ = stalled.wait_for(|stalled| !*stalled).await;
            match writer.run_once() {
                Progress::Worked => {}
                Progress::Idle => {
                    writer.settle();
                    work.notified().await;
                }
                Progress::Closed => break drop(wal),
            }
        }
    });
    log
}
