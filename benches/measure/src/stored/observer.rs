//! Repeats a call at a steady rate and records the latencies.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use hdrhistogram::Histogram;
use longhaul_bench::load::{Failure, Latency, Window};
use serde::Serialize;
use tokio::time::sleep_until;

/// The latencies of the calls within the window, and all failures.
#[derive(Debug, Default)]
pub(super) struct Samples {
    us: BTreeMap<&'static str, Histogram<u64>>,
    failures: BTreeMap<String, u64>,
}

/// The reported measurements of a kind of calls.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Calls {
    /// Latencies by kind of call, ms.
    pub(super) latency_ms: BTreeMap<&'static str, Latency>,
    /// Failures by kind, also outside the window.
    pub(super) failures: BTreeMap<String, u64>,
}

/// Calls `once` `per_s` times per second until the window is over. If a call takes longer than that, the next one
/// starts as soon as it has returned.
///
/// `once` returns the kind of its call and the outcome. Latency is measured from the actual start of the call, because
/// a single caller never has two calls at the same time.
pub(super) async fn repeat(
    window: Window,
    per_s: f64,
    mut once: impl AsyncFnMut() -> (&'static str, Result<(), Failure>),
) -> Samples {
    let interval = Duration::from_secs_f64(1.0 / per_s);
    let mut samples = Samples::default();
    let mut due = Instant::now();
    loop {
        sleep_until(due.into()).await;
        let begun = Instant::now();
        if window.is_over(begun) {
            return samples;
        }
        let (kind, outcome) = once().await;
        match outcome {
            Ok(()) if window.contains(begun) => samples.took(kind, begun.elapsed()),
            Ok(()) => {}
            Err(failure) => *samples.failures.entry(failure.kind).or_default() += 1,
        }
        due = (due + interval).max(Instant::now());
    }
}

impl Samples {
    fn took(&mut self, kind: &'static str, time: Duration) {
        self.us
            .entry(kind)
            .or_insert_with(Latency::histogram)
            .saturating_record(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
    }

    pub(super) fn report(&self) -> Calls {
        Calls {
            latency_ms: self
                .us
                .iter()
                .map(|(kind, us)| (*kind, Latency::of(us)))
                .collect(),
            failures: self.failures.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn kinds_and_failures_are_counted_separately() {
        let window = Window::starting_now(Duration::ZERO, Duration::from_millis(100));
        let mut nth = 0;
        let samples = repeat(window, 1e6, async || {
            nth += 1;
            match nth % 3 {
                0 => ("third", Err(Failure::of_kind("no"))),
                1 => ("first", Ok(())),
                _ => ("second", Ok(())),
            }
        })
        .await;
        let calls = samples.report();
        let kinds: Vec<&str> = calls.latency_ms.keys().copied().collect();
        assert_eq!(kinds, ["first", "second"]);
        let counted: u64 = calls.latency_ms.values().map(|latency| latency.count).sum();
        assert_eq!(counted + calls.failures["no"], nth);
    }

    #[tokio::test]
    async fn calls_outside_the_window_are_made_but_not_counted() {
        let window = Window::starting_now(Duration::from_secs(1), Duration::ZERO);
        let mut calls = 0;
        let samples = repeat(window, 100.0, async || {
            calls += 1;
            ("any", Ok(()))
        })
        .await;
        assert!(calls > 0);
        assert!(samples.report().latency_ms.is_empty());
    }

    #[tokio::test]
    async fn the_pace_is_kept() {
        let window = Window::starting_now(Duration::ZERO, Duration::from_millis(95));
        let mut calls = 0;
        repeat(window, 100.0, async || {
            calls += 1;
            ("any", Ok(()))
        })
        .await;
        assert!((1..=10).contains(&calls), "{calls}");
    }
}
