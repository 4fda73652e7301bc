//! The state of a schedule, and the rules that decide which of its due times start a run.

mod queue;

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use self::queue::Queue;
pub use self::queue::{Backfill, QUEUED_MAX};
use crate::{Changes, Expression, Invalid, Overlap, Second, Settings, run_id};

/// Maximum number of overlapping runs that start after one outage.
const CATCH_UP_RUNS_MAX: usize = 100;

/// Maximum number of runs that start together, and the maximum size of their inputs and tags unless there is only one. The leader
/// runs many schedules at once, so a catch-up has to take several steps to fit into memory.
const STEP_RUNS_MAX: usize = 10;
const STEP_BYTES_MAX: usize = 64 << 10;

/// Maximum number of due times that are counted after one outage, not including those that are queued.
const COUNTED_MAX: usize = 1_000;

/// Number of runs, and of gaps, that a schedule remembers.
const REMEMBERED_MAX: usize = 10;

/// Maximum number of unfinished runs that a schedule waits for. Only users can cause more than one, for example by rewinding runs.
const WATCHED_MAX: usize = 100;

/// A schedule that is further ahead than this has seen a wrong clock.
const AHEAD_SECONDS_MAX: i64 = 3_600;

/// The state of a schedule's entity. It is stored as JSON, so the field names are part of the data format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// ID of the schedule.
    pub id: String,
    /// Its settings.
    pub settings: Settings,
    /// Whether it is paused.
    pub paused: bool,
    /// When it was created.
    pub created_at: Second,
    /// When it was last updated, paused or resumed.
    pub modified_at: Second,
    /// The next due time; `None` while it is paused, and after its end.
    pub next_run_at: Option<Second>,
    /// The due times of the most recent runs, latest first and without backfills. [`run_id`] returns their instance IDs.
    pub runs: VecDeque<Second>,
    /// The most recent ranges of due times without a run, latest first.
    pub gaps: VecDeque<Gap>,
    /// Number of due times that started a run.
    pub started: u64,
    /// Number of due times that were skipped because of an overlap or a pause.
    pub skipped: u64,
    /// Number of due times that were missed because of an outage, or dropped from the queue. One outage adds at most 1,000.
    pub missed: u64,
    /// When missed due times were last recorded.
    pub missed_at: Option<Second>,
    /// A due time that waits until the earlier runs have reported whether they are still in progress.
    pub pending: Option<Second>,
    /// All due times up to this one have been handled.
    handled_until: Second,
    /// Instance IDs of the most recent runs that may be in progress.
    open_runs: VecDeque<String>,
    /// The time of the earliest wake-up signal that is known to be scheduled.
    wake_at: Option<Second>,
    /// The due times that wait for earlier runs. Release 0.5 ignores this field.
    #[serde(default, skip_serializing_if = "Queue::is_unused")]
    queue: Queue,
}

/// Consecutive due times that started no run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gap {
    /// The first due time.
    pub from: Second,
    /// The last due time.
    pub to: Second,
    /// Number of due times.
    pub count: u64,
    /// Why they started no run.
    pub reason: GapReason,
}

/// The reason why a due time started no run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum GapReason {
    /// The run with this instance ID was still in progress.
    Overlap(String),
    /// The server could not start the run in time, and it was not caught up.
    Outage,
    /// The schedule was paused just before the run could start.
    Paused,
    /// The run was queued for longer than the catch-up window.
    Expired,
    /// The run was the oldest one in a full queue.
    QueueFull,
    /// The run was queued when the overlap policy was set to [`Overlap::Skip`], or its backfill was canceled.
    Discarded,
}

impl GapReason {
    /// Returns whether the due time counts as missed. Otherwise it counts as skipped, because the user has asked for that.
    #[must_use]
    pub fn is_missed(&self) -> bool {
        match self {
            Self::Outage | Self::Expired | Self::QueueFull => true,
            Self::Overlap(_) | Self::Paused | Self::Discarded => false,
        }
    }
}

/// A message that a schedule sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Start the run with this instance ID.
    Start(String),
    /// Ask whether the run with this instance ID is in progress.
    Check(String),
}

impl Schedule {
    /// Reads the state of a schedule's entity. Returns `None` if it is something else.
    #[must_use]
    pub fn parse(state: &[u8]) -> Option<Self> {
        serde_json::from_slice(state).ok()
    }

    /// Returns the next due times, up to `count`.
    #[must_use]
    pub fn upcoming(&self, count: usize) -> Vec<Second> {
        let Some(expression) = self.settings.expression().ok().filter(|_| !self.paused) else {
            return Vec::new();
        };
        let times = self.settings.due_after(&expression, self.handled_until);
        times.take(count).collect()
    }

    /// Returns whether a clock that was far ahead has moved the schedule into the future. It then starts no run until that time,
    /// unless it is paused and resumed.
    #[must_use]
    pub fn is_ahead(&self, now: Second) -> bool {
        self.handled_until > now.plus(AHEAD_SECONDS_MAX)
    }

    /// Returns the instance ID of a recent run that should have begun by now, if runs that were due before `due` should have.
    #[must_use]
    pub fn run_to_begin(&self, due: Second) -> Option<String> {
        if self.settings.overlap != Overlap::Allow {
            return self.open_runs.front().cloned();
        }
        let remembered = self.runs.iter().copied().find(|it| *it <= due);
        let earlier = || {
            self.runs.get(REMEMBERED_MAX - 1)?;
            self.settings.expression().ok()?.until(due).next()
        };
        Some(run_id(&self.id, remembered.or_else(earlier)?))
    }

    pub(crate) fn new(id: &str, changes: Changes, now: Second) -> Result<Self, Invalid> {
        let mut schedule = Self {
            id: id.to_owned(),
            settings: Settings::default(),
            paused: false,
            created_at: now,
            modified_at: now,
            next_run_at: None,
            runs: VecDeque::new(),
            gaps: VecDeque::new(),
            started: 0,
            skipped: 0,
            missed: 0,
            missed_at: None,
            pending: None,
            handled_until: now,
            open_runs: VecDeque::new(),
            wake_at: None,
            queue: Queue::default(),
        };
        schedule.update(changes, now)?;
        Ok(schedule)
    }

    /// Changes the settings. They apply to the due times after `now`, and to the runs that are queued.
    pub(crate) fn update(&mut self, changes: Changes, now: Second) -> Result<(), Invalid> {
        let skips = changes.overlap == Some(Overlap::Skip);
        let settings = self.settings.clone().with(changes);
        settings.validate(now)?;
        self.end_catch_up(now);
        self.settings = settings;
        if skips {
            self.discard_late_runs();
        } else if self.settings.overlap == Overlap::Queue {
            self.queue.late.extend(self.pending.take());
        }
        self.continue_from(now);
        Ok(())
    }

    pub(crate) fn set_paused(&mut self, paused: bool, now: Second) {
        self.end_catch_up(now);
        if self.is_ahead(now) && !paused {
            (self.handled_until, self.pending) = (now, None);
            self.queue.late.retain(|due| *due <= now);
        }
        if let Some(due) = self.pending.take_if(|_| paused) {
            self.record_gap(due, due, 1, GapReason::Paused);
        }
        self.paused = paused;
        self.continue_from(now);
    }

    /// Records the due times that a catch-up has not reached yet as missed.
    fn end_catch_up(&mut self, now: Second) {
        let first = self.next_run_at.filter(|it| *it <= now);
        if let Some((first, expression)) = first.zip(self.settings.expression().ok()) {
            let left = self.unhandled(&expression, now);
            self.record_missed(first, &left, now);
        }
    }

    fn continue_from(&mut self, now: Second) {
        self.handled_until = self.handled_until.max(now);
        self.modified_at = now;
        // If that signal is still on its way, a second one does no harm.
        self.wake_at.take_if(|it| *it <= now);
        self.queue.poll_at = None;
        self.next_run_at = self.upcoming(1).pop();
    }

    /// Handles the due times up to `now`.
    pub(crate) fn advance(&mut self, now: Second) -> Vec<Action> {
        let Some(first) = self.next_run_at.filter(|it| *it <= now) else {
            return Vec::new();
        };
        let Ok(expression) = self.settings.expression() else {
            return Vec::new();
        };
        self.drop_expired(now);
        let runs = self.take_due(&expression, first, now);
        if self.settings.overlap == Overlap::Queue {
            self.enqueue(runs, now);
            return self.poll(now);
        }
        if self.settings.overlap == Overlap::Allow || self.open_runs.is_empty() {
            return runs.into_iter().map(|due| self.start(due)).collect();
        }
        self.pending = runs.last().copied();
        self.pending.map(|_| self.checks()).unwrap_or_default()
    }

    /// Returns the next due times up to `now` that may still start, earliest first, and records the earlier ones as missed.
    fn take_due(&mut self, expression: &Expression, first: Second, now: Second) -> Vec<Second> {
        let first = self.pending.unwrap_or(first);
        let mut runs = self.unhandled(expression, now);
        runs.extend(self.pending.take());
        let runs_max = match self.settings.overlap {
            Overlap::Skip => 1,
            Overlap::Allow => CATCH_UP_RUNS_MAX,
            Overlap::Queue => QUEUED_MAX,
        };
        let in_time = runs.iter().take_while(|due| !self.is_too_late(**due, now));
        let missed = runs.split_off(in_time.take(runs_max).count());
        self.record_missed(first, &missed, now);
        runs.reverse();
        let later = match self.settings.overlap {
            Overlap::Queue => Vec::new(),
            Overlap::Skip | Overlap::Allow => runs.split_off(self.step().min(runs.len())),
        };
        self.handled_until = later.first().map_or(now, |it| it.plus(-1));
        self.next_run_at = self
            .settings
            .due_after(expression, self.handled_until)
            .next();
        runs
    }

    /// Returns how many runs may start together.
    fn step(&self) -> usize {
        (STEP_BYTES_MAX / self.settings.content_bytes().max(1)).clamp(1, STEP_RUNS_MAX)
    }

    /// Returns the latest due times up to `now` that have not been handled, latest first.
    fn unhandled(&self, expression: &Expression, now: Second) -> Vec<Second> {
        let times = self
            .settings
            .due_between(expression, self.handled_until, now);
        // A clock that was ahead may have started some of them early.
        let times = times.filter(|it| !self.runs.contains(it));
        let queued = match self.settings.overlap {
            Overlap::Queue => QUEUED_MAX,
            Overlap::Skip | Overlap::Allow => 0,
        };
        times.take(queued + COUNTED_MAX).collect()
    }

    /// Records an outage that began at `first`. `missed` has its latest due times, latest first.
    fn record_missed(&mut self, first: Second, missed: &[Second], now: Second) {
        if let Some(&last) = missed.first() {
            self.record_gap(
                first.min(last),
                last,
                missed.len() as u64,
                GapReason::Outage,
            );
            self.missed_at = Some(now);
        }
    }

    fn is_too_late(&self, due: Second, now: Second) -> bool {
        due.plus(self.settings.catch_up_seconds.into()) < now
    }

    /// Handles a run's reply to [`Action::Check`], or its report that it was rewound or restarted.
    pub(crate) fn checked(&mut self, run: &str, is_open: bool, now: Second) -> Vec<Action> {
        match is_open {
            true => self.wait_for(run),
            false => self.open_runs.retain(|it| it != run),
        }
        let mut actions = Vec::from_iter(self.decide_pending(run, now));
        if self.open_runs.is_empty() {
            actions.extend(self.start_queued(now));
        }
        actions
    }

    /// Starts or skips the pending due time, if the reply of this run settles it.
    fn decide_pending(&mut self, run: &str, now: Second) -> Option<Action> {
        let may_start = self.open_runs.is_empty() || self.settings.overlap == Overlap::Allow;
        let is_blocked = self.open_runs.iter().any(|it| it == run);
        let due = self.pending.take_if(|_| may_start || is_blocked)?;
        let reason = if !may_start {
            GapReason::Overlap(run.to_owned())
        } else if self.is_too_late(due, now) {
            self.missed_at = Some(now);
            GapReason::Outage
        } else {
            return Some(self.start(due));
        };
        self.record_gap(due, due, 1, reason);
        None
    }

    /// Includes an instance in the overlap checks. Checks all runs, so that finished ones make room.
    pub(crate) fn watch(&mut self, run: &str) -> Vec<Action> {
        self.wait_for(run);
        self.checks()
    }

    fn wait_for(&mut self, run: &str) {
        if self.open_runs.iter().all(|it| it != run) {
            // The oldest run is the one that is most likely stuck.
            if self.open_runs.len() == WATCHED_MAX {
                self.open_runs.pop_front();
            }
            self.open_runs.push_front(run.to_owned());
        }
    }

    fn checks(&self) -> Vec<Action> {
        self.open_runs.iter().cloned().map(Action::Check).collect()
    }

    fn start(&mut self, due: Second) -> Action {
        remember(&mut self.runs, due);
        self.start_instance(due)
    }

    /// Starts a run without listing it in `runs`, which is ordered by due time.
    fn start_instance(&mut self, due: Second) -> Action {
        let run = run_id(&self.id, due);
        self.started += 1;
        remember(&mut self.open_runs, run.clone());
        Action::Start(run)
    }

    fn record_gap(&mut self, from: Second, to: Second, count: u64, reason: GapReason) {
        match reason.is_missed() {
            true => self.missed += count,
            false => self.skipped += count,
        }
        let last_run = self.runs.front().copied();
        let continues =
            |gap: &&mut Gap| gap.reason == reason && last_run < Some(gap.to) && gap.to < to;
        match self.gaps.front_mut().filter(continues) {
            Some(gap) => (gap.to, gap.count) = (to, gap.count + count),
            None => remember(
                &mut self.gaps,
                Gap {
                    from,
                    to,
                    count,
                    reason,
                },
            ),
        }
    }

    /// Notes that the wake-up signal for this time has arrived.
    pub(crate) fn woken(&mut self, time: Second) {
        self.wake_at.take_if(|it| *it == time);
    }

    /// Returns the time for which a wake-up signal must be scheduled; `None` if an earlier one is scheduled, or none is needed.
    pub(crate) fn take_wake_up(&mut self) -> Option<Second> {
        let next = self.next_run_at?;
        if self.wake_at.is_some_and(|it| it <= next) {
            return None;
        }
        self.wake_at = Some(next);
        self.wake_at
    }
}

fn remember<T>(recent: &mut VecDeque<T>, value: T) {
    recent.push_front(value);
    recent.truncate(REMEMBERED_MAX);
}
