//! Rewinds a failed instance: removes failures from its history, so that what had failed runs again.
//!
//! ```text
//! OS ES(A) Sched(1) OS Done(1) Sched(2) OS Failed(2) ExecutionCompleted       before: activity 2 has failed
//! OS ES(B) Sched(1) OS Done(1)          OS Rewound                            after: the worker schedules it again
//! ```
//!
//! OS is OrchestratorStarted, and ES is ExecutionStarted with its execution id.
//!
//! A failure that the orchestrator has handled stays, because the decisions after it depend on it: see [`failures`].
//!
//! The new execution waits for everything that the failed one was waiting for: timers are armed again, calls and lock
//! requests without a result are sent again, and children follow their parent: see [`children`].
//!
//! An activity that is still running continues, and is completed under the execution that scheduled it. Its result goes
//! to the new execution only if the remaining history has the activity without a result; otherwise it is dropped.
//! Activities and calls that have succeeded after the end of the failed execution keep their results, and external events
//! that it has not processed are delivered: see [`late`].
//!
//! The failed execution released its locks when it ended, but in the replay of its history the orchestrator is still
//! inside its critical sections. The entities are therefore locked again before the first turn. SDKs also unlock
//! entities in the turn that ends an orchestration. These unlocks are removed together with the end, because the replay
//! does not get that far.

pub(crate) mod children;
mod failures;
mod from_step;
pub(crate) mod late;
mod past;
mod plan;
mod renumber;
mod waiting;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use failures::Undone;
use longhaul_types::{ExecutionId, Feature, limits};
use past::Past;
pub use plan::{ChildFate, PlannedChild, Restart, RewindPlan, plan};

use super::context::Context;
use crate::FeatureLevel;
use crate::command::Undo;
use crate::dispatch::committed_history;
use crate::effects::{Effect, Reply};
use crate::history::read::open_suspensions;
use crate::history::{Frames, History, event, frame};
use crate::instance::{Activity, InboxMessage, ParentLink, Status};
use crate::key::InstanceKey;
use crate::lists::{self, map, queue};
use crate::message::Creation;
use crate::tables::TableFault;

/// The part of a history that a rewind removes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Extent<'a> {
    /// Failed steps.
    Failures(Undo),
    /// Unhandled failures, and everything from the step with this name on: see [`from_step`].
    FromStep(&'a str),
}

impl Extent<'_> {
    /// Returns the events to remove; `None` if the history lacks the step.
    fn undone(self, events: &[Bytes], level: FeatureLevel) -> Option<Undone> {
        match self {
            Self::Failures(undo) => Some(failures::undone(events, undo, level)),
            Self::FromStep(step) => from_step::undone(events, step, level),
        }
    }

    /// Returns the failures that are removed from the histories of failed children.
    fn in_children(self) -> Undo {
        match self {
            Self::Failures(undo) => undo,
            Self::FromStep(_) => Undo::UnhandledFailures,
        }
    }
}

/// Rewinds an instance for a client.
pub(crate) fn from_client(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    reason: Option<Bytes>,
    extent: Extent<'_>,
) -> Result<Reply, TableFault> {
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    if instance.execution == execution {
        return Ok(Reply::Done);
    }
    if instance.status != Status::Failed {
        return Ok(Reply::NotFailed(instance.effective_status()));
    }
    let parent = instance.parent.clone();
    rewind(context, key, execution, parent, reason, extent)
}

fn rewind(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    parent: Option<Arc<ParentLink>>,
    reason: Option<Bytes>,
    extent: Extent<'_>,
) -> Result<Reply, TableFault> {
    let at = context.real;
    let history = committed_history(context.tables, key)?.expect("the instance exists");
    let events = unframed(key, history)?;
    let Some(mut undone) = extent.undone(&events, context.tables.partition().level) else {
        return Ok(Reply::Refused);
    };
    if context.has(Feature::RewindEndsSuspension) {
        // The new execution is running. An SDK that saw it as suspended would ignore its later steps, and ask for them in every turn.
        undone.places.extend(open_suspensions(&events));
    }
    let events = undone.renumbering.apply(events);
    let mut past = Past::of(&events, undone.places);
    past.renumbering = undone.renumbering;
    let late = late::release(context, key, &mut past, &execution)?;
    // Now the inbox is empty, as are the timers and children. The lists are filled in the record, and spill at the end.
    map::load::<Activity>(context.tables, key)?;

    let instance = context.tables.instance_mut(key)?.expect("just read");
    let (old_execution, sealed) = (instance.execution.clone(), instance.history.sealed);
    let old_status = instance.status;
    instance.execution = execution.clone();
    instance.parent = parent;
    instance.status = Status::Running;
    instance.turns += 1;
    instance.completed_at = None;
    instance.touch(at);
    instance.output = None;
    instance.failure = None;
    instance.trace = None;
    instance.rewound = true;
    instance.replay_pending = true;
    let started = Creation {
        execution: execution.clone(),
        name: instance.name.clone(),
        version: instance.version.clone(),
        input: instance.input.clone(),
        scheduled_start: None,
        tags: instance.tags.clone(),
        parent: instance.parent.clone(),
        parent_trace: instance.parent_trace.clone(),
        request_fingerprint: instance.request_fingerprint,
    };

    context.tables.remove_history(key, &old_execution, sealed);
    let kept = past.kept(&events, |at, scheduled_start| {
        // Only the first generation has a scheduled start.
        let started = Creation {
            scheduled_start,
            ..started.clone()
        };
        event::execution_started(at, &key.id, &started)
    });
    let rewound = context.name_caller(event::execution_rewound(at, reason.as_deref()));
    write_history(context, key, &execution, kept.chain([rewound]))?;
    super::removed::record(context, key, (&old_execution, old_status), &events)?;

    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    instance.inbox.head.extend(late);
    waiting::for_activities(context, key, &old_execution, &events, &mut past)?;
    waiting::for_timers(context, key, &past)?;
    let undo = extent.in_children();
    waiting::for_children(
        context,
        key,
        &old_execution,
        &events,
        &past,
        reason.as_ref(),
        undo,
    )?;
    let sections = std::mem::take(&mut past.sections);
    let is_inside = !sections.is_empty();
    waiting::for_answers(context, key, past, is_inside)?;
    waiting::for_locks(context, key, sections)?;
    queue::rebalance::<InboxMessage>(context.tables, key)?;
    lists::spill_awaited(context.tables, key)?;
    context
        .effects
        .push(Effect::StatusChanged { key: key.clone() });
    context.offer_turn(key)?;
    Ok(Reply::Done)
}

fn unframed(key: &InstanceKey, history: Vec<Bytes>) -> Result<Vec<Bytes>, TableFault> {
    let events = history.into_iter().flat_map(Frames::new);
    let events: Result<Vec<Bytes>, _> = events.collect();
    events.map_err(|damage| TableFault {
        place: format!("history {key:?}"),
        reason: damage.to_string(),
    })
}

fn write_history(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
    events: impl Iterator<Item = Bytes>,
) -> Result<(), TableFault> {
    let mut history = History::default();
    let (mut run, mut count) = (BytesMut::new(), 0);
    let mut sealed = Vec::new();
    for event in events {
        frame(&mut run, &event);
        count += 1;
        if run.len() >= limits::HISTORY_SEAL_BYTES {
            let full = std::mem::take(&mut run).freeze();
            sealed.extend(history.append(full, count, limits::HISTORY_SEAL_BYTES));
            count = 0;
        }
    }
    if count > 0 {
        sealed.extend(history.append(run.freeze(), count, limits::HISTORY_SEAL_BYTES));
    }
    for (number, run) in (0..).zip(sealed) {
        context.tables.put_history(key, execution, number, run);
    }
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    instance.history = history;
    Ok(())
}
