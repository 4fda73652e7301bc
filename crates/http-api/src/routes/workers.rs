//! Routes for workers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::{Path, State};
use futures::future::join_all;
use longhaul_dispatch::StreamAddress;
use longhaul_http_types::{
    ErrorCode, FailingName, NameFilter, OccupiedSlot, OccupiedSlots, ReleaseWorkerRequest,
    ReleasedWorker, RunningWork, Slots, SlotsByKind, Time, Worker, WorkerDetails, WorkerFilters,
    Workers,
};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::{Feature, NodeId, Timestamp};
use longhaul_work_reports::streams::{label, without_placeholders};

use super::overview::{failing_name, steps_of};
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::audit;
use crate::json::Body;
use crate::render;
use crate::state::{ApiState, Hub};

/// The period in which failures count, in minutes.
const FAILURE_MINUTES: u32 = 60;
/// Maximum number of the work items of a worker that are listed, and of its streams that are asked for.
const RUNNING_MAX: usize = 100;
const STREAMS_MAX: usize = 16;

/// Lists the workers of a task hub, on all nodes.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/workers", tag = "hubs", params(("hub" = String, Path)),
    responses((status = 200, body = Workers)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<Workers> {
    let hub = api.hub(&hub)?;
    let (work, facts) = tokio::join!(api.work(Some(hub.id)), Facts::read(&api, &hub));
    let work = work?;
    ok_json(Workers {
        as_of: api.now(),
        items: work.streams.iter().map(|it| facts.worker(it)).collect(),
        unreachable_nodes: work.silent_nodes.clone(),
    })
}

/// Returns a worker with its current work items and its failures. `id` is the ID from the worker
/// list, or the worker name from a step's attempt.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/workers/{id}", tag = "hubs", params(("hub" = String, Path), ("id" = String, Path)),
    responses((status = 200, body = WorkerDetails)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<WorkerDetails> {
    let hub = api.hub(&hub)?;
    let (work, mut facts) = tokio::join!(api.work(Some(hub.id)), Facts::read(&api, &hub));
    let work = work?;
    let streams = Vec::from_iter(
        work.streams
            .iter()
            .filter(|it| label(it) == id || name_in_attempts(it) == id),
    );
    let asked = streams.iter().take(STREAMS_MAX);
    let asked = asked.map(|it| api.router().leased_to(address(it), RUNNING_MAX));
    let leased: Option<Vec<_>> = join_all(asked).await.into_iter().collect();
    let leased = leased.map(|all| {
        all.into_iter()
            .reduce(|all, more| all.and(more, RUNNING_MAX))
            .unwrap_or_default()
    });
    let running = leased.map(|it| {
        let items = it.running.into_iter().map(|it| RunningWork {
            name: it.name.to_string(),
            instance_id: it.id.as_str().to_owned(),
            since: render::time(it.since),
        });
        items.collect()
    });
    let occupied = streams.iter().flat_map(|it| &it.oldest_occupied);
    let occupied = occupied.map(|it| OccupiedSlot {
        instance_id: it.instance.clone(),
        since: facts.since(it),
    });
    ok_json(WorkerDetails {
        occupied: occupied.collect(),
        as_of: api.now(),
        streams: streams.iter().map(|it| facts.worker(it)).collect(),
        running,
        failures: facts
            .failures
            .remove(&streams.first().map_or(id, |it| name_in_attempts(it))),
    })
}

/// Gives a worker's items to other workers. The server cannot stop the worker, so the items may run
/// twice. The worker gets no new work until it has responded to all its activities, or is restarted.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/workers/{id}/release", tag = "hubs", params(("hub" = String, Path), ("id" = String, Path)),
    request_body = ReleaseWorkerRequest, responses((status = 200, body = ReleasedWorker)))]
pub(super) async fn release(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(request): Body<ReleaseWorkerRequest>,
) -> JsonResult<ReleasedWorker> {
    let hub = api.hub(&hub)?;
    audit::notes().object("release worker", format!("worker {id}"));
    api.router().require(Feature::ReleasingWork)?;
    // Not from the cache, because a restarted node gives the numbers of its streams to other workers.
    let workers = admin::GetWorkRequest { hub_id: hub.id.0 };
    let work = api.admin().work(workers).await?;
    let streams = streams_to_release(&work, &id, request.node)?;
    let mut items = 0;
    for stream in &streams {
        items += u64::from(api.router().release_stream(hub.id, stream).await?);
    }
    ok_json(ReleasedWorker {
        id,
        streams: streams.len() as u64,
        items,
    })
}

/// Returns the streams of one worker. Each node numbers its own streams, so the same `stream-` ID can stand for several workers.
fn streams_to_release(
    work: &admin::Work,
    id: &str,
    node: Option<u64>,
) -> Result<Vec<StreamAddress>, ApiError> {
    let is_meant =
        |it: &&admin::WorkerStream| label(it) == id && node.is_none_or(|node| node == it.node);
    let streams = Vec::from_iter(work.streams.iter().filter(is_meant));
    if streams.is_empty()
        && work
            .silent_nodes
            .iter()
            .any(|it| node.is_none_or(|node| node == *it))
    {
        let message = format!("worker {id:?} was not found, but some nodes did not respond");
        return Err(ApiError::new(ErrorCode::Unavailable, message).hint("try again"));
    }
    if streams.is_empty() {
        return Err(
            ApiError::not_found(format!("worker {id:?} is not connected"))
                .hint("`longhaul worker list` shows the IDs of the connected workers"),
        );
    }
    if streams.len() > 1 && streams.iter().any(|it| it.worker_id.is_empty()) {
        let choices = Vec::from_iter(
            streams
                .iter()
                .map(|it| format!("{} (worker at {})", it.node, it.address)),
        );
        let message = format!("several nodes have a worker {id:?}: {}", choices.join(", "));
        return Err(ApiError::invalid(message)
            .about("node")
            .hint("pass the ID of one node as --node, or as \"node\""));
    }
    Ok(streams.into_iter().map(address).collect())
}

fn address(stream: &admin::WorkerStream) -> StreamAddress {
    StreamAddress {
        node: NodeId(stream.node),
        stream: stream.number,
    }
}

/// Details of workers that their streams lack. They are left out if they cannot be read.
struct Facts {
    now: Timestamp,
    node_names: BTreeMap<u64, String>,
    /// By [`name_in_attempts`].
    failures: BTreeMap<String, FailingName>,
}

impl Facts {
    async fn read(api: &ApiState, hub: &Hub) -> Self {
        // The longer steps are fewer, and only the period matters.
        let (step_seconds, _) = steps_of(u32::MAX);
        let request = admin::GetCourseRequest {
            hub_id: hub.id.0,
            step_seconds,
            steps: FAILURE_MINUTES * 60 / step_seconds,
            names: false,
            queues: true,
        };
        let (cluster, series) =
            tokio::join!(api.admin().cluster(), api.admin().time_series(request));
        let failures = series.unwrap_or_default().failing_workers.into_iter();
        Self {
            now: api.timestamp(),
            node_names: cluster
                .unwrap_or_default()
                .nodes
                .into_iter()
                .map(|it| (it.id, it.name))
                .collect(),
            failures: failures
                .map(|it| (it.name.clone(), failing_name(hub.name.clone(), it)))
                .collect(),
        }
    }

    fn since(&self, slot: &admin::OccupiedSlot) -> Time {
        render::time(self.now - Duration::from_millis(slot.age_ms))
    }

    fn worker(&self, stream: &admin::WorkerStream) -> Worker {
        Worker {
            occupied: stream.oldest_occupied.first().map(|oldest| OccupiedSlots {
                count: stream.occupied,
                since: self.since(oldest),
            }),
            node_name: self.node_names.get(&stream.node).cloned(),
            failures: self
                .failures
                .get(&name_in_attempts(stream))
                .map(|it| it.count),
            ..worker(stream)
        }
    }
}

/// Returns the name under which histories record the worker of a stream: its id, or else its IP address.
fn name_in_attempts(stream: &admin::WorkerStream) -> String {
    match stream.address.parse::<SocketAddr>() {
        Ok(address) if stream.worker_id.is_empty() => address.ip().to_string(),
        _ => stream.worker_id.clone(),
    }
}

fn worker(stream: &admin::WorkerStream) -> Worker {
    let some = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let slots = |kind: usize| {
        let of = |slots: &[u32]| slots.get(kind).copied().unwrap_or(0);
        Slots {
            used: of(&stream.used),
            total: of(&stream.slots),
            window: stream
                .windows
                .get(kind)
                .copied()
                .filter(|it| *it < of(&stream.slots)),
        }
    };
    Worker {
        id: some(&stream.worker_id).unwrap_or_else(|| format!("stream-{}", stream.number)),
        node: stream.node,
        node_name: None,
        address: some(&stream.address),
        sdk: some(&stream.sdk),
        subject: some(&stream.subject),
        connected_at: render::from_milliseconds(stream.opened_at_ms),
        slots: SlotsByKind {
            orchestration: slots(0),
            activity: slots(1),
            entity: slots(2),
        },
        filters: stream.filters.as_ref().map(filters),
        draining: stream.draining.then_some(true),
        failures: None,
        occupied: None,
        released: stream.released.then_some(true),
    }
}

fn filters(filters: &admin::StreamFilters) -> WorkerFilters {
    let named = |filters: &[admin::StreamFilter]| {
        without_placeholders(filters)
            .map(|filter| NameFilter {
                name: filter.name.clone(),
                versions: Some(filter.versions.clone()).filter(|versions| !versions.is_empty()),
            })
            .collect()
    };
    WorkerFilters {
        orchestrations: named(&filters.orchestrations),
        activities: named(&filters.activities),
        entities: named(&filters.entities),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_never_reaches_another_worker_with_the_same_stream_number() {
        let stream = |node, number, id: &str| admin::WorkerStream {
            node,
            number,
            worker_id: id.to_owned(),
            ..Default::default()
        };
        let work = admin::Work {
            streams: vec![
                stream(1, 1, ""),
                stream(2, 1, ""),
                stream(1, 2, "a"),
                stream(2, 2, "a"),
            ],
            silent_nodes: vec![3],
            ..Default::default()
        };
        for (id, node, expected) in [
            ("stream-1", None, Err(ApiError::invalid("").code())),
            ("stream-1", Some(2), Ok(vec![2])),
            ("a", None, Ok(vec![1, 2])),
            ("b", Some(1), Err(ErrorCode::NotFound)),
            ("b", None, Err(ErrorCode::Unavailable)),
        ] {
            let found = streams_to_release(&work, id, node).map_err(|it| it.code());
            let nodes = found.map(|all| Vec::from_iter(all.iter().map(|it| it.node.0)));
            assert_eq!(nodes, expected, "{id}");
        }
    }

    #[test]
    fn placeholders_for_no_work_are_not_shown_as_names() {
        let named = |name: &str| admin::StreamFilter {
            name: name.to_owned(),
            versions: Vec::new(),
        };
        let shown = filters(&admin::StreamFilters {
            orchestrations: vec![named("\0none")],
            activities: vec![named("Charge")],
            entities: vec![named("")],
        });
        let names = [shown.orchestrations, shown.activities, shown.entities].concat();
        assert_eq!(Vec::from_iter(names.iter().map(|it| &it.name)), ["Charge"]);
    }
}
