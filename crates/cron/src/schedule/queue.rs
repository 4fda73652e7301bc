//! The due times that wait for earlier runs: late ones under [`Overlap::Queue`], and those of backfills under any policy.
//!
//! A run does not report its end. While due times wait, the schedule polls the runs that are in progress, and the longer they take,
//! the less often it does.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Action, GapReason, Schedule};
use crate::{Invalid, Overlap, Second, run_id};

/// Maximum number of late runs in the queue of a schedule, and also of runs from backfills.
pub const QUEUED_MAX: usize = 1_000;

/// The pause between two polls is this fraction of the time since the last start, up to the maximum.
const POLL_DIVISOR: i64 = 4;
const POLL_SECONDS_MAX: i64 = 60;

/// The queue of a schedule. The field names are part of the data format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Queue {
    /// The regular due times. They expire at the end of the catch-up window.
    pub(super) late: BTreeSet<Second>,
    /// The due times of backfills, which do not expire.
    requested: BTreeSet<Second>,
    /// Number of backfills so far.
    backfills: u64,
    /// The earliest and the latest due time that they have queued.
    backfilled: Option<(Second, Second)>,
    /// When a run last started from the queue.
    started_at: Option<Second>,
    /// The time of the poll signal that counts. Others may still be scheduled.
    pub(super) poll_at: Option<Second>,
}

impl Queue {
    pub(super) fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

/// A request to run past due times. The field names are part of the data format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Backfill {
    /// The due times to run, earliest first.
    pub to_run: Vec<Second>,
    /// The other due times in the range, which have a run or will get one anyway.
    pub covered: Vec<Second>,
    /// Number of earlier backfills. After another one, some of the due times may have run already.
    follows: u64,
}

impl Schedule {
    /// Returns the due times that wait for earlier runs, earliest first.
    pub fn queued(&self) -> impl Iterator<Item = Second> + '_ {
        self.queue.late.union(&self.queue.requested).copied()
    }

    /// Returns the earliest due time in the queue that is not from a backfill.
    #[must_use]
    pub fn late_since(&self) -> Option<Second> {
        self.queue.late.first().copied()
    }

    /// Returns the request that runs the due times from `from` through `to`. The caller must move those whose instances exist to
    /// [`Backfill::covered`], because a schedule only remembers its most recent runs.
    ///
    /// # Errors
    /// [`Invalid`] if the range contains no past due time, or too many.
    pub fn backfill_of(&self, from: Second, to: Second, now: Second) -> Result<Backfill, Invalid> {
        let expression = self.settings.expression()?;
        let times = self.settings.due_after(&expression, from.plus(-1));
        let times = times.take_while(|it| *it <= to.min(now));
        let times = Vec::from_iter(times.take(QUEUED_MAX + 1));
        if times.is_empty() {
            let mut message = match from == to {
                true => format!("{from} is not a past due time of the schedule"),
                false => format!("the schedule has no past due time from {from} to {to}"),
            };
            let mut earlier = self
                .settings
                .due_between(&expression, Second(0), to.min(now));
            if let Some(earlier) = earlier.next() {
                message = format!("{message} (the previous one is {earlier})");
            }
            let hint = "choose a range that contains a due time";
            return Err(Invalid::new("from", message, hint));
        }
        if times.len() > QUEUED_MAX {
            let message = format!(
                "the range contains more than {QUEUED_MAX} due times, of which the first {QUEUED_MAX} end at {}",
                times[QUEUED_MAX - 1]
            );
            return Err(Invalid::new("to", message, "backfill one part at a time"));
        }
        let (covered, to_run) = times.into_iter().partition(|due| self.covers(*due));
        Ok(Backfill {
            to_run,
            covered,
            follows: self.queue.backfills,
        })
    }

    /// Returns whether the schedule knows that a due time has a run, or will get one without a backfill.
    fn covers(&self, due: Second) -> bool {
        self.next_run_at.is_some_and(|next| next <= due)
            || self.pending == Some(due)
            || self.queue.late.contains(&due)
            || self.queue.requested.contains(&due)
            || self.runs.contains(&due)
            || self.open_runs.contains(&run_id(&self.id, due))
    }

    /// Returns whether a due time may have run although it has no instance. That instance may have been purged, even under an
    /// earlier schedule with this ID, or the schedule may have run at another time of that day, before its expression was changed.
    #[must_use]
    pub fn may_have_run(&self, due: Second) -> bool {
        let includes = |(first, last): (Second, Second)| (first..=last).contains(&due);
        let is_in_gap = self.gaps.iter().any(|it| includes((it.from, it.to)));
        self.queue.backfilled.is_some_and(includes) || !is_in_gap
    }

    pub(crate) fn backfill(&mut self, backfill: &Backfill) -> Result<(), String> {
        if backfill.follows != self.queue.backfills {
            return Err("another backfill was requested at the same time; try again".to_owned());
        }
        let queued = self.queue.requested.len();
        if queued + backfill.to_run.len() > QUEUED_MAX {
            return Err(format!(
                "{queued} runs of earlier backfills are still queued, and the limit is {QUEUED_MAX}; try again when they have started"
            ));
        }
        self.queue.backfills += 1;
        for &due in &backfill.to_run {
            let (first, last) = self.queue.backfilled.unwrap_or((due, due));
            self.queue.backfilled = Some((first.min(due), last.max(due)));
        }
        self.queue.requested.extend(&backfill.to_run);
        self.close_gaps(
            &backfill
                .to_run
                .iter()
                .chain(&backfill.covered)
                .copied()
                .collect(),
        );
        Ok(())
    }

    /// Removes due times that now have a run from the beginnings of the gaps, and from the totals.
    fn close_gaps(&mut self, times: &BTreeSet<Second>) {
        let (Some(&last), Ok(expression)) = (times.last(), self.settings.expression()) else {
            return;
        };
        let next = expression.after(last).next();
        for gap in self.gaps.iter_mut().filter(|it| times.contains(&it.from)) {
            let rest = next.filter(|next| *next <= gap.to);
            let closed = match rest {
                // The count of a long outage is too low.
                Some(_) => (times.range(gap.from..).count() as u64).min(gap.count - 1),
                None => gap.count,
            };
            (gap.from, gap.count) = (rest.unwrap_or(gap.from), gap.count - closed);
            match gap.reason.is_missed() {
                true => self.missed -= closed,
                false => self.skipped -= closed,
            }
        }
        self.gaps.retain(|it| it.count > 0);
    }

    /// Queues regular due times. If there is no room, drops the oldest.
    pub(super) fn enqueue(&mut self, times: Vec<Second>, now: Second) {
        self.queue.late.extend(times);
        while self.queue.late.len() > QUEUED_MAX {
            self.drop_oldest(GapReason::QueueFull, now);
        }
    }

    pub(super) fn drop_expired(&mut self, now: Second) {
        while self
            .late_since()
            .is_some_and(|due| self.is_too_late(due, now))
        {
            self.drop_oldest(GapReason::Expired, now);
        }
    }

    fn drop_oldest(&mut self, reason: GapReason, now: Second) {
        if let Some(due) = self.queue.late.pop_first() {
            self.record_gap(due, due, 1, reason);
            self.missed_at = Some(now);
        }
    }

    pub(super) fn discard_late_runs(&mut self) {
        let times = std::mem::take(&mut self.queue.late);
        self.record_discarded(&times);
    }

    pub(crate) fn discard_backfills(&mut self) {
        let times = std::mem::take(&mut self.queue.requested);
        self.record_discarded(&times);
    }

    fn record_discarded(&mut self, times: &BTreeSet<Second>) {
        if let Some((first, last)) = times.first().zip(times.last()) {
            self.record_gap(*first, *last, times.len() as u64, GapReason::Discarded);
        }
    }

    fn is_waiting(&self) -> bool {
        !self.paused && self.queued().next().is_some()
    }

    /// Starts the next queued runs, or checks the runs that they wait for.
    pub(crate) fn poll(&mut self, now: Second) -> Vec<Action> {
        if self.open_runs.is_empty() || self.settings.overlap == Overlap::Allow {
            return self.start_queued(now);
        }
        if self.paused {
            return Vec::new();
        }
        self.drop_expired(now);
        match self.is_waiting() {
            true => self.checks(),
            false => Vec::new(),
        }
    }

    /// Starts the next queued run, or several if they may overlap.
    pub(super) fn start_queued(&mut self, now: Second) -> Vec<Action> {
        if self.paused {
            return Vec::new();
        }
        self.drop_expired(now);
        let count = match self.settings.overlap {
            Overlap::Allow => self.step(),
            Overlap::Skip | Overlap::Queue => 1,
        };
        // Backfills do not expire, so they give way to a run that has used half of its catch-up window.
        let threshold_seconds = i64::from(self.settings.catch_up_seconds / 2);
        let is_urgent = self
            .late_since()
            .is_some_and(|due| due.plus(threshold_seconds) < now);
        let times = match is_urgent {
            true => Vec::from_iter(self.queue.late.iter().copied().take(count)),
            false => Vec::from_iter(self.queued().take(count)),
        };
        let start = |due| {
            self.queue.started_at = Some(now);
            self.queue.requested.remove(&due);
            match self.queue.late.remove(&due) {
                true => self.start(due),
                false => self.start_instance(due),
            }
        };
        times.into_iter().map(start).collect()
    }

    /// Handles the poll signal for this time.
    pub(crate) fn polled(&mut self, time: Second, now: Second) -> Vec<Action> {
        match self.queue.poll_at.take_if(|it| *it == time) {
            Some(_) => self.poll(now),
            None => Vec::new(),
        }
    }

    /// Returns the time for which a poll signal must be scheduled; `None` if an earlier one is scheduled, or none is needed.
    pub(crate) fn take_poll(&mut self, now: Second) -> Option<Second> {
        let since = self.queue.started_at.unwrap_or(self.modified_at);
        let next = now.plus(((now.0 - since.0).abs() / POLL_DIVISOR).min(POLL_SECONDS_MAX));
        if !self.is_waiting() || self.queue.poll_at.is_some_and(|it| it <= next) {
            return None;
        }
        self.queue.poll_at = Some(next);
        self.queue.poll_at
    }
}
