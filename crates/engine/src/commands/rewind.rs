//! Rewinds an instance that has ended: removes steps from its history, so that they run again.
//!
//! ```text
//! OS ES(A) Sched(1) OS Done(1) Sched(2) OS Failed(2) ExecutionCompleted       before: activity 2 has failed
//! OS ES(B) Sched(1) OS Done(1)          OS Rewound                            after: the worker schedules it again
//! ```
//!
//! OS is OrchestratorStarted, and ES is ExecutionStarted with its execution id.
//!
//! [`cut`] decides what is removed. A failure that the orchestrator has handled stays, because the decisions after it depend on it:
//! see [`failures`]. A terminated instance loses its termination, and the steps that its worker has decided after that. These and the
//! actions of a turn that failed do not take effect twice: see [`withdrawn`].
//!
//! The new execution waits for everything that the earlier one was waiting for: timers are armed again, [`calls`] and lock
//! requests without a result are resumed, and [`children`] follow their parent.
//!
//! An activity that is still running continues, and is completed under the execution that scheduled it. Its result goes
//! to the new execution only if the remaining history has the activity without a result; otherwise it is dropped.
//! Activities and calls that have succeeded after the end of the execution keep their results, and external events
//! that it has not processed are delivered: see [`late`].
//!
//! The earlier execution released its locks when it ended, but in the replay of its history the orchestrator is still
//! inside its critical sections. The entities are therefore locked again before the first turn. SDKs also unlock
//! entities in the turn that ends an orchestration. These unlocks are removed together with the end, because the replay
//! does not get that far.

pub(crate) mod actions;
pub(crate) mod advice;
pub(crate) mod blame;
pub(crate) mod calls;
pub(crate) mod children;
pub(crate) mod cut;
pub(crate) mod failures;
mod in_place;
pub(crate) mod late;
mod outline;
mod past;
pub(crate) mod plan;
pub(crate) mod planned_child;
pub(crate) mod renumber;
pub(crate) mod steps;
pub(crate) mod undoable;
mod waiting;
pub(crate) mod withdrawn;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cut::Cut;
pub(crate) use in_place::Effort;
use in_place::Layout;
use longhaul_types::{ExecutionId, Timestamp, limits};
use past::Past;

use super::context::Context;
use super::removed::Removed;
use crate::command::Undo;
use crate::dispatch::committed_history;
use crate::effects::{Effect, Reply};
use crate::history::{Frames, History, event, frame};
use crate::instance::{Activity, InboxMessage, Instance, LateEvents, ParentLink, Status};
use crate::key::InstanceKey;
use crate::lists::{self, map, queue};
use crate::message::Creation;
use crate::rewind::{Obstacle, RewindOptions};
use crate::tables::{TableFault, Tables};

/// Rewinds an instance for a client.
pub(crate) fn from_client(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    reason: Option<Bytes>,
    options: &RewindOptions,
    undo: Undo,
) -> Result<Reply, TableFault> {
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    if instance.execution == execution {
        return Ok(Reply::Done);
    }
    if let Err(obstacle) = cut::check(instance.effective_status(), instance.never_ran(), options) {
        return Ok(rejection(obstacle, options));
    }
    if options
        .if_execution
        .as_ref()
        .is_some_and(|it| *it != instance.execution)
    {
        return Ok(rejection(Obstacle::ExecutionChanged, options));
    }
    let parent = instance.parent.clone();
    rewind(context, key, execution, parent, reason, (options, undo))
}

/// Returns the work of [`from_client`]; `None` if it would change nothing. Reads the history, one run at a time.
pub(crate) fn effort(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    options: &RewindOptions,
) -> Result<Option<Effort>, TableFault> {
    let instance = tables.instance(key)?;
    let is_allowed =
        |it: &&Instance| cut::check(it.effective_status(), it.never_ran(), options).is_ok();
    let Some(status) = instance.filter(is_allowed).map(|it| it.status) else {
        return Ok(None);
    };
    let is_in_place = in_place::applies(tables, key)?;
    let (layout, outlines) = Layout::read(tables, key)?;
    let cut = Cut::of(&outlines, status, options, tables.partition().level).ok();
    Ok(cut.map(|cut| layout.effort(&outlines, &cut, is_in_place)))
}

/// Returns the reply for an obstacle.
fn rejection(obstacle: Obstacle, options: &RewindOptions) -> Reply {
    match obstacle {
        Obstacle::NotFailed(status) => Reply::NotFailed(status),
        _ if options.is_basic() => Reply::Rejected,
        _ => Reply::NotRewound(obstacle),
    }
}

fn rewind(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    parent: Option<Arc<ParentLink>>,
    reason: Option<Bytes>,
    (options, undo): (&RewindOptions, Undo),
) -> Result<Reply, TableFault> {
    let (at, level) = (context.real, context.tables.partition().level);
    let (mut layout, mut events) = if in_place::applies(context.tables, key)? {
        let (layout, outlines) = Layout::read(context.tables, key)?;
        (Some(layout), outlines)
    } else {
        let history = committed_history(context.tables, key)?.expect("the instance exists");
        (None, unframed(key, history)?)
    };
    let status = context.tables.instance(key)?.expect("just read").status;
    let legacy = context.legacy();
    let old_cut = legacy.cut(&events, status, (options, undo));
    let mut cut = match old_cut.unwrap_or_else(|| Cut::of(&events, status, options, level)) {
        Ok(cut) => cut,
        Err(obstacle) => return Ok(rejection(obstacle, options)),
    };
    if let Some(layout) = &mut layout {
        layout.restore(context.tables, &mut events, &mut cut)?;
    }
    super::descendants::before_rewind(context, key, parent)?;
    let mut late = take_leftovers(context, key, &events, &cut, options)?;
    super::cancel::before_rewind(context, key, (&events, &cut.indexes), &mut late)?;
    let events = cut.failures.renumbering.apply(events);
    let mut past = Past::of(&events, cut.indexes);
    past.renumbering = cut.failures.renumbering;
    let late = late::release(late, &mut past, &execution);
    // Now the inbox's head is empty, as are the timers and children. The lists are filled in the record, and spill at the end.
    map::load::<Activity>(context.tables, key)?;

    let instance = context.tables.instance_mut(key)?.expect("just read");
    let (old_execution, sealed) = (instance.execution.clone(), instance.history.sealed);
    let old_status = instance.status;
    instance.execution = execution.clone();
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

    let may_lack_inputs = instance.dialect.is_written_by_clients();
    waiting::for_running_activities(context, key, &old_execution, &events, &mut past)?;
    if may_lack_inputs && !legacy.schedules_activities_without_input(options) {
        past.remove_activities_without_input(&events);
    }

    let started = |at: Timestamp, scheduled_start: Option<Timestamp>| {
        // Only the first generation has a scheduled start.
        let started = Creation {
            scheduled_start,
            ..started.clone()
        };
        event::execution_started(at, &key.id, &started)
    };
    let rewound = context.name_caller(event::execution_rewound(at, reason.as_deref()));
    let removed = if let Some(layout) = layout {
        layout.write(context, &past, started, &rewound)?
    } else {
        context.tables.remove_history(key, &old_execution, sealed);
        let kept = past.kept(&events, started);
        write_history(context, key, &execution, kept.chain([rewound]))?;
        Removed::by_comparison(context, key, &events)?
    };
    super::removed::record(context, key, (&old_execution, old_status), removed)?;

    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    instance.inbox.head.extend(late);
    waiting::for_activities(context, key, &events, &mut past)?;
    waiting::for_timers(context, key, &past)?;
    waiting::for_children(
        context,
        key,
        &old_execution,
        &events,
        &past,
        reason.as_ref(),
        (options, undo),
    )?;
    let sections = std::mem::take(&mut past.sections);
    let is_inside = !sections.is_empty();
    waiting::for_requests(context, key, past, is_inside)?;
    waiting::for_locks(context, key, sections)?;
    queue::rebalance::<InboxMessage>(context.tables, key)?;
    lists::spill_awaited(context.tables, key)?;
    context
        .effects
        .push(Effect::StatusChanged { key: key.clone() });
    context.offer_turn(key)?;
    super::scheduled_runs::reopened(context, key)?;
    Ok(Reply::Done)
}

/// Clears the inbox of an instance that is being rewound, and starts its handover. Returns the messages that the inbox had kept.
fn take_leftovers(
    context: &mut Context<'_>,
    key: &InstanceKey,
    events: &[Bytes],
    cut: &Cut,
    options: &RewindOptions,
) -> Result<Vec<InboxMessage>, TableFault> {
    let (late, _) = late::take(context, key, late::Events::of(options))?;
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    instance.late_events = LateEvents::default();
    instance.edit_handover(|handover| {
        handover.unchecked_calls.clear();
        // Actions that are left from an earlier rewind came after every step in the history.
        if options.from.is_some() {
            handover.withdrawn.clear();
        }
    });
    withdrawn::remember(instance, cut.withdrawn.iter().map(|it| &events[*it]), &late);
    Ok(late)
}

fn unframed(key: &InstanceKey, history: Vec<Bytes>) -> Result<Vec<Bytes>, TableFault> {
    let events = history.into_iter().flat_map(Frames::new);
    let events: Result<Vec<Bytes>, _> = events.collect();
    events.map_err(|damage| TableFault {
        location: format!("history {key:?}"),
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
