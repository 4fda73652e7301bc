//! Counts ended instances by orchestration name, in slots of 30 seconds, and adds up the stats of several nodes.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use longhaul_dispatch::NameStats;
use longhaul_node::gauges::CountedName;
use longhaul_proto::admin::v1::{DurationBucket, OrchestrationName, OrchestrationNames};
use longhaul_types::{HubId, Timestamp};

const SLOT_SECONDS: u64 = 30;
/// Number of slots that are kept: six hours.
const SLOTS_MAX: u64 = 720;

/// The instances that have ended in the last hours. The number of names is bounded by that of the labels of metrics.
#[derive(Default)]
pub(super) struct EndedCounts(HashMap<CountedName, VecDeque<(u64, NameStats)>>);

fn slot(at: Timestamp) -> u64 {
    u64::try_from(at.seconds).unwrap_or(0) / SLOT_SECONDS
}

impl EndedCounts {
    /// Adds ended instances, and forgets those that are too old.
    pub(super) fn record(&mut self, now: Timestamp, ended: HashMap<CountedName, NameStats>) {
        let now = slot(now);
        self.0.retain(|_, slots| {
            while slots.front().is_some_and(|(it, _)| it + SLOTS_MAX < now) {
                slots.pop_front();
            }
            !slots.is_empty()
        });
        for (name, stats) in ended {
            let slots = self.0.entry(name).or_default();
            match slots.back_mut() {
                // If the clock was set back, they count for the last slot.
                Some((last, known)) if *last >= now => known.merge(&stats),
                _ => slots.push_back((now, stats)),
            }
        }
    }

    /// Returns the instances that ended within `window` before `now` together with the `running` ones, of one hub or of all.
    pub(super) fn within(
        &self,
        window: Duration,
        now: Timestamp,
        hub: Option<HubId>,
        running: HashMap<CountedName, u64>,
    ) -> OrchestrationNames {
        let from = slot(now).saturating_sub(window.as_secs().div_ceil(SLOT_SECONDS));
        let is_wanted = |(of, _): &CountedName| hub.is_none_or(|hub| hub == *of);
        let mut all = StatsByName::default();
        for (name, count) in running.into_iter().filter(|(name, _)| is_wanted(name)) {
            all.0.entry(name).or_default().0 = count;
        }
        for (name, slots) in self.0.iter().filter(|(name, _)| is_wanted(name)) {
            let mut sum = NameStats::default();
            let recent = slots.iter().rev().take_while(|(slot, _)| *slot >= from);
            recent.for_each(|(_, stats)| sum.merge(stats));
            if sum.count() > 0 {
                all.0.entry(name.clone()).or_default().1 = sum;
            }
        }
        all.into_wire()
    }
}

/// The number of running instances and the statistics of the ended ones, by name.
#[derive(Default)]
struct StatsByName(BTreeMap<CountedName, (u64, NameStats)>);

impl StatsByName {
    fn into_wire(self) -> OrchestrationNames {
        let names = self.0.into_iter().map(|((hub, name), (running, stats))| {
            let durations = stats
                .durations
                .buckets()
                .map(|(mean, count)| DurationBucket {
                    mean_us: u64::try_from(mean.as_micros()).unwrap_or(u64::MAX),
                    count,
                });
            OrchestrationName {
                hub_id: hub.0,
                name: name.as_deref().map(str::to_owned),
                running,
                completed: stats.ended.completed,
                failed: stats.ended.failed,
                terminated: stats.ended.terminated,
                durations: durations.collect(),
            }
        });
        OrchestrationNames {
            names: names.collect(),
        }
    }
}

/// Adds up the stats of several nodes. Returns `None` if one of them has none, because the sums would be too low.
pub(crate) fn merge(
    nodes: impl IntoIterator<Item = Option<OrchestrationNames>>,
) -> Option<OrchestrationNames> {
    let mut all = StatsByName::default();
    for node in nodes {
        for more in node?.names {
            let name = (HubId(more.hub_id), more.name.map(Into::into));
            let (running, stats) = all.0.entry(name).or_default();
            *running += more.running;
            stats.ended.completed += more.completed;
            stats.ended.failed += more.failed;
            stats.ended.terminated += more.terminated;
            for DurationBucket { mean_us, count } in more.durations {
                stats
                    .durations
                    .record(Duration::from_micros(mean_us), count);
            }
        }
    }
    Some(all.into_wire())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    #[test]
    fn stats_are_those_of_the_period_and_add_up_over_nodes() {
        let order: CountedName = (HubId(1), Some("Order".into()));
        let mut counts = EndedCounts::default();
        for (second, failed) in [(1_000, 5), (4_000, 2), (4_001, 1)] {
            let mut stats = NameStats::default();
            stats.ended.failed = failed;
            stats.durations.record(Duration::from_secs(2), failed);
            counts.record(at(second), [(order.clone(), stats)].into());
        }
        let within = |seconds, hub| {
            let running = [(order.clone(), 4)].into();
            counts.within(Duration::from_secs(seconds), at(4_010), hub, running)
        };
        assert_eq!(within(3_600, Some(HubId(2))).names, []);
        let both = merge([Some(within(60, None)), Some(within(3_600, None))]);
        let [sum] = &both.expect("both count").names[..] else {
            panic!("one name");
        };
        assert_eq!(
            (sum.running, sum.failed, sum.durations[0].count),
            (8, 11, 11)
        );
        assert_eq!(
            merge([Some(within(60, None)), None]),
            None,
            "a node that is down"
        );
        counts.record(at(40_000), HashMap::new());
        assert!(counts.0.is_empty());
    }
}
