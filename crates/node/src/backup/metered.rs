//! Counts the requests to a bucket, and keeps their errors for health.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::FutureExt;
use longhaul_backup::in_bucket::names;
use longhaul_bucket::{Bucket, BucketError, Listed, Objects, Request};
use metrics::counter;
use parking_lot::Mutex;

const REQUESTS: &str = "longhaul_backup_requests_total";
const UPLOADED: &str = "longhaul_backup_uploaded_bytes_total";

/// The folders whose bytes are counted.
const KINDS: [&str; 3] = [names::LOG, names::BASES, names::CATALOGS];

pub(super) struct Metered {
    bucket: Bucket,
    /// The error of the last request of each kind, because a key may allow one kind and not another.
    errors: Mutex<BTreeMap<&'static str, BucketError>>,
}

impl Metered {
    pub(super) fn new(bucket: Bucket) -> Self {
        for outcome in ["ok", "error"] {
            counter!(REQUESTS, "outcome" => outcome).increment(0);
        }
        for kind in KINDS {
            counter!(UPLOADED, "kind" => kind).increment(0);
        }
        let errors = Mutex::default();
        Self { bucket, errors }
    }

    /// Returns the error of a kind of requests that fails; that of writing, if it does.
    pub(super) fn error(&self) -> Option<String> {
        let errors = self.errors.lock();
        errors.last_key_value().map(|(_, error)| error.to_string())
    }

    /// Returns whether the last attempt to write has failed.
    pub(super) fn cannot_write(&self) -> bool {
        self.errors.lock().contains_key("write")
    }

    fn count<T>(
        &self,
        kind: &'static str,
        outcome: Result<T, BucketError>,
    ) -> Result<T, BucketError> {
        let mut errors = self.errors.lock();
        let had_failed = !errors.is_empty();
        match &outcome {
            Ok(_) => drop(errors.remove(kind)),
            Err(error) => drop(errors.insert(kind, error.clone())),
        }
        match &outcome {
            Err(error) if !had_failed => {
                tracing::warn!(%error, "cannot {kind} in the bucket of the backup; retrying")
            }
            Ok(_) if had_failed && errors.is_empty() => {
                tracing::info!("the bucket of the backup works again")
            }
            _ => {}
        }
        let label = if outcome.is_ok() { "ok" } else { "error" };
        counter!(REQUESTS, "outcome" => label).increment(1);
        outcome
    }
}

impl Objects for Metered {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        async move {
            let bytes = content.len() as u64;
            self.count("write", self.bucket.put(&name, content).await)?;
            if let Some(kind) = KINDS.into_iter().find(|it| name.starts_with(it)) {
                counter!(UPLOADED, "kind" => kind).increment(bytes);
            }
            Ok(())
        }
        .boxed()
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        async move { self.count("read", self.bucket.get(&name).await) }.boxed()
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        async move { self.count("list", self.bucket.list(&folder).await) }.boxed()
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        async move { self.count("list", self.bucket.folders(&folder).await) }.boxed()
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        async move {
            match self.bucket.delete(&name).await {
                // A bucket may forbid it on purpose.
                Err(error) if error.is_forbidden => self.count("delete", Ok(())).and(Err(error)),
                outcome => self.count("delete", outcome),
            }
        }
        .boxed()
    }
}
