//! The time of a partition, which its leader writes into the log. It is computed from readings of the node's clock.
//!
//! ```text
//!   real time        ────────────┐ set back     ┌──────── ──►     the two are the same again
//!   partition's time ───────────────────────────────────
//!                                └─ ahead: it continues, a little more slowly than time passes
//! ```
//!
//! The partition's time is the real time, or later if a clock was ahead for a while. It never goes back, so it
//! continues from where it is. That keeps durations right at any moment: a timer counts from the time at which its turn
//! began, and both are times of the partition.

use std::time::Duration;

use longhaul_engine::Now;
use longhaul_types::Timestamp;

use crate::clock::Clock;

/// While the partition's time is ahead of the real time, it is slower by one part in this number. It makes up for a
/// minute in 20 minutes, and for an hour in 20 hours.
const SLOWER_BY: u32 = 20;

/// A smaller difference does not count as ahead. The clocks of nodes differ by as much, and the leader may change.
const AHEAD_MIN: Duration = Duration::from_millis(100);

/// A clock that was not compared yet is trusted if it is ahead by no more than this.
const JUMP_MAX: Duration = Duration::from_secs(1);

/// A reading of the node's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    /// The real time, as far as the node knows it.
    pub(crate) real: Timestamp,
    /// The time since some moment in the past: see [`Clock::elapsed`].
    pub(crate) elapsed: Duration,
    /// Whether the node's clock may be trusted when it is far ahead of the partition.
    pub(crate) is_compared: bool,
}

impl Reading {
    pub(crate) fn of(clock: &dyn Clock) -> Self {
        Self {
            real: clock.now(),
            elapsed: clock.elapsed(),
            is_compared: clock.is_compared(),
        }
    }
}

/// The time of one partition, on one of its replicas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionTime {
    /// The last known time.
    at: Timestamp,
    /// The value of [`Reading::elapsed`] at that time.
    elapsed: Duration,
}

impl PartitionTime {
    /// Continues from the stored time, which may be old.
    pub(crate) fn new(stored: Timestamp, elapsed: Duration) -> Self {
        Self {
            at: stored,
            elapsed,
        }
    }

    /// Follows the log, from which a batch with this time was applied.
    pub(crate) fn follow(&mut self, at: Timestamp, elapsed: Duration) {
        if at > self.at + self.slowly(elapsed) {
            (self.at, self.elapsed) = (at, elapsed);
        }
    }

    /// Returns the current time, which is never before one that it returned earlier.
    pub(crate) fn now(&mut self, reading: Reading) -> Now {
        let Reading {
            real,
            elapsed,
            is_compared,
        } = reading;
        let passed = elapsed.saturating_sub(self.elapsed);
        let is_new = self.at == Timestamp::EPOCH;
        let at = if is_compared || is_new || real <= self.at + passed + JUMP_MAX {
            real.max(self.at + self.slowly(elapsed))
        } else {
            self.at + passed
        };
        (self.at, self.elapsed) = (at, elapsed.max(self.elapsed));
        let ahead = at.since(real);
        if ahead < AHEAD_MIN {
            return Now::from(at);
        }
        // The log stores milliseconds. The difference is rounded up, so that nothing scheduled begins early.
        let ahead = u64::try_from(ahead.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        Now {
            at,
            ahead: Duration::from_millis(ahead),
        }
    }

    /// Returns how far the partition's time has advanced at `elapsed` if it is ahead.
    fn slowly(&self, elapsed: Duration) -> Duration {
        let passed = elapsed.saturating_sub(self.elapsed);
        passed - passed / SLOWER_BY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);
    const NOON: Timestamp = Timestamp {
        seconds: 1_000_000,
        nanos: 0,
    };

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    fn reading(real: Timestamp, elapsed: Duration) -> Reading {
        Reading {
            real,
            elapsed,
            is_compared: true,
        }
    }

    #[test]
    fn it_is_the_real_time_however_long_nothing_happened() {
        let mut time = PartitionTime::new(NOON, seconds(5));
        for passed in [0, 1, 1, 2, 90_000] {
            let real = NOON + seconds(passed);
            let now = time.now(reading(real, seconds(5 + passed)));
            assert_eq!(now, Now::from(real));
        }
    }

    #[test]
    fn after_a_restart_long_after_it_is_right_at_once() {
        let mut time = PartitionTime::new(NOON, Duration::ZERO);
        let real = NOON + 1_000 * HOUR;
        assert_eq!(time.now(reading(real, Duration::ZERO)), Now::from(real));
    }

    #[test]
    fn a_second_takes_about_a_second_while_it_is_ahead() {
        let mut time = PartitionTime::new(NOON + HOUR, Duration::ZERO);
        let first = time.now(reading(NOON, Duration::ZERO));
        assert_eq!((first.at, first.ahead), (NOON + HOUR, HOUR));
        assert_eq!(first.real(), NOON);
        let second = time.now(reading(NOON + seconds(1), seconds(1)));
        assert_eq!(second.at.since(first.at), Duration::from_millis(950));
        assert_eq!(second.real(), NOON + seconds(1));
    }

    #[test]
    fn it_comes_back_to_the_real_time_and_never_goes_back() {
        let mut time = PartitionTime::new(NOON + seconds(60), Duration::ZERO);
        let mut last = NOON;
        for second in 0..1_300 {
            let real = NOON + seconds(second);
            let now = time.now(reading(real, seconds(second)));
            assert!(now.at >= last, "after {second} s");
            last = now.at;
            match second {
                0..1_100 => assert!(now.ahead > seconds(4), "after {second} s"),
                1_200.. => assert_eq!(now, Now::from(real)),
                _ => {}
            }
        }
    }

    #[test]
    fn a_clock_that_is_set_back_and_on_again_changes_no_duration() {
        let mut time = PartitionTime::new(NOON, Duration::ZERO);
        let before = time.now(reading(NOON, Duration::ZERO));
        let real = NOON + seconds(10) - HOUR;
        let during = time.now(reading(real, seconds(10)));
        assert_eq!(during.at.since(before.at), Duration::from_millis(9_500));
        assert_eq!(during.real(), real);
        let after = time.now(reading(NOON + seconds(20), seconds(20)));
        assert_eq!(after, Now::from(NOON + seconds(20)));
    }

    #[test]
    fn a_clock_that_was_not_compared_moves_it_no_faster_than_time_passes() {
        let mut time = PartitionTime::new(NOON, Duration::ZERO);
        let hasty = |passed| Reading {
            is_compared: false,
            ..reading(NOON + HOUR + seconds(passed), seconds(passed))
        };
        assert_eq!(time.now(hasty(0)), Now::from(NOON));
        assert_eq!(time.now(hasty(3)), Now::from(NOON + seconds(3)));
        let compared = time.now(reading(NOON + seconds(4), seconds(4)));
        assert_eq!(compared, Now::from(NOON + seconds(4)));
        let mut new = PartitionTime::new(Timestamp::EPOCH, Duration::ZERO);
        assert_eq!(new.now(hasty(0)), Now::from(NOON + HOUR));
    }

    #[test]
    fn a_replica_knows_the_time_of_the_leader_that_it_followed() {
        let mut follower = PartitionTime::new(NOON, Duration::ZERO);
        follower.follow(NOON + HOUR, seconds(10));
        // Batches with an older time, or with one that has passed already, change nothing.
        follower.follow(NOON, seconds(10));
        follower.follow(NOON + HOUR, seconds(11));
        let now = follower.now(reading(NOON + seconds(30), seconds(30)));
        assert_eq!(now.at, NOON + HOUR + seconds(19));
    }
}
