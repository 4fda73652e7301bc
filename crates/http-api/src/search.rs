//! Searches over all partitions, in pages and in either direction. Each partition searches by itself and reports the
//! position that it reached. A merged page ends at the position that all partitions have reached.
//!
//! Each partition is asked for its share of the page. Only those that may have more of it are asked again.

use std::time::Duration;

use futures::future::try_join_all;
use longhaul_engine::query::{Span, TimePosition};
use longhaul_engine::search::{Condition, Direction, InstanceSearch, Order, SearchPage};
use longhaul_engine::{InstanceKey, InstanceView};
use longhaul_routing::{Router, share_of};
use longhaul_types::{Feature, HubId, InstanceId};

use crate::api_error::ApiError;
use crate::filter::Filter;
use crate::state::ApiState;

/// Maximum number of rounds for one page. After that, the page is returned even if it has few instances or none.
const ROUNDS_MAX: usize = 4;

/// One page of a search.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// Matching instances in order, at most as many as requested.
    pub(crate) views: Vec<InstanceView>,
    /// Position from which the search continues; `None` if it is complete.
    pub(crate) next: Option<TimePosition>,
}

/// Searches for instances beyond a position. Stops after `limit` matches, at the end, or after [`ROUNDS_MAX`] rounds.
pub(crate) async fn search(
    router: &Router,
    wanted: &InstanceSearch,
    direction: Direction,
    beyond: Option<TimePosition>,
    limit: usize,
) -> Result<Found, ApiError> {
    check_supported(router, wanted)?;
    let homes = router.all();
    let share = share_of(limit, homes.len());
    let asked = homes
        .iter()
        .map(|client| client.search(wanted.clone(), direction, beyond.clone(), share));
    let mut pages = try_join_all(asked).await?;
    for _ in 1..ROUNDS_MAX {
        let missing = missing(&pages, wanted.order, direction, limit);
        let short = homes
            .iter()
            .zip(&mut pages)
            .zip(missing)
            .filter(|(_, missing)| *missing > 0);
        let asked = short.map(|((client, page), missing)| async move {
            let beyond = page.reached.clone();
            let more = client
                .search(wanted.clone(), direction, beyond, missing)
                .await;
            more.map(|more| {
                page.found.extend(more.found);
                page.reached = more.reached;
            })
        });
        if try_join_all(asked).await?.is_empty() {
            break;
        }
    }
    Ok(merge(pages, wanted.order, direction, limit))
}

/// Rejects a search for cancellations while some leaders may not understand it.
fn check_supported(router: &Router, wanted: &InstanceSearch) -> Result<(), ApiError> {
    let terms = [Condition::Canceled, Condition::Canceled.negated()];
    if wanted.conditions.iter().any(|it| terms.contains(it)) {
        router.require(Feature::Cancellation)?;
    }
    Ok(())
}

/// Returns for each partition how many further matches of it can be among the first `limit`.
fn missing(pages: &[SearchPage], order: Order, direction: Direction, limit: usize) -> Vec<usize> {
    let views = pages.iter().flat_map(|page| &page.found);
    let mut positions: Vec<TimePosition> = views.map(|view| order.position(view)).collect();
    positions.sort_unstable();
    let up_to = |reached: &TimePosition| match direction {
        Direction::Forwards => positions.partition_point(|it| it <= reached),
        Direction::Backwards => positions.len() - positions.partition_point(|it| it < reached),
    };
    let missing = pages.iter().map(|page| {
        page.reached
            .as_ref()
            .map_or(0, |it| limit.saturating_sub(up_to(it)))
    });
    missing.collect()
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
    let mut next = None;
    for _ in 0..limit.div_ceil(VISITED_AT_ONCE) {
        let found = search(router, wanted, Direction::Backwards, next, VISITED_AT_ONCE).await?;
        found.views.iter().for_each(&mut take);
        next = found.next;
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

/// Merges the pages of all partitions from one round.
fn merge(pages: Vec<SearchPage>, order: Order, direction: Direction, limit: usize) -> Found {
    let position = |view: &InstanceView| order.position(view);
    let is_before = |a: &TimePosition, b: &TimePosition| match direction {
        Direction::Forwards => a < b,
        Direction::Backwards => a > b,
    };
    // Drop matches beyond the position of the slowest partition, because it may have more matches before them.
    let reached = pages.iter().filter_map(|it| it.reached.clone());
    let end = reached.reduce(|a, b| if is_before(&b, &a) { b } else { a });
    let mut views: Vec<InstanceView> = pages.into_iter().flat_map(|it| it.found).collect();
    views.retain(|view| {
        end.as_ref()
            .is_none_or(|end| !is_before(end, &position(view)))
    });
    views.sort_by(|a, b| {
        let order = position(a).cmp(&position(b));
        match direction {
            Direction::Forwards => order,
            Direction::Backwards => order.reverse(),
        }
    });
    let has_more = views.len() > limit;
    views.truncate(limit);
    let next = match has_more {
        true => views.last().map(&position),
        false => end,
    };
    Found { views, next }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::Status;
    use longhaul_types::{ExecutionId, Timestamp};

    use super::*;

    fn at(seconds: i64) -> TimePosition {
        TimePosition {
            at: Timestamp { seconds, nanos: 0 },
            id: InstanceId::trusted(seconds.to_string()),
        }
    }

    fn view(seconds: i64) -> InstanceView {
        let TimePosition { at, id } = at(seconds);
        InstanceView {
            key: InstanceKey::new(HubId(1), id),
            name: "A".into(),
            version: None,
            execution: ExecutionId::new("e"),
            status: Status::Running,
            created_at: at,
            updated_at: at,
            completed_at: None,
            scheduled_start: None,
            input: None,
            output: None,
            failure: None,
            custom_status: None,
            tags: None,
            parent: None,
            ties: None,
            cancellation: None,
        }
    }

    fn partition(found: &[i64], reached: Option<i64>) -> SearchPage {
        SearchPage {
            found: found.iter().copied().map(view).collect(),
            reached: reached.map(at),
        }
    }

    #[test]
    fn only_partitions_that_have_stopped_within_the_page_are_asked_again() {
        let pages = [
            partition(&[9, 8], Some(8)),
            partition(&[7, 2], Some(2)),
            partition(&[6], None),
        ];
        assert_eq!(
            missing(&pages, Order::Created, Direction::Backwards, 4),
            [2, 0, 0]
        );
        assert_eq!(
            missing(&pages, Order::Created, Direction::Backwards, 9),
            [7, 4, 0]
        );
        let pages = [partition(&[1, 2], Some(2)), partition(&[3, 9], Some(9))];
        assert_eq!(
            missing(&pages, Order::Created, Direction::Forwards, 3),
            [1, 0]
        );
    }

    #[test]
    fn merged_pages_end_where_the_slowest_partition_stopped() {
        // Pages of the partitions and the limit; the expected matches, and the expected position of the next page.
        type Case = (Vec<SearchPage>, usize, &'static [i64], Option<i64>);
        let cases: [Case; 5] = [
            (
                vec![partition(&[9, 5], None), partition(&[7], None)],
                9,
                &[9, 7, 5],
                None,
            ),
            (
                vec![partition(&[9, 5], None), partition(&[7], None)],
                2,
                &[9, 7],
                Some(7),
            ),
            (
                vec![partition(&[9, 5], Some(5)), partition(&[8], Some(7))],
                9,
                &[9, 8],
                Some(7),
            ),
            (
                vec![partition(&[], Some(4)), partition(&[3], None)],
                9,
                &[],
                Some(4),
            ),
            (vec![], 9, &[], None),
        ];
        for (pages, limit, expected, next) in cases {
            let found = merge(pages, Order::Created, Direction::Backwards, limit);
            let seconds: Vec<i64> = found.views.iter().map(|it| it.created_at.seconds).collect();
            assert_eq!(seconds, expected);
            assert_eq!(found.next, next.map(at));
        }
        let forwards = merge(
            vec![partition(&[1, 6], Some(6)), partition(&[2], Some(4))],
            Order::Created,
            Direction::Forwards,
            9,
        );
        let seconds: Vec<i64> = forwards
            .views
            .iter()
            .map(|it| it.created_at.seconds)
            .collect();
        assert_eq!((seconds, forwards.next), (vec![1, 2], Some(at(4))));
    }
}
