//! Keeps the leases of workers from a graceful stop until the next start. Without them, running work would only be repeated, so no
//! error here stops the node.

use longhaul_cluster::durable_file::DurableFile;
use longhaul_dispatch::WorkerStreams;
use longhaul_routing::claims::{encode_stored_leases, restore_leases};
use longhaul_routing::{PendingResult, Router};

/// Stores the leases and the pending results, if the node has told its workers to reconnect.
pub(crate) fn store(file: &DurableFile, router: &Router) {
    if router.worker_streams().is_draining()
        && let Some(leases) = encode_stored_leases(router)
        && let Err(error) = file.replace(&leases)
    {
        tracing::warn!(%error, "could not store the leases of workers; their running work may be repeated after the next start");
    }
}

/// Restores the leases, and empties the file, because they are outdated after a later crash. Must be called before any replica starts.
/// Returns the results that were pending.
pub(crate) fn restore(file: &DurableFile, streams: &WorkerStreams) -> Vec<PendingResult> {
    let restored = file.read().map_err(|it| it.to_string()).and_then(|stored| {
        let Some(stored) = stored.filter(|it| !it.is_empty()) else {
            return Ok(Vec::new());
        };
        let restored = restore_leases(streams, &stored);
        file.replace(&[]).map_err(|it| it.to_string()).and(restored)
    });
    restored.unwrap_or_else(|error| {
        tracing::warn!(
            error,
            "could not restore the leases of workers; their running work may be repeated"
        );
        Vec::new()
    })
}
