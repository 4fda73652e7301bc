//! Keeps the results of activities and calls that succeed too late for a failed execution, so that a rewind does not repeat them.
//!
//! They wait in the inbox of the failed instance, because its history ends with ExecutionCompleted. A failure is not kept: its
//! step runs again. Nor is the result of a child, which the child gives again.

use std::ops::ControlFlow;

use bytes::Bytes;
use longhaul_types::{ExecutionId, Feature};

use super::super::context::Context;
use super::past::Past;
use crate::history::read::{Stored, read};
use crate::instance::{InboxMessage, Status};
use crate::key::InstanceKey;
use crate::lists::queue;
use crate::tables::{TableFault, Tables};

/// Returns whether an instance that has ended with this status keeps results.
pub(crate) fn are_kept(context: &Context<'_>, status: Status) -> bool {
    status == Status::Failed && context.has(Feature::RewindKeepsCompletedChildren)
}

/// Returns whether the event is the result of an activity or a call that has succeeded.
pub(crate) fn is_success(event: &Bytes) -> bool {
    matches!(
        read(event),
        Stored::TaskCompleted(_) | Stored::OperationCompleted(_)
    )
}

/// Takes the successes out of an inbox.
pub(crate) fn take(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Vec<InboxMessage>, TableFault> {
    let is_kept =
        |message: &InboxMessage| message.execution.is_some() && is_success(&message.event);
    let mut kept = Vec::new();
    queue::visit(context.tables, key, |message: &InboxMessage| {
        kept.extend(is_kept(message).then(|| message.clone()));
        ControlFlow::Continue(())
    })?;
    if !kept.is_empty() {
        queue::remove_where(context.tables, key, is_kept, |counts| counts.results)?;
    }
    Ok(kept)
}

/// Returns the messages for the new execution that answer its open activities and calls, and closes these in `past`.
pub(super) fn close(
    past: &mut Past,
    results: Vec<InboxMessage>,
    execution: &ExecutionId,
) -> Vec<InboxMessage> {
    let events = results.into_iter().map(|it| it.event).collect();
    let mut events = past.renumbering.apply(events);
    events.retain(|event| match read(event) {
        Stored::TaskCompleted(id) => past.activities.get_mut(&id).and_then(Vec::pop).is_some(),
        Stored::OperationCompleted(id) => past.requests.remove(&id).is_some(),
        _ => false,
    });
    let messages = events.into_iter();
    messages
        .map(|event| InboxMessage::result(execution.clone(), event))
        .collect()
}

/// Returns the action ids of at most `limit` activities that have succeeded too late for a failed instance.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn activities(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    limit: usize,
) -> Result<Vec<i32>, TableFault> {
    let mut ids = Vec::new();
    if tables
        .instance(key)?
        .is_some_and(|it| it.status == Status::Failed)
    {
        queue::visit(tables, key, |message: &InboxMessage| {
            if ids.len() >= limit {
                return ControlFlow::Break(());
            }
            if let Stored::TaskCompleted(id) = read(&message.event) {
                ids.push(id);
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(ids)
}
