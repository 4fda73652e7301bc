//! Removes the content of deleted task hubs in the background, and retries until that has succeeded.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use longhaul_types::HubId;
use tokio::time::Instant;

use super::HubRegistry;

/// Pause after a first failure, and the longest pause. It doubles with each failure in a row.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The content is removed a second time, this long after the first success, because a call that began before the
/// deletion, or a message between partitions, may have arrived late.
const SECOND_REMOVAL: Duration = Duration::from_secs(30);

/// The next attempt to remove the content of a hub.
struct Attempt {
    at: Instant,
    /// Whether an earlier attempt has succeeded.
    emptied: bool,
    /// How long to wait if this attempt fails.
    pause: Duration,
}

/// How often another node checks whether it has to remove the content from now on.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Removes the content of deleted hubs with `remove`, while `is_ours` returns true: only one node of the cluster does
/// it. Never returns.
///
/// A hub is dropped from the catalog after `remove` has succeeded twice. After a failure or a crash, `remove` is called
/// again for the whole hub. The other hubs are removed even if one always fails.
pub(crate) async fn run<R, E>(
    hubs: Arc<HubRegistry>,
    is_ours: impl Fn() -> bool,
    remove: impl Fn(HubId) -> R,
) where
    R: Future<Output = Result<(), E>>,
    E: fmt::Display,
{
    let mut attempts: BTreeMap<HubId, Attempt> = BTreeMap::new();
    let mut changes = hubs.retention();
    loop {
        if !is_ours() {
            attempts.clear();
            tokio::time::sleep(CHECK_INTERVAL).await;
            continue;
        }
        changes.mark_unchanged();
        for hub in hubs.being_deleted() {
            attempts.entry(hub).or_insert_with(Attempt::first);
        }
        let now = Instant::now();
        let due = attempts.iter().filter(|(_, attempt)| attempt.at <= now);
        let due: Vec<HubId> = due.map(|(hub, _)| *hub).collect();
        for hub in due {
            let outcome = remove(hub).await;
            let attempt = attempts.get_mut(&hub).expect("just seen");
            match outcome {
                Err(error) => {
                    tracing::debug!(
                        hub = hub.0,
                        %error,
                        "could not remove the content of a deleted task hub; retrying later"
                    );
                    attempt.failed();
                }
                Ok(()) if attempt.emptied => match hubs.removed(hub).await {
                    Ok(()) => {
                        attempts.remove(&hub);
                        tracing::info!(hub = hub.0, "removed the content of a deleted task hub");
                    }
                    Err(error) => {
                        tracing::debug!(
                            hub = hub.0,
                            %error,
                            "could not record a removed task hub in the catalog; retrying later"
                        );
                        attempt.failed();
                    }
                },
                Ok(()) => attempt.succeeded(),
            }
        }
        let next = attempts.values().map(|attempt| attempt.at).min();
        tokio::select! {
            Ok(()) = changes.changed() => {}
            () = until(next) => {}
        }
    }
}

impl Attempt {
    fn first() -> Self {
        Self {
            at: Instant::now(),
            emptied: false,
            pause: PAUSE_MIN,
        }
    }

    fn failed(&mut self) {
        self.at = Instant::now() + self.pause;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }

    fn succeeded(&mut self) {
        self.at = Instant::now() + SECOND_REMOVAL;
        self.emptied = true;
        self.pause = PAUSE_MIN;
    }
}

/// Waits until the given time. Never returns without one.
async fn until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use tokio::task::JoinHandle;

    use super::super::Creation;
    use super::super::testing::{Decided, follow, name};
    use super::*;

    /// Stands for the content of hubs. Records each removal with its time, and lets the first ones fail.
    #[derive(Clone, Default)]
    struct Content(Arc<Mutex<Called>>);

    #[derive(Default)]
    struct Called {
        failures_left: u32,
        calls: Vec<(Instant, HubId)>,
    }

    impl Content {
        fn failing(times: u32) -> Self {
            let content = Self::default();
            content.0.lock().failures_left = times;
            content
        }

        fn start(&self, hubs: &Arc<HubRegistry>) -> JoinHandle<()> {
            let content = self.clone();
            let remove = move |hub| {
                let mut called = content.0.lock();
                called.calls.push((Instant::now(), hub));
                let fails = called.failures_left > 0;
                called.failures_left = called.failures_left.saturating_sub(1);
                std::future::ready(match fails {
                    true => Err("no leader"),
                    false => Ok(()),
                })
            };
            tokio::spawn(run(hubs.clone(), || true, remove))
        }

        /// Returns the hub of each removal, and the time between the last two.
        fn calls(&self) -> (Vec<HubId>, Duration) {
            let calls = &self.0.lock().calls;
            let pause = match calls.as_slice() {
                [.., (before, _), (last, _)] => *last - *before,
                _ => Duration::ZERO,
            };
            (calls.iter().map(|(_, hub)| *hub).collect(), pause)
        }
    }

    fn hubs(decided: &Arc<Decided>) -> Arc<HubRegistry> {
        Arc::new(follow(decided, Creation::Explicit))
    }

    async fn being_deleted(hubs: &HubRegistry, hub: &str) -> HubId {
        let id = hubs.create(&name(hub)).await.expect("created");
        hubs.delete(&name(hub)).await.expect("deleted");
        id
    }

    /// Waits in simulated time until the content of all deleted hubs has been removed.
    async fn settled(hubs: &HubRegistry) {
        for _ in 0..10_000 {
            if hubs.being_deleted().is_empty() {
                return;
            }
            // tidy: the clock is paused
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("not removed: {:?}", hubs.being_deleted());
    }

    #[tokio::test(start_paused = true)]
    async fn deleted_hubs_are_removed_twice_and_then_forgotten() {
        let decided = Decided::new();
        let hubs = hubs(&decided);
        let before = being_deleted(&hubs, "before").await;
        let content = Content::default();
        let job = content.start(&hubs);
        settled(&hubs).await;
        let (calls, pause) = content.calls();
        assert_eq!(calls, [before, before]);
        assert!(pause >= SECOND_REMOVAL, "{pause:?}");

        let after = being_deleted(&hubs, "after").await;
        settled(&hubs).await;
        assert_eq!(content.calls().0, [before, before, after, after]);
        job.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn failed_removal_is_retried_with_growing_pauses() {
        let decided = Decided::new();
        let hubs = hubs(&decided);
        let hub = being_deleted(&hubs, "a").await;
        let content = Content::failing(20);
        let job = content.start(&hubs);
        // The job is aborted in the middle, as if the node were stopped.
        while content.calls().0.len() < 15 {
            assert_eq!(hubs.being_deleted(), [hub]);
            // tidy: the clock is paused
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let (calls, pause) = content.calls();
        assert!(calls.iter().all(|called| *called == hub));
        assert_eq!(pause, PAUSE_MAX);
        job.abort();
        assert!(job.await.expect_err("aborted").is_cancelled());
        drop(hubs);

        let hubs = self::hubs(&decided);
        assert_eq!(hubs.being_deleted(), [hub]);
        let job = content.start(&hubs);
        settled(&hubs).await;
        assert_eq!(content.calls().0.len(), 22);
        job.abort();
        assert!(self::hubs(&decided).being_deleted().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_node_removes() {
        let decided = Decided::new();
        let hubs = hubs(&decided);
        let hub = being_deleted(&hubs, "a").await;
        let responsible = Arc::new(std::sync::atomic::AtomicBool::new(false));
        let (ours, content) = (responsible.clone(), Content::default());
        let called = content.clone();
        let remove = move |hub| {
            called.0.lock().calls.push((Instant::now(), hub));
            std::future::ready(Ok::<(), &str>(()))
        };
        let is_ours = move || ours.load(std::sync::atomic::Ordering::Acquire);
        let job = tokio::spawn(run(hubs.clone(), is_ours, remove));
        // tidy: the clock is paused
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(content.calls().0.is_empty());
        responsible.store(true, std::sync::atomic::Ordering::Release);
        settled(&hubs).await;
        assert_eq!(content.calls().0, [hub, hub]);
        job.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn one_failing_removal_does_not_stop_the_others() {
        let decided = Decided::new();
        let hubs = hubs(&decided);
        let stuck = being_deleted(&hubs, "stuck").await;
        let other = being_deleted(&hubs, "other").await;
        let remove = move |hub| {
            std::future::ready(match hub == stuck {
                true => Err("too much waits"),
                false => Ok(()),
            })
        };
        let job = tokio::spawn(run(hubs.clone(), || true, remove));
        while hubs.being_deleted().contains(&other) {
            // tidy: the clock is paused
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(hubs.being_deleted(), [stuck]);
        job.abort();
    }
}
