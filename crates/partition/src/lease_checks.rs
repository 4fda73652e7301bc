//! The job that checks a leader's leases at intervals, and updates the numbers that change without a log entry.

use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::HeldItems;

use crate::core::Shared;

/// How often overdue leases are looked for.
const OVERDUE_INTERVAL: Duration = Duration::from_secs(5);

/// Runs the checks. Never returns.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(OVERDUE_INTERVAL).await;
        check_leases(&shared);
        if !shared.overdue_classes().is_empty()
            && let Some(worker_streams) = shared.node.worker_streams.upgrade()
        {
            worker_streams.request_idle_check();
        }
        // Leases, delays and task queues also change without a log entry.
        shared.with_leader(|leader, _, _| {
            leader.count_memory();
            Ok(())
        });
        shared.command_rate.update(OVERDUE_INTERVAL);
    }
}

/// Ends the leases that have lasted too long, because their workers may have lost the items without a notice, and offers slow
/// turns to other streams. Must be called every [`OVERDUE_INTERVAL`].
fn check_leases(shared: &Shared) {
    let (config, worker_streams) = (&shared.node.config, shared.node.worker_streams.upgrade());
    let overdue = shared.with_dispatcher(|dispatcher| {
        dispatcher.release_idle();
        dispatcher.sweep();
        let overdue = dispatcher.take_back_overdue(|kind| config.lease_max(kind));
        dispatcher.check_leases(config.slow_turn_after);
        if let Some(worker_streams) = &worker_streams {
            dispatcher.update_reconnections(worker_streams.leases(), worker_streams.run_times());
        }
        dispatcher.take_back_reconnecting();
        HeldItems(dispatcher).tick();
        overdue
    });
    for item in overdue.unwrap_or_default() {
        tracing::warn!(
            partition = %shared.id,
            hub = item.key().hub.0,
            instance = %item.key().id,
            kind = item.kind().name(),
            "a work item was leased for too long and is offered again"
        );
    }
}
