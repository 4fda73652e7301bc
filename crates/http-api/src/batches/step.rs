//! One step of a batch job: changes instances for [`STEP_TIME`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use longhaul_dispatch::NextMismatch;
use longhaul_engine::search::{Direction, InstanceSearch};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_http_types::{BatchAction, ErrorCode, Time};
use longhaul_limiter::id_with_tenants;
use longhaul_partition::Awaited;
use longhaul_routing::Need;
use longhaul_types::InstanceId;
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::job::{Job, Operation, Target};
use super::selection;
use crate::accounts::JobChange;
use crate::actions::as_output;
use crate::allowed_actions;
use crate::api_error::ApiError;
use crate::cancellation;
use crate::cursor;
use crate::render;
use crate::retry::{self, Timers};
use crate::rewinds;
use crate::search::{self, search};
use crate::state::{ApiState, Hub};

/// Duration of a step. The progress of a job becomes visible when a step ends.
const STEP_TIME: Duration = Duration::from_secs(3);
/// Number of instances that are changed concurrently.
const AT_ONCE: usize = 8;
/// Number of instances that are read at once. Before each such group, the step checks whether the job was canceled.
const LOT: usize = 100;
/// Pause before the next attempt while a partition has no leader, or rejects new instances.
const UNAVAILABLE_PAUSE: Duration = Duration::from_secs(1);

/// Result of the action for one instance.
enum Outcome {
    /// The id is that of the changed instance, or of the new one.
    Done(String),
    /// The status of the instance did not allow the action.
    Skipped(String),
    /// A sub-orchestration could not be rewound, and has not been failed all the time since the selection.
    NotFailed(String),
    /// The instance no longer matches the job's filter.
    Unmatched,
    Failed(String),
}

/// The next instances of a job.
struct Lot {
    /// Their ids, and their views unless they do not exist.
    instances: Vec<(String, Option<InstanceView>)>,
    /// The search that has found them, unless they were listed.
    wanted: Option<InstanceSearch>,
}

/// Runs a step and returns the new state of the job.
///
/// # Errors
/// [`ApiError`]: the job cannot continue. This step has changed nothing.
pub(super) async fn take(api: &ApiState, id_of_job: &str, mut job: Job) -> Result<Job, ApiError> {
    let Some(jobs) = api.jobs_hub() else {
        return Ok(job);
    };
    let key = InstanceKey::new(jobs, InstanceId::trusted(id_of_job));
    if !job.has_repeated && is_repeated(api, &key).await {
        // Stored at once, because a step that fails stores nothing.
        job.has_repeated = true;
        return Ok(job);
    }
    let hub = api.hub(&job.hub)?;
    if api
        .queues(hub.id)
        .pause_of_restore()
        .is_some_and(|it| Some(it.since) != job.created_in_pause)
    {
        tokio::time::sleep(STEP_TIME).await;
        return Ok(job);
    }
    let by = job.by.clone();
    let check_rights = || {
        by.iter()
            .try_for_each(|by| api.accounts().may_manage(by, &hub.name))
    };
    check_rights().map_err(|reason| {
        ApiError::new(
            ErrorCode::PermissionDenied,
            format!("the job stopped because its creator lost access: {reason}"),
        )
    })?;
    let until = Instant::now() + STEP_TIME;
    let mut has_progress = false;
    while !job.over && Instant::now() < until {
        // Without rights, the step keeps its progress, and the next one fails.
        if api.stopping().is_cancelled() || check_rights().is_err() || !is_wanted(api, &key).await {
            break;
        }
        let lot = match next_lot(api, &hub, &mut job).await {
            Ok(lot) => lot,
            Err(rejection) if rejection.code() == ErrorCode::Unavailable => {
                tokio::time::sleep(UNAVAILABLE_PAUSE).await;
                continue;
            }
            // The step keeps its progress, and the next one meets the error again.
            Err(_) if has_progress => break,
            Err(rejection) => return Err(rejection),
        };
        has_progress = true;
        let mut spared = spared(api, &key, &job, &lot).await;
        let work = lot.instances.into_iter().map(|(id, view)| {
            let spared = spared.remove(&id);
            let change = Change {
                api,
                hub: &hub.name,
                job: &key,
                wanted: lot.wanted.as_ref(),
                operation: job.operation.clone(),
                reason: job.reason.clone(),
                recursive: job.recursive,
                as_of: job.target.as_of(),
                id_separators: &job.id_separators,
            };
            async move {
                let outcome = match (view, spared) {
                    (_, Some(outcome)) => outcome,
                    (Some(view), None) => change.apply(view).await,
                    (None, None) => Outcome::Skipped("there is no such instance".to_owned()),
                };
                (id, outcome)
            }
        });
        let work: Vec<_> = work.collect();
        let changes = futures::stream::iter(work).buffer_unordered(AT_ONCE);
        let outcomes: Vec<_> = crate::audit::as_caller(by.as_ref(), changes.collect()).await;
        for (id, outcome) in outcomes {
            let audited = match &outcome {
                Outcome::Done(_) => Some("ok"),
                Outcome::Failed(reason) => Some(reason.as_str()),
                Outcome::Skipped(_) | Outcome::NotFailed(_) | Outcome::Unmatched => None,
            };
            if let Some(outcome) = audited {
                api.accounts().audit(JobChange {
                    by: by.as_ref(),
                    job: id_of_job,
                    hub: &hub.name,
                    action: job.operation.verb(),
                    instance: &id,
                    outcome,
                });
            }
            if let Some(children) = &mut job.children {
                let id = InstanceId::trusted(id.as_str());
                if matches!(outcome, Outcome::NotFailed(_) | Outcome::Unmatched)
                    && children.contains(&id)
                {
                    continue;
                }
                children.take(&id);
            }
            match outcome {
                Outcome::Done(id) => job.record_change(id),
                Outcome::Skipped(reason) | Outcome::NotFailed(reason) => {
                    job.leave_out(&id, true, reason)
                }
                // These are the expected instances that have no other outcome.
                Outcome::Unmatched => {}
                Outcome::Failed(reason) => job.leave_out(&id, false, reason),
            }
        }
    }
    Ok(job)
}

/// Returns the outcomes for the instances of a lot that a purge by filter must not delete.
async fn spared(
    api: &ApiState,
    key: &InstanceKey,
    job: &Job,
    lot: &Lot,
) -> BTreeMap<String, Outcome> {
    let (Operation::Purge, Some(wanted)) = (&job.operation, &lot.wanted) else {
        return BTreeMap::new();
    };
    let views = Vec::from_iter(lot.instances.iter().filter_map(|(_, view)| view.clone()));
    let as_of = job.target.as_of();
    // A parent counts as selected only if its view proves that.
    let is_provable =
        wanted.attention.terms.is_empty() && !wanted.conditions.iter().any(|it| it.needs_history());
    let is_selected = |parent: &InstanceView| {
        is_provable
            && wanted.admits_view(parent)
            && as_of.is_none_or(|it| !selection::has_ended_since(parent, it))
    };
    let check = || async { Ok(api.router().needs(&views, &is_selected).await?) };
    let needs = retry_on(ErrorCode::Unavailable, api, key, check).await;
    let outcomes = views.iter().enumerate().filter_map(|(index, view)| {
        let outcome = match &needs {
            Ok(needs) => {
                let has_open_tree = job.recursive == Some(true) && view.has_left_work();
                let need = needs[index]
                    .clone()
                    .or(has_open_tree.then_some(Need::Descendants))?;
                Outcome::Skipped(need.to_string())
            }
            Err(rejection) => Outcome::Failed(rejection.message().to_owned()),
        };
        Some((view.key.id.as_str().to_owned(), outcome))
    });
    outcomes.collect()
}

/// Returns whether the job is still running. A user may have canceled it.
async fn is_wanted(api: &ApiState, job: &InstanceKey) -> bool {
    let view = api.look_up(job).await;
    // If the status cannot be read, continue.
    view.map_or(true, |view| {
        view.is_some_and(|view| !view.status.is_terminal())
    })
}

/// Repeats a call while it fails with `code`, until the node stops or the job is canceled.
async fn retry_on<T, F: Future<Output = Result<T, ApiError>>>(
    code: ErrorCode,
    api: &ApiState,
    job: &InstanceKey,
    call: impl Fn() -> F,
) -> Result<T, ApiError> {
    loop {
        let rejection = match call().await {
            Err(rejection) if rejection.code() == code => rejection,
            outcome => return outcome,
        };
        if api.stopping().is_cancelled() || !is_wanted(api, job).await {
            return Err(rejection);
        }
        tokio::time::sleep(UNAVAILABLE_PAUSE).await;
    }
}

/// Returns whether a node may have begun the job's current step before.
async fn is_repeated(api: &ApiState, job: &InstanceKey) -> bool {
    let Ok(Some(inspection)) = api.router().client(job).inspect(job).await else {
        return true;
    };
    let is_first = |it: &Awaited| matches!(it, Awaited::Activity { standing: Some(it), .. } if !it.is_redelivered && it.failed_deliveries == 0);
    !inspection.awaited.iter().any(is_first)
}

/// Reads the next instances and advances the job's position past them. An error leaves the position as it was.
async fn next_lot(api: &ApiState, hub: &Hub, job: &mut Job) -> Result<Lot, ApiError> {
    match &mut job.target {
        Target::Listed { ids, .. } => {
            let mut found = Vec::new();
            for id in ids.iter().take(LOT) {
                let key = InstanceKey::new(hub.id, InstanceId::trusted(id.as_str()));
                found.push((id.clone(), api.look_up(&key).await?));
            }
            ids.drain(..found.len());
            job.over = ids.is_empty();
            Ok(Lot {
                instances: found,
                wanted: None,
            })
        }
        Target::Found {
            q,
            root,
            zone,
            before,
            cursor,
            counted,
        } => {
            let filter = selection::filter(q, *root, zone, *before)?;
            let mut wanted = filter.wanted(hub.id);
            wanted.attention.is_recheck = counted.is_some();
            let views = if let Some(id) = filter.only() {
                // The filter names one id, so a lookup replaces the search.
                let only = search::only(api.router(), id, &wanted).await?;
                job.over = true;
                Vec::from_iter(only)
            } else {
                let beyond = cursor.as_deref().map(cursor::position).transpose()?;
                // Oldest first, so instances that are created meanwhile do not shift the position.
                let found = search(api.router(), &wanted, Direction::Forwards, beyond, LOT);
                let found = found.await?;
                *cursor = found.next.as_ref().map(cursor::of_position);
                job.over = found.next.is_none();
                found.views
            };
            let instances = views
                .into_iter()
                .filter(|view| selection::has_matched(&wanted, view, *before))
                .filter(|view| counted.as_mut().is_none_or(|it| it.take(&view.key.id)))
                .map(|view| (view.key.id.as_str().to_owned(), Some(view)))
                .collect();
            Ok(Lot {
                instances,
                wanted: Some(wanted),
            })
        }
    }
}

/// The change that a job makes to one instance.
#[derive(Clone)]
struct Change<'a> {
    api: &'a ApiState,
    /// Name of the task hub.
    hub: &'a str,
    job: &'a InstanceKey,
    /// The search that the instance must still match.
    wanted: Option<&'a InstanceSearch>,
    operation: Operation,
    reason: Option<String>,
    recursive: Option<bool>,
    as_of: Option<Time>,
    id_separators: &'a BTreeSet<String>,
}

impl Change<'_> {
    async fn apply(self, view: InstanceView) -> Outcome {
        let view = match self.recheck(view).await {
            Ok(Some(view)) => view,
            Ok(None) => return Outcome::Unmatched,
            Err(rejection) => return Outcome::Failed(rejection.message().to_owned()),
        };
        match self.clone().call(&view).await {
            Ok(id) => Outcome::Done(id),
            Err(rejection) => match rejection.code() {
                // The state of the instance does not allow the action.
                ErrorCode::FailedPrecondition | ErrorCode::NotFound | ErrorCode::AlreadyExists => {
                    self.rejected(&view, rejection.message().to_owned()).await
                }
                _ => Outcome::Failed(rejection.message().to_owned()),
            },
        }
    }

    /// Returns the outcome for an instance whose state has not allowed the action. The rewind of a parent reaches its
    /// sub-orchestrations at any moment, so these are read again.
    async fn rejected(&self, view: &InstanceView, reason: String) -> Outcome {
        if self.operation.action() != BatchAction::Rewind || view.parent.is_none() {
            return Outcome::Skipped(reason);
        }
        let Ok(Some(now)) = self.api.look_up(&view.key).await else {
            return Outcome::Skipped(reason);
        };
        let has_run = now.completed_at != view.completed_at
            || self
                .as_of
                .is_some_and(|it| selection::has_ended_since(&now, it));
        if self.wanted.is_some_and(|it| !it.admits_view(&now)) {
            Outcome::Unmatched
        } else if has_run || !self.operation.rewinds(now.status) {
            Outcome::NotFailed(reason)
        } else {
            Outcome::Skipped(reason)
        }
    }

    /// Returns the instance as it is now; `None` if it no longer matches. Its lot may have been read seconds ago, such as before
    /// its worker came back. Waits while its partition has no leader.
    async fn recheck(&self, view: InstanceView) -> Result<Option<InstanceView>, ApiError> {
        let (api, Some(wanted)) = (self.api, self.wanted) else {
            return Ok(Some(view));
        };
        let check = || selection::still_matching(api, &view.key.id, wanted);
        retry_on(ErrorCode::Unavailable, api, self.job, check).await
    }

    /// Returns the id of the changed instance, or of the new one.
    async fn call(self, view: &InstanceView) -> Result<String, ApiError> {
        let Self {
            api,
            hub,
            operation,
            reason,
            recursive,
            job,
            as_of,
            wanted,
            id_separators,
        } = self;
        // Suspending and resuming succeed without effect in the wrong state, so the state must be fresh.
        let fresh = match operation {
            Operation::Suspend | Operation::Resume if wanted.is_none() => {
                api.look_up(&view.key).await?
            }
            _ => None,
        };
        let view = fresh.as_ref().unwrap_or(view);
        allowed_actions::check(&selection::permit(api, &operation, view, as_of).await?)?;
        let id = view.key.id.as_str().to_owned();
        let changed = id.clone();
        match operation {
            Operation::Suspend => api.suspend_live(hub, &view.key, reason).await?,
            Operation::Resume => api.resume(hub, id, reason).await?,
            Operation::Rewind | Operation::RewindFrom(_) | Operation::RewindWith(_) => {
                let wanted = operation.rewind_options();
                let execution = wanted.is_refined().then(|| view.execution.clone());
                rewinds::rewind(api, (hub, &view.key), &wanted, execution, reason).await?;
            }
            Operation::Cancel | Operation::ForcedCancel => {
                if let Some(wanted) = wanted.filter(|_| view.cancellation.is_none()) {
                    selection::check_ancestors(api, view, wanted).await?;
                }
                let (hub, force) = (api.hub(hub)?, operation == Operation::ForcedCancel);
                cancellation::request(api, (&hub, &view.key), reason.as_deref(), force).await?;
            }
            Operation::Terminate => {
                let output = reason.map(|reason| as_output(&reason));
                let recursive = recursive.unwrap_or(true);
                api.end(hub, &view.key, output, recursive).await?;
            }
            Operation::Restart => {
                let with_new_id = false;
                api.restart(hub, id, with_new_id, Default::default())
                    .await?;
            }
            Operation::Copy => {
                if crate::schedule::lookup::is_scheduled_run(api, &view.key).await? {
                    return Err(crate::schedule::lookup::loses_due_time());
                }
                let copy = id_with_tenants(&id, id_separators, &id_of_copy(job.id.as_str(), &id));
                // The copies themselves may fill the memory for waiting work, until workers catch up.
                let start = || api.copy(hub, &view.key, copy.clone());
                return retry_on(ErrorCode::TooManyRequests, api, job, start).await;
            }
            Operation::Retry | Operation::ForcedRetry
                if allowed_actions::of(render::status(view.status))
                    .retry
                    .allowed =>
            {
                let timers = match operation == Operation::ForcedRetry {
                    true => Timers::AfterAnyFailure(as_of),
                    false => Timers::OfPolicies(as_of),
                };
                drop(retry::now(api, &view.key, timers).await?)
            }
            Operation::Retry | Operation::ForcedRetry => {
                drop(retry::held(api, &view.key, NextMismatch::Holds).await?)
            }
            Operation::GiveUp => drop(retry::held(api, &view.key, NextMismatch::Fails).await?),
            Operation::Purge => {
                let recursive = recursive.unwrap_or(false);
                api.purge(hub, id, recursive).await?;
            }
        }
        Ok(changed)
    }
}

/// Returns the end of the id of the instance that a job starts with the input of another one. It is always the same, so that a
/// repeated step starts no second copy.
fn id_of_copy(job: &str, original: &str) -> String {
    let mut hash = Xxh3::new();
    for text in [job, original] {
        hash.update(&text.len().to_le_bytes());
        hash.update(text.as_bytes());
    }
    format!("{:032x}", hash.digest128())
}

#[cfg(test)]
mod tests {
    use super::id_of_copy;

    #[test]
    fn copies_of_different_jobs_and_instances_have_different_ids() {
        let id = id_of_copy("job", "order-17");
        assert_eq!(id.len(), 32);
        assert_eq!(id, id_of_copy("job", "order-17"));
        assert_ne!(id, id_of_copy("job", "order-18"));
        assert_ne!(id, id_of_copy("jobo", "rder-17"));
    }
}
