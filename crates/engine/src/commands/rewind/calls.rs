//! Finds out what has become of the entity calls that had no result when their orchestration was rewound.
//!
//! Sending such a call again could run it twice, because its result may be on its way. So the new execution asks first:
//!
//! ```text
//! orchestration                         entity
//!       │ ── CheckCall ───────────────►   │    if it still has the call, the result will go to the new execution
//!       │ ◄─ Answer, to the old one ───   │    if it has run the call; a success is taken over
//!       │ ◄─ CallChecked ──────────────   │
//!       │ ── Operation ───────────────►   │    only if neither has happened
//! ```
//!
//! Messages between the two arrive in order, so a result cannot arrive after the reply that the call is no longer pending. The
//! orchestration has no turn meanwhile, so that its later operations cannot overtake a call that is sent again.

use bytes::Bytes;

use super::super::context::Context;
use super::super::entity;
use super::actions::key_of_success;
use crate::instance::{Instance, ResultKey, Status};
use crate::key::InstanceKey;
use crate::message::{CheckedCall, MessageBody};
use crate::tables::TableFault;

/// Makes sure that the current execution gets a result of a call that an earlier one has sent.
pub(super) fn resume(
    context: &mut Context<'_>,
    key: &InstanceKey,
    call: CheckedCall,
) -> Result<(), TableFault> {
    if context.legacy().resends_open_calls() {
        send(context, key, call);
        return Ok(());
    }
    let instance = context.tables.instance_mut(key)?.expect("it is rewound");
    instance.edit_handover(|it| it.unchecked_calls.insert(call.operation.request_id.clone()));
    let entity = InstanceKey::new(key.hub, call.entity.clone());
    context.send(entity, MessageBody::CheckCall(Box::new(call)));
    Ok(())
}

/// Tells a rewound caller whether the entity still has its call.
pub(crate) fn check(
    context: &mut Context<'_>,
    key: &InstanceKey,
    call: Box<CheckedCall>,
) -> Result<(), TableFault> {
    let Some(caller) = call.operation.caller.clone() else {
        return Ok(());
    };
    let is_pending = context.tables.entity(key)?.is_some()
        && entity::asked_before(context, key, &call.operation, Some(&caller))?;
    let reply = MessageBody::CallChecked { call, is_pending };
    context.send(InstanceKey::new(key.hub, caller.instance), reply);
    Ok(())
}

/// Handles the entity's reply, and sends the call again if it is neither pending nor known to have succeeded.
pub(crate) fn checked(
    context: &mut Context<'_>,
    key: &InstanceKey,
    call: CheckedCall,
    is_pending: bool,
) -> Result<(), TableFault> {
    let (caller, request_id) = (&call.operation.caller, &call.operation.request_id);
    let is_caller = |it: &&mut Instance| {
        let caller = caller.as_ref();
        caller.is_some_and(|caller| caller.execution == it.execution)
    };
    let Some(instance) = context.tables.instance_mut(key)?.filter(is_caller) else {
        return Ok(());
    };
    if !instance.edit_handover(|it| it.unchecked_calls.remove(request_id)) {
        return Ok(());
    }
    if !is_pending && instance.status != Status::Terminated {
        send(context, key, call);
    }
    context.offer_turn(key)
}

/// Returns whether a result for an earlier execution is the success of an unchecked call, which then counts as checked.
pub(crate) fn take_result(instance: &mut Instance, event: &Bytes) -> bool {
    match instance
        .handover
        .as_ref()
        .and_then(|_| key_of_success(event))
    {
        Some(ResultKey::Call(id)) => instance.edit_handover(|it| it.unchecked_calls.remove(&id)),
        Some(ResultKey::Activity(_)) | None => false,
    }
}

fn send(context: &mut Context<'_>, key: &InstanceKey, call: CheckedCall) {
    let body = MessageBody::Operation {
        sender: call.operation.caller.clone(),
        operation: call.operation,
        due: call.due,
    };
    context.send(InstanceKey::new(key.hub, call.entity), body);
}
