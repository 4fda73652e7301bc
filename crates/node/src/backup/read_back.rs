//! Reads the backup back for the checker, again and again, at a limited rate and with pauses that limit its cost.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use longhaul_backup::in_bucket::{Millis, ReadError, Source, Timeline};
use longhaul_bucket::{Bucket, BucketError, Listed, Objects, Request};
use longhaul_cluster::meta::Meta;
use longhaul_recovery::{Flaw, read_back};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Shared;

/// Limits of one pass.
const GETS_PER_SECOND: u32 = 50;
const BYTES_PER_SECOND: f64 = (4 << 20) as f64;

/// How often a request is sent before its pass is given up.
const ATTEMPTS: u32 = 10;

/// The price of a list, in gets.
const LIST_PRICE: u32 = 12;

/// On average, there is one get for so many uploads of the cluster.
const UPLOADS_PER_GET: u32 = 2;

/// On average, at most so much is read, unless that would take longer than the bases stay.
const AVERAGE_BYTES_PER_SECOND: u64 = 16 << 10;

/// The passes of one checker.
#[derive(Default)]
pub(super) struct ReadBack {
    restart: Notify,
    end_of_pause: Notify,
    findings: Mutex<Findings>,
}

/// The news for the checker.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) flaws: Vec<Flaw>,
    /// Whether the description or the catalog is damaged.
    pub(super) lacks_catalog: bool,
    /// Whether a pass has ended. It has left out the bases that are no longer listed.
    pub(super) has_ended: bool,
}

/// The requests of a pass.
#[derive(Clone, Copy, Default)]
struct Cost {
    gets: u32,
    bytes: u64,
}

impl Cost {
    /// Returns the pause after the pass, in a cluster of so many nodes.
    fn pause(self, nodes: u32, settings: &longhaul_config::Backup) -> Duration {
        let by_requests = settings.interval * self.gets * UPLOADS_PER_GET / nodes.max(1);
        let by_bytes = Duration::from_secs(self.bytes / AVERAGE_BYTES_PER_SECOND);
        by_requests.max(by_bytes).min(settings.keep / 2)
    }
}

impl ReadBack {
    /// Begins a pass now, because there is a sign of damage or of its repair.
    pub(super) fn begin_again(&self) {
        self.restart.notify_one();
    }

    /// Begins a pass now, or after the present one. So passes also end while objects keep disappearing.
    pub(super) fn end_pause(&self) {
        self.end_of_pause.notify_one();
    }

    pub(super) fn take_findings(&self) -> Findings {
        std::mem::take(&mut self.findings.lock())
    }

    /// Never returns.
    pub(super) async fn run(&self, shared: &Shared, meta: &Meta) {
        let mut pause = first_pause(shared).await;
        loop {
            let pass = async {
                drop(timeout(pause, self.end_of_pause.notified()).await);
                self.pass(shared).await
            };
            pause = tokio::select! {
                biased;
                () = self.restart.notified() => Duration::ZERO,
                cost = pass => {
                    let nodes = meta.catalog().borrow().as_ref().map_or(1, |it| it.members.present().count());
                    let has_failed = shared.checking.lock().as_ref().is_some_and(|it| it.read_back_error.is_some());
                    let pause = cost.pause(nodes as u32, &shared.settings);
                    if has_failed { pause / ATTEMPTS } else { pause }
                }
            };
        }
    }

    async fn pass(&self, shared: &Shared) -> Cost {
        let (known, began) = (restorable_bases(shared).await, Instant::now());
        let paced = Arc::new(Paced {
            bucket: shared.bucket.clone(),
            retry_after: shared.settings.interval,
            cost: Mutex::default(),
        });
        let on_flaw = |flaw| {
            // After that time, the object may have expired.
            if began.elapsed() < shared.settings.keep {
                self.findings.lock().flaws.push(flaw);
                shared.has_news.notify_one();
            }
        };
        let outcome =
            match Source::open_folder(Bucket::over(paced.clone()), &shared.source.id).await {
                Ok(source) => read_back(&source, &known, on_flaw).await,
                Err(error) => Err(error),
            };
        if outcome == Ok(true) {
            shared.exchange.lock().note_times(shared.now().0, 0);
        }
        if let Some(checking) = &mut *shared.checking.lock() {
            checking.read_back_error = outcome
                .clone()
                .err()
                .filter(|it| matches!(it, ReadError::Bucket(_)));
        }
        let mut findings = self.findings.lock();
        findings.lacks_catalog |= matches!(outcome, Err(ReadError::Damage(_)));
        findings.has_ended = true;
        *paced.cost.lock()
    }
}

/// Waits until the checker has found a safe time, and returns its bases.
async fn restorable_bases(shared: &Shared) -> Timeline {
    loop {
        let has_safe_time = shared.exchange.lock().result.safe > 0;
        if let Some(checking) = shared.checking.lock().as_ref().filter(|_| has_safe_time) {
            return checking.timeline.clone();
        }
        sleep(shared.settings.interval / 4).await;
    }
}

/// Returns about the rest of the previous checker's pause, so that a change of leaders does not download everything again.
async fn first_pause(shared: &Shared) -> Duration {
    let timeline = restorable_bases(shared).await;
    let bytes = timeline
        .bases_for(Millis::MAX)
        .into_iter()
        .flatten()
        .map(|it| it.1.bytes)
        .sum();
    let last = Millis(shared.exchange.lock().result.read_back);
    Cost { gets: 0, bytes }
        .pause(1, &shared.settings)
        .saturating_sub(shared.now().since(last))
}

/// Slows the requests down, counts them, and repeats those that fail, because a pass may take hours.
struct Paced {
    bucket: Bucket,
    retry_after: Duration,
    cost: Mutex<Cost>,
}

impl Paced {
    async fn repeat<'a, T>(
        &'a self,
        price: u32,
        send: impl Fn() -> Request<'a, T>,
    ) -> Result<T, BucketError> {
        self.cost.lock().gets += price;
        for _ in 1..ATTEMPTS {
            match send().await {
                Err(error) if !error.is_forbidden => sleep(self.retry_after).await,
                outcome => return outcome,
            }
        }
        send().await
    }
}

impl Objects for Paced {
    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        async move {
            let began = Instant::now();
            let object = self.repeat(1, || self.bucket.get(&name)).await?;
            let bytes = object.as_ref().map_or(0, Bytes::len);
            self.cost.lock().bytes += bytes as u64;
            let share = Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND);
            sleep_until(began + share.max(Duration::from_secs(1) / GETS_PER_SECOND)).await;
            Ok(object)
        }
        .boxed()
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        async move {
            self.repeat(LIST_PRICE, || self.bucket.list(&folder).boxed())
                .await
        }
        .boxed()
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        async move {
            self.repeat(LIST_PRICE, || self.bucket.folders(&folder).boxed())
                .await
        }
        .boxed()
    }

    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        self.bucket.put(&name, content)
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        self.bucket.delete(&name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_grows_with_requests_and_bytes_up_to_the_age_of_a_base() {
        let settings = longhaul_config::Config::server().backup;
        for (gets, bytes, nodes, seconds) in [
            (120, 0, 1, 1_200),
            (120, 0, 3, 400),
            (120, 1 << 30, 3, 65_536),
            (120, 1 << 40, 3, 302_400),
        ] {
            assert_eq!(
                Cost { gets, bytes }.pause(nodes, &settings),
                Duration::from_secs(seconds)
            );
        }
    }
}
