//! The HTTP API of Azure's Durable Task Scheduler, for Azure's tools: its command line, the extension for VS Code, and
//! the health check of Aspire.
//!
//! The header `x-taskhub` names the task hub. Enumerations have the names of the SDK protocol, and history events are
//! its messages in the JSON format of protobuf.
//!
//! Source: the code of these clients, because the API has no documentation. Lists are always ordered by creation time
//! and ignore other sort orders, because pages are selected by offset, and any other order would read the whole task
//! hub.

mod actions;
mod entities;
mod orchestrations;
mod wire;

use axum::extract::{FromRequestParts, Path, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use longhaul_http_types::ErrorCode;
use serde_json::{Value, json};

use crate::api_error::ApiError;
use crate::permissions::Permitted;
use crate::state::{ApiState, Hub};

/// Returns the routes, to be nested below `/v1/taskhubs` and `/api/v1/taskhubs`.
pub(super) fn routes() -> Router<ApiState> {
    Router::new()
        .route("/ping", get(ping))
        .route("/workers", get(workers))
        .route("/orchestrations", post(actions::create))
        .route(
            "/orchestrations/query",
            instance("query").post(orchestrations::query),
        )
        .route(
            "/orchestrations/purge",
            instance_to_read("purge").delete(actions::purge_all),
        )
        .route(
            "/orchestrations/forceterminate",
            instance("forceterminate").post(actions::force_terminate),
        )
        .route(
            "/orchestrations/addhistoryevents",
            instance("addhistoryevents").post(actions::add_events),
        )
        .route(
            "/orchestrations/{id}",
            get(orchestrations::metadata).delete(actions::purge),
        )
        .route(
            "/orchestrations/{id}/payloads",
            get(orchestrations::payloads),
        )
        .route("/orchestrations/{id}/history", post(actions::add_event))
        .route("/orchestrations/{id}/restart", post(actions::restart))
        .route(
            "/orchestrations/{id}/executions/{execution}/history",
            get(orchestrations::history),
        )
        .route("/entities/query", post(entities::query))
        .route(
            "/entities/delete",
            axum::routing::delete(entities::delete_all),
        )
        .route(
            "/entities/{id}",
            get(entities::get).delete(entities::delete),
        )
        .route("/entities/{id}/state", get(entities::state))
}

/// Returns routes for an instance whose id equals the name of an action, such as `query`. The HTTP method distinguishes
/// the two.
fn instance(id: &'static str) -> MethodRouter<ApiState> {
    instance_to_read(id).delete(move |state: State<ApiState>, hub: Named| {
        actions::purge(state, hub, Path(id.to_owned()))
    })
}

fn instance_to_read(id: &'static str) -> MethodRouter<ApiState> {
    get(move |state: State<ApiState>, hub: Named| {
        orchestrations::metadata(state, hub, Path(id.to_owned()))
    })
}

/// Extracts the task hub that the header `x-taskhub` names; `default` without the header.
pub(super) struct Named(Hub);

impl FromRequestParts<ApiState> for Named {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &ApiState) -> Result<Self, ApiError> {
        let named = parts.headers.get("x-taskhub");
        let name = named.map_or(Ok("default"), |name| name.to_str());
        let name = name.map_err(|_| ApiError::invalid("the header x-taskhub is not valid text"))?;
        state.hub(name).map(Self)
    }
}

/// Succeeds if the task hub exists, or would be created on first use. Aspire starts programs only when this succeeds.
/// A caller without rights in the task hub does not learn whether it exists.
async fn ping(
    caller: Permitted,
    headers: axum::http::HeaderMap,
    named: Result<Named, ApiError>,
    State(api): State<ApiState>,
) -> Result<StatusCode, ApiError> {
    let name = headers.get("x-taskhub").and_then(|name| name.to_str().ok());
    let need_not_exist = api.hubs().is_dynamic() || !caller.sees(name.unwrap_or("default"));
    match named {
        Err(rejection) if rejection.code() == ErrorCode::NotFound && need_not_exist => {
            Ok(StatusCode::OK)
        }
        named => named.map(|_| StatusCode::OK),
    }
}

async fn workers(State(api): State<ApiState>, Named(hub): Named) -> Result<Json<Value>, ApiError> {
    let work = api.work(Some(hub.id)).await?;
    let workers = work.streams.iter().map(|stream| {
        let of = |slots: &[u32], kind: usize| slots.get(kind).copied().unwrap_or(0);
        json!({
            "workerId": longhaul_work_reports::streams::label(stream),
            "activeOrchestrationsCount": of(&stream.used, 0),
            "maxOrchestrationsCount": of(&stream.slots, 0),
            "activeActivitiesCount": of(&stream.used, 1),
            "maxActivitiesCount": of(&stream.slots, 1),
            "activeEntitiesCount": of(&stream.used, 2),
            "maxEntitiesCount": of(&stream.slots, 2),
        })
    });
    Ok(Json(json!({ "workers": workers.collect::<Vec<_>>() })))
}

/// The requested page of a list.
#[derive(Debug, Clone, Copy, serde::Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Pagination {
    start_index: usize,
    count: usize,
}

impl Default for Pagination {
    fn default() -> Self {
        Self {
            start_index: 0,
            count: 100,
        }
    }
}

/// Maximum offset of a page. Each request reads all items before its offset again.
const OFFSET_MAX: usize = 10_000;
const COUNT_MAX: usize = 1_000;

impl Pagination {
    /// Limits the size of the page.
    ///
    /// # Errors
    /// `invalid_argument`, if the offset exceeds [`OFFSET_MAX`].
    fn checked(self) -> Result<Self, ApiError> {
        if self.start_index > OFFSET_MAX {
            return Err(ApiError::new(
                ErrorCode::InvalidArgument,
                format!("startIndex must be at most {OFFSET_MAX}"),
            )
            .hint("narrow the filter, or use GET /api/v1/hubs/{hub}/orchestrations, which pages by cursor"));
        }
        Ok(Self {
            count: self.count.clamp(1, COUNT_MAX),
            ..self
        })
    }

    fn end(self) -> usize {
        self.start_index + self.count
    }
}

/// A text that the field must contain, ignoring case.
#[derive(Debug, Clone, Default, serde::Deserialize)]
struct Containing {
    value: String,
}

fn contains(wanted: Option<&Containing>, text: &str) -> bool {
    wanted.is_none_or(|wanted| text.to_lowercase().contains(&wanted.value.to_lowercase()))
}

/// A period that includes `start` and excludes `end`.
#[derive(Debug, Clone, Copy, Default, serde::Deserialize)]
struct Between {
    start: Option<longhaul_http_types::Time>,
    end: Option<longhaul_http_types::Time>,
}

impl Between {
    fn span(self) -> longhaul_engine::query::Span {
        let stored = |time: longhaul_http_types::Time| {
            let (seconds, nanos) = time.parts();
            longhaul_types::Timestamp { seconds, nanos }
        };
        longhaul_engine::query::Span {
            from: self.start.map(stored),
            to: self.end.map(stored),
        }
    }
}
