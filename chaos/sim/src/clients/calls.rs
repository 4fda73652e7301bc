//! Sends the requests of clients to the gRPC service, and reads its responses as an SDK does.

use longhaul_engine::Status;
use longhaul_proto::sidecar::purge_instances_request::Request as Purged;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, InstanceBatch, OrchestrationIdReusePolicy, PurgeInstancesRequest,
    RaiseEventRequest, RestartInstanceRequest, ResumeRequest, RewindInstanceRequest,
    SignalEntityRequest, SkipGracefulOrchestrationTerminationsRequest, SuspendRequest,
    TerminateRequest,
};
use tonic::Code;

use crate::frontend::{Stub, with_execution};
use crate::history::to_wire;
use crate::orchestrations;
use crate::trace_event::{ClientResponse, Request};

/// The statuses of the instances that a start may replace; `None` for the server's default.
pub(super) type Reuse = Option<&'static [Status]>;

/// The texts by which errors that SDKs repeat say that the call may take effect.
const PERHAPS_DONE: [&str; 2] = ["the outcome is unknown", "the call takes effect"];

/// Sends a request once.
pub(super) async fn send(stub: Stub, request: Request, reuse: Reuse) -> ClientResponse {
    let sent = Box::pin(try_send(stub, request, reuse)).await;
    sent.unwrap_or_else(|error| match error.code() {
        Code::NotFound => ClientResponse::NotFound,
        Code::AlreadyExists => ClientResponse::Exists,
        Code::FailedPrecondition if error.message().contains("was not raised") => {
            ClientResponse::Ended
        }
        Code::Unknown | Code::Internal => ClientResponse::Unknown,
        _ if PERHAPS_DONE.iter().any(|it| error.message().contains(it)) => ClientResponse::Unknown,
        _ => ClientResponse::NotDone,
    })
}

async fn try_send(
    mut stub: Stub,
    request: Request,
    reuse: Reuse,
) -> Result<ClientResponse, tonic::Status> {
    let instance_id = request.instance().to_owned();
    match request {
        Request::Start {
            execution,
            input,
            not_before,
            ..
        } => {
            let request = CreateInstanceRequest {
                instance_id,
                name: orchestrations::name(&input).to_owned(),
                input: Some(input),
                scheduled_start_timestamp: not_before.map(to_wire),
                orchestration_id_reuse_policy: reuse.map(|it| OrchestrationIdReusePolicy {
                    replaceable_status: it.iter().map(|it| it.to_wire()).collect(),
                    action: 0,
                }),
                execution_id: Some(execution),
                ..Default::default()
            };
            stub.start_instance(request).await?;
        }
        Request::Raise { payload, .. } => {
            let request = RaiseEventRequest {
                instance_id,
                name: "said".to_owned(),
                input: Some(payload),
            };
            stub.raise_event(request).await?;
        }
        Request::Suspend { .. } => {
            let request = SuspendRequest {
                instance_id,
                reason: None,
            };
            stub.suspend_instance(request).await?;
        }
        Request::Resume { .. } => {
            let request = ResumeRequest {
                instance_id,
                reason: None,
            };
            stub.resume_instance(request).await?;
        }
        Request::Terminate { recurse, .. } => {
            let request = TerminateRequest {
                instance_id,
                output: Some("ended".to_owned()),
                recursive: recurse,
            };
            stub.terminate_instance(request).await?;
        }
        Request::Force { .. } => return force(stub, instance_id).await,
        Request::Purge { .. } => return purge(stub, instance_id).await,
        Request::Restart { execution, .. } => {
            let request = RestartInstanceRequest {
                instance_id,
                restart_with_new_instance_id: false,
            };
            with_execution(&execution, stub.restart_instance(request)).await?;
        }
        Request::Rewind { execution, .. } => {
            let request = RewindInstanceRequest {
                instance_id,
                reason: None,
            };
            with_execution(&execution, stub.rewind_instance(request)).await?;
        }
        Request::Signal {
            request, said, due, ..
        } => {
            let request = SignalEntityRequest {
                instance_id,
                name: said.name.to_owned(),
                input: Some(said.input()),
                request_id: request,
                scheduled_time: due.map(to_wire),
                ..Default::default()
            };
            stub.signal_entity(request).await?;
        }
    }
    Ok(ClientResponse::Done)
}

async fn force(mut stub: Stub, instance: String) -> Result<ClientResponse, tonic::Status> {
    let request = SkipGracefulOrchestrationTerminationsRequest {
        instance_batch: Some(InstanceBatch {
            instance_ids: vec![instance],
        }),
        reason: Some("ended".to_owned()),
    };
    let response = stub.skip_graceful_orchestration_terminations(request);
    let left = response.await?.into_inner().unterminated_instance_ids;
    Ok(if left.is_empty() {
        ClientResponse::Done
    } else {
        ClientResponse::NotDone
    })
}

async fn purge(mut stub: Stub, instance: String) -> Result<ClientResponse, tonic::Status> {
    let request = PurgeInstancesRequest {
        is_orchestration: !instance.starts_with('@'),
        request: Some(Purged::InstanceId(instance)),
        recursive: false,
    };
    let response = stub.purge_instances(request).await?.into_inner();
    Ok(if response.deleted_instance_count > 0 {
        ClientResponse::Done
    } else {
        ClientResponse::NotFound
    })
}
