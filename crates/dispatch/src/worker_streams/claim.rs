//! Takes a stream's share of the ready items from the partitions that this node leads: by priority, then by
//! [tier](crate::queue::tiers), then the oldest first.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use longhaul_limiter::Priority;
use tokio::time::Instant;

use super::{HostedPartition, HubStreams, WorkerStreams};
use crate::fan_out::{FAN_OUT_MIN, FanOutShare};
use crate::queue::tiers::{Quota, Tier};
use crate::waits::{ByPartition, Waits};
use crate::{Claimable, Claimed, Served, Share, StreamState, WorkKind};

impl HubStreams {
    /// Returns the number of streams of this node that have a free slot. Stops counting where their share of `ready` items is one.
    fn streams_with_slot(&self, kind: WorkKind, ready: usize) -> u32 {
        let streams = self.streams.iter().filter(|it| it.free(kind) > 0);
        u32::try_from(streams.take(ready.max(2)).count()).unwrap_or(u32::MAX)
    }

    /// Returns the number of streams of other nodes whose last claim was not filled.
    fn unfilled_streams(&self, kind: WorkKind) -> u32 {
        let streams = self
            .subscriptions
            .iter()
            .map(|it| it.unfilled_streams(kind));
        streams.fold(0, u32::saturating_add)
    }
}

type Partition<'a> = &'a Arc<dyn HostedPartition>;

/// One stream's claim of one kind of work, while it goes through the partitions.
struct Claim<'a> {
    worker_streams: &'a WorkerStreams,
    stream: &'a Arc<StreamState>,
    kind: WorkKind,
    /// Number of the slots that are left.
    free: u32,
    out: &'a mut VecDeque<Claimed>,
    served: Served,
    /// Whether it has learnt how long work waits here. Items that pass say nothing about that.
    has_seen_wait: bool,
}

impl Claim<'_> {
    /// Sorts partitions by the stream's estimates, the longest wait first.
    fn sort(&self, partitions: &mut [Partition<'_>], estimates: impl Fn(&Waits) -> &ByPartition) {
        if partitions.len() > 1 {
            // New streams have no estimates, and begin with different partitions.
            let first = self.stream.id % partitions.len() as u64;
            partitions.rotate_left(usize::try_from(first).unwrap_or_default());
            let (waits, now) = (self.stream.waits.lock(), Instant::now());
            partitions.sort_by_key(|it| Reverse(estimates(&waits).get(it.id(), self.kind, now)));
        }
    }

    /// Takes the items of one priority.
    fn take_priority(
        &mut self,
        priority: Priority,
        partitions: &[Partition<'_>],
        quota: &mut Quota,
    ) {
        let kind = self.kind;
        let ready = partitions
            .iter()
            .filter(|it| it.ready().has(kind, priority));
        let mut passing = 0;
        for partition in ready
            .clone()
            .filter(|it| it.ready().has_passing(kind, priority))
        {
            let max = quota.for_passing().saturating_sub(passing);
            passing += self.take(partition, (priority, Tier::Passing), max).0;
        }
        if !ready
            .clone()
            .any(|it| it.ready().has_backlog(kind, priority))
        {
            let ordinary = ready
                .map(|it| self.take_ordinary(it, (priority, Tier::All)))
                .sum();
            return quota.count([passing, ordinary, 0], false);
        }
        let due = quota.for_backlog().min(self.free);
        let mut backlog = self.take_backlogs(partitions, (priority, Tier::Backlog), due);
        if backlog < due {
            quota.end_backlog();
        }
        let ordinary = ready.filter(|it| it.ready().has_ordinary(kind, priority));
        let ordinary = ordinary
            .map(|it| self.take_ordinary(it, (priority, Tier::Ordinary)))
            .sum();
        // A stream that has left a part of a fan-out to others claims again after a pause.
        if !self.served.has_left_fan_out {
            backlog += self.take_backlogs(partitions, (priority, Tier::All), self.free);
        }
        quota.count([passing, ordinary, backlog], true);
    }

    fn take_ordinary(&mut self, partition: Partition<'_>, of: (Priority, Tier)) -> u32 {
        let (items, served) = self.take(partition, of, u32::MAX);
        if let Some(Served { waited, .. }) = served {
            self.stream
                .waits
                .lock()
                .ordinary
                .set(partition.id(), self.kind, waited);
        }
        items
    }

    /// Takes up to `max` items of the partitions that have a backlog. Returns their number.
    fn take_backlogs(
        &mut self,
        partitions: &[Partition<'_>],
        (priority, tier): (Priority, Tier),
        max: u32,
    ) -> u32 {
        if max == 0 {
            return 0;
        }
        let kind = self.kind;
        let has_backlog = |it: &Partition<'_>| it.ready().has_backlog(kind, priority);
        let mut partitions = Vec::from_iter(partitions.iter().copied().filter(has_backlog));
        self.sort(&mut partitions, |waits| &waits.backlogs);
        let mut taken = 0;
        for partition in partitions {
            let (items, Some(served)) = self.take(partition, (priority, tier), max - taken) else {
                break;
            };
            // If none is left, the next one is newer than this claim.
            let waited = served.backlog_waited * u32::from(has_backlog(&partition));
            self.stream
                .waits
                .lock()
                .backlogs
                .set(partition.id(), kind, waited);
            taken += items;
        }
        taken
    }

    /// Takes up to `max` items of a partition. Returns their number, and the outcome unless the claim has ended before.
    fn take(
        &mut self,
        partition: Partition<'_>,
        (priority, tier): (Priority, Tier),
        max: u32,
    ) -> (u32, Option<Served>) {
        // After a spent budget, the next claim reads the rest, whose slots must not go to later items.
        if self.free.min(max) == 0 || self.served.has_spent_budget {
            return (0, None);
        }
        let ready = partition.ready().count(self.kind);
        let streams = self
            .worker_streams
            .sharing_streams(self.stream, self.kind, ready);
        let share = Share {
            free: self.free.min(max),
            streams,
            fan_out: self.fan_out_share(ready, streams),
            tier,
            last_priority: priority,
        };
        let before = self.out.len();
        let here = partition.claim(self.stream, self.kind, share, self.out);
        let items = u32::try_from(self.out.len() - before).unwrap_or(u32::MAX);
        self.free = self.free.saturating_sub(items);
        self.served.left_to_others |= here.left_to_others;
        self.served.has_spent_budget |= here.has_spent_budget;
        self.served.has_left_fan_out |= here.has_left_fan_out;
        if here.of_fan_outs > 0 {
            self.count_of_fan_outs(here.of_fan_outs);
        }
        if tier != Tier::Passing {
            self.served.waited = self.served.waited.max(here.waited);
            self.has_seen_wait = true;
        }
        (items, Some(here))
    }

    /// Returns the stream's share of long [fan-outs](crate::fan_out), if it shares other items among `streams`.
    fn fan_out_share(&self, ready: usize, streams: u32) -> Option<FanOutShare> {
        if self.kind != WorkKind::Activity || ready < FAN_OUT_MIN {
            return None;
        }
        let by_hub = self.worker_streams.0.by_hub.read();
        let of_hub = by_hub.get(&self.stream.spec.hub)?;
        let here = match self.stream.origin {
            None => streams,
            Some(_) => of_hub.streams_with_slot(self.kind, ready),
        };
        let elsewhere = of_hub.subscriptions.iter().map(|it| it.fan_out_streams());
        let streams = elsewhere.fold(here, u32::saturating_add);
        (streams > 1).then(|| of_hub.fan_outs.lock().of(self.stream.id, streams))
    }

    fn count_of_fan_outs(&mut self, activities: u32) {
        self.served.of_fan_outs += activities;
        let by_hub = self.worker_streams.0.by_hub.read();
        if let Some(of_hub) = by_hub.get(&self.stream.spec.hub) {
            of_hub.fan_outs.lock().record(self.stream.id, activities);
        }
    }
}

impl WorkerStreams {
    /// Leases up to `slots` items to a stream. Reports the longest wait that it has seen.
    pub(crate) fn claim(
        &self,
        stream: &Arc<StreamState>,
        (kind, slots): (WorkKind, u32),
        partitions: &[Arc<dyn HostedPartition>],
        out: &mut VecDeque<Claimed>,
    ) -> Served {
        let mut ready: Vec<_> = with_work(stream, kind, partitions).collect();
        if ready.is_empty() || slots == 0 {
            return Served::default();
        }
        let mut claim = Claim {
            worker_streams: self,
            stream,
            kind,
            free: slots,
            out,
            served: Served::default(),
            has_seen_wait: false,
        };
        claim.sort(&mut ready, |waits| &waits.ordinary);
        let mut quota = stream.waits.lock().quotas[kind as usize];
        for priority in Priority::ALL {
            // The claims for later priorities would take the rest of a fan-out.
            if claim.free > 0 && !claim.served.has_left_fan_out {
                claim.take_priority(priority, &ready, &mut quota);
            }
        }
        let (mut served, mut waits) = (claim.served, stream.waits.lock());
        waits.quotas[kind as usize] = quota;
        if claim.has_seen_wait {
            waits.set_node(kind, served.waited);
            return served;
        }
        served.waited = waits.of_node(kind);
        drop(waits);
        // Only after a claim in which all items have passed. Otherwise a stream of another node would never leave this one.
        if has_passing(stream, kind, partitions) {
            served.waited = Duration::MAX;
        }
        served
    }

    /// Returns among how many streams a stream shares `ready` items: those of this node that have a free slot, and for a
    /// stream of another node also those of nodes whose last claim was not filled. Stops counting where the share is one.
    pub(crate) fn sharing_streams(
        &self,
        stream: &StreamState,
        kind: WorkKind,
        ready: usize,
    ) -> u32 {
        let by_hub = self.0.by_hub.read();
        let Some(of_hub) = by_hub.get(&stream.spec.hub) else {
            return 1;
        };
        let mut count = of_hub.streams_with_slot(kind, ready);
        if stream.origin.is_some() {
            count = count.saturating_add(of_hub.unfilled_streams(kind));
        }
        count.max(1)
    }
}

/// Returns the partitions that may have ready work of the stream's task hub, without locking them.
fn with_work<'a>(
    stream: &StreamState,
    kind: WorkKind,
    partitions: &'a [Arc<dyn HostedPartition>],
) -> impl Iterator<Item = Partition<'a>> {
    let hub = stream.spec.hub;
    partitions
        .iter()
        .filter(move |it| it.ready().may_have(hub, kind))
}

/// Returns the first priority of the items that are ready for a stream; `None` if there are none. Partitions in which all items
/// have the default priority are not locked, so their items count even if the stream does not accept them.
pub(crate) fn first_priority(
    stream: &StreamState,
    kind: WorkKind,
    partitions: &[Arc<dyn HostedPartition>],
) -> Option<Priority> {
    let of_partition = |partition: &Arc<dyn HostedPartition>| {
        let has = |priority| partition.ready().has(kind, priority);
        if Priority::ALL
            .into_iter()
            .any(|it| it != Priority::DEFAULT && has(it))
        {
            partition.read(|it| Claimable(it).first_priority(kind, stream))?
        } else {
            has(Priority::DEFAULT).then_some(Priority::DEFAULT)
        }
    };
    with_work(stream, kind, partitions)
        .filter_map(of_partition)
        .min()
}

/// Returns whether the stream's next claim here would take an item that passes.
pub(super) fn has_passing(
    stream: &StreamState,
    kind: WorkKind,
    partitions: &[Arc<dyn HostedPartition>],
) -> bool {
    let has_some = |partition: &Arc<dyn HostedPartition>| {
        let has = |priority| partition.ready().has_passing(kind, priority);
        Priority::ALL.into_iter().any(has)
            && partition.read(|it| Claimable(it).has_passing(kind, stream)) == Some(true)
    };
    with_work(stream, kind, partitions).any(has_some)
        && stream.waits.lock().quotas[kind as usize].for_passing() > 0
}
