//! A store of objects in memory that is slow, fails, writes objects whose request has failed, and loses some whose request has succeeded.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::FutureExt;
use longhaul_bucket::{Bucket, BucketError, Listed, MemoryObjects, Objects, Request};
use longhaul_partition::Clock;
use longhaul_types::Timestamp;
use parking_lot::Mutex;

use crate::rng::Rng;
use crate::world::World;

/// The store of a run. Clones share it.
#[derive(Clone)]
pub(crate) struct SimStore {
    objects: Arc<MemoryObjects>,
    /// The store's clock, which is right.
    now: Arc<Mutex<Timestamp>>,
    rng: Arc<Mutex<Rng>>,
    /// Percentage of the requests that fail.
    failures: u64,
    /// The time in which all do.
    outage: Range<Duration>,
    /// Percentage of the segments, bases and catalogs that are acknowledged and lost.
    pub(super) losses: u64,
}

impl SimStore {
    pub(super) fn new(mut rng: Rng) -> Self {
        let now = Arc::new(Mutex::new(Timestamp::EPOCH));
        let clock = now.clone();
        let begins = rng.millis(1_000, 3_000);
        Self {
            objects: Arc::new(MemoryObjects::new(move || {
                UNIX_EPOCH + clock.lock().since(Timestamp::EPOCH)
            })),
            now,
            failures: rng.pick(&[0, 2, 10]),
            outage: begins..begins + Duration::from_secs(rng.pick(&[0, 0, 3])),
            losses: 0,
            rng: Arc::new(Mutex::new(rng)),
        }
    }

    /// Draws whether something happens, with this probability.
    pub(super) fn percent(&self, percent: u64) -> bool {
        self.rng.lock().percent(percent)
    }

    /// Returns the bucket with all faults, until those of the world end.
    pub(super) fn for_nodes(&self, world: &World) -> Bucket {
        Bucket::over(Arc::new(Faulty(self.clone(), world.clone())))
    }

    /// Returns the bucket without faults and delays.
    pub(super) fn for_restores(&self) -> Bucket {
        Bucket::over(self.objects.clone())
    }
}

impl fmt::Debug for SimStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} % are lost, {} % fail, and all in {:?}",
            self.losses, self.failures, self.outage
        )
    }
}

struct Faulty(SimStore, World);

impl Faulty {
    fn request<'a, T: Send + 'a>(
        &'a self,
        send: impl FnOnce(&'a MemoryObjects) -> Request<'a, T> + Send + 'a,
    ) -> Request<'a, T> {
        let Self(store, world) = self;
        async move {
            let (there, back, fails, takes_effect) = {
                let mut rng = store.rng.lock();
                let slowest = rng.pick(&[10, 10, 10, 300]);
                let is_down = store.outage.contains(&world.clock().elapsed());
                let fails = !world.healed() && (is_down || rng.percent(store.failures));
                let takes_effect = !fails || (!is_down && rng.percent(50));
                (
                    rng.millis(0, slowest),
                    rng.millis(0, 10),
                    fails,
                    takes_effect,
                )
            };
            let failure = || BucketError::new("the simulated store fails");
            tokio::time::sleep(there).await;
            if !takes_effect {
                return Err(failure());
            }
            *store.now.lock() = world.clock().now();
            let outcome = send(&store.objects).await;
            tokio::time::sleep(back).await;
            if fails { Err(failure()) } else { outcome }
        }
        .boxed()
    }
}

impl Objects for Faulty {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        let Self(store, world) = self;
        let is_data = ["/log/", "/base/", "/catalog/"]
            .iter()
            .any(|it| name.contains(it))
            && !name.contains("/gap-");
        if is_data && store.losses > 0 && !world.healed() && store.percent(store.losses) {
            world.count("object lost");
            return self.request(|_| futures::future::ok(()).boxed());
        }
        self.request(move |it| it.put(name, content))
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        self.request(move |it| it.get(name))
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        self.request(move |it| it.list(folder))
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        self.request(move |it| it.folders(folder))
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        self.request(move |it| it.delete(name))
    }
}
