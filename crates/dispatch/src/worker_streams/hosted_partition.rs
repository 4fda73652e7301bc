//! The interface by which worker streams reach the dispatchers of this node.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use longhaul_types::{HashRange, HubId, NodeId, PartitionId};

use crate::claims::LeasesRequest;
use crate::{
    AbandonDelay, Claimable, Claimed, Class, Dispatcher, LeaseId, OverdueClass, ReadyCounts,
    Served, Share, StreamLease, StreamState, Takeover, WorkKind,
};

/// A partition with a replica on this node. It has a dispatcher while that replica leads, and no work otherwise.
pub trait HostedPartition: Send + Sync + 'static {
    /// Returns the id of the partition.
    fn id(&self) -> PartitionId;

    /// Returns the hashes that the replica owns.
    fn range(&self) -> HashRange;

    /// Returns the numbers of waiting items, without locking the partition.
    fn ready(&self) -> &ReadyCounts;

    /// Calls `read` under the partition's lock, if the replica leads.
    fn visit_dispatcher(&self, read: &mut dyn FnMut(&Dispatcher));

    /// Returns the classes that streams may claim and have not for some seconds; none while the partition hands out no work.
    fn overdue_classes(&self) -> Vec<OverdueClass>;

    /// Leases to a stream its share of the ready items.
    fn claim(
        &self,
        stream: &Arc<StreamState>,
        kind: WorkKind,
        share: Share,
        out: &mut VecDeque<Claimed>,
    ) -> Served;

    /// Takes back a work item that has not reached its worker.
    fn take_back_undelivered(&self, lease: LeaseId, delay: AbandonDelay);

    /// Takes over a lease that an earlier leader gave. `stream` is the worker's stream, or `None` while the worker
    /// reconnects.
    fn take_over(&self, lease: &StreamLease, stream: Option<&Arc<StreamState>>) -> Takeover;

    /// Offers the leased items of a lost stream again.
    fn stream_lost(&self, stream: u64);

    /// Handles the loss of a stream whose node stops, so that its worker connects to another one.
    fn stream_reconnects(&self, stream: u64);

    /// Drains streams of other nodes. Each is identified by its node and its number there.
    fn drain_foreign(&self, streams: &BTreeSet<(NodeId, u64)>);

    /// Hands the leases to the worker streams, and leases nothing more, if the sender of the request
    /// [supersedes](LeasesRequest::supersedes) the leader here. Does not wait for a disk.
    fn yield_to(&self, request: &LeasesRequest);
}

impl dyn HostedPartition {
    /// Reads from the dispatcher. Returns `None` if the replica does not lead.
    pub(super) fn read<R>(&self, read: impl Fn(&Dispatcher) -> R) -> Option<R> {
        let mut found = None;
        self.visit_dispatcher(&mut |dispatcher| found = Some(read(dispatcher)));
        found
    }

    /// Returns whether any work of this kind is ready, for any hub and stream.
    pub(super) fn has_ready(&self, kind: WorkKind) -> bool {
        self.ready().count(kind) > 0
    }

    /// Returns whether work is queued whose class `admit` accepts.
    pub(super) fn has_queued(
        &self,
        hub: HubId,
        kind: WorkKind,
        admit: impl Fn(&Class) -> bool,
    ) -> bool {
        self.ready().may_have(hub, kind)
            && self.read(|it| Claimable(it).has_queued(hub, kind, &admit)) == Some(true)
    }

    /// Returns whether there are items that other streams may take, but this one may not.
    pub(crate) fn has_rejected(&self, kind: WorkKind, stream: &StreamState) -> bool {
        self.ready().may_have(stream.spec.hub, kind)
            && self.read(|it| Claimable(it).has_rejected(kind, stream)) == Some(true)
    }
}
