//! Tells the node of a stream that its worker has responded late, or that an operator releases its items.

use longhaul_dispatch::{LeaseId, Responded, StreamAddress, WorkerStreams};
use longhaul_engine::InstanceKey;
use longhaul_proto::routing::v1 as wire;
use longhaul_types::{HubId, InstanceId};

use super::ask;
use crate::errors::ReadError;
use crate::router::Router;

impl Router {
    /// Follows a response to an activity whose lease had ended, and frees the slot that it has occupied. A proxy may have sent the
    /// response to another node than the stream, so the others are told unless that slot is here.
    pub fn note_late_response(&self, hub: HubId, responded: Responded) {
        let has_peers = self.0.cluster.as_ref().is_some_and(|it| !it.is_alone());
        if self.worker_streams().note_response(&responded) || !has_peers {
            return;
        }
        let late = match responded {
            Responded::Lease(lease) => wire::LateResponse {
                lease_number: lease.number,
                lease_nonce: lease.nonce,
                ..Default::default()
            },
            Responded::Task(key, task_id) => wire::LateResponse {
                instance_id: Some(key.id.as_str().to_owned()),
                task_id,
                ..Default::default()
            },
        };
        let request = wire::WorkersRequest {
            hub_id: hub.0,
            late_response: Some(late),
            ..Default::default()
        };
        // The worker does not wait for nodes that are down.
        let router = self.clone();
        tokio::spawn(async move { router.ask_all(&request).await });
    }

    /// Stops a stream from getting work, gives its items to other streams, and returns their number. The cluster must have
    /// [`longhaul_types::Feature::ReleasingWork`].
    ///
    /// # Errors
    /// [`ReadError`]: some items may have been released, and the call can be repeated.
    pub async fn release_stream(
        &self,
        hub: HubId,
        stream: &StreamAddress,
    ) -> Result<u32, ReadError> {
        let request = wire::WorkersRequest {
            hub_id: hub.0,
            release: Some(stream.stream),
            ..Default::default()
        };
        // First, because the stream would otherwise claim the items again.
        match &self.0.cluster {
            Some(cluster) if stream.node != self.0.node => {
                let response = ask(&cluster.rpc, stream.node, &request).await;
                response.ok_or(ReadError::Unavailable(
                    "the worker's node did not respond".into(),
                ))?;
            }
            _ => self.worker_streams().release(hub, stream.stream),
        }
        self.release_items(stream).await
    }
}

/// Returns whether a request is for [`respond`].
pub(super) fn is_meant(request: &wire::WorkersRequest) -> bool {
    request.release.is_some() || request.late_response.is_some()
}

pub(super) fn respond(
    worker_streams: &WorkerStreams,
    request: wire::WorkersRequest,
) -> wire::WorkersResponse {
    let hub = HubId(request.hub_id);
    if let Some(number) = request.release {
        worker_streams.release(hub, number);
    }
    if let Some(late) = request.late_response {
        worker_streams.note_response(&match late.instance_id {
            Some(id) => {
                let key = InstanceKey::new(hub, InstanceId::trusted(id.as_str()));
                Responded::Task(key, late.task_id)
            }
            None => Responded::Lease(LeaseId::from_parts(late.lease_number, late.lease_nonce)),
        });
    }
    wire::WorkersResponse::default()
}
