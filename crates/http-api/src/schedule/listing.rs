//! Lists the schedules of both kinds in the order of their IDs.

use bytes::Bytes;
use futures::future::try_join_all;
use longhaul_engine::query::{EntityQuery, EntityView};
use longhaul_http_types::{Page, Schedule};
use longhaul_routing::{ListPage, ListRequest, PartitionClient, ReadError};
use longhaul_types::InstanceId;
use longhaul_work_reports::schedules::{Kind, Stored, duplicate_id};

use super::lookup;
use super::runs::{self, Extent};
use crate::api_error::ApiError;
use crate::cursor;
use crate::state::{ApiState, Hub};

/// Number of schedules whose details are read concurrently.
const AT_ONCE: usize = 8;

/// Maximum size of a page on which every schedule gets a search for its manually started runs.
const SEARCHED_MAX: usize = 25;

/// The request for one page.
pub(crate) struct Listing {
    pub(crate) cursor: Option<String>,
    pub(crate) limit: usize,
    pub(crate) with_runs: bool,
}

pub(crate) async fn page(
    api: &ApiState,
    hub: &Hub,
    listing: Listing,
) -> Result<Page<Schedule>, ApiError> {
    let after = listing.cursor.as_deref().map(cursor::open).transpose()?;
    let after = after.as_deref().map(id_of);
    let _permit = api.budget().take().await?;
    let (mut found, mut ends) = (Vec::<EntityView>::new(), Vec::<String>::new());
    for kind in Kind::ALL {
        let request = ListRequest::exact(after.map(|id| kind.entity_id(id)), listing.limit + 1);
        let read = |client, after, limit| read_partition(client, kind.query(hub.id), after, limit);
        let page = api.router().list(request, read).await?;
        ends.extend(page.next.as_ref().map(|it| id_of(it.as_str()).to_owned()));
        found.extend(page.into_values());
    }
    // A page of large schedules ends early, and those of the other kind must not go beyond it.
    let end = ends.into_iter().min();
    found.retain(|it| {
        end.as_deref()
            .is_none_or(|end| id_of(it.id.as_str()) <= end)
    });
    let (views, last) = first(found, listing.limit);
    let last = last.or(end);
    let stored = Vec::from_iter(views.iter().filter_map(super::read));
    let extent = listing.with_runs.then_some(match stored.len() {
        ..=SEARCHED_MAX => Extent::Listed,
        _ => Extent::Scheduled,
    });
    let mut items = Vec::with_capacity(stored.len());
    for some in stored.chunks(AT_ONCE) {
        items.extend(try_join_all(some.iter().map(|it| item(api, hub, it, extent))).await?);
    }
    for same in items
        .chunk_by_mut(|a, b| a.id == b.id)
        .filter(|it| it.len() > 1)
    {
        for schedule in same {
            schedule
                .problems
                .push(duplicate_id(&schedule.id, &hub.name));
        }
    }
    let next = last.map(|id| cursor::seal(Kind::Interval.entity_id(&id).as_str()));
    Ok(Page { items, next })
}

async fn item(
    api: &ApiState,
    hub: &Hub,
    stored: &Stored,
    extent: Option<Extent>,
) -> Result<Schedule, ApiError> {
    let mut schedule = lookup::describe(api, hub, stored, None).await?;
    if let Some(extent) = extent {
        schedule.runs = Some(runs::recent(api, hub.id, stored, extent).await?);
    }
    Ok(schedule)
}

fn id_of(entity: &str) -> &str {
    Kind::of_entity(entity).map_or(entity, |(_, id)| id)
}

/// Returns the first `limit` entities, and the last schedule ID among them if there are more. Two schedules with the same ID
/// stay on one page, which can then exceed the limit by one.
fn first(mut found: Vec<EntityView>, limit: usize) -> (Vec<EntityView>, Option<String>) {
    found.sort_by(|a, b| id_of(a.id.as_str()).cmp(id_of(b.id.as_str())));
    let Some(last) = found
        .get(limit - 1)
        .map(|it| id_of(it.id.as_str()).to_owned())
    else {
        return (found, None);
    };
    let end = found.partition_point(|it| id_of(it.id.as_str()) <= last.as_str());
    let has_more = found.len() > end;
    found.truncate(end);
    (found, has_more.then_some(last))
}

async fn read_partition(
    client: PartitionClient,
    query: EntityQuery,
    after: Option<InstanceId>,
    limit: usize,
) -> Result<ListPage<InstanceId, EntityView>, ReadError> {
    let mut found = client.query_entities(query, after, limit).await?;
    for view in &mut found {
        view.state = view.state.as_deref().map(Bytes::copy_from_slice);
    }
    Ok(ListPage::of_query(found, limit))
}
