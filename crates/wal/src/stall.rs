//! Detects a disk that has stopped responding: measures for how long operations have been waiting
//! without any being completed.

use std::time::{Duration, Instant};

/// The progress of the writer at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriterProgress {
    /// Whether operations wait for the writer or for the disk.
    pub(crate) waiting: bool,
    /// How many times the writer has completed the operations it took.
    pub(crate) completed: u64,
}

/// Remembers the progress between two calls of [`Stall::look`].
#[derive(Debug, Default)]
pub(crate) struct Stall {
    /// The last value of `completed`, and since when it has been the same although operations wait.
    since: Option<(u64, Instant)>,
}

impl Stall {
    /// Returns for how long nothing has been completed although operations wait. The time counts
    /// from the first call that sees this state.
    pub(crate) fn look(&mut self, progress: WriterProgress, now: Instant) -> Duration {
        if !progress.waiting {
            self.since = None;
            return Duration::ZERO;
        }
        match self.since {
            Some((completed, since)) if completed == progress.completed => {
                now.saturating_duration_since(since)
            }
            _ => {
                self.since = Some((progress.completed, now));
                Duration::ZERO
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(stall: &mut Stall, start: Instant, looks: &[(bool, u64, u64)]) -> Vec<u64> {
        let look = |(waiting, completed, at): &(bool, u64, u64)| {
            let progress = WriterProgress {
                waiting: *waiting,
                completed: *completed,
            };
            stall
                .look(progress, start + Duration::from_secs(*at))
                .as_secs()
        };
        looks.iter().map(look).collect()
    }

    #[test]
    fn only_waiting_without_any_progress_counts() {
        let (mut stall, start) = (Stall::default(), Instant::now());
        let looks = [
            (false, 0, 0),
            // Idle until now.
            (true, 0, 100),
            (true, 0, 103),
            // Slow, but it makes progress.
            (true, 1, 104),
            (true, 2, 106),
            (true, 2, 109),
            (false, 3, 110),
            (true, 3, 111),
        ];
        assert_eq!(seconds(&mut stall, start, &looks), [0, 0, 3, 0, 0, 3, 0, 0]);
    }

    #[test]
    fn a_clock_that_another_has_read_earlier_does_no_harm() {
        let (mut stall, start) = (Stall::default(), Instant::now());
        let looks = [(true, 0, 5), (true, 0, 3)];
        assert_eq!(seconds(&mut stall, start, &looks), [0, 0]);
    }
}
