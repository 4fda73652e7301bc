//! Records each version of the catalog with its time, and uploads them before the next segment. Until then they are in a file, too,
//! because a later process would know neither them nor their times.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use longhaul_backup::in_bucket::{Description, FORMAT, Record, catalog_object, names};
use longhaul_bucket::BucketError;
use longhaul_cluster::durable_file::DurableFile;
use longhaul_cluster::encode_commands;
use longhaul_cluster::meta::Meta;
use longhaul_config::Config;
use longhaul_proto::backup::v1::WaitingCatalogs;
use longhaul_replication::BlockingThread;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::Notify;

use super::{Shared, hubs};
use crate::data_dir::DataDir;
use crate::formats::Formats;
use crate::node::Node;

/// Size of the versions that wait while the bucket fails. Beyond that, a new one replaces the one before it.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// How long the meta group may take to confirm this node's copy. Without a majority, the catalog cannot change.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The versions that this node has seen. Clones share them.
#[derive(Clone)]
pub(super) struct Versions {
    shared: Arc<Shared>,
    meta: Meta,
    recorded: Arc<Mutex<Recorded>>,
    file: DurableFile,
    blocking: BlockingThread,
    /// Notified when the waiting versions have changed.
    changed: Arc<Notify>,
}

/// The description of the backup, and the names and objects of versions.
struct Recorded {
    description: Description,
    waiting: VecDeque<(String, Bytes)>,
    uploaded: Option<(String, Bytes)>,
}

/// Returns the description of the backup, with the baseline format of rows.
pub(super) fn description(config: &Config, node: &Node) -> Description {
    let spec = node.spec();
    Description {
        format: FORMAT,
        release: env!("CARGO_PKG_VERSION").to_owned(),
        rows_format: Formats::BASELINE.rows,
        partitions: spec.partitions.get().into(),
        replicas: spec.replicas.into(),
        interval_ms: config.backup.interval.as_millis() as u64,
    }
}

impl Versions {
    pub(super) fn new(shared: &Arc<Shared>, node: &Node, data: &DataDir) -> Self {
        let file = data.waiting_catalogs_file();
        let saved = file
            .read()
            .ok()
            .flatten()
            .and_then(|it| WaitingCatalogs::decode(&it[..]).ok());
        let saved = saved
            .filter(|it| it.cluster_id == shared.source.id)
            .unwrap_or_default();
        let recorded = Recorded {
            description: shared.source.description.clone(),
            waiting: saved.objects.into_iter().collect(),
            uploaded: None,
        };
        Self {
            shared: shared.clone(),
            meta: node.meta.clone(),
            recorded: Arc::new(Mutex::new(recorded)),
            file,
            blocking: node.files.blocking,
            changed: Arc::default(),
        }
    }

    /// Records every change, until the meta group stops.
    pub(super) async fn record_all(self) {
        let recording = async {
            let mut versions = self.meta.versions();
            self.record();
            while versions.changed().await.is_ok() {
                self.record();
            }
        };
        tokio::select! {
            biased;
            () = recording => {}
            () = self.save_all() => {}
        }
    }

    /// Keeps the file up to date. Never returns.
    async fn save_all(&self) {
        loop {
            self.changed.notified().await;
            let waiting = WaitingCatalogs {
                cluster_id: self.shared.source.id.clone(),
                objects: self.recorded.lock().waiting.iter().cloned().collect(),
            };
            let file = self.file.clone();
            if let Ok(Err(error)) = self
                .blocking
                .run(move || file.replace(&waiting.encode_to_vec()))
                .await
            {
                tracing::warn!(%error, "cannot store the catalogs that wait for the bucket; they are lost if this node restarts before their upload");
            }
        }
    }

    /// Records the present version, unless only such things have changed as a restore does not need.
    fn record(&self) {
        let Some((version, catalog)) = self.meta.versions().borrow().clone() else {
            return;
        };
        let commands = encode_commands(&catalog.keys_and_settings());
        let object = catalog_object(hubs::between(&catalog.hubs, &catalog.hubs), commands);
        let mut recorded = self.recorded.lock();
        let rows_format = Formats::at(catalog.level()).rows;
        if rows_format > recorded.description.rows_format {
            recorded.description.rows_format = rows_format;
            self.shared.must_describe.store(true, Ordering::Relaxed);
        }
        let last = recorded.waiting.back().or(recorded.uploaded.as_ref());
        if last.is_none_or(|(_, last)| *last != object) {
            // The first one may be on its way.
            if recorded
                .waiting
                .iter()
                .skip(1)
                .map(|it| it.1.len())
                .sum::<usize>()
                > WAITING_BYTES_MAX
            {
                recorded.waiting.pop_back();
            }
            let name = names::catalog(version, self.shared.now());
            recorded.waiting.push_back((name, object));
            self.changed.notify_one();
        }
    }

    /// Uploads all changes that were acknowledged before the call. Returns the name of the newest version.
    pub(super) async fn upload(&self) -> Result<String, BucketError> {
        drop(tokio::time::timeout(READ_TIMEOUT, self.meta.read()).await);
        self.record();
        let bucket = &self.shared.bucket;
        while self.shared.must_describe.swap(false, Ordering::Relaxed) {
            let described = self.describe().await;
            described.inspect_err(|_| self.shared.must_describe.store(true, Ordering::Relaxed))?;
        }
        let count = self.recorded.lock().waiting.len();
        for _ in 0..count {
            let (name, object) = self.recorded.lock().waiting[0].clone();
            bucket.put(&name, object).await?;
            let mut recorded = self.recorded.lock();
            recorded.uploaded = recorded.waiting.pop_front();
            self.changed.notify_one();
        }
        let uploaded = &self.recorded.lock().uploaded;
        Ok(uploaded.as_ref().map(|it| it.0.clone()).unwrap_or_default())
    }

    /// Writes the description unless the bucket has it, and the last version again. A bucket may forbid replacing either.
    async fn describe(&self) -> Result<(), BucketError> {
        let (bucket, mut description) = (
            &self.shared.bucket,
            self.recorded.lock().description.clone(),
        );
        match bucket
            .get(Description::NAME)
            .await
            .or_else(BucketError::unless_forbidden)?
            .and_then(|it| Description::decode(&it).ok())
        {
            None => bucket.put(Description::NAME, description.encode()).await?,
            Some(stored) => {
                description.rows_format = description.rows_format.max(stored.rows_format);
                if description != stored {
                    bucket
                        .put(Description::NAME, description.encode())
                        .await
                        .or_else(BucketError::unless_forbidden)?;
                }
            }
        }
        let last = self.recorded.lock().uploaded.clone();
        if let Some((name, object)) = last {
            bucket
                .put(&name, object)
                .await
                .or_else(BucketError::unless_forbidden)?;
            // Also under the newest version, because a lost one may be that of a node that has stopped since.
            self.recorded.lock().uploaded = None;
            self.record();
        }
        Ok(())
    }
}
