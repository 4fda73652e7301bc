//! Tracks the steps that an orchestration has begun, and matches them with the events of its history.
//!
//! Methods return the wakers to call, because a waker may run any code, and must not find this table borrowed.

mod cancellation;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::panic::Location;
use std::task::{Poll, Waker};
use std::time::{Duration, SystemTime};

use self::cancellation::{Cancellation, Failures};
use super::inbox::{Inbox, Numbered};
use super::wakers::{StepWaker, Waiting};
use crate::data::Payload;
use crate::fault::Problem;
use crate::history::{Action, Decision, Ending, ExternalEvent, Label, Name, Outcome, Repeat};
use crate::program::Aliases;
use crate::{Error, Result, Retry};

/// Identifies a step. Unlike the id of its action, it is the same for all attempts.
pub(crate) type Key = u64;

/// The location in the source where a step began.
type Source = &'static Location<'static>;

/// The last second of the year 9999, after which the protocol has no times.
const TIME_MAX: Duration = Duration::from_secs(253_402_300_799);

/// Returns the time after a pause, or the last time that the protocol has.
pub(crate) fn after(now: SystemTime, pause: Duration) -> SystemTime {
    (now + pause.min(TIME_MAX)).min(SystemTime::UNIX_EPOCH + TIME_MAX)
}

pub(crate) struct Steps {
    pub(crate) now: SystemTime,
    pub(crate) status: Payload,
    /// Number of ids that the orchestration has made.
    pub(crate) made_ids: u64,
    /// The entities of the critical section that the orchestration is inside or waits for.
    pub(crate) locked: Option<Vec<String>>,
    /// Whether the future has ended, or is being dropped.
    pub(crate) closed: bool,
    pub(super) waiting: Waiting,
    /// Whether a step has begun or ended in this poll, so that conditions may have changed.
    has_progressed: bool,
    last_key: Key,
    last_id: i32,
    last_begun: Option<(Label, Source)>,
    steps: BTreeMap<Key, Box<Step>>,
    by_id: BTreeMap<i32, Key>,
    by_request: BTreeMap<String, Key>,
    conditions: BTreeSet<Key>,
    /// Actions that the history does not have yet, sorted by id.
    unrecorded: VecDeque<(i32, Action, Source)>,
    inbox: Inbox,
    cancellation: Option<Cancellation>,
    pub(super) failures: Failures,
}

struct Step {
    kind: Kind,
    source: Source,
    result: Option<Result<Payload>>,
    waker: Option<StepWaker>,
    /// Whether it is a timer whose future can return an error.
    is_fallible_timer: bool,
}

enum Kind {
    Action {
        id: i32,
        action: Action,
        attempts: Option<Box<Attempts>>,
    },
    Event {
        name: Name,
        received: Option<Numbered>,
    },
    Condition,
    /// A request for locks that the orchestration has given up. They are released as soon as they are granted.
    UnwantedLock {
        section: String,
        entities: Vec<String>,
    },
}

struct Attempts {
    retry: Retry,
    made: u32,
    since: SystemTime,
    first_id: i32,
    /// The id of the timer before the next attempt.
    pause: Option<i32>,
}

/// Calls of the orchestration.
impl Steps {
    /// Decides an action that has no result.
    #[track_caller]
    pub(crate) fn send(&mut self, action: Action) {
        self.decide(action, Location::caller());
    }

    /// Decides an action with a result. It gets its id here and not at its first poll, so ids follow the source.
    #[track_caller]
    pub(crate) fn begin(&mut self, action: Action) -> Key {
        self.failures.note_call(&action);
        let id = self.decide(action.clone(), Location::caller());
        let key = self.next_key();
        match action.request() {
            Some(request) => self.by_request.insert(request.to_owned(), key),
            None => self.by_id.insert(id, key),
        };
        let attempts = None;
        self.add(
            key,
            Kind::Action {
                id,
                action,
                attempts,
            },
        )
    }

    /// Begins a timer that a cancellation interrupts.
    #[track_caller]
    pub(crate) fn begin_fallible_timer(&mut self, at: SystemTime) -> Key {
        let key = self.begin(Action::Timer(at));
        if let Some(step) = self.steps.get_mut(&key) {
            step.is_fallible_timer = true;
        }
        key
    }

    #[track_caller]
    pub(crate) fn begin_event(&mut self, name: Name) -> Key {
        let key = self.next_key();
        let received = self.inbox.take_or_wait(&name, key);
        self.add(key, Kind::Event { name, received })
    }

    #[track_caller]
    pub(crate) fn begin_condition(&mut self) -> Key {
        let key = self.next_key();
        self.conditions.insert(key);
        self.add(key, Kind::Condition)
    }

    /// Changes the action of a step. An attempt that the server has recorded stays as it is.
    pub(crate) fn amend(&mut self, key: Key, change: impl FnOnce(&mut Action)) {
        if let Some(Kind::Action { id, action, .. }) =
            self.steps.get_mut(&key).map(|it| &mut it.kind)
        {
            change(action);
            if let Ok(index) = self.unrecorded.binary_search_by_key(id, |it| it.0) {
                self.unrecorded[index].1 = action.clone();
            }
        }
    }

    pub(crate) fn set_retry(&mut self, key: Key, retry: Retry) {
        if let Some(Kind::Action { id, attempts, .. }) =
            self.steps.get_mut(&key).map(|it| &mut it.kind)
        {
            // A policy that replaces another one keeps the identity and the pause of the call.
            let (first_id, pause) = attempts
                .as_ref()
                .map_or((*id, None), |it| (it.first_id, it.pause));
            let since = self.now;
            *attempts = Some(Box::new(Attempts {
                retry,
                made: 1,
                since,
                first_id,
                pause,
            }));
        }
    }

    pub(crate) fn poll(&mut self, key: Key, waker: &Waker) -> Poll<Result<Payload>> {
        let step = self.steps.get_mut(&key);
        let step = step.expect("a step must not be polled again after it has ended");
        self.waiting.remove(step.waker.take());
        let result = match &mut step.kind {
            Kind::Event {
                received: received @ Some(_),
                ..
            } => received.take().map(|(_, event)| Ok(event.data)),
            _ => step.result.take(),
        };
        let Some(result) = result else {
            step.waker = Some(self.waiting.add(waker));
            return Poll::Pending;
        };
        self.steps.remove(&key);
        self.has_progressed = true;
        Poll::Ready(result)
    }

    /// Removes a step whose future was dropped. Its action continues, and an event that it has received goes to the next
    /// step that waits for one.
    pub(crate) fn forget(&mut self, key: Key) -> Option<Waker> {
        let mut step = self.steps.remove(&key)?;
        self.waiting.remove(step.waker.take());
        self.has_progressed = true;
        match step.kind {
            Kind::Event {
                received: Some(event),
                ..
            } => return self.offer(event),
            Kind::Event { name, .. } => self.inbox.stop_waiting(&name, key),
            Kind::Condition => drop(self.conditions.remove(&key)),
            Kind::Action {
                action: Action::Lock { section, entities },
                ..
            } => {
                self.locked = None;
                if step.result.is_some() {
                    self.unlock(&section, entities, step.source);
                } else {
                    // An unlock could overtake the request on its way from entity to entity.
                    step.kind = Kind::UnwantedLock { section, entities };
                    self.steps.insert(key, step);
                }
            }
            Kind::Action { .. } | Kind::UnwantedLock { .. } => {}
        }
        None
    }

    pub(crate) fn unlock(&mut self, section: &str, entities: Vec<String>, source: Source) {
        for entity in entities {
            let section = section.to_owned();
            self.decide(Action::Unlock { section, entity }, source);
        }
    }

    fn decide(&mut self, action: Action, source: Source) -> i32 {
        self.last_id += 1;
        self.has_progressed = true;
        if !self.closed {
            self.last_begun = Some((action.label(), source));
            self.unrecorded.push_back((self.last_id, action, source));
        }
        self.last_id
    }

    /// Returns the id that the next action gets.
    pub(crate) fn next_id(&self) -> i32 {
        self.last_id + 1
    }

    fn next_key(&mut self) -> Key {
        self.last_key += 1;
        self.last_key
    }

    #[track_caller]
    fn add(&mut self, key: Key, kind: Kind) -> Key {
        let step = Step {
            kind,
            source: Location::caller(),
            result: None,
            waker: None,
            is_fallible_timer: false,
        };
        self.steps.insert(key, Box::new(step));
        self.has_progressed = true;
        key
    }
}

/// Events of the history.
impl Steps {
    /// Checks that the orchestration has decided the action that the history has.
    ///
    /// An action that the history lacks is no fault, because a rewind removes actions so that they are sent again. If
    /// changed code inserts one, the ids of all later actions differ.
    pub(super) fn confirm(
        &mut self,
        id: i32,
        recorded: &Action,
        aliases: &Aliases,
    ) -> Result<(), Problem> {
        let index = self.unrecorded.binary_search_by_key(&id, |it| it.0);
        let decided = match index.ok().and_then(|index| self.unrecorded.remove(index)) {
            Some((_, action, source)) if !action.repeats(recorded, aliases) => {
                format!("{action} ({source})")
            }
            // The reply would never be recognized.
            Some((_, action, source)) if action.request() != recorded.request() => {
                format!("{action} at another time ({source})")
            }
            Some(_) => return Ok(()),
            None => "missing".to_owned(),
        };
        Err(Problem::Changed {
            step: id,
            recorded: recorded.to_string(),
            decided,
        })
    }

    /// Ends an activity or a sub-orchestration, or begins the pause before its next attempt.
    pub(super) fn end(&mut self, id: i32, outcome: Outcome) -> Option<Waker> {
        self.note_outcome(&outcome);
        let key = self.by_id.remove(&id)?;
        let step = self.steps.get_mut(&key)?;
        if let (
            Err(failure),
            Kind::Action {
                attempts: Some(attempts),
                ..
            },
        ) = (&outcome, &mut step.kind)
        {
            let elapsed = self.now.duration_since(attempts.since).unwrap_or_default();
            if let Some(pause) = attempts.retry.pause(attempts.made, elapsed, failure) {
                attempts.made += 1;
                attempts.pause = Some(self.last_id + 1);
                let source = step.source;
                let timer = self.decide(Action::Timer(after(self.now, pause)), source);
                self.by_id.insert(timer, key);
                return None;
            }
        }
        self.complete(key, outcome)
    }

    /// Ends a timer, or begins the next attempt after a pause.
    pub(super) fn fire(&mut self, timer: i32) -> Option<Waker> {
        let key = self.by_id.remove(&timer)?;
        let step = self.steps.get_mut(&key)?;
        let Kind::Action {
            id,
            action,
            attempts: Some(attempts),
        } = &mut step.kind
        else {
            return self.complete(key, Ok(None));
        };
        *id = self.last_id + 1;
        attempts.pause = None;
        if let Action::Activity(call) = action {
            call.marks.repeat = Some(Repeat {
                attempt: attempts.made,
                first_id: attempts.first_id,
            });
        }
        let (action, source) = (action.clone(), step.source);
        let attempt = self.decide(action, source);
        self.by_id.insert(attempt, key);
        None
    }

    pub(super) fn reply(&mut self, request: &str, outcome: Outcome) -> Option<Waker> {
        self.note_outcome(&outcome);
        let key = self.by_request.remove(request)?;
        self.complete(key, outcome)
    }

    pub(super) fn raise(&mut self, event: ExternalEvent) -> Option<Waker> {
        if event.is_cancel() {
            self.cancel(&event);
        }
        let event = self.inbox.number(event);
        self.offer(event)
    }

    fn offer(&mut self, event: Numbered) -> Option<Waker> {
        let (key, event) = self.inbox.offer(event)?;
        let step = self.steps.get_mut(&key)?;
        if let Kind::Event { received, .. } = &mut step.kind {
            *received = Some(event);
        }
        self.waiting.remove(step.waker.take())
    }

    fn complete(&mut self, key: Key, outcome: Outcome) -> Option<Waker> {
        let step = self.steps.get_mut(&key)?;
        if let Kind::Action { id, action, .. } = &step.kind {
            if let Err(failure) = &outcome
                && (self.cancellation.is_none() || !failure.is_canceled())
            {
                self.failures.add(action);
            }
            let failed = |failure| Error::of_step(format!("{action} (#{id})"), failure);
            step.result = Some(outcome.map_err(failed));
            return self.waiting.remove(step.waker.take());
        }
        let step = self.steps.remove(&key)?;
        if let Kind::UnwantedLock { section, entities } = step.kind {
            self.unlock(&section, entities, step.source);
        }
        None
    }
}

/// Calls of the executor.
impl Steps {
    pub(super) fn new(now: SystemTime) -> Self {
        Self {
            now,
            status: None,
            made_ids: 0,
            locked: None,
            closed: false,
            waiting: Waiting::default(),
            has_progressed: false,
            last_key: 0,
            last_id: 0,
            last_begun: None,
            steps: BTreeMap::new(),
            by_id: BTreeMap::new(),
            by_request: BTreeMap::new(),
            conditions: BTreeSet::new(),
            unrecorded: VecDeque::new(),
            inbox: Inbox::default(),
            cancellation: None,
            failures: Failures::default(),
        }
    }

    pub(super) fn begin_poll(&mut self, waker: &Waker) {
        self.has_progressed = false;
        self.waiting.begin_poll(waker);
    }

    /// Returns the wakers of all conditions, which have to be checked again; `None` if the poll made no progress.
    pub(super) fn end_poll(&mut self) -> Option<Vec<Waker>> {
        self.has_progressed.then(|| self.take_condition_wakers())
    }

    pub(super) fn take_condition_wakers(&mut self) -> Vec<Waker> {
        let conditions = self.conditions.iter();
        conditions
            .filter_map(|key| self.waiting.remove(self.steps.get_mut(key)?.waker.take()))
            .collect()
    }

    pub(super) fn foreign_future(&self) -> Problem {
        let position = match &self.last_begun {
            Some((label, source)) => format!("the last step that it began is {label} ({source})"),
            None => "it has not begun a step yet".to_owned(),
        };
        Problem::ForeignFuture { position }
    }

    /// Removes the external events that no step has taken. A cancellation is not among them, because it would interrupt
    /// each further execution.
    pub(super) fn take_events(&mut self) -> Vec<ExternalEvent> {
        let mut events = self.inbox.take_all();
        events.retain(|it| !it.is_cancel());
        events
    }

    /// Returns the result of a turn. Its actions count as recorded from now on.
    pub(super) fn decision(&mut self, ending: Option<Ending>) -> Decision {
        let actions = mem::take(&mut self.unrecorded).into_iter();
        // A terminated instance begins no more work.
        let is_terminated = matches!(ending, Some(Ending::Terminated(_)));
        let actions = actions
            .filter(|(_, action, _)| !is_terminated || matches!(action, Action::Unlock { .. }));
        Decision {
            actions: actions.map(|(id, action, _)| (id, action)).collect(),
            status: self.status.clone(),
            ending: ending.map(|ending| (self.next_id(), ending)),
        }
    }

    pub(super) fn pending(&self) -> Vec<String> {
        let awaited = self.steps.values().filter(|step| step.waker.is_some());
        let describe = |kind: &Kind| match kind {
            Kind::Action { action, .. } => action.to_string(),
            Kind::Event { name, .. } => format!("event `{name}`"),
            Kind::Condition => "a condition".to_owned(),
            Kind::UnwantedLock { .. } => "a lock".to_owned(),
        };
        awaited
            .map(|step| format!("{} ({})", describe(&step.kind), step.source))
            .collect()
    }
}
