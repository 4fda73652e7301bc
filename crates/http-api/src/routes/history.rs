//! Routes for histories.

use std::collections::VecDeque;
use std::ops::Range;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::response::Response;
use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{History, HistoryEvent, HistoryEventType, encoded};
use longhaul_partition::HistoryOutline;
use longhaul_routing::HistoryStream;
use longhaul_types::{ExecutionId, excerpt};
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

/// Size of the events, with their payloads cut, at which a page ends early.
const PAGE_BYTES: usize = 8 << 20;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct Parameters {
    /// Maximum number of events per page, 1 to 2,000. Default: 500. A page also ends at about 8 MiB.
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
    let path = path(&hub.name, key.id.as_str());
    let page = page_of(&api, &key, None, &path, &parameters).await?;
    ok_json(page.ok_or_else(|| api.no_instance(&hub, &key.id))?)
}

/// Returns one page of a history, or of the events that a rewind removed, which the API serves under `path`. Returns `None` if
/// there is no such instance or rewind.
pub(super) async fn page_of(
    api: &ApiState,
    key: &InstanceKey,
    rewind: Option<u32>,
    path: &str,
    parameters: &Parameters,
) -> Result<Option<History>, ApiError> {
    let selection = Selection::of(parameters)?;
    let context = Context {
        cut: parameters
            .cut
            .map_or(Cut::SHORT, |cut| Cut(cut.min(Cut::LONG.0))),
        path,
    };
    let start = |execution: ExecutionId| {
        let known = parameters.execution_id.as_deref();
        let restarted = known.is_some_and(|known| known != execution.as_str());
        let window = Window::<HistoryEvent>::new(selection, parameters.after, restarted);
        (execution, restarted, window)
    };
    let _permit = api.budget().take().await?;
    let client = api.router().client(key);
    let read = client.fold_history(key, rewind, start, |(_, _, window), runs| {
        for event in history::encoded(runs) {
            window.add(|index| rendered(index, &event, context));
        }
    });
    let Some((execution, restarted, window)) = read.await? else {
        return Ok(None);
    };
    Ok(Some(History {
        execution_id: execution.as_str().to_owned(),
        next: window.next.map(|next| cursor::seal(&next.to_string())),
        total: window.total as u64,
        items: window.into_items(),
        restarted: restarted.then_some(true),
        as_of: api.now(),
    }))
}

/// Converts an event, and returns its size without the parts of payloads that were cut off.
fn rendered(index: usize, event: &Bytes, context: Context<'_>) -> Option<(HistoryEvent, usize)> {
    let shown = history::render(index as u64, event, context)?;
    let payloads = [&shown.input, &shown.result, &shown.reason];
    let payloads = payloads.into_iter().flatten();
    let cut_off: usize = payloads
        .map(|it| (it.bytes as usize).saturating_sub(it.text.len()))
        .sum();
    Some((shown, event.len().saturating_sub(cut_off)))
}

/// Reads the outline of an instance's history. The caller must hold the permit while it processes the outline.
pub(super) async fn outline<'a>(
    api: &'a ApiState,
    hub: &Hub,
    key: &InstanceKey,
) -> Result<(SemaphorePermit<'a>, HistoryOutline), ApiError> {
    let permit = api.budget().take().await?;
    let history = api.router().client(key).outline(key).await?;
    let history = history.ok_or_else(|| api.no_instance(hub, &key.id))?;
    Ok((permit, history))
}

fn path(hub: &str, id: &str) -> String {
    format!("{}/history", instance::path(hub, id))
}

/// The page that a request asks for.
#[derive(Clone, Copy, Debug)]
struct Selection {
    limit: usize,
    descending: bool,
    /// Start of the page: this event or, in descending order, the one before it.
    position: Option<usize>,
}

impl Selection {
    fn of(parameters: &Parameters) -> Result<Self, ApiError> {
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
        let limit = parameters.limit.unwrap_or(LIMIT_DEFAULT);
        Ok(Self {
            limit: limit.clamp(1, LIMIT_MAX),
            descending,
            position,
        })
    }
}

/// Collects a page while all events of a history pass by, oldest first.
struct Window<T> {
    selection: Selection,
    /// The indexes of the events that can be on the page.
    range: Range<usize>,
    /// The events on the page, each with its index and size.
    items: VecDeque<(usize, usize, T)>,
    bytes: usize,
    /// Number of events that have passed.
    total: usize,
    /// [`Selection::position`] of the next page.
    next: Option<usize>,
}

impl<T> Window<T> {
    /// `after` does not count if the instance has `restarted` with another execution.
    fn new(selection: Selection, after: Option<u64>, restarted: bool) -> Self {
        let first = after.filter(|_| !restarted).map_or(0, |after| {
            usize::try_from(after)
                .unwrap_or(usize::MAX)
                .saturating_add(1)
        });
        Self {
            selection,
            range: match selection.descending {
                true => first..selection.position.unwrap_or(usize::MAX),
                false => first.max(selection.position.unwrap_or(0))..usize::MAX,
            },
            items: VecDeque::new(),
            bytes: 0,
            total: 0,
            next: None,
        }
    }

    /// Passes the next event. If it may be on the page, `render` gets its index, and returns it with its size.
    fn add(&mut self, render: impl FnOnce(usize) -> Option<(T, usize)>) {
        let Selection {
            limit, descending, ..
        } = self.selection;
        let index = self.total;
        self.total += 1;
        if !self.range.contains(&index) {
            return;
        }
        if !descending && (self.items.len() == limit || self.bytes >= PAGE_BYTES) {
            self.next.get_or_insert(index);
            return;
        }
        let Some((item, bytes)) = render(index) else {
            return;
        };
        self.items.push_back((index, bytes, item));
        self.bytes += bytes;
        while descending
            && let Some(&(oldest, bytes, _)) = self.items.front()
            && (self.items.len() > limit || self.bytes - bytes >= PAGE_BYTES)
        {
            self.items.pop_front();
            self.bytes -= bytes;
            self.next = Some(oldest + 1);
        }
    }

    fn into_items(self) -> Vec<T> {
        let items = self.items.into_iter().map(|(_, _, item)| item);
        match self.selection.descending {
            true => items.rev().collect(),
            false => items.collect(),
        }
    }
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
    let payload = payload_of(&api, &key, None, index).await?;
    payload.ok_or_else(|| api.no_instance(&hub, &key.id))
}

/// Returns the download of an event's payload; `None` if there is no such instance or rewind.
pub(super) async fn payload_of(
    api: &ApiState,
    key: &InstanceKey,
    rewind: Option<u32>,
    index: usize,
) -> Result<Option<Response>, ApiError> {
    let _permit = api.budget().take().await?;
    let client = api.router().client(key);
    let start = |_: ExecutionId| (0_usize, None::<Bytes>);
    let read = client.fold_history(key, rewind, start, |(passed, found), runs| {
        for event in history::encoded(runs) {
            if *passed == index {
                *found = Some(event);
            }
            *passed += 1;
        }
    });
    let Some((_, event)) = read.await? else {
        return Ok(None);
    };
    let payload = event.and_then(history::payload_in).ok_or_else(|| {
        ApiError::not_found(format!("event {index} of {} has no payload", key.id))
    })?;
    Ok(Some(download(payload, &format!("event-{index}.txt"))))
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
    let _permit = api.budget().take().await?;
    let history = api.router().client(&key).stream_history(&key, None).await?;
    let history = history.ok_or_else(|| api.no_instance(&hub, &key.id))?;
    let path = path(&hub.name, key.id.as_str());
    Ok(export_of(history, &key, path, "history"))
}

/// Returns the download of all events that the API serves under `path`. The name of the file starts with `prefix`.
pub(super) fn export_of(
    history: HistoryStream,
    key: &InstanceKey,
    path: String,
    prefix: &str,
) -> Response {
    let instance = key.id.as_str().to_owned();
    let lines = history::written(history, move |index, event| {
        let context = Context {
            cut: Cut(usize::MAX),
            path: &path,
        };
        let Some(mut event) = history::render(index, &event, context) else {
            return String::new();
        };
        if event.kind == HistoryEventType::ExecutionStarted {
            event.instance_id = Some(instance.clone());
        }
        serde_json::to_string(&event).expect("plain values") + "\n"
    });
    let body = Body::from_stream(lines);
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
            let mut expected = Vec::from_iter(range);
            if order == desc {
                expected.reverse();
            }
            let page = page_of_ten(&asked, 1);
            assert_eq!(page, (expected, next), "{order:?} {position:?} {after:?}");
        }
        let selection = Selection::of(&parameters(4, asc, None, None)).expect("an order");
        assert_eq!(Window::<()>::new(selection, Some(7), true).range.start, 0);
        assert!(Selection::of(&parameters(4, Some("up"), None, None)).is_err());

        let large =
            |order, position| page_of_ten(&parameters(9, order, position, None), PAGE_BYTES / 2);
        assert_eq!(large(asc, None), (vec![0, 1], Some(2)));
        assert_eq!(large(asc, Some(8)), (vec![8, 9], None));
        assert_eq!(large(desc, None), (vec![9, 8], Some(8)));
        assert_eq!(large(desc, Some(2)), (vec![1, 0], None));
    }

    /// Returns the indexes on a page of ten events of this size, and the position of the next page.
    fn page_of_ten(asked: &Parameters, bytes: usize) -> (Vec<usize>, Option<usize>) {
        let mut window = Window::new(Selection::of(asked).expect("an order"), asked.after, false);
        for _ in 0..10 {
            window.add(|index| Some((index, bytes)));
        }
        assert_eq!(window.total, 10);
        let next = window.next;
        (window.into_items(), next)
    }
}
