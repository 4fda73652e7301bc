//! Reads from a history which calls are open, which wait for a retry, and which failures the orchestrator has caught.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::events::{is_canceled, is_notice};
use crate::commands::rewind::actions::{Entry, WorkKind, entries};
use crate::history::Frames;
use crate::history::classic::{self, ToEntity};
use crate::history::progress::{NextAttempt, Progress};
use crate::history::read::{Stored, open_suspensions, read, time_of};

/// The properties that all attempts of a call share: its kind, name, entity and input.
type Identity<'a> = (WorkKind, &'a str, Option<&'a str>, &'a [u8]);

/// The calls in a history. The numbers in its fields are indexes of `entries`.
pub(super) struct Calls {
    pub(super) events: Vec<Bytes>,
    entries: Vec<Entry>,
    found: Found,
}

#[derive(Default)]
struct Found {
    /// The number of each attempt, from 1.
    attempts: Vec<u32>,
    /// The failed attempts that wait for a timer, by its action ID.
    sleeping: BTreeMap<i32, usize>,
    /// The length of each timer that follows a failure, by its action ID.
    lengths: BTreeMap<i32, Duration>,
    /// The failed attempts that were not repeated, and wait for no timer.
    given_up: Vec<usize>,
    /// The attempts that repeat a canceled call after a timer.
    repeats: Vec<usize>,
    /// The last attempt that repeats no other.
    last_new: Option<usize>,
    /// The IDs of the critical sections whose locks are not granted.
    wanted_locks: BTreeSet<Arc<str>>,
}

/// A failed call that seems to wait for its next attempt.
pub(super) struct Backoff<'a> {
    pub(super) timer_id: i32,
    /// The length of that timer.
    pub(super) length: Duration,
    pub(super) call: &'a Entry,
    /// Number of its attempts so far.
    pub(super) attempts: u32,
    /// Whether the last one was canceled.
    pub(super) is_canceled: bool,
}

impl Calls {
    pub(super) fn of(runs: Vec<Bytes>) -> Self {
        let events = unframed(&runs);
        let entries = calls_in(&events);
        let mut found = Reader::new(&events, &entries).run();
        let retries = Progress::of(runs).retries.into_iter();
        let backoffs = BTreeSet::from_iter(retries.filter_map(|(_, next)| match next {
            NextAttempt::AfterTimer(id) => Some(id),
            NextAttempt::Scheduled(_) => None,
        }));
        let others = found
            .sleeping
            .extract_if(.., |id, _| !backoffs.contains(id));
        found.given_up.extend(others.map(|(_, call)| call));
        Self {
            events,
            entries,
            found,
        }
    }

    /// Returns the calls whose results the orchestrator has not seen.
    pub(super) fn open(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|it| it.end.is_none())
    }

    pub(super) fn backoffs(&self) -> impl Iterator<Item = Backoff<'_>> {
        self.found.sleeping.iter().map(|(timer_id, call)| Backoff {
            timer_id: *timer_id,
            length: self.found.lengths[timer_id],
            call: &self.entries[*call],
            attempts: self.found.attempts[*call],
            is_canceled: was_canceled(&self.events, &self.entries[*call]),
        })
    }

    /// Returns the open calls with which a retry policy repeats canceled ones.
    pub(super) fn repeats(&self) -> impl Iterator<Item = &Entry> {
        let repeats = self.found.repeats.iter().map(|it| &self.entries[*it]);
        repeats.filter(|it| it.end.is_none())
    }

    /// Returns the action IDs of the open calls that have the same name and input as a failed one.
    pub(super) fn later_attempts(&self) -> BTreeSet<i32> {
        let has_failed = |it: &&Entry| it.end.is_some_and(|end| end.has_failed);
        let failed = BTreeSet::from_iter(self.entries.iter().filter(has_failed).map(identity));
        let later = self.open().filter(|it| failed.contains(&identity(it)));
        later.map(|it| it.id).collect()
    }

    pub(super) fn waits_for_locks(&self) -> bool {
        !self.found.wanted_locks.is_empty()
    }

    /// Returns the last failed call that the orchestrator has caught without retrying it. A failure within a fan-out does not count
    /// while the orchestrator only waits for the other calls.
    pub(super) fn caught_failure(&self) -> Option<&Entry> {
        let is_waiting = self.open().next().is_some() || !self.found.sleeping.is_empty();
        let last_new = self.found.last_new.map(|it| self.entries[it].index);
        let failed = self.found.given_up.iter().map(|it| &self.entries[*it]);
        failed
            .filter(|it| !is_waiting || last_new > it.end.map(|end| end.index))
            .max_by_key(|it| it.index)
    }

    /// Returns whether the history has messages that the SDK keeps from the orchestrator until it is resumed.
    pub(super) fn has_buffered_messages(&self) -> bool {
        let first = open_suspensions(&self.events).min();
        let mut later = self.events[first.unwrap_or(self.events.len())..].iter();
        later.any(|it| !matches!(read(it), Stored::TurnStarted | Stored::Other))
    }
}

/// Returns whether the last attempt of a call has failed that the orchestrator has made after it was told about a cancellation.
///
/// This decides the final status inside [`crate::apply()`], so a change needs a [`longhaul_types::Feature`].
pub(crate) fn has_failed_cleanup(runs: &[Bytes]) -> bool {
    let events = unframed(runs);
    let events = &events[events.iter().rposition(|it| is_notice(it)).unwrap_or(0)..];
    let calls = calls_in(events);
    let last_attempts = BTreeMap::from_iter(calls.iter().map(|it| (identity(it), it)));
    let mut last_attempts = last_attempts.into_values();
    last_attempts.any(|it| it.end.is_some_and(|end| end.has_failed) && !was_canceled(events, it))
}

/// Returns the action IDs of the children with which the last turn repeats canceled ones after a timer has fired.
///
/// This is also used inside [`crate::apply()`].
pub(crate) fn retried_children(runs: &[Bytes]) -> BTreeSet<i32> {
    let events = unframed(runs);
    let begins = events
        .iter()
        .rposition(|it| read(it) == Stored::TurnStarted)
        .unwrap_or(0);
    let is_fired = |it: &Bytes| matches!(read(it), Stored::TimerFired(_));
    if !events[begins..].iter().any(is_fired) {
        return BTreeSet::new();
    }
    let calls = calls_in(&events);
    let children = || calls.iter().filter(|it| it.action.kind == WorkKind::Child);
    let canceled = children().filter(|it| was_canceled(&events, it));
    let canceled = BTreeSet::from_iter(canceled.map(identity));
    let retried = children().filter(|it| it.index > begins && canceled.contains(&identity(it)));
    retried.map(|it| it.id).collect()
}

/// Returns the number of failed calls that a turn with these framed events repeats; `None` if it also starts or sends anything else.
///
/// This is also used inside [`crate::apply()`].
pub(crate) fn count_retries(runs: &[Bytes], turn: Bytes) -> Option<usize> {
    let started = entries(&unframed(&[turn]));
    let calls = calls_in(&unframed(runs));
    let failed = calls
        .iter()
        .filter(|it| it.end.is_some_and(|end| end.has_failed));
    let failed = BTreeSet::from_iter(failed.map(identity));
    let are_retries = started.iter().all(|it| failed.contains(&identity(it)));
    are_retries.then_some(started.len())
}

/// Returns the action IDs of the timers that the orchestrator has created before it was told about a cancellation.
///
/// This is also used inside [`crate::apply()`].
pub(crate) fn old_timers(runs: &[Bytes]) -> BTreeSet<i32> {
    let events = unframed(runs);
    let told = events.iter().rposition(|it| is_notice(it)).unwrap_or(0);
    let ids = events[..told].iter().filter_map(|it| match read(it) {
        Stored::TimerCreated(id, _) => Some(id),
        _ => None,
    });
    ids.collect()
}

fn unframed(runs: &[Bytes]) -> Vec<Bytes> {
    let frames = runs.iter().cloned().flat_map(Frames::new);
    frames.flatten().collect()
}

fn calls_in(events: &[Bytes]) -> Vec<Entry> {
    let mut calls = entries(events);
    calls.retain(|it| !matches!(it.action.kind, WorkKind::Signal | WorkKind::SentEvent));
    calls
}

fn identity(call: &Entry) -> Identity<'_> {
    let action = &call.action;
    // Each attempt of a sub-orchestration may have another ID.
    let target = action.target.as_deref();
    let entity = target.filter(|_| action.kind == WorkKind::EntityCall);
    let input = action.input.as_deref().unwrap_or_default();
    (action.kind, &action.name, entity, input)
}

fn was_canceled(events: &[Bytes], call: &Entry) -> bool {
    call.end.is_some_and(|end| is_canceled(&events[end.index]))
}

struct Reader<'a> {
    events: &'a [Bytes],
    entries: &'a [Entry],
    found: Found,
    /// The failed attempts that the orchestrator may repeat.
    idle: BTreeMap<Identity<'a>, Vec<usize>>,
    canceled: BTreeSet<Identity<'a>>,
    /// Number of attempts that have begun and not ended.
    open: usize,
    turn: Turn,
}

/// The findings in the current turn.
#[derive(Default)]
struct Turn {
    /// The failed attempts that have got neither a timer nor a successor.
    failed: VecDeque<usize>,
    /// The timers that were taken for backoffs, except for those between the retries of a canceled call.
    pauses: Vec<i32>,
    successes: usize,
    new_calls: usize,
    /// Whether the timer after a canceled attempt has fired.
    follows_canceled: bool,
}

impl<'a> Reader<'a> {
    fn new(events: &'a [Bytes], entries: &'a [Entry]) -> Self {
        Self {
            events,
            entries,
            found: Found::default(),
            idle: BTreeMap::new(),
            canceled: BTreeSet::new(),
            open: 0,
            turn: Turn::default(),
        }
    }

    fn run(mut self) -> Found {
        let (events, entries) = (self.events, self.entries);
        let ends = entries.iter().enumerate();
        let ends = BTreeMap::from_iter(ends.filter_map(|(call, it)| Some((it.end?.index, call))));
        for (index, event) in events.iter().enumerate() {
            let next = self.found.attempts.len();
            if entries.get(next).is_some_and(|it| it.index == index) {
                self.begin(next);
            } else if let Some(call) = ends.get(&index) {
                self.end(*call);
            } else {
                self.read_other(event);
            }
        }
        self.end_turn();
        self.found.given_up = self.idle.into_values().flatten().collect();
        self.found
    }

    fn begin(&mut self, call: usize) {
        let entries = self.entries;
        let own = identity(&entries[call]);
        let failed = &mut self.turn.failed;
        let earlier = self.idle.get_mut(&own).and_then(Vec::pop).or_else(|| {
            failed.remove(
                failed
                    .iter()
                    .position(|it| identity(&entries[*it]) == own)?,
            )
        });
        let before = earlier.map_or(0, |it| self.found.attempts[it]);
        self.found.attempts.push(before + 1);
        self.open += 1;
        if earlier.is_none() {
            self.turn.new_calls += 1;
            self.found.last_new = Some(call);
        }
        if self.turn.follows_canceled && self.canceled.contains(&own) {
            self.found.repeats.push(call);
        }
    }

    fn end(&mut self, call: usize) {
        let entries = self.entries;
        let entry = &entries[call];
        self.open -= 1;
        if entry.end.is_some_and(|it| !it.has_failed) {
            self.turn.successes += 1;
            return;
        }
        self.turn.failed.push_back(call);
        if was_canceled(self.events, entry) {
            self.canceled.insert(identity(entry));
        }
    }

    fn read_other(&mut self, event: &Bytes) {
        match read(event) {
            Stored::TurnStarted => self.end_turn(),
            Stored::TimerCreated(id, fire_at) => {
                if let Some(call) = self.turn.failed.pop_front() {
                    let length = time_of(event).map_or(Duration::ZERO, |at| fire_at.since(at));
                    self.found.lengths.insert(id, length);
                    self.found.sleeping.insert(id, call);
                    let may_be_timeout = self.found.attempts[call] == 1
                        || !was_canceled(self.events, &self.entries[call]);
                    self.turn.pauses.extend(may_be_timeout.then_some(id));
                }
            }
            Stored::TimerFired(id) => {
                if let Some(call) = self.found.sleeping.remove(&id) {
                    self.turn.follows_canceled |= was_canceled(self.events, &self.entries[call]);
                    self.rest(call);
                }
            }
            Stored::LockRequested { section, .. } => _ = self.found.wanted_locks.insert(section),
            Stored::LockGranted(id) | Stored::Raised(id) => _ = self.found.wanted_locks.remove(&id),
            Stored::Sent {
                target,
                name,
                input,
            } if target.starts_with('@') => {
                let message = classic::to_entity(&name, &input.unwrap_or_default());
                if let Some(Ok(ToEntity::Asked(asked))) = message
                    && asked.lock_set().is_some()
                {
                    self.found.wanted_locks.insert(asked.id.into());
                }
            }
            _ => {}
        }
    }

    fn rest(&mut self, call: usize) {
        let entries = self.entries;
        let idle = self.idle.entry(identity(&entries[call])).or_default();
        idle.push(call);
    }

    fn end_turn(&mut self) {
        let mut turn = std::mem::take(&mut self.turn);
        // A failure has led to a new call, so a timer beside it is the timeout of that call and no backoff. A success does not explain
        // the new call if all earlier calls have ended, because the orchestrator may have awaited them together.
        let follows_all = turn.new_calls > 0 && turn.new_calls == self.open;
        if turn.new_calls > turn.successes || follows_all {
            let timers = turn.pauses.iter();
            turn.failed
                .extend(timers.filter_map(|id| self.found.sleeping.remove(id)));
        }
        for call in turn.failed {
            self.rest(call);
        }
    }
}
