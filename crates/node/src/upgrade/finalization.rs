//! Finalizes an upgrade: once the catalog records the level of this release, lets the partitions follow its rules, and raises the
//! format of the data directory.

use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::Catalog;
use longhaul_config::Config;
use longhaul_partition::WeakPartitions;
use longhaul_replication::BlockingThread;
use longhaul_types::FeatureLevel;
use tokio::sync::watch;

use crate::data_dir::{DataDir, FileError, FormatRaiser};
use crate::formats::Formats;

/// Pause before the format is written again, for example on a full disk.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Records which release's features the node may use from now on, and warns if `node.compatible_with` was set too late.
///
/// # Errors
/// The directory cannot be read or written.
pub(crate) fn note_release(config: &Config, data: &DataDir) -> Result<(), FileError> {
    if data.has_used_newer(config.node.compatible_with.protocol())? {
        tracing::warn!(
            compatible_with = %config.node.compatible_with,
            "this node has already run with features that the release in node.compatible_with lacks, so that release may be unable to read its data"
        );
    }
    Ok(())
}

/// Waits until the cluster has the level of this release, and finalizes the upgrade on this node.
pub(crate) async fn run(
    mut catalog: watch::Receiver<Arc<Catalog>>,
    raiser: FormatRaiser,
    partitions: WeakPartitions,
    blocking: BlockingThread,
) {
    let is_current = catalog.wait_for(|it| it.level() == FeatureLevel::CURRENT);
    if is_current.await.is_err() {
        return;
    }
    // Partitions need not wait for the format, because the previous release rejects the level itself.
    if let Some(partitions) = partitions.upgrade() {
        partitions.allow_level(FeatureLevel::CURRENT);
    }
    loop {
        let raiser = raiser.clone();
        let raised = blocking.run(move || raiser.raise(Formats::NEWEST.directory));
        // The write is only lost if the runtime is shutting down.
        let Ok(Err(error)) = raised.await else { return };
        tracing::warn!(%error, "cannot record the new format of the data directory; retrying in 5 s");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
