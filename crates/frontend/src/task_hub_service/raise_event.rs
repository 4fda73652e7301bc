//! RaiseEvent: puts an external event into an instance's inbox, or [cancels](cancel) the instance.

use longhaul_auth::Right;
use longhaul_dispatch::Heartbeat;
use longhaul_engine::Command;
use longhaul_engine::cancel::{is_event, reason_in};
use longhaul_proto::sidecar::{RaiseEventRequest, RaiseEventResponse};
use tonic::{Request, Status};

use super::{TaskHubService, cancel};
use crate::caller::{Audit, Rights};
use crate::from_proto;
use crate::heartbeat;
use crate::rpc::Rpc;
use crate::status::{self, Repeat};
use crate::validation::fields::ORCHESTRATION_ID;

/// Events have no id. If the client's gRPC library repeats a call, this is recognised, but not if the program does.
/// Therefore, a call whose event may have arrived never fails with UNAVAILABLE, after which programs repeat it.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<RaiseEventRequest>,
) -> Result<RaiseEventResponse, Status> {
    let dependencies = &service.dependencies;
    let hub = service.hub(request.metadata()).await?;
    let name = service.name_of(Rpc::RaiseEvent, hub, &request);
    let rights = Rights::of(&request);
    let audit = is_event(&request.get_ref().name).then(|| Audit::of(&request));
    if audit.is_none() {
        rights.need(Right::Start, "raising an event")?;
    }
    let request = request.into_inner();
    let key = ORCHESTRATION_ID.orchestration(hub, &request.instance_id)?;
    if Heartbeat::is_event(&request.name) {
        let data = request.input.unwrap_or_default();
        // Boxed, because it would enlarge the future of every call.
        Box::pin(heartbeat::send(&dependencies.router, key, &data)).await?;
        return Ok(RaiseEventResponse {});
    }
    let limits = &service.limits_in(hub);
    let command = from_proto::raise_event(key.clone(), request, dependencies.clock.now(), limits)?;
    if let (Some(audit), Command::RaiseEvent { event, .. }) = (audit, &command) {
        let target = (&key, reason_in(event).flatten());
        cancel::call(service, (rights, &audit), target, |it| name.of(it)).await?;
        return Ok(RaiseEventResponse {});
    }
    let client = dependencies.router.client(&key);
    let reply = client
        .propose(name.of(command))
        .await
        .map_err(|error| status::of_propose_error(&error, Repeat::Doubles))?;
    status::of_reply(reply, &key.id)?;
    Ok(RaiseEventResponse {})
}
