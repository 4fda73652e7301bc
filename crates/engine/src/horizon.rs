//! The time before which no further instance of a partition ends. It lets an export resume from a completion time.
//!
//! An instance gets its completion time before its end is committed, from the clock of the current leader. So it could appear
//! behind a position that an export has already passed. To rule that out, an export advances the horizon of every partition through
//! the log, and lists only instances that ended before it.
//!
//! | an instance ends | its completion time | the horizon |
//! |---|---|---|
//! | at or after the horizon | the real time | stays |
//! | up to [`SKEW_MAX`] before it | the horizon | moves on by a nanosecond |
//! | even earlier, because a clock was corrected | the real time | is set back to that time, which begins a new *era* |
//!
//! The last rule keeps a clock that was a year ahead from spoiling the dates of the following year. An export remembers the era of
//! its position, and goes back as far as any horizon has been set back since then.

use std::time::Duration;

use longhaul_types::Timestamp;

/// The most by which a completion time is moved forward to the horizon.
pub const SKEW_MAX: Duration = Duration::from_secs(5);

/// Number of setbacks that are kept separately. Older ones are combined, so an export that missed them repeats more.
const SETBACKS_MAX: usize = 8;

/// The horizon of a partition. Both halves of a split inherit it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Horizon {
    /// No further instance ends before this time, unless the era changes. `None` until the first export.
    pub closed: Option<Timestamp>,
    /// Grows with each setback. Exports bring all partitions to the highest era.
    pub era: u32,
    /// The setbacks of this partition, oldest first.
    pub setbacks: Vec<Setback>,
}

/// A move of the horizon into the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setback {
    /// The era that it began.
    pub era: u32,
    /// The time to which the horizon moved.
    pub to: Timestamp,
}

/// A horizon as its partition's leader reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HorizonReading {
    /// The horizon.
    pub horizon: Horizon,
    /// The real time at the leader.
    pub real: Timestamp,
}

impl Horizon {
    /// Returns the completion time of an instance that ends at the real time `real`.
    #[must_use]
    pub fn completion_time(&self, real: Timestamp) -> Timestamp {
        let near = self.closed.filter(|closed| closed.since(real) <= SKEW_MAX);
        near.map_or(real, |closed| closed.max(real))
    }

    /// Returns the completion time of an instance that ends now, and sets the horizon back if that time is before it.
    pub(crate) fn record_end(&mut self, real: Timestamp) -> Timestamp {
        let at = self.completion_time(real);
        if self.closed.is_some_and(|closed| at < closed) {
            (self.closed, self.era) = (Some(at), self.era.saturating_add(1));
            let era = self.era;
            self.add_setbacks([Setback { era, to: at }]);
        } else if at > real {
            // A purge tells two ends of one instance apart by their times.
            self.closed = Some(at + Duration::from_nanos(1));
        }
        at
    }

    /// Moves the horizon and the era forward, unless they are there already.
    pub(crate) fn advance(&mut self, era: u32, to: Timestamp) {
        self.closed = self.closed.max(Some(to));
        self.era = self.era.max(era);
    }

    /// Adds the horizon of another partition whose instances this one takes over.
    pub fn merge(&mut self, other: Self) {
        self.closed = self.closed.max(other.closed);
        self.era = self.era.max(other.era);
        self.add_setbacks(other.setbacks);
    }

    fn add_setbacks(&mut self, setbacks: impl IntoIterator<Item = Setback>) {
        self.setbacks.extend(setbacks);
        self.setbacks.sort_by_key(|it| it.era);
        while self.setbacks.len() > SETBACKS_MAX {
            let oldest = self.setbacks.remove(0);
            self.setbacks[0].to = self.setbacks[0].to.min(oldest.to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    fn closed_at(seconds: i64) -> Horizon {
        let mut horizon = Horizon::default();
        horizon.advance(0, at(seconds));
        horizon
    }

    #[test]
    fn an_end_shortly_before_the_horizon_moves_to_it() {
        assert_eq!(Horizon::default().record_end(at(-7)), at(-7));
        let mut horizon = closed_at(100);
        horizon.advance(0, at(90));
        for (real, completed) in [(101, 101), (100, 100), (95, 100)] {
            assert_eq!(horizon.record_end(at(real)), at(completed));
        }
        let next = at(100) + Duration::from_nanos(1);
        assert_eq!((horizon.record_end(at(99)), horizon.era), (next, 0));
    }

    #[test]
    fn a_corrected_clock_sets_the_horizon_back_once() {
        let mut horizon = closed_at(100);
        assert_eq!(horizon.record_end(at(40)), at(40));
        assert_eq!(horizon.record_end(at(41)), at(41));
        assert_eq!(horizon.record_end(at(39)), at(40));
        assert_eq!(horizon.era, 1);
        assert_eq!(horizon.setbacks, [Setback { era: 1, to: at(40) }]);
    }

    #[test]
    fn old_setbacks_are_combined_into_the_earliest_time() {
        let mut horizon = Horizon::default();
        for real in 1..=20 {
            horizon.advance(0, at(100));
            horizon.record_end(at(real));
        }
        assert_eq!(horizon.setbacks.len(), SETBACKS_MAX);
        assert_eq!(horizon.setbacks[0], Setback { era: 13, to: at(1) });
    }

    #[test]
    fn a_merged_horizon_keeps_the_promises_of_both() {
        let (mut merged, mut other) = (closed_at(100), closed_at(100));
        other.record_end(at(40));
        merged.merge(other.clone());
        let closed = Some(at(100));
        assert_eq!(merged, Horizon { closed, ..other });
    }
}
