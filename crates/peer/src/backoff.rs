//! Backoff between attempts to reach a node. Pure: the caller does the waiting.

use std::time::Duration;

/// The waits between attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackoffConfig {
    /// The wait after the first failure, before jitter; it doubles with each further one.
    pub first: Duration,
    /// The longest wait after a failure. It is short because a node that comes back may lead partitions at once, and
    /// calls to them fail until it is reached.
    pub longest: Duration,
    /// The wait after a rejection.
    pub rejected: Duration,
}

impl Default for BackoffConfig {
    fn default() -> Self {
        Self {
            first: Duration::from_millis(100),
            longest: Duration::from_millis(400),
            rejected: Duration::from_secs(5),
        }
    }
}

/// The backoff of one series of attempts.
#[derive(Debug)]
pub(crate) struct Backoff {
    config: BackoffConfig,
    failures: u32,
    random: fastrand::Rng,
}

impl Backoff {
    pub(crate) fn new(config: BackoffConfig, seed: u64) -> Self {
        Self {
            config,
            failures: 0,
            random: fastrand::Rng::with_seed(seed),
        }
    }

    pub(crate) fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Returns the wait after another failure: a random time between half of the current wait and all of it, so that
    /// nodes that lost each other do not retry in step.
    pub(crate) fn failed(&mut self) -> Duration {
        let due = self
            .config
            .first
            .saturating_mul(1 << self.failures.min(20))
            .min(self.config.longest);
        self.failures = self.failures.saturating_add(1);
        self.jittered(due)
    }

    /// Returns the wait after a rejection. It is longer, because the reason for a rejection seldom goes away by itself.
    pub(crate) fn rejected(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.jittered(self.config.rejected)
    }

    /// Returns how long a link must live to count as a success.
    pub(crate) fn lasting(&self) -> Duration {
        self.config.longest
    }

    fn jittered(&mut self, due: Duration) -> Duration {
        let half = due / 2;
        let nanos = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX);
        half + Duration::from_nanos(self.random.u64(0..nanos.max(1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: BackoffConfig = BackoffConfig {
        first: Duration::from_millis(100),
        longest: Duration::from_secs(1),
        rejected: Duration::from_secs(9),
    };

    #[test]
    fn waits_double_up_to_the_longest() {
        let mut backoff = Backoff::new(CONFIG, 1);
        for due in [100, 200, 400, 800, 1_000, 1_000] {
            let due = Duration::from_millis(due);
            let wait = backoff.failed();
            assert!(wait >= due / 2 && wait <= due, "{wait:?} of {due:?}");
        }
        backoff.succeeded();
        assert!(backoff.failed() <= CONFIG.first);
    }

    #[test]
    fn a_rejection_has_a_wait_of_its_own() {
        let mut backoff = Backoff::new(CONFIG, 1);
        assert!(backoff.rejected() >= CONFIG.rejected / 2);
    }

    #[test]
    fn any_number_of_failures_has_a_wait() {
        let mut backoff = Backoff::new(CONFIG, 1);
        for _ in 0..100 {
            assert!(backoff.failed() <= CONFIG.longest);
        }
    }

    #[test]
    fn seeds_decide_the_jitter() {
        let waits = |seed| {
            let mut backoff = Backoff::new(CONFIG, seed);
            [(); 8].map(|()| backoff.failed())
        };
        assert_eq!(waits(7), waits(7));
        assert_ne!(waits(7), waits(8));
    }
}
