//! Stores a change of task queues, and waits until all leaders follow it.

use std::time::Duration;

use futures::future::join_all;
use longhaul_http_types::{ErrorCode, KEEP_PAUSES, Phrase, QueuesChanged};
use longhaul_limiter::{Change, HubQueues};
use longhaul_proto::admin::v1::GetWorkRequest;
use longhaul_types::{Feature, HubId, HubName};

use super::pauses::{self, Transition};
use super::{notes, size};
use crate::api_error::ApiError;
use crate::state::{ApiState, Hub};

/// How long the leaders have to confirm a change.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a change is computed again, because others have come first.
const ATTEMPTS_MAX: usize = 50;

/// Whether a change is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Store,
    /// It is rejected if it lets work of a paused task queue go.
    KeepPauses,
    DryRun,
}

/// A change, and notes about the ways in which it differs from its request.
pub(crate) struct Decision {
    pub(crate) change: Change,
    pub(crate) notes: Vec<Phrase>,
    /// The paused task queues that were not pruned.
    pub(crate) spared: Vec<String>,
}

impl From<Change> for Decision {
    fn from(change: Change) -> Self {
        Self {
            change,
            notes: Vec::new(),
            spared: Vec::new(),
        }
    }
}

/// Changes the task queues of a hub. `decide` computes the change from the present ones.
pub(crate) async fn change<D: Into<Decision>>(
    api: &ApiState,
    hub: &Hub,
    mode: Mode,
    decide: impl Fn(&HubQueues) -> Result<D, ApiError>,
) -> Result<QueuesChanged, ApiError> {
    let name =
        HubName::parse(&hub.name).map_err(|invalid| ApiError::invalid(invalid.to_string()))?;
    for _ in 0..ATTEMPTS_MAX {
        let before = api.hubs().newest_queues(name.clone()).await?;
        let Decision {
            change,
            mut notes,
            spared,
        } = decide(&before)?.into();
        before.check(&change)?;
        if change.queues.values().flatten().any(|it| it.uncancelable) {
            api.router().require(Feature::Cancellation)?;
        }
        let after = before.changed(change.clone());
        size::check(&before, &after)?;
        if after
            .all()
            .any(|it| it.definition.heartbeat_timeout.is_some())
        {
            api.router().require(Feature::Heartbeats)?;
        }
        let (mut outcome, revision) = (differences(&before, &change), after.revision());
        if pauses::are_concerned(&before, &change) {
            let releases = releases(api, hub.id, &before, &after).await;
            if mode == Mode::KeepPauses && !releases.is_empty() {
                let message = Phrase::join(releases, "; ").plain();
                let rejection = ApiError::new(ErrorCode::FailedPrecondition, message);
                let hint = "add ?keepPauses=false to release this work";
                return Err(rejection.about(KEEP_PAUSES).hint(hint));
            }
            notes.extend(releases);
        }
        notes.extend(notes::of(&hub.name, &before, &change));
        // Not from the cache, which would then lack a worker that starts right after this change. After an error, there is one note less.
        let workers = GetWorkRequest { hub_id: hub.id.0 };
        if let Ok(work) = api.admin().work(workers).await {
            notes.extend(notes::of_unknown_names(&before, &change, &work.streams));
        }
        outcome.spared = spared;
        outcome.note_parts = notes;
        outcome.notes = outcome.note_parts.iter().map(Phrase::plain).collect();
        if mode == Mode::DryRun {
            return Ok(outcome);
        }
        if revision == before.revision()
            || api
                .hubs()
                .change_queues(name.clone(), before.revision(), change)
                .await?
        {
            outcome.unconfirmed_partitions = unconfirmed(api, hub.id, revision).await;
            return Ok(outcome);
        }
    }
    Err(ApiError::new(
        ErrorCode::Unavailable,
        "the update kept conflicting with other task queue changes; nothing was changed",
    )
    .hint("try again"))
}

/// Returns the notes about paused work that a change lets go. They have no numbers if a part of the cluster does not respond.
async fn releases(
    api: &ApiState,
    hub: HubId,
    before: &HubQueues,
    after: &HubQueues,
) -> Vec<Phrase> {
    let work = api.work(Some(hub)).await.ok();
    let partitions = usize::from(api.partition_count());
    let work = work
        .as_deref()
        .filter(|it| it.partitions.len() >= partitions);
    Transition {
        before,
        after,
        work,
    }
    .releases()
}

fn differences(before: &HubQueues, change: &Change) -> QueuesChanged {
    let mut outcome = QueuesChanged::default();
    for (name, after) in &change.queues {
        match (before.get(name).map(|it| &it.definition), after.as_ref()) {
            (before, after) if before == after => {}
            (None, _) => outcome.created.push(name.to_string()),
            (_, None) => outcome.deleted.push(name.to_string()),
            _ => outcome.changed.push(name.to_string()),
        }
    }
    outcome
}

/// Waits until this node and all leaders follow a revision. Returns the partitions whose leaders do not in time.
async fn unconfirmed(api: &ApiState, hub: HubId, revision: u64) -> Vec<u32> {
    let (router, timeout) = (api.router(), CONFIRMATION_TIMEOUT);
    let leaders = router.all().into_iter().map(|partition| async move {
        let confirmed =
            tokio::time::timeout(timeout, partition.confirm_queues(hub, revision)).await;
        (!matches!(confirmed, Ok(Ok(())))).then(|| partition.id().0.into())
    });
    let here = tokio::time::timeout(
        timeout,
        router.partitions().task_queues().wait_for(hub, revision),
    );
    let (unconfirmed, _) = tokio::join!(join_all(leaders), here);
    unconfirmed.into_iter().flatten().collect()
}
