//! Applies the requests and steps of a [cancellation](crate::cancel), and follows the turns of a canceled instance.

mod inbox;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use super::context::Context;
use super::ending::End;
use super::turn::make_timers;
use super::{descendants, terminate, timers};
use crate::cancel::{
    Advance, Cancellation, Phase, Request, RetryWatch, Step, count_retries, events,
    has_failed_cleanup, old_timers, retried_children,
};
use crate::command::{CompleteTurn, Ending, TimerDraft};
use crate::dispatch::{committed_history, will_be_suspended};
use crate::effects::{Effect, Reply};
use crate::history::event;
use crate::history::read::{Stored, read, timer_due};
use crate::instance::{Activity, Child, InboxKind, InboxMessage, Status, Timer};
use crate::key::InstanceKey;
use crate::lists::{self, map, queue};
use crate::tables::TableFault;

/// Starts a cancellation. A leased turn becomes stale, so that the history shows all calls that are open.
pub(crate) fn request(
    context: &mut Context<'_>,
    key: &InstanceKey,
    request: Request,
) -> Result<Reply, TableFault> {
    let (real, caller) = (context.real, context.caller.take());
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    if !instance.accepts_cancellation(request.force) {
        let phase = instance.cancellation.as_ref().map(|it| it.phase);
        if request.force && phase == Some(Phase::Stopping) {
            existing(context, key)?.request.force = true;
            cancel_children(context, key)?;
        }
        descendants::settle(context, key)?;
        return Ok(Reply::Done);
    }
    let instance = context.tables.instance_mut(key)?.expect("just read");
    let (force, status) = (request.force, instance.status);
    let new = || Box::new(Cancellation::new(real, request, caller));
    let cancellation = instance.cancellation.get_or_insert_with(new);
    cancellation.request.force |= force;
    (cancellation.phase, cancellation.unread) = (Phase::Requested, 0);
    cancellation.retry_watch = RetryWatch::Off;
    let (output, caller) = (
        cancellation.request.reason.clone(),
        cancellation.caller.clone(),
    );
    instance.touch(real);
    if status == Status::Pending {
        context.caller = caller;
        let terminated = event::execution_terminated(real, output.as_deref(), false);
        let terminated = context.name_caller(terminated);
        let request = terminate::Request {
            output,
            recurse: false,
            at_once: true,
        };
        terminate::end_now(context, key, Some(terminated), &request)?;
        return Ok(Reply::Done);
    }
    instance.turns += 1;
    if status.is_terminal() {
        cancel_children(context, key)?;
        descendants::settle(context, key)?;
    } else {
        context
            .effects
            .push(Effect::TurnVoided { key: key.clone() });
    }
    changed(context, key)?;
    Ok(Reply::Done)
}

/// Carries out a decision of the leader, unless it is stale.
pub(crate) fn advance(context: &mut Context<'_>, advance: Advance) -> Result<Reply, TableFault> {
    let key = &advance.key;
    let instance = context.tables.instance(key)?;
    let current = instance.filter(|it| {
        it.execution == advance.execution
            && it.turns == advance.turn
            && it.needs_cancellation_step()
    });
    let Some((instance, cancellation)) =
        current.and_then(|it| Some((it, it.cancellation.as_ref()?)))
    else {
        return Ok(Reply::Stale);
    };
    let (is_live, last_seq) = (!instance.status.is_terminal(), instance.last_seq);
    let has_stopped = cancellation.phase == Phase::Stopping && !instance.has_open_work();
    let is_requested = cancellation.phase == Phase::Requested;
    let is_deferred = cancellation.phase == Phase::Deferred;
    let is_watched = cancellation.retry_watch == RetryWatch::Due;
    let is_suspended = will_be_suspended(instance);
    match advance.step {
        Step::Stop { spared } if is_requested => {
            let mut open = BTreeSet::new();
            for seq in spared {
                let activity = map::get::<Activity>(context.tables, key, seq)?;
                open.extend(activity.map(|_| seq));
            }
            let cancellation = existing(context, key)?;
            (cancellation.phase, cancellation.spared) = (Phase::Stopping, open);
            cancellation.stopped_through = Some(last_seq);
            if is_live {
                cancel_children(context, key)?;
            }
        }
        Step::Postpone { timers } if is_live && (is_requested || has_stopped) => {
            let unread = match timers.is_empty() || is_suspended {
                true => 0,
                false => fire_first(context, key, &timers)?,
            };
            let cancellation = existing(context, key)?;
            (cancellation.phase, cancellation.unread) = (Phase::Postponed, unread);
        }
        Step::Defer if is_live && is_requested => defer(context, key)?,
        Step::Deliver { kept, replies } if has_stopped => deliver(context, key, kept, replies)?,
        Step::Proceed { watches: false, .. } if is_deferred => send_deferred(context, key)?,
        Step::Proceed { timers, watches } if is_watched => {
            let cancellation = existing(context, key)?;
            cancellation.retry_watch = watch_if(watches || cancellation.unread > 0);
            if !timers.is_empty() {
                timers::fire_early(context, key, &advance.execution, &timers)?;
            }
        }
        _ => return Ok(Reply::Stale),
    }
    changed(context, key)?;
    Ok(Reply::Done)
}

/// Defers a cancellation. The leader decides when its event is sent.
fn defer(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let cancellation = existing(context, key)?;
    (cancellation.phase, cancellation.retry_watch) = (Phase::Deferred, RetryWatch::Due);
    Ok(())
}

/// Sends the event of a deferred cancellation. It gets a turn of its own, ahead of the approvals and timers in the inbox.
fn send_deferred(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let notice = notice(context, key)?;
    let unread = inbox::bring_forward(context, key, Some(notice), |_| false)?;
    let cancellation = existing(context, key)?;
    (cancellation.unread, cancellation.retry_watch) = (unread, RetryWatch::Off);
    Ok(())
}

fn watch_if(watches: bool) -> RetryWatch {
    match watches {
        true => RetryWatch::On,
        false => RetryWatch::Off,
    }
}

/// Puts the event and the failures at the front of the inbox. Other messages wait until the orchestrator has reacted, so that an
/// approval does not let it continue.
fn deliver(
    context: &mut Context<'_>,
    key: &InstanceKey,
    kept: Vec<i32>,
    replies: Vec<Arc<str>>,
) -> Result<(), TableFault> {
    let (real, notice) = (context.real, notice(context, key)?);
    let (kept, replies) = (BTreeSet::from_iter(kept), BTreeSet::from_iter(replies));
    let is_notice = |it: &InboxMessage| events::is_notice(&it.event);
    let is_forced = existing(context, key)?.request.force;
    if is_forced {
        inbox::remove(context, key, is_notice)?;
    }
    let mut has_failed_calls = false;
    let mut unread = inbox::bring_forward(context, key, Some(notice.clone()), |message| {
        let failure = match read(&message.event) {
            Stored::TaskCompleted(id) | Stored::TaskFailed(id) if kept.contains(&id) => {
                return true;
            }
            Stored::Raised(name) if !replies.contains(&name) => None,
            _ => events::instead_of(&message.event, real),
        };
        has_failed_calls |= failure.is_some();
        failure.map(|it| message.event = it).is_some()
    })?;
    if is_forced && !has_failed_calls {
        // A single event after a caught failure looks like a deferred cancellation, which must not interrupt any wait.
        inbox::bring_forward(context, key, Some(notice), |it| is_notice(it))?;
        unread += 1;
    }
    let cancellation = existing(context, key)?;
    (cancellation.phase, cancellation.unread) = (Phase::Delivered, unread);
    cancellation.has_failed_calls = has_failed_calls;
    cancellation.retry_watch = watch_if(has_failed_calls);
    Ok(())
}

/// Fires the timers that have not fired yet, and moves the messages of all to the front of the inbox. Returns the number of messages there.
fn fire_first(
    context: &mut Context<'_>,
    key: &InstanceKey,
    ids: &[i32],
) -> Result<u32, TableFault> {
    let execution = context
        .tables
        .instance(key)?
        .expect("it is live")
        .execution
        .clone();
    timers::fire_early(context, key, &execution, ids)?;
    let ids = BTreeSet::from_iter(ids);
    inbox::bring_forward(
        context,
        key,
        None,
        |message| matches!(read(&message.event), Stored::TimerFired(id) if ids.contains(&id)),
    )
}

/// The part of a turn of a canceled instance that its cancellation follows.
#[derive(Clone, Copy)]
pub(crate) struct Reaction {
    consumed: u32,
    /// Whether the orchestrator has decided anything.
    has_acted: bool,
    /// Whether it has continued as new.
    is_renewed: bool,
}

impl Reaction {
    pub(crate) fn of(turn: &CompleteTurn) -> Self {
        let has_continued = turn
            .computed
            .as_ref()
            .is_some_and(|it| it.succession.is_some());
        let is_silent = turn.activities.is_empty()
            && turn.timers.is_empty()
            && turn.messages.is_empty()
            && turn.own_inbox.is_empty()
            && turn.ending.is_none();
        Self {
            consumed: turn.consumed,
            has_acted: has_continued || !is_silent,
            is_renewed: has_continued || matches!(turn.ending, Some(Ending::ContinuedAsNew { .. })),
        }
    }
}

/// Discards a turn in which the orchestrator has got only the event, and has ignored it. Returns whether it has.
///
/// The event stays out of the history. Otherwise, a listener that is deployed after a withdrawal would find it in a replay.
pub(crate) fn discard_ignored(
    context: &mut Context<'_>,
    turn: &CompleteTurn,
    reaction: Reaction,
) -> Result<bool, TableFault> {
    let cancellation = existing(context, &turn.key)?;
    let is_ignored = cancellation.phase == Phase::Delivered
        && !cancellation.has_failed_calls
        && !reaction.has_acted
        && reaction.consumed >= cancellation.unread;
    if is_ignored {
        cancellation.phase = Phase::Ignored;
        discard(context, turn)?;
    }
    Ok(is_ignored)
}

/// Discards a turn which shows that the cancellation should not have fired its timers early, and restores them. Returns whether it has.
///
/// The steps after a timer must not happen early. If it was taken for a backoff, the orchestrator has caught the failure, so the
/// cancellation is deferred.
pub(crate) fn discard_premature(
    context: &mut Context<'_>,
    turn: &CompleteTurn,
) -> Result<bool, TableFault> {
    let key = &turn.key;
    let cancellation = existing(context, key)?;
    let (phase, unread) = (cancellation.phase, cancellation.unread);
    let is_forced = cancellation.request.force;
    let computed = turn.computed.as_deref();
    let is_premature = match phase {
        _ if computed.is_some_and(|it| it.succession.is_some()) => false,
        Phase::Postponed if unread > 0 && !is_forced => {
            retries_in(context, turn)?.is_none_or(|it| it == 0 && turn.ending.is_none())
        }
        Phase::Delivered | Phase::CleaningUp => {
            follows_old_timer(context, turn)? && retries_in(context, turn)?.is_none()
        }
        _ => false,
    };
    if !is_premature {
        return Ok(false);
    }
    let count = unread.max(turn.consumed) as usize;
    let mut front: Vec<InboxMessage> = queue::take_front(context.tables, key, count)?;
    let early = Vec::from_iter(front.iter().filter_map(early_timer));
    front.retain(|it| early_timer(it).is_none());
    queue::prepend(context.tables, key, front)?;
    make_timers(context, key, &turn.execution, early)?;
    lists::spill_awaited(context.tables, key)?;
    let cancellation = existing(context, key)?;
    cancellation.unread = 0;
    let has_stopped_calls = cancellation.stopped_through.is_some();
    match phase {
        Phase::Postponed => {
            defer(context, key)?;
            // The leader would take the timer for a backoff again, and hold back the event.
            let instance = context.tables.instance(key)?.expect("it is live");
            let (last_seq, has_open_work) = (instance.last_seq, instance.has_open_work());
            if has_stopped_calls {
                // The results of these calls come first. No activity is open, so this only marks the restored timers.
                existing(context, key)?.stopped_through = Some(last_seq);
            } else if !has_open_work {
                send_deferred(context, key)?;
            }
        }
        Phase::Delivered => cancellation.phase = Phase::Ignored,
        _ => {}
    }
    discard(context, turn)?;
    Ok(true)
}

/// Returns the number of failed calls that a turn repeats; `None` if it also starts or sends anything else.
fn retries_in(context: &mut Context<'_>, turn: &CompleteTurn) -> Result<Option<usize>, TableFault> {
    let computed = turn.computed.as_deref();
    let framed = computed.map_or(turn.facts.len(), |it| it.history_bytes as usize);
    let history = committed_history(context.tables, &turn.key)?.unwrap_or_default();
    Ok(count_retries(&history, turn.facts.slice(..framed)))
}

/// Returns whether a turn has consumed a timer from before the cancellation that has fired early.
fn follows_old_timer(context: &mut Context<'_>, turn: &CompleteTurn) -> Result<bool, TableFault> {
    let (mut left, mut early) = (turn.consumed, Vec::<TimerDraft>::new());
    queue::visit(context.tables, &turn.key, |message: &InboxMessage| {
        if left == 0 {
            return ControlFlow::Break(());
        }
        left -= 1;
        early.extend(early_timer(message));
        ControlFlow::Continue(())
    })?;
    if early.is_empty() {
        return Ok(false);
    }
    let old = old_timers(&committed_history(context.tables, &turn.key)?.unwrap_or_default());
    Ok(early.iter().any(|it| old.contains(&it.timer_id)))
}

/// Returns the timer of a message if it has fired before it was due.
fn early_timer(message: &InboxMessage) -> Option<TimerDraft> {
    let (InboxKind::TimerFired { fire_at: fired_at }, Stored::TimerFired(timer_id)) =
        (message.kind, read(&message.event))
    else {
        return None;
    };
    let fire_at = timer_due(&message.event).filter(|it| *it > fired_at)?;
    Some(TimerDraft { timer_id, fire_at })
}

fn discard(context: &mut Context<'_>, turn: &CompleteTurn) -> Result<(), TableFault> {
    let (key, real) = (&turn.key, context.real);
    let instance = context.tables.instance_mut(key)?.expect("just changed");
    instance.turns += 1;
    instance.last_response_id = turn.computed.as_ref().map_or(0, |it| it.response_id);
    instance.touch(real);
    // A client that keeps the execution in memory has to read it again.
    context
        .effects
        .push(Effect::TurnVoided { key: key.clone() });
    changed(context, key)
}

/// Follows a committed turn.
pub(crate) fn follow_turn(
    context: &mut Context<'_>,
    key: &InstanceKey,
    reaction: Reaction,
) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?.expect("just changed");
    let (has_ended, is_terminating) = (instance.status.is_terminal(), instance.is_terminating());
    // A new generation has lost the results of the last one.
    let is_new = instance.history.events == 0;
    let has_children = !instance.children.is_empty();
    let cancellation = existing(context, key)?;
    cancellation.unread = match has_ended || is_new {
        true => 0,
        false => cancellation.unread.saturating_sub(reaction.consumed),
    };
    let is_read = cancellation.unread == 0;
    let is_renewed = reaction.is_renewed && !has_ended;
    if is_renewed {
        // No call of the new generation has been stopped.
        cancellation.stopped_through = None;
    }
    match cancellation.phase {
        _ if is_terminating => {}
        Phase::Postponed if is_read => {
            cancellation.phase = Phase::Requested;
            if has_ended {
                cancel_children(context, key)?;
            }
        }
        // The new generation may continue the cleanup, or the code may have swallowed the error. Only an operator can tell.
        Phase::Delivered | Phase::CleaningUp if is_renewed => {
            (cancellation.phase, cancellation.unread) = (Phase::Deferred, 0);
            cancellation.retry_watch = RetryWatch::Off;
        }
        Phase::Delivered | Phase::CleaningUp if reaction.has_acted => {
            cancellation.phase = Phase::CleaningUp;
            cancellation.retry_watch = match cancellation.retry_watch {
                RetryWatch::On if !has_ended && !is_new => RetryWatch::Due,
                _ => RetryWatch::Off,
            };
            if cancellation.retry_watch == RetryWatch::Due && has_children {
                cancel_retried_children(context, key)?;
            }
        }
        Phase::Deferred if cancellation.retry_watch == RetryWatch::On && !has_ended => {
            cancellation.retry_watch = RetryWatch::Due;
        }
        Phase::Delivered if is_read => {
            // Source: the .NET SDK does not end an orchestration while it has a timer.
            let unread = fire_all_first(context, key)?;
            let cancellation = existing(context, key)?;
            cancellation.unread = unread;
            if unread == 0 {
                cancellation.phase = Phase::Ignored;
            }
        }
        _ => {}
    }
    context
        .effects
        .push(Effect::CancellationChanged { key: key.clone() });
    Ok(())
}

/// Cancels the children with which the last turn retries canceled ones. This cannot wait for the leader: the message has to follow
/// the start directly, so that the child ends before its first turn.
fn cancel_retried_children(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let retried = retried_children(&committed_history(context.tables, key)?.unwrap_or_default());
    if retried.is_empty() {
        return Ok(());
    }
    let request = existing(context, key)?.request.clone();
    let instance = context.tables.instance(key)?.expect("it is live");
    let execution = instance.execution.clone();
    for (seq, child) in map::first::<Child>(context.tables, key, usize::MAX)? {
        if retried.contains(&child.task_id) {
            descendants::send_cancellation(
                context,
                key,
                (&execution, seq),
                child.instance,
                &request,
            );
        }
    }
    Ok(())
}

fn fire_all_first(context: &mut Context<'_>, key: &InstanceKey) -> Result<u32, TableFault> {
    let timers = map::first::<Timer>(context.tables, key, timers::SEARCHED_MAX)?;
    let mut ids = Vec::from_iter(timers.into_iter().map(|(_, it)| it.timer_id));
    queue::visit(context.tables, key, |message: &InboxMessage| {
        if matches!(message.kind, InboxKind::TimerFired { .. })
            && let Stored::TimerFired(id) = read(&message.event)
        {
            ids.push(id);
        }
        ControlFlow::Continue(())
    })?;
    match ids.is_empty() {
        true => Ok(0),
        false => fire_first(context, key, &ids),
    }
}

/// Turns the failure with which an orchestrator ends after a cancellation into a termination, unless a step of its cleanup has failed.
///
/// Source: the Python and JavaScript SDKs cannot read instances with the status `Canceled`.
pub(crate) fn adjust_end(
    context: &mut Context<'_>,
    key: &InstanceKey,
    end: &mut End,
) -> Result<(), TableFault> {
    if !matches!(end.status, Status::Failed | Status::Canceled) {
        return Ok(());
    }
    let cancellation = existing(context, key)?;
    let is_cause = matches!(cancellation.phase, Phase::Delivered | Phase::CleaningUp);
    let reason = cancellation.request.reason.clone();
    if end.status == Status::Failed {
        if !is_cause {
            return Ok(());
        }
        if has_failed_cleanup(&committed_history(context.tables, key)?.unwrap_or_default()) {
            return Ok(());
        }
    }
    (end.status, end.output, end.failure) = (Status::Terminated, reason, None);
    Ok(())
}

/// Notes that an activity has ended.
pub(crate) fn note_result(
    context: &mut Context<'_>,
    key: &InstanceKey,
    seq: u64,
) -> Result<(), TableFault> {
    if context
        .tables
        .instance(key)?
        .is_some_and(|it| it.cancellation.is_some())
    {
        existing(context, key)?.spared.remove(&seq);
    }
    Ok(())
}

/// Withdraws a cancellation that was ignored or deferred. Returns whether there was one.
pub(crate) fn withdraw(context: &mut Context<'_>, key: &InstanceKey) -> Result<bool, TableFault> {
    if !matches!(
        phase_if_running(context, key)?,
        Some(Phase::Ignored | Phase::Deferred)
    ) {
        return Ok(false);
    }
    let real = context.real;
    let instance = context.tables.instance_mut(key)?.expect("just read");
    instance.cancellation = None;
    // A leased turn may have the event.
    instance.turns += 1;
    instance.touch(real);
    let is_notice = |it: &InboxMessage| events::is_notice(&it.event);
    inbox::remove(context, key, is_notice)?;
    context
        .effects
        .push(Effect::TurnVoided { key: key.clone() });
    changed(context, key)?;
    Ok(true)
}

/// Offers the event again to an orchestrator that has ignored it, because its code may have a listener by now. Returns whether it has.
pub(crate) fn repeat(context: &mut Context<'_>, key: &InstanceKey) -> Result<bool, TableFault> {
    if phase_if_running(context, key)? != Some(Phase::Ignored) {
        return Ok(false);
    }
    let notice = notice(context, key)?;
    let notice = (existing(context, key)?.unread == 0).then_some(notice);
    let unread = inbox::bring_forward(context, key, notice, |it| events::is_notice(&it.event))?;
    let cancellation = existing(context, key)?;
    (cancellation.phase, cancellation.unread) = (Phase::Delivered, unread);
    changed(context, key)?;
    Ok(true)
}

/// Prepares an instance for a rewind that removes these events. Its cancellation ends, unless only its cleanup runs again.
pub(crate) fn before_rewind(
    context: &mut Context<'_>,
    key: &InstanceKey,
    (history, removed): (&[Bytes], &BTreeSet<usize>),
    late: &mut Vec<InboxMessage>,
) -> Result<(), TableFault> {
    let instance = context.tables.instance_mut(key)?.expect("being rewound");
    let Some(cancellation) = instance.cancellation.take() else {
        return Ok(());
    };
    late.retain(|it| !events::is_notice(&it.event));
    let stays =
        |(index, event): (usize, &Bytes)| events::is_notice(event) && !removed.contains(&index);
    let is_cleanup =
        cancellation.phase == Phase::CleaningUp && history.iter().enumerate().any(stays);
    instance.cancellation = is_cleanup.then_some(cancellation);
    Ok(())
}

fn phase_if_running(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Option<Phase>, TableFault> {
    let instance = context.tables.instance(key)?;
    let running = instance.filter(|it| it.effective_status() == Status::Running);
    Ok(running.and_then(|it| Some(it.cancellation.as_ref()?.phase)))
}

fn cancel_children(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let request = existing(context, key)?.request.clone();
    descendants::cancel_children(context, key, &request)
}

fn notice(context: &mut Context<'_>, key: &InstanceKey) -> Result<InboxMessage, TableFault> {
    let real = context.real;
    Ok(InboxMessage::event(events::notice(
        real,
        existing(context, key)?,
    )))
}

/// Tells the leader about a new phase.
fn changed(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    context
        .effects
        .push(Effect::CancellationChanged { key: key.clone() });
    context.offer_turn(key)
}

fn existing<'a>(
    context: &'a mut Context<'_>,
    key: &InstanceKey,
) -> Result<&'a mut Cancellation, TableFault> {
    let instance = context.tables.instance_mut(key)?;
    let cancellation = instance.and_then(|it| it.cancellation.as_deref_mut());
    Ok(cancellation.expect("the caller has found the cancellation"))
}
