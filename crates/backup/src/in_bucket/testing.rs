//! A backup in memory, for the tests of this crate.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::future::err;
use futures::{FutureExt, TryFutureExt};
use longhaul_bucket::{Bucket, BucketError, Listed, MemoryObjects, Objects, Request};
use prost::Message;

use super::{Base, Description, FORMAT, Millis, Record, Segment, Slice, Source, encoding, names};

pub(super) fn seconds(seconds: u64) -> Millis {
    Millis(seconds * 1_000)
}

/// Returns the result of a future that never waits, and must succeed.
pub(super) fn at_once<T, E: Debug>(future: impl Future<Output = Result<T, E>>) -> T {
    future
        .now_or_never()
        .expect("nothing waits")
        .expect("it succeeds")
}

/// Returns a base whose index is its time in seconds.
pub(super) fn base(partition: u32, at: u64) -> Base {
    Base {
        partition,
        index: at,
        began: seconds(at).0,
        time: seconds(at).0,
        since: 1,
        ..Base::default()
    }
}

/// Objects in memory that count the requests for lists.
pub(super) struct Counted {
    objects: MemoryObjects,
    clock: Arc<AtomicU64>,
    pub(super) lists: AtomicUsize,
    pub(super) longest_list: AtomicUsize,
    /// Whether replacing and deleting are forbidden.
    pub(super) is_locked: AtomicBool,
}

fn forbidden() -> Request<'static, ()> {
    err(BucketError {
        is_forbidden: true,
        ..BucketError::new("locked")
    })
    .boxed()
}

impl Objects for Counted {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        if self.is_locked.load(Relaxed) && at_once(self.get(name.clone())).is_some() {
            return forbidden();
        }
        self.objects.put(name, content)
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        self.objects.get(name)
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        self.lists.fetch_add(1, Relaxed);
        let listed = self.objects.list(folder).inspect_ok(|it| {
            self.longest_list.fetch_max(it.len(), Relaxed);
        });
        listed.boxed()
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        self.lists.fetch_add(1, Relaxed);
        self.objects.folders(folder)
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        if self.is_locked.load(Relaxed) {
            return forbidden();
        }
        self.objects.delete(name)
    }
}

/// The backup of a cluster that uploads every 5 s.
pub(super) struct Store {
    pub(super) objects: Arc<Counted>,
    pub(super) root: Bucket,
    pub(super) source: Source,
}

impl Store {
    pub(super) fn new(partitions: u32) -> Self {
        let clock = Arc::new(AtomicU64::new(0));
        let objects = Counted {
            clock: clock.clone(),
            objects: MemoryObjects::new(move || {
                UNIX_EPOCH + Duration::from_secs(clock.load(Relaxed))
            }),
            lists: AtomicUsize::new(0),
            longest_list: AtomicUsize::new(0),
            is_locked: AtomicBool::new(false),
        };
        Self::beside(Arc::new(objects), "a", partitions)
    }

    /// Returns a further backup at the same URL, whose id repeats `digit`.
    pub(super) fn beside(objects: Arc<Counted>, digit: &str, partitions: u32) -> Self {
        let description = Description {
            format: FORMAT,
            release: String::new(),
            rows_format: 1,
            partitions,
            replicas: 1,
            interval_ms: 5_000,
        };
        let (root, id) = (Bucket::over(objects.clone()), digit.repeat(32));
        at_once(root.below(&id).put(Description::NAME, description.encode()));
        let source = at_once(Source::open(&root, &id));
        Self {
            objects,
            root,
            source,
        }
    }

    /// Writes an object at this second of the store's clock.
    pub(super) fn put_at(&self, at: u64, name: &str, object: Bytes) {
        self.objects.clock.store(at, Relaxed);
        at_once(self.source.bucket.put(name, object));
    }

    /// Writes a base with one part.
    pub(super) fn put_base(&self, base: Base) {
        let (folder, base) = (names::base(&base), Base { parts: 1, ..base });
        self.put_at(base.index, &names::part(&folder, 1), encoding::pack(b""));
        self.put_at(
            base.index,
            &names::manifest(&folder),
            encoding::pack(&base.encode_to_vec()),
        );
    }

    /// Writes a segment that says that the log of partition 0 ends before `next`. The node's clock shows `named`.
    pub(super) fn put_segment(&self, at: u64, named: u64, next: u64) -> String {
        let slice = Slice {
            first: next,
            through: seconds(named).0,
            has_base: true,
            ..Slice::default()
        };
        let segment = Segment {
            slices: vec![slice],
            ..Segment::default()
        };
        let name = names::segment(seconds(named), 1, at);
        self.put_at(at, &name, encoding::pack(&segment.encode_to_vec()));
        name
    }
}
