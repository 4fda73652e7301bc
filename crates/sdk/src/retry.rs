//! Retry policies for activities and sub-orchestrations.

use std::time::Duration;

use crate::error::Failure;

/// Says how often a failed call is repeated, and after which pauses. The pauses are durable timers. A canceled call is
/// never repeated.
///
/// ```
/// # use std::time::Duration;
/// # use longhaul::Retry;
/// // Pauses of 2, 4, 8 and 10 seconds.
/// const RETRY: Retry = Retry::times(5).backoff(Duration::from_secs(2), 2.0).pause_max(Duration::from_secs(10));
/// ```
#[derive(Debug, Clone, Copy)]
#[must_use]
pub struct Retry {
    attempts: u32,
    first: Duration,
    factor: f64,
    pause_max: Option<Duration>,
    within: Duration,
    applies: fn(&Failure) -> bool,
}

/// Pauses stop growing here by default.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

impl Retry {
    /// Makes at most `attempts` attempts, including the first, one second apart.
    pub const fn times(attempts: u32) -> Self {
        Self {
            attempts,
            first: Duration::from_secs(1),
            factor: 1.0,
            pause_max: None,
            within: Duration::MAX,
            applies: |_| true,
        }
    }

    /// Sets the first pause, and the factor by which each further one grows.
    ///
    /// # Panics
    /// If `factor` is less than 1.
    pub const fn backoff(self, first: Duration, factor: f64) -> Self {
        assert!(factor >= 1.0, "the factor of a backoff must be at least 1");
        Self {
            first,
            factor,
            ..self
        }
    }

    /// Sets the longest pause. Default: an hour, or the first pause if that is longer.
    pub const fn pause_max(self, pause: Duration) -> Self {
        Self {
            pause_max: Some(pause),
            ..self
        }
    }

    /// Gives up if an attempt fails this long after the first one began.
    pub const fn within(self, within: Duration) -> Self {
        Self { within, ..self }
    }

    /// Retries only the failures for which `applies` returns true, such as `Failure::is::<Timeout>`.
    pub const fn when(self, applies: fn(&Failure) -> bool) -> Self {
        Self { applies, ..self }
    }

    /// Returns the pause after the failed attempt with this number, from 1; `None` if it was the last one.
    pub(crate) fn pause(
        &self,
        attempt: u32,
        elapsed: Duration,
        failure: &Failure,
    ) -> Option<Duration> {
        let is_over = attempt >= self.attempts || elapsed >= self.within;
        if is_over || failure.non_retriable || failure.is_canceled() || !(self.applies)(failure) {
            return None;
        }
        let max = self.pause_max.unwrap_or(PAUSE_MAX.max(self.first));
        let seconds = self.first.as_secs_f64() * self.factor.powf(f64::from(attempt - 1));
        Some(Duration::try_from_secs_f64(seconds).map_or(max, |pause| pause.min(max)))
    }
}
