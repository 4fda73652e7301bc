//! CompleteEntityTask: the results of a batch of operations.

use longhaul_dispatch::{LeaseId, WorkKind};
use longhaul_partition::{Partition, ProposeError};
use longhaul_proto::sidecar::{CompleteTaskResponse, EntityBatchResult};
use longhaul_routing::CompletionKind;
use longhaul_types::HubId;
use tonic::{Request, Status};

use super::TaskHubService;
use super::completion::{self, Completed, CompletionContext};
use crate::validation::fields::BATCH_TOKEN;
use crate::{from_proto, new_traces};

/// Accepts stale results without effect: the .NET worker repeats calls whose response was lost, and the Java worker
/// closes its stream on any error.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<EntityBatchResult>,
) -> Result<CompleteTaskResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let result = request.into_inner();
    let token = result.completion_token.as_str();
    BATCH_TOKEN.required(token)?;
    let router = &service.dependencies.router;
    if let Some((client, lease)) = router.by_token(hub, WorkKind::Entity, token) {
        let context = &service.completions;
        let here = |partition: Partition, result| async move {
            complete(context, &partition, hub, lease, result).await
        };
        completion::run(&client, hub, CompletionKind::Batch, None, result, here).await?;
        service.end_stream_lease(Some(lease));
    }
    Ok(CompleteTaskResponse {})
}

/// Completes the batch if it is leased here.
pub(super) async fn complete(
    context: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    lease: LeaseId,
    mut result: EntityBatchResult,
) -> Result<Completed<EntityBatchResult>, ProposeError> {
    let of_earlier_leader = || {
        let key = context
            .partitions
            .instance_of_token(hub, &result.completion_token)?;
        partition.take_over_completed(&key, lease);
        partition.batch_lease(lease)
    };
    let Some(lease) = partition.batch_lease(lease).or_else(of_earlier_leader) else {
        return Ok(Completed::NotLeased(result));
    };
    let token = std::mem::take(&mut result.completion_token);
    let mut completion = from_proto::batch_response(result, &context.limits_in(hub));
    if let Ok(completion) = &mut completion {
        new_traces::start_in_batch(completion, context.start_trace_percent, &token);
    }
    match completion {
        Ok(completion) => match &context.interceptor {
            Some(interceptor) => {
                interceptor
                    .batch(partition, &token, lease, completion)
                    .await?
            }
            None => partition.complete_batch(lease, completion).await?,
        },
        Err(rejection) => {
            let failure = from_proto::batch_failure(&rejection);
            partition.reject_batch(lease, failure).await?;
        }
    }
    Ok(Completed::Yes)
}
