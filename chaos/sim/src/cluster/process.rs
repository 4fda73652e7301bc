//! One process of a node of a cluster.

use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::Catalog;
use longhaul_cluster::meta::Meta;
use longhaul_config::{Config, Peer};
use longhaul_node::backup::ContinuousBackup;
use longhaul_partition::Partitions;
use longhaul_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::network::HostId;
use super::plan::ClusterPlan;
use crate::frontend::Frontend;
use crate::node::{self, Boot, Faults, Node};
use crate::sabotage::{Sabotage, controller};
use crate::world::{ProcessId, World};

/// How long nodes have to be up before the controller moves a leadership between them.
const STEADY_AFTER: Duration = Duration::from_secs(1);

/// A running process. Clones refer to the same one.
#[derive(Clone)]
pub(crate) struct Process {
    /// The id that the cluster has given its node.
    pub(crate) id: NodeId,
    pub(crate) frontend: Frontend,
    pub(crate) meta: Meta,
    pub(crate) backup: Option<ContinuousBackup>,
    catalog: watch::Receiver<Arc<Catalog>>,
    /// Taken when it stops.
    node: Arc<Mutex<Option<Node>>>,
}

/// Prepares a process on the machine with this index.
pub(super) fn boot(
    world: &World,
    plan: &ClusterPlan,
    (id, machine): (ProcessId, usize),
    faults: &Faults,
) -> Boot {
    let mut config = config(world, plan, HostId(id.node));
    let bucket = plan
        .backup
        .as_ref()
        .and_then(|it| it.configure(&mut config, world));
    let mut boot = Boot::new(world, (id, machine), config, faults);
    let components = &mut boot.components;
    components.bucket = bucket;
    components.group.keeps_log = plan.keeps_log;
    components.group.holds_log = plan.holds_log;
    components.group.snapshot_timeout = Duration::from_secs(10);
    if plan.long.is_some() {
        // Servers align their beats by the wall clock, which keeps their campaigns apart. Simulated beats begin at any time, so
        // they drift instead. Otherwise two voters could take each other's votes for as long as the fault lasts.
        components.remote.beat += Duration::from_millis(id.node);
    }
    components.controller.steady_after = STEADY_AFTER;
    components.controller = controller::with_bug(world.sabotage(), components.controller.clone());
    boot
}

fn config(world: &World, plan: &ClusterPlan, host: HostId) -> Config {
    let mut config = node::config(world.plan());
    let cluster = &mut config.cluster;
    cluster.name.0 = Some(host.name());
    cluster.zone.0 = plan.zone_of(host).map(|zone| format!("zone-{zone}"));
    cluster.replicas = u32::try_from(plan.replicas).expect("few");
    cluster.election_timeout = plan.election_timeout;
    cluster.replace_after = plan.replace_after;
    cluster.auto_split = plan.auto_split;
    if plan.nodes > 1 && world.sabotage() != Sabotage::ClustersOfOne {
        let first = (1..=plan.nodes).map(HostId).map(|host| Peer {
            name: host.name(),
            address: host.address(),
        });
        cluster.peers = first.collect();
    }
    config
}

impl Process {
    pub(super) fn new(node: Node) -> Self {
        Self {
            id: node.node.id(),
            frontend: node.frontend.clone(),
            backup: node.node.backup.clone(),
            meta: node.node.meta.clone(),
            catalog: node.node.catalog.clone(),
            node: Arc::new(Mutex::new(Some(node))),
        }
    }

    /// Returns the partitions with their replicas on this node.
    pub(crate) fn partitions(&self) -> &Partitions {
        self.frontend.router.partitions()
    }

    /// Returns its copy of the catalog.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.catalog.borrow().clone()
    }

    /// Stops the process gracefully.
    pub(crate) async fn stop(&self) {
        let node = self.node.lock().take();
        if let Some(node) = node {
            node.stop().await;
        }
    }
}
