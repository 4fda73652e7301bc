//! Turns the samples of a run into a short list of intervals, which shows how throughput and cost change over time.

use std::time::Duration;

use serde::Serialize;

use crate::output::{kilobytes, mebibytes, or_dash, ratio, rounded};

const INTERVALS_MAX: u64 = 20;
/// The interval lengths to choose from, in seconds. Longer runs use whole hours.
const LENGTHS_S: [u64; 8] = [5, 10, 30, 60, 120, 300, 600, 1_800];

/// The counters at one moment. The server's counters are sums over all measured nodes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sample {
    /// The time since the load started, including the warm-up.
    pub(super) at: Duration,
    pub(super) completed: u64,
    pub(super) cpu: Option<Duration>,
    pub(super) disk_bytes: Option<u64>,
    pub(super) rss_bytes: Option<u64>,
}

/// The throughput and cost between two samples.
#[derive(Debug, Serialize)]
pub(super) struct Interval {
    start_s: f64,
    end_s: f64,
    orchestrations: u64,
    pub(super) orchestrations_per_s: f64,
    cpu_us_per_orchestration: Option<f64>,
    disk_bytes_per_orchestration: Option<f64>,
    /// Resident memory at the end of the interval.
    rss_bytes: Option<u64>,
}

impl Interval {
    pub(super) fn between(start: &Sample, end: &Sample) -> Self {
        let completed = end.completed.saturating_sub(start.completed);
        let seconds = end.at.saturating_sub(start.at).as_secs_f64();
        let each = |amount: f64| ratio(amount, completed as f64);
        let cpu = end.cpu.zip(start.cpu);
        let disk_bytes = end.disk_bytes.zip(start.disk_bytes);
        Self {
            start_s: rounded(start.at.as_secs_f64()),
            end_s: rounded(end.at.as_secs_f64()),
            orchestrations: completed,
            orchestrations_per_s: ratio(completed as f64, seconds).unwrap_or(0.0),
            cpu_us_per_orchestration: cpu
                .and_then(|(a, b)| each(a.checked_sub(b)?.as_secs_f64() * 1e6)),
            disk_bytes_per_orchestration: disk_bytes
                .and_then(|(a, b)| each(a.checked_sub(b)? as f64)),
            rss_bytes: end.rss_bytes,
        }
    }

    pub(super) fn text(&self) -> String {
        let rate = format!(
            "{:.0}-{:.0} s: {:.1}/s",
            self.start_s, self.end_s, self.orchestrations_per_s
        );
        if self.rss_bytes.is_none() {
            return rate;
        }
        format!(
            "{rate}, {} CPU and {} disk I/O each, {} memory",
            or_dash(self.cpu_us_per_orchestration, "µs"),
            kilobytes(self.disk_bytes_per_orchestration),
            mebibytes(self.rss_bytes),
        )
    }
}

/// Divides samples, which must be in chronological order, into at most [`INTERVALS_MAX`] intervals of a round length.
/// A short remainder is added to the last interval, because its own rate would be mostly noise.
pub(super) fn intervals(samples: &[Sample]) -> Vec<Interval> {
    let [first, middle @ .., last] = samples else {
        return Vec::new();
    };
    let needed_s = last.at.as_secs().div_ceil(INTERVALS_MAX);
    let length_s = LENGTHS_S.into_iter().find(|length_s| *length_s >= needed_s);
    let length_s = length_s.unwrap_or(needed_s.next_multiple_of(3_600));
    let remainder_min = Duration::from_secs(length_s) / 2;
    let (mut intervals, mut start) = (Vec::new(), first);
    for sample in middle {
        let is_boundary = sample.at.as_secs() / length_s > start.at.as_secs() / length_s;
        if is_boundary && sample.at + remainder_min <= last.at {
            intervals.push(Interval::between(start, sample));
            start = sample;
        }
    }
    intervals.push(Interval::between(start, last));
    intervals
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(second: u64) -> Sample {
        Sample {
            at: Duration::from_secs(second),
            completed: second * 100,
            cpu: Some(Duration::from_millis(second * 50)),
            disk_bytes: Some(second * 200_000),
            rss_bytes: Some(second << 20),
        }
    }

    #[test]
    fn runs_of_any_length_have_few_intervals_that_cover_everything() {
        for (seconds, count) in [
            (0, 0),
            (1, 1),
            (11, 2),
            (33, 7),
            (100, 20),
            (3_603, 12),
            (86_400, 12),
        ] {
            let samples: Vec<Sample> = (0..=seconds).map(sample).collect();
            let found = intervals(&samples);
            let completed: u64 = found.iter().map(|it| it.orchestrations).sum();
            assert_eq!((found.len(), completed), (count, seconds * 100));
        }
    }

    #[test]
    fn an_interval_shows_costs_only_if_the_server_is_measured() {
        assert_eq!(
            Interval::between(&sample(5), &sample(10)).text(),
            "5-10 s: 100.0/s, 500.0 µs CPU and 2.0 kB disk I/O each, 10.0 MiB memory"
        );
        let stalled = Sample {
            at: Duration::from_secs(5),
            ..Sample::default()
        };
        assert_eq!(
            Interval::between(&Sample::default(), &stalled).text(),
            "0-5 s: 0.0/s"
        );
    }
}
