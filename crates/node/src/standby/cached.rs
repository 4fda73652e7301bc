//! Keeps the newest segments that were read. A standby needs each twice: for the safe time, and to replay it.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::FutureExt;
use longhaul_backup::in_bucket::names;
use longhaul_bucket::{Bucket, Listed, Objects, Request};
use parking_lot::Mutex;

const BYTES_MAX: usize = 32 << 20;
const COUNT_MAX: usize = 256;

pub(super) struct Cached {
    bucket: Bucket,
    segments: Mutex<VecDeque<(String, Bytes)>>,
}

impl Cached {
    pub(super) fn new(bucket: Bucket) -> Self {
        let segments = Mutex::default();
        Self { bucket, segments }
    }

    fn keep(&self, name: String, object: Bytes) {
        let mut segments = self.segments.lock();
        segments.push_front((name, object));
        let mut bytes = 0;
        let fitting = segments.iter().take_while(|(_, object)| {
            bytes += object.len();
            bytes <= BYTES_MAX
        });
        let count = fitting.count().min(COUNT_MAX);
        segments.truncate(count);
    }
}

impl Objects for Cached {
    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        async move {
            if let Some((_, object)) = self.segments.lock().iter().find(|it| it.0 == name) {
                return Ok(Some(object.clone()));
            }
            let object = self.bucket.get(&name).await?;
            if let Some(object) = object.clone().filter(|_| name.starts_with(names::LOG)) {
                self.keep(name, object);
            }
            Ok(object)
        }
        .boxed()
    }

    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        self.bucket.put(&name, content)
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        async move { self.bucket.list(&folder).await }.boxed()
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        async move { self.bucket.folders(&folder).await }.boxed()
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        self.bucket.delete(&name)
    }
}
