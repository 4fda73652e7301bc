//! Routes for entities.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use longhaul_engine::InstanceKey;
use longhaul_engine::query::{EntityQuery, EntityView};
use longhaul_proto::sidecar::{InstanceBatch, purge_instances_request};
use longhaul_routing::{ListPage, ListRequest, PartitionClient, ReadError};
use longhaul_types::InstanceId;
use serde::Deserialize;
use serde_json::{Value, json};

use super::actions::remove;
use super::{Between, Containing, Named, Pagination, contains, wire};
use crate::api_error::ApiError;
use crate::json::Body;
use crate::render;
use crate::state::{ApiState, Hub};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Query {
    filter: Option<Filter>,
    pagination: Option<Pagination>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Filter {
    key: Option<Containing>,
    name: Option<Containing>,
    name_starts_with: Option<Containing>,
    exclude_name_starts_with: Vec<Containing>,
    last_modified_at: Option<Between>,
}

pub(super) async fn query(
    State(api): State<ApiState>,
    Named(hub): Named,
    Body(query): Body<Query>,
) -> Result<Json<Value>, ApiError> {
    let pagination = query.pagination.unwrap_or_default().checked()?;
    let filter = query.filter.unwrap_or_default();
    let begin = filter.name_starts_with.as_ref();
    let begin = begin.map(|begin| begin.value.to_lowercase());
    let wanted = EntityQuery {
        hub: hub.id,
        id_prefix: format!("@{}", begin.unwrap_or_default()),
        modified: filter.last_modified_at.unwrap_or_default().span(),
        transient: false,
    };
    let _permit = api.budget().take().await?;
    let request = ListRequest {
        rounds_max: ROUNDS_MAX,
        ..ListRequest::exact(None, PAGE.max(pagination.end() + 1))
    };
    let read = |client, after, limit| search_partition(client, &wanted, &filter, after, limit);
    let found = api.router().list(request, read).await?;
    let page = found.items.iter().skip(pagination.start_index);
    let page = Vec::from_iter(page.take(pagination.count).map(|it| entity(&it.value)));
    // If the search stopped early, the exact total is unknown. One more than found tells the client to ask for more.
    let total = found.items.len() + usize::from(found.next.is_some());
    Ok(Json(json!({ "entities": page, "totalCount": total })))
}

/// Maximum number of pages that one request reads from a partition. It bounds searches with few matches.
const ROUNDS_MAX: usize = 16;
/// Number of entities up to which the total is exact, and number of entities that a partition returns for a filter.
const PAGE: usize = 1_000;

/// Returns the matches among the next entities of a partition, without their states.
async fn search_partition(
    client: PartitionClient,
    wanted: &EntityQuery,
    filter: &Filter,
    after: Option<InstanceId>,
    limit: usize,
) -> Result<ListPage<InstanceId, EntityView>, ReadError> {
    let limit = if filter.leaves_out() { PAGE } else { limit };
    let found = client.query_entities(wanted.clone(), after, limit).await?;
    let mut page = ListPage::of_query(found, limit);
    page.items.retain_mut(|item| {
        (item.value.state, item.bytes) = (None, 0);
        filter.admits(&item.position)
    });
    Ok(page)
}

impl Filter {
    /// Whether the filter must be applied here, because the query of the partition cannot express it.
    fn leaves_out(&self) -> bool {
        self.name.is_some() || self.key.is_some() || !self.exclude_name_starts_with.is_empty()
    }

    fn admits(&self, id: &InstanceId) -> bool {
        let name = id.entity_name().unwrap_or_default();
        let key = id.as_str().splitn(3, '@').nth(2).unwrap_or_default();
        let mut excluded = self.exclude_name_starts_with.iter();
        contains(self.name.as_ref(), name)
            && contains(self.key.as_ref(), key)
            && !excluded.any(|begin| name.starts_with(&begin.value.to_lowercase()))
    }
}

fn entity(view: &EntityView) -> Value {
    wire::without_nulls(json!({
        "instanceId": view.id.as_str(),
        "lastModifiedTime": render::time(view.modified_at),
        "backlogQueueSize": view.backlog,
        "lockedBy": view.locked_by.as_ref().map(|it| it.as_str()),
    }))
}

async fn read(api: &ApiState, hub: &Hub, id: &str) -> Result<EntityView, ApiError> {
    let id = InstanceId::parse_entity(id).map_err(|it| ApiError::invalid(it.to_string()))?;
    let key = InstanceKey::new(hub.id, id);
    let view = api.router().client(&key).entity(&key, true).await?;
    view.ok_or_else(|| ApiError::not_found(format!("there is no entity {}", key.id)))
}

pub(super) async fn get(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(id): Path<String>,
) -> Result<Json<Value>, ApiError> {
    Ok(Json(entity(&read(&api, &hub, &id).await?)))
}

pub(super) async fn state(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(id): Path<String>,
) -> Result<String, ApiError> {
    let state = read(&api, &hub, &id).await?.state.unwrap_or_default();
    Ok(String::from_utf8_lossy(&state).into_owned())
}

pub(super) async fn delete(
    State(api): State<ApiState>,
    Named(hub): Named,
    Path(id): Path<String>,
) -> Result<StatusCode, ApiError> {
    let purge = purge_instances_request::Request::InstanceId(id);
    remove(&api, &hub, purge, false).await
}

pub(super) async fn delete_all(
    State(api): State<ApiState>,
    Named(hub): Named,
    Body(instance_ids): Body<Vec<String>>,
) -> Result<StatusCode, ApiError> {
    let batch = InstanceBatch { instance_ids };
    let purge = purge_instances_request::Request::InstanceBatch(batch);
    remove(&api, &hub, purge, false).await
}
