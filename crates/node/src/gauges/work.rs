//! Gauges of work items and workers by task hub, for alerts and autoscaling. They are updated whenever the metrics page
//! is rendered.

use std::collections::HashMap;
use std::sync::Arc;

use longhaul_dispatch::WorkKind;
use longhaul_partition::{Clock, Partitions};
use longhaul_telemetry::hub_metrics;
use longhaul_types::{HubId, HubName, Timestamp};
use metrics::gauge;

use super::MetricLabels;
use super::task_queues::QueueGauges;
use super::versions::VersionLoads;

const PENDING: &str = "longhaul_work_items_pending";
const INFLIGHT: &str = "longhaul_work_items_inflight";
const LOAD: &str = "longhaul_work_items_load";
const OLDEST: &str = "longhaul_work_item_oldest_age_seconds";
const CONNECTED: &str = "longhaul_workers_connected";
const SLOTS: &str = "longhaul_worker_slots";

/// The minimum load while work is held because of a code mismatch. It keeps one worker, even when added up over all nodes and kinds.
pub(super) const HELD_LOAD: f64 = 0.01;

/// Gauges of the partitions that this node leads, and of the workers that are connected to this node.
pub struct WorkGauges {
    partitions: Partitions,
    clock: Arc<dyn Clock>,
    labels: MetricLabels,
    queues: QueueGauges,
}

/// The values for the gauges of a hub.
#[derive(Default)]
struct Counted {
    by_kind: [CountedOfKind; WorkKind::ALL.len()],
    workers: u64,
    by_version: VersionLoads,
}

#[derive(Default, Clone, Copy)]
struct CountedOfKind {
    pending: u64,
    /// The pending items that count toward the load. Autoscalers add those at a gate themselves, from the task queues' gauges.
    queued: u64,
    inflight: u64,
    has_held: bool,
    /// The mean number of items at workers in the last seconds.
    recent: f64,
    oldest: Option<Timestamp>,
    used: u64,
    slots: u64,
}

impl WorkGauges {
    pub(crate) fn register(
        partitions: Partitions,
        clock: Arc<dyn Clock>,
        labels: MetricLabels,
    ) -> Self {
        Self {
            partitions,
            clock,
            labels,
            queues: QueueGauges::default(),
        }
    }

    /// Sets every gauge to its present value.
    pub(crate) fn refresh(&self) {
        let mut counted = self.counted();
        let now = self.clock.now();
        let mut labels = self.labels.lock();
        labels.set_running(&self.partitions);
        let hubs = Vec::from_iter(labels.hubs().clone());
        self.queues.refresh(&self.partitions, &hubs);
        for (hub, name) in &hubs {
            let counted = counted.remove(hub).unwrap_or_default();
            hub_metrics::record(name.as_str(), || counted.set_gauges(name, now));
            hub_metrics::replace(name.as_str(), || counted.by_version.set_gauges(name));
        }
    }

    fn counted(&self) -> HashMap<HubId, Counted> {
        let mut hubs: HashMap<HubId, Counted> = HashMap::new();
        let led = self.partitions.all_hosted();
        for row in led
            .iter()
            .filter_map(|it| it.diagnostics().backlog(None))
            .flatten()
        {
            let hub = hubs.entry(row.hub).or_default();
            hub.by_version.add_backlog(&row);
            let of_kind = &mut hub.by_kind[row.kind as usize];
            of_kind.pending += row.pending(&self.partitions.task_queues().of(row.hub));
            of_kind.queued += row.queued;
            of_kind.inflight += row.out;
            of_kind.has_held |= row.mismatched > 0;
            let since = row.oldest.map(|(since, _)| since);
            of_kind.oldest = [of_kind.oldest, since].into_iter().flatten().min();
        }
        for work in led.iter().flat_map(|it| it.diagnostics().recent_work(None)) {
            let hub = hubs.entry(work.hub).or_default();
            hub.by_version.add_recent(&work);
            hub.by_kind[work.kind as usize].recent += work.mean_out;
        }
        for stream in self.partitions.worker_streams().streams(None) {
            let hub = hubs.entry(stream.spec.hub).or_default();
            hub.workers += 1;
            for kind in WorkKind::ALL {
                let of_kind = &mut hub.by_kind[kind as usize];
                of_kind.used += u64::from(stream.out[kind as usize]);
                of_kind.slots +=
                    u64::from(stream.windows[kind as usize].max(stream.out[kind as usize]));
            }
        }
        hubs
    }
}

impl Counted {
    #[allow(clippy::cast_precision_loss)]
    fn set_gauges(&self, hub: &HubName, now: Timestamp) {
        gauge!(CONNECTED, "hub" => hub.to_string()).set(self.workers as f64);
        for (kind, counted) in WorkKind::ALL.into_iter().zip(self.by_kind) {
            let labels = [("hub", hub.to_string()), ("kind", kind.name().to_owned())];
            let age = counted.oldest.map(|since| now.since(since).as_secs_f64());
            gauge!(PENDING, &labels).set(counted.pending as f64);
            gauge!(INFLIGHT, &labels).set(counted.inflight as f64);
            // The mean is not rounded, because the values of all nodes and kinds are added.
            let load = counted
                .recent
                .max((counted.queued + counted.inflight) as f64)
                .max(if counted.has_held { HELD_LOAD } else { 0.0 });
            gauge!(LOAD, &labels).set(load);
            gauge!(OLDEST, &labels).set(age.unwrap_or(0.0));
            for (state, slots) in [
                ("used", counted.used),
                ("free", counted.slots.saturating_sub(counted.used)),
            ] {
                let [hub, kind] = labels.clone();
                gauge!(SLOTS, &[hub, kind, ("state", state.to_owned())]).set(slots as f64);
            }
        }
    }
}
