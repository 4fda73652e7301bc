//! Commits a turn: consumes its messages, appends its events to the history, and starts what it asked for, all or
//! nothing. Also lets a client ask for a turn.

use bytes::{Bytes, BytesMut};
use longhaul_types::{ExecutionId, Feature, limits};

use super::context::Context;
use super::ending::{self, End, Parent, Recursion};
use super::rewind::withdrawn;
use super::{blobs, cancel, descendants, locks, removed, terminate, timers};
use crate::command::{ActivityDraft, CompleteTurn, Computed, Ending, Outgoing, TimerDraft};
use crate::early::Digest;
use crate::effects::{Effect, Reply};
use crate::history::{History, event, frame, framed_len};
use crate::instance::{
    Activity, Child, Dialect, Hold, InboxKind, InboxMessage, Instance, ParentLink, Status, Timer,
};
use crate::key::InstanceKey;
use crate::lists::{self, map, queue};
use crate::message::{Creation, Message, MessageBody};
use crate::tables::TableFault;
use crate::trace;

/// Makes a turn of a running instance due, so that a worker replays its history and sends any actions that are missing from it.
///
/// Rejects an instance whose history is written by clients, because these only run a turn that has a new event. An instance that
/// has ignored its cancellation gets that event again instead.
pub(crate) fn force(context: &mut Context<'_>, key: &InstanceKey) -> Result<Reply, TableFault> {
    if cancel::repeat(context, key)? {
        return Ok(Reply::Done);
    }
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    if instance.effective_status() != Status::Running || instance.dialect.is_written_by_clients() {
        return Ok(Reply::Rejected);
    }
    let instance = context.tables.instance_mut(key)?.expect("just read");
    instance.replay_pending = true;
    instance.touch(context.real);
    context.offer_turn(key)?;
    Ok(Reply::Done)
}

pub(crate) fn complete(
    context: &mut Context<'_>,
    mut turn: CompleteTurn,
) -> Result<Reply, TableFault> {
    let (real, legacy) = (context.real, context.legacy());
    let key = turn.key.clone();
    let Some(instance) = context.tables.instance_mut(&key)? else {
        return Ok(Reply::Stale);
    };
    let wanted = !instance.status.is_terminal()
        && instance.execution == turn.execution
        && instance.turns == turn.turn
        && instance.inbox.len() >= turn.consumed as usize
        && turn
            .early
            .is_none_or(|early| instance.inbox.front().map(Digest::of) == Some(early));
    if !wanted {
        return Ok(Reply::Stale);
    }

    let (before, custom_status) = (instance.status, instance.custom_status.clone());
    let was_terminating = instance.is_terminating();
    let reaction = instance
        .cancellation
        .as_ref()
        .map(|_| cancel::Reaction::of(&turn));
    if let Some(reaction) = reaction
        && (cancel::discard_ignored(context, &turn, reaction)?
            || cancel::discard_premature(context, &turn)?)
    {
        return Ok(Reply::Done);
    }
    let consumed: Vec<InboxMessage> =
        queue::take_front(context.tables, &key, turn.consumed as usize)?;
    let repeated = withdrawn::take_repeated(context, &key, &mut turn)?;
    let has_continued = turn
        .computed
        .as_ref()
        .is_some_and(|it| it.succession.is_some());
    let carried = match has_continued && !legacy.reorders_preserved_events() {
        true => take_own_events(&key, &mut turn.messages),
        false => Vec::new(),
    };
    let has_result = |it: &Outgoing| matches!(it, Outgoing::Parent(_));
    let parent = match &turn.computed {
        None => Parent::IsTold,
        Some(_) if turn.messages.iter().any(has_result) => Parent::IsToldByClient,
        Some(_) => Parent::GetsNoResult,
    };
    // A termination stops the instance's work, whether or not this turn has seen it, and even if the turn completes or fails the instance.
    let is_stopped = was_terminating && context.has(Feature::Descendants);
    let (episode, events, execution) = match turn.computed {
        None => {
            let instance = context.tables.instance_mut(&key)?.expect("just changed");
            instance.status = status_after(before, &consumed);
            instance.last_response_id = 0;
            set_custom_status(instance, turn.custom_status);
            let events = 1 + u64::from(turn.consumed) + u64::from(turn.fact_count);
            let episode = episode(&repeated.history, turn.started_at, &consumed);
            (episode, events, turn.execution)
        }
        Some(computed) => {
            let episode = repeated.history;
            let execution = take_over(
                context,
                &key,
                turn.execution,
                &turn.facts,
                *computed,
                turn.custom_status,
            )?;
            (episode, u64::from(turn.fact_count), execution)
        }
    };
    let instance = context.tables.instance_mut(&key)?.expect("just changed");
    let episode = match instance.custom_status != custom_status && !legacy.omits_status_marks() {
        true => event::mark_status_change(&episode).unwrap_or(episode),
        false => episode,
    };
    instance.replay_pending = false;
    instance.turns += 1;
    instance.turn_started_at = Some(turn.started_at);
    instance.touch(real);
    if turn.trace.is_some() {
        instance.trace = turn.trace;
    }
    let run = match events {
        0 => None,
        _ => instance
            .history
            .append(episode, events, limits::HISTORY_SEAL_BYTES),
    };
    let run = run.map(|run| {
        (
            instance.history_rows().clone(),
            instance.history.sealed - 1,
            run,
        )
    });
    if instance.custom_status != custom_status {
        blobs::bury_state(context, &key, custom_status.as_ref());
    }
    if let Some((rows, number, run)) = run {
        context.tables.put_history(&key, &rows, number, run);
    }

    if !carried.is_empty() {
        queue::prepend(context.tables, &key, carried)?;
    }
    for message in turn.own_inbox {
        queue::push_back(context.tables, &key, message)?;
    }

    if !is_stopped {
        schedule_activities(context, &key, &execution, &turn.facts, turn.activities)?;
    }
    if turn.ending.is_none() {
        make_timers(context, &key, &execution, turn.timers)?;
    }
    withdrawn::take_over(context, &key, repeated.actions)?;
    send(context, &key, turn.messages)?;
    terminate::pass_to_children(context, &key)?;
    match turn.ending {
        None => {}
        Some(Ending::Terminal {
            status,
            output,
            failure,
        }) => {
            let is_termination = is_stopped || status == Status::Terminated;
            let recursion =
                recursion(status, &consumed, output.as_ref()).filter(|_| is_termination);
            let mut end = End {
                status,
                output,
                failure,
                parent,
                is_termination,
            };
            if reaction.is_some() {
                cancel::adjust_end(context, &key, &mut end)?;
            }
            ending::end(context, &key, end, recursion)?;
        }
        Some(Ending::ContinuedAsNew {
            execution,
            version,
            input,
            carryover,
        }) => {
            if let Some(version) = version {
                context
                    .tables
                    .instance_mut(&key)?
                    .expect("just changed")
                    .version = Some(version);
            }
            continue_as_new(context, &key, execution, input, carryover)?;
        }
    }
    end_if_terminated(context, &key, &consumed)?;
    if let Some(reaction) = reaction {
        cancel::follow_turn(context, &key, reaction)?;
    }
    lists::spill_awaited(context.tables, &key)?;
    let after = context.tables.instance(&key)?.expect("just changed").status;
    if after != before && !after.is_terminal() {
        context
            .effects
            .push(Effect::StatusChanged { key: key.clone() });
    }
    context.offer_turn(&key)?;
    Ok(Reply::Done)
}

/// Removes the events that an instance sends to itself from `messages`, and returns them.
///
/// Source: Durable Functions carry unprocessed events into the next generation in this way. They arrived before those that
/// are in the inbox.
fn take_own_events(key: &InstanceKey, messages: &mut Vec<Outgoing>) -> Vec<InboxMessage> {
    let mut own = Vec::new();
    messages.retain(|outgoing| match outgoing {
        Outgoing::Message(Message {
            target,
            body: MessageBody::Event(event),
        }) if target == key => {
            own.push(InboxMessage::event(event.clone()));
            false
        }
        _ => true,
    });
    own
}

/// Ends an instance that has consumed a termination, if its worker has not.
fn end_if_terminated(
    context: &mut Context<'_>,
    key: &InstanceKey,
    consumed: &[InboxMessage],
) -> Result<(), TableFault> {
    if context.legacy().needs_worker_to_terminate() {
        return Ok(());
    }
    let Some(request) = consumed.iter().find_map(terminate::Request::of) else {
        return Ok(());
    };
    let is_live = context
        .tables
        .instance(key)?
        .is_some_and(|it| !it.status.is_terminal());
    match is_live {
        true => terminate::end_now(context, key, None, &request),
        false => Ok(()),
    }
}

/// Applies the further data of a turn that a client has computed. Returns the execution that the facts belong to.
fn take_over(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    facts: &Bytes,
    computed: Computed,
    custom_status: Option<Bytes>,
) -> Result<ExecutionId, TableFault> {
    let execution = match computed.succession {
        None => execution,
        Some(next) => {
            schedule_activities(context, key, &execution, facts, next.leftovers)?;
            renew(context, key, next.execution.clone(), next.input)?;
            let instance = context.tables.instance_mut(key)?.expect("just changed");
            instance.name = next.name;
            instance.version = next.version;
            instance.tags = next.tags;
            next.execution
        }
    };
    let instance = context.tables.instance_mut(key)?.expect("just changed");
    instance.status = computed.status;
    instance.last_response_id = computed.response_id;
    // A client that calls entities with external events needs external events as results, no matter which kind of
    // worker took the first turn.
    let is_classic = computed.dialect == Dialect::ClassicFramework;
    if is_classic || instance.turns == 0 || instance.dialect.is_written_by_clients() {
        instance.dialect = instance.dialect.max(computed.dialect);
    }
    instance.custom_status = custom_status.filter(|text| !text.is_empty());
    instance.custom_status_inherited = false;
    Ok(execution)
}

/// Returns what the turn adds to the history: OrchestratorStarted, the consumed messages and the decided events.
fn episode(
    facts: &Bytes,
    started_at: longhaul_types::Timestamp,
    consumed: &[InboxMessage],
) -> Bytes {
    let started = event::orchestrator_started(started_at);
    let lens = consumed.iter().map(|it| framed_len(it.event.len()));
    let consumed_len: usize = lens.sum();
    let mut episode =
        BytesMut::with_capacity(framed_len(started.len()) + consumed_len + facts.len());
    frame(&mut episode, &started);
    for message in consumed {
        frame(&mut episode, &message.event);
    }
    episode.extend_from_slice(facts);
    episode.freeze()
}

fn status_after(before: Status, consumed: &[InboxMessage]) -> Status {
    let begun = if before == Status::Pending {
        Status::Running
    } else {
        before
    };
    consumed
        .iter()
        .fold(begun, |status, message| match message.kind {
            InboxKind::Suspended => Status::Suspended,
            InboxKind::Resumed => Status::Running,
            InboxKind::Started
            | InboxKind::Terminated { .. }
            | InboxKind::TimerFired { .. }
            | InboxKind::Other => status,
        })
}

/// Sets the custom status. Workers send the complete value with each turn; absent or empty means none. A value from an
/// earlier generation stays until the current one has set its own.
fn set_custom_status(instance: &mut Instance, sent: Option<Bytes>) {
    match sent.filter(|text| !text.is_empty()) {
        Some(text) => {
            instance.custom_status = Some(text);
            instance.custom_status_inherited = false;
        }
        None if instance.custom_status_inherited => {}
        None => instance.custom_status = None,
    }
}

fn schedule_activities(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
    facts: &Bytes,
    drafts: Vec<ActivityDraft>,
) -> Result<(), TableFault> {
    let real = context.real;
    for draft in drafts {
        let start = draft.event_offset as usize;
        let event = facts.slice(start..start + draft.event_len as usize);
        let instance = context.tables.instance_mut(key)?.expect("just changed");
        let seq = instance.next_seq();
        let activity = Activity {
            task_id: draft.task_id,
            name: draft.name,
            version: draft.version,
            execution: execution.clone(),
            awaited_by: execution.clone(),
            event,
            scheduled_at: real,
        };
        context.effects.push(Effect::ActivityReady {
            key: key.clone(),
            seq,
            name: activity.name.clone(),
            version: activity.version.clone(),
        });
        instance.activities.inline.insert(seq, activity);
    }
    Ok(())
}

/// Creates timers. One that is due already fires immediately and is part of the next turn.
pub(super) fn make_timers(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
    drafts: Vec<TimerDraft>,
) -> Result<(), TableFault> {
    for TimerDraft { timer_id, fire_at } in drafts {
        let instance = context.tables.instance_mut(key)?.expect("just changed");
        let at = context.now.of_instance(instance.turn_started_at);
        if fire_at <= at {
            let fired = timers::fired(at, execution.clone(), timer_id, fire_at);
            queue::push_back(context.tables, key, fired)?;
            continue;
        }
        let seq = instance.next_seq();
        instance
            .timers
            .inline
            .insert(seq, Timer { timer_id, fire_at });
        let (key, execution) = (key.clone(), execution.clone());
        context.effects.push(Effect::TimerArmed {
            key,
            execution,
            seq,
            fire_at,
        });
    }
    Ok(())
}

fn send(
    context: &mut Context<'_>,
    key: &InstanceKey,
    messages: Vec<Outgoing>,
) -> Result<(), TableFault> {
    for outgoing in messages {
        match outgoing {
            Outgoing::Message(Message { target, body }) => {
                if let MessageBody::Event(event) = &body
                    && target != *key
                {
                    blobs::keep_sent(context, key.hub, event)?;
                }
                context.send(target, body);
            }
            Outgoing::Parent(end) => ending::tell_parent(context, key, end)?,
            Outgoing::Lock(section) => locks::request(context, key, section, Hold::Wanted)?,
            Outgoing::Unlock { section, entity } => locks::leave(context, key, &section, &entity)?,
            Outgoing::Child {
                key: child_key,
                task_id,
                mut creation,
            } => {
                let origin = descendants::origin_for_links(context, key)?;
                let instance = context.tables.instance_mut(key)?.expect("just changed");
                let seq = instance.next_seq();
                instance.children.inline.insert(
                    seq,
                    Child {
                        task_id,
                        instance: child_key.id.clone(),
                    },
                );
                if let Some(parent) = creation.parent.take() {
                    creation.parent = Some(
                        ParentLink {
                            seq,
                            origin,
                            ..(*parent).clone()
                        }
                        .into(),
                    );
                }
                context.send(child_key, MessageBody::Start(creation));
            }
        }
    }
    Ok(())
}

/// Returns the termination of the children, if the first consumed termination asks for it.
fn recursion(
    status: Status,
    consumed: &[InboxMessage],
    output: Option<&Bytes>,
) -> Option<Recursion> {
    let mut recursion = consumed
        .iter()
        .find_map(terminate::Request::of)?
        .recursion()?;
    if status == Status::Terminated {
        recursion.output = output.cloned();
    }
    Some(recursion)
}

/// Starts a new generation in the same record. Its inbox begins with ExecutionStarted and the events carried over.
fn continue_as_new(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    input: Option<Bytes>,
    carryover: Vec<Bytes>,
) -> Result<(), TableFault> {
    let real = context.real;
    renew(context, key, execution.clone(), input.clone())?;
    let legacy = context.legacy();
    let instance = context.tables.instance_mut(key)?.expect("just changed");
    // In one trace, the generations of an eternal orchestration would add spans without end.
    if let Some(previous) = instance.parent_trace.as_deref()
        && !legacy.starts_no_new_traces()
        && let Some(next) = trace::successor(previous, execution.as_str())
    {
        instance.parent_trace = Some(next);
    }
    let creation = Creation {
        execution: execution.clone(),
        name: instance.name.clone(),
        version: instance.version.clone(),
        input,
        scheduled_start: None,
        tags: instance.tags.clone(),
        parent: instance.parent.clone(),
        parent_trace: instance.parent_trace.clone(),
        request_fingerprint: instance.request_fingerprint,
    };
    instance.custom_status_inherited = instance.custom_status.is_some();
    let started = InboxMessage {
        kind: InboxKind::Started,
        execution: Some(execution),
        event: event::execution_started(real, &key.id, &creation),
    };
    let first = [started]
        .into_iter()
        .chain(carryover.into_iter().map(InboxMessage::event));
    queue::prepend(context.tables, key, first.collect())
}

/// Replaces the current generation with another one in the same record. Results for the old execution are dropped, and
/// messages for any execution stay. Scheduled activities still run, but their results will be dropped.
fn renew(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: ExecutionId,
    input: Option<Bytes>,
) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?.expect("just changed");
    let old_execution = instance.execution.clone();
    locks::release_all(context, key, &old_execution)?;
    blobs::bury_history(context, key)?;
    removed::make_way(context, key, &execution)?;
    let is_result = |message: &InboxMessage| message.execution.is_some();
    queue::remove_where(context.tables, key, is_result, |counts| counts.results)?;
    map::clear::<Timer>(context.tables, key)?;
    descendants::before_new_generation(context, key)?;
    let instance = context.tables.instance_mut(key)?.expect("just changed");
    let (rows, sealed) = (instance.history_rows().clone(), instance.history.sealed);
    instance.execution = execution;
    instance.input = input;
    instance.history = History::default();
    instance.rewound = false;
    instance.handover = None;
    instance.trace = None;
    context.tables.remove_history(key, &rows, sealed);
    Ok(())
}
