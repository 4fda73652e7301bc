//! Route that counts the instances that match a filter.

use axum::extract::{Path, RawQuery, State};
use longhaul_auth::Right;
use longhaul_engine::search::Order;
use longhaul_http_types::Breakdown;
use longhaul_types::HubId;
use serde::Deserialize;
use utoipa::IntoParams;

use super::orchestrations::filter;
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::breakdown::{CauseCounts, add_other_failed_steps, add_steps};
use crate::cause_alias::CauseAliases;
use crate::filter::Filter;
use crate::json::Query;
use crate::permissions::Permitted;
use crate::render;
use crate::search;
use crate::state::ApiState;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Filter, in the same syntax as for listing instances.
    q: Option<String>,
    /// Whether to exclude sub-orchestrations.
    root: Option<bool>,
    /// Time zone for dates and local times in the filter, such as `Europe/Berlin` or `+02:00`.
    /// Default: UTC.
    zone: Option<String>,
    /// Maximum age of the data in seconds, which lets clients with the same query share one count.
    /// Default: no sharing.
    age: Option<u32>,
}

/// Counts the instances that match a filter by status, and failed ones by cause. Stops after the newest 20,000.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/breakdown", tag = "orchestrations",
    params(("hub" = String, Path), Parameters), responses((status = 200, body = Breakdown)))]
pub(super) async fn breakdown(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(hub): Path<String>,
    RawQuery(asked): RawQuery,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Breakdown> {
    let hub = api.hub(&hub)?;
    let (q, zone) = (parameters.q.as_deref(), parameters.zone.as_deref());
    let filter = filter(&api, (&caller, &hub.name), q, parameters.root, zone)?;
    let counted = count(&api, hub.id, filter);
    let breakdown = api
        .breakdowns()
        .get_for((hub.id, asked), parameters.age, counted);
    let mut breakdown = breakdown.await?;
    if !caller.in_hub(&hub.name).has(Right::Read) {
        let aliases = CauseAliases::of_cluster(&api);
        for cause in &mut breakdown.causes {
            aliases.redact(cause);
        }
    }
    ok_json(breakdown)
}

async fn count(api: &ApiState, hub: HubId, filter: Filter) -> Result<Breakdown, ApiError> {
    let as_of = api.now();
    let mut counts = CauseCounts::default();
    let reached = search::each(api, hub, &filter, |view| counts.add(view)).await?;
    // The filter of a cause must not find the older instances that were not counted.
    let scope = reached.as_ref().map(|reached| {
        let from = counts.keep_after(filter.order(), reached.at);
        match filter.order() {
            Order::Created => format!("created>{from}"),
            Order::Ended => format!("ended>{from}"),
        }
    });
    let (total, by_status) = (counts.total, std::mem::take(&mut counts.by_status));
    let mut causes = counts.causes(None, &scope.unwrap_or_default());
    add_steps(api, hub, &mut causes).await;
    add_other_failed_steps(api, hub, &mut causes).await;
    Ok(Breakdown {
        as_of,
        total,
        complete: reached.is_none(),
        searched_to: reached.map(|position| render::time(position.at)),
        by_status,
        causes,
        terms: filter.terms,
    })
}
