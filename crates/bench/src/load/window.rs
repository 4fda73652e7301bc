//! The measured window of a run.

use std::time::{Duration, Instant};

/// The time from the end of the warm-up to the end of the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The start of the load.
    pub(super) load: Instant,
    /// The start of the measurement.
    pub(super) start: Instant,
    /// The end of load and measurement, or `None` if they end with the last of a fixed number of operations.
    pub(super) end: Option<Instant>,
}

impl Window {
    /// Returns a window in which the load starts now and is measured after `warmup`, for `duration`.
    pub fn starting_now(warmup: Duration, duration: Duration) -> Self {
        let load = Instant::now();
        Self {
            load,
            start: load + warmup,
            end: Some(load + warmup + duration),
        }
    }

    /// Returns a window that starts now and has no end.
    pub fn until_done() -> Self {
        let load = Instant::now();
        Self {
            load,
            start: load,
            end: None,
        }
    }

    /// Returns whether `at` is measured.
    pub fn contains(&self, at: Instant) -> bool {
        self.start <= at && !self.is_over(at)
    }

    /// Returns whether the window has ended by `at`.
    pub fn is_over(&self, at: Instant) -> bool {
        self.end.is_some_and(|end| end <= at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_is_not_part_of_it() {
        let seconds = Duration::from_secs;
        let timed = Window::starting_now(seconds(2), seconds(3));
        let counted = Window::until_done();
        for (at, in_timed, over) in [
            (0, false, false),
            (2, true, false),
            (4, true, false),
            (5, false, true),
        ] {
            let moment = timed.load + seconds(at);
            assert_eq!(
                (timed.contains(moment), timed.is_over(moment)),
                (in_timed, over),
                "after {at} s"
            );
            let moment = counted.load + seconds(at);
            assert_eq!(
                (counted.contains(moment), counted.is_over(moment)),
                (true, false)
            );
        }
    }
}
