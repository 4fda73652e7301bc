//! Lets the worker streams of this node take work from a partition.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::claims::LeasesRequest;
use longhaul_dispatch::{
    AbandonDelay, ClaimRequest, Claimed, Class, Dispatcher, HostedPartition, LeaseId, OverdueClass,
    Overlong, ReadyCounts, Served, Share, StreamLease, StreamState, Takeover, WorkKind,
};
use longhaul_engine::seal::Seal;
use longhaul_engine::{Command, Tables};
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
        let now = self.shared.now().at;
        let overdue = self.shared.with_leader(|leader, tables, _| {
            let is_held = tables.partition().seal != Seal::Open || leader.is_superseded();
            Ok((!is_held).then(|| leader.dispatcher.overdue_classes(now)))
        });
        overdue.flatten().unwrap_or_default()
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
            let worker_streams = self.shared.worker_streams.upgrade();
            worker_streams.is_some_and(|it| it.has_worker(hub, kind, class, needed))
        };
        let request = ClaimRequest {
            stream,
            kind,
            share,
            now: self.shared.now(),
            has_worker: &has_worker,
        };
        let mut nonce = || fresh_number(&*self.shared.randomness);
        let claimed = self.shared.with_leader(|leader, tables, notifications| {
            if tables.partition().seal != Seal::Open || leader.is_superseded() {
                return Ok(Default::default());
            }
            leader.count_memory();
            let served = leader.dispatcher.claim(tables, &request, &mut nonce, out)?;
            leader.reconsider_released(tables, request.now, notifications)?;
            let Overlong { held, ended } = leader.dispatcher.take_overlong();
            leader.delay(held, notifications);
            Ok((served, ended))
        });
        let (served, ended) = claimed.unwrap_or_default();
        for turn in ended {
            let command = Command::CompleteTurn(Box::new(turn));
            // The queue refuses this command only if the partition is stopping. Then the next leader ends the turn.
            let _ = self.shared.queue.push(command, None);
        }
        served
    }

    fn take_back_undelivered(&self, lease: LeaseId, delay: AbandonDelay) {
        self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.note_undelivered(lease);
            Ok(())
        });
        self.abandon(lease, delay);
    }

    fn take_over(&self, lease: &StreamLease, stream: Option<&Arc<StreamState>>) -> Takeover {
        let taken_over = self
            .shared
            .with_leader(|leader, tables, _| leader.dispatcher.take_over(tables, lease, stream));
        taken_over.unwrap_or(Takeover::Declined)
    }

    fn stream_lost(&self, stream: u64) {
        let now = self.shared.now();
        self.shared.with_leader(|leader, tables, notifications| {
            leader.dispatcher.time_is(now.at);
            let delayed = leader.dispatcher.stream_lost(stream);
            leader.delay(delayed, notifications);
            leader.reconsider_released(tables, now, notifications)
        });
    }

    fn stream_reconnects(&self, stream: u64) {
        let now = self.shared.now();
        self.shared.with_leader(|leader, tables, notifications| {
            leader.dispatcher.time_is(now.at);
            let delayed = leader.dispatcher.stream_reconnects(stream);
            leader.delay(delayed, notifications);
            leader.reconsider_released(tables, now, notifications)
        });
    }

    fn drain_foreign(&self, streams: &BTreeSet<(NodeId, u64)>) {
        self.with_deliveries(|dispatcher, _, _| {
            dispatcher.drain_foreign(streams);
            Ok(())
        });
    }

    fn yield_to(&self, request: &LeasesRequest) {
        Partition::yield_to(self, request);
    }

    fn until_stepped_down(&self) -> BoxFuture<'_, ()> {
        let mut leadership = self.leadership();
        // An error means that the replica has stopped.
        async move { drop(leadership.wait_for(|it| !it.is_leader).await) }.boxed()
    }
}
