//! Routes for connected workers and the backlog.

use axum::extract::{Path, State};
use longhaul_dispatch::WorkSelector;
use longhaul_http_types::{
    Backlog, BacklogRow, ErrorCode, Load, NameFilter, Slots, SlotsByKind, WorkKind, Worker,
    WorkerFilters, Workers,
};
use longhaul_proto::admin::v1 as admin;
use longhaul_work_reports::streams::{accepts, without_placeholders};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{Answer, answer};
use crate::json::Query;
use crate::refusal::Refusal;
use crate::render;
use crate::state::Dashboard;

/// Lists the workers of a task hub, on all nodes.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/workers", tag = "hubs", params(("hub" = String, Path)),
    responses((status = 200, body = Workers)))]
pub(super) async fn workers(
    State(dashboard): State<Dashboard>,
    Path(hub): Path<String>,
) -> Answer<Workers> {
    let hub = dashboard.hub(&hub)?;
    let (work, cluster) = tokio::join!(dashboard.work(Some(hub.id)), dashboard.admin().cluster());
    let (work, cluster) = (work?, cluster.unwrap_or_default());
    let name = |node: u64| {
        let node = cluster.nodes.iter().find(|it| it.id == node);
        node.map(|node| node.name.clone())
    };
    answer(Workers {
        as_of: dashboard.now(),
        items: work
            .streams
            .iter()
            .map(|stream| Worker {
                node_name: name(stream.node),
                ..worker(stream)
            })
            .collect(),
        unreachable_nodes: work.silent_nodes.clone(),
    })
}

/// Lists queued, leased and delayed work items, grouped by kind, name and version.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/backlog", tag = "hubs", params(("hub" = String, Path)),
    responses((status = 200, body = Backlog)))]
pub(super) async fn backlog(
    State(dashboard): State<Dashboard>,
    Path(hub): Path<String>,
) -> Answer<Backlog> {
    let hub = dashboard.hub(&hub)?;
    let work = dashboard.work(Some(hub.id)).await?;
    let partitions = 0..u32::from(dashboard.partition_count());
    answer(Backlog {
        as_of: dashboard.now(),
        items: work
            .waiting
            .iter()
            .map(|it| row(it, &work.streams))
            .collect(),
        unreachable_partitions: partitions
            .filter(|it| !work.partitions.contains(it))
            .collect(),
    })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LoadParameters {
    /// Counts only work items of this kind.
    kind: Option<WorkKind>,
    /// Counts only work items of the orchestration, activity or entity with this name.
    name: Option<String>,
}

/// Returns the number of work items that wait for workers or are at them, for autoscalers.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/load", tag = "hubs", params(("hub" = String, Path), LoadParameters),
    responses((status = 200, body = Load)))]
pub(super) async fn load(
    State(dashboard): State<Dashboard>,
    Path(hub): Path<String>,
    Query(LoadParameters { kind, name }): Query<LoadParameters>,
) -> Answer<Load> {
    let hub = dashboard.hub(&hub)?;
    let work = dashboard.work(Some(hub.id)).await?;
    let selected = WorkSelector {
        kind: kind.map(render::kind_to_engine),
        name,
    };
    let partitions = dashboard.partition_count();
    let load = longhaul_work_reports::load(&work, partitions, &selected, dashboard.now());
    answer(load.ok_or_else(|| {
        Refusal::new(
            ErrorCode::Unavailable,
            "some partitions do not answer, so the load is not known",
        )
    })?)
}

fn row(waiting: &admin::WaitingWork, streams: &[admin::WorkerStream]) -> BacklogRow {
    let kind = render::kind(waiting.kind);
    let version = waiting.version.as_deref();
    let streams = streams.iter();
    let takers = streams
        .filter(|stream| accepts(stream, render::kind_to_engine(kind), &waiting.name, version));
    BacklogRow {
        kind,
        name: waiting.name.clone(),
        version: waiting.version.clone(),
        queued: waiting.queued,
        held: Some(waiting.held.iter().map(|it| it.items).sum()).filter(|it| *it > 0),
        out: waiting.out,
        delayed: waiting.delayed,
        parked: waiting.parked,
        oldest_since: render::from_milliseconds(waiting.oldest_ms),
        workers: takers.count() as u64,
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
