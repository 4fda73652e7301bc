//! Leases across leaders: see `dispatcher/takeover.rs` in [`longhaul_dispatch`].

use std::time::Duration;

use longhaul_dispatch::claims::LeasesRequest;
use longhaul_dispatch::{HostedPartition, LeaseId, Superseded};
use longhaul_engine::InstanceKey;

use crate::completion_guard::CompletionGuard;
use crate::core::Shared;
use crate::leases::ActivityLease;
use crate::partition::Partition;

/// Pause between two checks whether the leases of earlier leaders are known.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);

/// Waits until all nodes have reported the leases of their streams to `hosted`, and offers the items that are not leased.
pub(crate) async fn offer_withheld(shared: &Shared, hosted: &dyn HostedPartition) {
    let asking = shared.with_leader(|leader, _, _| {
        Ok((leader.awaits_leases() && !leader.is_superseded()).then_some(leader.term))
    });
    let Some(term) = asking.flatten() else {
        return;
    };
    if let Some(worker_streams) = shared.node.worker_streams.upgrade() {
        worker_streams.report_leases(hosted, term).await;
    }
    shared.with_leader(|leader, _, _| {
        leader.offer_withheld();
        Ok(())
    });
}

impl Partition {
    /// Gives up the work of the leader here, if the sender of a request has taken over any of it.
    ///
    /// A replica with a slow disk learns of a successor, or applies a split, only after the new leader has stopped waiting for
    /// leases. So the leader's state is replaced at once by one that leases nothing. Calls wait for their outcome as before.
    pub(crate) fn yield_to(&self, request: &LeasesRequest) {
        let has_yielded = self.shared.yield_if(|leader| {
            !leader.is_superseded() && request.supersedes(self.id(), self.range(), leader.term)
        });
        if has_yielded {
            tracing::debug!(partition = %self.id(), ?request, "another leader has taken over work; leasing no more");
        }
    }

    /// Takes over the lease of a batch whose completion has arrived, if an earlier leader gave it and no other worker has the batch.
    pub fn take_over_completed(&self, key: &InstanceKey, id: LeaseId) {
        self.shared.with_leader(|leader, tables, _| {
            leader.dispatcher.take_over_completed(tables, key, id)
        });
    }

    /// Begins the completion of an activity with the successful result of a delivery whose lease has ended. Returns `None` if the
    /// activity has a result.
    #[must_use]
    pub fn superseded_activity(
        &self,
        key: &InstanceKey,
        delivery: Superseded,
    ) -> Option<ActivityLease> {
        let (id, activity) = self.shared.with_leader(|leader, tables, _| {
            leader.dispatcher.superseded_activity(tables, key, delivery)
        })??;
        Some(ActivityLease {
            worker: None,
            activity,
            guard: CompletionGuard::new(self.shared.clone(), id),
        })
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
