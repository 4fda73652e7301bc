//! Abandon…WorkItem and Release…WorkItem: a client returns an item without completing it, or ends its extended session.
//! An unknown token is accepted, because the item is not leased any longer. Source: the framework's dispatcher also
//! releases items that it has completed.

use longhaul_dispatch::{AbandonDelay, LeaseId, WorkKind};
use longhaul_partition::{Partition, ProposeError};
use longhaul_proto::backend::v1::ReleaseOrchestrationWorkItemRequest;
use longhaul_routing::CompletionKind;
use tonic::{Request, Status};

use super::item::Item;
use crate::task_hub_service::TaskHubService;
use crate::validation::fields::ABANDON_TOKEN;

/// Returns an item, which is offered again after a growing delay.
pub(super) async fn abandon(
    service: &TaskHubService,
    kind: WorkKind,
    token: Request<String>,
) -> Result<(), Status> {
    let completion_kind = match kind {
        WorkKind::Orchestration => CompletionKind::AbandonTurn,
        WorkKind::Activity => CompletionKind::AbandonActivity,
        WorkKind::Entity => CompletionKind::AbandonBatch,
    };
    let leave = |partition: &Partition, lease| {
        partition.abandon(lease, AbandonDelay::Backoff);
    };
    let_go(service, (kind, completion_kind), token, leave).await
}

/// Releases an item. If something in it was not completed, it is offered again immediately.
pub(super) async fn release(
    service: &TaskHubService,
    kind: WorkKind,
    token: Request<String>,
) -> Result<(), Status> {
    let completion_kind = match kind {
        WorkKind::Entity => CompletionKind::ReleaseBatch,
        WorkKind::Orchestration | WorkKind::Activity => CompletionKind::ReleaseTurn,
    };
    let leave = |partition: &Partition, lease| partition.release(lease);
    let_go(service, (kind, completion_kind), token, leave).await
}

async fn let_go(
    service: &TaskHubService,
    (kind, completion_kind): (WorkKind, CompletionKind),
    token: Request<String>,
    leave: impl FnOnce(&Partition, LeaseId),
) -> Result<(), Status> {
    let (metadata, _, completion_token) = token.into_parts();
    ABANDON_TOKEN.required(&completion_token)?;
    let Some(item) = Item::find(service, &metadata, kind, &completion_token).await? else {
        return Ok(());
    };
    match item.here().await {
        Some(partition) => leave(&partition, item.lease),
        None => {
            // All these messages only contain the token, in the same field.
            let message = ReleaseOrchestrationWorkItemRequest { completion_token };
            item.forward(completion_kind, &message).await?;
        }
    }
    Ok(())
}

/// Releases an item for another node that has forwarded the call.
pub(crate) async fn release_forwarded(
    partition: &Partition,
    lease: LeaseId,
) -> Result<(), ProposeError> {
    if !partition.knows(lease) {
        return partition.confirm().await;
    }
    partition.release(lease);
    Ok(())
}
