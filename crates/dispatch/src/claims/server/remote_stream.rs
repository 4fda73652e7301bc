//! Represents a worker stream of another node at the leader, and holds its leases.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use longhaul_types::{HashRange, HubId, PartitionId};

use super::notices::Notices;
use super::subscription::Subscription;
use crate::claims::messages::Polled;
use crate::claims::transport::LinkId;
use crate::worker_streams::first_priority;
use crate::{
    AbandonDelay, Claimed, Foreign, HostedPartition, Profile, Share, StreamLease, StreamSpec,
    StreamState, Tokens, WorkKind, WorkerStreams,
};

/// A stream that is open on another node. When it is dropped, the stream is lost, and its items are offered again.
#[derive(Debug)]
pub(super) struct RemoteStream {
    pub(super) state: Arc<StreamState>,
    worker_streams: WorkerStreams,
}

impl RemoteStream {
    /// Opens the stream with this number on the calling node, which gets a notice for each slot that is free again.
    pub(super) fn open(
        worker_streams: &WorkerStreams,
        notices: Arc<Notices>,
        caller: LinkId,
        number: u64,
        profile: &Profile,
    ) -> Self {
        let spec = StreamSpec {
            hub: profile.hub,
            worker_id: None,
            // The stream's own node limits the number of its items.
            limits: [u32::MAX; 3],
            filters: profile.filters.clone(),
            capabilities: profile.capabilities,
        };
        let foreign = Foreign {
            of: (caller.node, number),
            tell: Box::new(move |slot| notices.add_freed(caller, number, slot)),
        };
        Self {
            state: worker_streams.new_state(spec, Some(foreign)),
            worker_streams: worker_streams.clone(),
        }
    }

    /// Returns this stream's share of all work that is ready here.
    pub(super) fn share(&self, kind: WorkKind) -> u32 {
        let partitions = self.worker_streams.partitions();
        let ready = partitions.iter().map(|it| it.ready().count(kind)).sum();
        let streams = self
            .worker_streams
            .sharing_streams(&self.state, kind, ready);
        Share::new(u32::MAX, streams).of(ready)
    }

    /// Leases to this stream its share of the work that is ready here, at most `slots` items. The subscription must be that of the
    /// stream's profile.
    pub(super) fn claim(
        &self,
        subscription: &Subscription,
        kind: WorkKind,
        slots: u32,
    ) -> (VecDeque<Claimed>, Polled) {
        let (poll, mut items) = (subscription.announce_poll(kind), VecDeque::new());
        let partitions = self.worker_streams.partitions();
        let served = self
            .worker_streams
            .claim(&self.state, (kind, slots), &partitions, &mut items);
        let priority = first_priority(&self.state, kind, &partitions).unwrap_or_default();
        subscription.set_priority(kind, priority);
        let is_filled = items.len() >= slots as usize;
        // A stream that has got a part of its share of a fan-out comes for the rest, which other streams must leave.
        if is_filled && served.of_fan_outs == 0 {
            subscription.note_filled(kind);
        }
        let has_left_fan_out = served.has_left_fan_out && !is_filled;
        let has_rejected = |it: &Arc<dyn HostedPartition>| it.has_rejected(kind, &self.state);
        let polled = Polled {
            poll,
            more: is_filled || (served.left_to_others && !has_left_fan_out),
            unsent: 0,
            rejected: has_left_fan_out || (!is_filled && partitions.iter().any(has_rejected)),
            waited: served.waited,
            priority,
            has_left_fan_out,
        };
        if polled.rejected {
            subscription.note_rejection(kind, poll, &self.state);
        }
        (items, polled)
    }

    /// Takes over the stream's leases in a partition that this node leads now. Returns the numbers of those that have
    /// ended.
    pub(super) fn take_over(&self, id: PartitionId, leases: &[StreamLease]) -> Vec<u64> {
        self.worker_streams.take_over(id, leases, Some(&self.state))
    }

    /// Records that the stream's node is about to stop. When the stream is lost, its worker connects to another node.
    pub(super) fn expect_reconnection(&self) {
        self.state.node_stops.store(true, Ordering::Relaxed);
    }

    /// Abandons an item that cannot be delivered. It is offered again after a delay.
    pub(super) fn give_back(&self, claimed: &Claimed) {
        let hub = self.state.spec.hub;
        abandon(
            &self.worker_streams,
            hub,
            claimed.token(),
            AbandonDelay::Backoff,
        );
    }

    /// See [`put_back`].
    pub(super) fn put_back(&self, tokens: &[String]) {
        put_back(&self.worker_streams, self.state.spec.hub, tokens);
    }
}

/// Queues items again that have not reached the worker, in the same order.
pub(super) fn put_back(worker_streams: &WorkerStreams, hub: HubId, tokens: &[String]) {
    for token in tokens.iter().rev() {
        abandon(worker_streams, hub, token, AbandonDelay::None);
    }
}

/// The token is not checked, because it comes from this node, or from one that this node has given it to.
fn abandon(worker_streams: &WorkerStreams, hub: HubId, token: &str, delay: AbandonDelay) {
    let Some((id, lease)) = Tokens::instance(token).zip(Tokens::named_lease(token)) else {
        return;
    };
    let (hash, partitions) = (HashRange::of(hub, &id), worker_streams.partitions());
    // A replica that is behind still covers the halves that were split off since.
    for partition in partitions.iter().filter(|it| it.range().covers(hash)) {
        partition.take_back_undelivered(lease, delay);
    }
}

impl Drop for RemoteStream {
    fn drop(&mut self) {
        let reconnects = self.state.node_stops.load(Ordering::Relaxed);
        for partition in self.worker_streams.partitions().iter() {
            match reconnects {
                true => partition.stream_reconnects(self.state.id),
                false => partition.stream_lost(self.state.id),
            }
        }
    }
}
