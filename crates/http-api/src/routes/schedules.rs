//! Routes for schedules.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use futures::future::try_join_all;
use longhaul_engine::InstanceKey;
use longhaul_engine::query::{EntityQuery, EntityView, Span};
use longhaul_http_types::{ErrorCode, InstanceRef, Page, Schedule};
use longhaul_proto::sidecar::SignalEntityRequest;
use longhaul_routing::{PartitionClient, ReadError};
use longhaul_types::{InstanceId, WorkKind};
use longhaul_work_reports::streams::accepts;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{Answer, answer};
use crate::allowed_actions;
use crate::cursor;
use crate::json::Query;
use crate::refusal::Refusal;
use crate::schedule::{self, Change, ENTITY};
use crate::state::{Dashboard, Hub, to_hub};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 500;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Maximum number of schedules in the page, 1 to 500. Default: 100.
    limit: Option<usize>,
    /// `next` of the previous page.
    cursor: Option<String>,
}

/// Lists the schedules of a task hub in order of ids.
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
        id_prefix: format!("@{ENTITY}@"),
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
    answer(Page {
        next: next.map(|last| cursor::seal(last.id.as_str())),
        items: found.iter().filter_map(schedule::of_entity).collect(),
    })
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

/// Returns a schedule.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/schedules/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Schedule)))]
pub(super) async fn get(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<Schedule> {
    let hub = dashboard.hub(&hub)?;
    answer(read(&dashboard, &hub, &id).await?)
}

async fn read(dashboard: &Dashboard, hub: &Hub, id: &str) -> Result<Schedule, Refusal> {
    let key = InstanceKey::new(hub.id, schedule::entity_id(id));
    let view = dashboard.router().client(&key).entity(&key, false).await?;
    let schedule = view.as_ref().and_then(schedule::of_entity);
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
    change: Change,
) -> Result<(StatusCode, Json<InstanceRef>), Refusal> {
    let hub = dashboard.hub(hub)?;
    let schedule = read(dashboard, &hub, id).await?;
    allowed_actions::check(change.permit(&schedule))?;
    let work = dashboard.work(Some(hub.id)).await?;
    let mut streams = work.streams.iter();
    let taker = streams.find(|stream| accepts(stream, WorkKind::Entity, ENTITY, None));
    let taker = taker.ok_or_else(|| {
        Refusal::new(
            ErrorCode::FailedPrecondition,
            "no connected worker supports schedules, and only such a worker can change one",
        )
        .hint("start a worker with scheduled tasks enabled")
    })?;
    let signal = SignalEntityRequest {
        instance_id: schedule.entity_id.clone(),
        name: change.operation(&taker.sdk).to_owned(),
        ..SignalEntityRequest::default()
    };
    dashboard
        .calls()
        .signal_entity(to_hub(&hub.name, signal)?)
        .await?;
    let instance_id = schedule.entity_id;
    Ok((StatusCode::ACCEPTED, Json(InstanceRef { instance_id })))
}
