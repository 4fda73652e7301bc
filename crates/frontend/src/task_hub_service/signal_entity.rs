//! SignalEntity: puts an operation without a result into an entity's queue.

use longhaul_engine::Command;
use longhaul_proto::sidecar::{SignalEntityRequest, SignalEntityResponse};
use tonic::{Request, Status};

use super::TaskHubService;
use crate::from_proto::{self, Signal};
use crate::rpc::Rpc;
use crate::spans;
use crate::status::{self, Repeat};

/// A repetition is recognised by its request id. Without one, it would be a second signal. Therefore, such a call never
/// fails with UNAVAILABLE if the signal may have arrived.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<SignalEntityRequest>,
) -> Result<SignalEntityResponse, Status> {
    let dependencies = &service.dependencies;
    let hub = service.hub(request.metadata()).await?;
    spans::caller(request.get_ref().parent_trace_context.as_ref());
    let name = service.name_of(Rpc::SignalEntity, hub, &request);
    let request = request.into_inner();
    let repeat = match request.request_id.is_empty() {
        true => Repeat::Doubles,
        false => Repeat::Harmless,
    };
    let Signal {
        key,
        request_id,
        operation,
        due,
    } = from_proto::signal(
        request,
        hub,
        dependencies.clock.now(),
        &service.limits_in(hub),
        || service.random_bytes(),
    )?;
    let reply = dependencies
        .router
        .client(&key)
        .propose(name.of(Command::SignalEntity {
            key: key.clone(),
            request_id,
            event: operation,
            due,
        }))
        .await
        .map_err(|error| status::of_propose_error(&error, repeat))?;
    status::of_reply(reply, &key.id)?;
    Ok(SignalEntityResponse {})
}
