//! Reads from the state what an instance can offer to a worker now. The leader uses these functions; they change
//! nothing.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use longhaul_types::{ExecutionId, Timestamp, limits};

use crate::early::{Digest, takes_early_turns};
use crate::effects::Effect;
use crate::history::read::{Stored, read, termination_output};
use crate::history::{Frames, event, frame};
use crate::instance::{Dialect, InboxKind, InboxMessage, Instance, ParentLink, Status, Tags};
use crate::key::InstanceKey;
use crate::lists::queue;
use crate::now::Now;
use crate::tables::{TableFault, Tables};

/// Returns whether a turn of the instance can be offered to a worker at `now`, which is the real time.
#[must_use]
pub fn turn_ready(instance: &Instance, now: Timestamp) -> bool {
    let has_reason = !instance.inbox.is_empty() || instance.replay_pending;
    // The clock may have been set back since the first turn. The instance continues nevertheless.
    let has_begun = instance.turns > 0;
    let is_early = !has_begun && instance.scheduled_start.is_some_and(|start| start > now);
    let cancellation = instance.cancellation.as_ref();
    let is_withheld = cancellation.is_some_and(|it| it.withholds_turns());
    if !has_reason || is_early || is_withheld || instance.waits_for_entities() {
        return false;
    }
    match instance.status {
        Status::Pending | Status::Running => true,
        Status::Suspended => {
            let counts = instance.inbox.counts();
            counts.resumptions + counts.terminations > 0
        }
        Status::Completed | Status::Failed | Status::Canceled | Status::Terminated => false,
    }
}

/// Returns whether the instance is suspended once its inbox has been consumed.
#[must_use]
pub fn will_be_suspended(instance: &Instance) -> bool {
    let queued = instance.queued_suspension();
    queued.unwrap_or(instance.status == Status::Suspended)
}

/// Returns an [`Effect::TurnReady`] if a turn can be offered.
#[must_use]
pub fn turn_effect(key: &InstanceKey, instance: &Instance, now: Timestamp) -> Option<Effect> {
    turn_ready(instance, now).then(|| Effect::TurnReady {
        key: key.clone(),
        name: instance.name.clone(),
        version: instance.version.clone(),
        dialect: instance.history_dialect(),
    })
}

/// Returns an [`Effect::StartArmed`] if a turn can be offered as soon as the scheduled start has come.
#[must_use]
pub fn start_effect(key: &InstanceKey, instance: &Instance, now: Timestamp) -> Option<Effect> {
    let start = instance.scheduled_start.filter(|start| *start > now);
    let at = start.filter(|_| !instance.inbox.is_empty())?;
    Some(Effect::StartArmed {
        key: key.clone(),
        at,
    })
}

/// One turn as handed to a worker, with the context that is needed to process the response.
#[derive(Clone, Debug)]
pub struct Turn {
    /// The instance and the turn that is leased.
    pub context: TurnContext,
    /// Committed history.
    pub past: Past,
    /// New events after OrchestratorStarted, not framed.
    pub new: Vec<Bytes>,
    /// Encoded `OrchestrationTraceContext` of this generation.
    pub trace: Option<Bytes>,
    /// Encoded `TraceContext` of the client or parent that started the instance.
    pub parent_trace: Option<Bytes>,
    /// Dialect in which the work item is written.
    pub dialect: Dialect,
}

/// The committed history of a turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Past {
    /// Framed, in order.
    Inline(Vec<Bytes>),
    /// Not read: the worker streams it.
    Streamed,
    /// Not read: the client requests it when it needs it.
    LeftOut,
}

impl Past {
    /// Returns the history that goes into the work item.
    #[must_use]
    pub fn inline(&self) -> &[Bytes] {
        match self {
            Self::Inline(runs) => runs,
            Self::Streamed | Self::LeftOut => &[],
        }
    }
}

/// Identifies a leased turn, to check the response to it and turn it into a command.
#[derive(Clone, Debug)]
pub struct TurnContext {
    /// The instance.
    pub key: InstanceKey,
    /// Its execution.
    pub execution: ExecutionId,
    /// [`Instance::turns`] when the turn was taken. A response is stale if the instance's count has changed.
    pub turn: u64,
    /// Number of messages handed out from the front of the inbox.
    pub dispatched: u32,
    /// Timestamp of the turn's OrchestratorStarted.
    pub started_at: Timestamp,
    /// Name.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// Tags, inherited by children.
    pub tags: Option<Arc<Tags>>,
    /// The parent.
    pub parent: Option<Arc<ParentLink>>,
    /// Bytes of the committed history.
    pub history_bytes: u64,
    /// Events of the committed history.
    pub history_events: u64,
    /// The first termination among the messages handed out.
    pub termination: Option<Termination>,
    /// The message that was handed out, if it was not committed yet.
    pub early: Option<Digest>,
}

/// A termination among the messages of a turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Termination {
    /// Number of messages handed out before it.
    pub after: u32,
    /// The output that the caller has given.
    pub output: Option<Bytes>,
}

/// Maximum number of bytes that a message needs for an event besides the event's own.
const EVENT_FRAME_BYTES: u64 = 4;
/// Bytes of a work item besides its events: ids, trace contexts, a token.
pub const ITEM_FRAME_BYTES: u64 = 4 << 10;

/// Reads the next turn of an instance for a worker that decides it. Returns `None` if no turn can be offered at `now`.
///
/// A history above [`limits::INLINE_HISTORY_BYTES_MAX`] is not read for a worker with `history_streaming`, so that the
/// cost of a turn depends only on its new events.
///
/// # Errors
/// [`TableFault`] if the history cannot be read.
pub fn take_turn(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: impl Into<Now>,
    history_streaming: bool,
) -> Result<Option<Turn>, TableFault> {
    take_early_turn(tables, key, now, history_streaming, None)
}

/// Does the same as [`take_turn`], but if the inbox is empty, the turn consists of the message `early`, which is not
/// committed yet: see [`crate::early`].
///
/// # Errors
/// [`TableFault`] if the history cannot be read.
pub fn take_early_turn(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: impl Into<Now>,
    history_streaming: bool,
    early: Option<&InboxMessage>,
) -> Result<Option<Turn>, TableFault> {
    let Some(next) = next_turn(tables, key, now.into(), early, Grouping::Any)? else {
        return Ok(None);
    };
    let Next {
        mut turn, rewound, ..
    } = next;
    turn.past = if history_streaming && turn.is_long() {
        Past::Streamed
    } else {
        let past = committed_history(tables, key)?.expect("the instance exists");
        Past::Inline(if rewound {
            without_rewinds(past)?
        } else {
            past
        })
    };
    Ok(Some(turn))
}

/// Returns the size and the context of an instance's next turn if a message with the turn and its whole history has
/// more than `bytes_max` bytes. The history is not read for that.
///
/// # Errors
/// [`TableFault`] if the instance cannot be read.
pub fn turn_longer_than(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: impl Into<Now>,
    bytes_max: u32,
) -> Result<Option<(u64, TurnContext)>, TableFault> {
    let history_bytes = tables.instance(key)?.map_or(0, |it| it.history.bytes);
    if history_bytes + limits::WORK_ITEM_BYTES_MAX as u64 / 2 <= bytes_max.into() {
        return Ok(None);
    }
    let Some(Next { turn, .. }) = next_turn(tables, key, now.into(), None, Grouping::Any)? else {
        return Ok(None);
    };
    let new: usize = turn.new.iter().map(Bytes::len).sum();
    let events = turn.context.history_events + turn.new.len() as u64;
    let bytes = history_bytes + new as u64 + events * EVENT_FRAME_BYTES + ITEM_FRAME_BYTES;
    Ok((bytes > bytes_max.into()).then_some((bytes, turn.context)))
}

/// Reads the next turn of an instance for a client that computes it. Unlike a worker, the client gets the
/// ExecutionRewound events of the history. If a rewound instance has no new events, the turn gets an ExecutionRewound,
/// so that the client runs it.
///
/// # Errors
/// [`TableFault`] if the history cannot be read.
pub fn take_turn_to_compute(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: impl Into<Now>,
    history_streaming: bool,
) -> Result<Option<Turn>, TableFault> {
    let Some(next) = next_turn(tables, key, now.into(), None, Grouping::NoEventAfterResult)? else {
        return Ok(None);
    };
    let Next {
        mut turn, dialect, ..
    } = next;
    turn.dialect = dialect.max(Dialect::Framework);
    turn.past = match (turn.is_long(), history_streaming) {
        (true, true) => Past::Streamed,
        (true, false) => Past::LeftOut,
        (false, _) => Past::Inline(committed_history(tables, key)?.expect("the instance exists")),
    };
    if turn.new.is_empty() {
        let wake_up = event::execution_rewound(turn.context.started_at, None);
        turn.new.push(wake_up);
    }
    Ok(Some(turn))
}

/// A turn without its history, and the properties on which reading the history depends.
struct Next {
    turn: Turn,
    rewound: bool,
    dialect: Dialect,
}

/// The messages that may share a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Grouping {
    Any,
    /// Source: if a result makes Durable Functions continue as new, the framework passes the rest of the turn to the next
    /// generation at once, while the extension sends the events that came earlier through the server.
    NoEventAfterResult,
}

fn next_turn(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    now: Now,
    early: Option<&InboxMessage>,
    grouping: Grouping,
) -> Result<Option<Next>, TableFault> {
    let now = now.not_before(tables.partition().clock);
    let Some(instance) = tables.instance(key)? else {
        return Ok(None);
    };
    let early = early.filter(|_| takes_early_turns(instance));
    if early.is_none() && !turn_ready(instance, now.real()) {
        return Ok(None);
    }
    let now = now.of_instance(instance.turn_started_at);
    let mut context = TurnContext {
        key: key.clone(),
        execution: instance.execution.clone(),
        turn: instance.turns,
        dispatched: 0,
        started_at: instance
            .turn_started_at
            .map_or(now, |last| now.max(last + Duration::from_micros(1))),
        name: instance.name.clone(),
        version: instance.version.clone(),
        tags: instance.tags.clone(),
        parent: instance.parent.clone(),
        history_bytes: instance.history.bytes,
        history_events: instance.history.events,
        termination: None,
        early: early.map(Digest::of),
    };
    let (trace, parent_trace) = (instance.trace.clone(), instance.parent_trace.clone());
    let (rewound, dialect) = (instance.rewound, instance.dialect);
    let mut new = Vec::with_capacity(instance.inbox.len().min(limits::TURN_EVENTS_MAX));
    let unread = instance.cancellation.as_ref().map(|it| it.unread as usize);
    let events_max = unread
        .filter(|it| *it > 0)
        .map_or(limits::TURN_EVENTS_MAX, |it| {
            it.min(limits::TURN_EVENTS_MAX)
        });
    let (mut bytes, mut has_result) = (0, false);
    let mut hand_out = |message: &InboxMessage| {
        bytes += message.event.len();
        let is_full = new.len() == events_max || bytes > limits::WORK_ITEM_BYTES_MAX / 2;
        if is_full && !new.is_empty() {
            return ControlFlow::Break(());
        }
        let is_event = message.execution.is_none() && message.kind == InboxKind::Other;
        if is_event && has_result && grouping == Grouping::NoEventAfterResult {
            return ControlFlow::Break(());
        }
        has_result |= message.execution.is_some() && message.kind != InboxKind::Started;
        context.count(message);
        new.push(message.event.clone());
        ControlFlow::Continue(())
    };
    match early {
        None => queue::visit(tables, key, hand_out)?,
        Some(message) => {
            let _ = hand_out(message);
        }
    }
    let turn = Turn {
        context,
        past: Past::LeftOut,
        new,
        trace,
        parent_trace,
        dialect: Dialect::Portable,
    };
    Ok(Some(Next {
        turn,
        rewound,
        dialect,
    }))
}

impl TurnContext {
    /// Records that the next message is handed out.
    fn count(&mut self, message: &InboxMessage) {
        match message.kind {
            InboxKind::TimerFired { fire_at } => self.started_at = self.started_at.max(fire_at),
            InboxKind::Terminated { .. } if self.termination.is_none() => {
                self.termination = Some(Termination {
                    after: self.dispatched,
                    output: termination_output(&message.event),
                });
            }
            _ => {}
        }
        self.dispatched += 1;
    }
}

impl Turn {
    fn is_long(&self) -> bool {
        self.context.history_bytes > limits::INLINE_HISTORY_BYTES_MAX as u64
    }
}

/// Removes ExecutionRewound events from a history. Source: a Java worker fails an orchestration on such an event.
///
/// # Errors
/// [`TableFault`] if the history is damaged.
pub fn without_rewinds(history: Vec<Bytes>) -> Result<Vec<Bytes>, TableFault> {
    let mut out = BytesMut::new();
    for run in history {
        for event in Frames::new(run) {
            let event = event.map_err(|damage| TableFault {
                location: "history".to_owned(),
                reason: damage.to_string(),
            })?;
            if read(&event) != Stored::Rewound {
                frame(&mut out, &event);
            }
        }
    }
    Ok(vec![out.freeze()])
}

/// Returns the committed history of the current generation, framed and in order; `None` if there is no such instance.
///
/// # Errors
/// [`TableFault`] if a part of it cannot be read.
pub fn committed_history(
    tables: &mut dyn Tables,
    key: &InstanceKey,
) -> Result<Option<Vec<Bytes>>, TableFault> {
    let Some(instance) = tables.instance(key)? else {
        return Ok(None);
    };
    let tail = instance.history.tail.clone();
    let (rows, sealed) = (instance.history_rows().clone(), instance.history.sealed);
    if sealed == 0 {
        return Ok(Some(tail));
    }
    let mut runs = Vec::with_capacity(sealed as usize + tail.len());
    for number in 0..sealed {
        runs.push(tables.history(key, &rows, number)?);
    }
    runs.extend(tail);
    Ok(Some(runs))
}
