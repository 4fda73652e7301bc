//! Selects the failures that a rewind undoes: those after which the orchestrator has decided nothing except for
//! retries. Since release 0.3, the timer that a retry policy creates after its last attempt is undone with that attempt.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::values::{Event, What};

/// The part of a history that a rewind removes.
#[derive(Default)]
pub(super) struct Undone {
    /// Indexes of failures, of the requests that failed, of their last timers, and of the decisions of the last turn.
    pub(super) indexes: BTreeSet<usize>,
    /// Action ids of the timers among them. Later actions move down into these gaps.
    pub(super) timers: BTreeSet<i32>,
}

/// A timer that was created in the turn of a failure.
#[derive(Clone, Copy)]
struct Pause {
    created: usize,
    fired: Option<usize>,
    is_immediate: bool,
}

/// The retries in a history. Each map is by the index of a failure.
struct Retries<'a> {
    history: &'a [Event],
    pauses: BTreeMap<usize, Pause>,
    /// Indexes of the next attempts.
    attempts: BTreeMap<usize, usize>,
}

/// Returns what a rewind removes, except for the end.
pub(super) fn undone(history: &[Event], is_upgraded: bool) -> Undone {
    let Some(end) = history.len().checked_sub(1) else {
        return Undone::default();
    };
    let failures = failures(history);
    let retries = Retries::of(history, &failures, is_upgraded);
    let last = turn_of(history, end);
    let last_pauses = retries.last_pauses(last);
    let decides = |turn: &usize| {
        let mut new = decisions(history, *turn).filter(|index| !retries.is_attempt(*index));
        new.any(|index| !is_timer(&history[index])) || retries.spare_timers(*turn, &last_pauses) > 0
    };
    let last_decision = (0..last).rev().find(decides);
    let mut undone = Undone::default();
    for (failure, of) in &failures {
        let pause = last_pauses.get(failure);
        // The orchestrator sees a failure only after the last timer.
        let seen = pause.and_then(|it| it.fired).unwrap_or(*failure);
        if retries.attempts.contains_key(failure) || Some(turn_of(history, seen)) <= last_decision {
            continue;
        }
        undone.indexes.insert(*failure);
        // A child is not created again but rewound.
        let request = of.filter(|of| !matches!(history[*of].what, What::ChildCreated { .. }));
        undone.indexes.extend(request);
        if let Some(pause) = pause {
            undone.indexes.insert(pause.created);
            undone.indexes.extend(pause.fired);
            undone.timers.insert(history[pause.created].id);
        }
    }
    if !undone.indexes.is_empty() {
        undone.indexes.extend(decisions(history, last));
    }
    undone
}

/// Returns the indexes of the decisions that the last turn has made after it had decided to end.
pub(super) fn after_the_end(history: &[Event]) -> Vec<usize> {
    let end = history.len() - 1;
    let last_turn = decisions(history, turn_of(history, end));
    let is_later = |index: &usize| (0..history[*index].id).contains(&history[end].id);
    last_turn.filter(is_later).collect()
}

impl Undone {
    /// Returns the id that an action has after the rewind.
    pub(super) fn new_id(&self, id: i32) -> i32 {
        let gaps = self.timers.iter().filter(|gap| **gap < id);
        gaps.fold(id, |id, _| id - 1)
    }

    /// Returns the rest of the history, without its end, and with the new ids.
    pub(super) fn rest(&self, history: &[Event]) -> Vec<Event> {
        let mut rest = self.without(history);
        for event in &mut rest {
            event.id = self.new_id(event.id);
            if let What::TaskCompleted { of, .. }
            | What::TaskFailed { of, .. }
            | What::ChildCompleted { of, .. }
            | What::ChildFailed { of, .. }
            | What::TimerFired { of, .. } = &mut event.what
            {
                *of = self.new_id(*of);
            }
        }
        rest
    }

    /// Returns the rest of the history, without its end, and with the old ids.
    pub(super) fn without(&self, history: &[Event]) -> Vec<Event> {
        let kept = history.iter().enumerate().filter(|(at, event)| {
            !matches!(event.what, What::ExecutionCompleted { .. }) && !self.indexes.contains(at)
        });
        kept.map(|(_, event)| event.clone()).collect()
    }
}

impl<'a> Retries<'a> {
    fn of(
        history: &'a [Event],
        failures: &BTreeMap<usize, Option<usize>>,
        is_upgraded: bool,
    ) -> Self {
        let mut retries = Self {
            history,
            pauses: BTreeMap::new(),
            attempts: BTreeMap::new(),
        };
        let requests: BTreeMap<usize, &What> = failures
            .iter()
            .filter_map(|(failure, of)| Some((*failure, &history[(*of)?].what)))
            .filter(|(_, request)| !matches!(request, What::Operation(_)))
            .collect();
        for (index, event) in history.iter().enumerate() {
            let before = requests.range(..index);
            let open = before.filter(|(failure, _)| !retries.attempts.contains_key(failure));
            let same = open
                .clone()
                .rfind(|(_, request)| is_same(request, &event.what, is_upgraded));
            let resumed = open
                .clone()
                .filter(|(_, request)| is_alike(request, &event.what))
                .filter_map(|(failure, _)| {
                    Some((retries.resumed_before(*failure, index)?, *failure))
                })
                .min();
            let same = same.map(|(failure, _)| *failure);
            if let Some(failure) = same.or(resumed.map(|(_, failure)| failure)) {
                retries.attempts.insert(failure, index);
            } else if is_upgraded && is_timer(event) {
                let mut failures = requests.range(..index).map(|(failure, _)| *failure);
                let first_without = failures.find(|failure| {
                    turn_of(history, *failure) == turn_of(history, index)
                        && !retries.pauses.contains_key(failure)
                });
                retries
                    .pauses
                    .extend(first_without.map(|it| (it, pause(history, index))));
            }
        }
        retries
    }

    /// Returns where the delay after a failure has ended, if that was before `index` and in its turn.
    fn resumed_before(&self, failure: usize, index: usize) -> Option<usize> {
        let pause = self.pauses.get(&failure).filter(|it| !it.is_immediate)?;
        let turn = turn_of(self.history, index);
        pause
            .fired
            .filter(|fired| *fired < index && turn_of(self.history, *fired) == turn)
    }

    fn is_attempt(&self, index: usize) -> bool {
        self.attempts.values().any(|it| *it == index)
    }

    /// Returns the timers after which a retry policy has given up.
    fn last_pauses(&self, last_turn: usize) -> BTreeMap<usize, Pause> {
        let mut last_pauses = BTreeMap::new();
        for (failure, pause) in &self.pauses {
            let fired_in = pause.fired.map(|it| turn_of(self.history, it));
            let led_to_attempt = fired_in.is_some_and(|turn| {
                inputs(self.history, turn) == 1
                    && decisions(self.history, turn).any(|it| self.is_attempt(it))
            });
            if !self.attempts.contains_key(failure)
                && !led_to_attempt
                && self.spare_timers(turn_of(self.history, *failure), &last_pauses) > 0
                && (pause.is_immediate || fired_in == Some(last_turn))
            {
                last_pauses.insert(*failure, *pause);
            }
        }
        last_pauses
    }

    /// Returns how many timers of a turn are explained neither by a retry nor by one of `last_pauses`.
    fn spare_timers(&self, turn: usize, last_pauses: &BTreeMap<usize, Pause>) -> usize {
        let timers = decisions(self.history, turn).filter(|it| is_timer(&self.history[*it]));
        let failures = self.attempts.keys().chain(last_pauses.keys());
        let explained = failures.filter(|it| turn_of(self.history, **it) == turn);
        timers.count().saturating_sub(explained.count())
    }
}

/// Describes the timer that is created at an index.
fn pause(history: &[Event], created: usize) -> Pause {
    let What::TimerCreated { due } = history[created].what else {
        unreachable!("only timers are pauses");
    };
    let is_fired = |at: &usize| matches!(history[*at].what, What::TimerFired { of, .. } if of == history[created].id);
    let mut before = history[..created].iter();
    let turn = before.rfind(|event| event.what == What::OrchestratorStarted);
    Pause {
        created,
        fired: (created..history.len()).find(is_fired),
        is_immediate: Some(due) <= turn.and_then(|event| event.at),
    }
}

fn is_timer(event: &Event) -> bool {
    matches!(event.what, What::TimerCreated { .. })
}

/// Returns the indexes of the actions of a turn, except for the end.
fn decisions(history: &[Event], turn: usize) -> impl Iterator<Item = usize> {
    (0..history.len()).filter(move |index| {
        let event = &history[*index];
        let is_end = matches!(event.what, What::ExecutionCompleted { .. });
        event.id >= 0 && !is_end && turn_of(history, *index) == turn
    })
}

/// Returns how many events may have let the orchestrator continue in a turn. A rewind counts for the turn after it.
fn inputs(history: &[Event], turn: usize) -> usize {
    let counts = |(index, event): &(usize, &Event)| match event.what {
        What::ExecutionRewound(_) => turn_of(history, *index) + 1 == turn,
        What::OrchestratorStarted
        | What::ExecutionSuspended(_)
        | What::ExecutionResumed(_)
        | What::ExecutionTerminated { .. }
        | What::ExecutionCompleted { .. } => false,
        _ => event.id < 0 && turn_of(history, *index) == turn,
    };
    history.iter().enumerate().filter(counts).count()
}

/// Returns the indexes of every failure of an activity and of its request. Used by a deliberate mistake of the model.
pub(super) fn every_failure(history: &[Event]) -> BTreeSet<usize> {
    let tasks = failures(history).into_iter();
    let tasks = tasks.filter(|(at, _)| matches!(history[*at].what, What::TaskFailed { .. }));
    tasks
        .flat_map(|(at, of)| of.into_iter().chain([at]))
        .collect()
}

/// Returns the number of the turn that an event is part of, counted from 1.
fn turn_of(history: &[Event], index: usize) -> usize {
    let before = history[..=index].iter();
    let turns = before.filter(|event| event.what == What::OrchestratorStarted);
    turns.count()
}

/// Returns the indexes of failures, each with the index of the request that failed: the last one before it without a
/// result.
fn failures(history: &[Event]) -> BTreeMap<usize, Option<usize>> {
    let mut tasks: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
    let mut children = BTreeMap::new();
    let mut calls = BTreeMap::new();
    let mut failures = BTreeMap::new();
    for (at, event) in history.iter().enumerate() {
        match &event.what {
            What::TaskScheduled { .. } => tasks.entry(event.id).or_default().push(at),
            What::TaskCompleted { of, .. } => drop(tasks.entry(*of).or_default().pop()),
            What::TaskFailed { of, .. } => {
                failures.insert(at, tasks.entry(*of).or_default().pop());
            }
            What::ChildCreated { .. } => drop(children.insert(event.id, at)),
            What::ChildFailed { of, .. } => drop(failures.insert(at, children.get(of).copied())),
            What::Operation(request) => drop(calls.insert(request.id.clone(), at)),
            What::OperationFailed { request, .. } => {
                failures.insert(at, calls.remove(request));
            }
            _ => {}
        }
    }
    failures
}

/// Returns whether `next` is known to repeat a request.
fn is_same(request: &What, next: &What, is_upgraded: bool) -> bool {
    match (request, next) {
        (What::TaskScheduled { input, .. }, _) => request == next && input.is_some(),
        (
            What::ChildCreated { instance, .. },
            What::ChildCreated {
                instance: other, ..
            },
        ) => instance == other && (is_alike(request, next) || !is_upgraded),
        _ => false,
    }
}

/// Returns whether `next` may repeat a request: activities may lack inputs, and children may get a new id each time.
fn is_alike(request: &What, next: &What) -> bool {
    match (request, next) {
        (What::ChildCreated { name, .. }, What::ChildCreated { name: other, .. }) => name == other,
        _ => request == next,
    }
}
