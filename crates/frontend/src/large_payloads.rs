//! `LargePayloadPurge`: hands the blobs of deleted payloads to the workers, which have access to the storage.

use std::sync::Arc;

use longhaul_engine::blobs::Disposition;
use longhaul_proto::large_payloads::large_payload_purge_server::LargePayloadPurge;
use longhaul_proto::large_payloads::{
    GetLargePayloadTombstonesRequest, GetLargePayloadTombstonesResponse,
    LargePayloadPurgeDisposition, LargePayloadPurgeResult, LargePayloadTombstone,
    ReportLargePayloadPurgeResultsRequest, ReportLargePayloadPurgeResultsResponse,
    SetLargePayloadAutoPurgeRequest, SetLargePayloadAutoPurgeResponse,
};
use longhaul_routing::{Router, TombstoneId};
use longhaul_types::{HubId, PartitionId};
use tonic::{Request, Response, Status};

use crate::caller::Audit;
use crate::rpc::Rpc;
use crate::status::{self, Repeat};
use crate::task_hub_service::TaskHubService;

/// Tombstones in one call. Source: the .NET SDK asks for at most as many.
const TOMBSTONES_MAX: usize = 1_000;

/// Implements the RPCs.
pub(crate) struct LargePayloads(pub(crate) Arc<TaskHubService>);

#[tonic::async_trait]
impl LargePayloadPurge for LargePayloads {
    async fn set_large_payload_auto_purge(
        &self,
        request: Request<SetLargePayloadAutoPurgeRequest>,
    ) -> Result<Response<SetLargePayloadAutoPurgeResponse>, Status> {
        self.0
            .respond(Rpc::SetLargePayloadAutoPurge, self.set(request))
            .await
    }

    async fn get_large_payload_tombstones(
        &self,
        request: Request<GetLargePayloadTombstonesRequest>,
    ) -> Result<Response<GetLargePayloadTombstonesResponse>, Status> {
        self.0
            .respond(Rpc::GetLargePayloadTombstones, self.get(request))
            .await
    }

    async fn report_large_payload_purge_results(
        &self,
        request: Request<ReportLargePayloadPurgeResultsRequest>,
    ) -> Result<Response<ReportLargePayloadPurgeResultsResponse>, Status> {
        self.0
            .respond(Rpc::ReportLargePayloadPurgeResults, self.report(request))
            .await
    }
}

impl LargePayloads {
    fn router(&self) -> &Router {
        &self.0.dependencies.router
    }

    async fn set(
        &self,
        request: Request<SetLargePayloadAutoPurgeRequest>,
    ) -> Result<SetLargePayloadAutoPurgeResponse, Status> {
        let hub = self.0.hub(request.metadata()).await?;
        let enabled = request.get_ref().enabled;
        let action = if enabled { "enable" } else { "disable" };
        Audit::of(&request).object(action, || "purging of blobs".to_owned());
        let changed = self.router().purge_blobs(hub, enabled).await;
        changed.map_err(|error| status::of_propose_error(&error, Repeat::Harmless))?;
        Ok(SetLargePayloadAutoPurgeResponse {})
    }

    async fn get(
        &self,
        request: Request<GetLargePayloadTombstonesRequest>,
    ) -> Result<GetLargePayloadTombstonesResponse, Status> {
        let hub = self.0.hub(request.metadata()).await?;
        let limit = usize::try_from(request.get_ref().limit)
            .ok()
            .filter(|limit| *limit > 0);
        let limit = limit.map_or(TOMBSTONES_MAX, |limit| limit.min(TOMBSTONES_MAX));
        // An empty response makes the worker pause, so it must mean that nothing is due. Each round postpones some.
        let deletable = loop {
            let due = self.router().due_tombstones(hub, limit).await;
            let due = due.map_err(|error| status::of_read_error(&error))?;
            self.resolve(hub, &due.needed).await?;
            if !due.deletable.is_empty() || due.needed.is_empty() {
                break due.deletable;
            }
        };
        let tombstones = deletable
            .into_iter()
            .map(|(id, reference)| LargePayloadTombstone {
                tombstone_token: format!("{}-{:x}", id.partition.0, id.number),
                payload_token: reference.to_string(),
            });
        Ok(GetLargePayloadTombstonesResponse {
            tombstones: tombstones.collect(),
        })
    }

    async fn report(
        &self,
        request: Request<ReportLargePayloadPurgeResultsRequest>,
    ) -> Result<ReportLargePayloadPurgeResultsResponse, Status> {
        let hub = self.0.hub(request.metadata()).await?;
        let results = &request.get_ref().results;
        if results.len() > TOMBSTONES_MAX {
            let count = results.len();
            return Err(Status::invalid_argument(format!(
                "{count} results are too many; report at most {TOMBSTONES_MAX} in one call"
            )));
        }
        let outcomes: Vec<_> = results.iter().map(outcome).collect::<Result<_, _>>()?;
        self.resolve(hub, &outcomes).await?;
        let count = outcomes
            .iter()
            .filter(|(_, it)| *it == Disposition::Quarantined)
            .count();
        if count > 0 {
            tracing::warn!(
                hub = hub.0,
                count,
                "a worker cannot delete blobs of purged payloads, so they stay; its log names them"
            );
        }
        Ok(ReportLargePayloadPurgeResultsResponse {})
    }

    async fn resolve(
        &self,
        hub: HubId,
        outcomes: &[(TombstoneId, Disposition)],
    ) -> Result<(), Status> {
        let resolved = self.router().resolve_tombstones(hub, outcomes).await;
        resolved.map_err(|error| status::of_propose_error(&error, Repeat::Harmless))
    }
}

fn outcome(result: &LargePayloadPurgeResult) -> Result<(TombstoneId, Disposition), Status> {
    let id = result
        .tombstone_token
        .split_once('-')
        .and_then(|(partition, number)| {
            Some(TombstoneId {
                partition: PartitionId(partition.parse().ok()?),
                number: u64::from_str_radix(number, 16).ok()?,
            })
        });
    let id = id.ok_or_else(|| {
        Status::invalid_argument(
            "a tombstone_token is not one that GetLargePayloadTombstones has returned",
        )
    })?;
    match result.disposition() {
        LargePayloadPurgeDisposition::Deleted => Ok((id, Disposition::Done)),
        LargePayloadPurgeDisposition::Retry => Ok((id, Disposition::Retry)),
        LargePayloadPurgeDisposition::Quarantined => Ok((id, Disposition::Quarantined)),
        LargePayloadPurgeDisposition::Unspecified => Err(Status::invalid_argument(
            "each result needs a disposition: DELETED, RETRY or QUARANTINED",
        )),
    }
}
