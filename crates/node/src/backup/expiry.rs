//! Tries all kinds of requests at the start. On the leader of the meta group, then deletes what no restorable time needs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use longhaul_backup::in_bucket::{Expiry, Millis, names};
use longhaul_bucket::{BucketError, Listed};
use longhaul_cluster::meta::Meta;
use longhaul_types::NodeId;
use tokio::time::{Instant, sleep};

use super::Shared;

/// The longest time between two runs.
const INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);

/// A probe is deleted no earlier, because some stores allow one change of an object in a second.
const PROBE_AGE: Duration = Duration::from_secs(3);

/// The contents of the bucket after an expiry.
#[derive(Clone, Copy, Default)]
pub(super) struct Stored {
    /// The oldest restorable time.
    pub(super) from: Millis,
    /// The restorable times before and after the last gap that has ended.
    pub(super) last_gap: Option<[Millis; 2]>,
    /// Size of all objects.
    pub(super) bytes: u64,
}

/// Never returns.
pub(super) async fn run(shared: Arc<Shared>, meta: Meta, node: NodeId) {
    let (interval, keep) = (shared.settings.interval, shared.settings.keep);
    let (mut due, mut pause) = (Instant::now(), interval);
    let (mut is_probed, mut was_known) = (false, false);
    let mut expiry = Expiry::default();
    loop {
        // Repeated while a request fails, so that health shows when it works again.
        if !is_probed || shared.metered.error().is_some() {
            is_probed = probe(&shared, node).await.is_ok();
        }
        if was_known && shared.stored.lock().is_none() {
            (due, pause, expiry) = (Instant::now(), interval, Expiry::default());
        }
        if !meta.leadership().borrow().is_leader {
            (*shared.stored.lock(), due, pause) = (None, Instant::now(), interval);
            expiry.rejection = None;
        } else if is_probed && due <= Instant::now() {
            match delete_expired(&shared, &mut expiry, node).await {
                // Often at first, so that the status of a new backup soon has its size.
                Ok(()) => pause = (pause * 2).min(INTERVAL_MAX).min(keep / 4).max(interval),
                Err(error) => tracing::debug!(%error, "could not delete expired objects"),
            }
            due = Instant::now() + pause;
        }
        *shared.forbidden_deletion.lock() = expiry.rejection.as_ref().map(ToString::to_string);
        was_known = shared.stored.lock().is_some();
        sleep(interval).await;
    }
}

/// Writes, reads and lists a new object, and deletes the earlier ones. Returns the time of the store's clock.
async fn probe(shared: &Shared, node: NodeId) -> anyhow::Result<Millis> {
    let (folder, name) = names::probe(&node.to_string(), shared.now());
    shared
        .bucket
        .put(&name, Bytes::from_static(b"probe"))
        .await?;
    shared.bucket.get(&name).await?;
    let listed = shared.bucket.list(&folder).await?;
    let now = Millis::from(
        listed
            .iter()
            .find(|it| it.name == name)
            .context("it is not listed")?
            .written,
    );
    delete_probes(shared, listed, now - PROBE_AGE).await?;
    Ok(now)
}

/// Deletes the probes from before `time`, as far as the bucket allows it.
async fn delete_probes(
    shared: &Shared,
    mut probes: Vec<Listed>,
    time: Millis,
) -> Result<(), BucketError> {
    probes.retain(|it| Millis::from(it.written) < time);
    for probe in probes {
        match shared.bucket.delete(&probe.name).await {
            Err(error) if error.is_forbidden => break,
            deleted => deleted?,
        }
    }
    Ok(())
}

async fn delete_expired(shared: &Shared, expiry: &mut Expiry, node: NodeId) -> anyhow::Result<()> {
    let source = &shared.source;
    // The damage that the checker knows keeps the older bases that stand in for it.
    let known = shared
        .checking
        .lock()
        .as_ref()
        .map(|it| it.timeline.clone());
    let checked = shared.exchange.lock().safe_time();
    let safe = Millis::unless_zero(checked.0).filter(|_| known.is_some());
    let safe = safe.context("there is no restorable time")?;
    let timeline = source.timeline_after(&known.unwrap_or_default()).await?;
    // Only if the clocks of both the node and the store are ahead is anything deleted too early.
    let now = Millis::from(shared.clock.for_deletion()).min(probe(shared, node).await?);
    let bytes = expiry
        .run(source, &timeline, safe, now - shared.settings.keep)
        .await?;
    let windows = source.timeline_after(&timeline).await?.windows(safe);
    *shared.stored.lock() = Some(Stored {
        from: windows.first().context("there is no base")?.from,
        last_gap: windows
            .last_chunk()
            .map(|[before, after]| [before.to, after.from]),
        bytes,
    });
    for folder in shared.bucket.folders("").await? {
        if folder.starts_with(names::PROBES) {
            delete_probes(shared, shared.bucket.list(&folder).await?, now - PROBE_AGE).await?;
        }
    }
    Ok(())
}
