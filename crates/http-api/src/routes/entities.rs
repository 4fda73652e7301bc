//! Routes for entities.

use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::Response;
use longhaul_dispatch::NextMismatch;
use longhaul_engine::InstanceKey;
use longhaul_engine::entity::{FailureCount, Failures};
use longhaul_engine::query::EntityView;
use longhaul_http_types::{
    CleanRequest, Cleaned, EntitiesDeleted, Entity, EntityDeletion, EntityRetryRequest, ErrorCode,
    FailedOperations, InstanceRef, Page, Phrase, Retried, SignalRequest, StateSize, Why, encoded,
    phrase,
};
use longhaul_proto::sidecar::{
    CleanEntityStorageRequest, EntityMetadata, EntityQuery, InstanceBatch, PurgeInstancesRequest,
    QueryEntitiesRequest, SignalEntityRequest, purge_instances_request,
};
use longhaul_types::InstanceId;
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::IntoParams;

use super::instance::download;
use super::orchestrations::input;
use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::audit;
use crate::json::{Body, OptionalBody, Query};
use crate::permissions::Permitted;
use crate::render::{self, Cut};
use crate::retry::{self, Timers};
use crate::state::{ApiState, Hub, to_hub};
use crate::why;

const LIMIT_DEFAULT: i32 = 50;
const LIMIT_MAX: i32 = 500;
/// How long one request deletes entities.
const DELETION_TIME: Duration = Duration::from_secs(5);
/// Length of the beginning of a state that lists have.
const LISTED_STATE_BYTES: usize = 200;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Entity name.
    name: Option<String>,
    /// Entity key prefix. Requires `name`.
    key: Option<String>,
    /// Maximum number of entities per page, 1 to 500. Default: 50.
    limit: Option<i32>,
    /// The `next` value from the previous page.
    cursor: Option<String>,
    /// Whether to include entities that have no state but are locked or have pending operations.
    transient: Option<bool>,
}

/// Lists the entities in a task hub, sorted by ID.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/entities", tag = "entities",
    params(("hub" = String, Path), Parameters), responses((status = 200, body = Page<Entity>)))]
pub(super) async fn list(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Page<Entity>> {
    let hub = api.hub(&hub)?;
    let begin = match (parameters.name, parameters.key) {
        (None, None) => None,
        (Some(name), key) => Some(format!("@{name}@{}", key.unwrap_or_default())),
        (None, Some(_)) => {
            return Err(
                ApiError::invalid("a search by key requires the name of the entity")
                    .about("key")
                    .hint("add the parameter name"),
            );
        }
    };
    let query = EntityQuery {
        instance_id_starts_with: begin,
        include_state: true,
        include_transient: parameters.transient.unwrap_or(false),
        page_size: Some(
            parameters
                .limit
                .unwrap_or(LIMIT_DEFAULT)
                .clamp(1, LIMIT_MAX),
        ),
        continuation_token: parameters.cursor,
        ..EntityQuery::default()
    };
    let (entities, next) = find(&api, &hub, query).await?;
    let limit = api.payload_limit(&hub);
    let items = entities
        .into_iter()
        .map(|it| of_metadata(it, limit))
        .collect();
    ok_json(Page { items, next })
}

/// Returns one page of entities, and the cursor of the next one.
pub(super) async fn find(
    api: &ApiState,
    hub: &Hub,
    query: EntityQuery,
) -> Result<(Vec<EntityMetadata>, Option<String>), ApiError> {
    let _permit = api.budget().take().await?;
    let request = QueryEntitiesRequest { query: Some(query) };
    let found = api
        .calls()
        .query_entities(to_hub(&hub.name, request)?)
        .await?;
    let found = found.into_inner();
    Ok((
        found.entities,
        found.continuation_token.filter(|token| !token.is_empty()),
    ))
}

/// Parses the entity id in a path.
pub(super) fn entity_id(id: &str) -> Result<InstanceId, ApiError> {
    InstanceId::parse_entity(id)
        .map_err(|invalid| ApiError::invalid(invalid.to_string()).about("id"))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct GetParameters {
    /// Whether to return an entity that has only recorded failures. Otherwise, such an entity is
    /// reported as not found.
    failures: Option<bool>,
}

/// Returns an entity with its state and its failures.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/entities/{id}", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path), GetParameters), responses((status = 200, body = Entity)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Query(parameters): Query<GetParameters>,
) -> JsonResult<Entity> {
    let hub = api.hub(&hub)?;
    let key = InstanceKey::new(hub.id, entity_id(&id)?);
    let client = api.router().client(&key);
    let (view, inspection) = tokio::try_join!(client.entity(&key, true), client.inspect(&key))?;
    let record = inspection.map(|it| it.record);
    let record = record.filter(|it| !it.failures.is_empty());
    let view = match (view, &record) {
        (Some(view), _) => view,
        (None, None) => return Err(no_entity(&hub, &key.id)),
        // Failures alone do not make an entity exist: scripts test for existence with this route.
        (None, Some(_)) if parameters.failures != Some(true) => {
            return Err(only_failures(&hub, &key.id));
        }
        (None, Some(record)) => EntityView {
            id: key.id.clone(),
            state: None,
            modified_at: record.changed_at,
            backlog: 0,
            locked_by: None,
        },
    };
    let failures = record.map(|it| it.failures).unwrap_or_default();
    ok_json(of_view(&hub.name, view, &failures, api.payload_limit(&hub)))
}

/// Downloads the state of an entity as text.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/entities/{id}/state", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)),
    responses((status = 200, body = String, content_type = "text/plain")))]
pub(super) async fn state(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> Result<Response, ApiError> {
    let hub = api.hub(&hub)?;
    let key = InstanceKey::new(hub.id, entity_id(&id)?);
    let view = api.router().client(&key).entity(&key, false).await?;
    let state = view.and_then(|view| view.state);
    let state = state.ok_or_else(|| no_entity(&hub, &key.id))?;
    Ok(download(state, "state.txt"))
}

pub(super) fn no_entity(hub: &Hub, id: &InstanceId) -> ApiError {
    ApiError::not_found(format!("there is no entity {id} in task hub {}", hub.name))
        .about("id")
        .hint("an entity exists while it has a state, a lock or pending operations")
}

fn only_failures(hub: &Hub, id: &InstanceId) -> ApiError {
    let hint = phrase!(
        "it has no state, but operations of it have failed; `longhaul entity why {id} --hub {hub}` shows the error",
        id = Phrase::name(id.as_str()),
        hub = Phrase::name(&hub.name),
    );
    no_entity(hub, id).hint(hint)
}

/// Explains why an entity is waiting, and why its operations have failed.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/entities/{id}/why", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = Why)))]
pub(super) async fn why(
    State(api): State<ApiState>,
    caller: Permitted,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<Why> {
    let hub = api.hub(&hub)?;
    let id = entity_id(&id)?;
    match why::instance(&api, &hub, id.clone()).await {
        Err(rejection) if rejection.code() == ErrorCode::NotFound => Err(no_entity(&hub, &id)),
        explained => ok_json(caller.shown(&hub.name, explained?)),
    }
}

/// Signals an entity. The entity is created if it does not exist.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/entities/{id}/signal", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = SignalRequest,
    responses((status = 200, body = InstanceRef)))]
pub(super) async fn signal(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    Body(signal): Body<SignalRequest>,
) -> JsonResult<InstanceRef> {
    let hub = api.hub(&hub)?;
    let id = entity_id(&id)?;
    let input = input(signal.input, signal.input_text)?;
    let signal = SignalEntityRequest {
        instance_id: id.as_str().to_owned(),
        name: signal.operation,
        input,
        scheduled_time: signal.scheduled_time.map(render::to_wire),
        ..SignalEntityRequest::default()
    };
    api.calls()
        .signal_entity(to_hub(&hub.name, signal)?)
        .await?;
    ok_json(InstanceRef {
        instance_id: id.as_str().to_owned(),
    })
}

/// Offers an entity's parked or held operations to workers immediately. The request body is optional.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/entities/{id}/retry", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), request_body = Option<EntityRetryRequest>,
    responses((status = 200, body = Retried)))]
pub(super) async fn retry(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
    OptionalBody(how): OptionalBody<EntityRetryRequest>,
) -> JsonResult<Retried> {
    let key = InstanceKey::new(api.hub(&hub)?.id, entity_id(&id)?);
    if how.no_hold == Some(true) {
        audit::notes().instance(retry::GIVE_UP, key.id.as_str());
        return ok_json(retry::held(&api, &key, NextMismatch::Fails).await?);
    }
    audit::notes().instance("retry", key.id.as_str());
    ok_json(retry::now(&api, &key, Timers::OfPolicies(None)).await?)
}

/// Deletes an entity, including its state and failures. A later operation creates it again. The
/// request is rejected if the entity is locked.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/entities/{id}/delete", tag = "entities",
    params(("hub" = String, Path), ("id" = String, Path)), responses((status = 200, body = EntitiesDeleted)))]
pub(super) async fn delete(
    State(api): State<ApiState>,
    Path((hub, id)): Path<(String, String)>,
) -> JsonResult<EntitiesDeleted> {
    let (hub, id) = (api.hub(&hub)?, entity_id(&id)?);
    let key = InstanceKey::new(hub.id, id.clone());
    let view = api.router().client(&key).entity(&key, true).await?;
    if let Some(holder) = view.and_then(|it| it.locked_by) {
        let message = format!(
            "it is locked by {holder}, and another orchestration could enter that critical section"
        );
        return Err(ApiError::new(ErrorCode::FailedPrecondition, message)
            .hint("wait until the lock is released, or terminate its holder"));
    }
    match purge(&api, &hub, vec![id.as_str().to_owned()]).await? {
        0 => Err(no_entity(&hub, &id)),
        deleted => ok_json(EntitiesDeleted {
            deleted,
            ..EntitiesDeleted::default()
        }),
    }
}

/// Deletes all entities with the given name that have state and are not locked. Stops after 5
/// seconds and reports whether any remain.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/entities/delete", tag = "entities",
    params(("hub" = String, Path)), request_body = EntityDeletion, responses((status = 200, body = EntitiesDeleted)))]
pub(super) async fn delete_all(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Body(EntityDeletion { name, confirm }): Body<EntityDeletion>,
) -> JsonResult<EntitiesDeleted> {
    let hub = api.hub(&hub)?;
    if name.is_empty() || name.contains('@') {
        return Err(ApiError::invalid("an entity name cannot be empty or contain @").about("name"));
    }
    if confirm != name {
        return Err(ApiError::invalid("confirm must repeat the name").about("confirm"));
    }
    audit::notes().object("delete", format!("the entities named {name}"));
    let (until, mut deleted, mut cursor) = (Instant::now() + DELETION_TIME, 0, None);
    let mut locked = 0;
    loop {
        let query = EntityQuery {
            instance_id_starts_with: Some(format!("@{name}@")),
            page_size: Some(LIMIT_MAX),
            continuation_token: cursor,
            ..EntityQuery::default()
        };
        let (mut entities, next) = find(&api, &hub, query).await?;
        locked += entities.extract_if(.., |it| it.locked_by.is_some()).count() as u64;
        if !entities.is_empty() {
            deleted += purge(
                &api,
                &hub,
                entities.into_iter().map(|it| it.instance_id).collect(),
            )
            .await?;
        }
        cursor = next;
        if cursor.is_none() || Instant::now() >= until {
            return ok_json(EntitiesDeleted {
                deleted,
                locked,
                more: cursor.is_some(),
            });
        }
    }
}

/// Deletes entities, and returns how many existed.
async fn purge(api: &ApiState, hub: &Hub, instance_ids: Vec<String>) -> Result<u64, ApiError> {
    for id in &instance_ids {
        audit::notes().instance("delete", id);
    }
    let purge = PurgeInstancesRequest {
        request: Some(purge_instances_request::Request::InstanceBatch(
            InstanceBatch { instance_ids },
        )),
        recursive: false,
        is_orchestration: false,
    };
    let mut request = to_hub(&hub.name, purge)?;
    // The service would note each entity again, as a purge.
    request
        .extensions_mut()
        .remove::<longhaul_auth::AuditNotes>();
    let purged = api.calls().purge_instances(request).await?;
    Ok(u64::try_from(purged.into_inner().deleted_instance_count).unwrap_or(0))
}

/// Removes empty entities and releases orphaned locks. The server also does both automatically, so
/// there is rarely anything to clean up.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/entities/clean", tag = "entities",
    params(("hub" = String, Path)), request_body = CleanRequest, responses((status = 200, body = Cleaned)))]
pub(super) async fn clean(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
    Body(what): Body<CleanRequest>,
) -> JsonResult<Cleaned> {
    let hub = api.hub(&hub)?;
    let clean = CleanEntityStorageRequest {
        continuation_token: None,
        remove_empty_entities: what.remove_empty.unwrap_or(true),
        release_orphaned_locks: what.release_orphaned_locks.unwrap_or(true),
    };
    let cleaned = api
        .calls()
        .clean_entity_storage(to_hub(&hub.name, clean)?)
        .await?;
    let cleaned = cleaned.into_inner();
    let count = |count: i32| u64::try_from(count).unwrap_or(0);
    ok_json(Cleaned {
        removed: count(cleaned.empty_entities_removed),
        released: count(cleaned.orphaned_locks_released),
    })
}

pub(super) fn parts(id: &str) -> (String, String) {
    let parts = id.trim_start_matches('@').split_once('@');
    let (name, key) = parts.unwrap_or((id, ""));
    (name.to_owned(), key.to_owned())
}

fn of_metadata(entity: EntityMetadata, limit: u64) -> Entity {
    let (name, key) = parts(&entity.instance_id);
    let modified_at = entity.last_modified_time.unwrap_or_default();
    Entity {
        id: entity.instance_id,
        name,
        key,
        modified_at: render::time(render::from_wire(modified_at)),
        backlog: u64::try_from(entity.backlog_queue_size).unwrap_or(0),
        locked_by: entity.locked_by,
        size: entity
            .serialized_state
            .as_ref()
            .map(|state| StateSize::new(state.len() as u64, limit)),
        failed: None,
        dropped: None,
        state: entity
            .serialized_state
            .map(|state| render::payload(state.as_bytes(), Cut(LISTED_STATE_BYTES), || None)),
    }
}

fn of_view(hub: &str, view: EntityView, failures: &Failures, limit: u64) -> Entity {
    let id = view.id.as_str();
    let (name, key) = parts(id);
    let href = || {
        Some(format!(
            "/api/v1/hubs/{}/entities/{}/state",
            encoded(hub),
            encoded(id)
        ))
    };
    Entity {
        id: id.to_owned(),
        name,
        key,
        modified_at: render::time(view.modified_at),
        backlog: view.backlog.into(),
        locked_by: view.locked_by.as_ref().map(|it| it.as_str().to_owned()),
        state: view
            .state
            .as_ref()
            .map(|state| render::payload(state, Cut::LONG, href)),
        size: view
            .state
            .as_ref()
            .map(|state| StateSize::new(state.len() as u64, limit)),
        failed: failures.failed.as_deref().map(of_failures),
        dropped: failures.dropped.as_deref().map(of_failures),
    }
}

fn of_failures(failures: &FailureCount) -> FailedOperations {
    FailedOperations {
        count: failures.count,
        last_at: render::time(failures.at),
        last_operation: failures.operation.to_string(),
        last_error: render::decoded(&failures.details).unwrap_or_default(),
    }
}
