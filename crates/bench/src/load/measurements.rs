//! The measurements of a run, which the reports are made from.

use std::{collections::BTreeMap, time::Duration};

use hdrhistogram::Histogram;
use longhaul_client::worker::Totals;
use longhaul_process::Process;
use serde::Serialize;

use super::{counts::Counts, runners::Readings};
use crate::output::{ratio, rounded};

/// A reading of the resource usage of server and client, and of the worker's counters.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    server_cpu: Option<Duration>,
    server_rss_bytes: Option<u64>,
    client_cpu: Option<Duration>,
    worker: Option<Totals>,
}

impl Usage {
    /// Reads the usage of a server, of this process and of its worker.
    pub fn read(server: Option<Process>, worker: Option<Totals>) -> Self {
        Self {
            server_cpu: server.and_then(Process::cpu),
            server_rss_bytes: server.and_then(Process::rss_bytes),
            client_cpu: Process::own().cpu(),
            worker,
        }
    }
}

/// Measurements over the measured window.
#[derive(Debug)]
pub struct Measurements {
    /// The length of the window.
    pub elapsed: Duration,
    /// Orchestrations that completed within the window.
    pub completed: u64,
    /// The time from the scheduled start to the completion.
    pub latency: Latency,
    /// The failures of the whole run.
    pub errors: Errors,
    /// The work of the worker in this process.
    pub done: Option<Done>,
    /// CPU seconds.
    pub server_cpu_s: Option<f64>,
    /// The resident memory of the server at the end.
    pub server_rss_bytes: Option<u64>,
    /// CPU seconds.
    pub client_cpu_s: Option<f64>,
}

/// The work of a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Done {
    /// Completed work items.
    pub actions: u64,
    /// Completed work items that were batches of entity operations.
    pub batches: u64,
    /// Entity operations in these batches.
    pub operations: u64,
}

/// Latencies in ms.
#[derive(Debug, Clone, Serialize)]
pub struct Latency {
    /// The median.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The maximum.
    pub max: f64,
    /// The mean.
    pub mean: f64,
    /// The number of samples.
    pub count: u64,
}

/// The operations that did not succeed.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Errors {
    /// The number of failures.
    pub count: u64,
    /// Operations that were due but never finished.
    pub unfinished: u64,
    /// The number of failures of each kind.
    pub by_kind: BTreeMap<String, u64>,
}

impl Measurements {
    /// Computes the measurements between two readings.
    pub fn of(readings: &Readings<Usage>) -> Self {
        let Readings {
            counts,
            before,
            after,
            elapsed,
        } = readings;
        Self {
            elapsed: *elapsed,
            completed: counts.completed,
            latency: Latency::of(&counts.latency_us),
            errors: Errors::of(counts),
            done: after
                .worker
                .zip(before.worker)
                .map(|(after, before)| Done::between(before, after)),
            server_cpu_s: spent(before.server_cpu, after.server_cpu),
            server_rss_bytes: after.server_rss_bytes,
            client_cpu_s: spent(before.client_cpu, after.client_cpu),
        }
    }

    /// Returns the completed orchestrations per second.
    pub fn per_s(&self) -> Option<f64> {
        ratio(self.completed as f64, self.elapsed.as_secs_f64())
    }

    /// Returns `cpu_s` divided by the number of completed orchestrations, in µs.
    pub fn us_each(&self, cpu_s: Option<f64>) -> Option<f64> {
        cpu_s.and_then(|cpu_s| ratio(cpu_s * 1e6, self.completed as f64))
    }

    /// Returns whether at least one orchestration completed and none failed.
    pub fn is_clean(&self) -> bool {
        self.completed > 0 && self.errors.is_none()
    }
}

impl Errors {
    /// Sums up the failures of a run.
    pub fn of(counts: &Counts) -> Self {
        Self {
            count: counts.failures.values().sum(),
            unfinished: counts.unfinished,
            by_kind: counts.failures.clone(),
        }
    }

    /// Returns whether there were no failures and no unfinished operations.
    pub fn is_none(&self) -> bool {
        self.count == 0 && self.unfinished == 0
    }
}

impl Done {
    fn between(before: Totals, after: Totals) -> Self {
        Self {
            actions: after.work_items() - before.work_items(),
            batches: after.batches - before.batches,
            operations: after.operations - before.operations,
        }
    }
}

impl Latency {
    /// Returns an empty histogram for latencies from 1 µs to one hour, with three significant digits.
    pub fn histogram() -> Histogram<u64> {
        Histogram::new_with_bounds(1, 3_600_000_000, 3).expect("the bounds are in order")
    }

    /// Summarizes a histogram of microseconds.
    pub fn of(us: &Histogram<u64>) -> Self {
        let at = |quantile| rounded(us.value_at_quantile(quantile) as f64 / 1e3);
        Self {
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: rounded(us.max() as f64 / 1e3),
            mean: rounded(us.mean() / 1e3),
            count: us.len(),
        }
    }
}

/// Returns the CPU seconds between two readings.
fn spent(before: Option<Duration>, after: Option<Duration>) -> Option<f64> {
    Some(after?.checked_sub(before?)?.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::load::{Failure, Window, counts::Recorder};

    fn usage(cpu_ms: u64, totals: Totals) -> Usage {
        Usage {
            server_cpu: Some(Duration::from_millis(cpu_ms)),
            server_rss_bytes: Some(7),
            client_cpu: None,
            worker: Some(totals),
        }
    }

    #[test]
    fn differences_between_the_readings_count() {
        let recorder = Recorder::new(Window::until_done());
        for _ in 0..4 {
            recorder.begun();
            recorder.succeeded(Instant::now(), Instant::now());
        }
        let readings = Readings {
            counts: recorder.finish(0),
            before: usage(
                1_000,
                Totals {
                    turns: 5,
                    batches: 1,
                    operations: 100,
                    ..Totals::default()
                },
            ),
            after: usage(
                1_500,
                Totals {
                    turns: 8,
                    activities: 4,
                    batches: 3,
                    operations: 180,
                    ..Totals::default()
                },
            ),
            elapsed: Duration::from_secs(2),
        };
        let measured = Measurements::of(&readings);
        let done = Done {
            actions: 9,
            batches: 2,
            operations: 80,
        };
        assert_eq!((measured.per_s(), measured.done), (Some(2.0), Some(done)));
        assert_eq!(measured.us_each(measured.server_cpu_s), Some(125_000.0));
        assert_eq!(measured.us_each(measured.client_cpu_s), None);
        assert!(measured.is_clean());
    }

    #[test]
    fn nothing_done_is_not_clean_and_neither_is_a_failure() {
        let measure = |recorder: Recorder| {
            let none = usage(0, Totals::default());
            Measurements::of(&Readings {
                counts: recorder.finish(0),
                before: none,
                after: none,
                elapsed: Duration::from_secs(1),
            })
        };
        assert!(!measure(Recorder::new(Window::until_done())).is_clean());
        let recorder = Recorder::new(Window::until_done());
        recorder.begun();
        recorder.succeeded(Instant::now(), Instant::now());
        recorder.begun();
        recorder.failed(Failure::of_kind("lost"));
        let measured = measure(recorder);
        assert_eq!((measured.completed, measured.errors.count), (1, 1));
        assert!(!measured.is_clean());
    }
}
