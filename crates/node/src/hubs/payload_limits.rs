//! Gives the services of the SDKs the limits for payloads that task hubs have of their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_cluster::catalog::Catalog;
use longhaul_config::ByteCount;
use longhaul_frontend::PayloadLimits;
use longhaul_partition::Partitions;
use longhaul_types::HubId;
use tokio::sync::watch;

/// Returns the limits of task hubs for payloads, which follow the catalog until the node stops. When a task hub's limit changes, its
/// held signals are tried again.
pub(crate) fn follow(
    catalog: &watch::Receiver<Arc<Catalog>>,
    partitions: &Partitions,
) -> PayloadLimits {
    let (mut catalog, partitions) = (catalog.clone(), partitions.downgrade());
    let (sender, limits) = watch::channel(limits_in(&catalog.borrow_and_update()));
    tokio::spawn(async move {
        while catalog.changed().await.is_ok() {
            let new = limits_in(&catalog.borrow_and_update());
            let old = sender.send_replace(new.clone());
            let Some(partitions) = partitions.upgrade() else {
                continue;
            };
            for hub in old.keys().chain(new.keys()) {
                if old.get(hub) != new.get(hub) {
                    partitions.retry_held_entities(*hub);
                }
            }
        }
    });
    PayloadLimits(limits)
}

fn limits_in(catalog: &Catalog) -> BTreeMap<HubId, usize> {
    let hubs = catalog.hubs.list();
    hubs.filter_map(|hub| Some((hub.id, ByteCount(hub.settings.payload_bytes?).as_usize())))
        .collect()
}
