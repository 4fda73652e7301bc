//! The continuous backup of a node: jobs that copy the logs that it leads to a bucket. None of them delays a call.
//!
//! ```text
//! log        every interval: one segment with the new entries of all led partitions; notes its progress in their logs
//! catalogs   records each version of the catalog, for the next segment
//! bases      the rows of a partition, when its log has grown, its base is old, or after a gap
//! held_log   lets every replica keep the entries that are not uploaded, up to backup.log_max
//! expiry     on the leader of the meta group: deletes what no time within backup.keep needs
//! promotion  seals the partitions for good when another cluster has taken over
//! ```
//!
//! `progress` has the state that they share and its rules, `report` what operators see of it.

mod bases;
mod catalogs;
mod expiry;
mod held_log;
pub mod hubs;
mod log;
mod metered;
mod progress;
mod promotion;
mod report;
pub mod rows;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use longhaul_backup::in_bucket::Millis;
use longhaul_bucket::Bucket;
use longhaul_config::Config;
use longhaul_partition::{Clock, Partition};
use longhaul_types::{Feature, NeedsUpgrade, PartitionId};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use xxhash_rust::xxh3::xxh3_64;

use self::metered::Metered;
use self::progress::Progress;
use crate::data_dir::{DataDir, hex};
use crate::node::Node;

/// How many callers may wait for the next upload.
const REQUESTS_MAX: usize = 64;

/// A caller that waits for an upload.
type Request = oneshot::Sender<Result<(), String>>;

/// The continuous backup of this node. Clones refer to the same one, and keep no part of the node in use.
#[derive(Clone)]
pub struct ContinuousBackup(Arc<Shared>);

struct Shared {
    settings: longhaul_config::Backup,
    url: String,
    /// The folder of this cluster.
    bucket: Bucket,
    metered: Arc<Metered>,
    /// See [`longhaul_engine::upload::UploadMark::destination`].
    destination: u64,
    clock: Arc<dyn Clock>,
    requests: mpsc::Sender<Request>,
    /// The partitions that this node leads.
    progress: Mutex<BTreeMap<PartitionId, Progress>>,
    /// Notified after each upload of the log.
    uploaded: Notify,
    /// Whether the description and the catalog are to be written with the next segment.
    must_describe: AtomicBool,
    /// Whether `promoted.json` waits to be written for the cluster that this one has taken over from.
    owes_promotion: AtomicBool,
    /// When all nodes were seen to run this release.
    began: Mutex<Option<Instant>>,
    /// Size of the log that is kept only for the backup, and its present limit.
    held_bytes: AtomicU64,
    held_bytes_max: AtomicU64,
    /// The oldest restorable time and the size of all objects, if this node leads the meta group.
    stored: Mutex<Option<(Millis, u64)>>,
}

impl Shared {
    fn now(&self) -> Millis {
        self.clock.now().into()
    }
}

impl ContinuousBackup {
    /// Starts the jobs. They upload once all nodes run this release.
    pub(crate) fn start(
        config: &Config,
        bucket: &Bucket,
        node: &Node,
        data: &DataDir,
    ) -> (Self, AbortOnDropHandle<()>) {
        let cluster = hex(&node.spec().cluster_id);
        let url = config
            .backup
            .url
            .0
            .iter()
            .map(ToString::to_string)
            .collect();
        let metered = Arc::new(Metered::new(bucket.below(&cluster)));
        let (requests, requested) = mpsc::channel(REQUESTS_MAX);
        let shared = Arc::new(Shared {
            settings: config.backup.clone(),
            destination: xxh3_64(format!("{url}/{cluster}").as_bytes()),
            url,
            bucket: Bucket::over(metered.clone()),
            metered,
            clock: node.machine.clock.clone(),
            requests,
            progress: Mutex::default(),
            uploaded: Notify::new(),
            must_describe: AtomicBool::new(true),
            owes_promotion: AtomicBool::new(false),
            began: Mutex::default(),
            held_bytes: AtomicU64::new(0),
            held_bytes_max: AtomicU64::new(config.backup.log_max.0),
            stored: Mutex::default(),
        });
        report::register(&shared);
        let held = held_log::HeldLog::new(&shared, node, data).run();
        let versions = catalogs::Versions::new(&shared, node);
        let log = log::LogUploader::new(&shared, node, versions.clone()).run(requested);
        let bases = bases::BaseUploader::new(&shared, node, config).run();
        let telling = promotion::tell_predecessor(
            shared.clone(),
            bucket.clone(),
            data.predecessor_file(),
            cluster.clone(),
        );
        let expiry = expiry::run(shared.clone(), node.meta.clone(), cluster, node.id());
        let promotion =
            promotion::watch(shared.clone(), node.partitions.clone(), node.seal.clone());
        let (mut catalog, began) = (node.catalog.clone(), shared.clone());
        let uploading = async move {
            let is_upgraded = catalog.wait_for(|it| it.level().has(Feature::ContinuousBackup));
            if is_upgraded.await.is_ok() {
                *began.began.lock() = Some(Instant::now());
                tokio::join!(promotion, versions.record_all(), log, bases, expiry);
            }
        };
        let jobs = tokio::spawn(async move {
            tokio::join!(held, telling, uploading);
        });
        (Self(shared), AbortOnDropHandle::new(jobs))
    }

    /// Uploads everything that was acknowledged before the call in the partitions that this node leads, and notes that in
    /// their logs.
    ///
    /// # Errors
    /// The bucket cannot be written, or uploading has not begun.
    pub async fn upload_now(&self) -> Result<(), String> {
        if self.0.began.lock().is_none() {
            return Err(NeedsUpgrade(Feature::ContinuousBackup).to_string());
        }
        let (request, outcome) = oneshot::channel();
        // If the job has ended, it drops the request.
        drop(self.0.requests.send(request).await);
        let stopped = |_| Err("the node is stopping".to_owned());
        outcome.await.unwrap_or_else(stopped)
    }

    /// Does the same if the bucket works, and for at most `time`. A replica that has just got a snapshot lacks the entries
    /// before it, so they have to be uploaded before it leads.
    pub(crate) async fn try_upload(&self, time: Duration) {
        if self.0.metered.error().is_none() {
            drop(tokio::time::timeout(time, self.upload_now()).await);
        }
    }

    /// Returns the folder of this cluster in the bucket.
    #[must_use]
    pub fn bucket(&self) -> &Bucket {
        &self.0.bucket
    }
}

/// Returns the term in which this replica leads, if it does.
fn term_led(partition: &Partition) -> Option<u64> {
    let leadership = *partition.leadership().borrow();
    leadership.is_leader.then_some(leadership.term)
}
