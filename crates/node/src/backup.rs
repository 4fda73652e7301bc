//! The continuous backup of a node: jobs that copy the logs that it leads to a bucket. None of them delays a call.
//!
//! ```text
//! log        every interval: one segment with the new entries of all led partitions; notes its progress in their logs
//! catalogs   records each version of the catalog, for the next segment
//! bases      the rows of a partition, when its log has grown, its base is old or damaged, or after a gap
//! held_log   lets every replica keep the entries that are not uploaded, up to backup.log_max
//! exchange   tells the checker what was uploaded, and learns the safe time
//! promotion  seals the partitions for good when another cluster has taken over
//!
//! on the leader of the meta group:
//! checker    reads what the nodes have uploaded, and decides the safe time
//! read_back  reads again all that a restore needs
//! expiry     deletes what no time within backup.keep needs
//! ```
//!
//! `progress` has the state that they share and its rules, `report` what operators see of it.

mod bases;
mod catalogs;
mod checker;
mod exchange;
mod expiry;
mod held_log;
mod history;
pub mod hubs;
mod last_check;
mod log;
mod metered;
mod missing_log;
mod progress;
mod promotion;
mod read_back;
mod report;
pub mod rows;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use longhaul_backup::in_bucket::{Millis, Source};
use longhaul_bucket::Bucket;
use longhaul_config::Config;
use longhaul_partition::{Clock, Partition};
use longhaul_recovery::Diverged;
use longhaul_types::PartitionId;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use xxhash_rust::xxh3::xxh3_64;

use self::checker::{Checking, Reported};
use self::exchange::Exchange;
use self::last_check::LastCheck;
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
    node_name: String,
    url: String,
    /// The folder of this cluster.
    bucket: Bucket,
    /// The same for reading.
    source: Source,
    metered: Arc<Metered>,
    /// See [`longhaul_engine::upload::UploadMark::destination`].
    destination: u64,
    clock: Arc<dyn Clock>,
    requests: mpsc::Sender<Request>,
    /// The partitions that this node leads.
    progress: Mutex<BTreeMap<PartitionId, Progress>>,
    /// Notified after each successful upload of the log.
    uploaded: Notify,
    exchange: Mutex<Exchange>,
    /// Notified when a report to the checker is due.
    has_news: Notify,
    /// The reports for the checker on this node.
    reports: mpsc::Sender<Reported>,
    /// Set while that checker runs and has read the bucket.
    checking: Mutex<Option<Checking>>,
    /// Set if the bucket has another history than the cluster.
    diverged: OnceLock<Diverged>,
    /// The store's response, if it has forbidden the last expiry.
    forbidden_deletion: Mutex<Option<String>>,
    /// Whether the description and the catalog are to be written with the next segment.
    must_describe: AtomicBool,
    /// Whether `promoted.json` waits to be written for the cluster that this one has taken over from.
    owes_promotion: AtomicBool,
    /// When the uploads began.
    began: Instant,
    /// Size of the log that is kept only for the backup, and its present limit.
    held_bytes: AtomicU64,
    held_bytes_max: AtomicU64,
    /// The result of the last expiry, if this node leads the meta group.
    stored: Mutex<Option<expiry::Stored>>,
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
        let (reports, reported) = mpsc::channel(checker::REPORTS_MAX);
        let own = Bucket::over(metered.clone());
        let shared = Arc::new(Shared {
            settings: config.backup.clone(),
            destination: xxh3_64(format!("{url}/{cluster}").as_bytes()),
            node_name: config.node_name(),
            url,
            source: Source::new(&cluster, own.clone(), catalogs::description(config, node)),
            bucket: own,
            metered,
            clock: node.machine.clock.clone(),
            requests,
            progress: Mutex::default(),
            uploaded: Notify::new(),
            exchange: Mutex::default(),
            has_news: Notify::new(),
            reports,
            checking: Mutex::default(),
            diverged: OnceLock::new(),
            forbidden_deletion: Mutex::default(),
            must_describe: AtomicBool::new(true),
            owes_promotion: AtomicBool::new(false),
            began: Instant::now(),
            held_bytes: AtomicU64::new(0),
            held_bytes_max: AtomicU64::new(config.backup.log_max.0),
            stored: Mutex::default(),
        });
        report::register(&shared);
        let held = held_log::HeldLog::new(&shared, node, data).run();
        let versions = catalogs::Versions::new(&shared, node, data);
        let log = log::LogUploader::new(&shared, node, versions.clone()).run(requested);
        let bases = bases::BaseUploader::new(&shared, node, config).run();
        let telling = promotion::tell_predecessor(
            shared.clone(),
            bucket.clone(),
            data.predecessor_file(),
            cluster,
        );
        let expiry = expiry::run(shared.clone(), node.meta.clone(), node.id());
        let promotion =
            promotion::watch(shared.clone(), node.partitions.clone(), node.seal.clone());
        let last = LastCheck::load(data.last_check_file(), node.files.blocking, &shared);
        let exchange = exchange::run(shared.clone(), node.meta.clone(), last);
        let checker = Box::pin(checker::run(shared.clone(), node.meta.clone(), reported));
        let jobs = tokio::spawn(async move {
            let versions = versions.record_all();
            tokio::join!(
                exchange, checker, held, telling, promotion, versions, log, bases, expiry
            );
        });
        (Self(shared), AbortOnDropHandle::new(jobs))
    }

    /// Uploads everything that was acknowledged before the call in the partitions that this node leads, and notes that in
    /// their logs.
    ///
    /// # Errors
    /// The bucket cannot be written.
    pub async fn upload_now(&self) -> Result<(), String> {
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
