//! Suspends and resumes instances.

use super::cancel;
use super::context::Context;
use crate::dispatch::will_be_suspended;
use crate::effects::{Effect, Reply};
use crate::history::event;
use crate::instance::InboxKind;
use crate::key::InstanceKey;
use crate::tables::TableFault;

/// Suspends an instance. Does nothing if it has ended, is suspended, or will be once its inbox is consumed.
pub(crate) fn suspend(
    context: &mut Context<'_>,
    key: &InstanceKey,
    reason: Option<&[u8]>,
) -> Result<Reply, TableFault> {
    let event = event::execution_suspended(context.real, reason);
    switch(context, key, InboxKind::Suspended, event)
}

/// Resumes an instance that will be suspended once its inbox is consumed. Of any other, it withdraws an ignored or deferred cancellation.
pub(crate) fn resume(
    context: &mut Context<'_>,
    key: &InstanceKey,
    reason: Option<&[u8]>,
) -> Result<Reply, TableFault> {
    if cancel::withdraw(context, key)? {
        return Ok(Reply::Done);
    }
    let event = event::execution_resumed(context.real, reason);
    switch(context, key, InboxKind::Resumed, event)
}

fn switch(
    context: &mut Context<'_>,
    key: &InstanceKey,
    kind: InboxKind,
    event: bytes::Bytes,
) -> Result<Reply, TableFault> {
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Reply::NotFound);
    };
    let wanted = kind == InboxKind::Suspended;
    if instance.status.is_terminal() || will_be_suspended(instance) == wanted {
        return Ok(Reply::Done);
    }
    context
        .effects
        .push(Effect::StatusChanged { key: key.clone() });
    let event = context.name_caller(event);
    context.push_from_client(key, kind, event)
}
