//! Routes for schedules.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use longhaul_cron::{Settings, check_unambiguous};
use longhaul_http_types::{
    BackfillRequest, Backfilled, CronPreview, ErrorCode, InstanceRef, Page, Schedule,
    ScheduleChange, ScheduleOverlap, ScheduleRequest, Time,
};
use longhaul_proto::sidecar::{CreateInstanceRequest, SignalEntityRequest};
use longhaul_types::Feature;
use longhaul_work_reports::schedules::{self, Interval, Kind, Sdk, duplicate_id, manual_run_id};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{JsonResult, ok_json};
use crate::allowed_actions;
use crate::api_error::ApiError;
use crate::audit;
use crate::caller_trace::CallerTrace;
use crate::json::{Body, Query};
use crate::permissions::Permitted;
use crate::schedule::listing::{self, Listing};
use crate::schedule::lookup::{self, Entity};
use crate::schedule::operations::{self, Change, Operation};
use crate::schedule::outcome::Prepared;
use crate::schedule::runs::{self, Extent};
use crate::schedule::{self, validation, workers};
use crate::state::{ApiState, Hub, to_hub};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 500;
const WAIT_MAX: Duration = Duration::from_secs(30);
const PREVIEW_MAX: usize = 100;

const SKIPS_FOR_NOW: &str = "the schedule skips overlapping runs, because the cluster cannot queue them before its upgrade to 0.6 \
                             has finished; after the upgrade, set the overlap policy to queue";

type Accepted = Result<Response, ApiError>;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Maximum number of schedule IDs per page, 1 to 500. Default: 100.
    limit: Option<usize>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
    /// Whether to include each schedule's last ten runs.
    runs: Option<bool>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ChangeParameters {
    /// How long to wait for the outcome, in seconds, up to 30. With this parameter, the response has
    /// status 200 and reports the outcome. Without it, status 202 means that the change is queued.
    wait: Option<f64>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct PreviewParameters {
    /// Cron expression.
    cron: String,
    /// IANA time zone. Default: `UTC`.
    time_zone: Option<String>,
    /// Leave out run times before this time.
    start_at: Option<Time>,
    /// Leave out run times after this time.
    end_at: Option<Time>,
    /// Number of run times, 1 to 100. Default: 5.
    count: Option<usize>,
}

/// Lists the schedules in a task hub, sorted by ID.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/schedules", tag = "entities",
    params(("hub" = String, Path), Parameters), responses((status = 200, body = Page<Schedule>)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(hub): Path<String>,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Page<Schedule>> {
    let listing = Listing {
        cursor: parameters.cursor,
        limit: parameters
            .limit
            .unwrap_or(LIMIT_DEFAULT)
            .clamp(1, LIMIT_MAX),
        with_runs: parameters.runs == Some(true),
    };
    let mut page = listing::page(&api, &api.hub(&hub)?, listing).await?;
    page.items = caller.shown(&hub, page.items);
    ok_json(page)
}

/// Returns a schedule and its most recent runs. All routes for one schedule also accept its entity
/// ID, which selects one of two schedules with the same ID.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/schedules/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Schedule)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    caller: Permitted,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Schedule> {
    let hub = api.hub(&hub)?;
    let entities = lookup::entities(&api, &hub, &id).await?;
    let found = entities
        .iter()
        .filter_map(|it| Some((it.stored.as_ref()?, it.record.as_ref())));
    let found = Vec::from_iter(found);
    let (stored, record) = *found.first().ok_or_else(|| lookup::not_found(&hub, &id))?;
    let mut schedule = lookup::describe(&api, &hub, stored, record).await?;
    if found.len() > 1 {
        schedule.problems.push(duplicate_id(&id, &hub.name));
    }
    let _permit = api.budget().take().await?;
    schedule.runs = Some(runs::recent(&api, hub.id, stored, Extent::Detailed).await?);
    ok_json(caller.shown(&hub.name, schedule))
}

/// Validates a cron expression and returns its next run times, without creating a schedule.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/cron-preview", tag = "entities",
    params(("hub" = String, Path), PreviewParameters), responses((status = 200, body = CronPreview)))]
pub(super) async fn preview(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(parameters): Query<PreviewParameters>,
) -> JsonResult<CronPreview> {
    api.hub(&hub)?;
    let settings = Settings::default().with(operations::cron_changes(&ScheduleRequest {
        orchestration: Some("any".to_owned()),
        cron: Some(parameters.cron),
        time_zone: parameters.time_zone,
        start_at: parameters.start_at,
        end_at: parameters.end_at,
        ..ScheduleRequest::default()
    }));
    let now = api.timestamp().into();
    let expression = settings.validate(now)?;
    check_unambiguous(&settings.cron)?;
    let count = parameters
        .count
        .unwrap_or(schedule::UPCOMING)
        .clamp(1, PREVIEW_MAX);
    let upcoming = Vec::from_iter(settings.due_after(&expression, now).take(count));
    ok_json(CronPreview {
        description: expression.describe(),
        time_zone: settings.time_zone,
        upcoming_local: upcoming.iter().map(|it| expression.local(*it)).collect(),
        upcoming: upcoming.into_iter().map(schedule::time).collect(),
    })
}

/// Creates a cron schedule, which the server runs, or an interval schedule, which needs a worker
/// with scheduled tasks enabled. Like all changes, it is queued first; use `wait` to get the outcome.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules", tag = "entities",
    params(("hub" = String, Path), ChangeParameters), request_body = ScheduleRequest,
    responses((status = 202, body = InstanceRef), (status = 200, body = ScheduleChange)))]
pub(super) async fn create(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(parameters): Query<ChangeParameters>,
    Body(mut request): Body<ScheduleRequest>,
) -> Accepted {
    let hub = api.hub(&hub)?;
    if request.cron.is_some() && api.router().has(Feature::ScheduleQueues) {
        request.overlap.get_or_insert(ScheduleOverlap::Queue);
    }
    let (kind, id) = validation::creation(&request, api.now())?;
    audit::notes().instance("create", id);
    let entities = lookup::entities(&api, &hub, id).await?;
    if entities.iter().any(Entity::will_exist) {
        let message = format!("schedule {id} already exists");
        return Err(ApiError::new(ErrorCode::AlreadyExists, message)
            .about("id")
            .hint("update the existing schedule, or choose a different ID"));
    }
    let entity = entities.into_iter().find(|it| it.kind == kind);
    let entity = entity.expect("an ID without @ refers to both kinds");
    send(&api, &hub, entity, Change::Create(&request), parameters).await
}

/// Updates the settings included in the request.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path), ChangeParameters), request_body = ScheduleRequest,
    responses((status = 202, body = InstanceRef), (status = 200, body = ScheduleChange)))]
pub(super) async fn update(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
    Body(request): Body<ScheduleRequest>,
) -> Accepted {
    change(&api, &hub, &id, Change::Update(&request), parameters).await
}

/// Pauses a schedule.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/pause", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path), ChangeParameters),
    responses((status = 202, body = InstanceRef), (status = 200, body = ScheduleChange)))]
pub(super) async fn pause(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
) -> Accepted {
    change(&api, &hub, &id, Change::Pause, parameters).await
}

/// Resumes a paused schedule.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/resume", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path), ChangeParameters),
    responses((status = 202, body = InstanceRef), (status = 200, body = ScheduleChange)))]
pub(super) async fn resume(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
) -> Accepted {
    change(&api, &hub, &id, Change::Resume, parameters).await
}

/// Deletes a schedule. Orchestrations that it has started continue.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/delete", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path), ChangeParameters),
    responses((status = 202, body = InstanceRef), (status = 200, body = ScheduleChange)))]
pub(super) async fn delete(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
) -> Accepted {
    change(&api, &hub, &id, Change::Delete, parameters).await
}

/// Starts a schedule's orchestration immediately, even if the schedule is paused. The times of
/// other runs do not change.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/run", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = InstanceRef)))]
pub(super) async fn run(
    State(api): State<ApiState>,
    trace: CallerTrace,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<InstanceRef> {
    let hub = api.hub(&hub)?;
    let entity = lookup::target(&api, &hub, &id).await?;
    let start = CreateInstanceRequest {
        parent_trace_context: trace.0,
        ..start_request(&api, &hub, &entity, &id).await?
    };
    let instance_id = start.instance_id.clone();
    let start = to_hub(&hub.name, start)?;
    api.calls().start_instance(start).await?;
    if entity.kind == Kind::Cron
        && let Err(error) = watch(&api, &hub, &entity, &instance_id).await
    {
        let error = error.message();
        tracing::warn!(
            instance = instance_id,
            error,
            "a schedule was not told of a manual run, so its next run may overlap it"
        );
    }
    ok_json(InstanceRef { instance_id })
}

/// Runs the past due times of a cron schedule in a range, with the schedule's current settings. Leaves out due times whose
/// instances exist. The runs start in order, one at a time unless the schedule allows overlaps.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/backfill", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = BackfillRequest,
    responses((status = 200, body = Backfilled)))]
pub(super) async fn backfill(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(request): Body<BackfillRequest>,
) -> JsonResult<Backfilled> {
    let hub = api.hub(&hub)?;
    ok_json(schedule::backfill::queue(&api, &hub, &id, &request).await?)
}

/// Cancels the runs of backfills that have not started. The schedule lists them as skipped.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/schedules/{id}/backfill/cancel", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path), ChangeParameters),
    responses((status = 202, body = InstanceRef), (status = 200, body = ScheduleChange)))]
pub(super) async fn cancel_backfill(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
) -> Accepted {
    change(&api, &hub, &id, Change::CancelBackfills, parameters).await
}

/// Returns the request for the run that the schedule would start itself.
async fn start_request(
    api: &ApiState,
    hub: &Hub,
    entity: &Entity,
    name: &str,
) -> Result<CreateInstanceRequest, ApiError> {
    let stored = entity
        .stored
        .as_ref()
        .ok_or_else(|| lookup::not_found(hub, name))?;
    let instance_id = manual_run_id(stored.id(), api.now());
    match stored.state.clone() {
        schedules::State::Cron(it) => Ok(CreateInstanceRequest {
            instance_id,
            name: it.settings.orchestration,
            version: it.settings.version,
            input: it.settings.input,
            tags: it.settings.tags,
            ..CreateInstanceRequest::default()
        }),
        schedules::State::Interval(it) => Ok(CreateInstanceRequest {
            instance_id: it.instance_id.unwrap_or(instance_id),
            name: it.orchestration,
            version: it.version,
            input: match it.input {
                Some(input) => Some(operations::input_of_run(
                    sdk(api, hub, it.sdk).await?,
                    input,
                )),
                None => None,
            },
            tags: it.tags,
            ..CreateInstanceRequest::default()
        }),
        schedules::State::External => {
            let message = format!(
                "schedule {name} is in the worker's large payload store, which the server cannot read"
            );
            let rejection = ApiError::new(ErrorCode::FailedPrecondition, message);
            Err(rejection.hint("start its orchestration with `longhaul instance start`"))
        }
    }
}

/// Tells a cron schedule of a manual run, so that its overlap policy covers the run.
async fn watch(api: &ApiState, hub: &Hub, entity: &Entity, run: &str) -> Result<(), ApiError> {
    let Operation { name, input, .. } = longhaul_cron::Request::Watch(run.to_owned()).into();
    let signal = SignalEntityRequest {
        instance_id: entity.key.id.as_str().to_owned(),
        name: name.to_owned(),
        input,
        ..SignalEntityRequest::default()
    };
    let mut signal = to_hub(&hub.name, signal)?;
    // The audit log has the run; this signal is internal.
    signal
        .extensions_mut()
        .remove::<longhaul_auth::AuditNotes>();
    api.calls().signal_entity(signal).await?;
    Ok(())
}

async fn change(
    api: &ApiState,
    hub: &str,
    id: &str,
    change: Change<'_>,
    parameters: ChangeParameters,
) -> Accepted {
    let hub = api.hub(hub)?;
    let entity = lookup::target(api, &hub, id).await?;
    let actions = entity.queued().actions(entity.stored.as_ref());
    match change {
        Change::Create(request) | Change::Update(request) => {
            check_update(request, &entity, api.now())?
        }
        Change::Pause => allowed_actions::check(&actions.pause)?,
        Change::Resume => allowed_actions::check(&actions.resume)?,
        Change::Delete => allowed_actions::check(&actions.delete)?,
        Change::Backfill(_) | Change::CancelBackfills => {
            api.router().require(Feature::ScheduleQueues)?
        }
    }
    send(api, &hub, entity, change, parameters).await
}

fn check_update(request: &ScheduleRequest, entity: &Entity, now: Time) -> Result<(), ApiError> {
    validation::update(request, entity.kind)?;
    if !entity.will_exist() {
        return Err(ApiError::new(
            ErrorCode::FailedPrecondition,
            "it is being deleted",
        ));
    }
    match (entity.kind, entity.stored.as_ref().map(|it| &it.state)) {
        (_, Some(schedules::State::Cron(it))) => validation::cron(request, &it.settings, now),
        // The schedule is being created, so it has to check the other settings itself.
        (Kind::Cron, _) => Ok(request.cron.as_deref().map_or(Ok(()), check_unambiguous)?),
        // Queued changes may replace the stored start and end, so the worker has to compare them.
        (Kind::Interval, _) => {
            let present = interval(entity).filter(|_| entity.queued().changes.is_empty());
            validation::interval(request, present, now)
        }
    }
}

async fn send(
    api: &ApiState,
    hub: &Hub,
    entity: Entity,
    change: Change<'_>,
    parameters: ChangeParameters,
) -> Accepted {
    let wait = Duration::try_from_secs_f64(parameters.wait.unwrap_or(0.0));
    let wait =
        wait.map_err(|_| ApiError::invalid("wait must be from 0 to 30 seconds").about("wait"))?;
    let operation = match (entity.kind, change) {
        (Kind::Cron, _) => {
            if let Some(settings) = change.settings() {
                check_limits(api, hub, settings)?;
                if settings.overlap == Some(ScheduleOverlap::Queue) {
                    api.router().require(Feature::ScheduleQueues)?;
                }
            }
            let lacks_default = matches!(change, Change::Create(it) if it.overlap.is_none());
            Operation {
                warning: lacks_default.then_some(SKIPS_FOR_NOW),
                ..change.for_cron()
            }
        }
        // All SDKs use the same name for this operation.
        (Kind::Interval, Change::Delete) => change.for_sdk(Sdk::Dotnet, None)?,
        (Kind::Interval, _) => {
            let present = interval(&entity);
            let sdk = sdk(api, hub, present.and_then(|it| it.sdk)).await?;
            change.for_sdk(sdk, present)?
        }
    };
    let prepared = Prepared {
        hub,
        entity,
        change,
        operation,
    };
    let outcome = prepared.send(api, wait.min(WAIT_MAX)).await?;
    if parameters.wait.is_some() {
        return Ok(Json(outcome).into_response());
    }
    let instance_id = outcome.instance_id;
    Ok((StatusCode::ACCEPTED, Json(InstanceRef { instance_id })).into_response())
}

/// Applies the limits for starting an instance, because the runs of a cron schedule are not checked again.
fn check_limits(api: &ApiState, hub: &Hub, settings: &ScheduleRequest) -> Result<(), ApiError> {
    let limits = longhaul_frontend::Limits {
        payload_bytes: usize::try_from(api.payload_limit(hub)).unwrap_or(usize::MAX),
        ..api.settings().limits
    };
    Ok(limits.check_start(CreateInstanceRequest {
        name: settings.orchestration.clone().unwrap_or_default(),
        version: settings.version.clone(),
        input: settings.input_text.clone(),
        tags: settings.tags.clone().unwrap_or_default(),
        ..CreateInstanceRequest::default()
    })?)
}

fn interval(entity: &Entity) -> Option<&Interval> {
    match &entity.stored.as_ref()?.state {
        schedules::State::Interval(it) => Some(it),
        schedules::State::Cron(_) | schedules::State::External => None,
    }
}

async fn sdk(api: &ApiState, hub: &Hub, of_state: Option<Sdk>) -> Result<Sdk, ApiError> {
    workers::sdk(&api.work(Some(hub.id)).await?.streams, of_state)
}
