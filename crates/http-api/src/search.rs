//! Searches over all partitions, in pages and in either direction. [`Router::list`] merges what the partitions find.

use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::history::failure;
use longhaul_engine::query::{Span, TimePosition};
use longhaul_engine::search::{Condition, Direction, InstanceSearch};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_routing::{ListItem, ListPage, ListRequest, PartitionClient, ReadError, Router};
use longhaul_types::{Feature, HubId, InstanceId};

use crate::api_error::ApiError;
use crate::filter::Filter;
use crate::state::ApiState;

/// Maximum number of rounds for one page. After that, the page is returned even if it has few instances or none.
const ROUNDS_MAX: usize = 4;

/// Number of instances that a list looks up at once. Each comes with its payloads.
pub(crate) const LOOKUPS_AT_ONCE: usize = 8;

/// Bytes of a custom status that [`for_row`] keeps, which is more than a row shows.
const CUSTOM_STATUS_BYTES: usize = 1 << 10;

/// One page of a search.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// Matching instances in order, at most as many as requested, without the payloads that [`for_row`] drops.
    pub(crate) views: Vec<InstanceView>,
    /// Position from which the search continues; `None` if it is complete.
    pub(crate) next: Option<TimePosition>,
    /// The part of the limit that the page has used up. That is all of it, unless the page is full by its size.
    pub(crate) effort: usize,
}

/// Searches for instances beyond a position. Stops after `limit` matches, at the maximum size of a page, at the end, or after
/// [`ROUNDS_MAX`] rounds.
pub(crate) async fn search(
    router: &Router,
    wanted: &InstanceSearch,
    direction: Direction,
    beyond: Option<TimePosition>,
    limit: usize,
) -> Result<Found, ApiError> {
    check_supported(router, wanted)?;
    let request = ListRequest {
        after: beyond,
        direction,
        limit,
        rounds_max: ROUNDS_MAX,
    };
    let read = |client, beyond, limit| search_partition(client, wanted, direction, beyond, limit);
    let mut page = router.list(request, read).await?;
    Ok(Found {
        next: page.next.take(),
        effort: match page.is_full_by_size() {
            true => page.items.len(),
            false => limit,
        },
        views: page.into_values(),
    })
}

async fn search_partition(
    client: PartitionClient,
    wanted: &InstanceSearch,
    direction: Direction,
    beyond: Option<TimePosition>,
    limit: usize,
) -> Result<ListPage<TimePosition, InstanceView>, ReadError> {
    let page = client
        .search(wanted.clone(), direction, beyond, limit)
        .await?;
    let items = page.found.into_iter().map(|view| {
        // Batch jobs check the conditions again, which may refer to any part of the custom status.
        let custom_status = view.custom_status.clone();
        let mut view = for_row(view);
        if !wanted.conditions.is_empty() {
            view.custom_status = custom_status.as_deref().map(Bytes::copy_from_slice);
        }
        ListItem {
            position: wanted.order.position(&view),
            bytes: view.listed_bytes(),
            value: view,
        }
    });
    Ok(ListPage {
        items: items.collect(),
        next: page.reached,
    })
}

/// Returns a view without input, output and stack traces, and with only the beginning of its custom status.
pub(crate) fn for_row(mut view: InstanceView) -> InstanceView {
    if let Some(status) = &mut view.custom_status {
        status.truncate(CUSTOM_STATUS_BYTES);
    }
    if let Some(details) = &mut view.failure {
        *details = failure::without_traces(details, usize::MAX);
    }
    view.in_short()
}

/// Rejects a search for cancellations while some leaders may not understand it.
fn check_supported(router: &Router, wanted: &InstanceSearch) -> Result<(), ApiError> {
    let terms = [Condition::Canceled, Condition::Canceled.negated()];
    if wanted.conditions.iter().any(|it| terms.contains(it)) {
        router.require(Feature::Cancellation)?;
    }
    Ok(())
}

/// Number of matching instances that are counted for a response.
pub(crate) const COUNTED_MAX: usize = 20_000;
/// Number of instances that [`visit`] reads at once.
const VISITED_AT_ONCE: usize = 1_000;

/// Calls `take` for each matching instance, the newest first, until there are about `limit`. Returns the position at which it
/// stopped; `None` if there are no more instances.
pub(crate) async fn visit(
    router: &Router,
    wanted: &InstanceSearch,
    limit: usize,
    mut take: impl FnMut(&InstanceView),
) -> Result<Option<TimePosition>, ApiError> {
    let (mut next, mut effort) = (None, 0);
    while effort < limit {
        let found = search(router, wanted, Direction::Backwards, next, VISITED_AT_ONCE).await?;
        found.views.iter().for_each(&mut take);
        next = found.next;
        effort += found.effort;
        if next.is_none() {
            break;
        }
    }
    Ok(next)
}

/// Calls `take` for each instance that a filter selects, as [`visit`] does, until there are about [`COUNTED_MAX`].
pub(crate) async fn each(
    api: &ApiState,
    hub: HubId,
    filter: &Filter,
    take: impl FnMut(&InstanceView),
) -> Result<Option<TimePosition>, ApiError> {
    let wanted = filter.wanted(hub);
    if let Some(id) = filter.only() {
        let found = only(api.router(), id, &wanted).await?;
        found.iter().for_each(take);
        return Ok(None);
    }
    let _permit = api.budget().take().await?;
    visit(api.router(), &wanted, COUNTED_MAX, take).await
}

/// Looks up the instance whose exact id a filter has. Returns it if it matches the other terms, too.
pub(crate) async fn only(
    router: &Router,
    id: &InstanceId,
    wanted: &InstanceSearch,
) -> Result<Option<InstanceView>, ApiError> {
    check_supported(router, wanted)?;
    let key = InstanceKey::new(wanted.hub, id.clone());
    let client = router.client(&key);
    let Some(view) = client.view(&key).await?.filter(|it| wanted.admits_view(it)) else {
        return Ok(None);
    };
    if wanted.attention.terms.is_empty() && !wanted.needs_history() {
        return Ok(Some(view));
    }
    // Only a search at the leader decides about flags and last errors. Of the ids with this prefix, the id itself comes first.
    let around = InstanceSearch {
        created: Span {
            from: Some(view.created_at),
            to: Some(view.created_at + Duration::from_nanos(1)),
        },
        id_prefix: id.as_str().to_owned(),
        attention: wanted.attention.clone(),
        conditions: wanted.conditions.clone(),
        ..InstanceSearch::all_of(wanted.hub)
    };
    // With a limit of one, the leader would not see the end of the span, and list all flagged instances if this one is not.
    let page = client.search(around, Direction::Forwards, None, 2).await?;
    Ok(page.found.iter().any(|it| it.key == key).then_some(view))
}
