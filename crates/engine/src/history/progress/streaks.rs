//! Counts the failures in a row of each activity and sub-orchestration, also if the inputs of the calls differ.
//!
//! A failure lengthens a streak only if its call was scheduled after the previous failure of the streak. So the calls of one
//! fan-out count once, however many of them fail. Any success of the name ends its streak.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::Timestamp;

use super::{Call, NextAttempt, Step, is_backoff};

/// The streaks of a history, by calls without their inputs.
#[derive(Default)]
pub(super) struct Streaks {
    by_name: BTreeMap<Call, Streak>,
    /// The names that have failed since the last timer was created.
    just_failed: Vec<Call>,
    /// The action ids of the timers that were taken for pauses, and have not fired.
    timers: BTreeSet<i32>,
}

#[derive(Default)]
struct Streak {
    failures: Vec<Timestamp>,
    error: Option<Bytes>,
    /// The pauses before and after the last failure.
    pauses: (Duration, Duration),
    next: Option<NextAttempt>,
}

impl Streaks {
    /// Records that a call is scheduled. Returns the length of its streak, for [`Streaks::failed`].
    pub(super) fn scheduled(&mut self, id: i32, call: &Call) -> usize {
        let Some(streak) = self.by_name.get_mut(&call.without_input()) else {
            return 0;
        };
        if !matches!(streak.next, Some(NextAttempt::Scheduled(_))) {
            streak.next = Some(NextAttempt::Scheduled(id));
        }
        streak.failures.len()
    }

    /// Records the last failure of a step.
    pub(super) fn failed(&mut self, step: &Step, at: Timestamp) {
        let name = step.call.without_input();
        let streak = self.by_name.entry(name.clone()).or_default();
        if streak.failures.is_empty() || streak.failures.len() == step.streak {
            streak.failures.push(at);
            streak.error.clone_from(&step.error);
            streak.pauses = (streak.pauses.1, Duration::ZERO);
            streak.next = None;
            self.just_failed.push(name);
        }
    }

    pub(super) fn succeeded(&mut self, call: &Call) {
        self.by_name.remove(&call.without_input());
    }

    /// Takes the first timer after a failure for the pause before the next call, also if other steps lie between them.
    pub(super) fn timer_created(&mut self, id: i32, pause: Duration) {
        for name in mem::take(&mut self.just_failed) {
            if let Some(streak) = self.by_name.get_mut(&name)
                && streak.next.is_none()
            {
                self.timers.insert(id);
                streak.pauses.1 = pause;
                streak.next =
                    is_backoff(streak.pauses.0, pause).then_some(NextAttempt::AfterTimer(id));
            }
        }
    }

    pub(super) fn timer_fired(&mut self, id: i32) {
        self.timers.remove(&id);
    }

    /// Returns the streaks of several failures that go on, each as one step.
    pub(super) fn ongoing(self) -> impl Iterator<Item = (Step, NextAttempt)> {
        self.by_name.into_iter().filter_map(move |(call, streak)| {
            let next = streak.next.filter(|next| match next {
                NextAttempt::Scheduled(_) => true,
                NextAttempt::AfterTimer(id) => self.timers.contains(id),
            })?;
            let step = Step {
                failures: streak.failures,
                error: streak.error,
                ..Step::new(call)
            };
            (step.failures.len() > 1).then_some((step, next))
        })
    }
}
