//! Routes for the details of one instance.

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{StreamExt, stream};
use longhaul_dispatch::{ItemLocation, ItemStatus};
use longhaul_engine::{InstanceKey, InstanceView, Status};
use longhaul_http_types::{
    Ancestor, ChildRow, ErrorCode, Orchestration, Page, Payload, Pending, PendingItem, PendingKind,
    PendingState, Why, encoded,
};
use longhaul_partition::Awaited;
use longhaul_proto::admin::v1::WorkerStream;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_types::{InstanceId, Timestamp};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{JsonResult, ok_json};
use crate::allowed_actions;
use crate::api_error::ApiError;
use crate::attention;
use crate::cursor;
use crate::history;
use crate::json::Query;
use crate::permissions::Permitted;
use crate::render::{self, Cut, payload as cut_payload};
use crate::search::LOOKUPS_AT_ONCE;
use crate::state::{ApiState, Hub};
use crate::why;
use crate::wrong_hub;

/// Maximum number of ancestors in a response.
const ANCESTORS_MAX: usize = 20;
const CHILDREN_DEFAULT: usize = 200;
const CHILDREN_MAX: usize = 1_000;

/// Resolves the task hub and the instance id in a path.
pub(super) fn key(api: &ApiState, hub: &str, id: &str) -> Result<(Hub, InstanceKey), ApiError> {
    let hub = api.hub(hub)?;
    let id = InstanceId::parse(id)
        .map_err(|invalid| ApiError::invalid(invalid.to_string()).about("id"))?;
    let key = InstanceKey::new(hub.id, id);
    Ok((hub, key))
}

/// Returns the API path of an instance.
pub(super) fn path(hub: &str, id: &str) -> String {
    format!(
        "/api/v1/hubs/{}/orchestrations/{}",
        encoded(hub),
        encoded(id)
    )
}

pub(super) async fn view(
    api: &ApiState,
    hub: &Hub,
    key: &InstanceKey,
) -> Result<InstanceView, ApiError> {
    let view = api.look_up(key).await?;
    view.ok_or_else(|| api.no_instance(hub, &key.id))
}

/// Returns an instance with its payloads and allowed actions.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Orchestration)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    caller: Permitted,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Orchestration> {
    let (hub, key) = key(&api, &hub, &id)?;
    let Some(view) = api.look_up(&key).await? else {
        return Err(wrong_hub::not_found(&api, &caller, &hub, &key.id).await);
    };
    let client = api.router().client(&key);
    let (ancestors, inspection) = tokio::join!(ancestors(&api, &view), client.inspect(&key));
    // Only the numbers of events and a queued suspension come from it, so an error is ignored.
    let inspection = inspection.ok().flatten();
    let path = path(&hub.name, key.id.as_str());
    let payload = |text: &Option<Bytes>, which: &str| -> Option<Payload> {
        let href = || Some(format!("{path}/payloads/{which}"));
        text.as_ref().map(|text| cut_payload(text, Cut::LONG, href))
    };
    let expires_at = view.completed_at.and_then(|ended| {
        let age = api.hubs().retention(hub.id).age(view.status)?;
        Some(render::time(ended + age))
    });
    let status = allowed_actions::status(&view, inspection.as_ref());
    let mut actions = allowed_actions::of_instance(&api, &view, status);
    caller.restrict(&mut actions, &hub.name);
    let late_events = inspection
        .as_ref()
        .and_then(|it| render::late_events(it.late_events.kept, &it.leftovers.event_names));
    let recorded_rewinds = inspection
        .as_ref()
        .and_then(|it| Some(it.rewinds.as_ref()?.count));
    let heartbeats = inspection.as_ref().map(render::heartbeats::of_instance);
    let history_events = inspection.map(|it| it.record.history_events);
    let summary = summary(&api, &view, history_events)
        .await
        .unwrap_or_default();
    ok_json(Orchestration {
        execution_id: view.execution.as_str().to_owned(),
        input: payload(&view.input, "input"),
        output: payload(&view.output, "output"),
        custom_status_payload: payload(&view.custom_status, "customStatus"),
        failure_details: view.failure.as_ref().and_then(|it| render::decoded(it)),
        ancestors,
        trace_id: summary.trace_id,
        continued_at: summary.continued_at,
        intervention: summary.intervention,
        expires_at,
        partition: client.id().0,
        history_events,
        recorded_rewinds,
        late_events,
        heartbeats: heartbeats.unwrap_or_default(),
        skips_time: api.router().partitions().time_skipping().map(|_| true),
        actions,
        cli: longhaul_http_types::command_for("instance get", key.id.as_str(), &hub.name),
        row: attention::rows(&api, std::slice::from_ref(&view))
            .await
            .remove(0),
        hub: hub.name,
    })
}

/// Maximum length of a history that is read for its summary.
const SUMMARISED_EVENTS_MAX: u64 = 2_000;
/// The same for a suspended or terminated instance. Reading so many counts as a search.
const STOPPED_EVENTS_MAX: u64 = 25_000;

async fn summary(
    api: &ApiState,
    view: &InstanceView,
    events: Option<u64>,
) -> Option<history::Summary> {
    let _permit = match (events?, view.status) {
        (1..=SUMMARISED_EVENTS_MAX, _) => None,
        (1..=STOPPED_EVENTS_MAX, Status::Suspended | Status::Terminated) => {
            Some(api.budget().take().await.ok()?)
        }
        _ => return None,
    };
    let client = api.router().client(&view.key);
    let history = client.outline(&view.key).await.ok()??;
    let events = history::encoded(history.runs);
    (history.execution == view.execution)
        .then(|| history::Summary::of(events, view.created_at, view.status))
}

async fn ancestors(api: &ApiState, view: &InstanceView) -> Vec<Ancestor> {
    let mut ancestors = Vec::new();
    let mut next = Some(view.clone());
    while let Some(child) = next.take().filter(|_| ancestors.len() < ANCESTORS_MAX)
        && let Some(id) = child.parent.clone()
    {
        let key = InstanceKey::new(view.key.hub, id);
        let parent = api.look_up(&key).await.ok().flatten();
        let parent = parent.filter(|it| child.may_be_child_of(it));
        ancestors.push(Ancestor {
            instance_id: key.id.as_str().to_owned(),
            name: parent.as_ref().map(|parent| parent.name.to_string()),
            status: parent.as_ref().map(|parent| render::status(parent.status)),
        });
        next = parent;
    }
    ancestors.reverse();
    ancestors
}

/// Downloads a full payload as text.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/payloads/{payload}", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path),
        ("payload" = String, Path, description = "`input`, `output` or `customStatus`")),
    responses((status = 200, body = String, content_type = "text/plain")))]
pub(super) async fn payload(
    State(api): State<ApiState>,
    Path((hub, id, which)): Path<(String, String, String)>,
) -> Result<Response, ApiError> {
    let (hub, key) = key(&api, &hub, &id)?;
    let view = view(&api, &hub, &key).await?;
    let text = match which.as_str() {
        "input" => view.input,
        "output" => view.output,
        "customStatus" => view.custom_status,
        _ => {
            return Err(ApiError::not_found(format!("unknown payload {which}"))
                .hint("use input, output or customStatus"));
        }
    };
    let text = text.ok_or_else(|| ApiError::not_found(format!("{id} has no {which}")))?;
    Ok(download(text, &format!("{which}.txt")))
}

/// Returns a response that browsers save as a text file and never render as a page.
pub(super) fn download(body: impl Into<Body>, name: &str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8".to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}\""),
        ),
    ];
    (headers, body.into()).into_response()
}

/// Explains why an instance is waiting.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/why", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Why)))]
pub(super) async fn why(
    State(api): State<ApiState>,
    caller: Permitted,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Why> {
    let (hub, key) = key(&api, &hub, &id)?;
    match why::instance(&api, &hub, key.id.clone()).await {
        Err(rejection) if rejection.code() == ErrorCode::NotFound => {
            Err(wrong_hub::not_found(&api, &caller, &hub, &key.id).await)
        }
        explained => ok_json(caller.shown(&hub.name, explained?)),
    }
}

/// Lists the pending work of an instance: its next turn, activities, timers and sub-orchestrations.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/pending", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Pending)))]
pub(super) async fn pending(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Pending> {
    let (hub, key) = key(&api, &hub, &id)?;
    let client = api.router().client(&key);
    let (inspection, work) = tokio::join!(client.inspect(&key), api.work(Some(hub.id)));
    let inspection = inspection?.ok_or_else(|| api.no_instance(&hub, &key.id))?;
    let work = work?;
    let turn = inspection.work.as_ref().map(|item_status| PendingItem {
        name: Some(inspection.record.name.to_string()),
        ..item(
            PendingKind::Turn,
            Some(item_status),
            item_status.since,
            &work.streams,
        )
    });
    let awaited = inspection.awaited.iter();
    let awaited = awaited.filter_map(|awaited| match awaited {
        Awaited::Activity {
            task_id,
            name,
            version,
            scheduled_at,
            standing: item_status,
        } => Some(PendingItem {
            task_id: Some(*task_id),
            name: Some(name.to_string()),
            version: version.as_deref().map(str::to_owned),
            ..item(
                PendingKind::Activity,
                item_status.as_ref(),
                *scheduled_at,
                &work.streams,
            )
        }),
        Awaited::Timer { timer_id, fire_at } => Some(PendingItem {
            task_id: Some(*timer_id),
            until: Some(render::time(*fire_at)),
            ..bare(PendingKind::Timer, PendingState::Armed)
        }),
        Awaited::Child { task_id, instance } => Some(PendingItem {
            task_id: Some(*task_id),
            instance_id: Some(instance.as_str().to_owned()),
            ..bare(PendingKind::Child, PendingState::Running)
        }),
        Awaited::Locks { .. } => None,
    });
    ok_json(Pending {
        as_of: render::time(inspection.at),
        items: turn.into_iter().chain(awaited).collect(),
        more: (inspection.more > 0).then_some(inspection.more),
    })
}

fn bare(kind: PendingKind, state: PendingState) -> PendingItem {
    PendingItem {
        kind,
        task_id: None,
        name: None,
        version: None,
        state,
        since: None,
        taken_over: None,
        redelivered: None,
        until: None,
        attempt: None,
        worker: None,
        heartbeat: None,
        instance_id: None,
    }
}

/// Creates an item for a turn or activity. Without a status, the work item is about to be queued.
fn item(
    kind: PendingKind,
    item_status: Option<&ItemStatus>,
    since: Timestamp,
    streams: &[WorkerStream],
) -> PendingItem {
    let Some(item_status) = item_status else {
        return PendingItem {
            since: Some(render::time(since)),
            ..bare(kind, PendingState::Queued)
        };
    };
    let (state, until, worker) = match &item_status.location {
        ItemLocation::Queued if item_status.mismatch.is_some() => (PendingState::Held, None, None),
        ItemLocation::Queued => (PendingState::Queued, None, None),
        ItemLocation::Delayed(until) if item_status.parked => {
            (PendingState::Parked, Some(*until), None)
        }
        ItemLocation::Delayed(until) => (PendingState::Delayed, Some(*until), None),
        ItemLocation::Leased(holder) => {
            let worker = holder
                .as_ref()
                .map(|holder| why::worker_ref(streams, holder));
            (PendingState::AtWorker, None, worker)
        }
    };
    let since = match (&item_status.mismatch, state) {
        (Some(hold), PendingState::Held) => hold.since,
        _ => item_status.since,
    };
    PendingItem {
        since: Some(render::time(since)),
        taken_over: item_status.is_taken_over.then_some(true),
        redelivered: item_status.is_redelivered.then_some(true),
        until: until.map(render::time),
        attempt: (item_status.failed_deliveries > 0).then_some(item_status.failed_deliveries + 1),
        worker,
        heartbeat: render::heartbeats::of_item(item_status),
        ..bare(kind, state)
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ChildrenParameters {
    /// Maximum number of sub-orchestrations per page, 1 to 1,000. Default: 200.
    limit: Option<usize>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
}

/// Lists the direct sub-orchestrations of an instance.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/children", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ChildrenParameters),
    responses((status = 200, body = Page<ChildRow>)))]
pub(super) async fn children(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<ChildrenParameters>,
) -> JsonResult<Page<ChildRow>> {
    let (hub, key) = key(&api, &hub, &id)?;
    let limit = parameters
        .limit
        .unwrap_or(CHILDREN_DEFAULT)
        .clamp(1, CHILDREN_MAX);
    let from: usize = match &parameters.cursor {
        Some(cursor) => cursor::open(cursor)?.parse().unwrap_or(0),
        None => 0,
    };
    let (_permit, history) = super::history::outline(&api, &hub, &key).await?;
    let created = history::events(history.runs).filter_map(|event| match event.event_type {
        Some(EventType::SubOrchestrationInstanceCreated(it)) => Some((event.event_id, it)),
        _ => None,
    });
    let mut created = created.skip(from);
    let page: Vec<_> = created.by_ref().take(limit).collect();
    let next = created
        .next()
        .map(|_| cursor::seal(&(from + limit).to_string()));
    let rows = page.into_iter().map(|(task_id, created)| {
        let (api, parent) = (&api, &key.id);
        let key = InstanceKey::new(hub.id, InstanceId::trusted(created.instance_id.as_str()));
        async move {
            let view = api.look_up(&key).await.ok().flatten();
            // The ID may belong to another parent's child by now.
            let view = view.filter(|it| it.parent.as_ref() == Some(parent));
            let view = view.as_ref().map(render::row);
            ChildRow {
                instance_id: created.instance_id,
                task_id,
                name: created.name,
                version: created.version,
                may_have_children: view.is_some(),
                status: view.as_ref().map(|view| view.status),
                created_at: view.as_ref().map(|view| view.created_at),
                completed_at: view.as_ref().and_then(|view| view.completed_at),
                failure: view.and_then(|view| view.failure),
            }
        }
    });
    let rows = stream::iter(Vec::from_iter(rows)).buffered(LOOKUPS_AT_ONCE);
    ok_json(Page {
        items: rows.collect().await,
        next,
    })
}
