//! Records each version of the catalog with its time, and uploads them before the next segment.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use longhaul_backup::in_bucket::{Description, FORMAT, Record, catalog_object, names};
use longhaul_bucket::BucketError;
use longhaul_cluster::encode_commands;
use longhaul_cluster::meta::Meta;
use parking_lot::Mutex;

use super::{Shared, hubs};
use crate::formats::Formats;
use crate::node::Node;

/// How many versions wait while the bucket fails. Beyond that, a new one replaces the one before it.
const WAITING_MAX: usize = 64;

/// How long the meta group may take to confirm this node's copy. Without a majority, the catalog cannot change.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The versions that this node has seen. Clones share them.
#[derive(Clone)]
pub(super) struct Versions {
    shared: Arc<Shared>,
    meta: Meta,
    recorded: Arc<Mutex<Recorded>>,
}

/// The description of the backup, and the names and objects of versions.
struct Recorded {
    description: Description,
    waiting: VecDeque<(String, Bytes)>,
    uploaded: Option<(String, Bytes)>,
}

impl Versions {
    pub(super) fn new(shared: &Arc<Shared>, node: &Node) -> Self {
        let spec = node.spec();
        let recorded = Recorded {
            description: Description {
                format: FORMAT,
                release: env!("CARGO_PKG_VERSION").to_owned(),
                rows_format: Formats::OLDEST.rows,
                partitions: spec.partitions.get().into(),
                replicas: spec.replicas.into(),
                interval_ms: shared.settings.interval.as_millis() as u64,
            },
            waiting: VecDeque::new(),
            uploaded: None,
        };
        Self {
            shared: shared.clone(),
            meta: node.meta.clone(),
            recorded: Arc::new(Mutex::new(recorded)),
        }
    }

    /// Records every change, until the meta group stops.
    pub(super) async fn record_all(self) {
        let mut versions = self.meta.versions();
        self.record();
        while versions.changed().await.is_ok() {
            self.record();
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
            recorded.waiting.truncate(WAITING_MAX - 1);
            let name = names::catalog(version, self.shared.now());
            recorded.waiting.push_back((name, object));
        }
    }

    /// Uploads all changes that were acknowledged before the call. Returns the name of the newest version.
    pub(super) async fn upload(&self) -> Result<String, BucketError> {
        drop(tokio::time::timeout(READ_TIMEOUT, self.meta.read()).await);
        self.record();
        let bucket = &self.shared.bucket;
        while self.shared.must_describe.load(Ordering::Relaxed) {
            let description = self.recorded.lock().description.clone();
            let last = self.recorded.lock().uploaded.clone();
            bucket.put(Description::NAME, description.encode()).await?;
            if let Some((name, object)) = last {
                bucket.put(&name, object).await?;
            }
            // The format can have been raised during the upload.
            let recorded = self.recorded.lock();
            let is_outdated = recorded.description != description;
            self.shared
                .must_describe
                .store(is_outdated, Ordering::Relaxed);
        }
        let count = self.recorded.lock().waiting.len();
        for _ in 0..count {
            let (name, object) = self.recorded.lock().waiting[0].clone();
            bucket.put(&name, object).await?;
            let mut recorded = self.recorded.lock();
            recorded.uploaded = recorded.waiting.pop_front();
        }
        let uploaded = &self.recorded.lock().uploaded;
        Ok(uploaded.as_ref().map(|it| it.0.clone()).unwrap_or_default())
    }
}
