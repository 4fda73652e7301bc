//! Accepts the external events of clients. An event that is acknowledged reaches a turn, or is [kept for a rewind](late).

use bytes::Bytes;
use longhaul_types::{ExecutionId, Feature};

use super::context::Context;
use super::delivery;
use super::rewind::late;
use crate::effects::{EventObstacle, Reply};
use crate::instance::{InboxKind, Status};
use crate::key::InstanceKey;
use crate::message::{Message, MessageBody};
use crate::tables::TableFault;

/// Adds an event for any execution of an instance, or rejects it.
pub(crate) fn event(
    context: &mut Context<'_>,
    key: &InstanceKey,
    event: Bytes,
) -> Result<Reply, TableFault> {
    match rejection(context, key, None, &event)? {
        Some(reply) => Ok(reply),
        None => context.push_from_client(key, InboxKind::Other, event),
    }
}

/// Delivers a client's message. One that addresses an external event to an execution may be rejected like any other event.
pub(crate) fn message(context: &mut Context<'_>, message: Message) -> Result<Reply, TableFault> {
    if let MessageBody::OperationResult { execution, event } = &message.body
        && late::is_raised(event)
        && let Some(reply) = rejection(context, &message.target, Some(execution), event)?
    {
        return Ok(reply);
    }
    delivery::deliver(context, message)?;
    Ok(Reply::Done)
}

/// Returns the reply that rejects an event; `None` if the instance accepts it.
fn rejection(
    context: &mut Context<'_>,
    key: &InstanceKey,
    execution: Option<&ExecutionId>,
    event: &Bytes,
) -> Result<Option<Reply>, TableFault> {
    if !context.has(Feature::AcknowledgedEvents) {
        return Ok(None);
    }
    let Some(instance) = context.tables.instance(key)? else {
        return Ok(Some(Reply::NotFound));
    };
    let obstacle = match instance.status {
        _ if execution.is_some_and(|it| *it != instance.execution) => EventObstacle::OtherExecution,
        Status::Pending | Status::Running | Status::Suspended => return Ok(None),
        Status::Failed if instance.late_events.has_room_for(event.len()) => return Ok(None),
        Status::Failed => EventObstacle::Full,
        ended @ (Status::Completed | Status::Terminated | Status::Canceled) => {
            EventObstacle::Ended(ended)
        }
    };
    Ok(Some(Reply::NotRaised(obstacle)))
}
