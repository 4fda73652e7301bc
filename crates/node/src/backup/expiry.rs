//! Tries all kinds of requests at the start. On the leader of the meta group, then deletes what no restorable time needs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_backup::in_bucket::{Description, Inventory, Millis, Record, Source, expired};
use longhaul_cluster::meta::Meta;
use longhaul_types::NodeId;
use tokio::time::{Instant, sleep};

use super::Shared;

/// The longest time between two runs. Each lists all objects.
const INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);

/// Number of objects that are deleted at a time.
const DELETIONS_AT_ONCE: usize = 16;

/// Never returns.
pub(super) async fn run(shared: Arc<Shared>, meta: Meta, cluster: String, node: NodeId) {
    let (interval, keep) = (shared.settings.interval, shared.settings.keep);
    let (mut due, mut pause) = (Instant::now(), interval);
    let (mut is_probed, mut was_known) = (false, false);
    loop {
        // Repeated while a request fails, so that health shows when it works again.
        if !is_probed || shared.metered.error().is_some() {
            is_probed = probe(&shared, node).await.is_ok();
        }
        if was_known && shared.stored.lock().is_none() {
            (due, pause) = (Instant::now(), interval);
        }
        if !meta.leadership().borrow().is_leader {
            (*shared.stored.lock(), due, pause) = (None, Instant::now(), interval);
        } else if is_probed && due <= Instant::now() {
            match delete_expired(&shared, &cluster, node).await {
                // Often at first, so that the status of a new backup soon has its size.
                Ok(()) => pause = (pause * 2).min(INTERVAL_MAX).min(keep / 4).max(interval),
                Err(error) => tracing::debug!(%error, "could not delete expired objects"),
            }
            due = Instant::now() + pause;
        }
        was_known = shared.stored.lock().is_some();
        sleep(interval).await;
    }
}

/// Writes, reads, lists and deletes an object. Returns the time of the store's clock.
async fn probe(shared: &Shared, node: NodeId) -> anyhow::Result<Millis> {
    let (bucket, folder) = (&shared.bucket, format!("probe-{node}"));
    let name = format!("{folder}/object");
    bucket.put(&name, Bytes::from_static(b"probe")).await?;
    bucket.get(&name).await?;
    let listed = bucket.list(&folder).await?;
    bucket.delete(&name).await?;
    Ok(listed.first().context("it is not listed")?.written.into())
}

async fn delete_expired(shared: &Shared, cluster: &str, node: NodeId) -> anyhow::Result<()> {
    let described = shared.bucket.get(Description::NAME).await?;
    let Some(description) = described.and_then(|it| Description::decode(&it).ok()) else {
        shared.must_describe.store(true, Ordering::Relaxed);
        *shared.stored.lock() = None;
        anyhow::bail!("the backup has no description");
    };
    let source = Source {
        id: cluster.to_owned(),
        bucket: shared.bucket.clone(),
        description,
    };
    let inventory = Inventory {
        safe: source
            .safe_time()
            .await?
            .0
            .context("there is no safe time")?,
        timeline: source.timeline().await?.0,
        objects: shared.bucket.list("").await?,
    };
    // Only if the clocks of both the node and the store are ahead is anything deleted too early.
    let now = Millis::from(shared.clock.for_deletion()).min(probe(shared, node).await?);
    let horizon = now - shared.settings.keep;
    let expired = expired(&inventory, horizon);
    let deleted: u64 = expired.iter().map(|it| it.bytes).sum();
    let deletions = Vec::from_iter(expired.iter().map(|it| it.name.clone()));
    let deletions = stream::iter(deletions).map(|name| shared.bucket.delete(&name));
    deletions
        .buffered(DELETIONS_AT_ONCE)
        .try_collect::<()>()
        .await?;

    let timeline = match deleted {
        0 => inventory.timeline,
        _ => source.timeline().await?.0,
    };
    let first = timeline.windows(inventory.safe).first().map(|it| it.from);
    let bytes: u64 = inventory.objects.iter().map(|it| it.bytes).sum();
    *shared.stored.lock() = Some((first.context("there is no base")?, bytes - deleted));
    Ok(())
}
