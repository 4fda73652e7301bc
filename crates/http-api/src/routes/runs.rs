//! Routes that explain runs: their steps, what a rewind would do, and how two runs differ.

use axum::extract::{Path, State};
use longhaul_engine::rewind::{self, ChildFate, FromStep, Restart, WorkKind};
use longhaul_http_types::{Comparison, RewindPlan, RewoundActivity, RewoundChild, Steps};
use longhaul_routing::{Descendant, RewindPreview};
use longhaul_types::{InstanceId, Timestamp};
use serde::Deserialize;
use utoipa::IntoParams;

use super::history::read;
use super::instance::{key, view};
use super::{Answer, answer};
use crate::allowed_actions;
use crate::comparison::{compare, first_difference};
use crate::history;
use crate::json::Query;
use crate::refusal::Refusal;
use crate::render;
use crate::state::Dashboard;
use crate::steps::Run;

/// Maximum number of activities and of sub-orchestrations in a plan.
const PLANNED_MAX: usize = 500;
/// Maximum number of steps in a comparison.
const STEPS_MAX: usize = 2_000;

/// Returns the steps of an instance's current execution, each with its attempts.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/steps", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Steps)))]
pub(super) async fn steps(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<Steps> {
    let (hub, key) = key(&dashboard, &hub, &id)?;
    let (_permit, history) = read(&dashboard, &hub, &key).await?;
    let Run {
        steps, failed_step, ..
    } = Run::of(history.runs);
    answer(Steps {
        as_of: dashboard.now(),
        execution_id: history.execution.as_str().to_owned(),
        failed_step: failed_step.map(|place| steps[place].index),
        items: steps,
    })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct PlanParameters {
    /// Name of the activity or sub-orchestration to rewind from. Default: only the steps that failed run again.
    from: Option<String>,
}

/// Returns what a rewind of a failed instance would run again, without changing anything.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/rewind-plan", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), PlanParameters), responses((status = 200, body = RewindPlan)))]
pub(super) async fn rewind_plan(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
    Query(PlanParameters { from }): Query<PlanParameters>,
) -> Answer<RewindPlan> {
    let (hub, key) = key(&dashboard, &hub, &id)?;
    let view = view(&dashboard, &hub, &key).await?;
    allowed_actions::check(&allowed_actions::of(render::status(view.status)).rewind)?;
    let (_permit, _) = read(&dashboard, &hub, &key).await?;
    let router = dashboard.router();
    let options = from
        .map(|it| FromStep::first(it).into())
        .unwrap_or_default();
    let preview = router
        .preview_rewind(&key, &options, Timestamp::EPOCH)
        .await?;
    let RewindPreview {
        subject,
        plan,
        descendants,
        ..
    } = preview.map_err(|_| {
        Refusal::invalid(
            "the instance has not called an activity or sub-orchestration with this name",
        )
        .about("from")
        .hint("a plan without a step lists the names")
    })?;
    let late_events = subject.late_events;
    let own = plan
        .repeats
        .iter()
        .filter(|it| it.kind == WorkKind::Activity);
    let activity_count = own.clone().count() + descendants.activity_count;
    let activities = own
        .map(|it| (key.id.clone(), it.clone()))
        .chain(descendants.repeats);
    let activities: Vec<_> = activities
        .filter(|(_, it)| it.kind == WorkKind::Activity)
        .take(PLANNED_MAX)
        .map(|(instance, it)| RewoundActivity {
            task_id: it.task_id,
            name: it.name.to_string(),
            version: it.version.as_deref().map(str::to_owned),
            failure: it.failure.map(|it| it.in_short()),
            instance_id: (instance != key.id).then(|| instance.as_str().to_owned()),
        })
        .collect();
    let gives_result = |it: &&Descendant| it.fate == ChildFate::GivesResult;
    let kept = plan.kept + descendants.kept + descendants.found.iter().filter(gives_result).count();
    let found = descendants.found.into_iter();
    let mut sub_orchestrations: Vec<_> =
        found.filter_map(|it| running_again(it, &key.id)).collect();
    sub_orchestrations.sort_by_key(|it| it.starts_again.is_none());
    let all = activity_count + sub_orchestrations.len();
    sub_orchestrations.truncate(PLANNED_MAX);
    let failed_ancestor = router.topmost_failed_ancestor(&key).await?;
    let more = all - activities.len() - sub_orchestrations.len();
    answer(RewindPlan {
        as_of: dashboard.now(),
        activities,
        sub_orchestrations,
        kept: kept as u64,
        steps: rewind::steps(&subject.events)
            .iter()
            .filter(|it| it.call.get() == 1 && it.kind != WorkKind::EntityCall)
            .take(PLANNED_MAX)
            .map(|it| it.name.to_string())
            .collect(),
        more: (more > 0).then_some(more as u64),
        unchecked: (descendants.unchecked > 0).then_some(descendants.unchecked as u64),
        failed_ancestor: failed_ancestor.map(|id| id.as_str().to_owned()),
        late_events: render::late_events(
            late_events.kept + descendants.kept_events,
            late_events.dropped + descendants.dropped_events,
        ),
    })
}

/// Describes a child of `root` that runs again, or a deeper one that starts again.
fn running_again(descendant: Descendant, root: &InstanceId) -> Option<RewoundChild> {
    let Descendant {
        parent,
        child,
        fate,
    } = descendant;
    let is_direct = parent == *root;
    let starts_again = match fate {
        ChildFate::Rewound if is_direct => None,
        ChildFate::StartsAgain(Restart::Purged) => Some("it was purged"),
        ChildFate::StartsAgain(Restart::Terminated) => Some("it was terminated"),
        ChildFate::StartsAgain(Restart::Replaced) => {
            Some("another instance has its ID, and is replaced")
        }
        ChildFate::StartsAgain(Restart::CalledAgain) => {
            Some("the rewind goes back to before its call")
        }
        ChildFate::StartsAgain(Restart::NeedsUpgrade) => {
            Some("the upgrade of the cluster is not finished, so this rewind is rejected")
        }
        ChildFate::Blocked => {
            Some("another instance has its ID, so the call fails unless that one ends first")
        }
        ChildFate::Rewound
        | ChildFate::Reopened
        | ChildFate::Continues
        | ChildFate::GivesResult
        | ChildFate::GivesFailure => return None,
    };
    Some(RewoundChild {
        task_id: child.task_id,
        name: child.name.to_string(),
        instance_id: child.instance.as_str().to_owned(),
        parent_id: (!is_direct).then(|| parent.as_str().to_owned()),
        failure: child.failure.filter(|_| is_direct).map(|it| it.in_short()),
        starts_again: starts_again.map(str::to_owned),
    })
}

/// Compares the steps of two instances, to show where a slow or failed run differs from another one.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/orchestrations/{id}/comparison/{other}", tag = "orchestrations",
    params(("hub" = String, Path), ("id" = String, Path), ("other" = String, Path)),
    responses((status = 200, body = Comparison)))]
pub(super) async fn comparison(
    State(dashboard): State<Dashboard>,
    Path((hub, id, other)): Path<(String, String, String)>,
) -> Answer<Comparison> {
    let (hub, left) = key(&dashboard, &hub, &id)?;
    let (_, right) = key(&dashboard, &hub.name, &other)?;
    if left == right {
        return Err(Refusal::invalid("an instance cannot be compared with itself").about("other"));
    }
    let (view_left, view_right) = (
        view(&dashboard, &hub, &left).await?,
        view(&dashboard, &hub, &right).await?,
    );
    // One permit for both histories, so that two requests cannot wait for each other's second one.
    let (_permit, history_left) = read(&dashboard, &hub, &left).await?;
    let history_right = dashboard.router().client(&right).history(&right).await?;
    let history_right = history_right.ok_or_else(|| dashboard.no_instance(&hub, &right.id))?;
    let mut steps = compare(
        history::timed_events(history_left.runs),
        history::timed_events(history_right.runs),
    );
    let first_difference = first_difference(&steps);
    let more = steps.len().saturating_sub(STEPS_MAX);
    steps.truncate(STEPS_MAX);
    answer(Comparison {
        as_of: dashboard.now(),
        left: render::row(&view_left),
        right: render::row(&view_right),
        steps,
        first_difference,
        more: (more > 0).then_some(more as u64),
    })
}
