//! Counts the outcomes and the latencies of the runners' operations.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use hdrhistogram::Histogram;

use super::{Latency, window::Window};

/// The maximum number of kinds of failure that are counted separately. Further kinds are counted as [`OTHER_KINDS`].
const KINDS_MAX: usize = 32;
const OTHER_KINDS: &str = "other";

/// Why one orchestration did not succeed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// A short text without ids, because failures are counted by kind.
    pub kind: String,
    /// The server's message, which is printed for the first failure of each kind.
    pub message: Option<String>,
}

impl Failure {
    /// Returns a failure without a message.
    pub fn of_kind(kind: impl Into<String>) -> Self {
        Self {
            kind: kind.into(),
            message: None,
        }
    }
}

/// The counts of a run.
#[derive(Debug, Clone)]
pub struct Counts {
    /// Operations that succeeded within the window, regardless of their start.
    pub completed: u64,
    /// Latencies of the operations whose scheduled start is within the window, µs.
    pub latency_us: Histogram<u64>,
    /// Failures by kind, over the whole run.
    pub failures: BTreeMap<String, u64>,
    /// Operations that were started but neither succeeded nor failed, or that were due but never started.
    pub unfinished: u64,
}

/// Collects the tally of all runners.
#[derive(Debug)]
pub struct Recorder {
    window: Window,
    counts: Mutex<Counts>,
}

impl Recorder {
    /// Creates a recorder that measures within `window`.
    pub fn new(window: Window) -> Self {
        let counts = Counts {
            completed: 0,
            latency_us: Latency::histogram(),
            failures: BTreeMap::new(),
            unfinished: 0,
        };
        Self {
            window,
            counts: Mutex::new(counts),
        }
    }

    /// Counts the start of an operation.
    pub fn begun(&self) {
        self.lock().unfinished += 1;
    }

    /// Counts an operation that was scheduled for `intended` and has succeeded.
    pub fn succeeded(&self, intended: Instant, finished: Instant) {
        let mut counts = self.lock();
        counts.unfinished -= 1;
        if self.window.contains(finished) {
            counts.completed += 1;
        }
        if self.window.contains(intended) {
            let latency = finished.saturating_duration_since(intended).as_micros();
            counts
                .latency_us
                .saturating_record(u64::try_from(latency).unwrap_or(u64::MAX));
        }
    }

    /// Counts a failed operation.
    pub fn failed(&self, failure: Failure) {
        let mut counts = self.lock();
        counts.unfinished -= 1;
        let known =
            counts.failures.contains_key(&failure.kind) || counts.failures.len() < KINDS_MAX;
        if let Some(message) = &failure.message
            && known
            && !counts.failures.contains_key(&failure.kind)
        {
            eprintln!("{}: {message}", failure.kind);
        }
        *counts
            .failures
            .entry(if known {
                failure.kind
            } else {
                OTHER_KINDS.to_owned()
            })
            .or_default() += 1;
    }

    /// Returns the tally. `untaken` is the number of operations that were due but never started.
    pub fn finish(&self, untaken: u64) -> Counts {
        let mut counts = self.lock().clone();
        counts.unfinished += untaken;
        counts
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn latency_counts_by_intended_start_and_throughput_by_finish() {
        let window = Window::starting_now(Duration::from_secs(10), Duration::from_secs(10));
        let recorder = Recorder::new(window);
        let at = |seconds| window.load + Duration::from_secs(seconds);
        for (intended, finished) in [(1, 2), (9, 11), (12, 15), (19, 25)] {
            recorder.begun();
            recorder.succeeded(at(intended), at(finished));
        }
        let counts = recorder.finish(0);
        assert_eq!(
            (counts.completed, counts.latency_us.len(), counts.unfinished),
            (2, 2, 0)
        );
        for (quantile, seconds) in [(0.0, 3), (0.5, 3), (1.0, 6)] {
            let recorded = counts.latency_us.value_at_quantile(quantile);
            assert!(
                counts.latency_us.equivalent(recorded, seconds * 1_000_000),
                "{quantile}: {recorded}"
            );
        }
    }

    #[test]
    fn failures_and_the_unfinished_are_kept_apart() {
        let recorder = Recorder::new(Window::starting_now(Duration::ZERO, Duration::from_secs(1)));
        for kind in ["timeout", "timeout", "lost"] {
            recorder.begun();
            recorder.failed(Failure::of_kind(kind));
        }
        recorder.begun();
        let counts = recorder.finish(5);
        assert_eq!(
            counts.failures,
            BTreeMap::from([("timeout".to_owned(), 2), ("lost".to_owned(), 1)])
        );
        assert_eq!((counts.completed, counts.unfinished), (0, 6));
    }

    #[test]
    fn kinds_are_bounded() {
        let recorder = Recorder::new(Window::starting_now(Duration::ZERO, Duration::from_secs(1)));
        for nth in 0..100 {
            recorder.begun();
            recorder.failed(Failure::of_kind(format!("kind {nth}")));
        }
        let counts = recorder.finish(0);
        assert_eq!(counts.failures.len(), KINDS_MAX + 1);
        assert_eq!(counts.failures[OTHER_KINDS], 100 - KINDS_MAX as u64);
    }
}
