//! Live updates over server-sent events.
//!
//! Most events only tell the page that something has changed; the page then requests the new data. A client that does
//! not read its events gets no further ones until it does.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderName, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use futures::Stream;
use longhaul_auth::Right;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{ErrorCode, InstanceChanged, ListChanged, LiveHello, LiveOverview};
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Interval, MissedTickBehavior};
use tokio_stream::wrappers::ReceiverStream;
use utoipa::IntoParams;

use super::{instance, overview};
use crate::api_error::ApiError;
use crate::json::Query;
use crate::permissions::Permitted;
use crate::render;
use crate::state::{ApiState, Hub};

/// Maximum number of concurrent event streams on one node.
pub(crate) const LISTENERS_MAX: usize = 200;

const OVERVIEW_INTERVAL: Duration = Duration::from_secs(5);
const LIST_INTERVAL: Duration = Duration::from_secs(1);
const INSTANCE_INTERVAL: Duration = Duration::from_millis(500);
/// Interval of keep-alive comments, because proxies close idle connections.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Response headers that make proxies forward each event immediately. nginx buffers responses by default, and other
/// proxies buffer them for compression.
const UNBUFFERED: [(HeaderName, &str); 2] = [
    (header::CACHE_CONTROL, "no-cache, no-transform"),
    (HeaderName::from_static("x-accel-buffering"), "no"),
];

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Name of the task hub. Required for the topic `list` and for `instance`.
    hub: Option<String>,
    /// Comma-separated topics to subscribe to: `overview`, `list` or both. `overview` requires the
    /// `observe` permission.
    topics: Option<String>,
    /// ID of an instance to watch.
    instance: Option<String>,
}

/// Streams `hello`, `overview`, `list` and `instance` events, each with JSON data.
#[utoipa::path(get, path = "/api/v1/live", tag = "server", params(Parameters),
    responses((status = 200, body = String, content_type = "text/event-stream")))]
pub(super) async fn live(
    State(api): State<ApiState>,
    caller: Permitted,
    Query(parameters): Query<Parameters>,
) -> Result<
    (
        [(HeaderName, &'static str); 2],
        Sse<impl Stream<Item = Result<Event, Infallible>>>,
    ),
    ApiError,
> {
    let topics = parameters.topics.as_deref().unwrap_or_default();
    let wants = |topic| topics.split(',').any(|it| it == topic);
    if let Some(hub) = &parameters.hub {
        caller.need(Right::Read, hub)?;
    }
    let hub = parameters.hub.map(|hub| api.hub(&hub)).transpose()?;
    let needed = || {
        ApiError::invalid("the task hub is missing")
            .about("hub")
            .hint("add the parameter hub")
    };
    let list = match wants("list") {
        true => Some(hub.clone().ok_or_else(needed)?),
        false => None,
    };
    let watched = match &parameters.instance {
        Some(id) => {
            let hub = hub.ok_or_else(needed)?;
            Some(instance::key(&api, &hub.name, id)?.1)
        }
        None => None,
    };
    let permit = api.listeners().clone().try_acquire_owned();
    let permit = permit.map_err(|_| {
        ApiError::new(
            ErrorCode::TooManyRequests,
            "too many open event streams on this node",
        )
    })?;
    // One event is being sent, and one waits.
    let (events, stream) = mpsc::channel(2);
    let teller = Teller {
        api: api.clone(),
        events,
        _permit: permit,
    };
    let stopping = api.stopping().clone();
    let recheck = api.accounts().recheck(caller.caller());
    let telling = teller.tell(wants("overview") && caller.observes(), list, watched);
    // The client connects again when the stream ends, and its credential is checked then.
    let telling = async move {
        tokio::select! {
            () = telling => {}
            () = recheck => {}
        }
    };
    tokio::spawn(stopping.run_until_cancelled_owned(telling));
    let stream = ReceiverStream::new(stream);
    let stream = Sse::new(stream).keep_alive(KeepAlive::new().interval(KEEP_ALIVE));
    Ok((UNBUFFERED, stream))
}

struct Teller {
    api: ApiState,
    events: mpsc::Sender<Result<Event, Infallible>>,
    _permit: OwnedSemaphorePermit,
}

/// The client has disconnected.
struct Gone;

impl Teller {
    /// Sends the requested events until the client disconnects.
    async fn tell(self, overview: bool, list: Option<Hub>, watched: Option<InstanceKey>) {
        let hello = LiveHello {
            as_of: self.api.now(),
            version: self.api.about().version.clone(),
        };
        if self.send_event("hello", &hello).await.is_err() {
            return;
        }
        tokio::select! {
            _ = self.overview(overview) => {}
            _ = self.list(list) => {}
            _ = self.instance(watched) => {}
            () = self.events.closed() => {}
        }
    }

    async fn send_event(&self, name: &str, data: &impl Serialize) -> Result<(), Gone> {
        let event = Event::default().event(name).json_data(data);
        let event = event.expect("API types are serializable");
        self.events.send(Ok(event)).await.map_err(|_| Gone)
    }

    async fn overview(&self, wanted: bool) -> Result<(), Gone> {
        if !wanted {
            return std::future::pending().await;
        }
        let mut interval = every(OVERVIEW_INTERVAL);
        loop {
            interval.tick().await;
            // After an error, the next interval tries again.
            if let Ok((now, health)) = self.api.live_status().await {
                let stream = LiveOverview {
                    as_of: self.api.now(),
                    now,
                    health,
                };
                self.send_event("overview", &stream).await?;
            }
        }
    }

    async fn list(&self, hub: Option<Hub>) -> Result<(), Gone> {
        let Some(hub) = hub else {
            return std::future::pending().await;
        };
        let mut interval = every(LIST_INTERVAL);
        let mut known = None;
        loop {
            interval.tick().await;
            let Ok(work) = self.api.work(Some(hub.id)).await else {
                continue;
            };
            // A new partition leader restarts its change counter, so the number of responding partitions is part of the
            // value.
            let change = format!("{}.{}", work.partitions.len(), work.changes);
            // The first value is sent, too, because the page may have read its list before the stream started.
            if known.as_ref() != Some(&change) {
                let stream = ListChanged {
                    as_of: self.api.now(),
                    change: change.clone(),
                };
                self.send_event("list", &stream).await?;
            }
            known = Some(change);
        }
    }

    async fn instance(&self, watched: Option<InstanceKey>) -> Result<(), Gone> {
        let Some(key) = watched else {
            return std::future::pending().await;
        };
        let mut interval = every(INSTANCE_INTERVAL);
        let mut known = None;
        loop {
            interval.tick().await;
            let Ok(inspection) = self.api.router().client(&key).inspect(&key).await else {
                continue;
            };
            let record = inspection.map(|inspection| inspection.record);
            let now = InstanceChanged {
                instance_id: key.id.as_str().to_owned(),
                status: record.as_ref().and_then(|it| it.status).map(render::status),
                updated_at: record.as_ref().map(|it| render::time(it.changed_at)),
                execution_id: record
                    .as_ref()
                    .and_then(|it| it.execution.as_ref())
                    .map(|it| it.as_str().to_owned()),
                history_events: record.as_ref().map(|it| it.history_events),
                deleted: record.is_none().then_some(true),
            };
            if known.as_ref() != Some(&now) {
                self.send_event("instance", &now).await?;
                known = Some(now);
            }
        }
    }
}

fn every(interval: Duration) -> Interval {
    let mut interval = tokio::time::interval(interval);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}

/// Returns the newest stats and the severity of the worst problem.
pub(crate) async fn live_status(
    api: &ApiState,
) -> Result<
    (
        longhaul_http_types::OverviewPoint,
        longhaul_http_types::Severity,
    ),
    ApiError,
> {
    let (now, health) = tokio::join!(overview::newest(api), overview::read_health(api));
    Ok((now?, health?.severity))
}
