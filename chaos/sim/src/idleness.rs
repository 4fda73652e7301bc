//! Notices ready work that is not handed out although workers are idle, which means that a wake-up was lost.

use std::time::Duration;

use longhaul_partition::{Partition, Partitions};

use crate::world::World;

/// How often the queues are checked.
const INTERVAL: Duration = Duration::from_millis(100);

/// Number of consecutive checks in which work may be ready while none is handed out. Without faults, workers need only
/// a fraction of this time.
const LOOKS_MAX: u32 = 20;

/// Returns whether a leader has an item in any state. Its stats and its streams do not count those that are delayed, are held, have
/// a permit, or are on their way to another node.
pub(crate) fn has_work(partition: &Partition) -> bool {
    let backlog = partition.diagnostics().backlog(None).unwrap_or_default();
    let mut rows = backlog.iter();
    rows.any(|work| {
        work.queued + work.out + work.delayed > 0 || work.held.iter().any(|it| it.items > 0)
    })
}

/// Checks the queues for as long as the process lives. Only for times without faults: then no worker is busy for long,
/// so work can only stay ready if no stream was woken for it.
pub(crate) async fn watch(world: World, partitions: Partitions) {
    let mut looks = 0;
    let mut handed_out = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let queued: u64 = partitions
            .all_hosted()
            .iter()
            .map(|it| it.diagnostics().stats().queued)
            .sum();
        let before = std::mem::replace(&mut handed_out, world.handed_out());
        looks = if queued > 0 && before == handed_out {
            looks + 1
        } else {
            0
        };
        if looks == LOOKS_MAX {
            let text =
                format!("{queued} items are ready, and none was handed out during {looks} checks");
            return world.broken("ready work is handed out at once", text);
        }
    }
}
