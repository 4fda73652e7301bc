//! Metrics by orchestration name: running instances, ended ones, and their durations.

use std::collections::HashMap;
use std::sync::Arc;

use longhaul_dispatch::NameStats;
use longhaul_partition::Partitions;
use longhaul_telemetry::hub_metrics;
use longhaul_types::HubId;
use metrics::{counter, gauge, histogram};

use super::labels::{Labels, OTHERS, label_value};

const RUNNING: &str = "longhaul_orchestrations_running";
const ENDED: &str = "longhaul_orchestrations_ended_total";
const DURATION: &str = "longhaul_orchestration_duration_seconds";

/// A task hub and an orchestration name; `None` for the names that are counted together.
pub type CountedName = (HubId, Option<Arc<str>>);

/// The id under which the task hubs without a label are counted together. No hub has this id.
const OTHER_HUBS: HubId = HubId(0);

type Series = [(&'static str, String); 2];

impl Labels {
    /// Returns the number of instances that have not ended in the partitions that this node leads. Names with more instances
    /// get the free labels first.
    pub fn count_running(&mut self, partitions: &Partitions) -> HashMap<CountedName, u64> {
        let hosted = partitions.all_hosted();
        let mut all = Vec::from_iter(
            hosted
                .iter()
                .filter_map(|it| it.diagnostics().running())
                .flatten(),
        );
        all.retain(|it| self.exists(it.hub));
        all.sort_unstable_by_key(|it| std::cmp::Reverse(it.count));
        let mut counts = HashMap::new();
        for running in all {
            let name = self.name(running.hub, running.name);
            *counts.entry((running.hub, name)).or_default() += running.count;
        }
        counts
    }

    /// Adds ended instances to the metrics, and returns them by the names under which they are counted.
    pub fn record_ended(
        &mut self,
        ended: impl IntoIterator<Item = (CountedName, NameStats)>,
    ) -> HashMap<CountedName, NameStats> {
        let mut all = Vec::from_iter(ended.into_iter().filter(|((hub, _), _)| self.exists(*hub)));
        all.sort_unstable_by_key(|(_, stats)| std::cmp::Reverse(stats.count()));
        let mut counted: HashMap<CountedName, NameStats> = HashMap::new();
        for ((hub, name), stats) in all {
            let name = self.name(hub, name);
            counted.entry((hub, name)).or_default().merge(&stats);
        }
        for (name, stats) in &counted {
            self.record(name, |series| add_ended(series, stats));
        }
        counted
    }

    /// Sets the gauges of running instances. Those that have no instances here any longer become zero.
    #[allow(clippy::cast_precision_loss)]
    pub(super) fn set_running(&mut self, partitions: &Partitions) {
        let mut earlier = std::mem::take(&mut self.running);
        earlier.retain(|(hub, _)| *hub == OTHER_HUBS || self.hubs().contains_key(hub));
        let mut counts: HashMap<_, u64> = earlier.into_iter().map(|name| (name, 0)).collect();
        for ((hub, name), count) in self.count_running(partitions) {
            let name = match self.hubs().contains_key(&hub) {
                true => (hub, name),
                false => (OTHER_HUBS, None),
            };
            *counts.entry(name).or_default() += count;
        }
        for (name, count) in &counts {
            self.record(name, |series| {
                gauge!(RUNNING, series).set(*count as f64);
                // The counters begin at zero, because `increase` misses the first value of a series.
                add_ended(series, &NameStats::default());
            });
        }
        self.running = counts.into_keys().collect();
    }

    fn record(&self, (hub, name): &CountedName, record: impl FnOnce(&Series)) {
        let (hub, name) = match self.hubs().get(hub) {
            Some(hub) => (hub.as_str(), name.as_deref().unwrap_or(OTHERS)),
            None => (OTHERS, OTHERS),
        };
        let series = [
            ("hub", hub.to_owned()),
            ("orchestration", label_value(name)),
        ];
        hub_metrics::record(hub, || record(&series));
    }
}

fn add_ended(series: &Series, stats: &NameStats) {
    for (status, count) in [
        ("completed", stats.ended.completed),
        ("failed", stats.ended.failed),
        ("terminated", stats.ended.terminated),
    ] {
        let [hub, name] = series.clone();
        counter!(ENDED, &[hub, name, ("status", status.to_owned())]).increment(count);
    }
    let durations = histogram!(DURATION, series);
    for (mean, count) in stats.durations.buckets() {
        durations.record_many(mean, usize::try_from(count).unwrap_or_default());
    }
}
