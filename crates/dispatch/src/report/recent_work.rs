//! Measures how much work of each name and version was at workers in the last seconds, for autoscalers.
//!
//! Short items are rarely at a worker at the moment of a poll. So the times of the items that workers have finished are added up,
//! in periods. The sum of this period and the previous one, divided by their length, is the mean number of items at workers. Unlike
//! a maximum, these means can be added over names and partitions.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use longhaul_types::{HubId, Timestamp};

use crate::WorkKind;

/// Length of a period in seconds. A mean covers at least one period, and at most two.
const PERIOD_SECONDS: i64 = 10;
const PERIOD: Duration = Duration::from_secs(PERIOD_SECONDS.unsigned_abs());

/// Maximum number of names and versions that are counted separately in a period.
const NAMES_MAX: usize = 500;

/// The least time for which an item counts, because the clock may not have advanced.
const TIME_MIN: Duration = Duration::from_micros(1);

/// The work of one kind, name and version in the last seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct RecentWork {
    /// The task hub.
    pub hub: HubId,
    /// The kind of work.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity; `None` for the names that are not counted separately.
    pub name: Option<Arc<str>>,
    /// Version; `None` if the work has none, or is not counted separately.
    pub version: Option<Arc<str>>,
    /// The mean number of items at workers, of those that have been finished. It is above zero.
    pub mean_out: f64,
}

/// The times at workers in one period, by task hub, kind, name and version.
type Times = HashMap<(HubId, WorkKind, Option<Arc<str>>, Option<Arc<str>>), Duration>;

/// The times at workers in the last two periods. It needs no timer: a period ends when the next item is counted.
#[derive(Debug, Default)]
pub(crate) struct WorkerTimes {
    /// The second in which the period of `current` begins.
    start: i64,
    current: Times,
    previous: Times,
}

impl WorkerTimes {
    /// Counts an item that a worker has had from `since` until `now`.
    pub(crate) fn record(
        &mut self,
        (hub, kind, name): (HubId, WorkKind, &Arc<str>),
        version: Option<&Arc<str>>,
        since: Timestamp,
        now: Timestamp,
    ) {
        let start = period_start(now);
        if start.seconds != self.start {
            self.previous = mem::take(&mut self.current);
            if start.seconds - self.start != PERIOD_SECONDS {
                self.previous.clear();
            }
            self.start = start.seconds;
        }
        let add = |times: &mut Times, time| {
            let mut key = (hub, kind, Some(name.clone()), version.cloned());
            if times.len() >= NAMES_MAX && !times.contains_key(&key) {
                key = (hub, kind, None, None);
            }
            *times.entry(key).or_default() += time;
        };
        add(&mut self.current, now.since(since.max(start)).max(TIME_MIN));
        if since < start {
            add(&mut self.previous, start.since(since).min(PERIOD));
        }
    }

    /// Returns the recent work of one task hub or of all. A name can be there twice.
    pub(crate) fn means(&self, only: Option<HubId>, now: Timestamp) -> Vec<RecentWork> {
        let start = period_start(now);
        let window = PERIOD + now.since(start);
        let periods = [
            (self.start, &self.current),
            (self.start - PERIOD_SECONDS, &self.previous),
        ];
        periods
            .into_iter()
            .filter(|(begun, _)| *begun >= start.seconds - PERIOD_SECONDS)
            .flat_map(|(_, times)| times)
            .filter(|((hub, ..), _)| only.is_none_or(|only| only == *hub))
            .map(|((hub, kind, name, version), time)| RecentWork {
                hub: *hub,
                kind: *kind,
                name: name.clone(),
                version: version.clone(),
                mean_out: time.div_duration_f64(window),
            })
            .collect()
    }
}

/// Rounds a mean number of items at workers. Any work counts as one item, so that a busy task hub never looks idle.
#[must_use]
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
pub fn whole_items(mean_out: f64) -> u64 {
    (mean_out.round() as u64).max(u64::from(mean_out > 0.0))
}

fn period_start(at: Timestamp) -> Timestamp {
    Timestamp {
        seconds: at.seconds - at.seconds.rem_euclid(PERIOD_SECONDS),
        nanos: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HUB: HubId = HubId(1);

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    fn record(times: &mut WorkerTimes, name: &str, since: i64, now: i64) {
        times.record(
            (HUB, WorkKind::Activity, &name.into()),
            None,
            at(since),
            at(now),
        );
    }

    fn items(times: &WorkerTimes, now: i64) -> u64 {
        let means = times.means(Some(HUB), at(now));
        whole_items(means.iter().map(|it| it.mean_out).sum())
    }

    #[test]
    fn the_shortest_item_counts_until_the_end_of_the_next_period() {
        let mut times = WorkerTimes::default();
        record(&mut times, "Charge", 109, 109);
        assert_eq!([109, 119, 120].map(|now| items(&times, now)), [1, 1, 0]);
        assert_eq!(times.means(Some(HubId(2)), at(109)), []);
        record(&mut times, "Refund", 120, 120);
        assert_eq!(times.means(None, at(120)).len(), 1);
    }

    #[test]
    fn steady_work_counts_with_its_concurrency_however_long_its_items_are() {
        for seconds in [1, 7, 3_600] {
            let mut times = WorkerTimes::default();
            for now in (1..40).map(|round| round * seconds + 100) {
                (0..8).for_each(|_| record(&mut times, "Charge", now - seconds, now));
                if now >= 120 {
                    assert_eq!(items(&times, now), 8, "items of {seconds} s, at {now}");
                }
            }
        }
    }

    #[test]
    fn names_beyond_the_limit_are_counted_together() {
        let mut times = WorkerTimes::default();
        (0..NAMES_MAX + 20).for_each(|name| record(&mut times, &name.to_string(), 100, 105));
        let means = times.means(None, at(110));
        assert_eq!(means.len(), NAMES_MAX + 1);
        let others = means.iter().find(|it| it.name.is_none());
        assert_eq!(others.map(|it| whole_items(it.mean_out)), Some(10));
    }
}
