//! The Admin service, with which operators inspect and change the cluster: `proto/longhaul/admin/v1/admin.proto`. It is
//! served on the gRPC port.
//!
//! ```text
//! service ─┬─ view, health           the state of the cluster, and problems with it
//!          ├─ cluster_work, work     connected workers, and waiting work items; also for autoscalers
//!          ├─ preconditions          whether a requested change is allowed
//!          ├─ backup                 backups of the whole cluster
//!          └─ nodes ═ local_node     requests to the nodes, and their handler
//! node_poller                        compares clocks and learns of backups, every 15 s
//! external_scaler                    the service that KEDA calls
//! recent_stats                       the stats of the last hours
//! schedule_monitor                   checks the schedules in the partitions that this node leads
//! cluster_source                     interface to the meta group
//! ```
//!
//! Allowed changes become commands of the meta group, and the controller carries them out.

mod backup;
mod cluster_source;
mod cluster_work;
mod external_scaler;
mod health;
mod local_node;
mod lost_majority;
mod missing_nodes;
mod node_poller;
mod nodes;
mod preconditions;
mod recent_stats;
mod schedule_monitor;
mod service;
mod task_queues;
#[cfg(test)]
mod tests;
mod view;
mod work;
mod work_findings;

use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use longhaul_config::Config;
use longhaul_gateway::sdk_service::{ShutdownSignals, hubs_over_rpc};
use longhaul_node::Node;
use longhaul_node::backup::ContinuousBackup;
use longhaul_node::data_dir::DataDir;
use longhaul_node::seal::KnownSeal;
use longhaul_node::strangers::Strangers;
use longhaul_partition::{Clock, Partitions, Randomness};
use longhaul_proto::admin::v1::admin_server::{self, AdminServer};
use longhaul_replication::NodeId;
use tokio_util::task::AbortOnDropHandle;
use tonic::server::NamedService;

use self::backup::{Coordinator, LastBackup};
use self::local_node::LocalNode;
use self::nodes::Nodes;
use self::schedule_monitor::{Monitor, ScheduleFindings};
use self::service::Service;
use crate::external_scaler::ScalerSetup;
use crate::recent_stats::RecentStats;

pub(crate) use cluster_source::{Cluster, Leaders};
pub(crate) use cluster_work::ClusterWork;
pub(crate) use nodes::OthersSetup;

/// Returns the problems that only this node sees.
pub(crate) type LocalFindings =
    Arc<dyn Fn() -> Vec<longhaul_proto::admin::v1::Finding> + Send + Sync>;

/// The parts of a node for backups and for the loss of data.
#[derive(Clone, Default)]
pub(crate) struct Safeguards {
    /// Reaches the partitions, to seal them and to ask which instances need attention.
    pub(crate) router: Option<longhaul_routing::Router>,
    pub(crate) seal: Option<KnownSeal>,
    pub(crate) continuous: Option<ContinuousBackup>,
    pub(crate) strangers: Option<Strangers>,
    /// Whether health notes that there is no backup.
    pub(crate) expects_backup: bool,
    /// The size above which partitions are split; `None` if the cluster splits none by itself.
    pub(crate) split_bytes: Option<u64>,
    /// The finding about this node's `node.compatible_with`, if that is set.
    pub(crate) unfinished_upgrade: Option<longhaul_proto::admin::v1::Finding>,
    /// The problems of the schedules that this node has checked.
    pub(crate) schedules: ScheduleFindings,
    /// When this node has last verified its files.
    pub(crate) scrubs: longhaul_node::scrub::Scrubs,
}

/// The dependencies of the Admin service.
pub(crate) struct AdminSetup {
    /// This node.
    pub(crate) node: NodeId,
    /// The meta group.
    pub(crate) cluster: Arc<dyn Cluster>,
    /// Returns the leader of each partition.
    pub(crate) leaders: Leaders,
    /// The replicas on this node.
    pub(crate) partitions: Partitions,
    /// Connections to other nodes, of class `Admin`; `None` on a node that runs alone.
    pub(crate) others: Option<OthersSetup>,
    /// The names in `cluster.peers`.
    pub(crate) first_nodes: Arc<[String]>,
    /// The data directory of this node.
    pub(crate) data: PathBuf,
    /// The statistics of the last hours on this node.
    pub(crate) series: RecentStats,
    pub(crate) findings: LocalFindings,
    pub(crate) safeguards: Safeguards,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) randomness: Arc<dyn Randomness>,
}

/// The running services for operators and autoscalers.
pub struct Admin {
    service: Arc<Service>,
    /// Records the recent statistics, and checks schedules.
    recording: AbortOnDropHandle<()>,
}

impl Admin {
    /// Begins to handle requests of other nodes, and to record statistics. Must be called within a tokio runtime.
    pub fn start(
        config: &Config,
        node: &Node,
        data: &DataDir,
        findings: LocalFindings,
        expects_backup: bool,
    ) -> Self {
        let (stats, router) = (RecentStats::new(), node.router.clone());
        let monitor = Monitor {
            router: node.router.clone(),
            cluster: Arc::new(node.meta.clone()),
            clock: node.machine.clock.clone(),
            labels: node.labels.clone(),
            overdue_after: config.attention.waiting_after,
            findings: ScheduleFindings::default(),
        };
        let service = service(AdminSetup {
            node: node.id(),
            cluster: Arc::new(node.meta.clone()),
            leaders: Arc::new(move || router.leaders()),
            partitions: node.partitions.clone(),
            others: Some(OthersSetup {
                links: node.links.clone(),
                members: node.members(),
            }),
            first_nodes: config
                .cluster
                .peers
                .iter()
                .map(|peer| peer.name.clone())
                .collect(),
            data: data.path().to_owned(),
            series: stats.clone(),
            findings,
            safeguards: Safeguards {
                router: Some(node.router.clone()),
                seal: Some(node.seal.clone()),
                continuous: node.backup.clone(),
                strangers: Some(node.strangers.clone()),
                expects_backup,
                schedules: monitor.findings.clone(),
                scrubs: node.scrubs.clone(),
                unfinished_upgrade: health::unfinished_upgrade(config.node.compatible_with),
                split_bytes: config
                    .cluster
                    .auto_split
                    .then_some(config.cluster.split_size.0),
            },
            clock: node.machine.clock.clone(),
            randomness: node.machine.randomness.clone(),
        });
        let recording = recent_stats::run(
            stats,
            node.partitions.clone(),
            node.machine.clock.clone(),
            node.labels.clone(),
        );
        let recording = async move {
            tokio::join!(recording, monitor.run());
        };
        Self {
            service: Arc::new(service),
            recording: AbortOnDropHandle::new(tokio::spawn(recording)),
        }
    }

    /// Returns the routes of the Admin service.
    pub fn routes(&self) -> Router {
        let path = format!(
            "/{}/{{*method}}",
            <AdminServer<Service> as NamedService>::NAME
        );
        Router::new().route_service(&path, AdminServer::from_arc(self.service.clone()))
    }

    /// Returns the Admin service, for callers in this process.
    pub fn service(&self) -> Arc<impl admin_server::Admin + use<>> {
        self.service.clone()
    }

    /// Returns the routes of the service for KEDA.
    pub fn scaler_routes(&self, config: &Config, node: &Node, stopping: ShutdownSignals) -> Router {
        external_scaler::routes(ScalerSetup {
            work: self.service.work.clone(),
            partitions: node.spec().partitions.get(),
            clock: node.machine.clock.clone(),
            hubs: Arc::new(hubs_over_rpc(config, node.hubs.clone())),
            registry: node.hubs.clone(),
            stopping,
        })
    }

    /// Stops, and returns when the statistics no longer use the partitions.
    pub async fn stop(self) {
        self.recording.abort();
        let _ = self.recording.await;
    }
}

fn service(setup: AdminSetup) -> Service {
    let AdminSetup {
        node,
        cluster,
        leaders,
        partitions,
        others,
        first_nodes,
        data,
        series,
        findings,
        safeguards,
        clock,
        randomness,
    } = setup;
    let last_backup = Arc::new(LastBackup::read(&data));
    let here = LocalNode::new(
        node,
        partitions,
        clock,
        data,
        series,
        findings,
        (last_backup.clone(), safeguards.clone()),
    );
    let here = Arc::new(here.with_links(others.as_ref().map(|others| others.links.clone())));
    let changes = others.as_ref().map(|others| others.members.clone());
    let nodes = Nodes::start(here.clone(), others);
    let work = ClusterWork {
        node,
        cluster: cluster.clone(),
        nodes: nodes.clone(),
        changes,
    };
    let poller = node_poller::run(
        nodes.clone(),
        cluster.clone(),
        first_nodes.clone(),
        last_backup.clone(),
    );
    let backups = Coordinator {
        cluster: cluster.clone(),
        leaders: leaders.clone(),
        nodes: nodes.clone(),
        randomness,
        clock_ms: Arc::new(move || here.clock_ms()),
        last_backup,
    };
    Service {
        node,
        cluster,
        leaders,
        nodes,
        first_nodes,
        work,
        backups,
        safeguards,
        _poller: AbortOnDropHandle::new(tokio::spawn(poller)),
    }
}
