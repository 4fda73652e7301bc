//! Makes this node a member of its cluster, opens its links with the other nodes, and reads the catalog.

mod addresses;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Addresses, Catalog, ClusterSpec, Command, Join, Reply};
use longhaul_cluster::formation::{
    Begin, ClusterMembership, Formation, FormationSetup, FormationTransport, Peer,
};
use longhaul_cluster::meta::{FirstNodes, Me, Meta, MetaSetup, ReplicaOps};
use longhaul_config::Config;
use longhaul_config::ListenAddress;
use longhaul_partition::Randomness;
use longhaul_peer::{AddressBook, ClusterId, Identity, Links, RelayedLinks, Versions};
use longhaul_replication::{GroupLog, Network, NodeId};
use longhaul_types::{FeatureLevel, PartitionCount, PartitionId, Release};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::component_configs::Components;
use crate::data_dir::{DataDir, Membership};
use crate::hubs::Decisions;
use crate::machine::Machine;
use crate::peer_port::PeerPort;

/// Interval of the log lines that say what the start waits for.
pub(crate) const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The ports of this node.
pub struct Endpoints {
    /// The port for other nodes.
    pub peers: Box<dyn PeerPort>,
    /// The address for SDKs.
    pub clients: ListenAddress,
}

/// A node that belongs to a cluster and has its id.
pub(crate) struct Member {
    pub(crate) identity: Identity,
    /// Whether the cluster has other nodes, or can get some.
    pub(crate) among_others: bool,
    /// Calls nodes that need not be members.
    pub(crate) calls: Arc<dyn FormationTransport>,
    first: Option<FirstNodes>,
    described: Join,
    pub(crate) formation: Formation,
    addresses: AddressBook,
}

/// Reads this node's identity, or forms a cluster with `spec` or joins one to get it. Waits for as long as that takes.
///
/// # Errors
/// The directory belongs to another cluster, or the cluster rejects this node.
pub(crate) async fn become_member(
    config: &Config,
    data: &mut DataDir,
    endpoints: Endpoints,
    spec: ClusterSpec,
    machine: &Machine,
) -> anyhow::Result<(Member, Box<dyn PeerPort>)> {
    let described = describe(config, data, &endpoints);
    let mut port = endpoints.peers;
    let transport = port.calls();
    let membership = data.identity().membership;
    let (mut peers, mut begin) = (peers(config), Begin::WithPeers);
    if membership.is_none()
        && let Some(record) = data.damaged_data().record()?
    {
        peers.extend(record.members());
        begin = Begin::Rejoin(record.cluster_id);
    }
    let formation = Formation::new(FormationSetup {
        me: described.clone(),
        peers,
        known: membership
            .map(|Membership { cluster_id, node }| ClusterMembership { cluster_id, node }),
        begin,
        spec,
        record: data.formation_record(),
        transport: transport.clone(),
    })?;
    let logging = AbortOnDropHandle::new(tokio::spawn(log_status(formation.clone())));
    if begin != Begin::WithPeers {
        // It serves no calls meanwhile, so that empty nodes cannot found a cluster with it.
        formation.settle().await?;
    }
    let settled = port.settle(&formation).await?;
    drop(logging);
    data.become_member(Membership {
        cluster_id: settled.cluster_id,
        node: settled.node_id,
    })?;
    let mut process = [0; 8];
    machine.randomness.fill(&mut process);
    let identity = Identity {
        cluster: ClusterId(settled.cluster_id),
        node: settled.node_id,
        incarnation: data.identity().incarnation,
        process: u64::from_be_bytes(process),
        speaks: Versions::of(config.node.compatible_with),
    };
    let member = Member {
        identity,
        among_others: port.address().is_some(),
        calls: transport,
        first: settled.first,
        described,
        formation,
        addresses: AddressBook::default(),
    };
    Ok((member, port))
}

impl Member {
    /// Returns the number of partitions if this node has founded a cluster in which every node has all of them, or else 0.
    pub(crate) fn first_partitions(&self) -> u16 {
        let small = self
            .first
            .as_ref()
            .filter(|it| it.nodes.len() <= it.spec.replicas.into());
        small.map_or(0, |it| it.spec.partitions.get())
    }

    /// Returns the other nodes that are known before the meta group starts, and lets links reach them. `stored` is the catalog on
    /// the disk.
    pub(crate) fn locate_others(&self, stored: Option<&Catalog>) -> BTreeSet<NodeId> {
        let mut known = addresses::known(&self.formation, stored);
        known.remove(&self.identity.node);
        for (node, address) in &known {
            self.addresses.set(*node, Some(address.to_string()));
        }
        known.into_keys().collect()
    }

    /// Creates the links with other nodes, and the network of Raft groups over them.
    ///
    /// # Errors
    /// The port or the certificates cannot be used.
    pub(crate) fn connect(
        &self,
        port: Box<dyn PeerPort>,
        components: &Components,
    ) -> anyhow::Result<Connections> {
        let allows_relays = port.allows_relays();
        let direct = port.into_links(self.identity, self.addresses.clone(), &self.formation)?;
        let links: Arc<dyn Links> = if allows_relays {
            Arc::new(RelayedLinks::start(self.identity.node, direct))
        } else {
            direct
        };
        let network = Network::remote(self.identity.node, links.clone(), components.remote.clone());
        Ok(Connections { links, network })
    }

    /// Starts this node's replica of the meta group. Admits other nodes from then on.
    ///
    /// # Errors
    /// The replica cannot start.
    pub(crate) async fn join_meta(
        &self,
        components: &Components,
        data: &DataDir,
        parts: MetaParts,
        machine: &Machine,
    ) -> anyhow::Result<Meta> {
        let on_fault = machine.on_fault.clone();
        let meta = Meta::start(MetaSetup {
            me: Me {
                node: self.identity.node,
                described: self.described.clone(),
            },
            first: self.first.clone(),
            state_file: data.catalog_file(),
            log: parts.log,
            network: parts.connections.network,
            links: parts.connections.links,
            group_config: components.group.clone(),
            controller: components.controller.clone(),
            hosting: parts.hosting,
            seed: self.identity.process,
            on_fault: Arc::new(move |_, fault| on_fault.raise(&format_args!("catalog: {fault}"))),
        })
        .await
        .context("this node's copy of the catalog cannot be recovered")?;
        self.formation.admit_by(&meta);
        let (is_removed, removed) = (meta.removed(), machine.removed.clone());
        let mark = data.removal_mark();
        tokio::spawn(async move {
            if !is_removed.await {
                return;
            }
            tracing::warn!("this node was removed from its cluster; it stops");
            if let Err(error) = mark.create_empty() {
                tracing::warn!(%error, "cannot record the removal; the next start will notice it again");
            }
            removed.cancel();
        });
        tokio::spawn(addresses::follow(
            self.addresses.clone(),
            self.formation.clone(),
            meta.catalog(),
        ));
        Ok(meta)
    }
}

fn describe(config: &Config, data: &DataDir, endpoints: &Endpoints) -> Join {
    let listens = endpoints.peers.address();
    let listed = || config.listed().map(|peer| peer.address.clone());
    let advertised = config.cluster.advertise.0.clone();
    // Port 0 in the configuration means any free port. Other nodes need the one that was bound.
    let peers = advertised
        .or_else(listed)
        .filter(|it| it.port != 0)
        .or(listens);
    let clients = endpoints.clients.beside(peers.as_ref());
    Join {
        directory: data.identity().directory,
        name: config.node_name().into(),
        addresses: Addresses {
            peers: peers.map_or_else(String::new, |it| it.to_string()).into(),
            clients: clients.to_string().into(),
        },
        zone: config.cluster.zone.0.clone().map(Into::into),
    }
}

/// Returns the first nodes of the cluster, as configured.
pub(crate) fn peers(config: &Config) -> Vec<Peer> {
    let peers = config.cluster.peers.iter().map(|peer| Peer {
        name: peer.name.as_str().into(),
        address: peer.address.to_string().into(),
    });
    peers.collect()
}

/// Logs every few seconds what the node waits for.
async fn log_status(formation: Formation) {
    let status = formation.status();
    loop {
        tokio::time::sleep(LOG_INTERVAL).await;
        let status = status.borrow().to_string();
        tracing::info!(status, "not yet a member of a cluster");
    }
}

/// Returns the settings of the cluster that this node may found.
pub(crate) fn cluster_spec(
    config: &Config,
    randomness: &dyn Randomness,
) -> anyhow::Result<ClusterSpec> {
    let partitions = u16::try_from(config.cluster.partitions)
        .ok()
        .and_then(PartitionCount::new);
    let mut spec = ClusterSpec {
        cluster_id: [0; 16],
        partitions: partitions.context("cluster.partitions is not a power of two")?,
        replicas: u8::try_from(config.cluster.replicas).context("cluster.replicas")?,
        token_key: [0; 32],
    };
    randomness.fill(&mut spec.cluster_id);
    randomness.fill(&mut spec.token_key);
    Ok(spec)
}

/// The parts of a node that its replica of the meta group uses.
pub(crate) struct MetaParts {
    pub(crate) log: GroupLog,
    pub(crate) connections: Connections,
    pub(crate) hosting: Arc<dyn ReplicaOps>,
}

/// The links with other nodes, and the network of Raft groups over them.
#[derive(Clone)]
pub(crate) struct Connections {
    pub(crate) links: Arc<dyn Links>,
    pub(crate) network: Network,
}

/// Waits until the catalog assigns nodes to every partition, which is the last step of forming a cluster.
///
/// # Errors
/// The catalog's replica has stopped.
pub(crate) async fn placed(
    catalog: &mut watch::Receiver<Arc<Catalog>>,
) -> anyhow::Result<Arc<Catalog>> {
    let is_placed = |catalog: &Arc<Catalog>| catalog.plans.iter().all(|it| !it.voters.is_empty());
    loop {
        match tokio::time::timeout(LOG_INTERVAL, catalog.wait_for(is_placed)).await {
            Ok(placed) => return Ok(placed.context("the catalog's replica has stopped")?.clone()),
            Err(_) => tracing::warn!("waiting for the partitions to be placed on nodes"),
        }
    }
}

/// Waits until this node has a copy of the catalog at the baseline level or a later one. Returns the copy and all its changes.
pub(crate) async fn first_catalog(meta: &Meta) -> anyhow::Result<watch::Receiver<Arc<Catalog>>> {
    let mut copy = meta.catalog();
    let is_usable = |it: &Option<Arc<Catalog>>| {
        it.as_ref()
            .is_some_and(|it| it.level() >= FeatureLevel::BASELINE)
    };
    let first = loop {
        let arrival = async { copy.wait_for(is_usable).await.map(|it| it.clone()) };
        match tokio::time::timeout(LOG_INTERVAL, arrival).await {
            Ok(arrived) => break arrived.context("the catalog's replica has stopped")?,
            Err(_) if meta.status().leader.is_none() => {
                tracing::warn!("waiting for a majority of the cluster's first nodes");
            }
            // A leader of the previous release does not raise the level while a member is down. An older member that runs would
            // have called by now.
            Err(_) => {
                let raise = Command::RaiseProtocol(FeatureLevel::BASELINE.protocol());
                if let Err(error) = meta.propose(raise).await {
                    tracing::warn!(%error, "waiting for the cluster to finish its upgrade to {}", Release::V0_5);
                }
            }
        }
    };
    let (sender, catalog) = watch::channel(first.expect("just seen"));
    tokio::spawn(async move {
        while copy.changed().await.is_ok() {
            let newest = copy.borrow_and_update().clone();
            let Some(newest) = newest else { continue };
            if sender.send(newest).is_err() {
                return;
            }
        }
    });
    Ok(catalog)
}

/// Returns the nodes of the cluster, and every change of them.
pub(crate) fn members(
    catalog: &watch::Receiver<Arc<Catalog>>,
) -> watch::Receiver<BTreeSet<NodeId>> {
    let of = |catalog: &Catalog| catalog.members.present().map(|(node, _)| node).collect();
    let mut catalog = catalog.clone();
    let (sender, members) = watch::channel(of(&catalog.borrow_and_update()));
    tokio::spawn(async move {
        while catalog.changed().await.is_ok() {
            let newest: BTreeSet<NodeId> = of(&catalog.borrow_and_update());
            sender.send_if_modified(|known| {
                let changed = *known != newest;
                *known = newest;
                changed
            });
        }
    });
    members
}

/// Returns a function that looks up the nodes with replicas of a partition, beginning with the preferred leader.
pub(crate) fn replicas(catalog: &watch::Receiver<Arc<Catalog>>) -> longhaul_routing::Replicas {
    let catalog = catalog.clone();
    Arc::new(move |partition: PartitionId| {
        let catalog = catalog.borrow();
        let plan = catalog.plans.get(usize::from(partition.0));
        let Some(plan) = plan else {
            return longhaul_routing::Placement::default();
        };
        let mut nodes = plan.voters.clone();
        nodes.sort_by_key(|node| plan.leaders().position(|it| it == *node));
        let lost = catalog.is_lost(partition);
        longhaul_routing::Placement { nodes, lost }
    })
}

/// Proposes changes of task hubs to the meta group, and reads them from the catalog.
#[derive(Clone)]
pub(crate) struct CatalogDecisions {
    meta: Meta,
    catalog: watch::Receiver<Arc<Catalog>>,
}

impl CatalogDecisions {
    pub(crate) fn new(meta: Meta, catalog: watch::Receiver<Arc<Catalog>>) -> Self {
        Self { meta, catalog }
    }
}

impl Decisions for CatalogDecisions {
    fn decide(&self, command: Command) -> BoxFuture<'static, Result<Reply, String>> {
        let meta = self.meta.clone();
        async move {
            meta.propose(command)
                .await
                .map_err(|error| error.to_string())
        }
        .boxed()
    }

    fn catalog(&self) -> watch::Receiver<Arc<Catalog>> {
        self.catalog.clone()
    }

    fn newest(&self) -> BoxFuture<'static, Result<Arc<Catalog>, String>> {
        let meta = self.meta.clone();
        async move { meta.read().await.map_err(|error| error.to_string()) }.boxed()
    }
}
