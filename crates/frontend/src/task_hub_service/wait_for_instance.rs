//! WaitForInstanceStart and WaitForInstanceCompletion: wait until the instance has started or ended, or the caller
//! disconnects.
//!
//! The server sets no limit of its own, and waits for instances that do not exist yet.

use std::time::Duration;

use longhaul_partition::WaitFor;
use longhaul_proto::sidecar::{GetInstanceRequest, GetInstanceResponse};
use tonic::{Request, Status};

use super::TaskHubService;
use super::get_instance::{existing, missing};
use crate::to_proto::Detail;
use crate::validation::fields::INSTANCE_ID;
use crate::{metadata, status};

/// Time between the response to an expired call and the caller's deadline.
///
/// At the deadline, the transport would end the call with CANCELLED, but SDKs only report a timeout after
/// DEADLINE_EXCEEDED.
const RESPONSE_MARGIN: Duration = Duration::from_millis(5);

pub(crate) async fn start(
    service: &TaskHubService,
    request: Request<GetInstanceRequest>,
) -> Result<GetInstanceResponse, Status> {
    wait(service, request, WaitFor::Begun).await
}

pub(crate) async fn completion(
    service: &TaskHubService,
    request: Request<GetInstanceRequest>,
) -> Result<GetInstanceResponse, Status> {
    wait(service, request, WaitFor::Ended).await
}

async fn wait(
    service: &TaskHubService,
    request: Request<GetInstanceRequest>,
    until: WaitFor,
) -> Result<GetInstanceResponse, Status> {
    let dependencies = &service.dependencies;
    let timeout = metadata::timeout(request.metadata());
    let hub = service.hub(request.metadata()).await?;
    let request = request.into_inner();
    let key = INSTANCE_ID.instance(hub, &request.instance_id)?;
    if key.id.is_entity() {
        return Ok(missing());
    }
    let skipping = dependencies.router.partitions().time_skipping();
    let skipping = skipping.filter(|_| until == WaitFor::Ended);
    let _skipping = skipping.map(|it| it.begin_wait(&key));
    let client = dependencies.router.client(&key);
    tokio::select! {
        biased;
        view = client.wait(&key, until) => {
            let view = view.map_err(|error| status::of_read_error(&error))?;
            existing(&view, Detail::of(request.get_inputs_and_outputs))
        }
        () = expiry(timeout) => Err(Status::deadline_exceeded(match until {
            WaitFor::Begun => "the instance has not started in time",
            WaitFor::Ended => "the instance has not ended in time",
        })),
    }
}

async fn expiry(timeout: Option<Duration>) {
    match timeout.map(|timeout| timeout.saturating_sub(RESPONSE_MARGIN)) {
        // The shortest sleep lasts until the clock's next tick.
        Some(Duration::ZERO) => {}
        Some(left) => tokio::time::sleep(left).await,
        None => std::future::pending().await,
    }
}
