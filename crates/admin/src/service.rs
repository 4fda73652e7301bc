//! The handlers of the Admin service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Command, MemberState, Reply};
use longhaul_cluster::meta::{MetaStatus, TransferError};
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::{PartitionId, excerpt};
use longhaul_work_reports::attention;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status};
use wire::admin_server::Admin;
use wire::node_answer::Kind as NodeResponse;
use wire::node_request::Kind as Question;
use wire::{set_node_state_request as state_request, transfer_leader_request as transfer_request};

use super::backup::{Coordinator, PartStream, Sealing, status};
use super::cluster_source::{Cluster, Leaders};
use super::cluster_work::ClusterWork;
use super::nodes::Nodes;
use super::preconditions::{self, NodeRef, Rejected};
use super::view::ClusterView;
use super::work_findings::{self, FAILING_WINDOW};
use super::{Safeguards, health, lost_majority, missing_nodes, schedule_monitor, task_queues};
use crate::recent_stats;

/// How long read-only requests wait for a majority before they use this node's copy of the catalog.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Length of the steps in which recent failures are read, in seconds.
const STEP_SECONDS: u32 = 5;

/// How long a transfer of leadership waits until requests for the state of the cluster show the new leader, and how
/// often it looks. The node that they ask looks at the partitions every half second.
const SHOWN_TIMEOUT: Duration = Duration::from_secs(3);
const SHOWN_INTERVAL: Duration = Duration::from_millis(25);

/// Stands for the node in the audit log, if a request names none.
const UNNAMED: &str = "(none)";

/// The Admin service.
pub(super) struct Service {
    pub(super) node: NodeId,
    pub(super) cluster: Arc<dyn Cluster>,
    pub(super) leaders: Leaders,
    pub(super) nodes: Nodes,
    pub(super) first_nodes: Arc<[String]>,
    pub(super) work: ClusterWork,
    pub(super) backups: Coordinator,
    pub(super) safeguards: Safeguards,
    pub(super) _poller: AbortOnDropHandle<()>,
}

impl Service {
    /// Returns the state of the cluster; without a majority, as far as this node knows it.
    async fn cluster_state(&self) -> Result<wire::Cluster, Status> {
        let read = tokio::time::timeout(READ_TIMEOUT, self.cluster.read());
        let status = tokio::time::timeout(READ_TIMEOUT, self.cluster.leader_status());
        let (read, status) = tokio::join!(read, status);
        let (read, status) = (
            read.ok().and_then(Result::ok),
            status.ok().and_then(Result::ok),
        );
        let confirmed = read.is_some() && status.is_some();
        let catalog = read.or_else(|| self.cluster.copy());
        let catalog = catalog.ok_or_else(|| {
            Status::unavailable(
                "this node has no copy of the cluster's catalog yet; ask another node",
            )
        })?;
        Ok(ClusterView {
            catalog: &catalog,
            status: &status.unwrap_or_else(|| self.cluster.status()),
            leaders: &(self.leaders)(),
            answered_by: self.node,
            confirmed,
        }
        .cluster())
    }

    /// Returns the findings about the work of applications, as far as these nodes know it.
    async fn work_findings(&self, nodes: &[NodeId]) -> Vec<wire::Finding> {
        let Some(catalog) = self.cluster.copy() else {
            return Vec::new();
        };
        let hubs = catalog.hubs.list();
        let names: BTreeMap<u32, String> =
            hubs.map(|hub| (hub.id.0, hub.name.to_string())).collect();
        let request = wire::GetCourseRequest {
            queues: false,
            names: false,
            hub_id: 0,
            step_seconds: STEP_SECONDS,
            steps: u32::try_from(FAILING_WINDOW.as_secs()).unwrap_or(u32::MAX) / STEP_SECONDS,
        };
        let flagged = async {
            match &self.safeguards.router {
                Some(router) => router.attention(None).await,
                None => Default::default(),
            }
        };
        let (work, series, flagged) = tokio::join!(
            self.work.of_nodes(nodes, 0),
            self.series(nodes, request),
            flagged
        );
        let mut findings = work_findings::findings(&work, &names, self.nodes.clock_ms());
        findings.extend(work_findings::failing(&series.failing, &names));
        let groups = attention::groups(&flagged, &work, |hub| names.get(&hub.0).cloned());
        findings.extend(work_findings::attention(&groups));
        findings.extend(task_queues::findings(
            &catalog,
            &work,
            self.nodes.clock_ms(),
        ));
        findings
    }

    /// Returns the stats of these nodes together.
    async fn series(&self, nodes: &[NodeId], request: wire::GetCourseRequest) -> wire::Course {
        let responses = self.nodes.ask_all(nodes, &Question::Course(request)).await;
        let all_series = responses
            .into_iter()
            .filter_map(|(_, response)| match response? {
                NodeResponse::Course(series) => Some(series),
                _ => None,
            });
        let mut all_series: Vec<wire::Course> = all_series.collect();
        let names = recent_stats::merge_names(all_series.iter_mut().map(|it| it.names.take()));
        let known_since_ms = all_series.iter().map(|series| series.known_since_ms).max();
        let failing_workers = all_series
            .iter_mut()
            .map(|it| std::mem::take(&mut it.failing_workers));
        let failing_workers = recent_stats::merge_failing(failing_workers);
        let (steps, failing): (Vec<_>, Vec<_>) = all_series
            .into_iter()
            .map(|series| (series.steps, series.failing))
            .unzip();
        wire::Course {
            names,
            steps: recent_stats::merge(steps),
            failing: recent_stats::merge_failing(failing),
            failing_workers,
            known_since_ms: known_since_ms.unwrap_or(0),
        }
    }

    /// Waits until the state of the cluster shows this leader.
    async fn until_shown(&self, partition: PartitionId, leader: NodeId) {
        loop {
            let status = self.cluster.leader_status().await.ok();
            let group = status.and_then(|status| status.groups.get(&partition).cloned());
            if group.is_some_and(|group| group.leader == leader) {
                return;
            }
            tokio::time::sleep(SHOWN_INTERVAL).await;
        }
    }

    fn sealing(&self) -> Result<Sealing<'_>, Status> {
        let router = self.safeguards.router.as_ref();
        Ok(Sealing {
            cluster: &self.cluster,
            work: &self.work,
            router: router.ok_or_else(|| Status::unavailable("this node reaches no partitions"))?,
            backup: self.safeguards.continuous.as_ref(),
        })
    }

    /// Returns the newest catalog and state of the cluster, to check requests for changes.
    async fn newest(&self) -> Result<(Arc<Catalog>, MetaStatus), Status> {
        let (catalog, status) = tokio::join!(self.cluster.read(), self.cluster.leader_status());
        let catalog = catalog.map_err(unavailable)?;
        Ok((catalog, status.map_err(unavailable)?))
    }
}

/// Notes the object of a call for the audit log.
fn note<M>(request: &Request<M>, action: &'static str, object: impl FnOnce(&M) -> String) {
    if let Some(notes) = request.extensions().get::<longhaul_auth::AuditNotes>() {
        notes.object(action, object(request.get_ref()));
    }
}

#[tonic::async_trait]
impl Admin for Service {
    async fn get_cluster(
        &self,
        _: Request<wire::GetClusterRequest>,
    ) -> Result<Response<wire::Cluster>, Status> {
        self.cluster_state().await.map(Response::new)
    }

    async fn health(
        &self,
        _: Request<wire::HealthRequest>,
    ) -> Result<Response<wire::HealthReport>, Status> {
        let cluster = self.cluster_state().await?;
        let up = cluster.nodes.iter().filter(|node| {
            // Nodes that are down would only cause a timeout.
            node.contact.is_none_or(|contact| contact.up)
        });
        let up: Vec<NodeId> = up.map(|node| NodeId(node.id)).collect();
        let reports = self.nodes.reports(up.clone()).await;
        let mut findings = health::findings(&cluster, &reports);
        if let Some(split_bytes) = self.safeguards.split_bytes {
            findings.extend(health::oversized(&cluster, split_bytes));
        }
        let catalog = self.cluster.copy();
        if let Some((strangers, catalog)) = self.safeguards.strangers.as_ref().zip(catalog.as_ref())
        {
            let strangers = strangers
                .ask(catalog, |node| !reports.contains_key(&node.0))
                .await;
            lost_majority::explain(&mut findings, &cluster, &strangers);
        }
        findings.extend(catalog.and_then(|it| missing_nodes::finding(&self.first_nodes, &it)));
        let messages = Vec::from_iter(reports.values().map(|it| &it.message));
        findings.extend(status::findings(&messages, self.safeguards.expects_backup));
        let named = cluster
            .nodes
            .iter()
            .filter_map(|it| Some((&*it.name, &reports.get(&it.id)?.message)));
        findings.extend(status::other_urls(&Vec::from_iter(named)));
        findings.extend(self.work_findings(&up).await);
        findings.extend(schedule_monitor::of_cluster(&messages));
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        let conditions = reports.iter().map(|(node, report)| wire::NodeCondition {
            node: *node,
            version: report.message.version.clone(),
            disk_bytes: report.message.disk_bytes,
            disk_free_bytes: report.message.disk_free_bytes,
            relays: report.message.relays.clone(),
            last_scrub_ms: report.message.last_scrub_ms,
        });
        Ok(Response::new(wire::HealthReport {
            findings,
            conditions: conditions.collect(),
        }))
    }

    async fn get_work(
        &self,
        request: Request<wire::GetWorkRequest>,
    ) -> Result<Response<wire::Work>, Status> {
        let work = self.work.of_hub(request.into_inner().hub_id).await;
        Ok(Response::new(work))
    }

    async fn get_course(
        &self,
        request: Request<wire::GetCourseRequest>,
    ) -> Result<Response<wire::Course>, Status> {
        let nodes = self.work.members();
        let series = self.series(&nodes, request.into_inner()).await;
        Ok(Response::new(series))
    }

    async fn set_node_state(
        &self,
        request: Request<wire::SetNodeStateRequest>,
    ) -> Result<Response<wire::SetNodeStateResponse>, Status> {
        note(&request, "set state", |it| {
            let node = match &it.node {
                Some(state_request::Node::Id(id)) => id.to_string(),
                Some(state_request::Node::Name(name)) => excerpt::of(name).into_owned(),
                None => UNNAMED.to_owned(),
            };
            format!("node {node} to {:?}", it.state())
        });
        let request = request.into_inner();
        let wanted = wanted(request.state())?;
        let called = match request.node {
            Some(state_request::Node::Id(id)) => NodeRef::Id(id),
            Some(state_request::Node::Name(name)) => NodeRef::Name(name),
            None => return Err(Status::invalid_argument("no node is named")),
        };
        let (catalog, status) = self.newest().await?;
        let cluster = preconditions::Cluster {
            catalog: &catalog,
            status: &status,
        };
        // A decommission can be repeated, because its first response may have been lost.
        if wanted == MemberState::Leaving
            && let Some(node) = cluster.gone(&called)
        {
            return Ok(Response::new(wire::SetNodeStateResponse {
                node: node.0,
                gone: true,
            }));
        }
        let node = cluster.find(&called).map_err(rejected)?;
        let allowed = cluster.check_transition(node, wanted, request.only_if_down);
        allowed.map_err(rejected)?;
        let (node, _) = node;
        let command = Command::SetState {
            node,
            state: wanted,
        };
        match self.cluster.propose(command).await.map_err(unavailable)? {
            Reply::Rejected(rejection) => Err(Status::failed_precondition(rejection.to_string())),
            Reply::Done | Reply::Joined(_) | Reply::Hub(_) => {
                tracing::info!(node = node.0, state = %wanted, "an operator has changed the state of a node");
                Ok(Response::new(wire::SetNodeStateResponse {
                    node: node.0,
                    gone: false,
                }))
            }
        }
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        note(&request, "transfer leadership", |it| {
            let node = match &it.to {
                Some(transfer_request::To::Id(id)) => id.to_string(),
                Some(transfer_request::To::Name(name)) => excerpt::of(name).into_owned(),
                None => UNNAMED.to_owned(),
            };
            format!("partition {} to node {node}", it.partition)
        });
        let request = request.into_inner();
        let called = match request.to {
            Some(transfer_request::To::Id(id)) => NodeRef::Id(id),
            Some(transfer_request::To::Name(name)) => NodeRef::Name(name),
            None => return Err(Status::invalid_argument("no node is named")),
        };
        let (catalog, status) = self.newest().await?;
        let cluster = preconditions::Cluster {
            catalog: &catalog,
            status: &status,
        };
        let to = cluster.find(&called).map_err(rejected)?;
        let partition = cluster.may_lead(request.partition, to).map_err(rejected)?;
        let (to, _) = to;
        let handed_over = self.cluster.transfer(partition, to).await;
        handed_over.map_err(|error| match error {
            TransferError::Unavailable(error) => unavailable(error),
            failed @ TransferError::Failed { .. } => Status::unavailable(failed.to_string()),
        })?;
        // The transfer has succeeded, whether it is shown in time or not.
        let _ = tokio::time::timeout(SHOWN_TIMEOUT, self.until_shown(partition, to)).await;
        Ok(Response::new(wire::TransferLeaderResponse { node: to.0 }))
    }

    async fn split_partition(
        &self,
        request: Request<wire::SplitPartitionRequest>,
    ) -> Result<Response<wire::SplitPartitionResponse>, Status> {
        note(&request, "split", |it| {
            format!("partition {}", it.partition)
        });
        let (catalog, status) = self.newest().await?;
        let cluster = preconditions::Cluster {
            catalog: &catalog,
            status: &status,
        };
        let split = cluster
            .may_split(request.get_ref().partition)
            .map_err(rejected)?;
        if let Reply::Rejected(_) = self
            .cluster
            .propose(Command::BeginSplit(split))
            .await
            .map_err(unavailable)?
        {
            return Err(Status::failed_precondition(
                "a move or another split has just started; try again when it has finished",
            ));
        }
        tracing::info!(partition = %split.parent, child = %split.child, "an operator has begun to split a partition");
        Ok(Response::new(wire::SplitPartitionResponse {
            child: split.child.0.into(),
        }))
    }

    type BackupStream = PartStream;

    async fn backup(
        &self,
        request: Request<wire::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        note(&request, "back up", |_| "the cluster".to_owned());
        Ok(Response::new(self.backups.clone().take()))
    }

    async fn get_backup_status(
        &self,
        _: Request<wire::GetBackupStatusRequest>,
    ) -> Result<Response<wire::BackupStatus>, Status> {
        let reports = self.nodes.reports(self.work.members()).await;
        let reports = Vec::from_iter(reports.values().map(|it| &it.message));
        let status = status::status(&reports, self.cluster.copy().map_or(0, |it| it.map.count()));
        self.backups.last_backup.note_safe(status.safe_ms);
        Ok(Response::new(status))
    }

    async fn seal(
        &self,
        request: Request<wire::SealRequest>,
    ) -> Result<Response<wire::SealResponse>, Status> {
        note(&request, "seal", |_| "the cluster".to_owned());
        let wait = Duration::from_millis(request.into_inner().wait_ms);
        self.sealing()?.seal(self.backups.fresh(), wait).await?;
        tracing::info!("an operator has sealed the cluster");
        Ok(Response::new(wire::SealResponse::default()))
    }

    async fn unseal(
        &self,
        request: Request<wire::UnsealRequest>,
    ) -> Result<Response<wire::UnsealResponse>, Status> {
        note(&request, "unseal", |_| "the cluster".to_owned());
        self.sealing()?.unseal().await?;
        tracing::info!("an operator has unsealed the cluster");
        Ok(Response::new(wire::UnsealResponse {}))
    }
}

fn wanted(state: wire::NodeState) -> Result<MemberState, Status> {
    match state {
        wire::NodeState::Active => Ok(MemberState::Active),
        wire::NodeState::Draining => Ok(MemberState::Draining),
        wire::NodeState::Leaving => Ok(MemberState::Leaving),
        wire::NodeState::Gone => Ok(MemberState::Gone),
        wire::NodeState::Unspecified => Err(Status::invalid_argument("no state is named")),
    }
}

fn rejected(rejected: Rejected) -> Status {
    match rejected {
        Rejected::Unknown(text) => Status::not_found(text),
        Rejected::NotNow(text) => Status::failed_precondition(text),
    }
}

fn unavailable(error: longhaul_cluster::meta::Unavailable) -> Status {
    Status::unavailable(error.to_string())
}
