//! Routes for connected workers and the backlog.

use std::collections::BTreeMap;

use axum::extract::{Path, State};
use longhaul_dispatch::WorkSelector;
use longhaul_http_types::{Backlog, BacklogRow, ErrorCode, Load, WorkKind};
use longhaul_proto::admin::v1 as admin;
use longhaul_work_reports::selected_version;
use longhaul_work_reports::streams::accepts;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::json::Query;
use crate::render;
use crate::state::ApiState;

/// Lists queued, leased and delayed work items, grouped by kind, name and version.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/backlog", tag = "hubs", params(("hub" = String, Path)),
    responses((status = 200, body = Backlog)))]
pub(super) async fn backlog(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<Backlog> {
    let hub = api.hub(&hub)?;
    let work = api.work(Some(hub.id)).await?;
    let partitions = 0..u32::from(api.partition_count());
    ok_json(Backlog {
        as_of: api.now(),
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
    /// Counts only orchestrations and activities with exactly this version. Ignored before release
    /// 0.5.
    version: Option<String>,
    /// Counts only work items without a version, which include all entities. Ignored before release
    /// 0.5.
    unversioned: Option<bool>,
}

impl LoadParameters {
    const NAMES: [&str; 4] = ["kind", "name", "version", "unversioned"];
}

/// Returns the number of waiting and running work items, for use by autoscalers.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/load", tag = "hubs", params(("hub" = String, Path), LoadParameters),
    responses((status = 200, body = Load)))]
pub(super) async fn load(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(LoadParameters {
        kind,
        name,
        version,
        unversioned,
    }): Query<LoadParameters>,
    Query(mut others): Query<BTreeMap<String, String>>,
) -> JsonResult<Load> {
    let hub = api.hub(&hub)?;
    let kind = kind.map(render::kind_to_engine);
    let version = selected_version(kind, version.as_deref(), unversioned == Some(true));
    let version = version.map_err(|it| ApiError::invalid(it.to_string()).about("version"))?;
    let selected = WorkSelector {
        kind,
        name,
        version,
    };
    let work = api.work(Some(hub.id)).await?;
    let partitions = api.partition_count();
    let load = longhaul_work_reports::load(&work, partitions, &selected, api.now());
    let load = load.ok_or_else(|| {
        ApiError::new(
            ErrorCode::Unavailable,
            "some partitions are not responding, so the load is unknown",
        )
    })?;
    others.retain(|name, _| !LoadParameters::NAMES.contains(&name.as_str()));
    ok_json(Load {
        ignored_parameters: others.into_keys().collect(),
        ..load
    })
}

fn row(waiting: &admin::WaitingWork, streams: &[admin::WorkerStream]) -> BacklogRow {
    let kind = render::kind(waiting.kind);
    let version = waiting.version.as_deref();
    let streams = streams.iter().filter(|stream| !stream.released);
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
        held_on_mismatch: Some(waiting.held_on_mismatch).filter(|it| *it > 0),
        oldest_since: render::from_milliseconds(waiting.oldest_ms),
        workers: takers.count() as u64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_worker_does_not_count_for_the_backlog() {
        let streams = [false, true].map(|released| admin::WorkerStream {
            released,
            ..Default::default()
        });
        assert_eq!(row(&admin::WaitingWork::default(), &streams).workers, 1);
    }
}
