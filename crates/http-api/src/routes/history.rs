//! Routes for histories.

use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::Response;
use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{History, HistoryEventType, encoded};
use longhaul_partition::CommittedHistory;
use longhaul_types::excerpt;
use serde::Deserialize;
use tokio::sync::SemaphorePermit;
use utoipa::IntoParams;

use super::instance::{self, download, key};
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::cursor;
use crate::history::{self, Context};
use crate::json::Query;
use crate::render::Cut;
use crate::state::{ApiState, Hub};

const LIMIT_DEFAULT: usize = 500;
const LIMIT_MAX: usize = 2_000;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct Parameters {
    /// Maximum number of events per page, 1 to 2,000. Default: 500.
    limit: Option<usize>,
    /// `asc` for oldest first (default), or `desc`.
    order: Option<String>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
    /// Returns only events after this index.
    after: Option<u64>,
    /// Execution that `after` refers to. If a new execution has started since, the page starts at
    /// the new execution's first event.
    execution_id: Option<String>,
    /// Maximum size of each payload's text in bytes, up to 262,144; 0 omits the text. Default:
    /// 65,536.
    cut: Option<usize>,
}

/// Returns one page of the history of an instance's current execution.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/history", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), Parameters), responses((status = 200, body = History)))]
pub(super) async fn page(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<Parameters>,
) -> JsonResult<History> {
    let (hub, key) = key(&api, &hub, &id)?;
    let (_permit, history) = read(&api, &hub, &key).await?;
    let path = path(&hub.name, key.id.as_str());
    page_of(&api, history, &path, &parameters)
}

/// Returns one page of the events that the API serves under `path`.
pub(super) fn page_of(
    api: &ApiState,
    history: CommittedHistory,
    path: &str,
    parameters: &Parameters,
) -> JsonResult<History> {
    let execution_id = history.execution.as_str().to_owned();
    let restarted = parameters
        .execution_id
        .as_ref()
        .is_some_and(|known| *known != execution_id);
    let events: Vec<Bytes> = history::encoded(history.runs).collect();
    let window = window(parameters, restarted, events.len())?;
    let context = Context {
        cut: parameters
            .cut
            .map_or(Cut::SHORT, |cut| Cut(cut.min(Cut::LONG.0))),
        path,
    };
    let rendered = |index: usize| history::render(index as u64, &events[index], context);
    let items = match window.descending {
        false => window.range.clone().filter_map(rendered).collect(),
        true => window.range.clone().rev().filter_map(rendered).collect(),
    };
    ok_json(History {
        execution_id,
        items,
        next: window.next.map(|next| cursor::seal(&next.to_string())),
        total: events.len() as u64,
        restarted: restarted.then_some(true),
        as_of: api.now(),
    })
}

/// Reads the history of an instance. The caller must hold the permit while it processes the history.
pub(super) async fn read<'a>(
    api: &'a ApiState,
    hub: &Hub,
    key: &InstanceKey,
) -> Result<(SemaphorePermit<'a>, CommittedHistory), ApiError> {
    let permit = api.budget().take().await?;
    let history = api.router().client(key).history(key).await?;
    let history = history.ok_or_else(|| api.no_instance(hub, &key.id))?;
    Ok((permit, history))
}

fn path(hub: &str, id: &str) -> String {
    format!("{}/history", instance::path(hub, id))
}

/// The part of a history that a page contains.
#[derive(Debug, PartialEq, Eq)]
struct Window {
    range: std::ops::Range<usize>,
    descending: bool,
    /// Start of the next page: this event or, in descending order, the one before it.
    next: Option<usize>,
}

fn window(parameters: &Parameters, restarted: bool, total: usize) -> Result<Window, ApiError> {
    let limit = parameters
        .limit
        .unwrap_or(LIMIT_DEFAULT)
        .clamp(1, LIMIT_MAX);
    let descending = match parameters.order.as_deref() {
        None | Some("asc") => false,
        Some("desc") => true,
        Some(other) => {
            return Err(ApiError::invalid(format!("unknown order {other}"))
                .about("order")
                .hint("use asc or desc"));
        }
    };
    let position = match &parameters.cursor {
        Some(cursor) => Some(cursor::open(cursor)?.parse::<usize>().unwrap_or(0)),
        None => None,
    };
    let after = parameters.after.filter(|_| !restarted);
    let first = after.map_or(0, |after| {
        usize::try_from(after)
            .unwrap_or(usize::MAX)
            .saturating_add(1)
    });
    let first = first.min(total);
    Ok(if descending {
        let end = position.unwrap_or(total).clamp(first, total);
        let begin = end.saturating_sub(limit).max(first);
        Window {
            range: begin..end,
            descending,
            next: (begin > first).then_some(begin),
        }
    } else {
        let begin = position.unwrap_or(first).clamp(first, total);
        let end = begin.saturating_add(limit).min(total);
        Window {
            range: begin..end,
            descending,
            next: (end < total).then_some(end),
        }
    })
}

/// Downloads an event's full payload.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/history/{index}/payload", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ("index" = usize, Path)),
    responses((status = 200, body = String, content_type = "text/plain")))]
pub(super) async fn payload(
    State(api): State<ApiState>,
    Path((hub, id, index)): Path<(String, String, usize)>,
) -> Result<Response, ApiError> {
    let (hub, key) = key(&api, &hub, &id)?;
    let (_permit, history) = read(&api, &hub, &key).await?;
    payload_of(history, &key, index)
}

/// Returns the download of an event's payload.
pub(super) fn payload_of(
    history: CommittedHistory,
    key: &InstanceKey,
    index: usize,
) -> Result<Response, ApiError> {
    let event = history::events(history.runs).nth(index);
    let payload = event.and_then(history::payload_of);
    let payload = payload.ok_or_else(|| {
        ApiError::not_found(format!("event {index} of {} has no payload", key.id))
    })?;
    Ok(download(payload, &format!("event-{index}.txt")))
}

/// Downloads the full history, with one line of JSON per event.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/history/export", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)),
    responses((status = 200, body = String, content_type = "text/plain")))]
pub(super) async fn export(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> Result<Response, ApiError> {
    let (hub, key) = key(&api, &hub, &id)?;
    let (_permit, history) = read(&api, &hub, &key).await?;
    let path = path(&hub.name, key.id.as_str());
    Ok(export_of(history, &key, path, "history"))
}

/// Returns the download of all events that the API serves under `path`. The name of the file starts with `prefix`.
pub(super) fn export_of(
    history: CommittedHistory,
    key: &InstanceKey,
    path: String,
    prefix: &str,
) -> Response {
    let instance = key.id.as_str().to_owned();
    let events = history::encoded(history.runs)
        .enumerate()
        .filter_map(move |(index, event)| {
            let context = Context {
                cut: Cut(usize::MAX),
                path: &path,
            };
            let mut event = history::render(index as u64, &event, context)?;
            if event.kind == HistoryEventType::ExecutionStarted {
                event.instance_id = Some(instance.clone());
            }
            Some(serde_json::to_vec(&event).map(|mut line| {
                line.push(b'\n');
                Bytes::from(line)
            }))
        });
    let body = Body::from_stream(futures::stream::iter(events));
    let name = format!(
        "{prefix}-{}.jsonl",
        excerpt::beginning(&encoded(key.id.as_str()), 80)
    );
    download(body, &name.replace('…', ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_follow_each_other_in_both_directions() {
        let parameters = |limit, order: Option<&str>, cursor: Option<usize>, after| Parameters {
            limit: Some(limit),
            order: order.map(str::to_owned),
            cursor: cursor.map(|position| cursor::seal(&position.to_string())),
            after,
            execution_id: None,
            cut: None,
        };
        // Limit, order, cursor and after; the expected events, and the expected start of the next page.
        let asc = None;
        let desc = Some("desc");
        for (limit, order, position, after, range, next) in [
            (4, asc, None, None, 0..4, Some(4)),
            (4, asc, Some(4), None, 4..8, Some(8)),
            (4, asc, Some(8), None, 8..10, None),
            (4, asc, None, Some(7), 8..10, None),
            (4, asc, None, Some(9), 10..10, None),
            (4, asc, None, Some(99), 10..10, None),
            (2, asc, None, Some(3), 4..6, Some(6)),
            (4, desc, None, None, 6..10, Some(6)),
            (4, desc, Some(6), None, 2..6, Some(2)),
            (4, desc, Some(2), None, 0..2, None),
            (4, desc, None, Some(7), 8..10, None),
        ] {
            let asked = parameters(limit, order, position, after);
            let window = window(&asked, false, 10).expect("an order");
            assert_eq!(
                (window.range, window.next),
                (range, next),
                "{order:?} {position:?} {after:?}"
            );
        }
        let restarted = window(&parameters(4, asc, None, Some(7)), true, 10).expect("an order");
        assert_eq!(restarted.range, 0..4);
        assert!(window(&parameters(4, Some("up"), None, None), false, 10).is_err());
    }
}
