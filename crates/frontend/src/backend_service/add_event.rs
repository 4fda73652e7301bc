//! AddEvent and AddEvents: events from clients for instances and entities.

use futures::{StreamExt, stream};
use longhaul_auth::Right;
use longhaul_engine::cancel::{is_event, reason_in};
use longhaul_engine::client_messages::{ClientMessage, Content};
use longhaul_engine::entity::Caller;
use longhaul_engine::message::{Message, MessageBody};
use longhaul_engine::{Command, EventObstacle, InstanceKey, Reply};
use longhaul_proto::backend::v1::{
    AddEventRequest, AddEventResponse, AddEventsRequest, AddEventsResponse,
};
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    CreateInstanceRequest, HistoryEvent, OrchestrationInstance, SignalEntityRequest,
};
use longhaul_types::{ExecutionId, HubId};
use tonic::{Request, Status};

use crate::caller::{Audit, Rights};
use crate::from_proto::{self, Signal};
use crate::heartbeat;
use crate::status::{self, Repeat};
use crate::task_hub_service::{TaskHubService, cancel, rewind_instance, start_instance};
use crate::validation::fields::{ADD_EVENT, ADD_ID};

/// Maximum number of events of one request that are added at a time. Each takes about 11 KB until it is committed.
const CONCURRENT_EVENTS_MAX: usize = 1_000;

pub(super) async fn one(
    service: &TaskHubService,
    request: Request<AddEventRequest>,
) -> Result<AddEventResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let (rights, audit) = (Rights::of(&request), &Audit::of(&request));
    let AddEventRequest { instance, event } = request.into_inner();
    let event = ADD_EVENT.present(event)?;
    add(
        service,
        rights,
        audit,
        hub,
        instance.unwrap_or_default(),
        event,
    )
    .await?;
    Ok(AddEventResponse {})
}

/// Adds each event separately. Returns the ids of the instances whose events could not be added for any reason.
pub(super) async fn many(
    service: &TaskHubService,
    request: Request<AddEventsRequest>,
) -> Result<AddEventsResponse, Status> {
    let hub = service.hub(request.metadata()).await?;
    let (rights, audit) = (Rights::of(&request), &Audit::of(&request));
    let events = request.into_inner().events.into_iter();
    let added = events.map(|(instance_id, event)| async move {
        let instance = OrchestrationInstance {
            instance_id: instance_id.clone(),
            execution_id: None,
        };
        match add(service, rights, audit, hub, instance, event).await {
            Ok(()) => None,
            Err(status) => {
                tracing::debug!(
                    instance_id,
                    reason = status.message(),
                    "could not add an event"
                );
                Some(instance_id)
            }
        }
    });
    let added = stream::iter(added).buffer_unordered(CONCURRENT_EVENTS_MAX);
    let failed: Vec<Option<String>> = added.collect().await;
    let mut unsuccessful_instance_ids = Vec::from_iter(failed.into_iter().flatten());
    unsuccessful_instance_ids.sort_unstable();
    audit.failed(&unsuccessful_instance_ids);
    Ok(AddEventsResponse {
        unsuccessful_instance_ids,
    })
}

async fn add(
    service: &TaskHubService,
    rights: Rights,
    audit: &Audit,
    hub: HubId,
    instance: OrchestrationInstance,
    event: HistoryEvent,
) -> Result<(), Status> {
    let dependencies = &service.dependencies;
    let (now, limits) = (dependencies.clock.now(), &service.limits_in(hub));
    let key = ADD_ID.instance(hub, &instance.instance_id)?;
    if let Some(steer) = from_proto::steering(&key, &event, limits, || service.fresh_id())? {
        let action = match steer {
            Command::Terminate { .. } => "terminate",
            Command::Suspend { .. } => "suspend",
            Command::Resume { .. } => "resume",
            _ => "rewind",
        };
        audit.instance(action, key.id.as_str());
        rights.need(
            Right::Manage,
            "suspending, resuming or terminating an instance",
        )?;
        let steer = match steer {
            Command::Rewind {
                execution, reason, ..
            } => {
                let checked = rewind_instance::check(service, &key, &execution, None).await?;
                checked.into_command(key.clone(), execution, reason)
            }
            other => other,
        };
        return propose(service, &key, audit.name_caller(steer), Repeat::Doubles).await;
    }
    if matches!(&event.event_type, Some(EventType::EventRaised(it)) if is_event(&it.name)) {
        return add_cancellation(service, (rights, audit), &key, instance, event).await;
    }
    rights.need(Right::Start, "raising an event")?;
    if let Some(data) = heartbeat::data_of(&event).filter(|_| !key.id.is_entity()) {
        return Box::pin(heartbeat::send(&dependencies.router, key, data)).await;
    }
    match event.event_type.clone() {
        Some(EventType::ExecutionStarted(started)) => {
            let own = started.orchestration_instance.unwrap_or_default();
            let request = CreateInstanceRequest {
                instance_id: instance.instance_id,
                execution_id: own.execution_id.or(instance.execution_id),
                name: started.name,
                version: started.version,
                input: started.input,
                scheduled_start_timestamp: started.scheduled_start_timestamp,
                tags: started.tags,
                parent_trace_context: started.parent_trace_context,
                ..Default::default()
            };
            let fresh = &mut || service.fresh_id();
            let create = from_proto::create_instance(request, false, hub, now, limits, fresh)?;
            start_instance::propose(service, create, audit).await
        }
        Some(EventType::EntityOperationSignaled(signal)) => {
            let repeat = match signal.request_id.is_empty() {
                true => Repeat::Doubles,
                false => Repeat::Harmless,
            };
            let request = SignalEntityRequest {
                instance_id: instance.instance_id,
                name: signal.operation,
                input: signal.input,
                request_id: signal.request_id,
                scheduled_time: signal.scheduled_time,
                ..Default::default()
            };
            let signal = from_proto::signal(request, hub, now, limits, || service.random_bytes());
            let Signal {
                key,
                request_id,
                operation,
                due,
            } = signal?;
            let signal = Command::SignalEntity {
                key: key.clone(),
                request_id,
                event: operation,
                due,
            };
            propose(service, &key, signal, repeat).await
        }
        _ => {
            let (posted, _) = from_proto::posted(instance, Some(event), now, limits)?;
            // Orchestrations send these. A client could forge the result of a child, or take and break locks.
            let is_of_orchestration = matches!(
                posted.content,
                Content::ChildEnded(..) | Content::Lock { .. } | Content::Unlock { .. }
            );
            if is_of_orchestration && !rights.has(Right::Work) {
                rights.need(
                    Right::Manage,
                    "ending a sub-orchestration, or taking or releasing a lock,",
                )?;
            }
            post(service, &key, posted).await
        }
    }
}

/// Cancels an instance, unless the event is addressed to an earlier execution.
async fn add_cancellation(
    service: &TaskHubService,
    caller: (Rights, &Audit),
    key: &InstanceKey,
    instance: OrchestrationInstance,
    event: HistoryEvent,
) -> Result<(), Status> {
    let (now, limits) = (
        service.dependencies.clock.now(),
        &service.limits_in(key.hub),
    );
    let (posted, _) = from_proto::posted(instance, Some(event), now, limits)?;
    if let Some(execution) = posted.execution.filter(|_| caller.0.has(Right::Manage)) {
        let view = service.dependencies.router.client(key).view(key).await;
        let view = view.map_err(|error| status::of_read_error(&error))?;
        if view.is_some_and(|it| it.execution != execution) {
            return status::of_reply(Reply::NotRaised(EventObstacle::OtherExecution), &key.id);
        }
    }
    let reason = match &posted.content {
        Content::Event(event) => reason_in(event).flatten(),
        _ => None,
    };
    cancel::call(service, caller, (key, reason), |it| it).await
}

/// Sends a message to an instance or entity. An event that could be neither delivered nor kept is rejected. All other messages are
/// processed like those that orchestrations send.
async fn post(
    service: &TaskHubService,
    key: &InstanceKey,
    mut posted: ClientMessage,
) -> Result<(), Status> {
    if let (Content::Event(event), None) = (&posted.content, &posted.execution) {
        let raise = Command::RaiseEvent {
            key: key.clone(),
            event: event.clone(),
        };
        return propose(service, key, raise, Repeat::Doubles).await;
    }
    complete_sender(service, key.hub, &mut posted.content).await?;
    let now = service.dependencies.clock.now();
    let is_named = matches!(&posted.content, Content::Operation(request) if !request.id.is_empty());
    let message = posted.message(key.hub, None, now, &mut || service.fresh_id());
    let Some(Message { target, body }) = message else {
        // It can never be delivered, for example because the target of an operation is not an entity.
        return Ok(());
    };
    let key = target.clone();
    match body {
        // Repeated signals in the first protocol are recognised like all others.
        MessageBody::Operation {
            operation,
            sender: None,
            due,
        } => {
            let signal = Command::SignalEntity {
                key: target,
                request_id: operation.request_id,
                event: operation.event,
                due,
            };
            let repeat = match is_named {
                true => Repeat::Harmless,
                false => Repeat::Doubles,
            };
            propose(service, &key, signal, repeat).await
        }
        body => {
            let send = Command::Send(Box::new(Message { target, body }));
            propose(service, &key, send, Repeat::Doubles).await
        }
    }
}

/// Adds the execution id of an orchestration that calls or locks an entity, because the client may not know it.
async fn complete_sender(
    service: &TaskHubService,
    hub: HubId,
    content: &mut Content,
) -> Result<(), Status> {
    let sender: Option<&mut Caller> = match content {
        Content::Operation(request) => request.caller.as_mut(),
        Content::Lock { owner, .. } | Content::Unlock { owner, .. } => owner.as_mut(),
        _ => None,
    };
    let Some(sender) = sender.filter(|it| it.execution == ExecutionId::new("")) else {
        return Ok(());
    };
    let key = InstanceKey::new(hub, sender.instance.clone());
    let view = service.dependencies.router.client(&key).view(&key).await;
    if let Some(view) = view.map_err(|error| status::of_read_error(&error))? {
        sender.execution = view.execution;
    }
    Ok(())
}

async fn propose(
    service: &TaskHubService,
    key: &InstanceKey,
    command: Command,
    repeat: Repeat,
) -> Result<(), Status> {
    let client = service.dependencies.router.client(key);
    let reply = client
        .propose(command)
        .await
        .map_err(|error| status::of_propose_error(&error, repeat))?;
    status::of_reply(reply, &key.id)
}
