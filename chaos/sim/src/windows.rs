//! Notices written work items that stay in a leader's memory outside its windows, where nothing limits their number.

use std::time::Duration;

use longhaul_partition::WeakPartitions;
use longhaul_partition::testing::items_outside_windows;

use crate::world::World;

/// How often the leaders are checked.
const INTERVAL: Duration = Duration::from_millis(500);

/// Checks the leaders of a node for as long as it runs.
pub(crate) async fn watch(world: World, partitions: WeakPartitions) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(partitions) = partitions.upgrade() else {
            return;
        };
        let hosted = partitions.all_hosted();
        let items = Vec::from_iter(hosted.iter().flat_map(items_outside_windows).flatten());
        if !items.is_empty() {
            let text = format!("no window has {items:?}");
            return world.broken("written work leaves memory", text);
        }
    }
}
