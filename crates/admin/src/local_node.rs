//! Handles requests of the Admin service to this node, from itself and from other nodes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use longhaul_node::backup::ContinuousBackup;
use longhaul_node::seal::KnownSeal;
use longhaul_partition::{Clock, Partitions};
use longhaul_peer::Links;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::Timestamp;
use wire::node_answer::Kind as NodeResponse;
use wire::node_request::Kind as Request;

use super::backup::{Copies, LastBackup, status};
use super::view::milliseconds;
use super::work;
use crate::Safeguards;
use crate::recent_stats::RecentStats;

/// This node, as seen by the Admin service.
pub(super) struct LocalNode {
    node: NodeId,
    clock: Arc<dyn Clock>,
    /// The data directory.
    data: PathBuf,
    copies: Copies,
    partitions: Partitions,
    series: RecentStats,
    findings: super::LocalFindings,
    last_backup: Arc<LastBackup>,
    safeguards: Safeguards,
    /// `None` on a node that runs alone.
    links: Option<Arc<dyn Links>>,
}

impl LocalNode {
    pub(super) fn new(
        node: NodeId,
        partitions: Partitions,
        clock: Arc<dyn Clock>,
        data: PathBuf,
        series: RecentStats,
        findings: super::LocalFindings,
        (last_backup, safeguards): (Arc<LastBackup>, Safeguards),
    ) -> Self {
        Self {
            node,
            clock,
            data,
            copies: Copies::new(partitions.clone()),
            partitions,
            series,
            findings,
            last_backup,
            safeguards,
            links: None,
        }
    }

    /// Lets the node report which of these links are relayed.
    pub(super) fn with_links(self, links: Option<Arc<dyn Links>>) -> Self {
        Self { links, ..self }
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the time of the machine's clock, in milliseconds since 1970.
    pub(super) fn clock_ms(&self) -> u64 {
        milliseconds(self.clock.wall().since(Timestamp::EPOCH))
    }

    /// Returns the node's clock.
    pub(super) fn clock(&self) -> &dyn Clock {
        &*self.clock
    }

    pub(super) async fn respond(&self, request: Request) -> NodeResponse {
        match request {
            Request::Report(_) => NodeResponse::Report(self.report()),
            Request::Hold(hold) => {
                let time = Duration::from_millis(hold.milliseconds);
                self.copies.hold(time).await;
                NodeResponse::Done(wire::Done {})
            }
            Request::Pin(pin) => self.copies.pin(pin.backup, pin.partition).await,
            Request::Read(read) => self.copies.read(read).await,
            Request::Keep(keep) => self.copies.keep(keep.backup),
            Request::Release(release) => {
                self.copies.release(release.backup);
                NodeResponse::Done(wire::Done {})
            }
            Request::Upload(_) => match &self.safeguards.continuous {
                Some(backup) => match backup.upload_now().await {
                    Ok(()) => NodeResponse::Done(wire::Done {}),
                    Err(reason) => NodeResponse::Failed(reason),
                },
                None => NodeResponse::Failed("backup.url is not set".to_owned()),
            },
            Request::Work(request) => {
                NodeResponse::Work(work::here(self.node, &self.partitions, request.hub_id))
            }
            Request::Course(request) => NodeResponse::Course(self.series.to_wire(
                request,
                self.clock.now(),
                &self.partitions,
            )),
            Request::AwaitWork(request) => {
                let (hub, selected) = work::awaited(request);
                let streams = self.partitions.worker_streams();
                streams.arrival(hub, selected).await;
                NodeResponse::Done(wire::Done {})
            }
        }
    }

    fn report(&self) -> wire::NodeReport {
        // If the system does not provide the sizes, they are 0.
        let disk = rustix::fs::statvfs(&self.data).ok();
        let bytes = |blocks: fn(&rustix::fs::StatVfs) -> u64| {
            disk.as_ref()
                .map_or(0, |disk| blocks(disk).saturating_mul(disk.f_frsize))
        };
        let mut backup = self
            .safeguards
            .continuous
            .as_ref()
            .map(ContinuousBackup::report);
        if let Some(status) = backup.as_mut().and_then(|it| it.status.as_mut()) {
            status.safe_ms = self.last_backup.safe_ms();
        }
        let mut findings = (self.findings)();
        findings.extend(longhaul_node::memory::waiting_finding(&self.partitions));
        findings.extend(self.safeguards.scrubs.finding(self.clock.now()));
        findings.extend(self.safeguards.unfinished_upgrade.clone());
        findings.extend(
            self.safeguards
                .continuous
                .iter()
                .flat_map(ContinuousBackup::findings),
        );
        let seal = self.safeguards.seal.as_ref().map(KnownSeal::get);
        let relays = self.links.iter().flat_map(|links| links.relays());
        wire::NodeReport {
            relays: relays.map(|(to, via)| (to.0, via.0)).collect(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            disk_bytes: bytes(|disk| disk.f_blocks),
            disk_free_bytes: bytes(|disk| disk.f_bavail),
            disk_inodes: disk.as_ref().map_or(0, |disk| disk.f_files),
            disk_free_inodes: disk.as_ref().map_or(0, |disk| disk.f_favail),
            clock_ms: self.clock_ms(),
            last_backup_ms: self.last_backup.at_ms(),
            last_scrub_ms: self.safeguards.scrubs.last_ms(),
            findings,
            backup,
            schedule_findings: self.safeguards.schedules.get(),
            seal: status::seal_state(seal.unwrap_or_default()).into(),
        }
    }
}
