//! The number of commands per second that a replica applies.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Older commands are replayed by a replica that catches up, and are not its present load.
const AGE_MAX: Duration = Duration::from_secs(5);

/// A moving average, in which the last half minute counts most.
#[derive(Debug, Default)]
pub(crate) struct Rate {
    since_update: AtomicU64,
    per_second: AtomicU64,
}

impl Rate {
    /// Counts commands that were proposed `age` ago.
    pub(crate) fn add(&self, count: u64, age: Duration) {
        if age <= AGE_MAX {
            self.since_update.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// Must be called every few seconds, with the time since the last call.
    pub(crate) fn update(&self, elapsed: Duration) {
        let recent = self
            .since_update
            .swap(0, Ordering::Relaxed)
            .div_ceil(elapsed.as_secs().max(1));
        let average = match self.per_second() {
            0 => recent,
            before => (2 * before + recent) / 3,
        };
        self.per_second.store(average, Ordering::Relaxed);
    }

    /// Halves the average, because half of the commands go to another partition from now on.
    pub(crate) fn halve(&self) {
        self.per_second
            .store(self.per_second() / 2, Ordering::Relaxed);
    }

    pub(crate) fn per_second(&self) -> u64 {
        self.per_second.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_follows_the_load_without_replayed_commands() {
        let rate = Rate::default();
        let mut rates = [1_500, 3_000].into_iter().chain([0; 20]).map(|count| {
            rate.add(count, Duration::ZERO);
            rate.add(100_000, 2 * AGE_MAX);
            rate.update(Duration::from_secs(5));
            rate.per_second()
        });
        assert_eq!(
            [rates.next(), rates.next(), rates.last()],
            [300, 400, 0].map(Some)
        );
    }
}
