//! Counters and histograms of instances and work items, by task hub.

use std::collections::HashSet;
use std::sync::Arc;

use longhaul_dispatch::{DispatchStats, HubStats, LatencyHistogram, QueueStats, WorkKind};
use longhaul_node::gauges::{Labels, OTHERS, label_value};
use longhaul_telemetry::hub_metrics;
use longhaul_types::HubId;
use metrics::{counter, histogram};

const CREATED: &str = "longhaul_instances_created_total";
const ENDED: &str = "longhaul_instances_ended_total";
const COMPLETED: &str = "longhaul_work_items_completed_total";
const RETURNED: &str = "longhaul_work_items_returned_total";
const STALE: &str = "longhaul_stale_completions_total";
const ACTIVITY_RUNS: &str = "longhaul_activity_runs_total";
const ACTIVITY_FAILURES: &str = "longhaul_activity_failures_total";
const OPERATION_FAILURES: &str = "longhaul_entity_operation_failures_total";
const SIGNALS_DROPPED: &str = "longhaul_entity_signals_dropped_total";
const QUEUE_DISPATCHED: &str = "longhaul_queue_dispatched_total";
const QUEUE_WAIT: &str = "longhaul_queue_wait_seconds";
const QUEUE_FAILED: &str = "longhaul_queue_failed_total";
const DISPATCH: &str = "longhaul_work_item_dispatch_latency_seconds";
const TURNAROUND: &str = "longhaul_work_item_turnaround_seconds";
const LATENESS: &str = "longhaul_timer_lateness_seconds";

/// Maximum number of activities and entities whose names are used as labels. Further ones have the label [`OTHERS`].
const LABELLED_MAX: usize = 500;

/// Records the metrics, and remembers which names have a label of their own.
pub(super) struct Meters {
    labelled: HashSet<(HubId, Arc<str>)>,
}

impl Meters {
    pub(super) fn register() -> Self {
        Self {
            labelled: HashSet::new(),
        }
    }

    pub(super) fn record(&mut self, stats: &DispatchStats, labels: &Labels) {
        let names = labels.hubs();
        self.labelled.retain(|(hub, _)| names.contains_key(hub));
        let label = |hub| {
            names
                .get(hub)
                .map_or(OTHERS, |name| name.as_str())
                .to_owned()
        };
        let runs = stats.activities.iter();
        let runs = runs.map(|((hub, name), runs)| (ACTIVITY_RUNS, "activity", hub, name, *runs));
        let failures = stats
            .failing
            .iter()
            .flat_map(|((hub, kind, name), it)| match kind {
                WorkKind::Orchestration => Vec::new(),
                WorkKind::Activity => vec![(ACTIVITY_FAILURES, "activity", hub, name, it.count)],
                WorkKind::Entity => vec![
                    (OPERATION_FAILURES, "entity", hub, name, it.count),
                    (SIGNALS_DROPPED, "entity", hub, name, it.dropped),
                ],
            });
        for (metric, kind, hub, name, number) in runs.chain(failures) {
            let name = match names.contains_key(hub) {
                true => self.label_of(*hub, name),
                false => OTHERS.to_owned(),
            };
            let hub = label(hub);
            hub_metrics::record(&hub, || {
                count(metric, &[("hub", hub.clone()), (kind, name)], number)
            });
        }
        for (hub, stats) in &stats.hubs {
            let name = label(hub);
            hub_metrics::record(&name, || record_hub(name.clone(), stats));
        }
        for ((hub, queue), stats) in stats
            .queues
            .iter()
            .filter(|((hub, _), _)| names.contains_key(hub))
        {
            let labels = [("hub", label(hub)), ("queue", queue.to_string())];
            hub_metrics::record(&label(hub), || record_queue(labels, stats));
        }
    }

    fn label_of(&mut self, hub: HubId, name: &Arc<str>) -> String {
        let named = (hub, name.clone());
        if self.labelled.len() < LABELLED_MAX {
            self.labelled.insert(named);
        } else if !self.labelled.contains(&named) {
            return OTHERS.to_owned();
        }
        label_value(name)
    }
}

fn record_hub(name: String, stats: &HubStats) {
    count(CREATED, &[("hub", name.clone())], stats.created);
    for (status, ended) in [
        ("completed", stats.ended.completed),
        ("failed", stats.ended.failed),
        ("terminated", stats.ended.terminated),
    ] {
        let labels = [("hub", name.clone()), ("status", status.to_owned())];
        count(ENDED, &labels, ended);
    }
    for (kind, work) in WorkKind::ALL.into_iter().zip(&stats.work) {
        let labels = [("hub", name.clone()), ("kind", kind.name().to_owned())];
        count(COMPLETED, &labels, work.turnaround.count());
        count(STALE, &labels, work.stale);
        for (reason, returned) in [("abandoned", work.abandoned), ("lost", work.lost)] {
            let [hub, kind] = labels.clone();
            count(
                RETURNED,
                &[hub, kind, ("reason", reason.to_owned())],
                returned,
            );
        }
        observe(DISPATCH, &labels, &work.dispatched);
        observe(TURNAROUND, &labels, &work.turnaround);
    }
    observe(LATENESS, &[("hub", name)], &stats.timers);
}

fn record_queue(labels: [(&'static str, String); 2], stats: &QueueStats) {
    count(QUEUE_DISPATCHED, &labels, stats.dispatched.count());
    observe(QUEUE_WAIT, &labels, &stats.dispatched);
    for (reason, failed) in [
        ("timeout", stats.timed_out),
        ("deliveries", stats.undelivered),
    ] {
        let [hub, queue] = labels.clone();
        count(
            QUEUE_FAILED,
            &[hub, queue, ("reason", reason.to_owned())],
            failed,
        );
    }
}

/// Adds to a counter. A series exists only after its first event.
fn count(name: &'static str, labels: &[(&'static str, String)], count: u64) {
    if count > 0 {
        counter!(name, labels).increment(count);
    }
}

fn observe(name: &'static str, labels: &[(&'static str, String)], latencies: &LatencyHistogram) {
    if latencies.count() == 0 {
        return;
    }
    let histogram = histogram!(name, labels);
    for (duration, count) in latencies.buckets() {
        histogram.record_many(duration, count as usize);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_activities_get_labels_of_their_own() {
        let mut meters = Meters::register();
        let mut label = |number: usize| meters.label_of(HubId(1), &number.to_string().into());
        for number in 0..LABELLED_MAX {
            assert_eq!(label(number), number.to_string());
        }
        assert_eq!(label(LABELLED_MAX), OTHERS);
        assert_eq!(label(7), "7");
    }
}
