//! Completes work items at the leader of their partition: on this node if it leads, else on the node that does.
//!
//! ```text
//!   worker ─► call ─┬─ led here ───► complete ─► Partition
//!                   └─ led elsewhere, or not leased here ─► PartitionClient ═► CompletionHandler there ─► complete
//! ```

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::{LeaseId, Tokens, WorkKind};
use longhaul_partition::{Clock, ComputedOutcome, Partition, Partitions, ProposeError};
use longhaul_proto::backend::v1::{
    CompleteActivityWorkItemRequest, ReleaseOrchestrationWorkItemRequest,
};
use longhaul_proto::routing::v1::{Abandon, GoOn};
use longhaul_proto::sidecar::{ActivityResponse, EntityBatchResult, OrchestratorResponse};
use longhaul_routing::{
    CompletionHandler, CompletionKind, CompletionResult, ForwardedCompletion, PartitionClient,
};
use longhaul_types::HubId;
use prost::Message;
use tonic::Status;

use super::interceptor::CommitInterceptor;
use super::{abandon, complete_activity_task, complete_entity_task, complete_orchestrator_task};
use crate::backend_service::complete_work_item::{self, Keep};
use crate::backend_service::{complete_activity, release, session};
use crate::limits::{Limits, PayloadLimits};
use crate::status::{self, Repeat};

/// Completes work items that are leased by partitions led on this node.
#[derive(Clone)]
pub struct CompletionContext {
    /// The replicas of this node.
    pub partitions: Partitions,
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// Limits on what workers send.
    pub limits: Limits,
    /// The exceptions from them.
    pub payload_limits: PayloadLimits,
    /// See [`Config::start_trace_percent`](crate::Config::start_trace_percent).
    pub start_trace_percent: u32,
    /// Set only by the simulation.
    pub interceptor: Option<Arc<dyn CommitInterceptor>>,
}

impl CompletionContext {
    /// Returns the limits that apply in a task hub.
    pub(crate) fn limits_in(&self, hub: HubId) -> Limits {
        self.limits.in_hub(hub, &self.payload_limits)
    }

    /// Completes an item whose message another node has validated and forwarded. An unknown token has no effect.
    async fn complete_forwarded(
        self,
        partition: Partition,
        completion: ForwardedCompletion,
    ) -> Result<CompletionResult, ProposeError> {
        let ForwardedCompletion {
            hub,
            kind,
            message,
            is_repeated,
            worker,
        } = completion;
        let work = kind.work_kind();
        let lease = |token: &str| self.partitions.open_token(hub, work, token);
        // Nodes forward a result only after verifying its token, so the two most frequent kinds skip a second HMAC.
        let verified_lease = Tokens::named_lease;
        // Workers built on the older contract do not echo the token, and name the instance instead.
        let is_known = |lease: Option<LeaseId>, token: &str| lease.is_some() || token.is_empty();
        match kind {
            CompletionKind::Turn => {
                let response: Box<OrchestratorResponse> = decode(message)?;
                let lease = verified_lease(&response.completion_token);
                if is_known(lease, &response.completion_token) {
                    complete_orchestrator_task::complete(
                        &self,
                        &partition,
                        hub,
                        lease,
                        response,
                        is_repeated,
                    )
                    .await?
                    .or_stale(&partition, hub, work)
                    .await?;
                }
            }
            CompletionKind::Activity => {
                let response: Box<ActivityResponse> = decode(message)?;
                let lease = verified_lease(&response.completion_token);
                if is_known(lease, &response.completion_token) {
                    let completed = complete_activity_task::complete(
                        &self, &partition, hub, lease, worker, response,
                    );
                    let completed = completed.await?;
                    if !matches!(completed, Completed::Yes) {
                        completed.or_stale(&partition, hub, work).await?;
                        return Ok(CompletionResult::Late);
                    }
                }
            }
            CompletionKind::Batch => {
                let result: EntityBatchResult = decode(message)?;
                if let Some(lease) = lease(&result.completion_token) {
                    complete_entity_task::complete(&self, &partition, hub, lease, result)
                        .await?
                        .or_stale(&partition, hub, work)
                        .await?;
                }
            }
            CompletionKind::AbandonTurn
            | CompletionKind::AbandonActivity
            | CompletionKind::AbandonBatch => {
                let request: Abandon = decode(message)?;
                if let Some(lease) = lease(&request.completion_token)
                    && !abandon::abandon(&partition, lease, &request.reason).await?
                {
                    return Ok(CompletionResult::Late);
                }
            }
            CompletionKind::ReleaseTurn | CompletionKind::ReleaseBatch => {
                if let Some(lease) = lease(&token_of(message)?) {
                    release::release_forwarded(&partition, lease).await?;
                }
            }
            CompletionKind::ComputedTurn | CompletionKind::ComputedTurnKept => {
                let keep = Keep::when(kind == CompletionKind::ComputedTurnKept);
                let turn = decode(message)?;
                let outcome =
                    complete_work_item::complete_turn(&self, &partition, hub, turn, keep).await?;
                return Ok(CompletionResult::Computed(outcome));
            }
            CompletionKind::ComputedBatch | CompletionKind::ComputedBatchKept => {
                let keep = Keep::when(kind == CompletionKind::ComputedBatchKept);
                let batch = decode(message)?;
                let outcome =
                    complete_work_item::complete_batch(&self, &partition, hub, batch, keep).await?;
                return Ok(CompletionResult::Computed(outcome));
            }
            CompletionKind::ActivityEvent => {
                let request: CompleteActivityWorkItemRequest = decode(message)?;
                let outcome = match lease(&request.completion_token) {
                    Some(lease) => {
                        complete_activity::complete(&self, &partition, hub, lease, worker, &request)
                            .await?
                    }
                    None => ComputedOutcome::Unknown,
                };
                return Ok(CompletionResult::Computed(outcome));
            }
            CompletionKind::GoOnTurn | CompletionKind::GoOnBatch => {
                let GoOn {
                    completion_token,
                    call,
                    told,
                } = decode(message)?;
                let events = match lease(&completion_token) {
                    Some(lease) => session::next_events(&partition, lease, call, told).await,
                    None => Vec::new(),
                };
                return Ok(CompletionResult::Next(events));
            }
        }
        Ok(CompletionResult::Nothing)
    }
}

impl CompletionHandler for CompletionContext {
    fn complete(
        &self,
        partition: Partition,
        completion: ForwardedCompletion,
    ) -> BoxFuture<'static, Result<CompletionResult, ProposeError>> {
        self.clone()
            .complete_forwarded(partition, completion)
            .boxed()
    }
}

/// Reads the token of a message that releases an item: all of them have nothing else, in the same field.
fn token_of(message: Bytes) -> Result<String, ProposeError> {
    let request: ReleaseOrchestrationWorkItemRequest = decode(message)?;
    Ok(request.completion_token)
}

fn decode<M: Message + Default>(message: Bytes) -> Result<M, ProposeError> {
    M::decode(message).map_err(|error| {
        tracing::error!(%error, "cannot decode a completion that another node forwarded");
        ProposeError::Unknown("the partition's leader cannot decode the completion")
    })
}

/// Whether a completion found its lease.
pub(crate) enum Completed<M> {
    /// It did, and is committed or buffered.
    Yes,
    /// Its lease had ended, and it needs nothing more: it is an abandon, or is committed as the first successful result of its activity.
    Superseded,
    /// No such item is leased here: the message is returned for the node that may know the lease.
    NotLeased(M),
}

impl<M> Completed<M> {
    /// Counts a completion without a lease as stale, if this replica leads.
    async fn or_stale(
        self,
        partition: &Partition,
        hub: HubId,
        work: WorkKind,
    ) -> Result<(), ProposeError> {
        match self {
            Self::Yes | Self::Superseded => Ok(()),
            Self::NotLeased(_) => partition.reject_stale(hub, work).await,
        }
    }
}

/// Completes a work item by `here` if the leader is on this node, or forwards the message to the leader. Large
/// messages should be boxed, because each nested future has a copy of its arguments. Returns whether the lease is known to
/// have ended before the message arrived.
pub(crate) async fn run<M, F>(
    client: &PartitionClient,
    hub: HubId,
    kind: CompletionKind,
    worker: Option<&Arc<str>>,
    message: M,
    here: impl FnOnce(Partition, M) -> F,
) -> Result<bool, Status>
where
    M: Message,
    F: Future<Output = Result<Completed<M>, ProposeError>>,
{
    let encode = |message: &M| {
        ForwardedCompletion::new(hub, kind, message.encode_to_vec().into()).by(worker.cloned())
    };
    let Some(partition) = client.here() else {
        return forward(client, encode(&message)).await;
    };
    // Leases outlast leaders: if another node or half leads before this is committed, it takes the message.
    let again = client.may_leave(&partition).then(|| encode(&message));
    let pending = again.as_ref().and_then(|it| client.keep_pending(it));
    let next = match (here(partition.clone(), message).await, again) {
        (Ok(Completed::Yes | Completed::Superseded), Some(again)) if !client.is_at(&partition) => {
            Continue(again)
        }
        (Ok(Completed::Yes), _) => Break(false),
        (Ok(Completed::Superseded), _) => Break(true),
        (Ok(Completed::NotLeased(message)), _) => {
            let message = encode(&message);
            // Boxed, because it is rare and would enlarge the future of every call.
            match Box::pin(partition.reject_stale(hub, kind.work_kind())).await {
                Ok(()) if client.is_at(&partition) => Break(true),
                Ok(()) | Err(_) => Continue(message),
            }
        }
        (
            Err(
                ProposeError::NotLeader { .. }
                | ProposeError::NotApplied(_)
                | ProposeError::Moved
                | ProposeError::Unknown(_),
            ),
            Some(again),
        ) => Continue(again),
        (Err(error), _) => return Err(status::of_propose_error(&error.into(), Repeat::Harmless)),
    };
    // If it is not committed yet, `forward` keeps it from here on.
    if let Some(pending) = pending {
        pending.settle();
    }
    let mut again = match next {
        Break(is_late) => return Ok(is_late),
        Continue(again) => again,
    };
    again.is_repeated = true;
    forward(client, again).await
}

/// Sends a completion to the leader of the partition.
async fn forward(
    client: &PartitionClient,
    completion: ForwardedCompletion,
) -> Result<bool, Status> {
    let pending = client.keep_pending(&completion);
    // Boxed, because it would enlarge the future of calls that stay on this node.
    let completed = Box::pin(client.complete(completion)).await;
    let completed = completed.map_err(|it| status::of_propose_error(&it, Repeat::Harmless))?;
    if let Some(pending) = pending {
        pending.settle();
    }
    Ok(matches!(completed, CompletionResult::Late))
}
