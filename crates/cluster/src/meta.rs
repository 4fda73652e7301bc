//! The meta group (Raft group 0), which replicates the catalog to every node.
//!
//! ```text
//! leader_client.rs    sends proposals and reads from any node to the group's leader
//! control.rs          handles them there, and the controller's requests on every node
//! machine.rs          applies the log to this node's copy of the catalog
//! voters.rs           decides which nodes vote and which only learn
//! controller_loop.rs  runs the controller on the leader, and has the leaders of partitions change their groups
//! maintenance.rs      links, checkpoints and registration, on every node
//! ```
//!
//! A few nodes vote and all others are learners, so every node has a copy of the catalog. The copy may be a moment
//! behind, which is good enough for most readers. [`Meta::read`] returns the latest state after asking the leader.

mod control;
mod controller_loop;
mod decision_log;
mod leader_client;
mod machine;
mod maintenance;
mod state;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures::future::BoxFuture;
use longhaul_peer::{Class, Links, RpcEndpoint, RpcSetup};
use longhaul_replication::{
    Group, GroupConfig, GroupId, GroupLog, GroupSetup, Leadership, MachineFault, Network, OnFault,
};
use longhaul_types::{NodeId, PartitionId, PartitionMap};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(crate) use self::state::{RequestId, State};
use self::{
    control::{Control, Silent},
    machine::{CatalogMachine, Copy},
};
use crate::catalog::{Catalog, ClusterSpec, Command, Join, Reply};
use crate::controller::{self, Contact};
use crate::durable_file::DurableFile;

pub use control::SILENCE;
pub use machine::{Version, read_checkpoint, read_stopped};

/// Id of the meta group.
pub const GROUP: GroupId = GroupId(0);

/// Number of proposals in progress at the same time; further ones wait.
const PROPOSALS_MAX: usize = 64;

/// The identity and description of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Me {
    /// Its id.
    pub node: NodeId,
    /// The node's description for other nodes.
    pub described: Join,
}

/// The settings and the first nodes of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstNodes {
    /// The settings that are fixed from then on.
    pub spec: ClusterSpec,
    /// The first nodes; their ids count from 1 in this order.
    pub nodes: Vec<Join>,
}

impl FirstNodes {
    /// Returns the ids of the first nodes.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes.len() as u64).map(NodeId)
    }

    /// Returns the first voters of the meta group.
    #[must_use]
    pub fn voters(&self) -> BTreeSet<NodeId> {
        self.ids()
            .take(voters::voters_of(self.nodes.len()))
            .collect()
    }
}

/// The operations by which the controller changes the groups that a node leads.
pub trait ReplicaOps: Send + Sync + 'static {
    /// Returns the groups of partitions that this node leads.
    fn led(&self) -> Vec<(PartitionId, controller::Group)>;

    /// Returns the partitions whose replica on this node is damaged.
    fn damaged(&self) -> Vec<PartitionId> {
        Vec::new()
    }

    /// Returns the state of this node's disk and replicas, with a `catalog` that may have a split in progress.
    fn report(&self, catalog: &Catalog) -> controller::Report;

    /// Makes the last split of `map` in a group that this node leads. The child's group begins with these voters.
    fn split(
        &self,
        map: PartitionMap,
        voters: Vec<NodeId>,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Adds a learner to a group that this node leads.
    fn add_learner(
        &self,
        partition: PartitionId,
        node: NodeId,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Changes the voters of a group that this node leads. Learners that are not among the new voters are removed.
    fn change_voters(
        &self,
        partition: PartitionId,
        voters: Vec<NodeId>,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Transfers the leadership of a group that this node leads. It has failed if a third node is elected.
    fn transfer_leader(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Handles the report of [`Meta::check_backup`], while this node leads the meta group.
    fn check_backup(&self, report: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;
}

/// The parameters of [`Meta::start`].
pub struct MetaSetup {
    /// This node.
    pub me: Me,
    /// The settings and the first nodes of the cluster. Set on each of the first nodes until the catalog has arrived.
    pub first: Option<FirstNodes>,
    /// The file of this node's copy of the catalog.
    pub state_file: DurableFile,
    /// The log of [`GROUP`].
    pub log: GroupLog,
    /// Connects this replica to the group's other replicas.
    pub network: Network,
    /// Links for all other requests. Only the meta group may use links of class `Control`.
    pub links: Arc<dyn Links>,
    /// Settings of the Raft group.
    pub group_config: GroupConfig,
    /// Settings of the controller.
    pub controller: controller::Config,
    /// Changes the groups that this node leads.
    pub hosting: Arc<dyn ReplicaOps>,
    /// Drawn at each start, so that the request ids of this process differ from those of earlier ones.
    pub seed: u64,
    /// Called if the replica stops because of a fault.
    pub on_fault: OnFault,
}

/// The reason why a node's part of the meta group cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The file with the copy of the catalog cannot be read.
    #[error(transparent)]
    State(#[from] MachineFault),
    /// The replica cannot start.
    #[error(transparent)]
    Group(#[from] longhaul_replication::StartError),
    /// The replica stopped at once.
    #[error(transparent)]
    Stopped(#[from] longhaul_replication::Stopped),
}

/// The catalog cannot be changed or read now, mostly because the leader of the meta group did not respond in time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// Nothing was changed.
    #[error("the meta group is not available: {0}")]
    NotApplied(String),
    /// The change may have been made, or may still be made.
    #[error("the meta group did not respond, and the change may have been made: {0}")]
    Unknown(String),
    /// Nothing was changed, because this node does not pass such changes on for now.
    #[error("nothing was changed: {0}")]
    Rejected(&'static str),
}

/// The reason why the leadership of a partition was not transferred.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// The leader of the meta group, which knows the partition's leader, is not available.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The transfer was tried and failed.
    #[error("the leadership of partition {partition} was not handed over: {reason}")]
    Failed {
        /// The partition.
        partition: PartitionId,
        /// The reason.
        reason: String,
    },
}

/// The meta group as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetaStatus {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The current term.
    pub term: u64,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// The nodes with which this node keeps links, and itself, and whether they are up.
    pub contacts: BTreeMap<NodeId, Contact>,
    /// The groups of partitions, as the controller saw them last; empty where it does not run.
    pub groups: BTreeMap<PartitionId, controller::Group>,
    /// The last reports of the nodes; empty in the same case.
    pub reports: BTreeMap<NodeId, controller::Report>,
}

/// A node's part of the meta group. Clones share their state. [`Meta::stop`] stops it in order; dropping the last clone
/// stops it without a transfer of leadership.
#[derive(Clone)]
pub struct Meta(Arc<Running>);

/// Refers to a [`Meta`] without keeping it running.
pub(crate) struct WeakMeta(Weak<Running>);

impl WeakMeta {
    pub(crate) fn upgrade(&self) -> Option<Meta> {
        self.0.upgrade().map(Meta)
    }
}

struct Running {
    inner: Arc<Inner>,
    jobs: Mutex<JoinSet<()>>,
    /// See [`Meta::reject_by`].
    rejection: OnceLock<Box<Rejecting>>,
}

type Rejecting = dyn Fn(&Command) -> Option<&'static str> + Send + Sync;

/// The state that the jobs share.
struct Inner {
    me: Me,
    first: Option<FirstNodes>,
    group: Group,
    copy: Copy,
    rpc: RpcEndpoint,
    controller: controller::Config,
    hosting: Arc<dyn ReplicaOps>,
    process: u64,
    requests: AtomicU64,
    proposals: Semaphore,
    /// The groups as the controller saw them last.
    groups: Mutex<BTreeMap<PartitionId, controller::Group>>,
    reports: Mutex<BTreeMap<NodeId, controller::Report>>,
    started: Instant,
    /// Whether this node is no longer a member of the cluster.
    removed: watch::Sender<bool>,
}

impl Meta {
    /// Starts this node's part of the meta group. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// [`StartError`].
    #[inline(never)]
    pub fn start(setup: MetaSetup) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let machine = CatalogMachine::open(setup.state_file)?;
            let copy = machine.copy();
            let group = Group::start(GroupSetup {
                id: GROUP,
                node: setup.me.node,
                // The catalog is small, so a snapshot of it is cheap.
                config: GroupConfig {
                    holds_log: false,
                    ..setup.group_config
                },
                log: setup.log,
                machine: Box::new(machine),
                network: setup.network,
                seed: setup.seed,
                on_fault: setup.on_fault,
            })
            .await?;
            let first = setup.first;
            let voters = first.as_ref().map(FirstNodes::voters);
            if let Some(voters) = voters.filter(|voters| voters.contains(&setup.me.node)) {
                // Each first voter initialises the group with the same voters, so neither their order nor the loss of one
                // matters.
                group.initialize(voters).await?;
            }
            let inner = Arc::new_cyclic(|inner| Inner {
                me: setup.me,
                first,
                group,
                copy,
                rpc: RpcEndpoint::start(RpcSetup {
                    links: setup.links,
                    class: Class::Control,
                    handler: Arc::new(Control(inner.clone())),
                    events: Arc::new(Silent),
                }),
                controller: setup.controller,
                hosting: setup.hosting,
                process: setup.seed,
                requests: AtomicU64::new(0),
                proposals: Semaphore::new(PROPOSALS_MAX),
                groups: Mutex::default(),
                reports: Mutex::default(),
                started: Instant::now(),
                removed: watch::Sender::new(false),
            });
            let mut jobs = JoinSet::new();
            jobs.spawn(maintenance::keep_links(inner.clone()));
            jobs.spawn(maintenance::keep_checkpoints(inner.clone()));
            jobs.spawn(maintenance::keep_membership(inner.clone()));
            jobs.spawn(maintenance::raise_protocol(inner.clone()));
            jobs.spawn(controller_loop::run(inner.clone()));
            Ok(Self(Arc::new(Running {
                inner,
                jobs: Mutex::new(jobs),
                rejection: OnceLock::new(),
            })))
        })
    }

    pub(crate) fn downgrade(&self) -> WeakMeta {
        WeakMeta(Arc::downgrade(&self.0))
    }

    /// Returns this node's copy of the catalog, and every change of it; `None` until the first one has arrived.
    #[must_use]
    pub fn catalog(&self) -> watch::Receiver<Option<Arc<Catalog>>> {
        self.0.inner.copy.catalog()
    }

    /// Returns the same as [`Meta::catalog`], with a version by which copies on different nodes can be ordered.
    #[must_use]
    pub fn versions(&self) -> watch::Receiver<Option<Version>> {
        self.0.inner.copy.versions()
    }

    /// Changes the catalog, from any node. Sends the command to the leader and retries for up to 5 s. The command is
    /// applied once, however often it is sent. If this node's copy catches up within the same time, it has the change
    /// when this returns.
    ///
    /// # Errors
    /// [`Unavailable`].
    pub async fn propose(&self, command: Command) -> Result<Reply, Unavailable> {
        if let Some(reason) = self.0.rejection.get().and_then(|it| it(&command)) {
            return Err(Unavailable::Rejected(reason));
        }
        self.0.inner.propose(command).await
    }

    /// Lets [`Meta::propose`] reject the commands for which `rejection` returns a reason. Only the first call counts.
    pub fn reject_by(
        &self,
        rejection: impl Fn(&Command) -> Option<&'static str> + Send + Sync + 'static,
    ) {
        self.0.rejection.get_or_init(|| Box::new(rejection));
    }

    /// Returns the catalog with every change that was acknowledged, to any caller, before this call. Retries for up to
    /// 5 s.
    ///
    /// # Errors
    /// [`Unavailable::NotApplied`].
    pub async fn read(&self) -> Result<Arc<Catalog>, Unavailable> {
        self.0.inner.read().await
    }

    /// Returns the status as this node knows it, without a request.
    #[must_use]
    pub fn status(&self) -> MetaStatus {
        self.0.inner.status()
    }

    /// Asks the leader for its status, from any node.
    ///
    /// # Errors
    /// [`Unavailable::NotApplied`].
    pub async fn leader_status(&self) -> Result<MetaStatus, Unavailable> {
        self.0.inner.leader_status().await
    }

    /// Transfers the leadership of a partition, from any node.
    ///
    /// # Errors
    /// [`TransferError`].
    pub async fn transfer(&self, partition: PartitionId, to: NodeId) -> Result<(), TransferError> {
        self.0.inner.transfer(partition, to).await
    }

    /// Sends an encoded report to the checker of the continuous backup, which runs on the leader, and returns its encoded result. The
    /// report may arrive more than once.
    ///
    /// # Errors
    /// The leader is not available, or has no checker for this report.
    pub async fn check_backup(&self, report: Bytes) -> Result<Bytes, String> {
        self.0.inner.check_backup(report).await
    }

    /// Resolves to true when this node is no longer a member of the cluster, and to false when its part has stopped before.
    pub fn removed(&self) -> impl Future<Output = bool> + Send + use<> {
        let mut removed = self.0.inner.removed.subscribe();
        async move { removed.wait_for(|removed| *removed).await.is_ok() }
    }

    /// Returns the leader of the meta group, and every change of it. The channel closes when this node's part has
    /// stopped.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.inner.group.leadership()
    }

    /// Transfers leadership if another voter can take it, writes the catalog file, and stops.
    pub async fn stop(&self) {
        let mut jobs = std::mem::take(&mut *self.0.jobs.lock());
        jobs.shutdown().await;
        self.0.inner.stop().await;
    }
}

impl Inner {
    fn next_request(&self) -> RequestId {
        RequestId {
            node: self.me.node,
            process: self.process,
            number: self.requests.fetch_add(1, Ordering::Relaxed),
        }
    }

    fn current(&self) -> Option<Arc<Catalog>> {
        self.copy.catalog().borrow().clone()
    }

    /// Returns the contact with every node that this node keeps a link with, and with itself.
    fn contacts(&self) -> BTreeMap<NodeId, Contact> {
        let others = self.rpc.contacts().into_iter();
        let others = others.map(|(node, contact)| match contact {
            longhaul_peer::Contact::Up(since) => (node, Contact::Up(since)),
            longhaul_peer::Contact::Down(since) => (node, Contact::Down(since)),
        });
        let me = (self.me.node, Contact::Up(self.started.elapsed()));
        others.chain([me]).collect()
    }

    fn status(&self) -> MetaStatus {
        let leadership = *self.group.leadership().borrow();
        MetaStatus {
            leader: leadership.leader,
            term: leadership.term,
            voters: self.group.membership().voters,
            contacts: self.contacts(),
            groups: self.groups.lock().clone(),
            reports: self.reports.lock().clone(),
        }
    }
}
