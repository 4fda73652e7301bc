//! Finds the failures that a rewind removes from a history, so that what had failed runs again.
//!
//! A worker replays the remaining history, and its code must make the same decisions again. A failure therefore stays
//! if the orchestrator may have made a later decision because of it. `│` separates turns:
//!
//! ```text
//! Sched(1) │ Failed(1) Timer(2) │ Fired(2) Sched(3) │ Failed(3) Completed     retry policy: the last attempt is removed
//! Sched(1) │ Failed(1) Timer(2) │ Fired(2) Completed                          the last timer of .NET: removed with it
//! Sched(1) │ Failed(1) Sched(2) │ Done(2)  Sched(3) │ Failed(3) Completed     1 was handled: only 3 is removed
//! Sched(1) Sched(2)    │ Failed(1) │ Done(2) Completed                        no decision after 1: it is removed
//! Sched(1) Sched(2)    │ Failed(1) │ Done(2) Sched(3) │ Done(3) Completed     1 is removed if the end names it
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{InstanceId, Timestamp};

use super::blame::{self, Blame, Path};
use super::renumber::Renumbering;
use crate::history::read::{Stored, read, time_of};

/// The ways in which attempts are matched with failures, and the final error with a task.
#[derive(Clone, Copy)]
pub(crate) struct Heuristics {
    /// Whether timers are matched with the failures that they follow.
    pub(crate) follows_timers: bool,
    /// Whether the attempts of a child must have the same name, besides the same id.
    pub(crate) compares_child_names: bool,
    /// Whether an attempt with an empty input can follow one without an input.
    pub(crate) knows_empty_inputs: bool,
    /// Reads the task that an ExecutionCompleted event names.
    pub(crate) blame: fn(&[u8]) -> Option<Blame>,
}

impl Heuristics {
    /// The heuristics of today's rewinds. They also join attempts to steps, which commands in the log name by their numbers, so a
    /// change needs a [`longhaul_types::Feature`], and must leave the result of [`retries`] as it is.
    pub(crate) const CURRENT: Self = Self {
        follows_timers: true,
        compares_child_names: true,
        knows_empty_inputs: true,
        blame: blame::of_any,
    };

    /// Returns what [`undone`] finds with these heuristics.
    pub(crate) fn undone(self, events: &[Bytes], horizon: Option<usize>) -> Undone {
        let mut analysis = Analysis::of(events, self);
        analysis.find_last_timers();
        let blame = analysis.end.and_then(|end| (self.blame)(&events[end]));
        analysis.unhandled_failures(blame, horizon)
    }
}

impl Default for Heuristics {
    fn default() -> Self {
        Self::CURRENT
    }
}

/// The failures that a rewind removes from a history.
#[derive(Debug, Default)]
pub(crate) struct Undone {
    /// Indexes of the events. ExecutionCompleted is not among them, because it is always removed.
    pub(crate) indexes: BTreeSet<usize>,
    pub(crate) renumbering: Renumbering,
    /// The indexes among them that the last turn has decided.
    pub(crate) last_turn: Vec<usize>,
    /// Index of the failure that the final error names, whether or not it is removed.
    pub(crate) named: Option<usize>,
    /// Whether that failure is removed although later decisions, which stay, may be reactions to it.
    pub(crate) is_doubtful: bool,
}

/// Returns the failures to remove, with their requests. Decisions after the index `horizon` are about to be removed, so they do not
/// keep a failure in the history.
pub(super) fn undone(events: &[Bytes], horizon: Option<usize>) -> Undone {
    Heuristics::CURRENT.undone(events, horizon)
}

/// Returns the indexes of all further attempts, each with the index of the failure that it follows.
pub(super) fn retries(events: &[Bytes]) -> BTreeMap<usize, usize> {
    Analysis::of(events, Heuristics::CURRENT).retries
}

/// Returns whether the failure at this index was followed by a timer that has not fired, as in a retry policy.
pub(super) fn is_backing_off(events: &[Bytes], index: usize) -> bool {
    let analysis = Analysis::of(events, Heuristics::CURRENT);
    let mut waiting = analysis.waiting.values();
    waiting.any(|failed| analysis.failures[*failed].index == index)
}

/// Failures in a history, and the decisions that may depend on them.
#[derive(Default)]
struct Analysis {
    turns: Vec<Turn>,
    failures: Vec<Failure>,
    /// Activities without a result, by action id.
    activities: BTreeMap<i32, Vec<(usize, Work)>>,
    /// Children by action id; the last one if an id was used again.
    children: BTreeMap<i32, Work>,
    /// Indexes of calls of entities without a result, by request id.
    calls: BTreeMap<Arc<str>, usize>,
    /// Failures that no other attempt has followed yet, as indexes into `failures`.
    untried: BTreeMap<Work, Vec<usize>>,
    /// Indexes of the events that the current turn has decided.
    decided: Vec<usize>,
    /// Whether the next turn is the first one after a rewind.
    rewound: bool,
    /// Index of ExecutionCompleted.
    end: Option<usize>,
    heuristics: Heuristics,
    turn_started_at: Option<Timestamp>,
    /// Failures of the current turn that no timer has followed yet, in order.
    without_timer: VecDeque<usize>,
    /// Failures whose timers have not fired, by the timer's action id.
    waiting: BTreeMap<i32, usize>,
    /// Failures whose timers have fired in the current turn after a delay.
    resumed: Vec<usize>,
    /// See [`retries`].
    retries: BTreeMap<usize, usize>,
}

/// The timer that an orchestrator has created after a failure.
struct RetryTimer {
    id: i32,
    index: usize,
    /// Whether it was due when it was created.
    is_immediate: bool,
    /// Index and turn of its TimerFired.
    fired: Option<(usize, usize)>,
}

#[derive(Default)]
struct Turn {
    /// Index of its OrchestratorStarted.
    index: usize,
    /// Events that may have let the orchestrator continue.
    inputs: usize,
    /// Failures among them that another attempt followed.
    retried: usize,
    timers: usize,
    /// Further attempts that it begins.
    attempts: usize,
    /// Decisions other than timers and further attempts.
    decisions: usize,
}

struct Failure {
    index: usize,
    turn: usize,
    /// Index of the TaskScheduled or EntityOperationCalled event that is removed with it.
    request: Option<usize>,
    /// Action id; absent for calls of entities.
    task_id: Option<i32>,
    work: Option<Work>,
    retried: bool,
    timer: Option<RetryTimer>,
}

/// Identifies an activity or a child across attempts: those of a retry policy are equal.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Activity {
        name: Arc<str>,
        version: Option<Arc<str>>,
        /// Also absent if the client leaves inputs out of histories.
        input: Option<Bytes>,
    },
    /// Source: SDKs start a child again under its instance id.
    Child {
        instance: InstanceId,
        name: Arc<str>,
    },
}

impl Turn {
    /// Returns whether the turn has a decision that is not part of a retry. A retry policy makes a timer for each
    /// failure.
    fn decides(&self) -> bool {
        self.decisions > 0 || self.timers > self.retried
    }
}

impl Analysis {
    fn of(events: &[Bytes], heuristics: Heuristics) -> Self {
        let mut analysis = Self {
            heuristics,
            ..Self::default()
        };
        for (index, event) in events.iter().enumerate() {
            let stored = read(event);
            if stored == Stored::TurnStarted {
                analysis.turn_started_at = time_of(event);
            }
            analysis.take(index, stored);
        }
        analysis
    }

    fn take(&mut self, index: usize, event: Stored) {
        match event {
            Stored::TurnStarted => {
                self.decided.clear();
                self.without_timer.clear();
                self.resumed.clear();
                // In the first turn after a rewind, the orchestrator continues because of the rewind.
                let inputs = usize::from(std::mem::take(&mut self.rewound));
                self.turns.push(Turn {
                    index,
                    inputs,
                    ..Turn::default()
                });
            }
            Stored::Rewound => self.rewound = true,
            Stored::Completed => self.end = Some(index),
            Stored::TaskScheduled {
                id,
                name,
                version,
                input,
            } => {
                let work = Work::Activity {
                    name,
                    version,
                    input,
                };
                self.begins(index, &work);
                self.activities.entry(id).or_default().push((index, work));
            }
            Stored::ChildCreated(child) => {
                let work = Work::Child {
                    instance: child.instance,
                    name: if self.heuristics.compares_child_names {
                        child.name
                    } else {
                        Default::default()
                    },
                };
                self.begins(index, &work);
                self.children.insert(child.id, work);
            }
            Stored::TimerCreated(id, due) => {
                self.decided.push(index);
                self.turn().timers += 1;
                if let Some(failed) = self.without_timer.pop_front() {
                    self.waiting.insert(id, failed);
                    self.failures[failed].timer = Some(RetryTimer {
                        id,
                        index,
                        is_immediate: Some(due) <= self.turn_started_at,
                        fired: None,
                    });
                }
            }
            Stored::TimerFired(id) => {
                self.turn().inputs += 1;
                if let Some(failed) = self.waiting.remove(&id)
                    && let Some(timer) = &mut self.failures[failed].timer
                {
                    timer.fired = Some((index, self.turns.len() - 1));
                    self.resumed.extend((!timer.is_immediate).then_some(failed));
                }
            }
            Stored::OperationCalled { request_id, .. } => {
                self.calls.insert(request_id, index);
                self.decides(index);
            }
            Stored::OperationSignaled
            | Stored::LockRequested { .. }
            | Stored::Unlocked { .. }
            | Stored::Sent { .. } => self.decides(index),
            Stored::TaskCompleted(id) => {
                self.scheduled(id);
                self.turn().inputs += 1;
            }
            Stored::TaskFailed(id) => {
                let (request, work) = self.scheduled(id).unzip();
                self.fails(index, request, Some(id), work);
            }
            Stored::ChildFailed(id) => {
                let work = self.children.get(&id).cloned();
                self.fails(index, None, Some(id), work);
            }
            Stored::OperationFailed(request) => {
                let call = self.calls.remove(&request);
                self.fails(index, call, None, None);
            }
            Stored::Started { .. }
            | Stored::ChildCompleted(_)
            | Stored::OperationCompleted(_)
            | Stored::LockGranted(_)
            | Stored::Raised(_) => self.turn().inputs += 1,
            Stored::Other => {}
        }
    }

    fn turn(&mut self) -> &mut Turn {
        if self.turns.is_empty() {
            self.turns.push(Turn::default());
        }
        self.turns.last_mut().expect("just pushed if missing")
    }

    fn decides(&mut self, index: usize) {
        self.decided.push(index);
        self.turn().decisions += 1;
    }

    /// Records an activity or a child. It is another attempt if the same work has failed before.
    fn begins(&mut self, index: usize, work: &Work) {
        let untried = self.untried.get_mut(work).filter(|_| work.is_identified());
        let Some(failed) = untried
            .and_then(Vec::pop)
            .or_else(|| self.take_resumed(work))
        else {
            return self.decides(index);
        };
        self.decided.push(index);
        self.turn().attempts += 1;
        let failure = &mut self.failures[failed];
        failure.retried = true;
        self.retries.insert(index, failure.index);
        self.turns[failure.turn].retried += 1;
    }

    /// Returns a failure of work with the same name whose timer has just fired. This finds the attempts that cannot be
    /// compared: activities without an input in the history, and children that get a new id each time.
    fn take_resumed(&mut self, work: &Work) -> Option<usize> {
        let is_alike = |failed: &usize| {
            let failure = &self.failures[*failed];
            !failure.retried
                && failure.work.as_ref().is_some_and(|it| {
                    it.may_be_retried_by(work)
                        || (self.heuristics.knows_empty_inputs && *it == work.without_empty_input())
                })
        };
        let failed = self.resumed.remove(self.resumed.iter().position(is_alike)?);
        if let Some(untried) = self.failures[failed]
            .work
            .as_ref()
            .and_then(|it| self.untried.get_mut(it))
        {
            untried.retain(|other| *other != failed);
        }
        Some(failed)
    }

    /// Keeps only the timers that end a retry policy, and moves their failures to the turns in which they have fired,
    /// because the orchestrator sees the failure only then.
    ///
    /// Source: .NET creates a timer after the last attempt, too. It is due at once, and in older versions after the usual
    /// delay.
    fn find_last_timers(&mut self) {
        let last_turn = self.turns.len().saturating_sub(1);
        for failure in &mut self.failures {
            let ends_policy = |timer: &RetryTimer| {
                // Timers are matched by their order, so this one may be that of another failure's retry.
                let turn = &self.turns[failure.turn];
                let led_to_attempt = timer.fired.is_some_and(|(_, fired_in)| {
                    let fired_in = &self.turns[fired_in];
                    fired_in.inputs == 1 && fired_in.attempts > 0
                });
                !failure.retried
                    && !led_to_attempt
                    && turn.timers > turn.retried
                    && (timer.is_immediate
                        || timer.fired.is_some_and(|(_, turn)| turn == last_turn))
            };
            failure.timer = failure.timer.take().filter(ends_policy);
            if let Some(timer) = &failure.timer {
                self.turns[failure.turn].timers -= 1;
                failure.turn = timer.fired.map_or(failure.turn, |(_, turn)| turn);
            }
        }
    }

    /// Takes the activity that a result belongs to: the last one without a result, because retries may reuse an id.
    fn scheduled(&mut self, id: i32) -> Option<(usize, Work)> {
        self.activities.get_mut(&id)?.pop()
    }

    fn fails(
        &mut self,
        index: usize,
        request: Option<usize>,
        task_id: Option<i32>,
        work: Option<Work>,
    ) {
        self.turn().inputs += 1;
        if let Some(work) = &work {
            let untried = self.untried.entry(work.clone()).or_default();
            untried.push(self.failures.len());
        }
        if self.heuristics.follows_timers && work.is_some() {
            self.without_timer.push_back(self.failures.len());
        }
        self.failures.push(Failure {
            index,
            turn: self.turns.len() - 1,
            request,
            task_id,
            work,
            retried: false,
            timer: None,
        });
    }

    fn unhandled_failures(&self, blame: Option<Blame>, horizon: Option<usize>) -> Undone {
        let begun = |it: &Turn| horizon.is_none_or(|horizon| it.index <= horizon);
        let earlier = &self.turns[..self.turns.partition_point(begun).saturating_sub(1)];
        let last_decision = earlier.iter().rposition(Turn::decides);
        let is_after_decisions = |it: &Failure| !it.retried && Some(it.turn) > last_decision;
        let named = blame.and_then(|blame| {
            let mut failures = self.failures.iter().rev();
            let failure = failures.find(|it| it.task_id == Some(blame.task_id))?;
            Some((failure, blame.path))
        });
        // The decisions after this failure were made by other branches of the orchestration, or before it awaited the task.
        let overtaken = named.filter(|(it, path)| {
            let is_handled = match path {
                Path::Concurrent | Path::Direct => self.was_handled(it),
                Path::Sequential => self.turns[it.turn].decides(),
                Path::Rethrown => true,
            };
            !is_after_decisions(it) && !is_handled
        });
        let is_beside_decisions = |it: &Failure| {
            overtaken.is_some_and(|(named, path)| {
                let is_alike = !it.retried && !self.was_handled(it) && it.is_same_activity(named);
                it.index == named.index || (path == Path::Concurrent && is_alike)
            })
        };
        let failures = self.failures.iter();
        let unhandled = failures.filter(|it| is_after_decisions(it) || is_beside_decisions(it));
        let mut indexes: BTreeSet<usize> = unhandled.clone().flat_map(Failure::indexes).collect();
        let timers = unhandled.filter_map(|failure| failure.timer.as_ref());
        let fired = timers.clone().filter_map(|timer| timer.fired);
        indexes.extend(
            timers
                .clone()
                .map(|timer| timer.index)
                .chain(fired.map(|(index, _)| index)),
        );
        // Decisions of the last turn may be due to a failure, so all are removed. The orchestrator repeats the others.
        let last_turn = match indexes.is_empty() {
            true => Vec::new(),
            false => self.decided.clone(),
        };
        indexes.extend(&last_turn);
        Undone {
            indexes,
            renumbering: Renumbering(timers.map(|timer| timer.id).collect()),
            last_turn,
            named: named.map(|(failure, _)| failure.index),
            is_doubtful: overtaken.is_some_and(|(_, path)| path != Path::Direct),
        }
    }

    /// Returns whether the failure alone led to a decision in its turn.
    fn was_handled(&self, failure: &Failure) -> bool {
        let turn = &self.turns[failure.turn];
        turn.inputs == 1 && turn.decides()
    }
}

impl Failure {
    fn indexes(&self) -> impl Iterator<Item = usize> {
        [Some(self.index), self.request].into_iter().flatten()
    }

    /// Returns whether both are failures of one activity, with different inputs.
    fn is_same_activity(&self, other: &Self) -> bool {
        let (Some(work), Some(other)) = (&self.work, &other.work) else {
            return false;
        };
        match (work, other) {
            (Work::Activity { name, .. }, Work::Activity { name: other, .. }) => {
                name == other && work.is_identified()
            }
            _ => false,
        }
    }
}

impl Work {
    /// Returns whether `next` may be another attempt although the two are not known to be equal.
    fn may_be_retried_by(&self, next: &Self) -> bool {
        match (self, next) {
            (Self::Child { name, .. }, Self::Child { name: next, .. }) => name == next,
            _ => self == next,
        }
    }

    /// Source: Python sends the first attempt of an activity without an input, and further ones with an empty input.
    fn without_empty_input(&self) -> Self {
        let mut work = self.clone();
        if let Self::Activity { input, .. } = &mut work {
            input.take_if(|it| it.is_empty());
        }
        work
    }

    /// Returns whether equal values mean the same work. Activities without an input may be different ones.
    fn is_identified(&self) -> bool {
        !matches!(self, Self::Activity { input: None, .. })
    }
}

#[cfg(test)]
pub(super) mod tests;
