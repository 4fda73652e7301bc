//! Leases across leaders: see `dispatcher/takeover.rs` in [`longhaul_dispatch`].

use std::time::Duration;

use crate::partition::Partition;

/// Pause between two checks whether the leases of earlier leaders are known.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);

impl Partition {
    /// Waits until all nodes have reported the leases of their streams, and offers the activities that are not leased.
    pub(crate) async fn offer_withheld(&self) {
        if let Some(worker_streams) = self.shared.worker_streams.upgrade() {
            worker_streams.report_leases(self).await;
        }
        self.shared.with_leader(|leader, _, notifications| {
            leader.offer_withheld(notifications);
            Ok(())
        });
    }

    /// Takes back the items of workers that have not reconnected in time, and offers them again.
    pub(crate) fn take_back_reconnecting(&self) {
        let now = self.shared.now();
        self.shared.with_leader(|leader, _, notifications| {
            leader.dispatcher.time_is(now.at);
            let delayed = leader.dispatcher.take_back_reconnecting();
            leader.delay(delayed, notifications);
            Ok(())
        });
    }

    /// Waits until this leader knows which items are leased. Before that, it may not know an item that a worker
    /// abandons.
    pub async fn leases_known(&self) {
        while self.is_withholding() {
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Returns whether this replica leads, and does not know the leases of earlier leaders yet.
    fn is_withholding(&self) -> bool {
        self.shared
            .with_leader(|leader, _, _| Ok(leader.is_withholding()))
            .unwrap_or(false)
    }
}
