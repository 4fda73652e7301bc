//! Finds the reasons why a schedule doesn't start its runs as intended.
//!
//! The state of a schedule is not enough to tell. [`Check`] says which other facts the caller has to read.

use std::time::Duration;

use longhaul_cron::{Gap, GapReason, Overlap};
use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::history::failure::innermost;
use longhaul_engine::{InstanceView, Status};
use longhaul_http_types::{
    Phrase, ScheduleProblem, ScheduleProblemKind, ScheduleStatus, Time, phrase,
};
use longhaul_types::{InstanceId, Timestamp, excerpt};

use super::{Interval, Kind, SCHEDULE_ID_CHARS_MAX, State, Stored, timestamp};
use crate::format;

/// How long missed runs are reported.
const MISSED_WINDOW: Duration = Duration::from_secs(3_600);

/// How long dropped runs are reported, unless a backfill makes up for them.
const DROPPED_WINDOW: Duration = Duration::from_secs(24 * 3_600);

/// Assumed maximum difference between the clocks of a worker and the server.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);

/// Maximum time between two steps of a catch-up, including the difference between the clocks of nodes.
const CATCH_UP_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Maximum length of a quoted error.
const ERROR_CHARS_MAX: usize = 300;

/// The check of one schedule.
#[derive(Clone, Copy, Debug)]
pub struct Check<'a> {
    /// The schedule.
    pub schedule: &'a Stored,
    /// Name of its task hub.
    pub hub: &'a str,
    /// The current time.
    pub now: Timestamp,
    /// How late a run can be before that is a problem.
    pub threshold: Duration,
}

/// The operations of a schedule's entity.
#[derive(Clone, Copy, Debug)]
pub struct Mailbox<'a> {
    /// When the entity last ran an operation.
    pub changed_at: Timestamp,
    /// Number of operations that are queued or at a worker.
    pub pending: u64,
    /// When the next scheduled operation is due.
    pub next_due: Option<Timestamp>,
    /// The operations that have failed.
    pub failures: &'a Failures,
}

/// The runs that a check reads, as their IDs or as the instances that exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Runs<T> {
    /// The run that may explain why later ones were skipped or missed.
    pub blocker: Option<T>,
    /// A recent run that should have begun by now.
    pub sample: Option<T>,
}

impl Check<'_> {
    /// Returns whether [`Check::problems`] needs the schedule's [`Mailbox`].
    #[must_use]
    pub fn needs_mailbox(&self) -> bool {
        self.is_active() && self.schedule.backlog == 0 && self.delay().is_some()
    }

    /// Returns the runs that [`Check::problems`] needs.
    #[must_use]
    pub fn needed_runs(&self) -> Runs<InstanceId> {
        Runs {
            blocker: self.blocker(),
            sample: self.sample(),
        }
    }

    fn sample(&self) -> Option<InstanceId> {
        let due = Time::new(self.now.seconds, self.now.nanos).minus(self.threshold);
        let id = match &self.schedule.state {
            _ if !self.is_active() => None,
            State::Cron(it) => it.run_to_begin(timestamp(due).into()),
            State::Interval(it) => it.run_before(self.schedule.id(), due),
            State::External => None,
        };
        InstanceId::parse(&id?).ok()
    }

    fn blocker(&self) -> Option<InstanceId> {
        let id = match &self.schedule.state {
            _ if !self.is_active() => return None,
            State::Cron(it) => current_overlap(it)?.0.to_owned(),
            State::Interval(it) => {
                let last = it.last_run_at?;
                let is_needed = it.instance_id.is_some() || self.may_have_missed(it);
                is_needed.then(|| it.run_id(self.schedule.id(), last))?
            }
            State::External => return None,
        };
        InstanceId::parse(&id).ok()
    }

    /// Returns the problems, most serious first.
    #[must_use]
    pub fn problems(
        &self,
        mailbox: Option<Mailbox<'_>>,
        runs: &Runs<InstanceView>,
    ) -> Vec<ScheduleProblem> {
        let run = runs.blocker.as_ref();
        let pending = runs.sample.as_ref().and_then(|run| self.pending(run));
        let open_run = run.filter(|it| !it.status.is_terminal());
        let problems = match &self.schedule.state {
            _ if !self.is_active() => Vec::new(),
            State::Cron(it) => vec![
                self.ahead(it),
                self.late(mailbox).or_else(|| self.slow_overlap_check(it)),
                pending,
                self.dropped(it),
                self.behind(it, runs.sample.as_ref()),
                open_run.and_then(|_| self.overlapping(it)),
                self.outage(it),
            ],
            State::Interval(it) => vec![
                self.late(mailbox),
                self.invalid_run_id(it),
                pending,
                open_run.and_then(|run| self.id_in_use(it, run)),
                run.and_then(|run| self.started_late(it, run)),
            ],
            State::External => Vec::new(),
        };
        problems.into_iter().flatten().collect()
    }

    fn is_active(&self) -> bool {
        self.schedule.status() == Some(ScheduleStatus::Active)
    }

    /// Returns how late the next run is, if that exceeds the threshold.
    fn delay(&self) -> Option<Duration> {
        let due = match &self.schedule.state {
            State::Cron(it) => it.next_run_at?.into(),
            State::Interval(it) => {
                // After a change, the schedule signals itself at once to compute its next run.
                let next = it.next_run_at.map(|it| timestamp(it.time));
                let due = next.unwrap_or(self.schedule.changed_at);
                let has_ended = it.end_at.is_some_and(|end| timestamp(end.time) < due);
                (!has_ended).then_some(due)?
            }
            State::External => return None,
        };
        Some(self.now.since(due)).filter(|it| *it > self.threshold)
    }

    fn late(&self, mailbox: Option<Mailbox<'_>>) -> Option<ScheduleProblem> {
        let delay = self.delay()?;
        // A cron schedule that is catching up wakes itself a moment later.
        let soon = match self.schedule.state {
            State::Cron(_) => self.now + CATCH_UP_PAUSE_MAX,
            _ => self.now,
        };
        match mailbox {
            // The state that was read is out of date.
            Some(it) if it.changed_at != self.schedule.changed_at => None,
            // A signal for a later time is left over from earlier settings.
            Some(it) if it.pending == 0 && it.next_due.is_none_or(|due| due > soon) => {
                Some(self.stopped(delay, it))
            }
            _ => Some(self.overdue(delay)),
        }
    }

    fn stopped(&self, delay: Duration, mailbox: Mailbox<'_>) -> ScheduleProblem {
        let mut what = phrase!(
            "schedule {id} stopped {ago} ago, because the signal for its next run was lost",
            id = self.id(),
            ago = format::duration(delay),
        );
        let failures = [&mailbox.failures.dropped, &mailbox.failures.failed];
        let mut failures = failures.into_iter().flatten();
        let cause = failures.find(|it| it.at == mailbox.changed_at);
        if let Some(failure) = cause {
            what += phrase!(": {error}", error = Phrase::quote(last_error(failure)));
        }
        let first = match &self.schedule.state {
            State::Cron(_) => "",
            _ => "make sure that a worker with scheduled tasks enabled is connected, then ",
        };
        problem(
            ScheduleProblemKind::Stopped,
            what,
            Phrase::from(first) + self.restart(),
        )
    }

    fn overdue(&self, delay: Duration) -> ScheduleProblem {
        let what = phrase!(
            "schedule {id} is overdue by {delay}",
            id = self.id(),
            delay = format::duration(delay),
        );
        let first = match &self.schedule.state {
            State::Cron(_) => {
                "check that all partitions are available and that the cluster is not sealed"
            }
            _ => "start a worker with scheduled tasks enabled",
        };
        let advice = phrase!(
            "{first}; `longhaul entity why {entity} --hub {hub}` shows what the schedule is waiting for",
            first,
            entity = Phrase::name(self.schedule.entity.as_str()),
            hub = Phrase::name(self.hub),
        );
        problem(ScheduleProblemKind::Overdue, what, advice)
    }

    /// Reports a due time whose overlap check takes too long.
    fn slow_overlap_check(&self, cron: &longhaul_cron::Schedule) -> Option<ScheduleProblem> {
        let delay = self.now.since(cron.pending?.into());
        let has_waited = self.now.since(self.schedule.changed_at) > self.threshold;
        has_waited.then(|| self.overdue(delay))
    }

    fn ahead(&self, cron: &longhaul_cron::Schedule) -> Option<ScheduleProblem> {
        cron.is_ahead(self.now.into()).then(|| {
            let what = phrase!(
                "schedule {id} has stopped, because a wrong clock moved it into the future",
                id = self.id(),
            );
            problem(ScheduleProblemKind::Stopped, what, self.restart())
        })
    }

    fn invalid_run_id(&self, interval: &Interval) -> Option<ScheduleProblem> {
        let run = interval.run_id(self.schedule.id(), interval.next_run_at?);
        let invalid = InstanceId::parse(&run).err()?;
        let what = phrase!(
            "schedule {id} cannot start its runs, because their instance IDs are invalid: {invalid}",
            id = self.id(),
            invalid = Phrase::quote(invalid),
        );
        let mut advice = phrase!(
            "choose an instance ID for all runs with `longhaul schedule set {id} --instance-id ID --hub {hub}`",
            id = self.id(),
            hub = Phrase::name(self.hub),
        );
        if interval.instance_id.is_none() {
            advice += phrase!(
                ", or recreate the schedule with an ID of at most {max} characters",
                max = SCHEDULE_ID_CHARS_MAX,
            );
        }
        Some(problem(ScheduleProblemKind::CannotStart, what, advice))
    }

    fn pending(&self, run: &InstanceView) -> Option<ScheduleProblem> {
        let age = self.now.since(run.created_at);
        if run.status != Status::Pending || age <= self.threshold {
            return None;
        }
        let (name, run) = (Phrase::name(&run.name), Phrase::name(run.key.id.as_str()));
        let what = phrase!(
            "the runs of schedule {id} do not begin: {run} has waited {age} for a worker to run {name}",
            id = self.id(),
            run,
            age = format::duration(age),
            name,
        );
        let advice = phrase!(
            "check that a connected worker has the orchestration {name}; `longhaul instance why {run} --hub {hub}` shows what the run is waiting for",
            name,
            run,
            hub = Phrase::name(self.hub),
        );
        Some(problem(ScheduleProblemKind::RunsPending, what, advice))
    }

    /// Reports a queue whose first run is late. `current` is the run that it waits for.
    fn behind(
        &self,
        cron: &longhaul_cron::Schedule,
        current: Option<&InstanceView>,
    ) -> Option<ScheduleProblem> {
        let delay = self.now.since(cron.late_since()?.into());
        if delay <= self.threshold {
            return None;
        }
        let what = phrase!(
            "schedule {id} is {delay} behind, with {runs} queued",
            id = self.id(),
            delay = format::duration(delay),
            runs = format::count(cron.queued().count() as u64, "run", "runs"),
        );
        let stuck = current.filter(|it| !it.status.is_terminal());
        let advice = phrase!(
            "{why}if only the latest run matters, use `longhaul schedule set {id} --overlap skip --hub {hub}`",
            why = stuck.map(|run| phrase!(
                "see what the current run is waiting for with `longhaul instance why {run} --hub {hub}`; ",
                run = Phrase::name(run.key.id.as_str()),
                hub = Phrase::name(self.hub),
            )),
            id = self.id(),
            hub = Phrase::name(self.hub),
        );
        Some(problem(ScheduleProblemKind::RunsLate, what, advice))
    }

    fn overlapping(&self, cron: &longhaul_cron::Schedule) -> Option<ScheduleProblem> {
        let (run, gap) = current_overlap(cron)?;
        let mut problem = self.skipped(format::count(gap.count, "run", "runs"), run);
        problem.advice_parts += phrase!(
            "; to run every due time, use `longhaul schedule set {id} --overlap queue --hub {hub}`",
            id = self.id(),
            hub = Phrase::name(self.hub),
        );
        problem.advice = problem.advice_parts.plain();
        Some(problem)
    }

    /// Reports the due times since a run with the fixed instance ID began. The SDKs don't notice that these started nothing.
    fn id_in_use(&self, interval: &Interval, run: &InstanceView) -> Option<ScheduleProblem> {
        let (id, period) = (interval.instance_id.as_ref()?, interval.period()?);
        let tolerance = CLOCK_TOLERANCE.min(period / 2);
        let blocked = timestamp(interval.last_run_at?.time).since(run.created_at + tolerance);
        let count = u64::try_from(blocked.as_nanos().div_ceil(period.as_nanos())).ok()?;
        let runs = Phrase::from("about ") + format::count(count, "run", "runs");
        (count > 0).then(|| self.skipped(runs, id))
    }

    fn skipped(&self, runs: Phrase, blocker: &str) -> ScheduleProblem {
        let run = Phrase::name(blocker);
        let what = phrase!(
            "schedule {id} has skipped {runs}, because {run} has not finished",
            id = self.id(),
            runs,
            run,
        );
        let advice = phrase!(
            "see what that run is waiting for with `longhaul instance why {run} --hub {hub}`, and terminate it if it is stuck",
            run,
            hub = Phrase::name(self.hub),
        );
        problem(ScheduleProblemKind::RunsSkipped, what, advice)
    }

    fn outage(&self, cron: &longhaul_cron::Schedule) -> Option<ScheduleProblem> {
        let problem = self.gap(cron, ScheduleProblemKind::RunsMissed, MISSED_WINDOW);
        problem.filter(|_| cron.settings.overlap == Overlap::Skip)
    }

    /// Reports the missed runs of a schedule that should run every due time.
    fn dropped(&self, cron: &longhaul_cron::Schedule) -> Option<ScheduleProblem> {
        let problem = self.gap(cron, ScheduleProblemKind::RunsDropped, DROPPED_WINDOW);
        problem.filter(|_| cron.settings.overlap != Overlap::Skip)
    }

    /// Reports the latest range of missed runs, if any were missed within the window.
    fn gap(
        &self,
        cron: &longhaul_cron::Schedule,
        kind: ScheduleProblemKind,
        window: Duration,
    ) -> Option<ScheduleProblem> {
        if self.now.since(cron.missed_at?.into()) >= window {
            return None;
        }
        let gap = cron.gaps.iter().find(|it| it.reason.is_missed())?;
        let what = phrase!(
            "schedule {id} missed {runs} {why}",
            id = self.id(),
            runs = format::count(gap.count, "run", "runs"),
            why = match gap.reason {
                GapReason::Expired => "that waited for longer than the catch-up window",
                GapReason::QueueFull => "because its queue was full",
                _ => "during an outage",
            },
        );
        let advice = phrase!(
            "make up for that with `longhaul schedule backfill {id} --from {from} --to {to} --hub {hub}`",
            id = self.id(),
            from = Phrase::value(gap.from),
            to = Phrase::value(gap.to),
            hub = Phrase::name(self.hub),
        );
        Some(problem(kind, what, advice))
    }

    /// Returns whether the schedule has recently jumped over due times. A pause or an update looks the same.
    fn may_have_missed(&self, interval: &Interval) -> bool {
        let times = interval.last_run_at.zip(interval.next_run_at);
        let Some(((last, next), period)) = times.zip(interval.period()) else {
            return false;
        };
        let step = timestamp(next.time).since(timestamp(last.time));
        step / 2 >= period && self.now.since(self.schedule.changed_at) < MISSED_WINDOW
    }

    /// Reports the due times that passed while the last run waited for a worker to start it.
    fn started_late(&self, interval: &Interval, run: &InstanceView) -> Option<ScheduleProblem> {
        let delay = run.created_at.since(timestamp(interval.last_run_at?.time));
        let count = u64::try_from(delay.as_nanos() / interval.period()?.as_nanos()).ok()?;
        let is_recent = self.now.since(run.created_at) < MISSED_WINDOW;
        let is_missed = count > 0 && delay > self.threshold && self.may_have_missed(interval);
        (is_missed && is_recent).then(|| self.missed(count))
    }

    fn missed(&self, count: u64) -> ScheduleProblem {
        let what = phrase!(
            "schedule {id} missed {runs} while no worker ran it",
            id = self.id(),
            runs = format::count(count, "run", "runs"),
        );
        let advice = phrase!(
            "if you need an extra run, start it with `longhaul schedule run {id} --hub {hub}`; a cron schedule does not depend on a worker, and can catch up",
            id = self.id(),
            hub = Phrase::name(self.hub),
        );
        problem(ScheduleProblemKind::RunsMissed, what, advice)
    }

    fn restart(&self) -> Phrase {
        phrase!(
            "restart the schedule with `longhaul schedule pause {id} --hub {hub}` and `longhaul schedule resume {id} --hub {hub}`",
            id = self.id(),
            hub = Phrase::name(self.hub),
        )
    }

    fn id(&self) -> Phrase {
        Phrase::name(self.schedule.id())
    }
}

/// Returns the run that has blocked the most recent due time, and the due times that it has blocked.
fn current_overlap(cron: &longhaul_cron::Schedule) -> Option<(&str, &Gap)> {
    let gap = cron.gaps.front()?;
    let is_current = cron.runs.front().is_none_or(|last| *last < gap.to)
        && cron.settings.overlap == Overlap::Skip
        && cron.next_run_at.is_some();
    match &gap.reason {
        GapReason::Overlap(run) if is_current => Some((run, gap)),
        _ => None,
    }
}

/// Returns the problem of two schedules with the same ID. The server cannot prevent an SDK from creating the second one.
#[must_use]
pub fn duplicate_id(id: &str, hub: &str) -> ScheduleProblem {
    let what = phrase!(
        "a cron schedule and an interval schedule both have the ID {id}",
        id = Phrase::name(id),
    );
    let [cron, interval] = Kind::ALL.map(|kind| Phrase::name(kind.entity_id(id).as_str()));
    let advice = phrase!(
        "delete one of them with `longhaul schedule delete {cron} --hub {hub}` or `longhaul schedule delete {interval} --hub {hub}`",
        cron,
        interval,
        hub = Phrase::name(hub),
    );
    problem(ScheduleProblemKind::DuplicateId, what, advice)
}

/// Returns the beginning of the error message of an entity's last failed operation.
#[must_use]
pub fn last_error(failures: &FailureCount) -> String {
    let error = match innermost(&failures.details).unwrap_or_default() {
        ("", "") => "no error was reported",
        (kind, "") => kind,
        (_, message) => message,
    };
    excerpt::beginning(error, ERROR_CHARS_MAX).into_owned()
}

fn problem(kind: ScheduleProblemKind, what: Phrase, advice: Phrase) -> ScheduleProblem {
    ScheduleProblem {
        kind,
        what: what.plain(),
        what_parts: what,
        advice: advice.plain(),
        advice_parts: advice,
    }
}

#[cfg(test)]
mod tests;
