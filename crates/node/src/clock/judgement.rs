//! Decides from readings of the machine's clock whether the node should use its time. Has no side effects.
//!
//! A correct clock advances with the monotonic clock, or is corrected in small amounts. If it jumps by more than a
//! second (a *step*), either it was wrong before and is corrected, or it is wrong now. The machine alone cannot tell
//! which:
//!
//! | known | the node uses |
//! |---|---|
//! | a majority of nodes agrees with the machine's clock | the machine's clock, at once |
//! | a majority of nodes agrees on another time | the time of the majority |
//! | no majority to compare with | its previous time, and the machine's clock once the step has lasted for
//! [`STEP_LASTS`] |
//! | the clock was earlier than stored times, and no longer is | the machine's clock, at once |

use std::time::Duration;

/// Nanoseconds since 1970, or the difference between that and the monotonic time.
pub(super) type Nanos = i128;

/// Smaller differences do not count as a step, because clocks are corrected by that much without one, and the clocks of
/// nodes differ a little.
const STEP_MIN: Nanos = 1_000_000_000;

/// How long a step has to last until a node accepts it without a majority.
const STEP_LASTS: Duration = Duration::from_secs(300);

/// How long the result of a comparison with other nodes is valid. Comparisons are more frequent.
const COMPARISON_VALID_FOR: Duration = Duration::from_secs(120);

/// How long a starting node waits for a comparison with other nodes before it uses its clock.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(10);

/// How long after a start or a step forward the node deletes nothing on account of the new time.
const DELETION_WAITS: Duration = Duration::from_secs(3_600);

/// A reading of the machine's clocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    /// The wall clock.
    pub(super) wall: Nanos,
    /// The monotonic clock, which also advances while the machine is suspended.
    pub(super) elapsed: Duration,
}

/// A change in how the node uses the machine's clock, for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The clock has made a step by these nanoseconds, which the node does not accept yet.
    Stepped(Nanos),
    /// The node has accepted the clock, and its time has changed by these nanoseconds.
    Believed(Nanos),
    /// A majority of nodes has another time. The clock is ahead of it by these nanoseconds.
    Overruled(Nanos),
}

/// The state of the decision. Times are stored as differences from the monotonic clock, so that they stay correct while
/// time passes.
#[derive(Clone, Debug)]
pub(super) struct Judgement {
    /// The time that the node uses.
    time: Nanos,
    began: Duration,
    /// The time of the clock after a step that is not accepted yet, and when the step was seen.
    step: Option<(Nanos, Duration)>,
    /// When a majority of nodes last had another time than the clock.
    overruled: Option<Duration>,
    /// After a start or a step forward: the latest time that is known to be correct, and when the start or the step
    /// was.
    certain: Option<(Nanos, Duration)>,
    /// Whether a comparison with other nodes is still to come before the clock is used.
    waits: bool,
}

impl Reading {
    fn difference(self) -> Nanos {
        self.wall - nanos(self.elapsed)
    }
}

impl Judgement {
    /// Starts with the time of the machine's clock.
    pub(super) fn new(reading: Reading) -> Self {
        Self {
            time: reading.difference(),
            began: reading.elapsed,
            step: None,
            overruled: None,
            certain: None,
            waits: false,
        }
    }

    /// Makes the node wait for a comparison with other nodes before it uses its clock.
    pub(super) fn wait_for_others(&mut self) {
        self.waits = true;
    }

    /// Returns whether the node's time may be used even if it is far ahead of stored times: after a comparison, or
    /// after [`COMPARISON_TIMEOUT`].
    pub(super) fn is_compared(&self, elapsed: Duration) -> bool {
        !self.waits || elapsed.saturating_sub(self.began) >= COMPARISON_TIMEOUT
    }

    /// Takes note of a stored time. The real time must be later.
    pub(super) fn recall(&mut self, stored: Nanos, elapsed: Duration) {
        if elapsed.saturating_sub(self.began) < DELETION_WAITS {
            let stored = stored - nanos(elapsed);
            let (known, since) = self.certain.unwrap_or((stored, self.began));
            self.certain = Some((known.max(stored), since));
        }
    }

    /// Returns the node's time, and a finding if the reading has changed the decision.
    pub(super) fn now(&mut self, reading: Reading) -> (Nanos, Option<Finding>) {
        let finding = self.judge(reading);
        (self.time + nanos(reading.elapsed), finding)
    }

    fn judge(&mut self, reading: Reading) -> Option<Finding> {
        let Reading { elapsed, .. } = reading;
        let shown = reading.difference();
        if is_near(shown, self.time) {
            self.time = shown;
            self.step = None;
            return None;
        }
        let word_stands = |at: Duration| elapsed.saturating_sub(at) < COMPARISON_VALID_FOR;
        if self.overruled.is_some_and(word_stands) {
            return None;
        }
        if self.returns_to_what_is_stored(shown) {
            return Some(self.believe(shown, elapsed));
        }
        let since = match self.step {
            Some((step, since)) if is_near(step, shown) => since,
            _ => {
                self.step = Some((shown, elapsed));
                return Some(Finding::Stepped(shown - self.time));
            }
        };
        self.step = Some((shown, since));
        if elapsed.saturating_sub(since) < STEP_LASTS {
            return None;
        }
        Some(self.believe(shown, elapsed))
    }

    /// Returns whether the node's time is earlier than stored times, which is impossible, and `shown` is not.
    fn returns_to_what_is_stored(&self, shown: Nanos) -> bool {
        self.certain
            .is_some_and(|(stored, _)| self.time + STEP_MIN < stored && stored <= shown + STEP_MIN)
    }

    fn believe(&mut self, shown: Nanos, elapsed: Duration) -> Finding {
        Finding::Believed(self.jump(shown, elapsed))
    }

    /// Sets the node's time; returns by how much it has changed.
    fn jump(&mut self, time: Nanos, elapsed: Duration) -> Nanos {
        if time > self.time {
            let certain = self.certain_at(elapsed).unwrap_or(self.time);
            self.certain = Some((certain, elapsed));
        }
        self.step = None;
        time - std::mem::replace(&mut self.time, time)
    }

    /// Compares this clock with those of other nodes. `others_ahead` has by how many nanoseconds each of them is ahead
    /// of this one, and `nodes` is the size of the cluster. Has no effect unless a majority of the nodes agrees.
    pub(super) fn compare(
        &mut self,
        others_ahead: &[Nanos],
        nodes: usize,
        reading: Reading,
    ) -> Option<Finding> {
        if nodes <= 1 {
            self.waits = false;
            return None;
        }
        let mut clocks = others_ahead.to_vec();
        clocks.push(0);
        clocks.sort_unstable();
        let median = clocks[clocks.len() / 2];
        let agreeing = clocks.iter().filter(|clock| is_near(**clock, median));
        if agreeing.count() * 2 <= nodes {
            return None;
        }
        self.waits = false;
        let Reading { elapsed, .. } = reading;
        if is_near(median, 0) {
            self.overruled = None;
            let shown = reading.difference();
            return (!is_near(shown, self.time)).then(|| self.believe(shown, elapsed));
        }
        let time = reading.difference() + median;
        if !is_near(time, self.time) {
            self.jump(time, elapsed);
        }
        let before = self.overruled.replace(elapsed);
        before.is_none().then_some(Finding::Overruled(-median))
    }

    /// Returns the time to use for deletions by age. While the node's time is not certain, this is the last certain
    /// time plus the monotonic time that has passed since, if that is earlier.
    pub(super) fn for_deletion(&self, elapsed: Duration) -> Nanos {
        let certain = self.certain_at(elapsed).unwrap_or(self.time);
        certain.min(self.time) + nanos(elapsed)
    }

    fn certain_at(&self, elapsed: Duration) -> Option<Nanos> {
        let (time, since) = self.certain?;
        (elapsed.saturating_sub(since) < DELETION_WAITS).then_some(time)
    }
}

fn is_near(one: Nanos, other: Nanos) -> bool {
    (one - other).abs() <= STEP_MIN
}

fn nanos(duration: Duration) -> Nanos {
    Nanos::try_from(duration.as_nanos()).unwrap_or(Nanos::MAX)
}

#[cfg(test)]
mod tests;
