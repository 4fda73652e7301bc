//! StreamInstanceHistory: the committed history of the current execution.
//!
//! A turn changes the history only when it is committed. Workers that process a work item therefore read the same
//! history as clients, except for the rewinds, which workers must not be shown.

use futures::StreamExt;
use longhaul_auth::Right;
use longhaul_dispatch::ItemLocation;
use longhaul_engine::InstanceKey;
use longhaul_engine::dispatch::without_rewinds;
use longhaul_proto::sidecar::StreamInstanceHistoryRequest;
use tonic::{Request, Status};

use super::TaskHubService;
use crate::caller::Rights;
use crate::history_chunks::{HistoryChunks, Pages};
use crate::status;
use crate::validation::fields::{HISTORY_EXECUTION, HISTORY_ID};
use crate::validation::rules::{NO_EXECUTION, NO_INSTANCE};

pub(crate) async fn call(
    service: &TaskHubService,
    request: Request<StreamInstanceHistoryRequest>,
) -> Result<HistoryChunks, Status> {
    let is_for_worker = request.get_ref().for_work_item_processing;
    let (key, history) = read(service, request).await?;
    if !is_for_worker {
        return Ok(HistoryChunks::of_pages(history).with_numbered_start());
    }
    let client = service.dependencies.router.client(&key);
    let pages = history.map(|runs| without_rewinds(runs?).map_err(status::fault));
    let chunks = HistoryChunks::of_pages(pages.boxed());
    Ok(chunks.followed_by(async move { client.note_history_sent(&key).await }))
}

/// Returns the history with its rewinds, for clients that compute turns, because they can process rewinds.
pub(crate) async fn whole(
    service: &TaskHubService,
    request: Request<StreamInstanceHistoryRequest>,
) -> Result<HistoryChunks, Status> {
    Ok(HistoryChunks::of_pages(read(service, request).await?.1))
}

/// Checks that the caller may read a history. Without the right `read`, a worker gets only what a work item would have.
///
/// # Errors
/// `PERMISSION_DENIED`, also if there is no such instance.
pub(crate) async fn check_rights(
    service: &TaskHubService,
    rights: Rights,
    key: &InstanceKey,
    is_for_work_item: bool,
) -> Result<(), Status> {
    if rights.has(Right::Read) {
        return Ok(());
    }
    let inspected = service.dependencies.router.client(key).inspect(key).await;
    let inspected = inspected.map_err(|error| status::of_read_error(&error))?;
    let work = inspected.and_then(|inspected| inspected.work);
    if is_for_work_item && work.is_some_and(|it| matches!(it.location, ItemLocation::Leased(_))) {
        return Ok(());
    }
    rights.need(Right::Read, "a history without a leased work item")
}

async fn read(
    service: &TaskHubService,
    request: Request<StreamInstanceHistoryRequest>,
) -> Result<(InstanceKey, Pages), Status> {
    let hub = service.hub(request.metadata()).await?;
    let rights = Rights::of(&request);
    let request = request.into_inner();
    let key = HISTORY_ID.instance(hub, &request.instance_id)?;
    let client = service.dependencies.router.client(&key);
    check_rights(service, rights, &key, request.for_work_item_processing).await?;
    let history = client
        .stream_history(&key, None)
        .await
        .map_err(|error| status::of_read_error(&error))?
        .ok_or_else(|| HISTORY_ID.reject(&NO_INSTANCE, &key.id))?;
    match request.execution_id.filter(|id| !id.is_empty()) {
        Some(asked_for) if asked_for != history.execution.as_str() => {
            let rejection = HISTORY_EXECUTION.reject(&NO_EXECUTION, format_args!("{asked_for:?}"));
            Err(rejection.into())
        }
        Some(_) | None => {
            let pages = history.pages;
            let pages = pages.map(|runs| runs.map_err(|error| status::of_read_error(&error)));
            Ok((key, pages.boxed()))
        }
    }
}
