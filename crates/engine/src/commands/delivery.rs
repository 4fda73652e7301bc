//! Receives messages from other partitions, and delivers messages to their targets.

use longhaul_types::{ExecutionId, Feature, InstanceId, PartitionId};

use super::context::Context;
use super::{cancel, create, descendants, entity, locks, rewind, terminate};
use crate::cancel::{Request, reason_in};
use crate::effects::Reply;
use crate::entity::{INSTANCE_ENDED, INSTANCE_OPEN, Operation};
use crate::history::entity_event::{self, OperationText};
use crate::history::{event, failure};
use crate::instance::{Child, InboxKind, ParentLink};
use crate::key::InstanceKey;
use crate::lists::map;
use crate::message::{ChildEnd, Creation, Message, MessageBody};
use crate::split;
use crate::tables::TableFault;

/// Receives messages from another partition. Each number is delivered once and in order, so messages after a gap are
/// rejected.
pub(crate) fn receive(
    context: &mut Context<'_>,
    source: PartitionId,
    first: u64,
    messages: Vec<Message>,
) -> Result<Reply, TableFault> {
    let last = context
        .tables
        .partition()
        .received
        .get(&source)
        .copied()
        .unwrap_or(0);
    if first > last + 1 {
        return Ok(Reply::Received { through: last });
    }
    let mut through = last;
    for (number, message) in (first..).zip(messages) {
        if number > last {
            if !split::is_for_other_half(context.tables.partition(), &message.target) {
                deliver(context, message)?;
            }
            through = number;
        }
    }
    if through > last {
        context
            .tables
            .partition_mut()
            .received
            .insert(source, through);
    }
    Ok(Reply::Received { through })
}

/// Delivers one message. It is dropped if its target does not exist or runs another execution, or has ended and does not keep it
/// for a rewind.
pub(crate) fn deliver(context: &mut Context<'_>, message: Message) -> Result<(), TableFault> {
    let Message { target, body } = message;
    match body {
        MessageBody::Start(creation) => match creation.parent.clone() {
            Some(parent) => start_child(context, target, *creation, &parent),
            None => start_detached(context, target, *creation),
        },
        MessageBody::Rewind(child) => rewind::children::follow_parent(context, &target, *child),
        MessageBody::Operation {
            operation,
            sender,
            due,
        } => entity::enqueue(context, &target, operation, sender, due),
        MessageBody::Lock(request) => locks::arrive(context, &target, request),
        MessageBody::Unlock { section, owner } => locks::unlock(context, &target, &section, &owner),
        MessageBody::OperationResult { execution, event } => {
            context.push_result(&target, &execution, event)
        }
        MessageBody::LockGranted(section) => locks::granted(context, &target, &section),
        MessageBody::CheckCall(call) => rewind::calls::check(context, &target, call),
        MessageBody::CallChecked { call, is_pending } => {
            rewind::calls::checked(context, &target, *call, is_pending)
        }
        MessageBody::CheckInstance { entity } => check_instance(context, &target, entity),
        MessageBody::Event(event) => match reason_in(&event) {
            // A listener must not get the event while the calls that it would undo are running.
            Some(reason) if context.has(Feature::Cancellation) => {
                let request = Request {
                    reason,
                    force: false,
                };
                cancel::request(context, &target, request).map(drop)
            }
            _ => context
                .push_from_client(&target, InboxKind::Other, event)
                .map(drop),
        },
        MessageBody::Cancel { request, child_of } => {
            descendants::cancel_child(context, &target, child_of, request)
        }
        MessageBody::ChildEnded {
            execution,
            seq,
            end,
        } => child_ended(context, &target, &execution, seq, end),
        MessageBody::ChildReport(report) => descendants::receive(context, &target, *report),
        MessageBody::Terminate {
            output,
            recurse,
            only_child_of,
            at_once,
        } => {
            let request = terminate::Request {
                output,
                recurse,
                at_once,
            };
            match only_child_of {
                Some(child) => descendants::terminate_child(context, &target, child, request),
                None => terminate::request(context, &target, request).map(drop),
            }
        }
    }
}

/// Starts a child. An ended instance with the same id is replaced, because a retry starts a child again under its id.
/// If a live instance has the id, the parent gets a failure.
pub(crate) fn start_child(
    context: &mut Context<'_>,
    key: InstanceKey,
    creation: Creation,
    parent: &ParentLink,
) -> Result<(), TableFault> {
    if let Some(existing) = context.tables.instance(&key)? {
        if existing.status.is_terminal() {
            return create::replace(context, key, creation);
        } else if existing.parent.as_ref().is_some_and(|it| {
            (&it.instance, &it.execution, it.task_id)
                == (&parent.instance, &parent.execution, parent.task_id)
        }) {
            // The parent has started this child before, with the same action id. Its worker has one task of that id and
            // needs one result. If this is a retry of a child that was rewound by itself, only the new number still counts.
            if context.legacy().keeps_links_of_retried_children() {
                return Ok(());
            }
            return descendants::relink(context, &key, creation.parent);
        } else {
            let failure = event::failure_details(failure::ID_TAKEN, &id_is_taken(&key.id));
            let end = ChildEnd::Failed(failure);
            let body = MessageBody::ChildEnded {
                execution: parent.execution.clone(),
                seq: parent.seq,
                end,
            };
            context.send(InstanceKey::new(key.hub, parent.instance.clone()), body);
            return Ok(());
        }
    }
    create::insert(context, key, creation)
}

/// Returns whether a failure says that the start of the child with this id was rejected. The type alone does not tell, because a
/// child may fail with the rejection of a child of its own.
pub(crate) fn is_rejection_of(id: &InstanceId, details: &[u8]) -> bool {
    failure::is(details, failure::ID_TAKEN, &id_is_taken(id))
}

/// Returns the message with which the start of a child is rejected. Stored histories have it, so it must not change.
fn id_is_taken(id: &InstanceId) -> String {
    format!("an orchestration with the instance id '{id}' already exists and has not ended")
}

/// Starts an orchestration for an entity. If a live instance has the id, nothing happens, because no parent waits for a
/// failure.
fn start_detached(
    context: &mut Context<'_>,
    key: InstanceKey,
    creation: Creation,
) -> Result<(), TableFault> {
    match context.tables.instance(&key)? {
        Some(existing) if !existing.status.is_terminal() => Ok(()),
        Some(_) => create::replace(context, key, creation),
        None => create::insert(context, key, creation),
    }
}

/// Signals to an entity whether an instance is still open.
pub(super) fn check_instance(
    context: &mut Context<'_>,
    key: &InstanceKey,
    entity: InstanceId,
) -> Result<(), TableFault> {
    let instance = context.tables.instance(key)?;
    let is_open = instance.is_some_and(|it| !it.status.is_terminal());
    let text = OperationText {
        request_id: "",
        operation: if is_open {
            INSTANCE_OPEN
        } else {
            INSTANCE_ENDED
        },
        scheduled: None,
        input: Some(key.id.as_str().as_bytes()),
        target: entity.as_str(),
    };
    let operation = Operation {
        caller: None,
        request_id: text.request_id.into(),
        event: entity_event::operation_signaled(event::INBOUND, context.real, text),
    };
    let body = MessageBody::Operation {
        operation,
        sender: None,
        due: None,
    };
    context.send(InstanceKey::new(key.hub, entity), body);
    Ok(())
}

fn child_ended(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: &ExecutionId,
    seq: u64,
    end: ChildEnd,
) -> Result<(), TableFault> {
    let at = context.real;
    descendants::note_result(context, key, (execution, seq))?;
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(());
    };
    if instance.status.is_terminal() || instance.execution != *execution {
        return Ok(());
    }
    let Some(child) = map::remove_if::<Child>(context.tables, key, seq, |_| true)? else {
        return Ok(());
    };
    let event = match end {
        ChildEnd::Completed(result) => event::child_completed(at, child.task_id, result.as_deref()),
        ChildEnd::Failed(failure) => event::child_failed(at, child.task_id, &failure),
    };
    context.push_result(key, execution, event)
}
