//! Routes that change instances. Azure's tools send most changes as a history event that is to be added.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderName, StatusCode, header};
use longhaul_auth::Right;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{ErrorCode, JsonText, Time, encoded};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, InstanceBatch, OrchestrationIdReusePolicy, PurgeInstancesRequest,
    SkipGracefulOrchestrationTerminationsRequest, purge_instances_request,
};
use longhaul_types::InstanceId;
use serde::Deserialize;
use serde_json::Value;

use super::{Named, wire};
use crate::api_error::ApiError;
use crate::caller_trace::CallerTrace;
use crate::json::Body;
use crate::permissions::Permitted;
use crate::render;
use crate::rewinds::{self, Wanted};
use crate::state::{ApiState, Hub, to_hub};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Create {
    name: String,
    #[serde(default)]
    instance_id: String,
    execution_id: Option<String>,
    input: Option<String>,
    version: Option<String>,
    scheduled_start_timestamp: Option<Time>,
    #[serde(default)]
    tags: BTreeMap<String, String>,
}

pub(super) async fn create(
    State(api): State<ApiState>,
    Named(hub): Named,
    trace: CallerTrace,
    Body(create): Body<Create>,
) -> Result<(StatusCode, [(HeaderName, String); 1], Json<Value>), ApiError> {
    let request = CreateInstanceRequest {
        instance_id: create.instance_id,
        name: create.name,
        version: create.version,
        input: create.input,
        scheduled_start_timestamp: create.scheduled_start_timestamp.map(render::to_wire),
        // An empty list replaces no instance.
        orchestration_id_reuse_policy: Some(OrchestrationIdReusePolicy::default()),
        execution_id: create.execution_id,
        tags: create.tags,
        parent_trace_context: trace.0,
        ..CreateInstanceRequest::default()
    };
    let started = api
        .calls()
        .start_instance(to_hub(&hub.name, request)?)
        .await
        .map_err(|status| {
            ApiError::of_start(
                status,
                "choose another ID, or restart or purge the instance",
            )
        })?;
    let id = started.into_inner().instance_id;
    let location = [(header::LOCATION, format!("orchestrations/{}", encoded(&id)))];
    let body = Json(serde_json::json!({ "instanceId": id }));
    Ok((StatusCode::CREATED, location, body))
}

/// Limits the memory that parsing an event takes. Its payloads are strings, so a valid one has far fewer values.
const EVENT_VALUES_MAX: usize = 10_000;

/// Makes the change that an event stands for.
async fn apply(
    api: &ApiState,
    caller: &Permitted,
    hub: &Hub,
    instance_id: String,
    event: JsonText,
) -> Result<(), ApiError> {
    let event = event.to_value(EVENT_VALUES_MAX);
    let event = event
        .ok_or_else(|| format!("it has more than {EVENT_VALUES_MAX} fields and elements"))
        .and_then(wire::event);
    let event = event.map_err(|why| ApiError::invalid(format!("invalid history event: {why}")))?;
    let (hub, hub_id) = (&hub.name, hub.id);
    match &event.event_type {
        Some(EventType::EventRaised(it)) => caller.need_for_event(&it.name, hub)?,
        _ => caller.need(Right::Manage, hub)?,
    }
    match event.event_type {
        Some(EventType::ExecutionSuspended(it)) => {
            api.suspend(hub, instance_id, it.input).await
        }
        Some(EventType::ExecutionResumed(it)) => {
            api.resume(hub, instance_id, it.input).await
        }
        Some(EventType::ExecutionTerminated(it)) => {
            api
                .terminate(hub, instance_id, it.input, it.recurse)
                .await
        }
        Some(EventType::ExecutionRewound(it)) => {
            let key = InstanceKey::new(hub_id, InstanceId::trusted(instance_id));
            rewinds::rewind(api, (hub, &key), &Wanted::default(), None, it.reason).await?;
            Ok(())
        }
        Some(EventType::EventRaised(it)) => {
            api
                .raise_event(hub, instance_id, it.name, it.input)
                .await
        }
        _ => Err(ApiError::invalid("clients cannot send events of this type").hint(
            "send executionSuspended, executionResumed, executionTerminated, executionRewound or eventRaised",
        )),
    }
}

pub(super) async fn add_event(
    State(api): State<ApiState>,
    caller: Permitted,
    Named(hub): Named,
    Path(id): Path<String>,
    Body(event): Body<JsonText>,
) -> Result<StatusCode, ApiError> {
    apply(&api, &caller, &hub, id, event).await?;
    Ok(StatusCode::OK)
}

#[derive(Debug, Deserialize)]
pub(super) struct Events {
    events: BTreeMap<String, JsonText>,
}

/// Applies an event to each instance, and returns the ids of those for which it failed.
pub(super) async fn add_events(
    State(api): State<ApiState>,
    caller: Permitted,
    Named(hub): Named,
    Body(Events { events }): Body<Events>,
) -> Result<Json<Vec<String>>, ApiError> {
    let mut failed = Vec::new();
    for (id, event) in events {
        match apply(&api, &caller, &hub, id.clone(), event).await {
            Ok(()) => {}
            Err(rejection) if rejection.code() == ErrorCode::Unavailable => return Err(rejection),
            Err(_) => failed.push(id),
        }
    }
    Ok(Json(failed))
}

#[derive(Debug, Deserialize)]
pub(super) struct ForceTerminate {
    #[serde(rename = "InstanceIds", alias = "instanceIds")]
    instance_ids: Vec<String>,
    #[serde(rename = "Reason", alias = "reason")]
    reason: Option<String>,
}

/// Terminates instances immediately, and returns the ids of those that were not terminated.
pub(super) async fn force_terminate(
    State(api): State<ApiState>,
    Named(hub): Named,
    Body(request): Body<ForceTerminate>,
) -> Result<Json<Vec<String>>, ApiError> {
    let skip = SkipGracefulOrchestrationTerminationsRequest {
        instance_batch: Some(InstanceBatch {
            instance_ids: request.instance_ids,
        }),
        reason: request.reason,
    };
    let skip = to_hub(&hub.name, skip)?;
    let skipped = api
        .calls()
        .skip_graceful_orchestration_terminations(skip)
        .await?;
    Ok(Json(skipped.into_inner().unterminated_instance_ids))
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Restart {
    #[serde(default)]
    restart_with_new_instance_id: bool,
}

/// Restarts an instance, and returns the id of the new one as text.
pub(super) async fn restart(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(instance_id): Path<String>,
    trace: CallerTrace,
    Body(how): Body<Restart>,
) -> Result<String, ApiError> {
    let with_new_id = how.restart_with_new_instance_id;
    api.restart(&hub.name, instance_id, with_new_id, trace)
        .await
}

pub(super) async fn purge(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(id): Path<String>,
) -> Result<StatusCode, ApiError> {
    let purge = purge_instances_request::Request::InstanceId(id);
    remove(&api, &hub, purge, true).await
}

pub(super) async fn purge_all(
    State(api): State<ApiState>,
    Named(hub): Named,
    Body(instance_ids): Body<Vec<String>>,
) -> Result<StatusCode, ApiError> {
    let batch = InstanceBatch { instance_ids };
    let purge = purge_instances_request::Request::InstanceBatch(batch);
    remove(&api, &hub, purge, true).await
}

/// Deletes orchestration instances or entities.
pub(super) async fn remove(
    api: &ApiState,
    hub: &Hub,
    request: purge_instances_request::Request,
    is_orchestration: bool,
) -> Result<StatusCode, ApiError> {
    let purge = PurgeInstancesRequest {
        request: Some(request),
        recursive: false,
        is_orchestration,
    };
    api.calls()
        .purge_instances(to_hub(&hub.name, purge)?)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
