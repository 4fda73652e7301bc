//! Keeps the results of activities and calls that succeed too late for a failed execution, so that a rewind does not repeat them.
//!
//! They wait in the inbox of the failed instance, because its history ends with ExecutionCompleted. A failure is not kept: its
//! step runs again. Nor is the result of a child, which the child gives again.
//!
//! A rewind addresses each result to the new execution, so one command has all of them in memory. It therefore keeps only
//! the first ones, up to [`RESULTS_MAX`] and [`BYTES_MAX`]. The steps of the others run again.

use std::ops::ControlFlow;

use bytes::Bytes;
use longhaul_types::{ExecutionId, Feature};

use super::super::blobs;
use super::super::context::Context;
use super::past::Past;
use crate::history::read::{Stored, read};
use crate::instance::{InboxMessage, Status};
use crate::key::InstanceKey;
use crate::lists::queue;
use crate::tables::{TableFault, Tables};

/// Number of results that are kept. All replicas must agree on it, so another value needs a [`Feature`].
const RESULTS_MAX: usize = 5_000;

/// Bytes of the events of these results. The same holds for it.
const BYTES_MAX: usize = 16 << 20;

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

/// Passes the results that are kept to `visitor`, in order. Reads no further than the first one beyond the limits.
fn visit_kept(
    tables: &mut dyn Tables,
    key: &InstanceKey,
    mut visitor: impl FnMut(&InboxMessage),
) -> Result<(), TableFault> {
    let (mut results, mut bytes) = (0, 0);
    queue::visit(tables, key, |message: &InboxMessage| {
        if message.execution.is_some() && is_success(&message.event) {
            results += 1;
            bytes += message.event.len();
            if results > RESULTS_MAX || bytes > BYTES_MAX {
                return ControlFlow::Break(());
            }
            visitor(message);
        }
        ControlFlow::Continue(())
    })
}

/// Clears an inbox, and returns the results in it that are kept.
pub(crate) fn take(
    context: &mut Context<'_>,
    key: &InstanceKey,
) -> Result<Vec<InboxMessage>, TableFault> {
    let mut kept = Vec::new();
    visit_kept(context.tables, key, |result| kept.push(result.clone()))?;
    blobs::bury_inbox(context, key, &kept)?;
    queue::clear::<InboxMessage>(context.tables, key)?;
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

/// Returns the action ids of the activities that have succeeded too late for a failed instance, and whose
/// results a rewind keeps.
///
/// # Errors
/// [`TableFault`] if a row cannot be read.
pub fn activities(tables: &mut dyn Tables, key: &InstanceKey) -> Result<Vec<i32>, TableFault> {
    let mut ids = Vec::new();
    if tables
        .instance(key)?
        .is_some_and(|it| it.status == Status::Failed)
    {
        visit_kept(tables, key, |result| {
            if let Stored::TaskCompleted(id) = read(&result.event) {
                ids.push(id);
            }
        })?;
    }
    Ok(ids)
}
