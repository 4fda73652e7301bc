//! BeginWorkerDrain: a worker is about to shut down. It gets no more work items, but keeps its leases, and its streams
//! stay open.
//!
//! Source: without this, its long activities would be lost with it, or run twice.

use longhaul_dispatch::WorkerName;
use longhaul_proto::backend::v1::{BeginWorkerDrainRequest, BeginWorkerDrainResponse};
use tonic::{Request, Status};

use crate::metadata::{self, ClientConnection};
use crate::task_hub_service::TaskHubService;
use crate::validation::fields::DRAINED;

/// Drains the worker that the headers name, or else the one whose streams use the same connection. The server does not
/// enforce the timeout of the request.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<BeginWorkerDrainRequest>,
) -> Result<BeginWorkerDrainResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let timeout = request.get_ref().drain_timeout;
    let timeout = timeout.map(|it| DRAINED.duration(it)).transpose()?;
    let named = metadata::worker_id(request.metadata()).map(WorkerName::Given);
    let connection = request.extensions().get::<ClientConnection>();
    let worker = named.or_else(|| connection.map(|it| WorkerName::Connection(it.number)));
    let worker_found = match &worker {
        Some(worker) => service.dependencies.router.drain_worker(hub, worker).await,
        None => false,
    };
    tracing::info!(?worker, ?timeout, worker_found, "a worker will shut down");
    Ok(BeginWorkerDrainResponse { worker_found })
}
