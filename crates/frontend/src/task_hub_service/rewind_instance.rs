//! RewindInstance: removes the failures of a failed instance, so that it continues.

use longhaul_engine::command::Undo;
use longhaul_engine::{Command, Reply};
use longhaul_proto::REWIND_FROM_HEADER;
use longhaul_proto::sidecar::{RewindInstanceRequest, RewindInstanceResponse};
use longhaul_types::Feature;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use super::TaskHubService;
use crate::caller::Audit;
use crate::from_proto;
use crate::rpc::Rpc;
use crate::status::{self, Repeat};
use crate::validation::fields::ORCHESTRATION_ID;

/// If the program repeats the call, it fails because the instance is running. To the program, this would look like its
/// own mistake. Therefore, the call never fails with UNAVAILABLE if it may have taken effect.
pub(super) async fn call(
    service: &TaskHubService,
    request: Request<RewindInstanceRequest>,
) -> Result<RewindInstanceResponse, Status> {
    let dependencies = &service.dependencies;
    let hub = service.hub(request.metadata()).await?;
    let name = service.name_of(Rpc::RewindInstance, hub, &request);
    Audit::of(&request).instance("rewind", &request.get_ref().instance_id);
    let from = step_of(request.metadata())?;
    let request = request.into_inner();
    let key = ORCHESTRATION_ID.orchestration(hub, &request.instance_id)?;
    let execution = service.fresh_id();
    let reason = from_proto::rewind_reason(request, &service.limits_in(hub))?;
    let rewind = match from.clone() {
        None => Command::Rewind {
            key: key.clone(),
            execution,
            reason,
            undo: Undo::UnhandledFailures,
        },
        Some(step) => {
            let known = dependencies.router.require(Feature::RewindFromStep);
            known.map_err(|refusal| Status::failed_precondition(refusal.to_string()))?;
            Command::RewindFrom {
                key: key.clone(),
                execution,
                reason,
                step,
            }
        }
    };
    let reply = dependencies
        .router
        .client(&key)
        .propose(name.of(rewind))
        .await
        .map_err(|error| status::of_propose_error(&error, Repeat::Doubles))?;
    if let (Reply::Refused, Some(step)) = (&reply, from) {
        return Err(Status::failed_precondition(format!(
            "instance '{}' has not called an activity or sub-orchestration named '{step}'",
            key.id
        )));
    }
    status::of_reply(reply, &key.id)?;
    Ok(RewindInstanceResponse {})
}

/// Returns the step from which the caller wants to rewind.
fn step_of(metadata: &MetadataMap) -> Result<Option<String>, Status> {
    let Some(value) = metadata.get_bin(REWIND_FROM_HEADER) else {
        return Ok(None);
    };
    let bytes = value.to_bytes().ok();
    match bytes.and_then(|bytes| String::from_utf8(bytes.into()).ok()) {
        Some(step) if !step.is_empty() => Ok(Some(step)),
        _ => Err(Status::invalid_argument(
            "the step to rewind from must be the name of an activity or sub-orchestration, in UTF-8",
        )),
    }
}
