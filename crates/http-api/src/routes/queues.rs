//! Routes for task queues, and for pausing a task hub.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::{Path, State};
use longhaul_http_types::{
    self as types, PauseRequest, QueueSettings, Queues, QueuesChanged, QueuesRequest, Tenants,
};
use longhaul_limiter::{Change, Definition, HubQueues, Pause, Queue, QueueName, queue_name};
use serde::Deserialize;
use serde_json::{Map, Value};
use utoipa::IntoParams;

use super::overview::{MINUTES_DEFAULT, steps_of};
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::json::{Body, Query};
use crate::queues::series::{Past, unit_seconds};
use crate::queues::{self, Decision, Mode, QueueFacts, pauses, settings};
use crate::state::{ApiState, Hub};

/// Maximum number of tenants in a list.
const TENANTS_MAX: usize = 100;

/// Maximum length of the reason for a pause, in characters.
const REASON_MAX: usize = 500;

#[derive(Clone, Copy, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase")]
#[into_params(parameter_in = Query)]
pub(super) struct ChangeParameters {
    /// Whether to reject the change if it would release work from a paused task queue. Default: true, unless the request sets
    /// `prunePaused`. With false, the response includes a note about the released work.
    keep_pauses: Option<bool>,
}

impl ChangeParameters {
    fn mode(self) -> Mode {
        match self.keep_pauses {
            Some(false) => Mode::Store,
            Some(true) | None => Mode::KeepPauses,
        }
    }
}

/// Lists the task queues of a task hub.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/queues", tag = "queues", params(("hub" = String, Path)),
    responses((status = 200, body = Queues)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<Queues> {
    let hub = api.hub(&hub)?;
    let (work, queues) = (api.work(Some(hub.id)).await?, api.queues(hub.id));
    let facts = QueueFacts {
        hub: hub.id,
        queues: &queues,
        work: &work,
    };
    let partitions = 0..u32::from(api.partition_count());
    ok_json(Queues {
        as_of: api.now(),
        items: shown(&api, &facts, queues.all().map(|it| &**it).collect()).await?,
        hub_pause: queues.pause().map(queues::pause),
        unreachable_partitions: partitions
            .filter(|it| !work.partitions.contains(it))
            .collect(),
    })
}

/// Replaces the settings of several task queues. If any setting is invalid, nothing changes.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/queues", tag = "queues", params(("hub" = String, Path), ChangeParameters),
    request_body = QueuesRequest, responses((status = 200, body = QueuesChanged)))]
pub(super) async fn apply(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(parameters): Query<ChangeParameters>,
    Body(request): Body<QueuesRequest>,
) -> JsonResult<QueuesChanged> {
    let hub = api.hub(&hub)?;
    let (mode, action) = if request.dry_run {
        (Mode::DryRun, "check")
    } else if request.prune_paused && parameters.keep_pauses.is_none() {
        (Mode::Store, "apply")
    } else {
        (parameters.mode(), "apply")
    };
    crate::audit::notes().object(
        action,
        format!(
            "task queues: {}",
            serde_json::to_string(&request).unwrap_or_default()
        ),
    );
    let decide = |before: &HubQueues| {
        let mut change = Change::default();
        for (name, settings) in &request.queues {
            let name = name_of(name)?;
            let pause = before.get(&name).and_then(|it| it.definition.pause.clone());
            let definition = settings::parse(settings.clone(), pause);
            let definition = definition.map_err(|it| {
                ApiError::invalid(format!("task queue {name}: {it}")).about(it.field)
            })?;
            if change
                .queues
                .insert(name.clone(), Some(definition))
                .is_some()
            {
                return Err(ApiError::invalid(format!(
                    "task queue {name} is listed twice; names are case-insensitive"
                )));
            }
        }
        for queue in before.all().filter(|_| request.prune) {
            change.queues.entry(queue.name.clone()).or_insert(None);
        }
        let requested = Vec::from_iter(change.queues.keys().cloned());
        let notes = if request.prune_paused {
            Vec::new()
        } else {
            pauses::spare(before, &mut change)
        };
        if mode != Mode::DryRun {
            // Noted before the change is stored, so that the names are logged even if the caller leaves.
            let pruned = change.queues.iter().filter(|(_, after)| after.is_none());
            crate::audit::notes().objects(
                "delete",
                pruned.map(|(name, _)| format!("task queue {name}")),
            );
        }
        let spared = requested
            .into_iter()
            .filter(|name| !change.queues.contains_key(name));
        let spared = spared.map(|name| name.to_string()).collect();
        Ok(Decision {
            change,
            notes,
            spared,
        })
    };
    ok_json(queues::change(&api, &hub, mode, decide).await?)
}

/// Returns a task queue.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/queues/{name}", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path)), responses((status = 200, body = types::Queue)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    Path((hub, name)): Path<(String, String)>,
) -> JsonResult<types::Queue> {
    let hub = api.hub(&hub)?;
    let (work, queues) = (api.work(Some(hub.id)).await?, api.queues(hub.id));
    let facts = QueueFacts {
        hub: hub.id,
        queues: &queues,
        work: &work,
    };
    ok_json(
        shown(&api, &facts, vec![find(&queues, &hub, &name)?])
            .await?
            .remove(0),
    )
}

/// Converts task queues, each with the rate over its own unit.
async fn shown(
    api: &ApiState,
    facts: &QueueFacts<'_>,
    queues: Vec<&Queue>,
) -> Result<Vec<types::Queue>, ApiError> {
    let longest = queues.iter().map(|it| unit_seconds(&it.definition)).max();
    let past = match longest.filter(|seconds| *seconds > 1) {
        Some(seconds) => {
            let (step_seconds, steps) = steps_of(seconds / 60);
            Some(Past::read(api, facts.hub, step_seconds, steps).await?)
        }
        None => None,
    };
    let shown = queues.into_iter().map(|queue| {
        let (mut shown, unit) = (facts.show(queue), unit_seconds(&queue.definition));
        if let Some(past) = past.as_ref().filter(|_| unit > 1) {
            shown.per_second = past.per_second(&queue.name, unit);
        }
        shown
    });
    Ok(shown.collect())
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct SeriesParameters {
    /// Number of minutes to look back, 1 to 360. Default: 15.
    minutes: Option<u32>,
}

/// Returns a task queue's metrics over time. Nodes keep these metrics in memory, so data from
/// stopped nodes is missing.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/queues/{name}/series", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path), SeriesParameters), responses((status = 200, body = types::QueueSeries)))]
pub(super) async fn series(
    State(api): State<ApiState>,
    Path((hub, name)): Path<(String, String)>,
    Query(SeriesParameters { minutes }): Query<SeriesParameters>,
) -> JsonResult<types::QueueSeries> {
    let hub = api.hub(&hub)?;
    let queues = api.queues(hub.id);
    let queue = find(&queues, &hub, &name)?;
    let (minutes, unit) = (
        minutes.unwrap_or(MINUTES_DEFAULT).clamp(1, 360),
        unit_seconds(&queue.definition),
    );
    // The rate of the first step needs the unit before it.
    let (step_seconds, steps) = steps_of(minutes + unit / 60);
    let past = Past::read(&api, hub.id, step_seconds, steps).await?;
    ok_json(past.series(&queue.name, unit, minutes * 60 / step_seconds))
}

/// Creates a task queue, or updates the settings included in the request.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/queues/{name}", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path), ChangeParameters), request_body = QueueSettings,
    responses((status = 200, body = QueuesChanged)))]
pub(super) async fn set(
    State(api): State<ApiState>,
    Path((hub, name)): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
    Body(patch): Body<Map<String, Value>>,
) -> JsonResult<QueuesChanged> {
    let (hub, name, patch) = (api.hub(&hub)?, name_of(&name)?, Value::Object(patch));
    crate::audit::notes().object("change", format!("task queue {name}: {patch}"));
    let decide = |before: &HubQueues| {
        let definition = before
            .get(&name)
            .map(|it| it.definition.clone())
            .unwrap_or_default();
        Ok(change_of(
            &name,
            Some(settings::patched(&definition, &patch)?),
        ))
    };
    ok_json(queues::change(&api, &hub, parameters.mode(), decide).await?)
}

/// Deletes a task queue. From then on, its work is dispatched without the queue's limits.
#[utoipa::path(delete, path = "/api/v1/hubs/{hub}/queues/{name}", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path), ChangeParameters), responses((status = 200, body = QueuesChanged)))]
pub(super) async fn delete(
    State(api): State<ApiState>,
    Path(path): Path<(String, String)>,
    Query(parameters): Query<ChangeParameters>,
) -> JsonResult<QueuesChanged> {
    change_existing(&api, path, parameters.mode(), ("delete", ""), |_| None).await
}

/// Stops dispatching work from a task queue. Work already running on workers continues.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/queues/{name}/pause", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path)), request_body = PauseRequest,
    responses((status = 200, body = QueuesChanged)))]
pub(super) async fn pause(
    State(api): State<ApiState>,
    Path(path): Path<(String, String)>,
    Body(request): Body<PauseRequest>,
) -> JsonResult<QueuesChanged> {
    let pause = new_pause(&api, request)?;
    let action = |it: Definition| {
        Some(Definition {
            pause: Some(continued(it.pause.as_ref(), &pause)),
            ..it
        })
    };
    change_existing(&api, path, Mode::Store, ("pause", &because(&pause)), action).await
}

/// Resumes a paused task queue.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/queues/{name}/resume", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path)), responses((status = 200, body = QueuesChanged)))]
pub(super) async fn resume(
    State(api): State<ApiState>,
    Path(path): Path<(String, String)>,
) -> JsonResult<QueuesChanged> {
    change_existing(&api, path, Mode::Store, ("resume", ""), |it| {
        Some(Definition { pause: None, ..it })
    })
    .await
}

/// Lists the tenants of a task queue that have work.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/queues/{name}/tenants", tag = "queues",
    params(("hub" = String, Path), ("name" = String, Path)), responses((status = 200, body = Tenants)))]
pub(super) async fn tenants(
    State(api): State<ApiState>,
    Path((hub, name)): Path<(String, String)>,
) -> JsonResult<Tenants> {
    let hub = api.hub(&hub)?;
    let queue = find(&api.queues(hub.id), &hub, &name)?.clone();
    let _permit = api.budget().take().await?;
    let mut all = queues::tenants(&api, hub.id, &queue.name, None).await?;
    all.sort_by_key(|(_, it)| Reverse((it.waiting, it.running, it.instances)));
    let items = all
        .iter()
        .take(TENANTS_MAX)
        .map(|(name, stats)| types::Tenant {
            name: name.to_string(),
            settings: settings::of_tenant(
                Some(queue.definition.weight_of(name)),
                queue.definition.limits_of(name),
            ),
            waiting: stats.waiting,
            running: stats.running,
            instances: stats.instances,
        });
    ok_json(Tenants {
        items: items.collect(),
        has_more: all.len() > TENANTS_MAX,
    })
}

/// Stops dispatching work from a task hub. Client requests are still accepted, and work already
/// running on workers continues.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/pause", tag = "queues", params(("hub" = String, Path)),
    request_body = PauseRequest, responses((status = 200, body = QueuesChanged)))]
pub(super) async fn pause_hub(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Body(request): Body<PauseRequest>,
) -> JsonResult<QueuesChanged> {
    let (hub, pause) = (api.hub(&hub)?, new_pause(&api, request)?);
    crate::audit::notes().object("pause", format!("task hub {}{}", hub.name, because(&pause)));
    let decide = |before: &HubQueues| {
        Ok(Change {
            pause: Some(Some(continued(before.pause(), &pause))),
            ..Change::default()
        })
    };
    ok_json(queues::change(&api, &hub, Mode::Store, decide).await?)
}

/// Resumes a paused task hub.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/resume", tag = "queues", params(("hub" = String, Path)),
    responses((status = 200, body = QueuesChanged)))]
pub(super) async fn resume_hub(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<QueuesChanged> {
    let hub = api.hub(&hub)?;
    crate::audit::notes().object("resume", format!("task hub {}", hub.name));
    let decide = |_: &HubQueues| {
        Ok(Change {
            pause: Some(None),
            ..Change::default()
        })
    };
    ok_json(queues::change(&api, &hub, Mode::Store, decide).await?)
}

async fn change_existing(
    api: &ApiState,
    (hub, name): (String, String),
    mode: Mode,
    (action, reason): (&'static str, &str),
    change: impl Fn(Definition) -> Option<Definition>,
) -> JsonResult<QueuesChanged> {
    let hub = api.hub(&hub)?;
    crate::audit::notes().object(action, format!("task queue {name}{reason}"));
    let decide = |before: &HubQueues| {
        let queue = find(before, &hub, &name)?;
        Ok(change_of(&queue.name, change(queue.definition.clone())))
    };
    ok_json(queues::change(api, &hub, mode, decide).await?)
}

fn change_of(name: &QueueName, definition: Option<Definition>) -> Change {
    Change {
        queues: [(name.clone(), definition)].into(),
        pause: None,
    }
}

fn name_of(text: &str) -> Result<QueueName, ApiError> {
    queue_name(text).map_err(|reason| ApiError::invalid(reason).about("name"))
}

fn find<'a>(queues: &'a HubQueues, hub: &Hub, name: &str) -> Result<&'a Arc<Queue>, ApiError> {
    queues.get(name).ok_or_else(|| {
        let missing = ApiError::not_found(format!(
            "there is no task queue {name} in task hub {}",
            hub.name
        ));
        missing.about("name").hint(
            "`longhaul queue list` shows those that exist, and `longhaul queue set` creates one",
        )
    })
}

fn new_pause(api: &ApiState, request: PauseRequest) -> Result<Pause, ApiError> {
    let reason = request.reason.unwrap_or_default();
    if reason.chars().count() > REASON_MAX {
        return Err(ApiError::invalid(format!(
            "the reason can have at most {REASON_MAX} characters"
        ))
        .about("reason"));
    }
    Ok(Pause {
        since: u64::try_from(api.now().milliseconds() / 1_000).unwrap_or(0),
        reason,
    })
}

/// Returns the reason of a pause as the end of a line in the audit log.
fn because(pause: &Pause) -> String {
    match pause.reason.is_empty() {
        true => String::new(),
        false => format!(": {}", pause.reason),
    }
}

/// Returns the new pause. If there is one already, it keeps its beginning, and its reason unless a new one is given.
fn continued(old: Option<&Pause>, new: &Pause) -> Pause {
    match old {
        Some(old) if new.reason.is_empty() => old.clone(),
        _ => Pause {
            since: old.unwrap_or(new).since,
            reason: new.reason.clone(),
        },
    }
}
