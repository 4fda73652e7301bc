//! Predicts what a rewind does, from the same [`Cut`] and [`Past`] as the rewind itself.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::Timestamp;

use super::actions::{Entry, WorkKind, entries};
use super::children::Calls;
use super::cut::{self, Cut};
use super::late::Leftovers;
use super::past::Past;
use super::planned_child::{CallState, PlannedChild};
use super::steps::{self, Step, StepOutcome};
use crate::FeatureLevel;
use crate::cause::Cause;
use crate::history::read::{ChildCreated, Stored, read};
use crate::instance::{ResultKey, Status};
use crate::rewind::{Obstacle, RewindOptions, Subject};

/// The effects of a rewind on one instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RewindPlan {
    /// The activities, entity operations and sent events that run again or may do so, in the order of the history.
    pub repeats: Vec<Repeat>,
    /// The children without a result that stays, in the order of the history.
    pub children: Vec<PlannedChild>,
    /// Number of results of activities and children that are kept, without those that `children` may give.
    pub kept: usize,
    /// Number of activities that are still queued or running, and just continue.
    pub running: usize,
    /// The timers that fire as soon as the instance is rewound.
    pub overdue_timers: Vec<OverdueTimer>,
    /// Names of the external events that are removed from the history.
    pub dropped_events: Vec<Arc<str>>,
    /// Whether the instance has failed, and the rewind removes no failure or step. It then fails again, unless its code has changed.
    pub runs_nothing: bool,
}

/// An action that happens again after a rewind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// Index of its event in the history.
    pub index: usize,
    /// Action id.
    pub task_id: i32,
    /// The kind of the action.
    pub kind: WorkKind,
    /// Name of the activity, orchestration, operation or event.
    pub name: Arc<str>,
    /// Its own version.
    pub version: Option<Arc<str>>,
    /// Id of the child, entity or receiver.
    pub target: Option<String>,
    /// See [`Step::call`]; `None` for signals and events.
    pub call: Option<NonZeroU32>,
    /// Its outcome so far.
    pub before: Before,
    /// The condition under which it happens again.
    pub condition: Condition,
    /// The innermost error of its last attempt.
    pub failure: Option<Cause>,
}

/// The outcome of an action before the rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Before {
    /// It has failed.
    Failed,
    /// It has succeeded, or was sent.
    Succeeded,
    /// No result is recorded, so it may have taken effect, or may still be running.
    Unknown,
}

/// The condition under which an action happens again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// In any case.
    Always,
    /// If the code gets there again.
    IfReached,
    /// It belongs to the turn that ended the instance, and the replay does not repeat its effect. It happens again only if the code gets there
    /// after a step has run again, as in a `finally` block.
    IfReachedLater,
    /// It is an entity call without a result, and is sent again unless it is still pending or its success is on its way.
    IfUnsuccessful,
}

/// A timer that is past its due time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverdueTimer {
    /// Index of its event in the history.
    pub index: usize,
    /// When it was due.
    pub due: Timestamp,
}

/// Returns what a rewind at the time `now` does in a partition at `level`, which is the baseline or higher.
///
/// # Errors
/// The [`Obstacle`] with which the rewind is rejected. [`RewindOptions::if_execution`] is not checked.
pub fn plan(
    subject: &Subject,
    options: &RewindOptions,
    level: FeatureLevel,
    now: Timestamp,
) -> Result<RewindPlan, Obstacle> {
    let (events, status) = (&subject.events, subject.status);
    cut::check(status, subject.leftovers.never_ran, options)?;
    let cut = Cut::of(events, status, options, level)?;
    let past = Past::of(events, cut.indexes.clone());
    let entries = entries(events);
    let steps = steps::of_entries(events, &entries);
    let dropped = cut.dropped_events.iter();
    let mut plan = RewindPlan {
        overdue_timers: overdue_timers(events, &cut, &past, now),
        dropped_events: dropped
            .filter_map(|it| name_of_event(&events[*it]))
            .collect(),
        runs_nothing: status == Status::Failed
            && cut.start.is_none()
            && cut.failures.indexes.is_empty(),
        ..RewindPlan::default()
    };
    let calls = Calls::of(events);
    let mut outlived = Outlived::of(&subject.leftovers);
    let is_affected = |it: &&Entry| {
        cut.indexes.contains(&it.index) || it.end.is_none_or(|end| cut.indexes.contains(&end.index))
    };
    let is_task = |it: &&Entry| matches!(it.action.kind, WorkKind::Activity | WorkKind::Child);
    let succeeded = entries
        .iter()
        .filter(|it| it.end.is_some_and(|end| !end.has_failed));
    plan.kept = succeeded
        .filter(is_task)
        .filter(|it| !is_affected(it))
        .count();

    for (entry, mut repeat) in repeats(entries.iter().filter(is_affected), &steps) {
        let state = outlived.take(entry);
        if state == Some(Outliving::Succeeded) {
            repeat.before = Before::Succeeded;
        }
        let is_removed = cut.indexes.contains(&entry.index);
        repeat.condition = match (is_removed, entry.action.kind, state) {
            (true, kind, _) => {
                let has_result = matches!(kind, WorkKind::Activity | WorkKind::EntityCall);
                condition_of_removed(entry.index, &cut, !has_result || state.is_some())
            }
            (false, WorkKind::Signal | WorkKind::SentEvent, _) => continue,
            (false, kind, Some(Outliving::Succeeded)) => {
                plan.kept += usize::from(kind == WorkKind::Activity);
                continue;
            }
            (false, _, Some(Outliving::Running)) => {
                plan.running += 1;
                continue;
            }
            (false, WorkKind::EntityCall, _) => Condition::IfUnsuccessful,
            (false, WorkKind::Activity | WorkKind::Child, _) => Condition::Always,
        };
        let Stored::ChildCreated(child) = read(&events[entry.index]) else {
            plan.repeats.push(repeat);
            continue;
        };
        let call = match past.children.get(&child.id) {
            _ if cut.withdrawn.contains(&entry.index) => CallState::Open,
            _ if is_removed => CallState::Removed,
            Some((awaited, _)) if *awaited != child => continue,
            None => continue,
            Some((_, false)) => CallState::Open,
            Some((_, true)) if !calls.has_failure_of(&child) => CallState::Displaced,
            Some((_, true)) => CallState::Failed,
        };
        let follows_termination =
            status == Status::Terminated && cut.withdrawn.contains(&entry.index);
        let reopen = options.reopen && (!is_removed || follows_termination);
        plan.children
            .push(planned_child(child, repeat, call, reopen));
    }
    Ok(plan)
}

/// Returns what runs again if an instance with this history starts over.
#[must_use]
pub fn plan_restart(events: &[Bytes]) -> RewindPlan {
    let entries = entries(events);
    let steps = steps::of_entries(events, &entries);
    let mut plan = RewindPlan::default();
    for (entry, repeat) in repeats(entries.iter(), &steps) {
        match read(&events[entry.index]) {
            Stored::ChildCreated(child) => {
                let child = planned_child(child, repeat, CallState::Removed, false);
                plan.children.push(child);
            }
            _ => plan.repeats.push(repeat),
        }
    }
    plan
}

fn planned_child(
    child: ChildCreated,
    repeat: Repeat,
    call: CallState,
    reopen: bool,
) -> PlannedChild {
    PlannedChild {
        task_id: child.id,
        instance: child.instance,
        name: child.name,
        index: repeat.index,
        failure: repeat.failure,
        condition: repeat.condition,
        call,
        reopen,
    }
}

/// Describes actions as ones that happen again if they are reached. Of the attempts of a step, only the first one is included.
pub(super) fn repeats<'a>(
    entries: impl Iterator<Item = &'a Entry>,
    steps: &[Step],
) -> Vec<(&'a Entry, Repeat)> {
    let attempts = steps.iter();
    let attempts = attempts.flat_map(|step| step.attempts.iter().map(move |it| (*it, step)));
    let steps = BTreeMap::from_iter(attempts);
    let mut seen = BTreeSet::new();
    let described = entries.filter_map(|entry| {
        let (step, action) = (steps.get(&entry.index), &entry.action);
        if step.is_some_and(|it| !seen.insert(it.last_attempt())) {
            return None;
        }
        let repeat = Repeat {
            index: entry.index,
            task_id: entry.id,
            kind: action.kind,
            name: action.name.clone(),
            version: action.version.clone(),
            target: action.target.clone(),
            call: step.map(|it| it.call),
            before: match step.map(|it| it.outcome) {
                Some(StepOutcome::Failed) => Before::Failed,
                Some(StepOutcome::Open) => Before::Unknown,
                Some(StepOutcome::Succeeded) | None => Before::Succeeded,
            },
            condition: Condition::IfReached,
            failure: step.and_then(|it| it.failure.clone()),
        };
        Some((entry, repeat))
    });
    described.collect()
}

/// `can_be_taken_over` tells whether the action's effect is known, or still to come.
fn condition_of_removed(index: usize, cut: &Cut, can_be_taken_over: bool) -> Condition {
    let is_later = cut.later.contains(&index) && cut.start != Some(index);
    if cut.withdrawn.contains(&index) && can_be_taken_over {
        Condition::IfReachedLater
    } else if is_later || cut.last_turn.contains(&index) {
        Condition::IfReached
    } else {
        Condition::Always
    }
}

/// The state of an action without a result in the history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outliving {
    Succeeded,
    Running,
}

struct Outlived(BTreeMap<ResultKey, Outliving>);

impl Outlived {
    fn of(leftovers: &Leftovers) -> Self {
        let activities = |ids: &[i32], state| {
            Vec::from_iter(ids.iter().map(|id| (ResultKey::Activity(*id), state)))
        };
        let mut all = BTreeMap::from_iter(activities(
            &leftovers.running_activities,
            Outliving::Running,
        ));
        all.extend(activities(&leftovers.late_activities, Outliving::Succeeded));
        let calls = leftovers.late_calls.iter().cloned();
        all.extend(calls.map(|id| (ResultKey::Call(id), Outliving::Succeeded)));
        Self(all)
    }

    fn take(&mut self, entry: &Entry) -> Option<Outliving> {
        let key = entry.action.result_key(entry.id);
        self.0.remove(&key.filter(|_| entry.end.is_none())?)
    }
}

/// Returns the overdue timers that are armed again, and those that the replay creates again while its clock shows the old time. A
/// timer that has fired since a removed result counts too, because it now wins the race that it lost.
fn overdue_timers(events: &[Bytes], cut: &Cut, past: &Past, now: Timestamp) -> Vec<OverdueTimer> {
    let is_result = |index: &&usize| {
        matches!(
            read(&events[**index]),
            Stored::TaskCompleted(_)
                | Stored::TaskFailed(_)
                | Stored::ChildCompleted(_)
                | Stored::ChildFailed(_)
                | Stored::OperationCompleted(_)
                | Stored::OperationFailed(_)
                | Stored::Raised(_)
        )
    };
    let since = cut
        .indexes
        .iter()
        .find(is_result)
        .map_or(events.len(), |it| *it);
    let fired = (since..events.len()).filter(|it| !cut.indexes.contains(it));
    let fired = BTreeSet::from_iter(fired.filter_map(|it| match read(&events[it]) {
        Stored::TimerFired(id) => Some(id),
        _ => None,
    }));
    let mut is_beside_start = false;
    let timers = events.iter().enumerate().filter_map(|(index, event)| {
        let stored = read(event);
        is_beside_start =
            cut.start == Some(index) || (is_beside_start && stored != Stored::TurnStarted);
        let Stored::TimerCreated(id, due) = stored else {
            return None;
        };
        let returns = match cut.indexes.contains(&index) {
            true => is_beside_start || cut.last_turn.contains(&index),
            false => past.timers.get(&id) == Some(&due) || (index < since && fired.contains(&id)),
        };
        (returns && due <= now).then_some(OverdueTimer { index, due })
    });
    timers.collect()
}

fn name_of_event(event: &Bytes) -> Option<Arc<str>> {
    match read(event) {
        Stored::Raised(name) => Some(name),
        _ => None,
    }
}
