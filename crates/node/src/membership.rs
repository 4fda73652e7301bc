//! Makes this node a member of its cluster, opens its links with the other nodes, and reads the catalog.

mod addresses;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Addresses, Catalog, ClusterSpec, Command, Join, Reply};
use longhaul_cluster::controller;
use longhaul_cluster::formation::{
    Admitted, Begin, CallFailure, ClusterMembership, Description, Formation, FormationSetup,
    FormationTransport, GrpcFormationTransport, Invitation, Peer,
};
use longhaul_cluster::meta::{FirstNodes, Me, Meta, MetaSetup, ReplicaOps};
use longhaul_config::Config;
use longhaul_config::ListenAddress;
use longhaul_partition::Randomness;
use longhaul_peer::{
    AddressBook, ClusterId, GrpcConfig, GrpcLinks, GrpcSetup, Identity, Links, MemoryLinks, Port,
    PortSetup, Security, Tcp, TlsFiles,
};
use longhaul_replication::{GroupLog, Network, NodeId};
use longhaul_types::{PartitionCount, PartitionId};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::component_configs::group_config;
use crate::data_dir::{DataDir, Membership, Sync};
use crate::hubs::Decisions;
use crate::machine::Machine;

/// How often the certificate files are checked for changes.
const CERTIFICATES_CHECK: Duration = Duration::from_secs(60);

/// Interval of the log lines that say what the start waits for.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses of this node for other nodes and for clients.
pub struct Place {
    /// The socket for other nodes, and its address; `None` for a single node.
    pub peers: Option<(TcpListener, ListenAddress)>,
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
    formation: Formation,
    port: Option<Port>,
    addresses: AddressBook,
}

/// Reads this node's identity, or forms a cluster with `spec` or joins one to get it. Waits for as long as that takes.
///
/// # Errors
/// The directory belongs to another cluster, or the cluster refuses this node.
pub(crate) async fn become_member(
    config: &Config,
    data: &mut DataDir,
    place: Place,
    spec: ClusterSpec,
    machine: &Machine,
) -> anyhow::Result<Member> {
    let described = describe(config, data, &place);
    let port = match place.peers {
        Some((socket, _)) => Some(Port::open(PortSetup {
            config: GrpcConfig::default(),
            security: security(config),
            dial: Arc::new(Tcp),
            listen: Box::new(socket),
        })?),
        None => None,
    };
    let transport: Arc<dyn FormationTransport> = match &port {
        Some(port) => Arc::new(GrpcFormationTransport(port.calls())),
        None => Arc::new(NoTransport),
    };
    let membership = data.identity().membership;
    let formation = Formation::new(FormationSetup {
        me: described.clone(),
        peers: peers(config),
        known: membership
            .map(|Membership { cluster_id, node }| ClusterMembership { cluster_id, node }),
        begin: Begin::WithPeers,
        founding: spec,
        record: data.formation_record(),
        sync: data.sync() == Sync::Always,
        way: transport.clone(),
    })?;
    let logging = AbortOnDropHandle::new(tokio::spawn(log_status(formation.clone())));
    let (settled, port) = match port {
        Some(mut port) => {
            let settled = port.serve(formation.routes(), formation.settle()).await?;
            (settled, Some(port))
        }
        None => (formation.settle().await?, None),
    };
    drop(logging);
    let speaks = config.node.compatible_with.versions();
    if data.has_used_newer(speaks.newest)? {
        tracing::warn!(
            compatible_with = ?config.node.compatible_with,
            "this node has already run without node.compatible_with, so the earlier release may be unable to read its data"
        );
    }
    data.become_member(Membership {
        cluster_id: settled.cluster_id,
        node: settled.node_id,
    })?;
    let mut process = [0; 8];
    machine.randomness.fill(&mut process);
    Ok(Member {
        identity: Identity {
            cluster: ClusterId(settled.cluster_id),
            node: settled.node_id,
            incarnation: data.identity().incarnation,
            process: u64::from_be_bytes(process),
            speaks,
        },
        among_others: port.is_some(),
        calls: transport,
        first: settled.first,
        described,
        formation,
        port,
        addresses: AddressBook::default(),
    })
}

impl Member {
    /// Creates the links with other nodes.
    ///
    /// # Errors
    /// The port or the certificates cannot be used.
    pub(crate) fn links(&mut self, config: &Config) -> anyhow::Result<Arc<dyn Links>> {
        let Some(port) = self.port.take() else {
            let links = MemoryLinks::new();
            links.let_speak(self.identity.node, self.identity.speaks);
            return Ok(links.of(self.identity.node));
        };
        let setup = GrpcSetup {
            identity: self.identity,
            config: GrpcConfig {
                seed: self.identity.process,
                ..GrpcConfig::default()
            },
            security: security(config),
            addresses: Arc::new(self.addresses.clone()),
            dial: Arc::new(Tcp),
            listen: port.into_listen(),
        };
        Ok(Arc::new(GrpcLinks::start_beside(
            setup,
            self.formation.routes(),
        )?))
    }

    /// Starts this node's replica of the meta group. Admits other nodes from then on.
    ///
    /// # Errors
    /// The replica cannot start.
    pub(crate) async fn join_meta(
        &self,
        config: &Config,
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
            sync: data.sync() == Sync::Always,
            log: parts.log,
            network: parts.network,
            links: parts.links,
            group_config: group_config(config),
            controller: controller::Config {
                replace_after: config.cluster.replace_after,
                ..controller::Config::default()
            },
            hosting: parts.hosting,
            seed: self.identity.process,
            on_fault: Arc::new(move |_, fault| on_fault.raise(&format_args!("catalog: {fault}"))),
        })
        .await
        .context(
            "this node's copy of the catalog cannot be recovered; restore a backup, or empty the data directory and let \
             the node join as a new one",
        )?;
        self.formation.admit_by(meta.clone());
        let (is_removed, removed) = (meta.removed(), machine.removed.clone());
        let record = data.on_removal();
        tokio::spawn(async move {
            if !is_removed.await {
                return;
            }
            tracing::warn!("this node was removed from its cluster; it stops");
            if let Err(error) = record() {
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

fn describe(config: &Config, data: &DataDir, place: &Place) -> Join {
    let listens = place.peers.as_ref().map(|(_, address)| address.clone());
    let listed = || config.listed().map(|peer| peer.address.clone());
    let advertised = config.cluster.advertise.0.clone();
    // Port 0 in the configuration means any free port. Other nodes need the one that was bound.
    let peers = advertised
        .or_else(listed)
        .filter(|it| it.port != 0)
        .or(listens);
    let clients = place.clients.beside(peers.as_ref());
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
        tokio::time::sleep(TIMEOUT).await;
        let status = status.borrow().to_string();
        tracing::info!(status, "not yet a member of a cluster");
    }
}

/// The transport of a single node, which has no nodes to call.
struct NoTransport;

fn no_peers<T>() -> BoxFuture<'static, Result<T, CallFailure>>
where
    T: Send + 'static,
{
    let failure = CallFailure::Unreachable("this node has no port for other nodes".to_owned());
    std::future::ready(Err(failure)).boxed()
}

impl FormationTransport for NoTransport {
    fn describe(&self, _: &str) -> BoxFuture<'static, Result<Description, CallFailure>> {
        no_peers()
    }

    fn invite(&self, _: &str, _: Invitation) -> BoxFuture<'static, Result<(), CallFailure>> {
        no_peers()
    }

    fn join(&self, _: &str, _: Join) -> BoxFuture<'static, Result<Admitted, CallFailure>> {
        no_peers()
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

/// Returns the certificate files for TLS between nodes, if it is configured.
pub fn tls_files(config: &Config) -> Option<TlsFiles> {
    let tls = config.cluster.tls.0.as_ref()?;
    Some(TlsFiles {
        certificate: tls.certificate.clone(),
        key: tls.key.clone(),
        authorities: tls.authorities.clone(),
        name: tls.name.clone(),
        check_interval: CERTIFICATES_CHECK,
    })
}

/// How the configuration protects connections between nodes.
pub fn security(config: &Config) -> Security {
    match tls_files(config) {
        Some(files) => Security::Tls(files),
        None if config.cluster.plaintext => Security::PlainText,
        None => Security::PlainTextOnLoopback,
    }
}

/// The parts of a node that its replica of the meta group uses.
pub(crate) struct MetaParts {
    pub(crate) log: GroupLog,
    pub(crate) network: Network,
    pub(crate) links: Arc<dyn Links>,
    pub(crate) hosting: Arc<dyn ReplicaOps>,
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
        match tokio::time::timeout(TIMEOUT, catalog.wait_for(is_placed)).await {
            Ok(placed) => return Ok(placed.context("the catalog's replica has stopped")?.clone()),
            Err(_) => tracing::warn!("waiting for the partitions to be placed on nodes"),
        }
    }
}

/// Waits until this node has a copy of the catalog. Returns the copy and all its changes.
pub(crate) async fn first_catalog(meta: &Meta) -> anyhow::Result<watch::Receiver<Arc<Catalog>>> {
    let mut copy = meta.catalog();
    let first = loop {
        let come = tokio::time::timeout(TIMEOUT, copy.wait_for(Option::is_some)).await;
        match come {
            Ok(come) => break come.context("the catalog's replica has stopped")?.clone(),
            Err(_) => tracing::warn!("waiting for a majority of the cluster's first nodes"),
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
        nodes.sort_by_key(|node| plan.wanted.iter().position(|it| it == node));
        let lost = catalog.is_lost(partition);
        longhaul_routing::Placement { nodes, lost }
    })
}

/// Proposes changes of task hubs to the meta group, and reads them from the catalog.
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
