//! Gives access to all partitions of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use longhaul_dispatch::{IdleCheck, IdleTransport, LeaseId, Tokens, WorkKind, WorkerStreams};
use longhaul_engine::seal::Seal;
use longhaul_engine::{Command, InstanceKey};
use longhaul_partition::{Partitions, Randomness};
use longhaul_peer::{Class, Contact, Links, RpcEndpoint, RpcSetup, WeakRpcEndpoint};
use longhaul_types::{HubId, NodeId, PartitionId, span_targets};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::claims::{ClaimEndpoint, Encoder};
use crate::completions::CompletionHandler;
use crate::errors::ProposeError;
use crate::held_entities::HeldEntityReports;
use crate::idle_check::IdleRequests;
use crate::leader_cache::{LeaderCache, Replicas};
use crate::partition_client::{PartitionClient, Scope};
use crate::pending_results::PendingResults;
use crate::read_memory::ReadMemory;
use crate::request_handler::RequestHandler;

/// The parameters of [`Router::new`].
pub struct RouterSetup {
    /// This node.
    pub node: NodeId,
    /// The replicas of this node.
    pub partitions: Partitions,
    /// The other nodes; `None` for a single node, which has all partitions.
    pub cluster: Option<ClusterSetup>,
    /// Completes the work items of partitions that are led here.
    pub completions: Arc<dyn CompletionHandler>,
    /// How long a call is retried while no leader accepts it.
    pub retry_timeout: Duration,
    /// The source of request ids.
    pub randomness: Arc<dyn Randomness>,
}

/// The parameters of a [`Router`] that has other nodes.
pub struct ClusterSetup {
    /// The links with them. Only the router may use those of [`Class::Forward`].
    pub links: Arc<dyn Links>,
    /// The nodes of the cluster. This node may be among them.
    pub members: watch::Receiver<BTreeSet<NodeId>>,
    /// Looks up the replicas of a partition.
    pub replicas: Replicas,
    /// How long a call is retried while this node reaches enough replicas to elect a leader.
    pub election_wait: Duration,
    /// Encodes the work items that worker streams of other nodes claim.
    pub encoder: Arc<dyn Encoder>,
}

/// The entry point to the partitions of the cluster, with a [`PartitionClient`] for each. Cheap to clone.
#[derive(Clone)]
pub struct Router(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    /// This node.
    pub(crate) node: NodeId,
    pub(crate) partitions: Partitions,
    pub(crate) retry_timeout: Duration,
    pub(crate) randomness: Arc<dyn Randomness>,
    pub(crate) completions: Arc<dyn CompletionHandler>,
    pub(crate) held_entities: Arc<HeldEntityReports>,
    pub(crate) pending_results: PendingResults,
    pub(crate) cluster: Option<Cluster>,
    pub(crate) read_memory: ReadMemory,
    /// Runs the [`IdleCheck`] until the router is dropped.
    _checking: JoinSet<()>,
}

/// The part of a router that a single node does not need.
pub(crate) struct Cluster {
    pub(crate) leaders: Arc<LeaderCache>,
    pub(crate) rpc: RpcEndpoint,
    pub(crate) claims: ClaimEndpoint,
    election_wait: Duration,
    alone: Arc<AtomicBool>,
    /// Keeps the links with the other nodes until the router is dropped.
    _keeping: JoinSet<()>,
}

impl Router {
    /// Creates a router. If there are other nodes, it handles their requests from now on. Must be called within a tokio
    /// runtime.
    #[must_use]
    pub fn new(setup: RouterSetup) -> Self {
        let RouterSetup {
            node,
            partitions,
            cluster,
            completions,
            retry_timeout,
            randomness,
        } = setup;
        let held_entities = Arc::<HeldEntityReports>::default();
        let cluster = cluster.map(|cluster| {
            Cluster::start(
                node,
                &partitions,
                completions.clone(),
                held_entities.clone(),
                cluster,
            )
        });
        let check = IdleCheck {
            node,
            worker_streams: partitions.worker_streams().clone(),
            cluster: cluster
                .as_ref()
                .map(|it| Arc::new(IdleRequests(it.rpc.downgrade())) as Arc<dyn IdleTransport>),
        };
        let mut checking = JoinSet::new();
        checking.spawn(check.run());
        let read_memory = ReadMemory::new(partitions.memory().commands.bytes_max());
        Self(Arc::new(Inner {
            node,
            partitions,
            retry_timeout,
            randomness,
            completions,
            held_entities,
            pending_results: PendingResults::default(),
            cluster,
            read_memory,
            _checking: checking,
        }))
    }

    /// Returns a client for the partition of an instance.
    #[must_use]
    pub fn client(&self, key: &InstanceKey) -> PartitionClient {
        PartitionClient::new(self.clone(), Scope::Range(key.hashed()))
    }

    /// Returns clients for all partitions, in the order of their ids. Together they reach all instances, also after further splits.
    #[must_use]
    pub fn all(&self) -> Vec<PartitionClient> {
        let map = self.0.partitions.map();
        let ranges = map.all().filter_map(|id| map.range(id));
        ranges
            .map(|range| PartitionClient::new(self.clone(), Scope::Range(range)))
            .collect()
    }

    pub(crate) fn partition(&self, id: PartitionId) -> PartitionClient {
        PartitionClient::new(self.clone(), Scope::Partition(id))
    }

    /// Returns a client for the partition of a completion token, and the token's lease. Returns `None` if the token was
    /// not made for this hub and this kind of work.
    #[must_use]
    pub fn by_token(
        &self,
        hub: HubId,
        kind: WorkKind,
        token: &str,
    ) -> Option<(PartitionClient, LeaseId)> {
        let (key, lease) = self.0.partitions.open_token_with_key(hub, kind, token)?;
        // Links the span of the current call, if there is one, to the work item.
        if let Some(traceparent) = Tokens::trace(token) {
            tracing::trace!(target: span_targets::CALLER, traceparent);
        }
        Some((self.client(&key), lease))
    }

    /// Returns the id of this node.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.0.node
    }

    /// Returns the replicas of this node.
    #[must_use]
    pub fn partitions(&self) -> &Partitions {
        &self.0.partitions
    }

    /// Returns the worker streams of this node.
    #[must_use]
    pub fn worker_streams(&self) -> &WorkerStreams {
        self.0.partitions.worker_streams()
    }

    /// Returns whether there is a link with another node.
    #[must_use]
    pub fn has_links(&self) -> bool {
        let cluster = self.0.cluster.as_ref();
        let contacts = cluster.map(|cluster| cluster.rpc.contacts());
        let mut contacts = contacts.into_iter().flat_map(BTreeMap::into_values);
        contacts.any(|contact| matches!(contact, Contact::Up(_)))
    }

    /// Returns a function that lists the nodes whose responses calls wait for. It does not keep the router alive.
    pub fn awaited_nodes(&self) -> impl Fn() -> BTreeSet<NodeId> + Send + Sync + use<> {
        let rpc = self
            .0
            .cluster
            .as_ref()
            .map(|cluster| cluster.rpc.downgrade());
        move || {
            let rpc = rpc.as_ref().and_then(WeakRpcEndpoint::upgrade);
            rpc.map(|rpc| rpc.awaited()).unwrap_or_default()
        }
    }

    /// Tells other nodes that this one stops, so that they keep the leases of its workers for a while.
    pub async fn announce_stop(&self) {
        if let Some(cluster) = &self.0.cluster {
            cluster.claims.announce_stop().await;
        }
    }

    /// Returns the key of [`longhaul_partition::paging`].
    #[must_use]
    pub fn token_key(&self) -> &[u8; 32] {
        self.0.partitions.token_key()
    }

    /// Returns the leader of each partition, as far as this node knows it.
    #[must_use]
    pub fn leaders(&self) -> BTreeMap<PartitionId, Option<NodeId>> {
        let Inner {
            partitions,
            cluster,
            ..
        } = &*self.0;
        let leader = |id| match cluster {
            Some(cluster) => cluster.leaders.leader(id),
            None => partitions
                .hosted(id)
                .and_then(|it| it.leadership().borrow().leader),
        };
        let all = partitions.map().all();
        all.map(|id| (id, leader(id))).collect()
    }

    /// Returns whether a call to a partition would probably succeed, without making one: its leader is known, and is
    /// this node or one with a link.
    #[must_use]
    pub fn reaches(&self, id: PartitionId) -> bool {
        let here = self.0.partitions.hosted(id);
        let led_here = here.filter(|it| it.leadership().borrow().is_leader);
        if let Some(partition) = led_here {
            return partition.serves();
        }
        let Some(cluster) = &self.0.cluster else {
            return false;
        };
        let Some(leader) = cluster.leaders.leader(id) else {
            return false;
        };
        let contacts = cluster.rpc.contacts();
        matches!(contacts.get(&leader), Some(Contact::Up(_)))
    }

    /// Returns how long calls wait for a leader of a partition. That is zero if waiting is in vain, because the cluster is sealed or
    /// this node reaches no majority of the replicas. The caller may then have more success at another node.
    pub(crate) fn election_wait(&self, id: PartitionId) -> Duration {
        let Some(cluster) = &self.0.cluster else {
            return Duration::ZERO;
        };
        let (contacts, partitions) = (cluster.rpc.contacts(), &self.0.partitions);
        let has_link = |node| matches!(contacts.get(&node), Some(Contact::Up(_)));
        // All partitions are sealed together.
        let replica = partitions
            .hosted(id)
            .or_else(|| partitions.all_hosted().pop());
        let is_open = replica.is_none_or(|it| it.seal() == Seal::Open);
        match is_open && cluster.leaders.reaches_majority(id, has_link) {
            true => cluster.election_wait,
            false => Duration::ZERO,
        }
    }

    /// Deletes all data of a task hub in all partitions, in batches. Must be called again later, because messages to
    /// the hub may still arrive.
    ///
    /// # Errors
    /// [`ProposeError`]: some of the data may be left.
    pub async fn remove_hub(&self, hub: HubId) -> Result<(), ProposeError> {
        for partition in self.all() {
            partition.remove_hub(hub).await?;
        }
        Ok(())
    }

    /// Returns the partitions for which no leader has confirmed within `timeout` that a majority of the replicas follows it.
    pub async fn without_quorum(&self, timeout: Duration) -> Vec<PartitionId> {
        let all = self.0.partitions.map().all().map(|id| async move {
            // This is the cheapest read that every release makes after a round trip to a majority. Its result does not matter.
            let client = self.partition(id);
            let read = tokio::time::timeout(timeout, client.count(HubId(1))).await;
            (!matches!(read, Ok(Ok(_)))).then_some(id)
        });
        join_all(all).await.into_iter().flatten().collect()
    }

    /// Sets the seal of all partitions that this node knows.
    ///
    /// # Errors
    /// [`ProposeError`]: some may have it.
    pub async fn set_seal(&self, seal: Seal) -> Result<(), ProposeError> {
        let all = self.0.partitions.map().all().map(|id| async move {
            self.partition(id)
                .propose(Command::Seal(seal))
                .await
                .map(drop)
        });
        join_all(all).await.into_iter().collect()
    }
}

impl Cluster {
    /// Returns whether the cluster has no other node.
    pub(crate) fn is_alone(&self) -> bool {
        self.alone.load(Ordering::Relaxed)
    }

    fn start(
        node: NodeId,
        partitions: &Partitions,
        completions: Arc<dyn CompletionHandler>,
        held_entities: Arc<HeldEntityReports>,
        setup: ClusterSetup,
    ) -> Self {
        let ClusterSetup {
            links,
            members,
            replicas,
            election_wait,
            encoder,
        } = setup;
        let leaders = Arc::new(LeaderCache::new(node, partitions.clone(), replicas));
        let claims = ClaimEndpoint::start(partitions, encoder);
        let handler = RequestHandler::new(
            partitions.clone(),
            leaders.clone(),
            completions,
            held_entities,
            claims.clone(),
        );
        let rpc = RpcEndpoint::start(RpcSetup {
            links,
            class: Class::Forward,
            handler: Arc::new(handler),
            events: claims.events(),
        });
        claims.serve(&rpc);
        let mut keeping = JoinSet::new();
        let others = other_members(node, &members.borrow());
        let alone = Arc::new(AtomicBool::new(others.is_empty()));
        rpc.keep(others);
        keeping.spawn(keep(node, rpc.clone(), members, alone.clone()));
        Self {
            leaders,
            rpc,
            claims,
            election_wait,
            alone,
            _keeping: keeping,
        }
    }
}

/// Keeps a link with every other node of the cluster. Never returns.
async fn keep(
    node: NodeId,
    rpc: RpcEndpoint,
    mut members: watch::Receiver<BTreeSet<NodeId>>,
    alone: Arc<AtomicBool>,
) {
    loop {
        let others = other_members(node, &members.borrow_and_update());
        alone.store(others.is_empty(), Ordering::Relaxed);
        rpc.keep(others);
        if members.changed().await.is_err() {
            // The list of members cannot change any more, so the links stay as they are.
            return std::future::pending().await;
        }
    }
}

fn other_members(node: NodeId, members: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let others = members.iter().filter(|it| **it != node);
    others.copied().collect()
}
