//! Routes for batch jobs.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use futures::StreamExt;
use futures::future::join_all;
use longhaul_api::{
    Batch, BatchAction, BatchFailures, BatchList, BatchOutcome, BatchPlan, BatchRequest, ErrorCode,
    OrchestrationRow, Status,
};
use longhaul_engine::search::{Direction, InstanceSearch, Tag, Text};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_proto::sidecar::{
    CreateInstanceRequest, InstanceBatch, SkipGracefulOrchestrationTerminationsRequest,
};
use longhaul_types::{HubId, InstanceId};

use super::hubs::confirm;
use super::{Answer, answer, orchestrations};
use crate::allowed_actions;
use crate::audit;
use crate::batches::{self, HUB, HUB_TAG, Job, ORCHESTRATION, Operation, Target};
use crate::json::Body;
use crate::permissions::Permitted;
use crate::refusal::Refusal;
use crate::render;
use crate::search::{self, search};
use crate::state::{Dashboard, Hub, to_hub};

const LISTED_MAX: usize = 1_000;
const SAMPLE: usize = 10;
/// Maximum number of jobs in a list.
const JOBS_MAX: usize = 100;
/// Maximum number of instances in the outcome of a job.
const OUTCOMES_LISTED_MAX: usize = 200;
/// Number of instances that are read at the same time for the outcome of a job.
const LOOKED_UP_AT_ONCE: usize = 64;

/// Applies an action to many instances, or returns a plan without changing anything.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/batches", tag = "batches", params(("hub" = String, Path)),
    request_body = BatchRequest,
    responses((status = 200, body = BatchPlan, description = "With `dryRun`"), (status = 202, body = Batch)))]
pub(super) async fn create(
    State(dashboard): State<Dashboard>,
    caller: Permitted,
    Path(hub): Path<String>,
    Body(request): Body<BatchRequest>,
) -> Result<(StatusCode, Json<serde_json::Value>), Refusal> {
    let hub = dashboard.hub(&hub)?;
    if request.from.is_some() && request.action != BatchAction::Rewind {
        return Err(Refusal::invalid("from goes with the action rewind").about("from"));
    }
    let target = target(&dashboard, &request)?;
    let plan = plan(&dashboard, &hub, &request, &target).await?;
    let respond = |status, value: serde_json::Result<serde_json::Value>| {
        (status, Json(value.expect("API types are serializable")))
    };
    let selection = match &target {
        Target::Listed { count, .. } => format!("{count} listed instances"),
        Target::Found { q, .. } => format!("the instances that match {q:?}"),
    };
    if request.dry_run.unwrap_or(false) {
        audit::notes().object("plan a batch job", selection);
        return Ok(respond(StatusCode::OK, serde_json::to_value(plan)));
    }
    if matches!(target, Target::Found { .. }) {
        confirm(&hub.name, request.confirm.as_deref())?;
    }
    let operation = Operation::of(&request);
    audit::notes().object(operation.verb(), format!("a batch job for {selection}"));
    let job = Job {
        by: Some(caller.caller().identity().clone()),
        reason: request.reason,
        recursive: request.recursive,
        expected: plan.complete.then_some(plan.matches),
        ..Job::new(hub.name.clone(), operation, target)
    };
    let client = dashboard.make_jobs_hub().await?;
    let start = CreateInstanceRequest {
        name: ORCHESTRATION.to_owned(),
        input: serde_json::to_string(&job).ok(),
        tags: [(HUB_TAG.to_owned(), hub.name.to_lowercase())].into(),
        ..CreateInstanceRequest::default()
    };
    let started = dashboard
        .calls()
        .start_instance(to_hub(HUB, start)?)
        .await?;
    let id = InstanceId::trusted(started.into_inner().instance_id);
    let batch = read(&dashboard, &hub, client, id).await?.1;
    Ok(respond(StatusCode::ACCEPTED, serde_json::to_value(batch)))
}

/// Returns the selection of instances in a request.
fn target(dashboard: &Dashboard, request: &BatchRequest) -> Result<Target, Refusal> {
    match (&request.instance_ids, &request.q) {
        (Some(_), Some(_)) => Err(Refusal::invalid("instanceIds and q cannot be combined")
            .about("q")
            .hint("send either instanceIds or q")),
        (Some(ids), None) if ids.len() > LISTED_MAX => Err(Refusal::invalid(format!(
            "instanceIds has {} ids, at most {LISTED_MAX} are allowed",
            ids.len()
        ))
        .about("instanceIds")
        .hint("use a filter, or divide the list among several jobs")),
        (Some(ids), None) => {
            // An id that is listed twice would be restarted twice.
            let mut seen = BTreeSet::new();
            let ids: Vec<String> = ids.iter().filter(|id| seen.insert(*id)).cloned().collect();
            Ok(Target::Listed {
                count: ids.len() as u64,
                ids,
            })
        }
        (None, q) => {
            let q = q.clone().unwrap_or_default();
            let root = request.root.unwrap_or(false);
            let zone = request.zone.as_deref();
            orchestrations::filter(dashboard, Some(&q), Some(root), zone)?;
            Ok(Target::Found {
                q,
                root,
                zone: orchestrations::zone(zone)?,
                before: dashboard.now(),
                cursor: None,
            })
        }
    }
}

/// Counts the matching instances, as [`search::each`] finds them.
async fn plan(
    dashboard: &Dashboard,
    hub: &Hub,
    request: &BatchRequest,
    target: &Target,
) -> Result<BatchPlan, Refusal> {
    let mut plan = BatchPlan {
        matches: 0,
        complete: true,
        eligible: 0,
        sample: Vec::new(),
        terms: Vec::new(),
        not_found: Vec::new(),
    };
    let mut count = |view: &InstanceView| {
        let permit = allowed_actions::in_batch(request.action, render::status(view.status));
        plan.matches += 1;
        plan.eligible += u64::from(permit.allowed);
        if plan.sample.len() < SAMPLE {
            let row: OrchestrationRow = render::row(view);
            plan.sample.push(row);
        }
    };
    match target {
        Target::Listed { ids, .. } => {
            let views = ids.iter().map(|id| {
                let key = InstanceKey::new(hub.id, InstanceId::trusted(id.as_str()));
                async move { dashboard.look_up(&key).await }
            });
            for (id, view) in ids.iter().zip(join_all(views).await) {
                match view? {
                    Some(view) => count(&view),
                    None => plan.not_found.push(id.clone()),
                }
            }
        }
        Target::Found {
            q, root, before, ..
        } => {
            let zone = request.zone.as_deref();
            let filter = orchestrations::filter(dashboard, Some(q), Some(*root), zone)?;
            let filter = filter.existing_at(*before);
            let reached = search::each(dashboard, hub.id, &filter, count).await?;
            plan.complete = reached.is_none();
            plan.terms = filter.terms;
        }
    }
    Ok(plan)
}

/// Lists the batch jobs of a task hub, newest first.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches", tag = "batches", params(("hub" = String, Path)),
    responses((status = 200, body = BatchList)))]
pub(super) async fn list(
    State(dashboard): State<Dashboard>,
    Path(hub): Path<String>,
) -> Answer<BatchList> {
    let hub = dashboard.hub(&hub)?;
    let Some(client) = dashboard.jobs_hub() else {
        return answer(BatchList { items: Vec::new() });
    };
    let wanted = InstanceSearch {
        tags: vec![Tag {
            key: HUB_TAG.to_owned(),
            value: Some(Text::Exact(hub.name.to_lowercase())),
        }],
        ..InstanceSearch::all_of(client)
    };
    let _permit = dashboard.budget().take().await?;
    let found = search(
        dashboard.router(),
        &wanted,
        Direction::Backwards,
        None,
        JOBS_MAX,
    )
    .await?;
    // Search results have no inputs, but the input holds the job. So each job is read separately.
    let jobs = found
        .views
        .into_iter()
        .map(|view| read(&dashboard, &hub, client, view.key.id));
    let jobs = join_all(jobs).await.into_iter().flatten();
    answer(BatchList {
        items: jobs.map(|(_, batch)| batch).collect(),
    })
}

async fn read(
    dashboard: &Dashboard,
    hub: &Hub,
    client: HubId,
    id: InstanceId,
) -> Result<(Job, Batch), Refusal> {
    let key = InstanceKey::new(client, id);
    let view = dashboard.look_up(&key).await?;
    let job = view
        .as_ref()
        .and_then(|view| Some((Job::of_view(view)?, view)));
    let job = job.filter(|(job, _)| job.hub.eq_ignore_ascii_case(&hub.name));
    let (job, view) = job.ok_or_else(|| {
        Refusal::not_found(format!(
            "there is no batch job {} in task hub {}",
            key.id, hub.name
        ))
        .about("id")
    })?;
    Ok((job.clone(), job.into_batch(view)))
}

async fn named(
    dashboard: &Dashboard,
    hub: &str,
    id: &str,
) -> Result<(Hub, HubId, InstanceId, Job, Batch), Refusal> {
    let hub = dashboard.hub(hub)?;
    let id = InstanceId::parse(id).map_err(|it| Refusal::invalid(it.to_string()).about("id"))?;
    let client = dashboard
        .jobs_hub()
        .ok_or_else(|| Refusal::not_found("there are no batch jobs"))?;
    let (job, batch) = read(dashboard, &hub, client, id.clone()).await?;
    Ok((hub, client, id, job, batch))
}

/// Returns a batch job.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches/{id}", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Batch)))]
pub(super) async fn get(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<Batch> {
    let (.., batch) = named(&dashboard, &hub, &id).await?;
    answer(batch)
}

/// Lists the instances that a batch job did not change, with the reasons.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches/{id}/failures", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = BatchFailures)))]
pub(super) async fn failures(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<BatchFailures> {
    let (.., job, _) = named(&dashboard, &hub, &id).await?;
    let all = job.skipped + job.failed;
    let more = all.saturating_sub(batches::FAILURES_MAX as u64);
    answer(BatchFailures {
        items: job.failures,
        more: (more > 0).then_some(more),
    })
}

/// Returns the present state of the instances that a batch job has changed or started.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches/{id}/outcome", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = BatchOutcome)))]
pub(super) async fn outcome(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<BatchOutcome> {
    let (hub, _, id, job, _) = named(&dashboard, &hub, &id).await?;
    let found = find_outcome(&dashboard, hub.id, job);
    answer(dashboard.outcomes().get_sparingly(id, found).await?)
}

async fn find_outcome(
    dashboard: &Dashboard,
    hub: HubId,
    job: Job,
) -> Result<BatchOutcome, Refusal> {
    let mut outcome = BatchOutcome {
        as_of: dashboard.now(),
        changed: job.done,
        followed: job.changed.len() as u64,
        by_status: BTreeMap::new(),
        gone: 0,
        items: Vec::new(),
    };
    let views = job.changed.into_iter().map(|id| {
        let key = InstanceKey::new(hub, InstanceId::trusted(id));
        async move { dashboard.look_up(&key).await }
    });
    let mut views = futures::stream::iter(views).buffered(LOOKED_UP_AT_ONCE);
    let mut live = Vec::new();
    while let Some(view) = views.next().await {
        let Some(view) = view? else {
            outcome.gone += 1;
            continue;
        };
        let status = render::status(view.status);
        *outcome.by_status.entry(status).or_default() += 1;
        let list = match status {
            Status::Completed => continue,
            _ if status.is_terminal() => &mut outcome.items,
            _ => &mut live,
        };
        if list.len() < OUTCOMES_LISTED_MAX {
            list.push(render::row(&view));
        }
    }
    outcome.items.extend(live);
    outcome.items.truncate(OUTCOMES_LISTED_MAX);
    Ok(outcome)
}

/// Cancels a batch job. Changes that it has already made remain.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/batches/{id}/cancel", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Batch)))]
pub(super) async fn cancel(
    State(dashboard): State<Dashboard>,
    Path((hub, id)): Path<(String, String)>,
) -> Answer<Batch> {
    let (hub, client, id, _, batch) = named(&dashboard, &hub, &id).await?;
    if batch.ended_at.is_some() {
        return Err(Refusal::new(
            ErrorCode::FailedPrecondition,
            "the batch job has already ended",
        ));
    }
    // This ends the instance immediately, without waiting for the worker that runs the current step.
    let batch = InstanceBatch {
        instance_ids: vec![id.as_str().to_owned()],
    };
    let skip = SkipGracefulOrchestrationTerminationsRequest {
        instance_batch: Some(batch),
        reason: Some("canceled".to_owned()),
    };
    audit::notes().object("cancel", format!("batch job {id}"));
    let mut skip = to_hub(HUB, skip)?;
    // The audit log names the job, and not its internal instance.
    skip.extensions_mut().clear();
    dashboard
        .calls()
        .skip_graceful_orchestration_terminations(skip)
        .await?;
    answer(read(&dashboard, &hub, client, id).await?.1)
}
