//! Converts a turn that a client has computed itself into the same command as a worker's decisions.
//!
//! ```text
//!   history        ─► facts, byte by byte
//!   tasks, timers  ─► drafts, for the generation that created them
//!   messages       ─► recorded in the instance if it is a child, a lock or the end for the parent; others sent unchanged
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::{ExecutionId, InstanceId, Timestamp};

use super::{Decision, by_time, called_no_entity, impossible_child, nameless_activity};
use crate::client_messages::{ClientMessage, Content, Start, critical_section};
use crate::command::{
    ActivityDraft, CompleteTurn, Computed, Ending, Outgoing, Succession, TimerDraft,
};
use crate::dispatch::TurnContext;
use crate::entity::Caller;
use crate::history::entity_event;
use crate::history::read::{Stored, read};
use crate::instance::{Dialect, Status, Tags};
use crate::key::InstanceKey;
use crate::now::Now;

/// How far a client's clock may be behind before its timers are moved: the time that a turn takes to reach it, and a
/// little more.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

/// A turn that a client has computed, as decoded by the frontend. Events are encoded `HistoryEvent`s.
#[derive(Clone, Debug)]
pub struct ComputedTurn {
    /// Status of the instance after the turn.
    pub status: Status,
    /// Result, if it has ended.
    pub output: Option<Bytes>,
    /// Encoded `TaskFailureDetails`, if it has ended.
    pub failure: Option<Bytes>,
    /// Custom status; absent means none.
    pub custom_status: Option<Bytes>,
    /// Encoded `OrchestrationTraceContext`.
    pub trace: Option<Bytes>,
    /// Number of inbox messages that count as consumed; `None` for all that were handed out.
    pub events_processed: Option<u32>,
    /// The orchestrator's clock in the turn, if the client has set it.
    pub started_at: Option<Timestamp>,
    /// The generation that the last ExecutionStarted in `history` describes.
    pub generation: Option<Generation>,
    /// Events that are appended to the history, in order.
    pub history: Vec<Bytes>,
    /// Activities to schedule.
    pub activities: Vec<ComputedActivity>,
    /// Timers to create.
    pub timers: Vec<TimerDraft>,
    /// Messages to send.
    pub messages: Vec<ClientMessage>,
    /// Dialect of the history that the client writes.
    pub dialect: Dialect,
    /// Identifies the response: see [`crate::Instance::last_response_id`].
    pub response_id: u64,
}

/// A generation as its ExecutionStarted describes it.
#[derive(Clone, Debug)]
pub struct Generation {
    /// Its execution id; absent means the current one.
    pub execution: Option<ExecutionId>,
    /// Name.
    pub name: String,
    /// Version.
    pub version: Option<String>,
    /// Input.
    pub input: Option<Bytes>,
    /// Tags.
    pub tags: Tags,
}

/// An activity that a client schedules.
#[derive(Clone, Debug)]
pub struct ComputedActivity {
    /// Its id in the history.
    pub id: i32,
    /// Name.
    pub name: String,
    /// Version.
    pub version: Option<String>,
    /// Its TaskScheduled event.
    pub event: Bytes,
}

/// The first turn of a generation does not contain the ExecutionStarted that it was given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoBeginning;

/// Computes the command that commits the turn.
///
/// `fresh` returns a new unique id on each call.
///
/// The client's timers are due by its own clock. If that is behind the time at which the turn began, they are moved by
/// the difference, so that none fires early.
///
/// # Errors
/// [`NoBeginning`] if a first turn has no ExecutionStarted.
pub fn from_computed(
    context: &TurnContext,
    mut turn: ComputedTurn,
    now: impl Into<Now>,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> Result<CompleteTurn, NoBeginning> {
    turn.drop_mismatched_steps();
    let is_first = context.history_bytes == 0;
    if is_first && turn.generation.is_none() {
        return Err(NoBeginning);
    }
    let fewest = u32::from(is_first).min(context.dispatched);
    let consumed = turn.events_processed.map_or(context.dispatched, |count| {
        count.clamp(fewest, context.dispatched)
    });
    let succession = turn.generation.and_then(|next| succession(context, next));
    let own = match &succession {
        None => context.clone(),
        Some(next) => TurnContext {
            execution: next.execution.clone(),
            name: next.name.clone(),
            version: next.version.clone(),
            tags: next.tags.clone(),
            ..context.clone()
        },
    };
    let client = turn.started_at.unwrap_or(context.started_at);
    let behind = context.started_at.since(client);
    let mut decision = Decision::new(&own, now.into());
    let indexes = decision.record(&turn.history);
    let history_bytes = decision.facts.len();
    let (activities, timers, leftovers) = match succession {
        None => (turn.activities, turn.timers, Vec::new()),
        Some(_) => by_generation(&turn.history, turn.activities, turn.timers),
    };
    decision.timers = timers;
    if behind > CLOCK_TOLERANCE {
        for timer in &mut decision.timers {
            timer.fire_at = timer.fire_at + behind;
        }
    }
    decision.run(activities, &turn.history, &indexes);
    let succession = succession.map(|next| Succession {
        leftovers: leftovers
            .into_iter()
            .filter(|activity| !activity.name.is_empty())
            .map(|activity| decision.unrecorded(activity))
            .collect(),
        ..next
    });
    for message in turn.messages {
        decision.post(message, fresh);
    }
    let ending = turn.status.is_terminal().then_some(Ending::Terminal {
        status: turn.status,
        output: turn.output,
        failure: turn.failure,
    });
    let lives_on = match turn.status {
        Status::Suspended => Status::Suspended,
        _ => Status::Running,
    };
    Ok(CompleteTurn {
        key: context.key.clone(),
        execution: context.execution.clone(),
        turn: context.turn,
        consumed,
        started_at: turn
            .started_at
            .map_or(context.started_at, |at| at.max(context.started_at)),
        facts: decision.facts.freeze(),
        fact_count: decision.fact_count,
        custom_status: turn.custom_status,
        trace: turn.trace,
        activities: decision.activities,
        timers: by_time(decision.timers),
        messages: decision.messages,
        own_inbox: decision.own_inbox,
        ending,
        early: context.early,
        computed: Some(Box::new(Computed {
            status: lives_on,
            history_bytes: u32::try_from(history_bytes).expect("a message is below 4 GiB"),
            dialect: turn.dialect,
            response_id: turn.response_id,
            succession,
        })),
    })
}

/// Returns the generation that the client has started within the turn; `None` if the execution id has not changed.
fn succession(context: &TurnContext, next: Generation) -> Option<Succession> {
    let execution = next.execution.filter(|id| *id != context.execution)?;
    Some(Succession {
        execution,
        name: match next.name.is_empty() {
            true => context.name.clone(),
            false => next.name.into(),
        },
        version: next.version.map(Into::into),
        input: next.input,
        tags: (!next.tags.is_empty()).then(|| Arc::new(next.tags)),
        leftovers: Vec::new(),
    })
}

/// Separates the activities and timers of the generation in the history from those of earlier ones. Returns its
/// activities, its timers, and the activities of earlier generations, whose timers are dropped.
///
/// Each generation counts its ids anew, so they are matched from the end, each once.
fn by_generation(
    history: &[Bytes],
    activities: Vec<ComputedActivity>,
    timers: Vec<TimerDraft>,
) -> (
    Vec<ComputedActivity>,
    Vec<TimerDraft>,
    Vec<ComputedActivity>,
) {
    let (mut scheduled, mut made) = (BTreeMap::new(), BTreeMap::new());
    for event in history {
        match read(event) {
            Stored::TaskScheduled { id, .. } => *scheduled.entry(id).or_insert(0) += 1,
            Stored::TimerCreated(id, _) => *made.entry(id).or_insert(0) += 1,
            _ => {}
        }
    }
    let (activities, leftovers) = last_of(&mut scheduled, activities, |it| it.id);
    let (timers, _) = last_of(&mut made, timers, |it| it.timer_id);
    (activities, timers, leftovers)
}

/// Returns the last items with each id, as many as `open` has, and all other items, both in order.
fn last_of<T>(
    open: &mut BTreeMap<i32, usize>,
    items: Vec<T>,
    id: impl Fn(&T) -> i32,
) -> (Vec<T>, Vec<T>) {
    let (mut last, mut others) = (Vec::new(), Vec::new());
    for item in items.into_iter().rev() {
        match open.get_mut(&id(&item)) {
            Some(left) if *left > 0 => {
                *left -= 1;
                last.push(item);
            }
            Some(_) | None => others.push(item),
        }
    }
    last.reverse();
    others.reverse();
    (last, others)
}

impl Decision<'_> {
    /// Returns the real time, which the client's clock shows.
    fn real(&self) -> Timestamp {
        self.at - self.ahead
    }

    /// Appends the events to the history. Returns the offset of each in the facts.
    fn record(&mut self, events: &[Bytes]) -> Vec<usize> {
        let record = |event: &Bytes| {
            self.fact(event);
            self.facts.len() - event.len()
        };
        events.iter().map(record).collect()
    }

    /// Schedules activities. Most of their events are in the history, in the same order. A client that leaves inputs
    /// out of the history does so for all activities.
    fn run(&mut self, activities: Vec<ComputedActivity>, history: &[Bytes], indexes: &[usize]) {
        let mut next = 0;
        for activity in activities {
            if activity.name.is_empty() {
                let failed = nameless_activity(self.at, activity.id);
                self.tell_self(failed);
                continue;
            }
            let found = history[next..].iter().position(|it| *it == activity.event);
            let draft = match found {
                Some(found) => {
                    next += found + 1;
                    self.draft(activity, indexes[next - 1])
                }
                None => {
                    next = history.len();
                    self.unrecorded(activity)
                }
            };
            self.activities.push(draft);
        }
    }

    /// Creates the draft of an activity whose exact event is not in the history.
    fn unrecorded(&mut self, activity: ComputedActivity) -> ActivityDraft {
        let index = self.facts.len();
        self.facts.extend_from_slice(&activity.event);
        self.draft(activity, index)
    }

    fn draft(&self, activity: ComputedActivity, index: usize) -> ActivityDraft {
        let version = activity.version.filter(|it| !it.is_empty());
        ActivityDraft {
            task_id: activity.id,
            name: activity.name.into(),
            version: version
                .map(Into::into)
                .or_else(|| self.context.version.clone()),
            event_offset: u32::try_from(index).expect("a message is below 4 GiB"),
            event_len: u32::try_from(activity.event.len()).expect("a message is below 4 GiB"),
        }
    }

    fn post(&mut self, posted: ClientMessage, fresh: &mut dyn FnMut() -> ExecutionId) {
        let me = Caller {
            instance: self.context.key.id.clone(),
            execution: self.context.execution.clone(),
        };
        let ClientMessage {
            target,
            execution,
            mut content,
        } = posted;
        content.fill_in(&me);
        let content = match content {
            Content::Start(start) if start.is_child_of(&me) => {
                return self.start_child(target, execution, *start, fresh);
            }
            Content::ChildEnded(_, end) if self.is_parent(&target) => {
                return self.messages.push(Outgoing::Parent(end));
            }
            Content::Lock {
                section, lock_set, ..
            } => {
                match critical_section(section.clone(), &lock_set, me) {
                    Some(section) => self.messages.push(Outgoing::Lock(section)),
                    None => self.tell_self(entity_event::lock_granted(self.at, &section)),
                }
                return;
            }
            Content::Unlock { section, .. } => {
                if let Ok(entity) = InstanceId::parse_entity(&target) {
                    let section = section.into();
                    self.messages.push(Outgoing::Unlock { section, entity });
                }
                return;
            }
            Content::Operation(request) => {
                if let (Some(_), Err(invalid)) =
                    (&request.caller, InstanceId::parse_entity(&target))
                {
                    let failed = called_no_entity(self.at, &request.id, &invalid);
                    return self.tell_self(failed);
                }
                Content::Operation(request)
            }
            other => other,
        };
        let posted = ClientMessage {
            target,
            execution,
            content,
        };
        let message = posted.message(self.context.key.hub, Some(&me), self.real(), fresh);
        self.messages.extend(message.map(Outgoing::Message));
    }

    /// Returns whether `target` is the parent, regardless of the execution that the client names. The client's history
    /// has the execution that started the child, but a parent that was rewound since waits in another one.
    fn is_parent(&self, target: &str) -> bool {
        let parent = self.context.parent.as_ref();
        parent.is_some_and(|parent| parent.instance.as_str() == target)
    }

    fn start_child(
        &mut self,
        target: String,
        execution: Option<ExecutionId>,
        start: Start,
        fresh: &mut dyn FnMut() -> ExecutionId,
    ) {
        let task_id = start.parent.as_ref().map_or(0, |parent| parent.task_id);
        if let Some(failed) = impossible_child(self.at, task_id, &target, &start.name) {
            return self.tell_self(failed);
        }
        let creation = start.creation(execution, self.real(), fresh);
        self.messages.push(Outgoing::Child {
            key: InstanceKey::new(self.context.key.hub, InstanceId::trusted(target)),
            task_id,
            creation: Box::new(creation.expect("its name was checked")),
        });
    }
}

impl Content {
    /// Fills in the sender where the client has left it out.
    fn fill_in(&mut self, me: &Caller) {
        let caller = match self {
            Self::Start(start) => start.parent.as_mut().map(|parent| &mut parent.caller),
            Self::Operation(request) => request.caller.as_mut(),
            _ => None,
        };
        let Some(caller) = caller else { return };
        if caller.instance.as_str().is_empty() {
            caller.instance = me.instance.clone();
        }
        if caller.execution.as_str().is_empty() {
            caller.execution = me.execution.clone();
        }
    }
}

impl Start {
    fn is_child_of(&self, execution: &Caller) -> bool {
        let parent = self.parent.as_ref();
        parent.is_some_and(|parent| parent.caller == *execution)
    }
}
