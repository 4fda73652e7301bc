//! CompleteOrchestrationWorkItem and CompleteEntityWorkItem: completions of turns and batches that clients have
//! computed.
//!
//! Repeating the last completion under a lease succeeds, and changes nothing. Any other completion without a lease
//! fails, with the token and the count in the message. Source: the framework's clients then abandon the item.
//! Therefore, the call does not fail if a completion cannot be committed, because the item would be computed again and
//! again. Instead, the orchestration or the batch fails, as with workers.

use bytes::Bytes;
use longhaul_dispatch::WorkKind;
use longhaul_partition::{CompletionRef, ComputedOutcome, Partition, ProposeError};
use longhaul_proto::backend::v1::CompleteEntityWorkItemRequest;
use longhaul_proto::raw::CompletedTurn;
use longhaul_routing::CompletionKind;
use longhaul_types::HubId;
use prost::Message;
use tonic::{Request, Status};

use super::item::{Item, not_completed, not_found};
use crate::from_proto::{batch_failure, computed_batch, computed_turn};
use crate::task_hub_service::TaskHubService;
use crate::task_hub_service::completion::CompletionContext;
use crate::validation::fields::WORK_TOKEN;

/// Whether the client keeps the item after its completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keep {
    /// The client releases the item.
    No,
    /// The client waits for the next events.
    Yes,
}

impl Keep {
    pub(crate) fn when(keep: bool) -> Self {
        match keep {
            true => Self::Yes,
            false => Self::No,
        }
    }
}

/// An item that a client has completed, and may have kept.
pub(super) struct Kept {
    pub(super) item: Item,
    /// Number of the call with which the client has kept it.
    pub(super) call: u64,
}

pub(super) async fn turn(
    service: &TaskHubService,
    request: Request<CompletedTurn>,
    keep: Keep,
) -> Result<Kept, Status> {
    let (metadata, _, turn) = request.into_parts();
    let (token, count) = (&turn.completion_token, turn.completion_count);
    WORK_TOKEN.required(token)?;
    let item = Item::find(service, &metadata, WorkKind::Orchestration, token).await?;
    let item = item.ok_or_else(|| not_found(token, count))?;
    let outcome = match item.here().await {
        Some(partition) => complete_turn(&service.completions, &partition, item.hub, turn, keep)
            .await
            .or_else(ended_by_split)
            .map_err(not_completed)?,
        None => {
            let kind = match keep {
                Keep::No => CompletionKind::ComputedTurn,
                Keep::Yes => CompletionKind::ComputedTurnKept,
            };
            item.forward_computed(kind, &turn).await?
        }
    };
    let call = item.call(outcome, count)?;
    Ok(Kept { item, call })
}

pub(super) async fn batch(
    service: &TaskHubService,
    request: Request<CompleteEntityWorkItemRequest>,
    keep: Keep,
) -> Result<Kept, Status> {
    let (metadata, _, batch) = request.into_parts();
    let (token, count) = (&batch.completion_token, batch.completion_count);
    WORK_TOKEN.required(token)?;
    let item = Item::find(service, &metadata, WorkKind::Entity, token).await?;
    let item = item.ok_or_else(|| not_found(token, count))?;
    let outcome = match item.here().await {
        Some(partition) => complete_batch(&service.completions, &partition, item.hub, batch, keep)
            .await
            .or_else(ended_by_split)
            .map_err(not_completed)?,
        None => {
            let kind = match keep {
                Keep::No => CompletionKind::ComputedBatch,
                Keep::Yes => CompletionKind::ComputedBatchKept,
            };
            item.forward_computed(kind, &batch).await?
        }
    };
    let call = item.call(outcome, count)?;
    Ok(Kept { item, call })
}

/// A split ends the leases of turns and batches, so one that has moved to the other half is unknown there.
fn ended_by_split(error: ProposeError) -> Result<ComputedOutcome, ProposeError> {
    match error {
        ProposeError::Moved => Ok(ComputedOutcome::Unknown),
        error => Err(error),
    }
}

/// Completes a turn on the node that has its lease, or had it.
pub(crate) async fn complete_turn(
    completions: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    turn: CompletedTurn,
    keep: Keep,
) -> Result<ComputedOutcome, ProposeError> {
    let (kind, token) = (WorkKind::Orchestration, &turn.completion_token);
    let Some(completing) = completing(completions, hub, kind, token, turn.completion_count, keep)
    else {
        return Ok(ComputedOutcome::Unknown);
    };
    if turn.is_partial {
        let index = turn.chunk_index.unwrap_or(0).max(0);
        let part = Bytes::from(turn.encode_to_vec());
        let kept = partition.buffer_encoded(completing.lease, index, part);
        return match kept {
            Ok(()) => Ok(ComputedOutcome::Committed { call: 0 }),
            Err(too_large) => {
                partition
                    .fail_turn(&completing, &too_large.to_string())
                    .await
            }
        };
    }
    let earlier = partition.encoded_parts(completing.lease).into_iter();
    let earlier = earlier.filter_map(|part| CompletedTurn::decode(part).ok());
    let whole = earlier
        .chain([turn])
        .reduce(joined)
        .expect("one part at least");
    match computed_turn(whole, completions.clock.now(), &completions.limits_in(hub)) {
        Ok(turn) => partition.complete_computed_turn(&completing, turn).await,
        Err(rejection) => {
            partition
                .fail_turn(&completing, &rejection.to_string())
                .await
        }
    }
}

/// Completes a batch of entity operations in the same way.
pub(crate) async fn complete_batch(
    completions: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    batch: CompleteEntityWorkItemRequest,
    keep: Keep,
) -> Result<ComputedOutcome, ProposeError> {
    let (kind, token) = (WorkKind::Entity, &batch.completion_token);
    let Some(completing) = completing(completions, hub, kind, token, batch.completion_count, keep)
    else {
        return Ok(ComputedOutcome::Unknown);
    };
    match computed_batch(batch, completions.clock.now(), &completions.limits_in(hub)) {
        Ok(batch) => partition.complete_computed_batch(&completing, batch).await,
        Err(rejection) => {
            partition
                .fail_batch(&completing, batch_failure(&rejection))
                .await
        }
    }
}

fn completing(
    completions: &CompletionContext,
    hub: HubId,
    kind: WorkKind,
    token: &str,
    count: i32,
    keep: Keep,
) -> Option<CompletionRef> {
    let (key, lease) = completions
        .partitions
        .open_token_with_key(hub, kind, token)?;
    Some(CompletionRef {
        lease,
        key,
        count: u32::try_from(count).ok()?,
        input_bytes_max: completions.limits_in(hub).payload_bytes,
        keep: keep == Keep::Yes,
    })
}

/// Joins two parts of a turn. Lists are joined in order. The first part determines the custom status, the trace context
/// and the number of processed events. The last part determines everything else.
fn joined(earlier: CompletedTurn, mut later: CompletedTurn) -> CompletedTurn {
    fn put_before<T>(earlier: Vec<T>, later: &mut Vec<T>) {
        later.splice(..0, earlier);
    }
    put_before(earlier.new_history, &mut later.new_history);
    put_before(earlier.new_tasks, &mut later.new_tasks);
    put_before(earlier.new_timers, &mut later.new_timers);
    put_before(earlier.new_messages, &mut later.new_messages);
    CompletedTurn {
        custom_status: earlier.custom_status.or(later.custom_status),
        num_events_processed: earlier.num_events_processed,
        orchestration_trace_context: earlier
            .orchestration_trace_context
            .or(later.orchestration_trace_context),
        ..later
    }
}
