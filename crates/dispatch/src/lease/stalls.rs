//! Keeps new items from streams whose turns other workers had to take over.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_types::{NodeId, PartitionId, Timestamp};

use super::{Holder, Lease, LeaseId};
use crate::{StreamAddress, StreamState};

/// How long a stream that has lost a turn and completes nothing gets no new items. By then, its node has found out whether
/// the worker responds to pings.
const STALL: Duration = Duration::from_secs(40);

/// The streams that are stalled because of a turn of one partition.
#[derive(Debug, Default)]
pub(crate) struct Stalls(Vec<Stall>);

/// A stream that has lost a turn. It gets no new items until its worker responds, or this is dropped.
#[derive(Debug)]
struct Stall {
    stream: Arc<StreamState>,
    since: Timestamp,
    /// The lease of that turn, and its instance.
    lease: LeaseId,
    key: InstanceKey,
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.stream.stalls.fetch_sub(1, Ordering::Relaxed);
        self.stream.waker.wake();
    }
}

impl Stalls {
    /// Stalls the stream of a turn that was taken over, unless its worker has sent any response since it got that turn.
    pub(crate) fn begin(&mut self, partition: PartitionId, lease: Lease, now: Timestamp) {
        let Holder::Connected(stream) = lease.holder else {
            return;
        };
        if stream.responded_at.load(Ordering::Relaxed) > lease.since.seconds {
            return;
        }
        if !stream.is_stalled() {
            tracing::info!(
                %partition,
                instance = %lease.item.key().id,
                worker = stream.spec.worker_id,
                "a worker has completed nothing for a while; other workers get its turns"
            );
        }
        stream.stalled_at.fetch_max(now.seconds, Ordering::Relaxed);
        stream.stalls.fetch_add(1, Ordering::Relaxed);
        self.0.push(Stall {
            stream,
            since: now,
            lease: lease.id,
            key: lease.item.key().clone(),
        });
    }

    /// Ends the stalls that are over. Their streams get work again with the next repeated wake-up, also from other partitions.
    pub(crate) fn expire(&mut self, now: Timestamp) {
        self.0.retain(|it| {
            now.since(it.since) < STALL
                && it.stream.responded_at.load(Ordering::Relaxed) < it.since.seconds
        });
    }

    /// Ends the stall of a stream whose late response shows that its worker lives. `matches_response` gets the lease and the instance of
    /// each turn.
    pub(crate) fn note_response(
        &mut self,
        now: Timestamp,
        matches_response: impl Fn(LeaseId, &InstanceKey) -> bool,
    ) {
        if let Some(index) = self
            .0
            .iter()
            .position(|it| matches_response(it.lease, &it.key))
        {
            let Stall { stream, .. } = &self.0.swap_remove(index);
            let at = stream.stalled_at.load(Ordering::Relaxed).max(now.seconds);
            stream.responded_at.fetch_max(at, Ordering::Relaxed);
        }
    }

    /// Returns the stalled streams. `here` is this node.
    pub(crate) fn streams(&self, here: NodeId) -> Vec<StreamAddress> {
        let stalled = self.0.iter().filter(|it| it.stream.is_stalled());
        stalled.map(|it| it.stream.address(here)).collect()
    }
}
