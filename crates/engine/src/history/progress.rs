//! Finds in a history the steps that fail and are tried again, an external event that led nowhere, and the entities that
//! have not responded.
//!
//! SDKs report neither their retries nor the events that they wait for. So both are inferred from the order of events:
//!
//! ```text
//!   scheduled ─► failed ─► (timer created ─► fired) ─► scheduled with the same name and input      a retry
//!   the same with any input, and no success of that name in between                                a streak, see `streaks`
//!   event raised ─► no decision, in that turn or a later one, and no new custom status             an ignored event
//! ```

mod streaks;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{InstanceId, Timestamp};

use self::streaks::Streaks;
use super::Frames;
use super::classic::{self, ToEntity};
use super::fields::Fields;
use super::read::{Stored, failure_of, has_changed_status, kind_of, read, time_of};

/// The field numbers of TaskFailed and SubOrchestrationInstanceFailed.
const FAILURES: [u32; 2] = [8, 11];
/// The field number of EventRaised.
const RAISED: u32 = 17;
/// The field numbers of the events that an orchestrator decides: its end, activities, children, timers, messages and locks.
const DECISIONS: [u32; 9] = [4, 6, 9, 12, 16, 23, 24, 27, 29];
/// The field numbers of EventSent, EntityOperationCalled and EntityLockRequested, which may ask an entity for a response.
const REQUESTS: [u32; 3] = [16, 24, 27];
/// The field numbers of EntityOperationCompleted, EntityOperationFailed and EntityLockGranted.
const RESPONSES: [u32; 3] = [25, 26, 28];

/// A pause before a retry is at most this multiple of the one before it, plus this time. After a longer one, the orchestrator
/// has given up, and waits for something else.
const BACKOFF_MAX: (u32, Duration) = (10, Duration::from_secs(60));

/// The steps of a history that have not succeeded, and its ignored event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The steps that have failed and are being tried again, those with the most failures first. The failures in a row of one
    /// name count as a step, too, if they are more than those of each of its steps.
    pub retries: Vec<(Step, NextAttempt)>,
    /// The last step that has failed and was not tried again.
    pub given_up: Option<Step>,
    /// The name and time of the last external event, if no decision or new custom status followed it or any other event of
    /// that name, and no response is outstanding.
    pub ignored_event: Option<(Arc<str>, Timestamp)>,
    /// The names of the entities with a call or a lock request that has no response, each with the time of the first one.
    pub awaited_entities: BTreeMap<Arc<str>, Timestamp>,
}

/// An activity or sub-orchestration, with all its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its kind, name and input.
    pub call: Call,
    /// When its attempts have failed.
    pub failures: Vec<Timestamp>,
    /// Encoded `TaskFailureDetails` of the last of them.
    pub error: Option<Bytes>,
    /// The pause before its last attempt.
    pause: Duration,
    /// The number of failures in a row that its name had when its last attempt was scheduled.
    streak: usize,
}

/// The properties that all attempts of a step share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Call {
    /// Whether it is a sub-orchestration, and not an activity.
    pub is_child: bool,
    /// Its name.
    pub name: Arc<str>,
    input: Option<Bytes>,
}

/// The state of the attempt that follows a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextAttempt {
    /// It is scheduled under this action id.
    Scheduled(i32),
    /// It waits for the timer with this action id. The orchestrator has created that in the turn of the failure.
    AfterTimer(i32),
}

/// Returns whether these runs of framed events have a failed step, an external event without a later decision, or a request to
/// an entity that may have no response. It costs much less than [`Progress::of`].
pub fn may_need_attention<'a>(runs: impl IntoIterator<Item = &'a Bytes>) -> bool {
    let (mut is_event_ignored, mut requests) = (false, 0_usize);
    // A frame is a protobuf field. `Frames` would count a reference for each event.
    for frame in runs.into_iter().flat_map(|run| Fields::of(run)).flatten() {
        match kind_of(frame.content()) {
            kind if FAILURES.contains(&kind) => return true,
            kind if RESPONSES.contains(&kind) => requests = requests.saturating_sub(1),
            RAISED => is_event_ignored = true,
            kind => {
                is_event_ignored &= !DECISIONS.contains(&kind);
                requests += usize::from(REQUESTS.contains(&kind));
            }
        }
    }
    is_event_ignored || requests > 0
}

impl Progress {
    /// Reads runs of framed events: a whole history, or its end.
    pub fn of(runs: impl IntoIterator<Item = Bytes>) -> Self {
        let mut reader = Reader::default();
        for event in runs.into_iter().flat_map(Frames::new).flatten() {
            reader.read(&event);
        }
        reader.finish()
    }
}

impl Step {
    fn new(call: Call) -> Self {
        Self {
            call,
            failures: Vec::new(),
            error: None,
            pause: Duration::ZERO,
            streak: 0,
        }
    }
}

impl Call {
    fn without_input(&self) -> Self {
        Self {
            is_child: self.is_child,
            name: self.name.clone(),
            input: None,
        }
    }
}

/// Returns whether a pause can be the one before a retry, given the pause before the last attempt.
fn is_backoff(earlier: Duration, pause: Duration) -> bool {
    let (factor, slack) = BACKOFF_MAX;
    pause <= earlier * factor + slack
}

#[derive(Default)]
struct Reader {
    /// Steps with an attempt that has no result, by action id.
    scheduled: BTreeMap<i32, Step>,
    /// Steps that have failed in this turn, in order.
    failed: VecDeque<Step>,
    /// Steps that wait for a timer, by its action id.
    sleeping: BTreeMap<i32, Step>,
    /// Steps that have failed, and that the orchestrator may schedule again.
    idle: BTreeMap<Call, Vec<Step>>,
    streaks: Streaks,
    /// Calls of entities and requests for locks without a response, by their ids: the entities, and when they were due.
    pending_requests: BTreeMap<Arc<str>, (Vec<String>, Timestamp)>,
    /// The last external event, until a decision follows.
    raised: Option<(Arc<str>, Timestamp)>,
    /// The external events of this turn.
    raised_in_turn: Vec<Arc<str>>,
    /// Whether this turn has changed the custom status.
    has_changed_status: bool,
    /// External events that a decision or a new custom status has followed in their turn.
    effective: BTreeSet<Arc<str>>,
}

impl Reader {
    fn read(&mut self, event: &Bytes) {
        if DECISIONS.contains(&kind_of(event)) {
            self.accept_events();
        }
        let at = || time_of(event).unwrap_or(Timestamp::EPOCH);
        match read(event) {
            Stored::TurnStarted => {
                self.end_turn();
                self.has_changed_status = has_changed_status(event);
            }
            Stored::TaskScheduled {
                id, name, input, ..
            } => self.schedule(
                id,
                Call {
                    is_child: false,
                    name,
                    input,
                },
            ),
            Stored::ChildCreated(child) => self.schedule(
                child.id,
                Call {
                    is_child: true,
                    name: child.name,
                    input: child.input,
                },
            ),
            Stored::TaskCompleted(id) | Stored::ChildCompleted(id) => {
                if let Some(step) = self.scheduled.remove(&id) {
                    self.streaks.succeeded(&step.call);
                }
            }
            Stored::TaskFailed(id) | Stored::ChildFailed(id) => {
                if let Some(mut step) = self.scheduled.remove(&id) {
                    step.failures.push(at());
                    step.error = failure_of(event);
                    self.streaks.failed(&step, at());
                    self.failed.push_back(step);
                }
            }
            Stored::TimerCreated(id, fire_at) => self.pause(id, fire_at.since(at())),
            Stored::TimerFired(id) => {
                self.streaks.timer_fired(id);
                if let Some(step) = self.sleeping.remove(&id) {
                    self.rest(step);
                }
            }
            Stored::OperationCalled {
                request_id,
                target,
                scheduled,
                ..
            } => {
                let due = scheduled.map_or(at(), |due| due.max(at()));
                self.pending_requests
                    .insert(request_id, (vec![target], due));
            }
            Stored::LockRequested { section, lock_set } => {
                self.pending_requests.insert(section, (lock_set, at()));
            }
            Stored::Sent {
                target,
                name,
                input,
            } if target.starts_with('@') => {
                let message = classic::to_entity(&name, &input.unwrap_or_default());
                if let Some(Ok(ToEntity::Asked(asked))) = message
                    && !asked.signal
                {
                    let entities = asked.lock_set().unwrap_or_else(|| vec![target]);
                    self.pending_requests
                        .insert(asked.id.into(), (entities, at()));
                }
            }
            Stored::OperationCompleted(id)
            | Stored::OperationFailed(id)
            | Stored::LockGranted(id) => drop(self.pending_requests.remove(&id)),
            Stored::Raised(name) => {
                // In the first protocol of the Durable Task Framework, an entity responds with an event.
                self.pending_requests.remove(&name);
                self.raised_in_turn.push(name.clone());
                self.raised = Some((name, at()));
                if self.has_changed_status {
                    self.accept_events();
                }
            }
            // The attempts before a rewind do not count towards a retry policy.
            Stored::Rewound => {
                self.end_turn();
                self.idle.clear();
                self.streaks = Streaks::default();
            }
            _ => {}
        }
    }

    /// Records that the orchestrator has reacted to the external events so far.
    fn accept_events(&mut self) {
        self.raised = None;
        self.effective.extend(self.raised_in_turn.drain(..));
    }

    /// Adds an attempt to a step that has failed, or begins another step. Equal calls side by side are different steps.
    fn schedule(&mut self, id: i32, mut call: Call) {
        // Python's SDK sends no input with the first attempt, and an empty one with the others.
        call.input.take_if(|it| it.is_empty());
        let earlier = self.idle.get_mut(&call).and_then(Vec::pop).or_else(|| {
            let index = self.failed.iter().position(|step| step.call == call)?;
            self.failed.remove(index)
        });
        let mut step = earlier.unwrap_or_else(|| Step::new(call));
        step.streak = self.streaks.scheduled(id, &step.call);
        self.scheduled.insert(id, step);
    }

    /// Takes a timer for the pause before the next attempt of a step that has just failed.
    fn pause(&mut self, id: i32, pause: Duration) {
        self.streaks.timer_created(id, pause);
        let Some(mut step) = self.failed.pop_front() else {
            return;
        };
        if step.failures.len() > 1 && !is_backoff(step.pause, pause) {
            return self.rest(step);
        }
        step.pause = pause;
        self.sleeping.insert(id, step);
    }

    fn rest(&mut self, step: Step) {
        self.idle.entry(step.call.clone()).or_default().push(step);
    }

    fn end_turn(&mut self) {
        self.raised_in_turn.clear();
        while let Some(step) = self.failed.pop_front() {
            self.rest(step);
        }
    }

    fn finish(mut self) -> Progress {
        self.end_turn();
        let waits_for_nothing = self.scheduled.is_empty() && self.pending_requests.is_empty();
        let ignored_event = self
            .raised
            .filter(|(name, _)| waits_for_nothing && !self.effective.contains(name));
        let scheduled = self
            .scheduled
            .into_iter()
            .filter(|(_, step)| !step.failures.is_empty());
        let scheduled = scheduled.map(|(id, step)| (step, NextAttempt::Scheduled(id)));
        let sleeping = self
            .sleeping
            .into_iter()
            .map(|(id, step)| (step, NextAttempt::AfterTimer(id)));
        let mut retries = Vec::from_iter(scheduled.chain(sleeping));
        add_streaks(&mut retries, self.streaks);
        retries.sort_by_key(|(step, _)| std::cmp::Reverse(step.failures.len()));
        let given_up = self
            .idle
            .into_values()
            .flatten()
            .max_by_key(|step| step.failures.last().copied());
        let mut awaited_entities = BTreeMap::new();
        for (entities, due) in self.pending_requests.into_values() {
            for entity in entities.iter().flat_map(|id| InstanceId::parse_entity(id)) {
                let name = Arc::from(entity.entity_name().unwrap_or_default());
                let first = awaited_entities.entry(name).or_insert(due);
                *first = due.min(*first);
            }
        }
        Progress {
            awaited_entities,
            retries,
            given_up,
            ignored_event,
        }
    }
}

/// Adds the streaks that are longer than the retries of their names. Each replaces the step that has the same next attempt.
fn add_streaks(retries: &mut Vec<(Step, NextAttempt)>, streaks: Streaks) {
    let mut longest = BTreeMap::new();
    for (step, _) in &*retries {
        let failures = longest.entry(step.call.without_input()).or_default();
        *failures = step.failures.len().max(*failures);
    }
    let longer = streaks
        .ongoing()
        .filter(|(it, _)| longest.get(&it.call) < Some(&it.failures.len()));
    let longer = BTreeMap::from_iter(longer.map(|(it, next)| (it.call.clone(), (it, next))));
    retries.retain(|(step, next)| {
        let streak = longer.get(&step.call.without_input());
        streak.is_none_or(|(_, of_streak)| of_streak != next)
    });
    retries.extend(longer.into_values());
}

#[cfg(test)]
mod tests;
