//! StartInstance: creates an instance, and returns when it is stored.

use longhaul_auth::Right;
use longhaul_engine::command::{CreateInstance, ReusePolicy};
use longhaul_engine::{Command, Reply};
use longhaul_proto::sidecar::{
    CreateInstanceRequest, CreateInstanceResponse, CreateOrchestrationAction,
};
use tonic::{Request, Status};

use super::TaskHubService;
use crate::caller::{Audit, Rights};
use crate::from_proto::{create_instance, reuse_action};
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
    let agent = metadata::user_agent(request.metadata()).unwrap_or_default();
    let action = reuse_action(request.get_ref(), agent);
    let mut create = create_instance(
        request.into_inner(),
        attempted,
        hub,
        dependencies.clock.now(),
        &service.limits_in(hub),
        &mut || service.fresh_id(),
    )?;
    // With these actions, the listed statuses are not for replacement.
    let listed = match (action, &mut create.reuse) {
        (
            Some(CreateOrchestrationAction::Error | CreateOrchestrationAction::Ignore),
            ReusePolicy::Replace(listed),
        ) => std::mem::take(listed),
        _ => Vec::new(),
    };
    if create.reuse.replaces_running() {
        rights.need(Right::Manage, "replacing a running instance")?;
    }
    let key = create.key.clone();
    let reply = match action {
        Some(CreateOrchestrationAction::Terminate) => replace(service, create, &audit).await?,
        Some(CreateOrchestrationAction::Ignore) => match submit(service, create, &audit).await? {
            Reply::AlreadyExists(status) if listed.contains(&status) => Reply::Done,
            reply => reply,
        },
        Some(CreateOrchestrationAction::Error) | None => submit(service, create, &audit).await?,
    };
    status::of_reply(reply, &key.id)?;
    Ok(CreateInstanceResponse {
        instance_id: key.id.as_str().to_owned(),
    })
}

/// Creates an instance, or returns why it cannot.
pub(crate) async fn propose(
    service: &TaskHubService,
    create: CreateInstance,
    audit: &Audit,
) -> Result<(), Status> {
    let id = create.key.id.clone();
    status::of_reply(submit(service, create, audit).await?, &id)
}

/// Creates an instance in place of one that has a listed status, even if that one is running.
///
/// Replacing a running instance requires `TERMINATED` in the list. That status is only added once a running instance has been
/// found, so that an instance that was terminated earlier is kept unless the caller listed it.
async fn replace(
    service: &TaskHubService,
    mut create: CreateInstance,
    audit: &Audit,
) -> Result<Reply, Status> {
    match (
        submit(service, create.clone(), audit).await?,
        &mut create.reuse,
    ) {
        (Reply::ContradictoryReuse, ReusePolicy::Replace(listed)) => {
            listed.push(longhaul_engine::Status::Terminated);
            // The first attempt is in the audit log already.
            submit(service, create, &Audit::default()).await
        }
        (reply, _) => Ok(reply),
    }
}

/// Proposes the start, and notes for the audit log if it replaces another instance.
async fn submit(
    service: &TaskHubService,
    mut create: CreateInstance,
    audit: &Audit,
) -> Result<Reply, Status> {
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
    Ok(reply)
}
