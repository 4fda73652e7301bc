//! A member of a cluster: its catalog, its replicas of partitions, and its links with the other nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use futures::future::join_all;
use longhaul_cluster::catalog::{Catalog, ClusterSpec};
use longhaul_cluster::meta::Meta;
use longhaul_config::Config;
use longhaul_frontend::{CompletionContext, MessageMemory, PayloadLimits, RemoteEncoder};
use longhaul_partition::{Partition, Partitions};
use longhaul_peer::Links;
use longhaul_replication::{Group, Network, NodeId, RolledBack, is_rolled_back};
use longhaul_routing::{ClusterSetup, Router, RouterSetup};
use longhaul_storage::{RocksStore, Store};
use longhaul_wal::Wal;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use crate::background::Background;
use crate::component_configs::{
    bytes, content_limits, group_config, partition_config, remote_config,
};
use crate::data_dir::DataDir;
use crate::files::{self, lacks_room};
use crate::gauges::{HubNames, MemoryGauges, NodeGauges, WorkGauges};
use crate::hubs::{Creation, HubRegistry, payload_limits};
use crate::machine::Machine;
use crate::membership::{self, CatalogDecisions, Member, MetaParts, Place};
use crate::readiness::Readiness;
use crate::replicas::{LeaderOps, Replicas};
use crate::restore::first_start;
use crate::second_cluster::SecondCluster;
use crate::upgrade;

/// A running node. It serves other nodes, but no clients.
pub struct Node {
    id: NodeId,
    /// Its replicas.
    pub partitions: Partitions,
    /// Reaches the leader of each partition.
    pub router: Router,
    /// Its replica of the meta group.
    pub meta: Meta,
    /// Its copy of the catalog.
    pub catalog: watch::Receiver<Arc<Catalog>>,
    /// The task hubs.
    pub hubs: Arc<HubRegistry>,
    /// The task hubs with a limit for payloads of their own.
    pub payload_limits: PayloadLimits,
    /// Memory for the messages of all calls.
    pub messages: Arc<MessageMemory>,
    /// The machine that it runs on.
    pub machine: Machine,
    /// The listed nodes that serve another cluster.
    pub second_cluster: SecondCluster,
    pub(crate) wal: Arc<Wal>,
    pub(crate) store: Arc<RocksStore>,
    background: Background,
    /// Allows the features of this release when all nodes run it.
    _upgrading: AbortOnDropHandle<()>,
    /// Starts and removes replicas when the catalog changes.
    following: AbortOnDropHandle<()>,
    /// Its links with the other nodes. Dropped last, because their requests are handled until then.
    pub links: Arc<dyn Links>,
}

impl Node {
    /// Makes this node a member of its cluster, opens or creates the log and the state in `data`, and starts the
    /// replicas.
    pub async fn start(
        config: &Config,
        data: &mut DataDir,
        place: Place,
        machine: &Machine,
        readiness: &Readiness,
    ) -> anyhow::Result<Self> {
        first_start::settle(config, data, machine).await?;
        let spec = membership::cluster_spec(config, &*machine.randomness)?;
        let member = membership::become_member(config, data, place, spec, machine).await?;
        let identity = member.identity;
        let (wal, store) = files::open(config, data, identity, machine, readiness).await?;
        // The next step may wait for the cluster, and for free disk space. Probes see which of the two it is.
        let lacks_room = lacks_room(&wal, &store);
        tokio::select! {
            runtime = Self::begin(config, data, member, (wal, store), machine) => runtime,
            never = readiness.report_while_starting(lacks_room) => match never {},
        }
    }

    /// Starts the meta group's replica and those of the partitions.
    async fn begin(
        config: &Config,
        data: &mut DataDir,
        mut member: Member,
        (wal, store): (Arc<Wal>, Arc<RocksStore>),
        machine: &Machine,
    ) -> anyhow::Result<Self> {
        let identity = member.identity;
        let recovery = wal.recovery();
        tracing::debug!(?recovery, "write-ahead log opened");
        // The disk was rolled back for all groups, even if only one of them has detected it: none of them may vote.
        for group in wal.groups() {
            ensure!(!is_rolled_back(&wal.group(group))?, RolledBack);
        }
        data.note_log()?;

        let links = member.links(config)?;
        let network = Network::remote(identity.node, links.clone(), remote_config(config));
        let led = LeaderOps::default();
        let meta = member
            .join_meta(
                config,
                data,
                MetaParts {
                    log: wal.group(longhaul_cluster::meta::GROUP),
                    network: network.clone(),
                    links: links.clone(),
                    hosting: Arc::new(led.clone()),
                },
                machine,
            )
            .await?;
        let mut catalog = membership::first_catalog(&meta).await?;
        let spec = catalog.borrow().founding.clone();

        let memory = &machine.memory;
        tracing::debug!(?memory, "divided the memory among caches and buffers");
        if member.among_others {
            machine.clock.wait_for_others();
        }
        let on_fault = machine.on_fault.clone();
        let partitions = Partitions::new(longhaul_partition::Setup {
            count: spec.partitions,
            node: identity.node,
            config: partition_config(config, memory),
            group_config: group_config(config),
            network,
            clock: machine.clock.clone(),
            randomness: machine.randomness.clone(),
            token_key: spec.token_key,
            on_fault: Arc::new({
                let store = store.clone();
                move |partition, cause| {
                    let cause = format_args!("partition {partition}: {cause}");
                    match store.must_reopen() {
                        true => on_fault.restart(&cause),
                        false => on_fault.raise(&cause),
                    }
                }
            }),
        });
        let payload_limits = payload_limits::follow(&catalog);
        let router = Router::new(RouterSetup {
            node: identity.node,
            partitions: partitions.clone(),
            cluster: member.among_others.then(|| ClusterSetup {
                links: links.clone(),
                members: membership::members(&catalog),
                replicas: membership::replicas(&catalog),
                encoder: Arc::new(RemoteEncoder),
            }),
            completions: Arc::new(CompletionContext {
                partitions: partitions.clone(),
                clock: machine.clock.clone(),
                limits: content_limits(config),
                payload_limits: payload_limits.clone(),
            }),
            retry_timeout: RETRY_TIMEOUT,
            randomness: machine.randomness.clone(),
        });
        let instance_memory = bytes(memory.instances);
        let replicas = Replicas {
            node: identity.node,
            partitions: partitions.clone(),
            store: store.clone(),
            wal: wal.clone(),
            outbox_transport: router.outbox_transport(),
            resident_bytes_max: instance_memory / usize::from(spec.partitions.get()),
            absent: Mutex::default(),
            diverged: Mutex::default(),
        };
        led.serve(partitions.clone());
        let upgrading = upgrade::finish_when_possible(
            catalog.clone(),
            data.format_raiser(),
            partitions.downgrade(),
        );
        let newest = membership::placed(&mut catalog).await?;
        replicas.reconcile(&newest).await?;
        let following = tokio::spawn({
            let catalog = catalog.clone();
            async move { replicas.follow(catalog).await }
        });
        let following = AbortOnDropHandle::new(following);
        let mut node = Self {
            id: identity.node,
            hubs: Arc::new(
                hubs(config, CatalogDecisions::new(meta.clone(), catalog.clone())).await?,
            ),
            partitions,
            router,
            meta,
            catalog,
            payload_limits,
            messages: MessageMemory::new(memory.messages),
            machine: machine.clone(),
            wal,
            store,
            second_cluster: SecondCluster::default(),
            background: Background::default(),
            _upgrading: upgrading,
            following,
            links,
        };
        node.background = Background::start(config, &node, data, member.calls.clone());
        Ok(node)
    }

    /// Registers the gauges of this node, whose data is in `data`.
    #[must_use]
    pub fn gauges(&self, data: &DataDir) -> NodeGauges {
        let memory = MemoryGauges::register(self.machine.memory.limit, self.messages.clone());
        let work = WorkGauges::register(
            self.partitions.clone(),
            self.machine.clock.clone(),
            self.hub_names(),
        );
        NodeGauges::register(&self.partitions, &self.wal, data.path(), memory, work)
    }

    /// Returns a function that lists the task hubs.
    #[must_use]
    pub fn hub_names(&self) -> HubNames {
        let hubs = self.hubs.clone();
        Arc::new(move || hubs.list())
    }

    /// Returns the nodes of the cluster, and every change of them.
    #[must_use]
    pub fn members(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        membership::members(&self.catalog)
    }

    /// Returns the settings that were fixed when the cluster was formed.
    pub fn spec(&self) -> ClusterSpec {
        self.catalog.borrow().founding.clone()
    }

    /// Returns a function that tells whether writes wait for free disk space.
    pub fn lacks_room(&self) -> impl Fn() -> bool + Send + use<> {
        lacks_room(&self.wal, &self.store)
    }

    /// Returns the id of this node.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Waits until every partition with a replica on this node has a leader. Earlier calls would have to wait for one.
    pub async fn wait_for_leaders(&self) {
        for partition in self.partitions.all_hosted() {
            let mut leadership = partition.leadership();
            // If this node is the leader, it accepts calls only after it has applied the entries of earlier terms.
            let elsewhere = |leader: Option<NodeId>| leader.is_some_and(|it| it != self.id);
            let led = leadership.wait_for(|it| it.is_leader || elsewhere(it.leader));
            // An error means that the replica stops. The other partitions may still get a leader.
            let _ = led.await;
        }
    }

    /// Transfers the leadership of partitions to other nodes, as far as their replicas accept it.
    pub async fn hand_over(&self) {
        let partitions = self.partitions.all_hosted();
        let groups = partitions.iter().map(Partition::group);
        // The meta group transfers its leadership when it stops.
        join_all(groups.map(hand_over)).await;
    }

    /// Finishes the commands in progress, writes a last checkpoint and closes the log.
    pub async fn stop(self) {
        self.background.stop().await;
        self.following.abort();
        // Wait, so that the job cannot start a replica after the others have stopped.
        let _ = self.following.await;
        drop(self.router);
        self.partitions.stop().await;
        self.meta.stop().await;
        drop((self.meta, self.hubs));
        drop(self.partitions);
        self.store.end_compactions();
        drop(self.store);
        let Some(wal) = Arc::into_inner(self.wal) else {
            return;
        };
        if let Ok(Err(fault)) = spawn_blocking(move || wal.close()).await {
            // The fault was reported when it happened.
            tracing::debug!(%fault, "the log had failed before it was closed");
        }
    }
}

/// Transfers the leadership of a group to the first other voter that accepts it. Does nothing if this node is not the
/// leader.
async fn hand_over(group: &Group) {
    let this_node = group.node();
    if group.leadership().borrow().leader != Some(this_node) {
        return;
    }
    for voter in group.membership().voters {
        if voter != this_node && group.transfer_leader(voter).await.is_ok() {
            return;
        }
    }
}

/// How long a call is retried while its partition has no leader.
pub const RETRY_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the registry of task hubs, and the hubs that are configured in `hubs.create`.
async fn hubs(config: &Config, decisions: CatalogDecisions) -> anyhow::Result<HubRegistry> {
    let creation = match config.hubs.dynamic {
        true => Creation::OnFirstUse,
        false => Creation::Explicit,
    };
    let hubs = HubRegistry::follow(Arc::new(decisions), creation, config.retention.clone());
    for name in &config.hubs.create {
        hubs.create(name).await?;
    }
    Ok(hubs)
}
