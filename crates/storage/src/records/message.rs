//! Encoding of messages between instances and entities. They are rows of the outbox, and parts of commands.

use bytes::{BufMut, Bytes};
use longhaul_engine::command::Undo;
use longhaul_engine::message::{CheckedCall, ChildEnd, Message, MessageBody, RewindChild};
use longhaul_proto::storage::v1 as wire;
use wire::message as m;
use wire::message::child_ended::End;
use wire::message::{Body, ChildEnded, ChildOf, Completed, Terminate};

use super::values::{
    execution, execution_to_wire, instance_id, instance_id_to_wire, key, key_to_wire,
    optional_timestamp, required, text, text_to_wire, timestamp_to_wire,
};
use super::{Corrupt, cancellation, creation, entity, envelope, lineage};

/// Appends the record of `message`.
pub fn put_message(message: &Message, out: &mut impl BufMut) {
    envelope::put(&to_wire(message), out);
}

/// Decodes a message from a record.
///
/// # Errors
/// [`Corrupt`] says what is wrong with the record.
pub fn decode_message(record: Bytes) -> Result<Message, Corrupt> {
    from_wire(envelope::open(record)?)
}

pub(super) fn to_wire(message: &Message) -> wire::Message {
    let body = match &message.body {
        MessageBody::Start(creation) => Body::Start(creation::to_wire(creation)),
        MessageBody::Event(event) => Body::EncodedEvent(event.clone()),
        MessageBody::ChildEnded {
            execution,
            seq,
            end,
        } => Body::ChildEnded(ChildEnded {
            execution_id: execution_to_wire(execution),
            seq: *seq,
            end: Some(match end {
                ChildEnd::Completed(output) => End::Completed(Completed {
                    output: output.clone(),
                }),
                ChildEnd::Failed(failure) => End::EncodedFailure(failure.clone()),
            }),
        }),
        MessageBody::ChildReport(report) => Body::ChildReport(lineage::report_to_wire(report)),
        MessageBody::Terminate {
            output,
            recurse,
            only_child_of,
            at_once,
        } => Body::Terminate(Terminate {
            at_once: *at_once,
            output: output.clone(),
            recurse: *recurse,
            only_child_of: only_child_of
                .as_ref()
                .map(|(parent, execution, seq)| ChildOf {
                    parent_id: instance_id_to_wire(parent),
                    execution_id: execution_to_wire(execution),
                    seq: *seq,
                }),
        }),
        MessageBody::Rewind(child) => {
            let rewind = m::RewindChild {
                reason: child.reason.clone(),
                creation: Some(creation::to_wire(&child.creation)),
                failed: child.failed,
                previous_task_id: child.previous_task_id,
                reopen: child.reopen,
                drop_kept_events: child.drop_kept_events,
                previous_execution_id: execution_to_wire(&child.previous),
            };
            match child.undo {
                Undo::EveryFailure => Body::Rewind(rewind),
                Undo::UnhandledFailures => Body::RewindUnhandled(rewind),
            }
        }
        MessageBody::Operation {
            operation,
            sender,
            due,
        } => Body::Operation(m::Operation {
            operation: Some(entity::operation_to_wire(operation)),
            sender: sender.as_ref().map(entity::caller_to_wire),
            due: due.map(timestamp_to_wire),
        }),
        MessageBody::Lock(request) => Body::Lock(entity::lock_request_to_wire(request)),
        MessageBody::Unlock { section, owner } => Body::Unlock(m::Unlock {
            section_id: text_to_wire(section),
            owner: Some(entity::caller_to_wire(owner)),
        }),
        MessageBody::OperationResult { execution, event } => Body::Answer(m::Answer {
            execution_id: execution_to_wire(execution),
            encoded_event: event.clone(),
        }),
        MessageBody::Cancel {
            request,
            child_of: (parent, execution, seq),
        } => Body::Cancel(m::Cancel {
            request: Some(cancellation::request_to_wire(request)),
            child_of: Some(ChildOf {
                parent_id: instance_id_to_wire(parent),
                execution_id: execution_to_wire(execution),
                seq: *seq,
            }),
        }),
        MessageBody::LockGranted(section) => Body::LockGranted(entity::section_to_wire(section)),
        MessageBody::CheckInstance { entity } => Body::CheckInstance(instance_id_to_wire(entity)),
        MessageBody::CheckCall(call) => Body::CheckCall(call_to_wire(call)),
        MessageBody::CallChecked { call, is_pending } => Body::CallChecked(m::CallChecked {
            call: Some(call_to_wire(call)),
            pending: *is_pending,
        }),
    };
    wire::Message {
        target: Some(key_to_wire(&message.target)),
        body: Some(body),
    }
}

pub(super) fn from_wire(message: wire::Message) -> Result<Message, Corrupt> {
    let body = match required(message.body, "message body")? {
        Body::Start(start) => MessageBody::Start(Box::new(creation::from_wire(Some(start))?)),
        Body::EncodedEvent(event) => MessageBody::Event(event),
        Body::ChildEnded(ended) => MessageBody::ChildEnded {
            execution: execution(&ended.execution_id)?,
            seq: ended.seq,
            end: match required(ended.end, "end of the child")? {
                End::Completed(completed) => ChildEnd::Completed(completed.output),
                End::EncodedFailure(failure) => ChildEnd::Failed(failure),
            },
        },
        Body::ChildReport(report) => MessageBody::ChildReport(lineage::report(report)?),
        Body::Terminate(terminate) => MessageBody::Terminate {
            output: terminate.output,
            recurse: terminate.recurse,
            at_once: terminate.at_once,
            only_child_of: terminate.only_child_of.map(child_of).transpose()?,
        },
        Body::Cancel(cancel) => MessageBody::Cancel {
            request: cancellation::request(cancel.request)?,
            child_of: child_of(required(cancel.child_of, "child")?)?,
        },
        Body::Rewind(child) => rewind(child, Undo::EveryFailure)?,
        Body::RewindUnhandled(child) => rewind(child, Undo::UnhandledFailures)?,
        Body::Operation(message) => MessageBody::Operation {
            operation: entity::operation(required(message.operation, "operation")?)?,
            sender: message.sender.map(entity::caller).transpose()?,
            due: optional_timestamp(message.due, "due")?,
        },
        Body::Lock(request) => MessageBody::Lock(entity::lock_request(request)?),
        Body::Unlock(unlock) => MessageBody::Unlock {
            section: text(&unlock.section_id, "critical section id")?,
            owner: entity::caller(required(unlock.owner, "owner")?)?,
        },
        Body::Answer(result) => MessageBody::OperationResult {
            execution: execution(&result.execution_id)?,
            event: result.encoded_event,
        },
        Body::LockGranted(section) => MessageBody::LockGranted(entity::section(section)?),
        Body::CheckInstance(entity) => MessageBody::CheckInstance {
            entity: instance_id(&entity)?,
        },
        Body::CheckCall(checked) => MessageBody::CheckCall(call(checked)?),
        Body::CallChecked(reply) => MessageBody::CallChecked {
            call: call(required(reply.call, "call")?)?,
            is_pending: reply.pending,
        },
    };
    Ok(Message {
        target: key(message.target)?,
        body,
    })
}

type ChildName = (longhaul_types::InstanceId, longhaul_types::ExecutionId, u64);

fn rewind(child: m::RewindChild, undo: Undo) -> Result<MessageBody, Corrupt> {
    Ok(MessageBody::Rewind(Box::new(RewindChild {
        reason: child.reason,
        creation: creation::from_wire(child.creation)?,
        previous: execution(&child.previous_execution_id)?,
        previous_task_id: child.previous_task_id,
        failed: child.failed,
        undo,
        reopen: child.reopen,
        drop_kept_events: child.drop_kept_events,
    })))
}

fn call_to_wire(call: &CheckedCall) -> m::CheckedCall {
    m::CheckedCall {
        entity_id: instance_id_to_wire(&call.entity),
        operation: Some(entity::operation_to_wire(&call.operation)),
        due: call.due.map(timestamp_to_wire),
    }
}

fn call(call: m::CheckedCall) -> Result<Box<CheckedCall>, Corrupt> {
    Ok(Box::new(CheckedCall {
        entity: instance_id(&call.entity_id)?,
        operation: entity::operation(required(call.operation, "operation")?)?,
        due: optional_timestamp(call.due, "due")?,
    }))
}

fn child_of(child: ChildOf) -> Result<ChildName, Corrupt> {
    Ok((
        instance_id(&child.parent_id)?,
        execution(&child.execution_id)?,
        child.seq,
    ))
}
