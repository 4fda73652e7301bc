//! Reads of one instance or entity.

use longhaul_engine::Status;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::{
    GetEntityRequest, GetInstanceRequest, OrchestrationState, StreamInstanceHistoryRequest,
};

use super::key_of;
use crate::frontend::Frontend;
use crate::history::Entry;
use crate::sabotage::{self, Sabotage};
use crate::trace_event::{EntityView, TraceEvent, View};
use crate::world::World;

/// Reads an instance and its history. Returns whether the invariants could judge what was read.
pub(crate) async fn look(world: &World, frontend: &Frontend, instance: &str) -> bool {
    let view = match world.sabotage() {
        Sabotage::LocalRead => Ok(sabotage::cluster::view_of_a_follower(world, instance)),
        _ => view(frontend, instance).await,
    };
    let Ok(view) = view else {
        return false;
    };
    world.note(TraceEvent::Seen {
        instance: instance.to_owned(),
        view: view.clone(),
    });
    let Some(View { execution, .. }) = view else {
        return true;
    };
    let begun = world.begin_read();
    let history = history(frontend, instance, &execution).await;
    let Some(history) = history.ok().filter(|_| world.is_certain(begun)) else {
        return false;
    };
    world.note(TraceEvent::Read {
        instance: instance.to_owned(),
        execution,
        history,
    });
    true
}

/// Waits for the end of an instance. Returns its status, or `None` if the call fails.
pub(super) async fn wait_for_end(frontend: &Frontend, instance: &str) -> Option<Status> {
    let mut stub = frontend.stub();
    let response = stub.wait_for_instance_completion(request(instance)).await;
    Some(seen(response.ok()?.into_inner().orchestration_state?).status)
}

fn request(instance: &str) -> GetInstanceRequest {
    GetInstanceRequest {
        instance_id: instance.to_owned(),
        get_inputs_and_outputs: true,
    }
}

async fn view(frontend: &Frontend, instance: &str) -> Result<Option<View>, tonic::Status> {
    let response = frontend.stub().get_instance(request(instance)).await?;
    Ok(response.into_inner().orchestration_state.map(seen))
}

/// Converts an instance to what the invariants know of it.
pub(super) fn seen(state: OrchestrationState) -> View {
    View {
        execution: state.execution_id.unwrap_or_default(),
        status: Status::from_wire(state.orchestration_status).expect("a known status"),
        input: state.input.unwrap_or_default(),
        output: state.output,
    }
}

/// Returns the history of an execution, unless another one has replaced it.
async fn history(
    frontend: &Frontend,
    instance: &str,
    execution: &str,
) -> Result<Vec<Entry>, tonic::Status> {
    let request = StreamInstanceHistoryRequest {
        instance_id: instance.to_owned(),
        execution_id: Some(execution.to_owned()),
        for_work_item_processing: false,
    };
    let response = frontend.stub().stream_instance_history(request).await?;
    let (mut chunks, mut history) = (response.into_inner(), vec![]);
    while let Some(chunk) = chunks.message().await? {
        for mut event in chunk.events {
            // Clients get this event with a number, and workers without.
            if matches!(event.event_type, Some(EventType::ExecutionStarted(_))) {
                event.event_id = -1;
            }
            history.push(Entry::from(event));
        }
    }
    Ok(history)
}

/// State of an entity, as it was read.
#[derive(Default)]
pub(crate) struct Sight {
    pub(crate) state: Option<String>,
    /// Whether the invariants could judge it, see [`World::is_certain`].
    pub(crate) certain: bool,
}

/// Reads an entity.
pub(crate) async fn look_at_entity(world: &World, frontend: &Frontend, entity: &str) -> Sight {
    let begun = world.begin_read();
    let Some(view) = entity_view(frontend, entity).await else {
        return Sight::default();
    };
    let state = view.as_ref().and_then(|view| view.state.clone());
    let certain = world.is_certain(begun);
    if certain {
        world.note(TraceEvent::EntitySeen {
            entity: entity.to_owned(),
            view,
        });
    }
    Sight { state, certain }
}

/// Returns `None` if the read fails.
async fn entity_view(frontend: &Frontend, entity: &str) -> Option<Option<EntityView>> {
    let request = GetEntityRequest {
        instance_id: entity.to_owned(),
        include_state: true,
    };
    let response = frontend.stub().get_entity(request).await.ok()?;
    if let Some(found) = response.into_inner().entity {
        return Some(Some(EntityView {
            state: found.serialized_state,
            locked_by: found.locked_by,
            backlog: found.backlog_queue_size.unsigned_abs(),
        }));
    }
    // GetEntity hides an entity without a state, although it may be locked.
    let key = key_of(entity);
    let found = frontend.router.client(&key).entity(&key, true).await.ok()?;
    Some(found.map(|found| EntityView {
        state: found.state.map(|it| String::from_utf8_lossy(&it).into()),
        locked_by: found.locked_by.map(|owner| owner.to_string()),
        backlog: found.backlog,
    }))
}
