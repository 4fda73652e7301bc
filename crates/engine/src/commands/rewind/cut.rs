//! Decides whether an instance can be rewound, and which events are removed from its history.
//!
//! A rewind from a step removes the step, later decisions, and their results. `│` separates turns:
//!
//! ```text
//! Sched(1) Sched(2) │ Done(1) Sched(3) │ Raised Done(2) │ Done(3) Completed       before
//!                   │                  │ Raised         │                         from the name of 1: all that began later
//!          Sched(2) │                  │ Raised Done(2) │                         from the call 1: all that began after it ended
//! ```
//!
//! External events stay by default, because their senders do not repeat them. So do the results of all decisions that stay.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::Feature;

use super::actions::WorkKind;
use super::failures::{self, Undone};
use super::steps::{StepOutcome, steps};
use super::withdrawn;
use crate::FeatureLevel;
use crate::cancel::events::{is_canceled, is_notice};
use crate::history::classic::{ToEntity, to_entity};
use crate::history::read::{Stored, id_of, is_termination, open_suspensions, read};
use crate::history::steps::is_step;
use crate::instance::Status;
use crate::rewind::{FromStep, Obstacle, RewindOptions};

/// The part of a history that a rewind removes.
#[derive(Debug, Default)]
pub(crate) struct Cut {
    /// All indexes, except for those that [`super::past::Past`] removes with the end.
    pub(crate) indexes: BTreeSet<usize>,
    /// The unhandled failures among them.
    pub(super) failures: Undone,
    /// The event that began the chosen step.
    pub(super) start: Option<usize>,
    /// The decisions and results that are removed because they follow the chosen step.
    pub(super) later: BTreeSet<usize>,
    /// The decisions of the last turn that are removed because they may depend on a failure, or on the end.
    pub(super) last_turn: BTreeSet<usize>,
    /// The actions that do not take effect again if the replay repeats them: see [`withdrawn`].
    pub(crate) withdrawn: BTreeSet<usize>,
    /// The external events that are removed.
    pub(super) dropped_events: Vec<usize>,
}

/// The step from which an instance is rewound.
struct Start {
    /// The event that began it.
    request: usize,
    /// The events that are removed for it to run again.
    own: Vec<usize>,
    /// The decisions from this index on are removed.
    later: usize,
    /// Whether it is a single call that has failed.
    is_failed_call: bool,
}

/// Checks that an instance with this status can be rewound.
pub(super) fn check(
    status: Status,
    never_ran: bool,
    options: &RewindOptions,
) -> Result<(), Obstacle> {
    match status {
        Status::Failed => Ok(()),
        _ if !options.reopen => Err(Obstacle::NotFailed(status)),
        Status::Pending | Status::Running | Status::Suspended => Err(Obstacle::Open(status)),
        Status::Terminated if never_ran => Err(Obstacle::NeverRan),
        Status::Completed | Status::Canceled if options.from.is_none() => Err(Obstacle::NeedsStep),
        Status::Terminated | Status::Completed | Status::Canceled => Ok(()),
    }
}

impl Cut {
    /// Returns the events to remove from the history of an instance that has ended with `status`.
    pub(super) fn of(
        events: &[Bytes],
        status: Status,
        options: &RewindOptions,
        level: FeatureLevel,
    ) -> Result<Self, Obstacle> {
        let failures = |horizon| failures::undone(events, horizon);
        Self::with_failures(events, status, options, level, failures)
    }

    /// Does the same with another function in the role of [`failures::undone`].
    pub(crate) fn with_failures(
        events: &[Bytes],
        status: Status,
        options: &RewindOptions,
        level: FeatureLevel,
        failures: impl FnOnce(Option<usize>) -> Undone,
    ) -> Result<Self, Obstacle> {
        let from = options.from.as_ref();
        let start = from.map(|it| Start::find(events, it)).transpose()?;
        let mut cut = Self::default();
        // In any other instance, the orchestrator has handled its failures, or has not seen them yet.
        if status == Status::Failed {
            let is_single = from.is_some_and(|it| it.call.is_some());
            let horizon = start.as_ref().filter(|_| is_single).map(|it| it.later);
            cut.failures = failures(horizon);
            cut.indexes.clone_from(&cut.failures.indexes);
        }
        cut.last_turn.extend(&cut.failures.last_turn);
        let removes_steps_after_end = level.has(Feature::RewindRemovesStepsAfterEnd);
        if removes_steps_after_end {
            cut.last_turn.extend(steps_after_end(events));
            cut.indexes.extend(&cut.last_turn);
        }
        let mut last_turn = Vec::from_iter(cut.last_turn.iter().copied());
        if let Some(start) = start {
            let mut removed = Decisions::default();
            let later = start.later..events.len();
            cut.later = later
                .filter(|it| removed.takes(read(&events[*it])))
                .collect();
            cut.indexes.extend(cut.later.iter().chain(&start.own));
            cut.start = Some(start.request);
            if !start.is_failed_call {
                last_turn.retain(|it| !cut.later.contains(it) && *it != start.request);
            }
            if level.has(Feature::Cancellation) {
                cut.indexes
                    .extend(cancellation_after(events, start.request));
            }
            if from.is_some_and(|it| it.drop_events) {
                cut.dropped_events = cut.events_after(events, start.request);
                cut.indexes.extend(&cut.dropped_events);
            }
        }
        cut.withdrawn = withdrawn::select(events, last_turn);
        // The new execution is running. An SDK that saw it as suspended would ignore its later steps, and ask for them in every turn.
        cut.indexes.extend(open_suspensions(events));
        // An instance can fail in the turn in which it gets a termination, which would end it again in the replay.
        if options.reopen || removes_steps_after_end {
            let terminations = (0..events.len()).filter(|it| is_termination(&events[*it]));
            cut.indexes.extend(terminations);
        }
        Ok(cut)
    }

    /// Returns the indexes of the external events after `request`, except for those on which a remaining decision may depend.
    fn events_after(&self, events: &[Bytes], request: usize) -> Vec<usize> {
        let mut decisions = Decisions::default();
        let mut found = Vec::new();
        for (index, event) in events.iter().enumerate() {
            let stored = read(event);
            if is_step(&stored) && !self.indexes.contains(&index) {
                found.clear();
            }
            let is_raised = matches!(stored, Stored::Raised(_));
            let is_reply = decisions.takes(stored);
            if is_raised && !is_reply && index > request {
                found.push(index);
            }
        }
        found
    }
}

impl Start {
    fn find(events: &[Bytes], from: &FromStep) -> Result<Self, Obstacle> {
        let Some(call) = from.call else {
            let has_name = |event| name_of_step(read(event)).is_some_and(|it| *it == *from.name);
            let request = events.iter().position(has_name);
            let request = request.ok_or(Obstacle::NoSuchStep)?;
            return Ok(Self {
                request,
                own: Vec::new(),
                later: request,
                is_failed_call: false,
            });
        };
        let mut calls = steps(events);
        calls.retain(|it| *it.name == *from.name);
        let last = calls.last().ok_or(Obstacle::NoSuchStep)?.call.get();
        let step = calls.iter().find(|it| it.call == call);
        let step = step.ok_or(Obstacle::NoSuchCall { calls: last })?;
        let (request, end) = (step.last_attempt(), step.end.map(|it| it.index));
        let is_failed_call = step.outcome == StepOutcome::Failed;
        // A child that has failed is rewound, so that its steps keep their results.
        let repeats_request = !(is_failed_call && step.kind == WorkKind::Child);
        Ok(Self {
            request,
            own: end
                .into_iter()
                .chain(repeats_request.then_some(request))
                .collect(),
            later: end.unwrap_or(events.len()),
            is_failed_call,
        })
    }
}

/// Returns the indexes of the steps that the worker has decided after the end of the execution. The end has used up an action id, so
/// a replay without it would give these steps other ids, if it reaches them at all.
///
/// ```text
/// Sched(1) │ Terminated Done(1) Sched(3) Completed(2)        the replay schedules the activity as 2
/// ```
fn steps_after_end(events: &[Bytes]) -> Vec<usize> {
    let backwards = events.iter().map(read).enumerate().rev();
    let last_turn = Vec::from_iter(backwards.take_while(|(_, it)| *it != Stored::TurnStarted));
    let end = last_turn.iter().find(|(_, it)| *it == Stored::Completed);
    // An end without a worker has no action id.
    let Some(end @ 0..) = end.map(|(index, _)| id_of(&events[*index])) else {
        return Vec::new();
    };
    let steps = last_turn.iter().filter(|(_, it)| is_step(it));
    let indexes = steps.map(|(index, _)| *index);
    indexes.filter(|it| id_of(&events[*it]) > end).collect()
}

/// Returns the indexes of the events of a cancellation after the index `request`, and of the failures of the activities that it has
/// canceled. They would cancel the new execution, too.
fn cancellation_after(events: &[Bytes], request: usize) -> impl Iterator<Item = usize> {
    let later = (request..events.len()).skip_while(|it| !is_notice(&events[*it]));
    later.filter(|it| {
        let event = &events[*it];
        is_notice(event) || (matches!(read(event), Stored::TaskFailed(_)) && is_canceled(event))
    })
}

/// Returns the name of the activity or child that an event begins.
fn name_of_step(event: Stored) -> Option<Arc<str>> {
    match event {
        Stored::TaskScheduled { name, .. } => Some(name),
        Stored::ChildCreated(child) => Some(child.name),
        _ => None,
    }
}

/// The ids by which results refer to the decisions that were read.
#[derive(Default)]
struct Decisions {
    actions: BTreeSet<i32>,
    requests: BTreeSet<Arc<str>>,
}

impl Decisions {
    /// Returns whether the next event is a decision, or the result of one that it has taken before.
    fn takes(&mut self, event: Stored) -> bool {
        match event {
            Stored::TaskScheduled { id, .. } | Stored::TimerCreated(id, _) => {
                self.actions.insert(id);
                true
            }
            Stored::ChildCreated(child) => {
                self.actions.insert(child.id);
                true
            }
            Stored::OperationCalled { request_id: id, .. }
            | Stored::LockRequested { section: id, .. } => {
                self.requests.insert(id);
                true
            }
            Stored::Sent {
                target,
                name,
                input,
            } => {
                // Older clients call entities by external events, and get the results as such.
                if target.starts_with('@')
                    && let Some(Ok(ToEntity::Asked(asked))) =
                        to_entity(&name, &input.unwrap_or_default())
                {
                    self.requests.insert(asked.id.into());
                }
                true
            }
            Stored::OperationSignaled | Stored::Unlocked { .. } => true,
            Stored::TaskCompleted(id)
            | Stored::TaskFailed(id)
            | Stored::ChildCompleted(id)
            | Stored::ChildFailed(id)
            | Stored::TimerFired(id) => self.actions.contains(&id),
            Stored::OperationCompleted(id)
            | Stored::OperationFailed(id)
            | Stored::LockGranted(id)
            | Stored::Raised(id) => self.requests.contains(&id),
            Stored::Started { .. }
            | Stored::TurnStarted
            | Stored::Completed
            | Stored::Rewound
            | Stored::Other => false,
        }
    }
}

#[cfg(test)]
mod tests;
