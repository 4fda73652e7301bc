//! CompleteActivityWorkItem: the result of an activity, in the form of the event for its orchestration.

use std::sync::Arc;

use longhaul_dispatch::{LeaseId, Responded, WorkKind};
use longhaul_partition::{ActivityResult, ComputedOutcome, Partition, ProposeError};
use longhaul_proto::backend::v1::{
    CompleteActivityWorkItemRequest, CompleteActivityWorkItemResponse,
};
use longhaul_proto::sidecar::ActivityResponse;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_routing::CompletionKind;
use longhaul_types::HubId;
use tonic::{Request, Status};

use super::item::{Item, not_completed, not_found};
use crate::from_proto::activity_result;
use crate::task_hub_service::TaskHubService;
use crate::task_hub_service::completion::CompletionContext;
use crate::validation::RuleViolation;
use crate::validation::fields::{ACTIVITY_EVENT, WORK_TOKEN};
use crate::validation::rules::EVENT_KIND;

pub(super) async fn call(
    service: &TaskHubService,
    request: Request<CompleteActivityWorkItemRequest>,
) -> Result<CompleteActivityWorkItemResponse, Status> {
    let worker = crate::metadata::worker(&request);
    let (metadata, _, request) = request.into_parts();
    read(&request)?;
    let token = &request.completion_token;
    WORK_TOKEN.required(token)?;
    let item = Item::find(service, &metadata, WorkKind::Activity, token).await?;
    let mut item = item.ok_or_else(|| not_found(token, 0))?;
    item.worker = worker;
    let outcome = match item.here().await {
        Some(partition) => Some(
            complete(
                &service.completions,
                &partition,
                item.hub,
                item.lease,
                item.worker.clone(),
                &request,
            )
            .await,
        ),
        None => None,
    };
    let outcome = match outcome {
        None | Some(Err(ProposeError::Moved)) => {
            item.forward_computed(CompletionKind::ActivityEvent, &request)
                .await?
        }
        Some(outcome) => outcome.map_err(not_completed)?,
    };
    match outcome {
        ComputedOutcome::Unknown => {
            let router = &service.dependencies.router;
            router.note_late_response(item.hub, Responded::Lease(item.lease));
        }
        ComputedOutcome::Committed { .. } => service.end_stream_lease(Some(item.lease)),
        ComputedOutcome::Rejected(_) => {}
    }
    item.call(outcome, 0)?;
    Ok(CompleteActivityWorkItemResponse {})
}

/// Returns the id of the activity, and its result in the form in which workers send it.
fn read(
    request: &CompleteActivityWorkItemRequest,
) -> Result<(i32, ActivityResponse), RuleViolation> {
    let event = request.response_event.clone().and_then(|it| it.event_type);
    match event {
        Some(EventType::TaskCompleted(completed)) => {
            let response = ActivityResponse {
                result: completed.result,
                ..Default::default()
            };
            Ok((completed.task_scheduled_id, response))
        }
        Some(EventType::TaskFailed(failed)) => {
            let response = ActivityResponse {
                failure_details: Some(failed.failure_details.unwrap_or_default()),
                ..Default::default()
            };
            Ok((failed.task_scheduled_id, response))
        }
        Some(_) | None => {
            Err(ACTIVITY_EVENT.reject(&EVENT_KIND, "neither taskCompleted nor taskFailed"))
        }
    }
}

pub(crate) async fn complete(
    completions: &CompletionContext,
    partition: &Partition,
    hub: HubId,
    lease: LeaseId,
    worker: Option<Arc<str>>,
    request: &CompleteActivityWorkItemRequest,
) -> Result<ComputedOutcome, ProposeError> {
    let (task_id, response) = match read(request) {
        Ok(read) => read,
        Err(rejection) => return Ok(ComputedOutcome::Rejected(rejection.to_string())),
    };
    let token = &request.completion_token;
    let Some(key) = completions.partitions.instance_of_token(hub, token) else {
        return Ok(ComputedOutcome::Unknown);
    };
    let result: ActivityResult = activity_result(response, &completions.limits_in(hub));
    partition
        .complete_activity_event(&key, lease, task_id, worker, result)
        .await
}
