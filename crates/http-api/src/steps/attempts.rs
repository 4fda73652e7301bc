//! Joins the calls that retry each other to one step.
//!
//! ```text
//!   scheduled ─► failed ─► (timer created in that turn ─► fired) ─► scheduled with the same name and input
//! ```
//!
//! A timer belongs to the step only if that attempt follows, or is still expected. Otherwise it is a step of its own.
//!
//! A rewind removes only the last attempt of a step, so the attempt after the rewind continues the earlier ones.

use std::collections::{BTreeSet, HashMap, VecDeque};

use longhaul_http_types::{Attempt, RunStep, StepKind, StepState};

use super::calls::{Call, Calls};

/// The calls of one step, by their positions.
#[derive(Debug)]
pub(super) struct Group {
    /// Never empty.
    pub(super) attempts: Vec<usize>,
    /// The timer that follows the failure of the last attempt.
    pause: Option<usize>,
    /// The lengths of the last pauses in a row that the next attempt has followed at once, in milliseconds.
    earlier_pauses: Vec<i64>,
}

/// The properties that all attempts of a step share.
type Signature<'a> = (StepKind, &'a str, u64);

#[derive(Default)]
struct Grouper<'a> {
    /// By the position of their first call; `None` for calls that belong to an earlier group.
    groups: Vec<Option<Group>>,
    /// The groups whose last attempt has failed, in the order of these failures.
    failed: HashMap<Signature<'a>, VecDeque<usize>>,
    /// Those of them that have no timer yet, each with the turn of its failure.
    without_timer: VecDeque<(usize, u64)>,
}

/// Groups the calls. `pauses` are the action ids of the running timers after which an attempt is expected.
pub(super) fn group(calls: &[Call], pauses: &BTreeSet<i32>) -> Vec<Group> {
    let failures = calls
        .iter()
        .enumerate()
        .filter(|(_, it)| is_retriable(it) && it.error().is_some());
    let mut failures = Vec::from_iter(
        failures.filter_map(|(position, it)| Some((it.end.as_ref()?.location, position))),
    );
    failures.sort_by_key(|(location, _)| location.index);
    let mut failures = failures.into_iter().peekable();
    let mut grouper = Grouper::default();
    let mut group_of = Vec::with_capacity(calls.len());
    for (position, call) in calls.iter().enumerate() {
        while let Some((location, failed)) =
            failures.next_if(|(location, _)| location.index < call.begin.index)
        {
            let group = group_of[failed];
            grouper
                .failed
                .entry(signature(&calls[failed]))
                .or_default()
                .push_back(group);
            grouper.without_timer.push_back((group, location.turn));
        }
        group_of.push(grouper.add(calls, position));
    }
    let mut groups = grouper.groups;
    for position in 0..groups.len() {
        let Some(group) = &mut groups[position] else {
            continue;
        };
        let is_expected = |timer: &usize| {
            calls[*timer].end.is_none() && calls[*timer].id.is_some_and(|id| pauses.contains(&id))
        };
        group.pause = group.pause.filter(is_expected);
        if let Some(timer) = group.pause {
            groups[timer] = None;
        }
    }
    groups.into_iter().flatten().collect()
}

impl<'a> Grouper<'a> {
    /// Adds the next call, and returns the position of its group.
    fn add(&mut self, calls: &'a [Call], position: usize) -> usize {
        let call = &calls[position];
        if let Some(earlier) = self.take_retried(calls, call) {
            self.groups.push(None);
            self.without_timer.retain(|(group, _)| *group != earlier);
            let group = self.group_mut(earlier);
            group.attempts.push(position);
            let pause = group.pause.take();
            let fired_in = |it: &Call| it.end.as_ref().map(|end| end.location.turn);
            match pause.map(|timer| &calls[timer]) {
                Some(timer) if fired_in(timer) == Some(call.begin.turn) => {
                    group.earlier_pauses.push(length(timer));
                }
                _ => group.earlier_pauses.clear(),
            }
            if let Some(timer) = pause {
                self.groups[timer] = None;
            }
            return earlier;
        }
        self.groups.push(Some(Group {
            attempts: vec![position],
            pause: None,
            earlier_pauses: Vec::new(),
        }));
        if call.kind == StepKind::Timer {
            let mut waiting = std::iter::from_fn(|| self.without_timer.pop_front());
            if let Some((group, _)) = waiting.find(|(_, turn)| *turn == call.begin.turn) {
                self.group_mut(group).pause = Some(position);
            }
        }
        position
    }

    /// Returns the failed step that a call tries again. Of equal steps, it prefers one with the same action id, which Python's SDK reuses.
    fn take_retried(&mut self, calls: &'a [Call], call: &'a Call) -> Option<usize> {
        let candidates = self.failed.get_mut(&signature(call))?;
        let group = |position: &usize| {
            self.groups[*position]
                .as_ref()
                .expect("failed steps have a group")
        };
        let is_awake = |position: &usize| {
            let pause = group(position).pause;
            pause.is_none_or(|timer| {
                calls[timer]
                    .end
                    .as_ref()
                    .is_some_and(|it| it.location.index < call.begin.index)
            })
        };
        let same_id = candidates
            .iter()
            .take(EQUAL_STEPS_MAX)
            .position(|it| calls[*it].id == call.id);
        let candidate =
            same_id.or_else(|| candidates.iter().take(EQUAL_STEPS_MAX).position(is_awake))?;
        candidates.remove(candidate)
    }

    fn group_mut(&mut self, position: usize) -> &mut Group {
        self.groups[position]
            .as_mut()
            .expect("failed steps have a group")
    }
}

/// Maximum number of failed steps with the same name and input that are compared with a call.
const EQUAL_STEPS_MAX: usize = 1_000;

/// The timers of a retry policy are shorter than its pauses by the duration of the turn, which is taken to be at most this, in
/// milliseconds.
const TURN_MS: f64 = 2_000.0;

/// Returns the length of a timer, in milliseconds.
fn length(timer: &Call) -> i64 {
    let due = timer.due_at.unwrap_or(timer.begin.at);
    due.milliseconds() - timer.begin.at.milliseconds()
}

/// Returns whether a retry policy could have chosen this pause after the earlier ones: it is as long as the last, or has grown by
/// at most the same factor.
fn continues(earlier: &[i64], pause: i64) -> bool {
    let (last, factor) = match *earlier {
        [] => return false,
        [last] => (last as f64, 1.0),
        [.., before, last] => (last as f64, (last as f64 / before.max(1) as f64).max(1.0)),
    };
    (last - TURN_MS..=last * factor * 1.1 + TURN_MS).contains(&(pause as f64))
}

fn is_retriable(call: &Call) -> bool {
    matches!(call.kind, StepKind::Activity | StepKind::SubOrchestration)
}

fn signature(call: &Call) -> Signature<'_> {
    (call.kind, &call.name, call.input_hash)
}

impl Group {
    pub(super) fn last<'a>(&self, calls: &'a Calls) -> &'a Call {
        &calls.all[*self.attempts.last().expect("a group has an attempt")]
    }

    /// Returns the running timer after its last attempt, if that continues the pauses of a retry policy.
    pub(super) fn policy_timer<'a>(&self, calls: &'a Calls) -> Option<&'a Call> {
        let timer = &calls.all[self.pause?];
        continues(&self.earlier_pauses, length(timer)).then_some(timer)
    }

    pub(super) fn to_step(&self, calls: &Calls) -> RunStep {
        let (first, last) = (&calls.all[self.attempts[0]], self.last(calls));
        let pause = self.pause.map(|timer| &calls.all[timer]);
        RunStep {
            index: first.begin.index,
            number: first.id,
            kind: first.kind,
            name: first.name.clone(),
            call: None,
            display_name: first.display_name.clone(),
            input: first.input.clone(),
            state: match last.end.as_ref().map(|it| &it.outcome) {
                Some(Ok(_)) => StepState::Completed,
                Some(Err(_)) if pause.is_some() => StepState::BackingOff,
                Some(Err(_)) => StepState::Failed,
                None if calls.has_ended => StepState::Abandoned,
                None => StepState::Pending,
            },
            due_at: pause.unwrap_or(first).due_at,
            attempts: self
                .attempts
                .iter()
                .map(|it| attempt(&calls.all[*it]))
                .collect(),
        }
    }
}

fn attempt(call: &Call) -> Attempt {
    let end = call.end.as_ref();
    let delivery = end.map(|it| it.delivery.clone()).unwrap_or_default();
    Attempt {
        index: call.begin.index,
        task_id: call.id,
        scheduled_at: call.begin.at,
        started_at: delivery.started_at,
        redelivered: delivery.redelivered,
        result_index: end.map(|it| it.location.index),
        ended_at: end.map(|it| it.location.at),
        failure: call.error().map(|it| it.in_short()),
        worker: delivery.worker,
        queue: delivery.queue,
        instance_id: call.instance_id.clone(),
    }
}
