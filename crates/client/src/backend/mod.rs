//! The calls of `BackendService`, which Durable Functions and programs of the Durable Task Framework use.
//!
//! [`BackendClient`] reaches the same task hubs and instances as [`crate::Client`], which creates it with
//! [`crate::Client::backend`]. A host that completes work items over this service must write the history itself: see
//! [`crate::dispatcher`].

mod instances;
mod session;
mod work_items;

pub use session::Session;

use longhaul_contract::backend::v1::{
    BackendMetrics, BeginWorkerDrainRequest, GetMetricsRequest, PingRequest,
};

use crate::{
    call_error::CallError,
    channel_pool::{BackendStub, ChannelPool},
    identity::Identity,
};

/// A connected client of `BackendService`; clones share its connections.
#[derive(Debug, Clone)]
pub struct BackendClient {
    pool: ChannelPool,
    identity: Identity,
}

impl BackendClient {
    pub(crate) fn over(pool: ChannelPool, identity: Identity) -> Self {
        Self { pool, identity }
    }

    /// Succeeds when the server is ready to serve the task hub.
    ///
    /// # Errors
    /// `NOT_FOUND` for an unknown task hub, `UNAVAILABLE` while the server starts or stops.
    pub async fn ping(&self) -> Result<(), CallError> {
        let (mut stub, request) = self.call(PingRequest {});
        let response = stub.ping(request).await;
        response.map_err(|status| CallError::new("Ping", status))?;
        Ok(())
    }

    /// Returns the current load of the task hub.
    ///
    /// # Errors
    /// [`CallError`] if the call fails.
    pub async fn metrics(&self) -> Result<BackendMetrics, CallError> {
        let (mut stub, request) = self.call(GetMetricsRequest {});
        let response = stub.get_metrics(request).await;
        let response = response.map_err(|status| CallError::new("GetMetrics", status))?;
        Ok(response.into_inner().metrics.unwrap_or_default())
    }

    /// Tells the server to send no more work items on this worker's open streams. Returns whether the worker has any.
    ///
    /// # Errors
    /// [`CallError`] if the call fails. Repeating it is harmless.
    pub async fn begin_drain(&self) -> Result<bool, CallError> {
        let (mut stub, request) = self.call(BeginWorkerDrainRequest::default());
        let response = stub.begin_worker_drain(request).await;
        let response = response.map_err(|status| CallError::new("BeginWorkerDrain", status))?;
        Ok(response.into_inner().worker_found)
    }

    fn call<M>(&self, message: M) -> (BackendStub, tonic::Request<M>) {
        (self.pool.backend_stub(), self.identity.request(message))
    }
}
