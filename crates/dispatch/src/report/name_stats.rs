//! Statistics of the instances with one name that have ended: how, and after what time.

use std::time::Duration;

use longhaul_engine::Status;

use crate::TerminalCounts;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Upper bounds of the buckets in milliseconds. They include those of the metric, so that its buckets are exact. Nodes exchange
/// durations, not numbers of buckets, so the bounds may change.
#[rustfmt::skip]
const BOUNDS_MS: [u64; 62] = [
    1, 2, 3, 5, 7, 10, 15, 20, 30, 50, 70, 100, 150, 200, 300, 500, 700,
    SECOND, 1_500, 2 * SECOND, 3 * SECOND, 5 * SECOND, 7 * SECOND, 10 * SECOND, 15 * SECOND, 20 * SECOND, 30 * SECOND, 45 * SECOND,
    MINUTE, 90 * SECOND, 2 * MINUTE, 3 * MINUTE, 5 * MINUTE, 7 * MINUTE, 10 * MINUTE, 15 * MINUTE, 20 * MINUTE, 30 * MINUTE, 45 * MINUTE,
    HOUR, 90 * MINUTE, 2 * HOUR, 3 * HOUR, 4 * HOUR, 6 * HOUR, 8 * HOUR, 12 * HOUR, 18 * HOUR,
    DAY, 36 * HOUR, 2 * DAY, 3 * DAY, 5 * DAY, 7 * DAY, 10 * DAY, 14 * DAY, 21 * DAY, 30 * DAY, 60 * DAY, 90 * DAY, 180 * DAY, 365 * DAY,
];

/// Statistics of the instances with one name that have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameStats {
    /// Their numbers by final status.
    pub ended: TerminalCounts,
    /// Time from their creation to their end.
    pub durations: DurationHistogram,
}

impl NameStats {
    /// Counts an instance that has ended with this status.
    pub fn record(&mut self, status: Status, duration: Duration) {
        match status {
            Status::Completed => self.ended.completed += 1,
            Status::Failed => self.ended.failed += 1,
            Status::Terminated | Status::Canceled => self.ended.terminated += 1,
            Status::Pending | Status::Running | Status::Suspended => return,
        }
        self.durations.record(duration, 1);
    }

    /// Adds other statistics.
    pub fn merge(&mut self, other: &Self) {
        self.ended.completed += other.ended.completed;
        self.ended.failed += other.ended.failed;
        self.ended.terminated += other.ended.terminated;
        for (mean, count) in other.durations.buckets() {
            self.durations.record(mean, count);
        }
    }

    /// Returns the number of instances.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.ended.completed + self.ended.failed + self.ended.terminated
    }
}

/// A histogram of durations from a millisecond to a year. It keeps only the buckets that are not empty, each with its sum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DurationHistogram(Vec<Bucket>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bucket {
    number: usize,
    count: u64,
    sum_us: u128,
}

impl DurationHistogram {
    /// Adds a duration `count` times.
    pub fn record(&mut self, duration: Duration, count: u64) {
        if count == 0 {
            return;
        }
        let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let number = BOUNDS_MS.partition_point(|bound| bound * 1_000 < us);
        let at = self.0.partition_point(|bucket| bucket.number < number);
        if self.0.get(at).is_none_or(|bucket| bucket.number != number) {
            let empty = Bucket {
                number,
                count: 0,
                sum_us: 0,
            };
            self.0.insert(at, empty);
        }
        self.0[at].count += count;
        self.0[at].sum_us += u128::from(us) * u128::from(count);
    }

    /// Returns the mean and the number of the durations in each bucket that is not empty, the shortest first.
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> {
        self.0.iter().map(|bucket| {
            let mean = u64::try_from(bucket.sum_us / u128::from(bucket.count));
            (
                Duration::from_micros(mean.unwrap_or(u64::MAX)),
                bucket.count,
            )
        })
    }

    /// Returns the mean of the bucket with this percentile (0 to 100), or `None` if there are no durations.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> Option<Duration> {
        let all: u64 = self.0.iter().map(|bucket| bucket.count).sum();
        let (rank, mut seen) = (all.saturating_mul(percent).div_ceil(100), 0);
        self.buckets().find_map(|(mean, count)| {
            seen += count;
            (seen >= rank).then_some(mean)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_near_from_milliseconds_to_days() {
        assert!(BOUNDS_MS.is_sorted());
        assert_eq!(DurationHistogram::default().percentile(50), None);
        for unit in [1, SECOND, MINUTE, HOUR] {
            let mut durations = DurationHistogram::default();
            (1..=200).for_each(|it| durations.record(Duration::from_millis(it * unit), 1));
            for (percent, expected) in [(50, 100 * unit), (99, 198 * unit)] {
                let found = durations.percentile(percent).expect("there are some");
                let ratio = found.div_duration_f64(Duration::from_millis(expected));
                assert!((0.75..1.25).contains(&ratio), "{found:?} for {expected} ms");
            }
        }
    }

    #[test]
    fn merged_statistics_keep_their_buckets_and_sums() {
        let of = |ended: &[(Status, u64)]| {
            let mut stats = NameStats::default();
            for (status, ms) in ended {
                stats.record(*status, Duration::from_millis(*ms));
            }
            stats
        };
        let ended = [
            (Status::Completed, 1_000),
            (Status::Failed, 1_001),
            (Status::Running, 5),
            (Status::Canceled, 900),
            (Status::Terminated, 999 * DAY),
        ];
        let mut merged = of(&ended[..2]);
        merged.merge(&of(&ended[2..]));
        assert_eq!(merged, of(&ended));
        assert_eq!((merged.count(), merged.ended.terminated), (4, 2));
        let buckets = merged.durations.buckets();
        let buckets = Vec::from_iter(buckets.map(|(mean, count)| (mean.as_millis(), count)));
        assert_eq!(buckets, [(950, 2), (1_001, 1), (u128::from(999 * DAY), 1)]);
    }
}
