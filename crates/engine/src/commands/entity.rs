//! Applies commands for entities: queues, schedules and completes operations, and deletes entities.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use longhaul_types::Timestamp;

use super::context::Context;
use super::{blobs, locks};
use crate::batch::visit_ready;
use crate::command::{CompleteBatch, DueOperation, StateChange};
use crate::effects::{Effect, Reply};
use crate::entity::{Caller, Entity, Failures, Operation, Queued, Scheduled};
use crate::history::entity_event;
use crate::history::event;
use crate::key::InstanceKey;
use crate::lists::{self, map, queue};
use crate::message::MessageBody;
use crate::tables::TableFault;

/// An operation that is due within this time is queued immediately. Source: clocks of clients differ from the server's.
const DUE_TOLERANCE: Duration = Duration::from_millis(100);

/// Queues a client's signal. A repetition of a recent request is ignored.
pub(crate) fn signal(
    context: &mut Context<'_>,
    key: &InstanceKey,
    request_id: Arc<str>,
    event: Bytes,
    due: Option<Timestamp>,
) -> Result<Reply, TableFault> {
    let at = context.real;
    let entity = entity_or_new(context, key)?;
    let expiry = entity.expires_at();
    if entity.remember(at, &request_id) {
        let operation = Operation {
            caller: None,
            request_id,
            event,
        };
        enqueue(context, key, operation, None, due)?;
        arm_expiry(context, key, expiry)?;
    }
    Ok(Reply::Done)
}

/// Adds an operation to the scheduled ones if it is not due yet, to the owner's lane if its sender holds the lock, and
/// to the queue otherwise.
pub(crate) fn enqueue(
    context: &mut Context<'_>,
    key: &InstanceKey,
    operation: Operation,
    sender: Option<Caller>,
    due: Option<Timestamp>,
) -> Result<(), TableFault> {
    let at = context.real;
    entity_or_new(context, key)?;
    if asked_before(context, key, &operation, sender.as_ref())? {
        return Ok(());
    }
    let entity = context.tables.entity_mut(key)?.expect("created if missing");
    if let Some(due) = due.filter(|due| *due > at + DUE_TOLERANCE) {
        entity.last_seq += 1;
        let seq = entity.last_seq;
        let scheduled = Scheduled {
            due,
            operation,
            sender,
        };
        entity.scheduled.inline.insert(seq, scheduled);
        map::spill::<Scheduled>(context.tables, key)?;
        let key = key.clone();
        context
            .effects
            .push(Effect::OperationArmed { key, seq, due });
        return Ok(());
    }
    if entity.is_locked_by(sender.as_ref()) {
        queue::push_back(context.tables, key, operation)?;
    } else if !overtakes_lock_request(context, key, &operation)? {
        queue::push_back(context.tables, key, Queued::Operation(operation))?;
    }
    offer(context, key)
}

/// Queues a call in front of a lock request of its caller, and returns whether there is one. Behind it, the call would run
/// only after the caller has left its critical section, while the caller waits for the call inside.
fn overtakes_lock_request(
    context: &mut Context<'_>,
    key: &InstanceKey,
    operation: &Operation,
) -> Result<bool, TableFault> {
    let Some(caller) = &operation.caller else {
        return Ok(false);
    };
    let is_wanted_by_caller =
        |queued: &Queued| matches!(queued, Queued::Lock(it) if it.section.is_of(caller));
    queue::edit_indexed(context.tables, key, caller.lock_hash(), |entries| {
        let Some(index) = entries.iter().position(is_wanted_by_caller) else {
            return ControlFlow::Continue(());
        };
        entries.insert(index, Queued::Operation(operation.clone()));
        ControlFlow::Break(())
    })
}

/// Handles a call that a rewound orchestration repeats. If the call is still pending, it keeps its position, and its
/// result goes to the new execution. Returns whether it was pending.
pub(crate) fn asked_before(
    context: &mut Context<'_>,
    key: &InstanceKey,
    again: &Operation,
    sender: Option<&Caller>,
) -> Result<bool, TableFault> {
    let (Some(caller), Some(hash)) = (&again.caller, again.call_hash()) else {
        return Ok(false);
    };
    let is_meant = |known: &Operation| {
        let same_caller = |it: &Caller| it.instance == caller.instance;
        known.request_id == again.request_id && known.caller.as_ref().is_some_and(same_caller)
    };
    let replace = |known: &mut Operation| {
        if !is_meant(known) {
            return ControlFlow::Continue(());
        }
        known.clone_from(again);
        ControlFlow::Break(())
    };
    let in_lane = |entries: &mut VecDeque<Operation>| entries.iter_mut().try_for_each(replace);
    let in_queue = |entries: &mut VecDeque<Queued>| {
        entries.iter_mut().try_for_each(|queued| match queued {
            Queued::Operation(known) => replace(known),
            Queued::Lock(_) => ControlFlow::Continue(()),
        })
    };
    if queue::edit_indexed(context.tables, key, hash, in_lane)?
        || queue::edit_indexed(context.tables, key, hash, in_queue)?
    {
        return Ok(true);
    }
    let entity = context.tables.entity_mut(key)?.expect("just seen");
    let mut scheduled = entity.scheduled.inline.values_mut();
    let Some(known) = scheduled.find(|known| is_meant(&known.operation)) else {
        return Ok(false);
    };
    known.operation.clone_from(again);
    known.sender = sender.cloned();
    Ok(true)
}

/// Queues scheduled operations that are due. One that is not due by the real time is armed again.
pub(crate) fn release(
    context: &mut Context<'_>,
    due: Vec<DueOperation>,
) -> Result<Reply, TableFault> {
    let at = context.real;
    for DueOperation { key, seq } in due {
        let mut later = None;
        let is_due = |scheduled: &Scheduled| {
            later = Some(scheduled.due).filter(|due| *due > at);
            later.is_none()
        };
        if let Some(scheduled) = map::remove_if(context.tables, &key, seq, is_due)? {
            enqueue(context, &key, scheduled.operation, scheduled.sender, None)?;
        }
        context
            .effects
            .extend(later.map(|due| Effect::OperationArmed { key, seq, due }));
    }
    Ok(Reply::Done)
}

/// Commits a batch: removes its operations from the queue, stores the new state, and sends the results and messages.
pub(crate) fn complete(
    context: &mut Context<'_>,
    batch: CompleteBatch,
) -> Result<Reply, TableFault> {
    let at = context.real;
    let key = batch.key;
    let count = batch.responses.len();
    if context
        .tables
        .entity(&key)?
        .is_none_or(|it| it.batches != batch.batch)
        || !has_ready(context, &key, count)?
    {
        return Ok(Reply::Stale);
    }
    let legacy = context.legacy();
    let entity = context.tables.entity_mut(&key)?.expect("just seen");
    let expiry = entity.expires_at();
    // An entity that deletes itself begins anew.
    if entity.state.is_some() && batch.state == StateChange::Set(None) {
        entity.failures = Failures::default();
    }
    if !legacy.forgets_entity_failures() {
        entity.failures.add(&batch.failures);
    }
    entity.batches += 1;
    entity.last_response_id = batch.response_id;
    entity.modified_at = Some(at);
    let is_locked = entity.lock.is_some();
    if let StateChange::Set(state) = batch.state {
        let replaced = std::mem::replace(&mut entity.state, state);
        blobs::bury_state(context, &key, replaced.as_ref());
    }
    let done: Vec<Operation> = match is_locked {
        true => queue::take_front(context.tables, &key, count)?,
        false => {
            let done = queue::take_front::<Queued>(context.tables, &key, count)?;
            done.into_iter()
                .filter_map(Queued::into_operation)
                .collect()
        }
    };
    for (operation, event) in done.into_iter().zip(batch.responses) {
        if let Some(caller) = operation.caller.filter(|_| !event.is_empty()) {
            respond(context, &key, caller, event);
        }
    }
    for message in batch.messages {
        context.send(message.target, message.body);
    }
    if !batch.failures.is_empty() {
        context.effects.push(Effect::OperationsFailed {
            key: key.clone(),
            failures: batch.failures,
        });
    }
    arm_expiry(context, &key, expiry)?;
    offer(context, &key)?;
    Ok(Reply::Done)
}

/// Returns whether the entity can run this many operations now.
fn has_ready(
    context: &mut Context<'_>,
    key: &InstanceKey,
    count: usize,
) -> Result<bool, TableFault> {
    let entity = context.tables.entity(key)?.expect("just seen");
    if entity.lock.is_some() {
        return Ok(entity.owner_lane.len() >= count);
    }
    if entity.queue.counts().locks == 0 {
        return Ok(entity.queue.len() >= count);
    }
    let mut ready = 0;
    visit_ready(context.tables, key, |_| {
        ready += 1;
        match ready < count {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    })?;
    Ok(ready >= count)
}

fn respond(context: &mut Context<'_>, key: &InstanceKey, caller: Caller, event: Bytes) {
    let body = MessageBody::OperationResult {
        execution: caller.execution,
        event,
    };
    context.send(InstanceKey::new(key.hub, caller.instance), body);
}

/// Adds an [`Effect::ExpiryArmed`] for the time at which the record may be deleted, unless that time is still `before`,
/// for which it was armed already.
fn arm_expiry(
    context: &mut Context<'_>,
    key: &InstanceKey,
    before: Option<Timestamp>,
) -> Result<(), TableFault> {
    let expiry = context.tables.entity(key)?.and_then(Entity::expires_at);
    if let Some(at) = expiry.filter(|_| expiry != before) {
        let key = key.clone();
        context.effects.push(Effect::ExpiryArmed { key, at });
    }
    Ok(())
}

/// Gives a free entity to the lock request at the head of its queue, then reports a batch if one is ready. Deletes the
/// record if it is empty and has expired.
pub(crate) fn offer(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    locks::take_next(context, key)?;
    context.touch(key);
    let at = context.real;
    let Some(entity) = context.tables.entity(key)? else {
        return Ok(());
    };
    if entity.batch_ready() {
        context
            .effects
            .push(Effect::BatchReady { key: key.clone() });
        return Ok(());
    }
    if entity.may_go(at) {
        context.tables.remove_entity(key);
    }
    Ok(())
}

/// Deletes the records of entities that are empty and have expired. If an expiry has moved since it was armed, it was
/// armed again then. An entity that is not empty is deleted with its last operation or lock, or its expiry moves.
pub(crate) fn expire(
    context: &mut Context<'_>,
    keys: Vec<InstanceKey>,
) -> Result<Reply, TableFault> {
    for key in keys {
        offer(context, &key)?;
    }
    Ok(Reply::Done)
}

/// Deletes an entity's state, operations and failures. Callers of these operations get a failure. Lock requests stay in the queue
/// and are granted in order. Returns whether there was anything to delete.
///
/// The record stays until it expires, because of its count of batches: the response to a batch that was leased before the
/// purge must not be accepted for a later one.
pub(crate) fn purge(context: &mut Context<'_>, key: &InstanceKey) -> Result<bool, TableFault> {
    let at = context.real;
    let existed = context.tables.entity(key)?.is_some_and(|it| !it.is_empty());
    if !existed {
        forget_failures(context, key)?;
        return Ok(false);
    }
    let entity = context.tables.entity_mut(key)?.expect("just seen");
    let expiry = entity.expires_at();
    let state = entity.state.take();
    entity.lock = None;
    entity.failures = Failures::default();
    entity.batches += 1;
    entity.modified_at = Some(at);
    blobs::bury_state(context, key, state.as_ref());
    let calls = drop_operations(context, key)?;
    context
        .effects
        .push(Effect::BatchVoided { key: key.clone() });
    let message = format!(
        "the entity '{}' was purged before it ran the operation",
        key.id
    );
    let failure = event::failure_details("EntityPurged", &message);
    for (caller, request_id) in calls {
        let failed = entity_event::operation_failed(at, &request_id, &failure);
        respond(context, key, caller, failed);
    }
    arm_expiry(context, key, expiry)?;
    offer(context, key)?;
    Ok(true)
}

/// Deletes the failures of an entity that has nothing else.
fn forget_failures(context: &mut Context<'_>, key: &InstanceKey) -> Result<(), TableFault> {
    let entity = context.tables.entity(key)?;
    if entity.is_none_or(|it| it.failures.is_empty()) {
        return Ok(());
    }
    let entity = context.tables.entity_mut(key)?.expect("just seen");
    let expiry = entity.expires_at();
    entity.failures = Failures::default();
    arm_expiry(context, key, expiry)?;
    offer(context, key)
}

/// Removes all operations of an entity. Returns the callers and request ids of the calls among them.
fn drop_operations(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Vec<(Caller, Arc<str>)>, TableFault> {
    let (mut calls, mut requests) = (Vec::new(), Vec::new());
    let mut note = |operation: &Operation| {
        calls.extend(
            operation
                .caller
                .clone()
                .map(|caller| (caller, operation.request_id.clone())),
        );
        ControlFlow::Continue(())
    };
    queue::visit(context.tables, key, &mut note)?;
    queue::visit(context.tables, key, |queued: &Queued| match queued {
        Queued::Operation(operation) => note(operation),
        Queued::Lock(_) => {
            requests.push(queued.clone());
            ControlFlow::Continue(())
        }
    })?;
    let scheduled = &context.tables.entity(key)?.expect("just seen").scheduled;
    // Only signals are in rows.
    let _ = scheduled
        .inline
        .values()
        .try_for_each(|it| note(&it.operation));
    lists::remove_all(context.tables, key)?;
    queue::prepend(context.tables, key, requests)?;
    Ok(calls)
}

pub(crate) fn entity_or_new<'a>(
    context: &'a mut Context<'_>,
    key: &InstanceKey,
) -> Result<&'a mut Entity, TableFault> {
    if context.tables.entity(key)?.is_none() {
        let entity = Entity::new(context.real);
        context.tables.put_entity(key.clone(), entity);
    }
    Ok(context.tables.entity_mut(key)?.expect("created if missing"))
}
