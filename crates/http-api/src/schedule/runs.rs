//! Finds the runs of a schedule. Their IDs contain the schedule ID and the due time, so most are looked up directly, however
//! many other instances there are. Only runs at other times need a search.

use std::cmp::Reverse;

use futures::{StreamExt, stream};
use longhaul_engine::query::Span;
use longhaul_engine::search::{Direction, InstanceSearch, Parent};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_http_types::{OrchestrationRow, Time};
use longhaul_types::{HubId, InstanceId};
use longhaul_work_reports::schedules::{State, Stored};

use crate::api_error::ApiError;
use crate::state::ApiState;
use crate::{render, search};

/// Which runs to return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    /// The last 50.
    Detailed,
    /// The last 10.
    Listed,
    /// The last 10, but manually started ones only if a search is needed anyway.
    Scheduled,
}

/// Returns the most recent runs, newest first.
pub(crate) async fn recent(
    api: &ApiState,
    hub: HubId,
    schedule: &Stored,
    extent: Extent,
) -> Result<Vec<OrchestrationRow>, ApiError> {
    let count = match extent {
        Extent::Detailed => 50,
        Extent::Listed | Extent::Scheduled => 10,
    };
    let ids = schedule.recent_runs(count).into_iter();
    let lookups = Vec::from_iter(ids.map(|id| {
        let key = InstanceKey::new(hub, InstanceId::trusted(id));
        async move { api.look_up(&key).await }
    }));
    let mut lookups = stream::iter(lookups).buffered(search::LOOKUPS_AT_ONCE);
    let mut found: Vec<InstanceView> = Vec::new();
    while let Some(view) = lookups.next().await {
        found.extend(view?.map(search::for_row));
    }
    // An interval schedule only remembers its last run, so a pause or an update hides the earlier ones.
    let may_hide_runs = matches!(&schedule.state, State::Interval(it) if it.last_run_at.is_some())
        && found.len() < count;
    if extent != Extent::Scheduled || may_hide_runs {
        let oldest = found.iter().map(|it| it.created_at).min();
        let created = Span {
            from: oldest.filter(|_| found.len() == count),
            to: None,
        };
        found.extend(search_runs(api, hub, schedule.id(), created).await?);
    }
    found.sort_by_key(|it| Reverse((it.created_at, it.key.id.clone())));
    found.dedup_by(|a, b| a.key == b.key);
    Ok(found.iter().take(count).map(render::row).collect())
}

/// Maximum number of instances that one search returns. They can include the runs of other schedules.
const SEARCHED_MAX: usize = 50;

async fn search_runs(
    api: &ApiState,
    hub: HubId,
    schedule: &str,
    created: Span,
) -> Result<Vec<InstanceView>, ApiError> {
    let prefix = format!("{schedule}-");
    let wanted = InstanceSearch {
        // The first digit of the year excludes most runs of a schedule whose ID begins with this one.
        id_prefix: format!("{prefix}2"),
        parent: Parent::None,
        created,
        ..InstanceSearch::all_of(hub)
    };
    let router = api.router();
    let mut found =
        search::search(router, &wanted, Direction::Backwards, None, SEARCHED_MAX).await?;
    found.views.retain(|it| {
        let time = it.key.id.as_str().strip_prefix(&prefix);
        time.is_some_and(|it| it.parse::<Time>().is_ok())
    });
    Ok(found.views)
}
