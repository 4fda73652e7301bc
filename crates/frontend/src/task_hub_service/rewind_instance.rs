//! RewindInstance: removes the failures of a failed instance, so that it continues. Only the HTTP API can set further options. It
//! checks the rewind itself, and passes the result as an extension of the request.

use longhaul_engine::rewind::{FromStep, Obstacle, RewindOptions};
use longhaul_engine::{InstanceKey, Reply};
use longhaul_proto::REWIND_FROM_HEADER;
use longhaul_proto::sidecar::{RewindInstanceRequest, RewindInstanceResponse};
use longhaul_routing::{CheckedRewind, RewindRejection};
use longhaul_types::ExecutionId;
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
    let audit = Audit::of(&request);
    audit.instance("rewind", &request.get_ref().instance_id);
    let from = step_of(request.metadata())?;
    let checked = request.extensions().get::<CheckedRewind>().cloned();
    let request = request.into_inner();
    let key = ORCHESTRATION_ID.orchestration(hub, &request.instance_id)?;
    let execution = service.fresh_id();
    let reason = from_proto::rewind_reason(request, &service.limits_in(hub))?;
    let checked = match checked {
        Some(checked) => checked,
        None => check(service, &key, &execution, from.clone()).await?,
    };
    let rewind = checked.into_command(key.clone(), execution, reason);
    let reply = dependencies
        .router
        .client(&key)
        .propose(name.of(audit.name_caller(rewind)))
        .await
        .map_err(|error| status::of_propose_error(&error, Repeat::Doubles))?;
    if let (Reply::Rejected | Reply::NotRewound(Obstacle::NoSuchStep), Some(step)) = (&reply, from)
    {
        return Err(Status::failed_precondition(format!(
            "instance '{}' has not called an activity or sub-orchestration named '{}'",
            key.id,
            longhaul_types::excerpt::of(&step)
        )));
    }
    status::of_reply(reply, &key.id)?;
    Ok(RewindInstanceResponse {})
}

/// Rejects a rewind that would give a wrong result. `from` names the step at which it starts.
pub(crate) async fn check(
    service: &TaskHubService,
    key: &InstanceKey,
    execution: &ExecutionId,
    from: Option<String>,
) -> Result<CheckedRewind, Status> {
    let options = from
        .map(FromStep::first)
        .map(RewindOptions::from)
        .unwrap_or_default();
    let router = &service.dependencies.router;
    let outcome = router.check_rewind(key, execution, options).await;
    let outcome = outcome.map_err(|error| status::of_read_error(&error))?;
    outcome.map_err(|rejection| {
        Status::failed_precondition(match rejection {
            RewindRejection::NeedsUpgrade(rejection) => rejection.to_string(),
            RewindRejection::Unsafe(hazard) => format!(
                "cannot rewind instance '{}': {hazard}. Use the dashboard or the CLI, where `longhaul instance why` prints the commands",
                key.id
            ),
            RewindRejection::NotFound | RewindRejection::Obstacle(_) | RewindRejection::ParentHasResult { .. } => {
                status::rewind_not_allowed(&key.id)
            }
        })
    })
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
