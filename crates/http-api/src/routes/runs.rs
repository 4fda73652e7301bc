//! Routes that explain runs: their steps, what a rewind would do, and how two runs differ.

use std::collections::HashMap;

use axum::extract::{Path, State};
use longhaul_engine::rewind;
use longhaul_http_types::{Comparison, RewindPlan, Steps};
use serde::Deserialize;
use utoipa::IntoParams;

use super::history::outline;
use super::instance::{key, view};
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::comparison::{compare, first_difference};
use crate::history;
use crate::json::Query;
use crate::render;
use crate::rewinds::{self, Wanted};
use crate::state::ApiState;
use crate::steps::Run;

/// Maximum number of steps in a comparison.
const STEPS_MAX: usize = 2_000;

/// Returns the steps of an instance's current execution, each with its attempts.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/steps", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Steps)))]
pub(super) async fn steps(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Steps> {
    let (hub, key) = key(&api, &hub, &id)?;
    let (_permit, history) = outline(&api, &hub, &key).await?;
    let events = Vec::from_iter(history::encoded(history.runs.clone()));
    let Run {
        mut steps,
        failed_step,
        ..
    } = Run::of(history.runs);
    let calls = rewind::steps(&events).into_iter();
    let calls: HashMap<_, _> = calls
        .map(|it| (it.attempts[0] as u64, it.call.get()))
        .collect();
    for step in &mut steps {
        step.call = calls.get(&step.index).copied();
    }
    ok_json(Steps {
        as_of: api.now(),
        execution_id: history.execution.as_str().to_owned(),
        failed_step: failed_step.map(|position| steps[position].index),
        items: steps,
    })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase")]
pub(super) struct PlanParameters {
    /// Name of the activity or sub-orchestration to rewind from. Default: only the steps that failed run again.
    from: Option<String>,
    /// With `from`: number of the call to start from, counting from 1.
    call: Option<u32>,
    /// With `from`: whether to start from the last call that failed.
    failed_call: Option<bool>,
    /// Whether to drop the late events and, with `from`, the external events that arrived after that step.
    drop_events: Option<bool>,
    /// Whether to run only the failed steps again even if the code went on after the failure.
    only_failed: Option<bool>,
    /// Whether a completed or terminated instance can be rewound.
    reopen: Option<bool>,
}

/// Returns what a rewind would run again, with warnings and advice, without changing anything.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewind-plan", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), PlanParameters), responses((status = 200, body = RewindPlan)))]
pub(super) async fn rewind_plan(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<PlanParameters>,
) -> JsonResult<RewindPlan> {
    let (hub, key) = key(&api, &hub, &id)?;
    let wanted = Wanted {
        from: parameters.from,
        call: parameters.call,
        failed_call: parameters.failed_call == Some(true),
        drop_events: parameters.drop_events == Some(true),
        only_failed: parameters.only_failed == Some(true),
        reopen: parameters.reopen == Some(true),
    };
    wanted.check(&api)?;
    view(&api, &hub, &key).await?;
    let _permit = api.budget().take().await?;
    ok_json(rewinds::plan(&api, (&hub.name, &key), &wanted).await?)
}

/// Compares the steps of two instances, to show where a slow or failed run differs from another one.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/comparison/{other}", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ("other" = String, Path)),
    responses((status = 200, body = Comparison)))]
pub(super) async fn comparison(
    State(api): State<ApiState>,
    Path((hub, id, other)): Path<(String, String, String)>,
) -> JsonResult<Comparison> {
    let (hub, left) = key(&api, &hub, &id)?;
    let (_, right) = key(&api, &hub.name, &other)?;
    if left == right {
        return Err(ApiError::invalid("an instance cannot be compared with itself").about("other"));
    }
    let (view_left, view_right) = (
        view(&api, &hub, &left).await?,
        view(&api, &hub, &right).await?,
    );
    // One permit for both histories, so that two requests cannot wait for each other's second one.
    let (_permit, history_left) = outline(&api, &hub, &left).await?;
    let history_right = api.router().client(&right).outline(&right).await?;
    let history_right = history_right.ok_or_else(|| api.no_instance(&hub, &right.id))?;
    let mut steps = compare(
        history::timed_events(history_left.runs),
        history::timed_events(history_right.runs),
    );
    let first_difference = first_difference(&steps);
    let more = steps.len().saturating_sub(STEPS_MAX);
    steps.truncate(STEPS_MAX);
    ok_json(Comparison {
        as_of: api.now(),
        left: render::row(&view_left),
        right: render::row(&view_right),
        steps,
        first_difference,
        more: (more > 0).then_some(more as u64),
    })
}
