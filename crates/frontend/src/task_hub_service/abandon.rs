//! AbandonTask*WorkItem: a worker returns a work item without completing it.

use longhaul_dispatch::{AbandonDelay, LeaseId, Responded, WorkKind};
use longhaul_partition::{Partition, ProposeError};
use longhaul_proto::ABANDON_REASON_HEADER;
use longhaul_proto::routing::v1::Abandon;
use longhaul_routing::CompletionKind;
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::TaskHubService;
use super::completion::{self, Completed};
use crate::validation::fields::ABANDON_TOKEN;

/// Characters of a reason that are kept.
const REASON_CHARS_MAX: usize = 1_000;

/// Offers the item again after a growing delay. An unknown token is accepted, because the item is not leased any
/// longer.
pub(super) async fn call(
    service: &TaskHubService,
    metadata: &MetadataMap,
    kind: WorkKind,
    token: &str,
) -> Result<(), Status> {
    let hub = service.hub(metadata).await?;
    ABANDON_TOKEN.required(token)?;
    let Some((client, lease)) = service.dependencies.router.by_token(hub, kind, token) else {
        return Ok(());
    };
    let completion = match kind {
        WorkKind::Orchestration => CompletionKind::AbandonTurn,
        WorkKind::Activity => CompletionKind::AbandonActivity,
        WorkKind::Entity => CompletionKind::AbandonBatch,
    };
    let message = Abandon {
        completion_token: token.to_owned(),
        reason: reason(metadata).unwrap_or_default(),
    };
    let here = |partition: Partition, message: Abandon| async move {
        let was_leased = abandon(&partition, lease, &message.reason).await?;
        Ok(match was_leased {
            true => Completed::Yes,
            false => Completed::Superseded,
        })
    };
    let is_late = completion::run(&client, hub, completion, None, message, here).await?;
    if is_late && kind == WorkKind::Activity {
        let router = &service.dependencies.router;
        router.note_late_response(hub, Responded::Lease(lease));
    } else {
        service.end_stream_lease(Some(lease));
    }
    Ok(())
}

/// Returns the worker's explanation as one line, which is safe to print on a terminal.
fn reason(metadata: &MetadataMap) -> Option<String> {
    let bytes = metadata.get_bin(ABANDON_REASON_HEADER)?.to_bytes().ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let printable = text
        .chars()
        .map(|it| if it.is_control() { ' ' } else { it });
    Some(printable.take(REASON_CHARS_MAX).collect())
}

/// Abandons an item. A new leader learns of the leases of earlier leaders first, so this waits until it knows them. Returns
/// false if the lease had ended.
pub(super) async fn abandon(
    partition: &Partition,
    lease: LeaseId,
    reason: &str,
) -> Result<bool, ProposeError> {
    if !reason.is_empty() {
        partition.set_abandon_reason(lease, reason);
    }
    if partition.abandon(lease, AbandonDelay::Backoff) {
        return Ok(true);
    }
    partition.confirm().await?;
    partition.leases_known().await;
    Ok(partition.abandon(lease, AbandonDelay::Backoff))
}
