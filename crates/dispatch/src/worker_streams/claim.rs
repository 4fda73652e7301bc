//! Takes a stream's share of the ready items from the partitions that this node leads: by priority, then the oldest first.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use longhaul_limiter::Priority;
use tokio::time::Instant;

use super::{HostedPartition, HubStreams, WorkerStreams};
use crate::fan_out::FAN_OUT_MIN;
use crate::{Claimed, Served, Share, StreamState, WorkKind};

impl HubStreams {
    fn unfilled_streams(&self, kind: WorkKind) -> u32 {
        let streams = self
            .subscriptions
            .iter()
            .map(|it| it.unfilled_streams(kind));
        streams.fold(0, u32::saturating_add)
    }
}

impl WorkerStreams {
    /// Leases up to `slots` items to a stream. Reports the longest wait that it has seen. With `shares_fan_outs`, leaves a part of a long
    /// [fan-out](crate::fan_out) to the streams of other nodes.
    pub(crate) fn claim(
        &self,
        stream: &Arc<StreamState>,
        (kind, slots): (WorkKind, u32),
        shares_fan_outs: bool,
        partitions: &[Arc<dyn HostedPartition>],
        out: &mut VecDeque<Claimed>,
    ) -> Served {
        let mut served = Served::default();
        let mut ready: Vec<_> = partitions.iter().filter(|it| it.has_ready(kind)).collect();
        if ready.is_empty() || slots == 0 {
            return served;
        }
        if ready.len() > 1 {
            // New streams have no estimates, and begin with different partitions.
            let first = stream.id % ready.len() as u64;
            ready.rotate_left(usize::try_from(first).unwrap_or_default());
            let (waits, now) = (stream.waits.lock(), Instant::now());
            ready.sort_by_key(|it| Reverse(waits.of_partition(it.id(), kind, now)));
        }
        let end = out.len() + slots as usize;
        for priority in Priority::ALL {
            let mut left = Vec::from_iter(ready.iter().filter(|it| it.ready().has(kind, priority)));
            // Backlogs fill only the slots that the running instances of all partitions leave.
            for defers_backlog in [left.len() > 1, false] {
                left.retain(|partition| {
                    let free = u32::try_from(end.saturating_sub(out.len())).unwrap_or(slots);
                    if free == 0 {
                        return false;
                    }
                    let items = partition.ready().count(kind);
                    let streams = self.sharing_streams(stream, kind, items);
                    let streams_elsewhere = if shares_fan_outs && items >= FAN_OUT_MIN {
                        self.unfilled_streams(stream, kind)
                    } else {
                        0
                    };
                    let share = Share {
                        free,
                        takers: streams,
                        streams_elsewhere,
                        defers_backlog,
                        last_priority: priority,
                    };
                    let here = partition.claim(stream, kind, share, out);
                    let mut waits = stream.waits.lock();
                    waits.set_partition(partition.id(), kind, here.waited);
                    served.left_to_others |= here.left_to_others;
                    served.has_spent_budget |= here.has_spent_budget;
                    served.has_left_fan_out |= here.has_left_fan_out;
                    served.waited = served.waited.max(here.waited);
                    waits.set_node(kind, served.waited);
                    here.has_deferred_backlog
                });
                // The next claim reads the rest, whose slots must not go to later items.
                if served.has_spent_budget {
                    return served;
                }
            }
            // The claims for later priorities would take the rest.
            if served.has_left_fan_out {
                break;
            }
        }
        served
    }

    /// Returns the number of streams of other nodes whose last claim was not filled.
    fn unfilled_streams(&self, stream: &StreamState, kind: WorkKind) -> u32 {
        let by_hub = self.0.by_hub.read();
        by_hub
            .get(&stream.spec.hub)
            .map_or(0, |it| it.unfilled_streams(kind))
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
        let here = of_hub.streams.iter().filter(|it| it.free(kind) > 0);
        let mut count = u32::try_from(here.take(ready.max(2)).count()).unwrap_or(u32::MAX);
        if stream.origin.is_some() {
            count = count.saturating_add(of_hub.unfilled_streams(kind));
        }
        count.max(1)
    }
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
            partition.read(|it| it.first_priority(kind, stream))?
        } else {
            has(Priority::DEFAULT).then_some(Priority::DEFAULT)
        }
    };
    partitions.iter().filter_map(of_partition).min()
}
