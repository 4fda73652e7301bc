//! Gauges of task queues. They are updated whenever the metrics page is rendered.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_dispatch::TaskQueueStats;
use longhaul_limiter::{Definition, Limits, QueueName};
use longhaul_partition::{LimiterStats, PartitionQueueStats, Partitions};
use longhaul_telemetry::hub_metrics;
use longhaul_types::{HubId, HubName};
use metrics::gauge;
use parking_lot::Mutex;

const WAITING: &str = "longhaul_queue_waiting";
const RUNNING: &str = "longhaul_queue_running";
const INSTANCES: &str = "longhaul_queue_instances";
const LIMIT: &str = "longhaul_queue_limit";
const ROOM: &str = "longhaul_queue_room";
const PAUSED: &str = "longhaul_queue_paused";
const LIMITER_READY: &str = "longhaul_queue_limiter_ready";

/// Remembers the task queues that have had gauges, because a series cannot be removed: those of deleted ones are set to zero.
#[derive(Default)]
pub(super) struct QueueGauges(Mutex<BTreeMap<HubId, BTreeSet<QueueName>>>);

impl QueueGauges {
    pub(super) fn refresh(&self, partitions: &Partitions, hubs: &[(HubId, HubName)]) {
        let (definitions, mut known) = (partitions.task_queues().all(), self.0.lock());
        known.retain(|hub, _| definitions.contains_key(hub));
        if definitions.is_empty() {
            return;
        }
        let led = Vec::from_iter(
            partitions
                .all_hosted()
                .iter()
                .filter_map(|it| it.diagnostics().task_queue_stats(None)),
        );
        for (hub, hub_name, queues) in hubs
            .iter()
            .filter_map(|(hub, name)| Some((*hub, name, definitions.get(hub)?)))
        {
            let names = known.entry(hub).or_default();
            names.extend(queues.all().map(|it| it.name.clone()));
            let limiter = limiter_of(&led, hub).filter(|it| it.is_ready);
            hub_metrics::record(hub_name.as_str(), || {
                for name in names.iter() {
                    let definition = queues.get(name).map(|it| &it.definition);
                    let stats = Vec::from_iter(
                        led.iter()
                            .filter_map(|it| it.queues.get(&(hub, name.clone()))),
                    );
                    let labels = [("hub", hub_name.to_string()), ("queue", name.to_string())];
                    set_stats(&labels, &stats);
                    set_limits(&labels, definition);
                    let is_paused =
                        definition.is_some_and(|it| it.pause.is_some() || queues.pause().is_some());
                    gauge!(PAUSED, &labels).set(u8::from(is_paused));
                    let status = limiter.and_then(|it| it.queues.get(name));
                    let room = status
                        .filter(|_| !is_paused)
                        .and_then(|it| it.room.into_iter().max());
                    gauge!(ROOM, &labels).set(room.unwrap_or(0));
                    let is_served =
                        definition.is_none_or(|it| limiter.is_some() || !it.needs_limiter());
                    gauge!(LIMITER_READY, &labels).set(u8::from(is_served));
                }
            });
        }
    }
}

fn limiter_of(led: &[PartitionQueueStats], hub: HubId) -> Option<&LimiterStats> {
    led.iter()
        .flat_map(|it| &it.limiters)
        .find(|it| it.hub == hub)
}

type Labels = [(&'static str, String); 2];

fn set_stats(labels: &Labels, stats: &[&TaskQueueStats]) {
    let sum =
        |number: fn(&TaskQueueStats) -> u64| stats.iter().map(|it| number(it)).sum::<u64>() as f64;
    gauge!(WAITING, labels).set(sum(|it| it.waiting));
    gauge!(RUNNING, labels).set(sum(|it| it.running));
    gauge!(INSTANCES, labels).set(sum(|it| it.instances));
}

fn set_limits(labels: &Labels, definition: Option<&Definition>) {
    let Limits {
        rate,
        concurrency,
        instances,
    } = definition.map(|it| it.limits).unwrap_or_default();
    let limits = [
        ("rate", rate.map(|it| it.per_second())),
        ("concurrency", concurrency.map(f64::from)),
        ("instances", instances.map(f64::from)),
    ];
    for (of, limit) in limits {
        let [hub, queue] = labels.clone();
        gauge!(LIMIT, &[hub, queue, ("of", of.to_owned())]).set(limit.unwrap_or(0.0));
    }
}
