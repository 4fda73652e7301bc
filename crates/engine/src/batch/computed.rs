//! Converts the response of a client that runs entity operations itself into the same command as a worker's results.

use bytes::Bytes;
use longhaul_types::{ExecutionId, Timestamp};

use super::{BatchContext, Undeliverable, signal_target, start_target};
use crate::client_messages::{ClientMessage, Content};
use crate::command::{CompleteBatch, StateChange};
use crate::entity::{FailureCount, Failures};
use crate::history::read::{Stored, failure_of, read};

/// The outcome of a batch whose operations a client has run itself.
#[derive(Clone, Debug)]
pub struct ComputedBatch {
    /// Number of operations that were run, counted from the first; at least one.
    pub done: usize,
    /// The state after these operations; `None` deletes it.
    pub state: Option<Bytes>,
    /// Messages that the operations sent, including their results.
    pub messages: Vec<ClientMessage>,
    /// Identifies the response: see [`crate::Entity::last_response_id`].
    pub response_id: u64,
}

/// The client reports more operations than the batch has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{done} operations were executed, but the work item has {given}")]
pub struct TooManyDone {
    /// Number of operations that the client reports.
    pub done: usize,
    /// Number of operations in the batch.
    pub given: usize,
}

/// Computes the command that commits the batch.
///
/// Results are matched to the batch's operations by request id, and sent to the callers that the operations have when
/// the batch is committed. A caller that was rewound meanwhile has another execution id than the one that the client
/// names.
///
/// These clients report no outcome of a signal, so only calls count as failed.
///
/// `fresh` returns a new unique id on each call.
///
/// # Errors
/// [`TooManyDone`] if the client reports more operations than the batch has.
pub fn from_computed(
    context: &BatchContext,
    batch: ComputedBatch,
    at: Timestamp,
    fresh: &mut dyn FnMut() -> ExecutionId,
) -> Result<CompleteBatch, TooManyDone> {
    let (done, given) = (batch.done, context.operations.len());
    if done > given {
        return Err(TooManyDone { done, given });
    }
    let mut responses = vec![Bytes::new(); done];
    let mut messages = Vec::with_capacity(batch.messages.len());
    let mut dropped = Vec::new();
    for posted in batch.messages {
        if let Content::Event(response)
        | Content::EntityResponse {
            result: response, ..
        } = &posted.content
            && let Some(operation) = operation_of(context, &responses, response)
        {
            responses[operation] = response.clone();
            continue;
        }
        dropped.extend(undeliverable(&posted));
        messages.extend(posted.message(context.key.hub, None, at, fresh));
    }
    let failed = context.names.iter().zip(&responses);
    let failed =
        failed.filter(|(_, response)| matches!(read(response), Stored::OperationFailed(_)));
    let failed = failed.map(|(name, response)| (name, failure_of(response).unwrap_or_default()));
    let failures = Failures {
        failed: FailureCount::of(at, failed),
        dropped: FailureCount::of(at, dropped),
    };
    Ok(CompleteBatch {
        key: context.key.clone(),
        batch: context.batch,
        state: StateChange::Set(batch.state),
        responses,
        messages,
        response_id: batch.response_id,
        failures,
    })
}

/// Returns why a signal or the start of an orchestration cannot be sent.
fn undeliverable(posted: &ClientMessage) -> Option<Undeliverable> {
    match &posted.content {
        Content::Operation(request) => signal_target(&posted.target, &request.operation).err(),
        Content::Start(start) => start_target(&posted.target, &start.name).err(),
        _ => None,
    }
}

/// Returns the index of the operation whose result `event` is, if its caller waits and has no result yet.
fn operation_of(context: &BatchContext, responses: &[Bytes], event: &Bytes) -> Option<usize> {
    let (Stored::OperationCompleted(request) | Stored::OperationFailed(request)) = read(event)
    else {
        return None;
    };
    let mut done = context.operations.iter().zip(responses);
    done.position(|((id, waits), response)| *waits && response.is_empty() && *id == request)
}
