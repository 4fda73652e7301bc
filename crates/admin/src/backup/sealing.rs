//! Seals a cluster for a change of sites, and unseals it.
//!
//! ```text
//! seal     withdraw sealed.json ─► drain ─► wait for workers ─► seal ─► wait for the upload ─► write sealed.json
//! unseal   withdraw sealed.json ─► open
//! ```
//!
//! A standby is promoted only while `sealed.json` exists, and after it has written `promoted.json`. So partitions open only after
//! the first was deleted, and the second was then found missing.

use std::sync::Arc;
use std::time::Duration;

use longhaul_backup::in_bucket::{Promoted, Record, seals};
use longhaul_engine::seal::Seal;
use longhaul_node::backup::ContinuousBackup;
use longhaul_proto::admin::v1 as wire;
use longhaul_routing::Router;
use tokio::time::{Instant, sleep};
use tonic::Status;
use wire::SealState;
use wire::node_request::Kind as Request;

use super::status;
use crate::cluster_source::Cluster;
use crate::cluster_work::ClusterWork;

/// How long the end of the log, and any base that is missing, may take to be uploaded.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a split in progress may take.
const SPLIT_TIMEOUT: Duration = Duration::from_secs(30);

/// How often running work, splits and uploads are looked at.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

const SUPERSEDED: &str =
    "another cluster has taken over, so this one stays sealed; use the new site";

/// Changes the seal of all partitions.
pub(crate) struct Sealing<'a> {
    pub(crate) cluster: &'a Arc<dyn Cluster>,
    pub(crate) work: &'a ClusterWork,
    pub(crate) router: &'a Router,
    pub(crate) backup: Option<&'a ContinuousBackup>,
}

fn unavailable(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}

impl Sealing<'_> {
    /// Seals with this number. If workers still have items after `wait`, opens the cluster again and fails, because the new site
    /// would repeat these items.
    pub(crate) async fn seal(&self, number: u64, wait: Duration) -> Result<(), Status> {
        let backup = self.backup.ok_or_else(|| {
            Status::failed_precondition("sealing transfers the data to a standby through the continuous backup; set backup.url first")
        })?;
        self.withdraw().await?;
        let sealing = async {
            self.set(Seal::Draining).await?;
            if let Err(obstacle) = self.await_workers(wait).await {
                self.unseal().await?;
                return Ok(Err(obstacle));
            }
            self.set(Seal::Sealed(number)).await?;
            self.await_upload(number).await?;
            seals::write(backup.bucket(), Some(number))
                .await
                .map_err(unavailable)?;
            Ok(Ok(()))
        };
        sealing.await.map_err(|status: Status| {
            let advice = "the cluster dispatches no work until you seal it again, or run `longhaul cluster unseal`";
            Status::new(status.code(), format!("{}; {advice}", status.message()))
        })?
    }

    pub(crate) async fn unseal(&self) -> Result<(), Status> {
        self.withdraw().await?;
        self.set(Seal::Open).await
    }

    /// Makes sure that no standby takes the cluster for sealed. Fails if one has taken over.
    async fn withdraw(&self) -> Result<(), Status> {
        let reports = self.work.nodes.reports(self.work.members()).await;
        if reports
            .values()
            .any(|it| it.message.seal() == SealState::Superseded)
        {
            return Err(Status::failed_precondition(SUPERSEDED));
        }
        let Some(bucket) = self.backup.map(ContinuousBackup::bucket) else {
            return Ok(());
        };
        let failed = |error| {
            unavailable(format!(
                "nothing was changed, because the bucket cannot tell whether a standby has taken over: {error}"
            ))
        };
        seals::write(bucket, None).await.map_err(failed)?;
        match bucket.get(Promoted::NAME).await.map_err(failed)? {
            Some(_) => Err(Status::failed_precondition(SUPERSEDED)),
            None => Ok(()),
        }
    }

    /// Sets the seal of all partitions, also of one that is split off meanwhile.
    async fn set(&self, seal: Seal) -> Result<(), Status> {
        let (deadline, mut done) = (Instant::now() + SPLIT_TIMEOUT, None);
        loop {
            let catalog = self.cluster.read().await.map_err(unavailable)?;
            if done.as_ref() != Some(&catalog.map) {
                self.router.partitions().learn(&catalog.map);
                self.router.set_seal(seal).await.map_err(unavailable)?;
                done = Some(catalog.map.clone());
            } else if catalog.splitting.is_none() {
                return Ok(());
            } else if Instant::now() < deadline {
                sleep(LOOK_INTERVAL).await;
            } else {
                return Err(unavailable(
                    "a partition is being split; try again when the split has finished",
                ));
            }
        }
    }

    /// Waits until workers have no items, at most for `wait`.
    async fn await_workers(&self, wait: Duration) -> Result<(), Status> {
        let began = Instant::now();
        loop {
            let work = self.work.of_hub(0).await;
            let running: u64 = work.waiting.iter().map(|it| it.out).sum();
            let is_known = work.partitions.len() >= self.router.partitions().map().count().into();
            if running == 0 && is_known {
                return Ok(());
            }
            if began.elapsed() >= wait {
                let obstacle = match running {
                    0 => "not all partitions have reported their running work".to_owned(),
                    _ => format!("work items are still running ({running})"),
                };
                return Err(Status::failed_precondition(format!(
                    "the cluster was not sealed and is open again, because {obstacle}; run the command without --wait to wait for them"
                )));
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    /// Waits until the log of every partition is in the bucket up to its seal.
    async fn await_upload(&self, number: u64) -> Result<(), Status> {
        let (deadline, nodes) = (Instant::now() + UPLOAD_TIMEOUT, &self.work.nodes);
        loop {
            let members = self.work.members();
            nodes
                .ask_all(&members, &Request::Upload(wire::UploadRequest {}))
                .await;
            let reports = nodes.reports(members).await;
            let reports = Vec::from_iter(reports.values().map(|it| &it.message));
            let uploads = status::uploads(&reports, self.router.partitions().map().count());
            if uploads.is_some_and(|all| all.iter().all(|it| it.seal == Some(number))) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(unavailable(
                    "the cluster is sealed, but not everything is in the bucket yet: see `longhaul cluster health`",
                ));
            }
            sleep(5 * LOOK_INTERVAL).await;
        }
    }
}
