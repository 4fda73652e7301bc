//! Routes for schedules.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use futures::future::try_join_all;
use longhaul_dispatch::SCHEDULE_ENTITY;
use longhaul_engine::InstanceKey;
use longhaul_engine::query::{EntityQuery, EntityView, Span};
use longhaul_http_types::{ErrorCode, InstanceRef, Page, Schedule, ScheduleRequest};
use longhaul_proto::sidecar::{CreateInstanceRequest, SignalEntityRequest};
use longhaul_routing::{PartitionClient, ReadError};
use longhaul_types::{InstanceId, WorkKind};
use longhaul_work_reports::streams::accepts;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{Answer, answer};
use crate::allowed_actions;
use crate::audit;
use crate::caller_trace::CallerTrace;
use crate::cursor;
use crate::json::{Body, Query};
use crate::refusal::Refusal;
use crate::render;
use crate::schedule::operations::{self, Change, Sdk};
use crate::schedule::{self, runs};
use crate::state::{Dashboard, Hub, to_hub};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 500;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Maximum number of schedules per page, 1 to 500. Default: 100.
    limit: Option<usize>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
    /// Whether to include each schedule's last ten scheduled runs.
    runs: Option<bool>,
}

/// Lists the schedules in a task hub, sorted by ID.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/schedules", tag = "entities",
    params(("hub" = String, Path), Parameters), responses((status = 200, body = Page<Schedule>)))]
pub(super) async fn list(
    State(dashboard): State<Dashboard>,
    Path(hub): Path<String>,
    Query(parameters): Query<Parameters>,
) -> Answer<Page<Schedule>> {
    let hub = dashboard.hub(&hub)?;
    let limit = parameters
        .limit
        .unwrap_or(LIMIT_DEFAULT)
        .clamp(1, LIMIT_MAX);
    let after = match &parameters.cursor {
        Some(cursor) => Some(InstanceId::trusted(cursor::open(cursor)?)),
        None => None,
    };
    let _permit = dashboard.budget().take().await?;
    let query = EntityQuery {
        hub: hub.id,
        id_prefix: format!("@{SCHEDULE_ENTITY}@"),
        modified: Span::default(),
        transient: false,
    };
    let homes = dashboard.router().all();
    let asked = homes
        .iter()
        .map(|client| read_partition(client, &query, after.clone(), limit + 1));
    let mut found: Vec<_> = try_join_all(asked).await?.into_iter().flatten().collect();
    found.sort_by(|a, b| a.id.cmp(&b.id));
    let has_more = found.len() > limit;
    found.truncate(limit);
    let next = found.last().filter(|_| has_more);
    let next = next.map(|last| cursor::seal(last.id.as_str()));
    let mut items: Vec<Schedule> = found.iter().filter_map(schedule::of_entity).collect();
    for schedule in items.iter_mut().filter(|_| parameters.runs == Some(true)) {
        schedule.runs = Some(runs::due(&dashboard, hub.id, schedule).await?);
    }
    answer(Page { items, next })
}

/// Reads up to `limit` entities of one partition. It may need several pages, because pages are also limited by the size
/// of the entity states.
async fn read_partition(
    client: &PartitionClient,
    query: &EntityQuery,
    mut after: Option<InstanceId>,
    limit: usize,
) -> Result<Vec<EntityView>, ReadError> {
    let mut found = Vec::new();
    while found.len() < limit {
        let left = limit - found.len();
        let page = client.query_entities(query.clone(), after, left).await?;
        let Some(last) = page.last() else {
            break;
        };
        after = Some(last.id.clone());
        found.extend(page);
    }
    Ok(found)
}

/// Returns a schedule and its most recent runs.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/schedules/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Schedule)))]
pub(super) async fn get(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<Schedule> {
    let hub = dashboard.hub(&hub)?;
    let schedule = read(&dashboard, &hub, &id).await?;
    let _permit = dashboard.budget().take().await?;
    let runs = Some(runs::all(&dashboard, hub.id, &schedule).await?);
    answer(Schedule { runs, ..schedule })
}

/// Creates a schedule, as an SDK does. A worker applies the change, so it takes effect after the response.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules", tag = "entities",
    params(("hub" = String, Path)), request_body = ScheduleRequest, responses((status = 202, body = InstanceRef)))]
pub(super) async fn create(
    State(dashboard): State<Dashboard>,
    Path(hub): Path<String>,
    Body(request): Body<ScheduleRequest>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    let hub = dashboard.hub(&hub)?;
    operations::validate(&request, None, dashboard.now())?;
    let id = request.id.as_deref().unwrap_or_default();
    audit::notes().instance("create", id);
    match read(&dashboard, &hub, id).await {
        Ok(_) => {
            let refusal = Refusal::new(
                ErrorCode::AlreadyExists,
                format!("schedule {id} already exists"),
            );
            Err(refusal
                .about("id")
                .hint("update the existing schedule, or choose a different ID"))
        }
        Err(refusal) if refusal.code() == ErrorCode::NotFound => {
            signal(&dashboard, &hub, id, Change::Create(&request)).await
        }
        Err(refusal) => Err(refusal),
    }
}

/// Updates the settings included in the request. A worker applies the change, so it takes effect
/// after the response.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = ScheduleRequest,
    responses((status = 202, body = InstanceRef)))]
pub(super) async fn update(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
    Body(request): Body<ScheduleRequest>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    change(&dashboard, &hub, &id, Change::Update(&request)).await
}

/// Starts a schedule's orchestration immediately, even if the schedule is paused. The times of
/// other runs do not change.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/run", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = InstanceRef)))]
pub(super) async fn run(
    State(dashboard): State<Dashboard>,
    trace: CallerTrace,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<InstanceRef> {
    let hub = dashboard.hub(&hub)?;
    let (schedule, input) = read_with_input(&dashboard, &hub, &id).await?;
    if schedule.external == Some(true) {
        let refusal = Refusal::new(
            ErrorCode::FailedPrecondition,
            format!(
                "schedule {id} is in the worker's large payload store, which the server cannot read"
            ),
        );
        return Err(refusal.hint("start its orchestration with `longhaul instance start`"));
    }
    let input = match input {
        Some(stored) => Some(sdk(&dashboard, &hub).await?.input_of_run(stored)),
        None => None,
    };
    let fixed = schedule.orchestration_instance_id.clone();
    let instance_id =
        fixed.unwrap_or_else(|| runs::id_at(&schedule, render::timestamp(dashboard.now())));
    let start = CreateInstanceRequest {
        instance_id: instance_id.clone(),
        name: schedule.orchestration,
        input,
        parent_trace_context: trace.0,
        ..CreateInstanceRequest::default()
    };
    dashboard
        .calls()
        .start_instance(to_hub(&hub.name, start)?)
        .await?;
    answer(InstanceRef { instance_id })
}

async fn read(dashboard: &Dashboard, hub: &Hub, id: &str) -> Result<Schedule, Refusal> {
    Ok(read_with_input(dashboard, hub, id).await?.0)
}

/// Returns a schedule, and the whole input of its runs as it is stored.
async fn read_with_input(
    dashboard: &Dashboard,
    hub: &Hub,
    id: &str,
) -> Result<(Schedule, Option<String>), Refusal> {
    let key = InstanceKey::new(hub.id, schedule::entity_id(id));
    let view = dashboard.router().client(&key).entity(&key, false).await?;
    let schedule =
        view.and_then(|it| Some((schedule::of_entity(&it)?, schedule::whole_input(&it))));
    schedule.ok_or_else(|| {
        Refusal::not_found(format!(
            "there is no schedule {id} in task hub {}",
            hub.name
        ))
        .about("id")
    })
}

/// Pauses a schedule. A worker applies the change, so it takes effect after the response.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/pause", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 202, body = InstanceRef)))]
pub(super) async fn pause(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    change(&dashboard, &hub, &id, Change::Pause).await
}

/// Resumes a paused schedule. A worker applies the change, so it takes effect after the response.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/resume", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 202, body = InstanceRef)))]
pub(super) async fn resume(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    change(&dashboard, &hub, &id, Change::Resume).await
}

/// Deletes a schedule. Orchestrations that it has started continue. A worker applies the change, so it takes effect
/// after the response.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/delete", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 202, body = InstanceRef)))]
pub(super) async fn delete(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    change(&dashboard, &hub, &id, Change::Delete).await
}

async fn change(
    dashboard: &Dashboard,
    hub: &str,
    id: &str,
    change: Change<'_>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    let hub = dashboard.hub(hub)?;
    let schedule = read(dashboard, &hub, id).await?;
    match change {
        Change::Create(request) | Change::Update(request) => {
            operations::validate(request, Some(&schedule), dashboard.now())?
        }
        Change::Pause => allowed_actions::check(&schedule.actions.pause)?,
        Change::Resume => allowed_actions::check(&schedule.actions.resume)?,
        Change::Delete => allowed_actions::check(&schedule.actions.delete)?,
    }
    signal(dashboard, &hub, id, change).await
}

async fn signal(
    dashboard: &Dashboard,
    hub: &Hub,
    id: &str,
    change: Change<'_>,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    let (name, input) = sdk(dashboard, hub).await?.operation(change)?;
    let instance_id = schedule::entity_id(id).as_str().to_owned();
    let signal = SignalEntityRequest {
        instance_id: instance_id.clone(),
        name: name.to_owned(),
        input,
        ..SignalEntityRequest::default()
    };
    dashboard
        .calls()
        .signal_entity(to_hub(&hub.name, signal)?)
        .await?;
    Ok((StatusCode::ACCEPTED, Json(InstanceRef { instance_id })))
}

/// Returns the SDK of a worker that runs schedules.
async fn sdk(dashboard: &Dashboard, hub: &Hub) -> Result<Sdk, Refusal> {
    let work = dashboard.work(Some(hub.id)).await?;
    let streams = work
        .streams
        .iter()
        .filter(|stream| accepts(stream, WorkKind::Entity, SCHEDULE_ENTITY, None));
    // A worker without filters accepts all entities, also if it has none.
    let stream = streams
        .max_by_key(|it| it.filters.is_some())
        .ok_or_else(|| {
            Refusal::new(
                ErrorCode::FailedPrecondition,
                "no connected worker supports schedules, and only such a worker can change one",
            )
            .hint("start a worker with scheduled tasks enabled")
        })?;
    Ok(Sdk::of(&stream.sdk))
}
