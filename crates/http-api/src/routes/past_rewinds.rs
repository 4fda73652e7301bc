//! Routes for the events that rewinds have removed from the history of an instance.

use axum::extract::{Path, State};
use axum::response::Response;
use longhaul_engine::InstanceKey;
use longhaul_engine::removed::RewindRecord;
use longhaul_http_types::{
    History, HistoryEventType, PastRewind, PastRewinds, RemovedStep, phrase,
};
use longhaul_partition::HistoryOutline;
use longhaul_types::limits;

use super::history::{Parameters, export_of, page_of, payload_of};
use super::instance::{self, key};
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::history::{self, Context};
use crate::json::Query;
use crate::render::{self, Cut};
use crate::state::{ApiState, Hub};

/// Maximum number of names in [`PastRewind::steps`].
const NAMES_MAX: usize = 50;

/// Lists the rewinds of an instance, each with the steps that it removed and the earlier status, output or failure.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = PastRewinds)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<PastRewinds> {
    let (hub, key) = key(&api, &hub, &id)?;
    let _permit = api.budget().take().await?;
    let client = api.router().client(&key);
    let inspection = client.inspect(&key).await?;
    let inspection = inspection.ok_or_else(|| api.no_instance(&hub, &key.id))?;
    let rewinds = inspection.rewinds.unwrap_or_default();
    let (mut items, mut dropped) = (Vec::new(), rewinds.count);
    for record in &rewinds.kept {
        if let Some(events) = client.outline_of(&key, Some(record.number)).await? {
            items.push(summary(record, events, &path(&hub, &key, record.number)));
            dropped = dropped.saturating_sub(1);
        }
    }
    ok_json(PastRewinds { items, dropped })
}

/// Returns one page of the events that a rewind removed. Their indexes count only these events.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds/{number}/history", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ("number" = u32, Path), Parameters),
    responses((status = 200, body = History)))]
pub(super) async fn page(
    State(api): State<ApiState>,
    Path((hub, id, number)): Path<(String, String, u32)>,
    Query(parameters): Query<Parameters>,
) -> JsonResult<History> {
    let (hub, key) = key(&api, &hub, &id)?;
    let path = path(&hub, &key, number);
    match page_of(&api, &key, Some(number), &path, &parameters).await? {
        Some(page) => ok_json(page),
        None => Err(not_found(&api, &hub, &key, number).await),
    }
}

/// Downloads the full payload of an event that a rewind removed.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds/{number}/history/{index}/payload", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ("number" = u32, Path), ("index" = usize, Path)),
    responses((status = 200, body = String, content_type = "text/plain")))]
pub(super) async fn payload(
    State(api): State<ApiState>,
    Path((hub, id, number, index)): Path<(String, String, u32, usize)>,
) -> Result<Response, ApiError> {
    let (hub, key) = key(&api, &hub, &id)?;
    match payload_of(&api, &key, Some(number), index).await? {
        Some(payload) => Ok(payload),
        None => Err(not_found(&api, &hub, &key, number).await),
    }
}

/// Downloads the events that a rewind removed, with one line of JSON per event.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds/{number}/history/export", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ("number" = u32, Path)),
    responses((status = 200, body = String, content_type = "text/plain")))]
pub(super) async fn export(
    State(api): State<ApiState>,
    Path((hub, id, number)): Path<(String, String, u32)>,
) -> Result<Response, ApiError> {
    let (hub, key) = key(&api, &hub, &id)?;
    let _permit = api.budget().take().await?;
    let client = api.router().client(&key);
    let Some(events) = client.stream_history(&key, Some(number)).await? else {
        return Err(not_found(&api, &hub, &key, number).await);
    };
    let path = path(&hub, &key, number);
    Ok(export_of(events, &key, path, &format!("rewind-{number}")))
}

/// Returns the error for removed events that were not found, because either the instance or the rewind is missing.
async fn not_found(api: &ApiState, hub: &Hub, key: &InstanceKey, number: u32) -> ApiError {
    if let Err(no_instance) = instance::view(api, hub, key).await {
        return no_instance;
    }
    let message = format!("rewind {number} of {} is not on record", key.id);
    ApiError::not_found(message).hint(phrase!(
        "rewinds are numbered from 1, and an instance keeps its last {count}, up to {size} MiB",
        count = limits::RECORDED_REWINDS_MAX,
        size = limits::REMOVED_BYTES_MAX >> 20
    ))
}

fn path(hub: &Hub, key: &InstanceKey, number: u32) -> String {
    let instance = instance::path(&hub.name, key.id.as_str());
    format!("{instance}/rewinds/{number}/history")
}

fn summary(record: &RewindRecord, removed: HistoryOutline, path: &str) -> PastRewind {
    let mut rewind = PastRewind {
        number: record.number,
        at: render::time(record.at),
        execution_id: record.execution.as_str().to_owned(),
        status: render::status(record.status),
        output: None,
        failure: None,
        steps: Vec::new(),
        other_calls: 0,
        events: record.events,
        dropped_events: record.dropped_events,
    };
    let context = Context {
        cut: Cut::SHORT,
        path,
    };
    let events = (0..).zip(history::encoded(removed.runs));
    for event in events.filter_map(|(index, event)| history::render(index, &event, context)) {
        let name = match event.kind {
            HistoryEventType::ExecutionCompleted => {
                (rewind.output, rewind.failure) = (event.result, event.failure);
                continue;
            }
            HistoryEventType::TaskScheduled | HistoryEventType::SubOrchestrationCreated => {
                event.name
            }
            HistoryEventType::EntityCalled | HistoryEventType::EntitySignaled => event.operation,
            _ => None,
        };
        let Some(name) = name else { continue };
        match rewind.steps.iter().position(|it| it.name == name) {
            Some(index) => rewind.steps[index].calls += 1,
            None if rewind.steps.len() < NAMES_MAX => {
                rewind.steps.push(RemovedStep { name, calls: 1 });
            }
            None => rewind.other_calls += 1,
        }
    }
    rewind
}
