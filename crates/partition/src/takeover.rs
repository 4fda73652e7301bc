//! Leases across leaders: see `dispatch/dispatcher/takeover.rs`.

use std::sync::Arc;
use std::time::Duration;

use crate::dispatch::{StreamLease, StreamLeases, StreamState, Takeover};
use crate::partition::Partition;

/// Pause between two checks whether the leases of earlier leaders are known.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);

impl Partition {
    /// Returns the leases of this partition that streams of this node hold.
    pub(crate) fn leases_here(&self, leases: &StreamLeases) -> Vec<StreamLease> {
        leases.in_range(self.range())
    }

    /// Returns the leases that no other node knows.
    pub(crate) fn leases_known_here(&self) -> Vec<StreamLease> {
        let leases = self
            .shared
            .with_leader(|leader, _, _| Ok(leader.dispatcher.leases_known_here()));
        leases.unwrap_or_default()
    }

    /// Takes over a lease that an earlier leader gave. `stream` is the worker's stream, or `None` while the worker
    /// reconnects.
    pub(crate) fn take_over(
        &self,
        lease: &StreamLease,
        stream: Option<&Arc<StreamState>>,
    ) -> Takeover {
        let taken_over = self
            .shared
            .with_leader(|leader, tables, _| leader.dispatcher.take_over(tables, lease, stream));
        taken_over.unwrap_or(Takeover::Declined)
    }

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

    /// Handles the loss of a stream whose node stops, so that its worker connects to another one.
    pub(crate) fn stream_reconnects(&self, stream: u64) {
        let now = self.shared.now();
        self.shared.with_leader(|leader, tables, notifications| {
            leader.dispatcher.time_is(now.at);
            let delayed = leader.dispatcher.stream_reconnects(stream);
            leader.delay(delayed, notifications);
            leader.reconsider_released(tables, now, notifications)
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
