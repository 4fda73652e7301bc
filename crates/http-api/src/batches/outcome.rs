//! Reads the present state of the instances that a batch job has changed or started.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{Batch, BatchOutcome, Status};
use longhaul_types::{HubId, InstanceId};

use super::Job;
use crate::api_error::ApiError;
use crate::render;
use crate::state::ApiState;

/// Maximum number of instances that an outcome lists.
const LISTED_MAX: usize = 200;
/// Number of instances that are read at the same time.
const LOOKED_UP_AT_ONCE: usize = 64;
/// How long a job waits for its counts, because it must be readable while a partition has no leader.
const COUNTS_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the outcome of a job. It is cached, but one from the time while the job ran is not used after its end.
pub(crate) async fn read(
    api: &ApiState,
    hub: HubId,
    job: Job,
    batch: &Batch,
) -> Result<BatchOutcome, ApiError> {
    let (cache, id) = (api.outcomes(), InstanceId::trusted(batch.id.as_str()));
    let is_partial = cache
        .peek(&id)
        .is_some_and(|known| known.changed < job.done);
    let found = find(api, hub, job);
    let outcome = match is_partial && batch.ended_at.is_some() {
        true => cache.get(id, Duration::ZERO, found).await,
        false => cache.get_sparingly(id, found).await,
    }?;
    Ok(BatchOutcome {
        interrupted: batch.interrupted,
        ..outcome
    })
}

/// Returns whether a job reports the counts of its outcome.
pub(crate) fn has_counts(batch: &Batch) -> bool {
    batch.action.has_outcome() && batch.ended_at.is_some() && batch.done > 0
}

/// Adds the counts of its outcome to a job that has ended, if they can be read.
pub(crate) async fn with_counts(api: &ApiState, hub: HubId, job: Job, mut batch: Batch) -> Batch {
    if has_counts(&batch) {
        let found = tokio::time::timeout(COUNTS_TIMEOUT, read(api, hub, job, &batch)).await;
        batch.outcome = found.ok().and_then(Result::ok).map(|it| it.counts());
    }
    batch
}

async fn find(api: &ApiState, hub: HubId, job: Job) -> Result<BatchOutcome, ApiError> {
    let mut outcome = BatchOutcome {
        as_of: api.now(),
        changed: job.done,
        interrupted: None,
        followed: job.changed.len() as u64,
        by_status: BTreeMap::new(),
        gone: 0,
        items: Vec::new(),
    };
    let views = job.changed.into_iter().map(|id| {
        let key = InstanceKey::new(hub, InstanceId::trusted(id));
        async move { api.look_up(&key).await }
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
        if list.len() < LISTED_MAX {
            list.push(render::row(&view));
        }
    }
    outcome.items.extend(live);
    outcome.items.truncate(LISTED_MAX);
    Ok(outcome)
}
