//! StartInstance: creates an instance, and returns when it is stored.

use longhaul_auth::Right;
use longhaul_engine::command::CreateInstance;
use longhaul_engine::{Command, Reply};
use longhaul_proto::sidecar::{CreateInstanceRequest, CreateInstanceResponse};
use tonic::{Request, Status};

use super::TaskHubService;
use crate::caller::{Audit, Rights};
use crate::from_proto::create_instance;
use crate::status::{self, Repeat};
use crate::{metadata, new_traces, spans};

pub(crate) async fn call(
    service: &TaskHubService,
    request: Request<CreateInstanceRequest>,
) -> Result<CreateInstanceResponse, Status> {
    let dependencies = &service.dependencies;
    let hub = service.hub(request.metadata()).await?;
    spans::caller(request.get_ref().parent_trace_context.as_ref());
    let (rights, audit) = (Rights::of(&request), Audit::of(&request));
    let attempted = metadata::previous_attempts(request.metadata()) > 0;
    let create = create_instance(
        request.into_inner(),
        attempted,
        hub,
        dependencies.clock.now(),
        &service.limits_in(hub),
        &mut || service.fresh_id(),
    )?;
    if create.reuse.replaces_running() {
        rights.need(Right::Manage, "replacing a running instance")?;
    }
    let key = create.key.clone();
    propose(service, create, &audit).await?;
    Ok(CreateInstanceResponse {
        instance_id: key.id.as_str().to_owned(),
    })
}

/// Creates an instance, and notes for the audit log if it replaces another one.
pub(crate) async fn propose(
    service: &TaskHubService,
    mut create: CreateInstance,
    audit: &Audit,
) -> Result<(), Status> {
    if create.creation.parent_trace.is_none() {
        let percent = service.dependencies.config.start_trace_percent;
        create.creation.parent_trace =
            new_traces::start(percent, || service.fresh_id().to_string());
    }
    let key = create.key.clone();
    // Noted before, so that the line is written even if the caller leaves before the reply.
    let may_end_another = create.reuse.replaces_running();
    if may_end_another {
        audit.instance("start or replace", key.id.as_str());
    }
    let client = service.dependencies.router.client(&key);
    let repeat = Repeat::of_start(&create);
    let reply = client
        .propose(Command::CreateInstance(Box::new(create)))
        .await
        .map_err(|error| status::of_propose_error(&error, repeat))?;
    if reply == Reply::Replaced && !may_end_another {
        audit.instance("replace", key.id.as_str());
    }
    status::of_reply(reply, &key.id)
}
