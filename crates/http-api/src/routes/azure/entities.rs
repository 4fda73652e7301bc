//! Routes for entities.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use futures::future::try_join_all;
use longhaul_engine::InstanceKey;
use longhaul_engine::query::{EntityQuery, EntityView};
use longhaul_proto::sidecar::{InstanceBatch, purge_instances_request};
use longhaul_routing::{PartitionClient, ReadError};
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
    let homes = api.router().all();
    let limit = pagination.end() + 1;
    let asked = homes
        .iter()
        .map(|client| search_partition(client, &wanted, &filter, limit));
    let (found, is_all) = merge(try_join_all(asked).await?);
    let page = found.iter().skip(pagination.start_index);
    let page: Vec<Value> = page.take(pagination.count).map(entity).collect();
    // The search stopped early, so the exact total is unknown. One more than found tells the client to ask for more.
    let total = found.len() + usize::from(!is_all);
    Ok(Json(json!({ "entities": page, "totalCount": total })))
}

/// Maximum number of pages that one request reads from a partition. It bounds searches with few matches.
const ROUNDS_MAX: usize = 16;
const PAGE: usize = 1_000;

/// Matches from one partition.
#[derive(Default)]
struct Found {
    views: Vec<EntityView>,
    /// The last id that was examined; `None` if the search has reached the end.
    reached: Option<InstanceId>,
}

/// Searches a partition until it has found `limit` entities, has reached the end, or has read [`ROUNDS_MAX`] pages.
async fn search_partition(
    client: &PartitionClient,
    wanted: &EntityQuery,
    filter: &Filter,
    limit: usize,
) -> Result<Found, ReadError> {
    let mut found = Found::default();
    let page_size = if filter.leaves_out() { PAGE } else { limit };
    for _ in 0..ROUNDS_MAX {
        let after = found.reached.take();
        let page = client
            .query_entities(wanted.clone(), after, page_size)
            .await?;
        // A short page is not the last one: pages are also limited by the size of the entity states.
        found.reached = page.last().map(|last| last.id.clone());
        let page = page.into_iter();
        found.views.extend(page.filter(|it| filter.admits(&it.id)));
        if found.reached.is_none() || found.views.len() >= limit {
            break;
        }
    }
    Ok(found)
}

/// Merges matches in order of ids, up to the smallest id that a partition has reached. Also returns whether the result
/// is complete.
fn merge(found: Vec<Found>) -> (Vec<EntityView>, bool) {
    let end = found.iter().filter_map(|it| it.reached.clone()).min();
    let mut views: Vec<EntityView> = found.into_iter().flat_map(|it| it.views).collect();
    views.retain(|view| end.as_ref().is_none_or(|end| view.id <= *end));
    views.sort_by(|a, b| a.id.cmp(&b.id));
    (views, end.is_none())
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

#[cfg(test)]
mod tests {
    use longhaul_types::Timestamp;

    use super::*;

    fn found(keys: &[&str], reached: Option<&str>) -> Found {
        let id = |key: &str| InstanceId::trusted(format!("@counter@{key}"));
        let view = |key: &&str| EntityView {
            id: id(key),
            state: None,
            modified_at: Timestamp::EPOCH,
            backlog: 0,
            locked_by: None,
        };
        Found {
            views: keys.iter().map(view).collect(),
            reached: reached.map(id),
        }
    }

    #[test]
    fn merged_pages_end_where_the_slowest_partition_stopped() {
        let keys = |found| -> (String, bool) {
            let (views, is_all) = merge(found);
            let keys = views
                .iter()
                .filter_map(|it| it.id.as_str().rsplit('@').next());
            (keys.collect(), is_all)
        };
        let all = vec![found(&["b", "d"], None), found(&["a", "c"], None)];
        assert_eq!(keys(all), ("abcd".to_owned(), true));
        let some = vec![found(&["b", "d"], None), found(&["a"], Some("c"))];
        assert_eq!(keys(some), ("ab".to_owned(), false));
    }
}
