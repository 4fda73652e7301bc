//! CompleteActivityTask: the result of an activity.

use std::sync::Arc;

use longhaul_dispatch::{LeaseId, Responded, Superseded, WorkKind};
use longhaul_engine::InstanceKey;
use longhaul_partition::{ActivityResult, Partition, ProposeError};
use longhaul_proto::sidecar::{ActivityResponse, CompleteTaskResponse};
use longhaul_routing::{CompletionKind, PartitionClient};
use longhaul_types::{HubId, InstanceId};
use tonic::{Request, Status};

use super::completion::{self, Completed, CompletionContext};
use super::{Completion, RpcResult, TaskHubService};
use crate::metadata::ClientConnection;
use crate::rpc::Rpc;
use crate::validation::fields::COMPLETION_ID;
use crate::work_item::completed_probe;
use crate::{from_proto, metadata};

impl Completion for ActivityResponse {
    fn serve(
        service: &TaskHubService,
        request: Request<Box<Self>>,
    ) -> impl Future<Output = RpcResult<CompleteTaskResponse>> + Send {
        service.respond(Rpc::CompleteActivityTask, call(service, request))
    }
}

/// Accepts a stale result without effect: the .NET worker repeats calls whose response was lost, and the Java worker
/// closes its stream on any error.
async fn call(
    service: &TaskHubService,
    request: Request<Box<ActivityResponse>>,
) -> Result<CompleteTaskResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let worker = metadata::worker(&request);
    let has_token = !request.get_ref().completion_token.is_empty();
    let connection = (!has_token).then(|| request.extensions().get::<ClientConnection>());
    let connection = connection.flatten().map(|it| it.number);
    let response = request.into_inner();
    if let Some(probe) = completed_probe(&response) {
        // Boxed, because it is rare and would enlarge the future of every call.
        Box::pin(service.dependencies.router.hold_probe(hub, probe)).await;
    } else if let Some((client, lease)) = find(service, hub, &response)? {
        let (context, task_id) = (&service.completions, response.task_id);
        let id = || InstanceId::trusted(response.instance_id.as_str());
        let without_token = lease.is_none().then(|| InstanceKey::new(hub, id()));
        let sender = worker.clone();
        let here = |partition: Partition, response| async move {
            complete(context, &partition, hub, lease, sender, response).await
        };
        let is_late = completion::run(
            &client,
            hub,
            CompletionKind::Activity,
            worker.as_ref(),
            response,
            here,
        )
        .await?;
        let router = &service.dependencies.router;
        match (lease, without_token) {
            (Some(lease), _) if is_late => router.note_late_response(hub, Responded::Lease(lease)),
            (_, Some(key)) if is_late => {
                router.note_late_response(hub, Responded::Task(key, task_id))
            }
            (_, Some(key)) => {
                let streams = router.worker_streams();
                streams.note_counted_result(key, task_id, connection);
            }
            (_, None) => service.end_stream_lease(lease),
        }
    }
    Ok(CompleteTaskResponse {})
}

/// Returns the partition of the activity, and its lease. Workers built on the older contract do not echo the completion
/// token: then the ids of instance and task must be enough.
fn find(
    service: &TaskHubService,
    hub: HubId,
    response: &ActivityResponse,
) -> Result<Option<(PartitionClient, Option<LeaseId>)>, Status> {
    let router = &service.dependencies.router;
    if response.completion_token.is_empty() {
        let key = COMPLETION_ID.orchestration(hub, &response.instance_id)?;
        return Ok(Some((router.client(&key), None)));
    }
    let found = router.by_token(hub, WorkKind::Activity, &response.completion_token);
    Ok(found.map(|(client, lease)| (client, Some(lease))))
}

/// Completes the activity if it is leased here, or if this is its first successful result.
pub(super) async fn complete(
    context: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    lease: Option<LeaseId>,
    worker: Option<Arc<str>>,
    response: Box<ActivityResponse>,
) -> Result<Completed<Box<ActivityResponse>>, ProposeError> {
    let (key, delivery) = match lease {
        Some(id) => {
            let token = &response.completion_token;
            (
                context.partitions.instance_of_token(hub, token),
                Superseded::Lease(id),
            )
        }
        None => {
            let id = InstanceId::trusted(response.instance_id.as_str());
            (
                Some(InstanceKey::new(hub, id)),
                Superseded::TaskId(response.task_id),
            )
        }
    };
    let Some(key) = key else {
        return Ok(Completed::NotLeased(response));
    };
    let lease = match lease {
        Some(id) => partition.activity_lease(&key, id),
        // Boxed, because it would enlarge the future of every call.
        None => Box::pin(partition.activity_lease_of(&key, response.task_id)).await,
    };
    let is_leased = lease.is_some();
    let superseded = || {
        // A result above the limit becomes a failure, too.
        let result = from_proto::activity_result((*response).clone(), &context.limits_in(hub));
        let is_success = matches!(result, ActivityResult::Completed(_));
        is_success.then(|| partition.superseded_activity(&key, delivery))?
    };
    let Some(lease) = lease.or_else(superseded).map(|it| it.by(worker)) else {
        return Ok(Completed::NotLeased(response));
    };
    let result = from_proto::activity_result(*response, &context.limits_in(hub));
    match &context.interceptor {
        Some(interceptor) => interceptor.activity(partition, lease, result).await?,
        None => partition.complete_activity(lease, result).await?,
    }
    Ok(match is_leased {
        true => Completed::Yes,
        false => Completed::Superseded,
    })
}
