//! Lets the worker streams of this node take work from a partition.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use longhaul_dispatch::claims::LeasesRequest;
use longhaul_dispatch::{
    AbandonDelay, ClaimRequest, Claimed, Class, Dispatcher, HostedPartition, LeaseId, OverdueClass,
    ReadyCounts, Served, Share, StreamLease, StreamState, Takeover, WorkKind,
};
use longhaul_engine::Tables;
use longhaul_engine::seal::Seal;
use longhaul_types::{HashRange, NodeId, PartitionId};

use crate::clock::fresh_number;
use crate::partition::Partition;

impl HostedPartition for Partition {
    fn id(&self) -> PartitionId {
        Partition::id(self)
    }

    fn range(&self) -> HashRange {
        Partition::range(self)
    }

    fn ready(&self) -> &ReadyCounts {
        &self.shared.ready
    }

    fn visit_dispatcher(&self, read: &mut dyn FnMut(&Dispatcher)) {
        self.shared.with_leader(|leader, _, _| {
            read(&leader.dispatcher);
            Ok(())
        });
    }

    fn overdue_classes(&self) -> Vec<OverdueClass> {
        self.shared.overdue_classes()
    }

    fn claim(
        &self,
        stream: &Arc<StreamState>,
        kind: WorkKind,
        share: Share,
        out: &mut VecDeque<Claimed>,
    ) -> Served {
        let hub = stream.spec.hub;
        let has_worker = |class: &Class, needed| {
            let worker_streams = self.shared.node.worker_streams.upgrade();
            worker_streams.is_some_and(|it| it.has_worker(hub, kind, class, needed))
        };
        let mut request = ClaimRequest {
            stream,
            kind,
            share,
            now: self.shared.now(),
            hub_time: None,
            has_worker: &has_worker,
        };
        let mut nonce = || fresh_number(&*self.shared.node.randomness);
        let claimed = self.shared.find_work(|leader, tables, _| {
            if tables.partition().seal != Seal::Open || leader.is_superseded() {
                return Ok(Served::default());
            }
            leader.count_memory();
            request.hub_time = self.shared.node.hub_time(hub);
            leader.dispatcher.claim(tables, &request, &mut nonce, out)
        });
        claimed.unwrap_or_default()
    }

    fn take_back_undelivered(&self, lease: LeaseId, delay: AbandonDelay) {
        self.shared.with_dispatcher(|dispatcher| {
            dispatcher.note_undelivered(lease);
            dispatcher.abandon(lease, delay == AbandonDelay::Backoff)
        });
    }

    fn take_over(&self, lease: &StreamLease, stream: Option<&Arc<StreamState>>) -> Takeover {
        let now = self.shared.now().at;
        let taken_over = self.shared.with_leader(|leader, tables, _| {
            leader.dispatcher.time_is(now);
            leader.dispatcher.take_over(tables, lease, stream)
        });
        taken_over.unwrap_or(Takeover::Declined)
    }

    fn stream_lost(&self, stream: u64) {
        self.shared.with_dispatcher(|it| it.stream_lost(stream));
    }

    fn stream_reconnects(&self, stream: u64) {
        self.shared
            .with_dispatcher(|it| it.stream_reconnects(stream));
    }

    fn drain_foreign(&self, streams: &BTreeSet<(NodeId, u64)>) {
        self.shared
            .with_dispatcher(|it| it.leases().drain_foreign(streams));
    }

    fn yield_to(&self, request: &LeasesRequest) {
        Partition::yield_to(self, request);
    }
}
