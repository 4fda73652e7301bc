//! Schedules the starts of orchestrations.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use super::window::Window;

/// Returns the scheduled starts until the window ends. All runners share it.
#[derive(Debug)]
pub struct Pace {
    window: Window,
    supply: Supply,
}

#[derive(Debug)]
enum Supply {
    /// A start whenever a runner is free.
    Endless,
    /// A start whenever a runner is free, until there were `count`.
    Counted {
        count: u64,
        taken: AtomicU64,
    },
    Arrivals(Arrivals),
}

/// Evenly spaced starts, which do not depend on free runners.
#[derive(Debug)]
struct Arrivals {
    per_second: f64,
    taken: AtomicU64,
}

impl Pace {
    /// Creates a closed loop: a runner starts its next orchestration as soon as it is free.
    pub fn closed(window: Window) -> Self {
        Self {
            window,
            supply: Supply::Endless,
        }
    }

    /// Creates a closed loop that ends after `count` starts.
    pub fn counted(count: u64) -> Self {
        Self {
            window: Window::until_done(),
            supply: Supply::Counted {
                count,
                taken: AtomicU64::new(0),
            },
        }
    }

    /// Creates an open loop with `per_second` starts per second. A late runner takes the oldest start that is left and
    /// keeps its scheduled time, so that waiting for a slow server counts as latency instead of reducing the load. This
    /// avoids "coordinated omission".
    pub fn open(window: Window, per_second: f64) -> Self {
        Self {
            window,
            supply: Supply::Arrivals(Arrivals {
                per_second,
                taken: AtomicU64::new(0),
            }),
        }
    }

    pub(super) fn window(&self) -> Window {
        self.window
    }

    /// Returns the next scheduled start for a runner that is free at `now`, or `None` when the load is over.
    pub(super) fn next(&self, now: Instant) -> Option<Instant> {
        let intended = match &self.supply {
            Supply::Endless => now,
            Supply::Counted { count, taken } => {
                let is_left = taken.fetch_add(1, Ordering::Relaxed) < *count;
                return is_left.then_some(now);
            }
            Supply::Arrivals(arrivals) => {
                self.window.load + arrivals.offset(arrivals.taken.fetch_add(1, Ordering::Relaxed))
            }
        };
        (!self.window.is_over(intended)).then_some(intended)
    }

    /// Returns the number of starts that were due during the load and that no runner has taken.
    pub(super) fn untaken(&self) -> u64 {
        match (&self.supply, self.window.end) {
            (Supply::Arrivals(arrivals), Some(end)) => {
                let load = end - self.window.load;
                let due = (load.as_secs_f64() * arrivals.per_second).ceil() as u64;
                due.saturating_sub(arrivals.taken.load(Ordering::Relaxed))
            }
            _ => 0,
        }
    }
}

impl Arrivals {
    fn offset(&self, nth: u64) -> Duration {
        Duration::from_secs_f64(nth as f64 / self.per_second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_closed_loop_starts_when_free() {
        let window = Window::starting_now(seconds(1), seconds(2));
        let pace = Pace::closed(window);
        for (after, expected) in [(0, true), (1, true), (2, true), (3, false), (4, false)] {
            let now = window.load + seconds(after);
            assert_eq!(pace.next(now), expected.then_some(now), "after {after} s");
        }
        assert_eq!(pace.untaken(), 0);
    }

    #[test]
    fn a_counted_loop_ends_after_its_number_of_starts() {
        let pace = Pace::counted(3);
        let late = pace.window().load + seconds(1_000);
        let starts: Vec<_> = (0..5).map(|_| pace.next(late)).collect();
        assert_eq!(starts, [Some(late), Some(late), Some(late), None, None]);
        assert_eq!(pace.untaken(), 0);
    }

    #[test]
    fn an_open_loop_keeps_its_schedule_however_late_the_runners_are() {
        let window = Window::starting_now(seconds(1), seconds(1));
        let pace = Pace::open(window, 2.0);
        let late = window.load + seconds(102);
        assert_eq!(pace.untaken(), 4);
        for nth in 0..4 {
            assert_eq!(
                pace.next(late),
                Some(window.load + Duration::from_millis(500 * nth)),
                "arrival {nth}"
            );
        }
        assert_eq!(pace.next(window.load), None, "no arrival after the end");
        assert_eq!(pace.untaken(), 0);
    }
}
