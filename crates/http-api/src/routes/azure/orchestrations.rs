//! Routes that read instances.

use std::ops::Range;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use longhaul_engine::history::numbered_start;
use longhaul_engine::query::StatusSet;
use longhaul_engine::search::{Direction, InstanceSearch};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_http_types::{Status, StatusCounts};
use longhaul_types::InstanceId;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Between, Containing, Named, Pagination, contains, wire};
use crate::api_error::ApiError;
use crate::history;
use crate::json::Body;
use crate::routes::instance;
use crate::search::search;
use crate::state::{ApiState, Hub};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Query {
    filter: Option<Filter>,
    pagination: Option<Pagination>,
    sort: Vec<Sort>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Filter {
    orchestration_id: Option<Containing>,
    name: Option<Containing>,
    version: Option<Containing>,
    tags: Option<Containing>,
    created_at: Option<Between>,
    last_updated_at: Option<Between>,
    completed_at: Option<Between>,
    orchestration_status: Option<Statuses>,
}

#[derive(Debug, Default, Deserialize)]
struct Statuses {
    status: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Sort {
    direction: String,
}

/// Number of pages that a search may read beyond the minimum for its limit. It bounds searches with few matches.
const SPARE_ROUNDS: usize = 8;
const PAGE: usize = 500;

/// Returns the maximum number of pages for a search with this limit.
const fn rounds(limit: usize) -> usize {
    limit.div_ceil(PAGE) + SPARE_ROUNDS
}

pub(super) async fn query(
    State(api): State<ApiState>,
    Named(hub): Named,
    Body(query): Body<Query>,
) -> Result<Json<Value>, ApiError> {
    let pagination = query.pagination.unwrap_or_default().checked()?;
    let filter = query.filter.unwrap_or_default();
    let direction = match query.sort.first() {
        Some(sort) if sort.direction == "ASCENDING_SORT" => Direction::Forwards,
        _ => Direction::Backwards,
    };
    let counts = api.counts(hub.id).await?;
    let shown = pagination.start_index..pagination.end();
    let found = find(&api, &hub, &filter, direction, shown).await?;
    let total = match found.is_all {
        true => found.count as u64,
        // With a filter, the exact total is unknown. One more than found tells the client to ask for more.
        false if filter.is_empty() => counts.total,
        false => found.count as u64 + 1,
    };
    Ok(Json(json!({
        "orchestrations": found.shown,
        "totalCount": total,
        "trivia": trivia(&counts),
    })))
}

fn trivia(counts: &StatusCounts) -> Value {
    let count = |status| counts.by_status.get(&status).copied().unwrap_or(0);
    json!({
        "totalCount": counts.total,
        "completedCount": count(Status::Completed),
        "runningCount": count(Status::Running),
        "failedCount": count(Status::Failed),
        "pendingCount": count(Status::Pending),
    })
}

/// The result of a search.
#[derive(Default)]
struct Matches {
    /// The matches on the requested page.
    shown: Vec<Value>,
    /// Number of matches that were found.
    count: usize,
    /// Whether there are no others.
    is_all: bool,
}

/// Finds the matches with the indexes in `shown`. The search stops when it has found a later one, or has read the maximum number
/// of pages.
async fn find(
    api: &ApiState,
    hub: &Hub,
    filter: &Filter,
    direction: Direction,
    shown: Range<usize>,
) -> Result<Matches, ApiError> {
    let _permit = api.budget().take().await?;
    let wanted = filter.wanted(hub)?;
    let (mut found, mut next, mut effort) = (Matches::default(), None, 0);
    while !found.is_all && found.count <= shown.end && effort < rounds(shown.end) * PAGE {
        let limit = match filter.is_empty() {
            true => PAGE.min(shown.end + 1 - found.count),
            false => PAGE,
        };
        let page = search(api.router(), &wanted, direction, next, limit).await?;
        for view in page.views.iter().filter(|view| filter.admits(view)) {
            if shown.contains(&found.count) {
                found.shown.push(wire::instance(view));
            }
            found.count += 1;
        }
        next = page.next;
        effort += page.effort;
        found.is_all = next.is_none();
    }
    Ok(found)
}

impl Filter {
    fn is_empty(&self) -> bool {
        let texts = [
            &self.orchestration_id,
            &self.name,
            &self.version,
            &self.tags,
        ];
        texts.into_iter().all(Option::is_none)
            && self.created_at.is_none()
            && self.last_updated_at.is_none()
            && self.completed_at.is_none()
            && self.orchestration_status.is_none()
    }

    fn wanted(&self, hub: &Hub) -> Result<InstanceSearch, ApiError> {
        let named = self.orchestration_status.iter().flat_map(|it| &it.status);
        let statuses: Option<StatusSet> = named.map(|name| wire::status_named(name)).collect();
        let statuses = statuses.ok_or_else(|| {
            ApiError::invalid("there is no such status").about("filter.orchestrationStatus")
        })?;
        Ok(InstanceSearch {
            statuses: match statuses {
                StatusSet::NONE => StatusSet::ALL,
                statuses => statuses,
            },
            created: self.created_at.unwrap_or_default().span(),
            ..InstanceSearch::all_of(hub.id)
        })
    }

    /// Checks the conditions that [`InstanceSearch`] cannot express.
    fn admits(&self, view: &InstanceView) -> bool {
        let updated = self.last_updated_at.unwrap_or_default().span();
        let completed = self.completed_at.map(Between::span);
        let tags = view.tags.as_deref().into_iter().flatten();
        let mut tags = tags.map(|(key, value)| format!("{key}:{value}"));
        contains(self.orchestration_id.as_ref(), view.key.id.as_str())
            && contains(self.name.as_ref(), &view.name)
            && contains(
                self.version.as_ref(),
                view.version.as_deref().unwrap_or_default(),
            )
            && updated.contains(view.updated_at)
            && completed.is_none_or(|span| view.completed_at.is_some_and(|at| span.contains(at)))
            && (self.tags.is_none() || tags.any(|tag| contains(self.tags.as_ref(), &tag)))
    }
}

pub(super) async fn read(api: &ApiState, hub: &Hub, id: &str) -> Result<InstanceView, ApiError> {
    let id = InstanceId::parse(id).map_err(|invalid| ApiError::invalid(invalid.to_string()))?;
    instance::view(api, hub, &InstanceKey::new(hub.id, id)).await
}

pub(super) async fn metadata(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(id): Path<String>,
) -> Result<Json<Value>, ApiError> {
    let view = read(&api, &hub, &id).await?;
    Ok(Json(wire::instance(&view)))
}

pub(super) async fn payloads(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(id): Path<String>,
) -> Result<Json<Value>, ApiError> {
    let view = read(&api, &hub, &id).await?;
    Ok(Json(wire::payloads(&view)))
}

pub(super) async fn history(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path((id, execution)): Path<(String, String)>,
) -> Result<Response, ApiError> {
    let view = read(&api, &hub, &id).await?;
    let _permit = api.budget().take().await?;
    let client = api.router().client(&view.key);
    let history = client.stream_history(&view.key, None).await?;
    let history = history.filter(|history| history.execution.as_str() == execution);
    let history = history.ok_or_else(|| {
        ApiError::not_found(format!("{id} has no history of execution {execution}"))
            .hint("only that of the current execution is kept")
    })?;
    let events = history::written(history, |index, event| {
        let event = numbered_start(&event).unwrap_or(event);
        let separator = if index == 0 { "" } else { "," };
        format!("{separator}{}", wire::message("HistoryEvent", event))
    });
    let text = |text: &str| stream::iter([Ok(text.to_owned())]);
    let json = text(r#"{"history":["#).chain(events).chain(text("]}"));
    let body = axum::body::Body::from_stream(json);
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

#[cfg(test)]
mod tests {
    use super::super::{COUNT_MAX, OFFSET_MAX};
    use super::*;

    #[test]
    fn the_last_allowed_page_can_be_reached() {
        let end = OFFSET_MAX + COUNT_MAX;
        assert!(rounds(end) * PAGE > end);
    }
}
