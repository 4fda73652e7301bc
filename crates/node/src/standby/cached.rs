//! Keeps the newest segments that were read. A standby needs each twice: for the safe time, and to replay it.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::FutureExt;
use longhaul_backup::in_bucket::names;
use longhaul_bucket::{Bucket, Listed, Objects, Request};
use parking_lot::Mutex;

const BYTES_MAX: usize = 16 << 20;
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::SystemTime;

    use longhaul_bucket::MemoryObjects;

    use super::*;

    fn cached() -> Cached {
        let objects = MemoryObjects::new(|| SystemTime::UNIX_EPOCH);
        Cached::new(Bucket::over(Arc::new(objects)))
    }

    #[tokio::test]
    async fn only_segments_are_cached_because_other_objects_change() {
        let cached = cached();
        for (name, expected) in [("log/1", Some("first".into())), ("sealed.json", None)] {
            assert_eq!(cached.get(name.to_owned()).await.unwrap(), None);
            cached.bucket.put(name, "first".into()).await.unwrap();
            assert_eq!(cached.get(name.to_owned()).await.unwrap().unwrap(), "first");
            cached.bucket.delete(name).await.unwrap();
            assert_eq!(
                cached.get(name.to_owned()).await.unwrap(),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn the_newest_segments_are_kept_within_both_limits() {
        for (count, bytes, kept) in [
            (3, 1, 3),
            (COUNT_MAX + 1, 1, COUNT_MAX),
            (3, BYTES_MAX / 2, 2),
            (1, BYTES_MAX + 1, 0),
        ] {
            let (cached, object) = (cached(), Bytes::from(vec![0; bytes]));
            for number in 0..count {
                cached.keep(number.to_string(), object.clone());
            }
            let names = Vec::from_iter(cached.segments.lock().iter().map(|it| it.0.clone()));
            let newest = (0..count).rev().take(kept).map(|it| it.to_string());
            assert_eq!(names, Vec::from_iter(newest), "{count} of {bytes} bytes");
        }
    }
}
