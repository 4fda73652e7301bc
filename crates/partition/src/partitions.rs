//! The replicas on this node. They are started and removed one by one, and stopped together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use futures::future::join_all;
use longhaul_dispatch::{LeaseId, Tokens, WorkKind, WorkerStreams};
use longhaul_engine::{FeatureLevel, InstanceKey, TableFault, Tables};
use longhaul_replication::{
    Group, GroupConfig, GroupFault, GroupLog, GroupSetup, Leadership, Network, NodeId, destroy_log,
};
use longhaul_storage::{PartitionTables, Store};
use longhaul_types::{HubId, PartitionCount, PartitionId, PartitionMap, RetentionPolicy};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::calls::ClientCalls;
use crate::checkpoint::Checkpoints;
use crate::clock::{Clock, Randomness, fresh_number};
use crate::command_queue::CommandQueue;
use crate::config::Config;
use crate::core::SharedMut;
use crate::diagnostics::Diagnostics;
use crate::errors::ProposeError;
use crate::hold_policy::CodeMismatches;
use crate::hub_clocks::{Obstacle, TimeSkipping};
use crate::jobs::{Jobs, LastCheckpoint};
use crate::known_map::KnownMap;
use crate::known_queues::TaskQueues;
use crate::machine::PartitionMachine;
use crate::memory::Memory;
use crate::node_context::NodeContext;
use crate::outbox::{OutboxPause, OutboxTransport};
use crate::partition::{Handles, Partition};
use crate::retention::{self, Keeper};
use crate::split::Splitter;
use crate::time_skipping::{self, ClockStatus};
use crate::transfer;
use crate::wakers::{Signals, Wakers};

/// Settings and services that the partitions of a node use.
pub struct Setup {
    /// Number of partitions with which the cluster was formed.
    pub count: PartitionCount,
    /// This node.
    pub node: NodeId,
    /// Limits and intervals.
    pub config: Config,
    /// Timing of the replicated groups.
    pub group_config: GroupConfig,
    /// Connects the replicas to those on other nodes.
    pub network: Network,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness for ids and tokens.
    pub randomness: Arc<dyn Randomness>,
    /// Authenticates completion tokens and page tokens. It is secret, and the same on every node of the cluster.
    pub token_key: [u8; 32],
    /// Called when a partition has failed. It acknowledges nothing after that.
    pub on_fault: Arc<dyn Fn(PartitionId, String) + Send + Sync>,
}

/// State and services of a replica that is to be hosted.
pub struct ReplicaSetup {
    /// Its state; empty if this node never had a replica of the partition.
    pub tables: PartitionTables,
    /// Its part of the node's log; empty in the same case.
    pub log: GroupLog,
    /// The store of the tables, which takes snapshots of other replicas. Without a store, snapshots and splits are rejected.
    pub store: Option<Arc<dyn Store>>,
    /// Delivers messages to the leaders of other partitions.
    pub outbox_transport: Arc<dyn OutboxTransport>,
}

/// A replica cannot be hosted.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Its replica cannot start.
    #[error("partition {0} cannot start: {1}")]
    Replica(PartitionId, #[source] longhaul_replication::StartError),
    /// Its replica stopped at once.
    #[error("partition {0} stopped while it was started")]
    Stopped(PartitionId),
    /// This node has a replica of it already.
    #[error("partition {0} is hosted here already")]
    Hosted(PartitionId),
    /// This node has no replica of it.
    #[error("partition {0} is not hosted here")]
    NotHosted(PartitionId),
}

/// The data of a replica cannot be removed.
#[derive(Debug, thiserror::Error)]
pub enum DiscardError {
    /// The log cannot be removed, so nothing was.
    #[error("the log of partition {0} cannot be removed: {1}")]
    Log(PartitionId, String),
    /// The log was removed, but the rows cannot be.
    #[error("the rows of partition {0} cannot be removed: {1}")]
    Rows(PartitionId, #[source] TableFault),
}

/// The partitions that have a replica on this node. Cheap to clone.
#[derive(Clone)]
pub struct Partitions(Arc<Directory>);

/// A weak reference to [`Partitions`].
#[derive(Clone)]
pub struct WeakPartitions(Weak<Directory>);

impl WeakPartitions {
    /// Returns the partitions, unless the node has dropped them.
    #[must_use]
    pub fn upgrade(&self) -> Option<Partitions> {
        self.0.upgrade().map(Partitions)
    }
}

struct Directory {
    setup: Setup,
    node: Arc<NodeContext>,
    memory: Memory,
    worker_streams: WorkerStreams,
    hosted: RwLock<BTreeMap<PartitionId, Hosted>>,
    /// Held while replicas are started or stopped.
    changing: tokio::sync::Mutex<()>,
    _repeating: JoinSet<()>,
}

struct Hosted {
    partition: Partition,
    jobs: Jobs,
}

impl Partitions {
    /// Creates the partitions of a node that has no replica yet. Must be called within a tokio runtime.
    #[must_use]
    pub fn new(setup: Setup) -> Self {
        let (worker_streams, mut repeating) = (WorkerStreams::default(), JoinSet::new());
        repeating.spawn(worker_streams.repeat_wake_ups());
        let time_skipping = setup.config.skips_time.then(Arc::<TimeSkipping>::default);
        Self(Arc::new_cyclic(|directory: &Weak<Directory>| {
            if let Some(skipping) = time_skipping.clone() {
                repeating.spawn(time_skipping::run(skipping, directory.clone()));
            }
            let memory = Memory::new(&setup.config);
            let node = NodeContext {
                id: setup.node,
                map: KnownMap(watch::Sender::new(setup.count.into())),
                config: setup.config.clone(),
                allowed_level: Mutex::new(setup.config.level.max(FeatureLevel::BASELINE)),
                clock: setup.clock.clone(),
                time_skipping,
                randomness: setup.randomness.clone(),
                tokens: Tokens::new(&setup.token_key),
                waiting_memory: memory.waiting.clone(),
                large_turn: tokio::sync::Mutex::default(),
                worker_streams: worker_streams.downgrade(),
                task_queues: TaskQueues::default(),
                code_mismatches: CodeMismatches::default(),
                on_fault: setup.on_fault.clone(),
            };
            Directory {
                node: Arc::new(node),
                memory,
                worker_streams,
                hosted: RwLock::default(),
                changing: tokio::sync::Mutex::default(),
                _repeating: repeating,
                setup,
            }
        }))
    }

    /// Starts this node's replica of a partition. It follows a leader or is elected.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn host(
        &self,
        id: PartitionId,
        replica: ReplicaSetup,
    ) -> Result<Partition, StartError> {
        let ReplicaSetup {
            tables,
            log,
            store,
            outbox_transport,
        } = replica;
        let directory = &*self.0;
        let _one_at_a_time = directory.changing.lock().await;
        if self.hosted(id).is_some() {
            return Err(StartError::Hosted(id));
        }
        let (leadership, leadership_changes) = watch::channel(Leadership::default());
        let (setup, node) = (&directory.setup, &directory.node);
        let queue = Arc::new(CommandQueue::new(
            setup.config.queue_bytes_max,
            &directory.memory.commands,
        ));
        let signals = Signals::default();
        let wakers = Wakers::new(signals.clone(), queue.clone(), node.worker_streams.clone());
        let shared_mut = SharedMut::new(id, node.clone(), tables, log.bytes(), wakers);
        let shared = shared_mut.restricted().clone();
        let proposer = fresh_number(&*setup.randomness).max(1);
        let checkpoints = Arc::new(Checkpoints::new(shared_mut.clone()));
        let splitter = Arc::new(Splitter::new(
            shared_mut.clone(),
            checkpoints.clone(),
            store.clone(),
        ));
        let machine = PartitionMachine::new(
            shared_mut.clone(),
            log.clone(),
            proposer,
            checkpoints.clone(),
            splitter.clone(),
            transfer::staging(id, store.clone()),
        );
        let on_fault = setup.on_fault.clone();
        let group = Group::start(GroupSetup {
            id: log.id(),
            node: setup.node,
            config: setup.group_config.clone(),
            machine: Box::new(machine),
            log,
            network: setup.network.clone(),
            seed: fresh_number(&*setup.randomness),
            on_fault: Arc::new(move |_, fault: GroupFault| on_fault(id, fault.to_string())),
        })
        .await
        .map_err(|error| StartError::Replica(id, error))?;
        let handles = Arc::new(Handles {
            diagnostics: Diagnostics::new(shared.clone(), group.clone()),
            client_calls: ClientCalls::new(shared.clone(), queue.clone(), group.clone()),
            group,
            leadership: leadership_changes,
            store,
            queue,
            early_turns_dropped: metrics::counter!("longhaul_early_turns_dropped_total"),
            checkpoints,
            splitter,
            outbox_pause: Arc::new(OutboxPause::new()),
            retention: Mutex::default(),
        });
        let partition = Partition { shared, handles };
        let hosted = Hosted {
            jobs: Jobs::spawn(
                &partition,
                shared_mut,
                leadership,
                signals,
                proposer,
                outbox_transport,
            ),
            partition: partition.clone(),
        };
        directory.hosted.write().insert(id, hosted);
        directory.update_worker_streams();
        let map = partition.shared.tables().partition().map.clone();
        if let Some(parent) = map.parent(id).and_then(|parent| self.hosted(parent)) {
            partition
                .handles
                .outbox_pause
                .hold_like(&parent.handles.outbox_pause);
        }
        self.learn(&map);
        Ok(partition)
    }

    /// Initialises the Raft group of a partition with these voters, which include this node. Does nothing if the group
    /// was initialised before. It is enough to call this on one of the voters. If it is called on several, the voters
    /// must be the same.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn found(&self, id: PartitionId, voters: BTreeSet<NodeId>) -> Result<(), StartError> {
        let partition = self.hosted(id).ok_or(StartError::NotHosted(id))?;
        let founded = partition.group().initialize(voters).await;
        founded.map_err(|_| StartError::Stopped(id))
    }

    /// Stops this node's replica of a partition, if there is one. After that, nothing uses its rows and its log any
    /// more: they may be removed, or the partition hosted again.
    pub async fn retire(&self, id: PartitionId) {
        let _one_at_a_time = self.0.changing.lock().await;
        let retired = self.0.hosted.write().remove(&id);
        let Some(Hosted { partition, jobs }) = retired else {
            return;
        };
        self.0.update_worker_streams();
        jobs.stop(&partition, LastCheckpoint::Skip).await;
    }

    /// Stops this node's replica of a partition, if it runs, and removes its data: first the log, then the rows. Does
    /// nothing if there is no data. A replica that is hosted again begins empty. After a crash during this call there
    /// is either all data, or rows without a log. [`Store::partitions`] lists such rows.
    ///
    /// The replica's vote and the position of its last log entry are kept. So a replica that is hosted here again does
    /// not vote for a candidate that lacks entries of this one. Call this only for a replica that is no longer a member
    /// of its group, because the leader sends nothing to a member that begins empty.
    ///
    /// # Errors
    /// [`DiscardError`]: call it again if the node continues to run.
    pub async fn discard(
        &self,
        id: PartitionId,
        log: &GroupLog,
        store: Arc<dyn Store>,
    ) -> Result<(), DiscardError> {
        self.retire(id).await;
        let destroyed = destroy_log(log).await;
        destroyed.map_err(|error| DiscardError::Log(id, error.to_string()))?;
        let thread = self.0.setup.config.checkpoint_thread;
        // The join fails only when the runtime shuts down.
        let removed = thread.run(move || store.remove(id)).await.unwrap_or(Ok(()));
        removed.map_err(|fault| DiscardError::Rows(id, fault))
    }

    pub(crate) fn setup(&self) -> &Setup {
        &self.0.setup
    }

    /// Returns this node's replica of a partition.
    #[must_use]
    pub fn hosted(&self, id: PartitionId) -> Option<Partition> {
        let hosted = self.0.hosted.read();
        hosted.get(&id).map(|it| it.partition.clone())
    }

    /// Returns all replicas of this node, in order of their partitions.
    #[must_use]
    pub fn all_hosted(&self) -> Vec<Partition> {
        self.0.all_hosted()
    }

    /// Returns a weak reference, for objects that the replicas themselves refer to.
    #[must_use]
    pub fn downgrade(&self) -> WeakPartitions {
        WeakPartitions(Arc::downgrade(&self.0))
    }

    /// Returns the partitions of the cluster, as far as this node knows them.
    #[must_use]
    pub fn map(&self) -> PartitionMap {
        self.0.node.map.0.borrow().clone()
    }

    /// Returns a channel that tells of each longer map, and of each split that a replica here has applied.
    #[must_use]
    pub fn splits(&self) -> watch::Receiver<PartitionMap> {
        self.0.node.map.0.subscribe()
    }

    /// Takes a map that is longer than the known one. All its splits must be committed.
    pub fn learn(&self, map: &PartitionMap) {
        self.0.node.map.learn(map);
    }

    /// Lets leaders on this node raise their partitions to a level. All nodes must support it, from now on for good.
    pub fn allow_level(&self, level: FeatureLevel) {
        let mut allowed = self.0.node.allowed_level.lock();
        *allowed = level.max(*allowed);
    }

    /// Returns the level that all nodes are known to support, which is at least the baseline.
    #[must_use]
    pub fn allowed_level(&self) -> FeatureLevel {
        *self.0.node.allowed_level.lock()
    }

    /// Returns whether the tombstones of blobs are held after they are due, for a continuous backup.
    #[must_use]
    pub fn delays_tombstones(&self) -> bool {
        !self.0.setup.config.tombstone_delay.is_zero()
    }

    /// Returns the memory that the partitions share.
    #[must_use]
    pub fn memory(&self) -> &Memory {
        &self.0.memory
    }

    /// Returns the worker streams of this node.
    #[must_use]
    pub fn worker_streams(&self) -> &WorkerStreams {
        &self.0.worker_streams
    }

    /// Returns the task queues as this node knows them.
    #[must_use]
    pub fn task_queues(&self) -> &TaskQueues {
        &self.0.node.task_queues
    }

    /// Returns the clocks of the task hubs, if this node skips time.
    #[must_use]
    pub fn time_skipping(&self) -> Option<&TimeSkipping> {
        self.0.node.time_skipping.as_deref()
    }

    /// Returns why the clock of an instance's task hub does not jump; `None` if this node does not skip time.
    #[must_use]
    pub fn clock_status(&self, key: &InstanceKey) -> Option<ClockStatus> {
        Some(ClockStatus {
            is_exhausted: self.time_skipping()?.is_exhausted(key),
            obstacle: self.clock_obstacle(key.hub),
        })
    }

    /// Returns an obstacle that keeps a task hub's clock from jumping; `None` if the task hub is idle.
    #[must_use]
    pub fn clock_obstacle(&self, hub: HubId) -> Option<Obstacle> {
        time_skipping::obstacle(&*self.0, hub)
    }

    pub(crate) fn code_mismatches(&self) -> &CodeMismatches {
        &self.0.node.code_mismatches
    }

    /// Returns the lease of a completion token, or `None` if the token was not created for this hub
    /// and kind of work. The partition need not be hosted here.
    #[must_use]
    pub fn open_token(&self, hub: HubId, kind: WorkKind, token: &str) -> Option<LeaseId> {
        let (_, lease) = self.open_token_with_key(hub, kind, token)?;
        Some(lease)
    }

    /// Does the same, and also returns the key of the instance or entity.
    #[must_use]
    pub fn open_token_with_key(
        &self,
        hub: HubId,
        kind: WorkKind,
        token: &str,
    ) -> Option<(InstanceKey, LeaseId)> {
        self.0
            .node
            .tokens
            .open(self.0.setup.count, hub, kind, token)
    }

    /// Returns the instance that a completion token names. Does not check whether the token is genuine.
    #[must_use]
    pub fn instance_of_token(&self, hub: HubId, token: &str) -> Option<InstanceKey> {
        Some(InstanceKey::new(hub, Tokens::instance(token)?))
    }

    /// Returns the key for [`crate::paging`].
    #[must_use]
    pub fn token_key(&self) -> &[u8; 32] {
        &self.0.setup.token_key
    }

    /// Deletes the ended instances of a task hub whose retention time has passed, in the partitions that this node
    /// leads, unless `keeper` still needs them. Returns how many were deleted.
    ///
    /// # Errors
    /// [`ProposeError`]: the next call deletes the instances that are left.
    pub async fn purge_aged(
        &self,
        hub: HubId,
        policy: &RetentionPolicy,
        keeper: &dyn Keeper,
    ) -> Result<u64, ProposeError> {
        // A pass can be long, and must not keep a discarded follower in memory.
        let mut led = self.all_hosted();
        led.retain(|it| it.leadership().borrow().is_leader);
        let purgers = Vec::from_iter(led.iter().map(Partition::purger));
        retention::purge_aged(&purgers, hub, policy, keeper).await
    }

    /// Rejects new commands, waits for those in progress, writes last checkpoints and stops every replica.
    pub async fn stop(&self) {
        let _one_at_a_time = self.0.changing.lock().await;
        let all = std::mem::take(&mut *self.0.hosted.write());
        for hosted in all.values() {
            hosted.partition.handles.queue.close();
        }
        join_all(
            all.into_values()
                .map(|Hosted { partition, jobs }| async move {
                    jobs.stop(&partition, LastCheckpoint::Write).await;
                }),
        )
        .await;
        self.0.update_worker_streams();
    }
}

impl Directory {
    fn all_hosted(&self) -> Vec<Partition> {
        let hosted = self.hosted.read();
        hosted.values().map(|it| it.partition.clone()).collect()
    }

    fn update_worker_streams(&self) {
        // Under the lock, so that of two changes the later one is set last.
        let hosted = self.hosted.read();
        self.worker_streams
            .set_partitions(hosted.values().map(|it| it.partition.clone()));
    }
}

impl time_skipping::Host for Directory {
    fn node(&self) -> &NodeContext {
        &self.node
    }

    fn replicas(&self) -> Vec<time_skipping::Replica> {
        let hosted = self.hosted.read();
        let replicas = hosted.values().map(|it| time_skipping::Replica {
            shared: it.partition.shared.clone(),
            queue: it.partition.handles.queue.clone(),
        });
        replicas.collect()
    }
}

#[cfg(test)]
mod tests;
