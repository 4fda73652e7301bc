//! Routes for batch jobs.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use futures::future::join_all;
use futures::{StreamExt, stream};
use longhaul_engine::search::{Direction, InstanceSearch, Tag, Text};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_http_types::{
    Batch, BatchAction, BatchFailures, BatchList, BatchOutcome, BatchPlan, BatchRequest, ErrorCode,
    Term,
};
use longhaul_proto::sidecar::{
    CreateInstanceRequest, InstanceBatch, SkipGracefulOrchestrationTerminationsRequest,
};
use longhaul_types::{Feature, HubId, InstanceId};

use super::hubs::confirm;
use super::{JsonResult, ok_json, orchestrations};
use crate::api_error::ApiError;
use crate::attention;
use crate::audit;
use crate::batches::selection::Counted;
use crate::batches::{self, HUB, HUB_TAG, Job, ORCHESTRATION, Operation, Target, selection};
use crate::filter::{Clock, Filter};
use crate::json::Body;
use crate::permissions::Permitted;
use crate::rewinds::{self, Wanted};
use crate::search::{self, search};
use crate::state::{ApiState, Hub, to_hub};
use crate::unmatched::{self, Report};

const LISTED_MAX: usize = 1_000;
const SAMPLE: usize = 10;
/// Maximum number of jobs in a list.
const JOBS_MAX: usize = 100;
/// Number of instances after which a list reads the outcomes of no further jobs.
const FOLLOWED_IN_LIST_MAX: usize = 10_000;
/// Number of instances whose state a plan checks at the same time.
const CHECKED_AT_ONCE: usize = 64;

/// Applies an action to many instances, or returns a plan without changing anything.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/batches", tag = "batches", params(("hub" = String, Path)),
    request_body = BatchRequest,
    responses((status = 200, body = BatchPlan, description = "The plan, if `dryRun` is set"), (status = 202, body = Batch)))]
pub(super) async fn create(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(hub): Path<String>,
    Body(request): Body<BatchRequest>,
) -> Result<(StatusCode, Json<serde_json::Value>), ApiError> {
    let hub = api.hub(&hub)?;
    let rewind = Wanted::from(&request);
    match request.action {
        BatchAction::Rewind => rewind.check(&api)?,
        _ => rewind.forbid()?,
    }
    let is_retry = request.action == BatchAction::Retry;
    if request.no_hold == Some(true) && !is_retry {
        return Err(
            ApiError::invalid("noHold is only valid with the retry action").about("noHold"),
        );
    }
    let is_cancel = request.action == BatchAction::Cancel;
    if is_cancel {
        api.router().require(Feature::Cancellation)?;
    }
    if request.force == Some(true) && (!(is_retry || is_cancel) || request.no_hold == Some(true)) {
        let message = "force is only valid with the retry and cancel actions, and not with noHold";
        return Err(ApiError::invalid(message).about("force"));
    }
    let (mut target, terms) = target(&api, &request)?;
    if rewind.reopen && request.instance_ids.is_none() {
        selection::check_names_status(&terms)?;
    }
    let operation = Operation::of(&request);
    let (mut plan, matches, eligible) = plan(&api, &hub, &operation, &target).await?;
    plan.terms = terms;
    // A caller that confirms a plan has seen its warnings.
    if let Target::Found {
        q,
        root,
        zone,
        before,
        ..
    } = &target
        && (request.dry_run == Some(true) || request.as_of.is_none())
    {
        let filter = selection::filter(q, *root, zone, *before)?;
        let (router, terms) = (api.router(), &mut plan.terms);
        let misspelled =
            unmatched::check(router, (hub.id, &filter), &matches, Report::All, terms).await;
        if let Some(reason) = misspelled.filter(|_| request.dry_run != Some(true)) {
            let hint = "correct or remove the term";
            return Err(ApiError::invalid(reason).about("q").hint(hint));
        }
    }
    let respond = |status, value: serde_json::Result<serde_json::Value>| {
        (status, Json(value.expect("API types are serializable")))
    };
    let selection = match &target {
        Target::Listed { count: 1, .. } => "1 listed instance".to_owned(),
        Target::Listed { count, .. } => format!("{count} listed instances"),
        Target::Found { q, .. } => format!("the instances that match {q:?}"),
    };
    if request.dry_run.unwrap_or(false) {
        audit::notes().object("plan a batch job", selection);
        plan.sample = attention::rows(&api, &matches[..matches.len().min(SAMPLE)]).await;
        if request.action == BatchAction::Rewind {
            let eligible = rewinds::batch::sample(eligible.into_iter().map(|it| &matches[it]));
            // A plan is still useful without this part.
            plan.rewinds = rewinds::batch::preview(&api, &hub.name, &rewind, eligible)
                .await
                .ok();
        }
        return Ok(respond(StatusCode::OK, serde_json::to_value(plan)));
    }
    if let Target::Found { counted, .. } = &mut target {
        confirm(&hub.name, request.confirm.as_deref())?;
        *counted = plan.complete.then(|| Counted::of(&matches));
    }
    if let Some(shown) = request.at_most {
        selection::check_at_most(&plan, shown)?;
    }
    audit::notes().object(operation.verb(), format!("a batch job for {selection}"));
    let keeps_tenants = operation == Operation::Copy;
    let id_separators = keeps_tenants.then(|| api.queues(hub.id).id_separators());
    let job = Job {
        id_separators: id_separators.unwrap_or_default(),
        by: Some(caller.caller().identity().clone()),
        created_in_pause: api.queues(hub.id).pause_of_restore().map(|it| it.since),
        reason: request.reason,
        recursive: request.recursive,
        expected: plan.complete.then_some(plan.matches),
        children: (request.action == BatchAction::Rewind)
            .then(|| Counted::rewound_with_parents(&matches, &operation)),
        ..Job::new(hub.name.clone(), operation, target)
    };
    let client = api.make_jobs_hub().await?;
    let start = CreateInstanceRequest {
        name: ORCHESTRATION.to_owned(),
        input: serde_json::to_string(&job).ok(),
        tags: [(HUB_TAG.to_owned(), hub.name.to_lowercase())].into(),
        ..CreateInstanceRequest::default()
    };
    let started = api.calls().start_instance(to_hub(HUB, start)?).await?;
    let id = InstanceId::trusted(started.into_inner().instance_id);
    let mut batch = read(&api, &hub, client, id).await?.1;
    // A job stores no warnings, because they are for the caller that creates it.
    for (term, typed) in batch.terms.iter_mut().flatten().zip(plan.terms) {
        term.unmatched = typed.unmatched;
    }
    Ok(respond(StatusCode::ACCEPTED, serde_json::to_value(batch)))
}

/// Returns the selection of instances in a request, and the terms of its filter.
fn target(api: &ApiState, request: &BatchRequest) -> Result<(Target, Vec<Term>), ApiError> {
    let now = api.now();
    let as_of = request.as_of.map_or(now, |as_of| as_of.min(now));
    // With a time, a step that runs twice does not reopen the instances that have finished since its first run.
    let is_planned =
        request.as_of.is_some() || request.dry_run == Some(true) || request.reopen == Some(true);
    match (&request.instance_ids, &request.q) {
        (Some(_), Some(_)) => Err(ApiError::invalid("instanceIds and q cannot be combined")
            .about("q")
            .hint("send either instanceIds or q")),
        (Some(ids), None) if ids.len() > LISTED_MAX => Err(ApiError::invalid(format!(
            "instanceIds has {} IDs, at most {LISTED_MAX} are allowed",
            ids.len()
        ))
        .about("instanceIds")
        .hint("use a filter, or divide the list among several jobs")),
        (Some(ids), None) => {
            // An id that is listed twice would be restarted twice.
            let mut seen = BTreeSet::new();
            let ids: Vec<String> = ids.iter().filter(|id| seen.insert(*id)).cloned().collect();
            let target = Target::Listed {
                count: ids.len() as u64,
                ids,
                before: is_planned.then_some(as_of),
            };
            Ok((target, Vec::new()))
        }
        (None, q) => {
            let clock = Clock {
                now: as_of,
                zone: orchestrations::zone(request.zone.as_deref())?,
            };
            let filter = Filter::parse_unambiguous(q.as_deref().unwrap_or_default(), &clock)?;
            let target = Target::Found {
                q: filter.text(),
                root: request.root.unwrap_or(false),
                zone: clock.zone,
                before: as_of,
                cursor: None,
                counted: None,
            };
            Ok((target, filter.terms))
        }
    }
}

/// Counts the matching instances, as [`search::each`] finds them. Returns a plan without a sample and terms, the matches, and
/// the positions of those that are eligible.
async fn plan(
    api: &ApiState,
    hub: &Hub,
    operation: &Operation,
    target: &Target,
) -> Result<(BatchPlan, Vec<InstanceView>, Vec<usize>), ApiError> {
    let mut plan = BatchPlan {
        as_of: target.as_of(),
        matches: 0,
        complete: true,
        eligible: 0,
        sample: Vec::new(),
        terms: Vec::new(),
        not_found: Vec::new(),
        rewinds: None,
    };
    let mut matches = Vec::new();
    match target {
        Target::Listed { ids, .. } => {
            let views = ids.iter().map(|id| {
                let key = InstanceKey::new(hub.id, InstanceId::trusted(id.as_str()));
                async move { api.look_up(&key).await }
            });
            let mut views = stream::iter(Vec::from_iter(views)).buffered(search::LOOKUPS_AT_ONCE);
            for id in ids {
                match views.next().await.expect("one for each ID")? {
                    Some(view) => matches.push(for_plan(&view, matches.len())),
                    None => plan.not_found.push(id.clone()),
                }
            }
        }
        Target::Found {
            q,
            root,
            zone,
            before,
            ..
        } => {
            let filter = selection::filter(q, *root, zone, *before)?;
            let wanted = filter.wanted(hub.id);
            let count = |view: &InstanceView| {
                if selection::has_matched(&wanted, view, *before) {
                    matches.push(for_plan(view, matches.len()));
                }
            };
            let reached = search::each(api, hub.id, &filter, count).await?;
            plan.complete = reached.is_none();
        }
    }
    plan.matches = matches.len() as u64;
    let (as_of, mut eligible) = (plan.as_of, Vec::new());
    for (first, lot) in (0..)
        .step_by(CHECKED_AT_ONCE)
        .zip(matches.chunks(CHECKED_AT_ONCE))
    {
        let permits = lot
            .iter()
            .map(|view| selection::permit(api, operation, view, as_of));
        for (position, permit) in (first..).zip(join_all(permits).await) {
            eligible.extend(permit?.allowed.then_some(position));
        }
    }
    plan.eligible = eligible.len() as u64;
    Ok((plan, matches, eligible))
}

/// Returns the match at a position without the payloads that a plan does not show.
fn for_plan(view: &InstanceView, position: usize) -> InstanceView {
    let mut view = view.clone().in_short();
    if position >= SAMPLE {
        (view.failure, view.custom_status) = (None, None);
    }
    view
}

/// Lists the batch jobs of a task hub, newest first.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches", tag = "batches", params(("hub" = String, Path)),
    responses((status = 200, body = BatchList)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<BatchList> {
    let hub = api.hub(&hub)?;
    let Some(client) = api.jobs_hub() else {
        return ok_json(BatchList { items: Vec::new() });
    };
    let wanted = InstanceSearch {
        tags: vec![Tag {
            key: HUB_TAG.to_owned(),
            value: Some(Text::Exact(hub.name.to_lowercase())),
        }],
        ..InstanceSearch::all_of(client)
    };
    let permit = api.budget().take().await?;
    let found = search(api.router(), &wanted, Direction::Backwards, None, JOBS_MAX).await?;
    // Search results have no inputs, but the input holds the job. So each job is read separately.
    let jobs = found
        .views
        .into_iter()
        .map(|view| read(&api, &hub, client, view.key.id));
    let jobs = join_all(jobs).await.into_iter().flatten();
    drop(permit);
    let mut followed = 0;
    let items = jobs.map(|(job, batch)| {
        let has_room = followed < FOLLOWED_IN_LIST_MAX;
        if batches::outcome::has_counts(&batch) {
            followed += job.changed.len();
        }
        let api = &api;
        async move {
            match has_room {
                true => batches::outcome::with_counts(api, hub.id, job, batch).await,
                false => batch,
            }
        }
    });
    let items: Vec<_> = items.collect();
    ok_json(BatchList {
        items: join_all(items).await,
    })
}

async fn read(
    api: &ApiState,
    hub: &Hub,
    client: HubId,
    id: InstanceId,
) -> Result<(Job, Batch), ApiError> {
    let key = InstanceKey::new(client, id);
    let view = api.look_up(&key).await?;
    let job = view
        .as_ref()
        .and_then(|view| Some((Job::of_view(view)?, view)));
    let job = job.filter(|(job, _)| job.hub.eq_ignore_ascii_case(&hub.name));
    let (job, view) = job.ok_or_else(|| {
        ApiError::not_found(format!(
            "there is no batch job {} in task hub {}",
            key.id, hub.name
        ))
        .about("id")
    })?;
    Ok((job.clone(), job.into_batch(view)))
}

async fn named(
    api: &ApiState,
    hub: &str,
    id: &str,
) -> Result<(Hub, HubId, InstanceId, Job, Batch), ApiError> {
    let hub = api.hub(hub)?;
    let id = InstanceId::parse(id).map_err(|it| ApiError::invalid(it.to_string()).about("id"))?;
    let client = api
        .jobs_hub()
        .ok_or_else(|| ApiError::not_found("there are no batch jobs"))?;
    let (job, batch) = read(api, &hub, client, id.clone()).await?;
    Ok((hub, client, id, job, batch))
}

/// Returns a batch job.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches/{id}", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Batch)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Batch> {
    let (hub, _, _, job, batch) = named(&api, &hub, &id).await?;
    ok_json(batches::outcome::with_counts(&api, hub.id, job, batch).await)
}

/// Lists the instances that a batch job did not change, with the reasons.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches/{id}/failures", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = BatchFailures)))]
pub(super) async fn failures(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<BatchFailures> {
    let (.., job, _) = named(&api, &hub, &id).await?;
    let all = job.skipped + job.failed;
    let more = all.saturating_sub(batches::FAILURES_MAX as u64);
    ok_json(BatchFailures {
        items: job.failures,
        more: (more > 0).then_some(more),
    })
}

/// Returns the current state of the instances that a batch job changed or started.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/batches/{id}/outcome", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = BatchOutcome)))]
pub(super) async fn outcome(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<BatchOutcome> {
    let (hub, _, _, job, batch) = named(&api, &hub, &id).await?;
    ok_json(batches::outcome::read(&api, hub.id, job, &batch).await?)
}

/// Cancels a batch job. Changes already made are not undone.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/batches/{id}/cancel", tag = "batches",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Batch)))]
pub(super) async fn cancel(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Batch> {
    let (hub, client, id, _, batch) = named(&api, &hub, &id).await?;
    if batch.ended_at.is_some() {
        return Err(ApiError::new(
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
    api.calls()
        .skip_graceful_orchestration_terminations(skip)
        .await?;
    ok_json(read(&api, &hub, client, id).await?.1)
}
