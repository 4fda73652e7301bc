//! Ends an upgrade: once the catalog says that all nodes run this release, raises the format of the data directory, and lets
//! the partitions follow the rules of this release.

use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::Catalog;
use longhaul_engine::FeatureLevel;
use longhaul_partition::WeakPartitions;
use longhaul_replication::BlockingThread;
use longhaul_routing::PROTOCOL_OF_0_3;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::data_dir::FormatRaiser;

/// Pause before the format is written again, for example on a full disk.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Returns the level that all nodes of a cluster support.
pub fn level(catalog: &Catalog) -> FeatureLevel {
    match catalog.protocol {
        PROTOCOL_OF_0_3.. => FeatureLevel::V0_3,
        _ => FeatureLevel::V0_2,
    }
}

/// Starts the job. It calls `then` and ends when the upgrade is over.
pub(crate) fn finish_when_possible(
    mut catalog: watch::Receiver<Arc<Catalog>>,
    format: FormatRaiser,
    partitions: WeakPartitions,
    then: impl FnOnce() + Send + 'static,
    blocking: BlockingThread,
) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        if catalog
            .wait_for(|it| level(it) == FeatureLevel::CURRENT)
            .await
            .is_err()
        {
            return;
        }
        // Earlier releases cannot read the catalog any more, so the format only gives them a clear error.
        if let Some(partitions) = partitions.upgrade() {
            partitions.allow_level(FeatureLevel::CURRENT);
        }
        then();
        loop {
            let format = format.clone();
            match blocking.run(move || format.raise()).await {
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot record the new format of the data directory; retrying in 5 s")
                }
                Ok(Ok(())) | Err(_) => return,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }))
}
