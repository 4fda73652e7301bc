//! RestartInstance: starts an instance again with the same input, under its own id or a new one.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::command::{CreateInstance, ReusePolicy};
use longhaul_engine::message::Creation;
use longhaul_engine::{Command, InstanceKey, InstanceView, trace};
use longhaul_proto::sidecar::{RestartInstanceRequest, RestartInstanceResponse};
use longhaul_types::{ExecutionId, InstanceId};
use tonic::{Request, Status};

use super::TaskHubService;
use crate::caller::Audit;
use crate::calls::CallName;
use crate::new_traces;
use crate::rpc::Rpc;
use crate::status::{self, Repeat};
use crate::validation::fields::ORCHESTRATION_ID;

/// An instance must have ended to restart under its own id. It can always be started as a copy with a new id.
pub(crate) async fn call(
    service: &TaskHubService,
    request: Request<RestartInstanceRequest>,
) -> Result<RestartInstanceResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let name = service.name_of(Rpc::RestartInstance, hub, &request);
    Audit::of(&request).instance("restart", &request.get_ref().instance_id);
    let of_caller = new_traces::of_caller(request.metadata());
    let request = request.into_inner();
    let key = ORCHESTRATION_ID.orchestration(hub, &request.instance_id)?;
    let parent_trace = match of_caller {
        Some(context) => Some(context),
        None => new_trace(service, &key).await?,
    };
    let id = match request.restart_with_new_instance_id {
        true => copy(service, &key, parent_trace).await?,
        false => again(service, key, parent_trace, name).await?,
    };
    Ok(RestartInstanceResponse {
        instance_id: id.as_str().to_owned(),
    })
}

/// Returns the context of a new trace. If the original instance has a trace, the new one inherits its sampling decision.
async fn new_trace(service: &TaskHubService, key: &InstanceKey) -> Result<Option<Bytes>, Status> {
    let dependencies = &service.dependencies;
    let inspection = dependencies.router.client(key).inspect(key).await;
    let inspection = inspection.map_err(|error| status::of_read_error(&error))?;
    let seed = || service.fresh_id().to_string();
    let original = inspection.and_then(|it| it.parent_trace);
    let successor = original.and_then(|it| trace::successor(&it, &seed()));
    Ok(successor.or_else(|| new_traces::start(dependencies.config.start_trace_percent, seed)))
}

/// Restarts an instance under its own id. If the program repeats the call, it restarts the instance once more, or fails
/// because the instance is running.
async fn again(
    service: &TaskHubService,
    key: InstanceKey,
    parent_trace: Option<Bytes>,
    name: CallName,
) -> Result<InstanceId, Status> {
    let id = key.id.clone();
    let client = service.dependencies.router.client(&key);
    let restart = Command::Restart {
        key,
        execution: service.fresh_id(),
        parent_trace,
    };
    let reply = client
        .propose(name.of(restart))
        .await
        .map_err(|error| status::of_propose_error(&error, Repeat::Doubles))?;
    status::of_reply(reply, &id)?;
    Ok(id)
}

async fn copy(
    service: &TaskHubService,
    key: &InstanceKey,
    parent_trace: Option<Bytes>,
) -> Result<InstanceId, Status> {
    let router = &service.dependencies.router;
    let view = router
        .client(key)
        .view(key)
        .await
        .map_err(|error| status::of_read_error(&error))?
        .ok_or_else(|| status::no_instance(&key.id))?;
    let kept = router.keep_blob(key, view.input.as_deref()).await;
    kept.map_err(|error| status::of_propose_error(&error, Repeat::Harmless))?;
    let queues = router.partitions().task_queues().of(key.hub);
    let id = InstanceId::trusted(queues.id_of_copy(key.id.as_str(), service.fresh_id().as_str()));
    let key = InstanceKey::new(key.hub, id.clone());
    let create = CreateInstance {
        key: key.clone(),
        creation: creation(view, service.fresh_id(), parent_trace),
        reuse: ReusePolicy::Default,
        retry_window: Duration::ZERO,
    };
    let reply = router
        .client(&key)
        .propose(Command::CreateInstance(Box::new(create)))
        .await
        .map_err(|error| status::of_propose_error(&error, Repeat::Doubles))?;
    status::of_reply(reply, &id)?;
    Ok(id)
}

/// Returns the data for a copy. It does not have the parent of the original, because no parent waits for the copy.
fn creation(view: InstanceView, execution: ExecutionId, parent_trace: Option<Bytes>) -> Creation {
    Creation {
        execution,
        name: view.name,
        version: view.version,
        input: view.input,
        scheduled_start: None,
        tags: view.tags,
        parent: None,
        parent_trace,
        request_fingerprint: 0,
    }
}
