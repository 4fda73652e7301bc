//! Finds the causes of recent failures in the stored state, which restarts do not change.

use std::cmp::Reverse;

use futures::future::join_all;
use longhaul_engine::Status;
use longhaul_engine::query::{Span, StatusSet};
use longhaul_engine::search::{InstanceSearch, Order, Parent};
use longhaul_http_types::Cause;

use crate::api_error::ApiError;
use crate::breakdown::{CauseCounts, add_steps};
use crate::render;
use crate::search;
use crate::state::{ApiState, Hub};

/// Maximum number of causes.
const CAUSES_MAX: usize = 10;
/// Number of instances of a task hub after which the search stops.
const VISITED_MAX: usize = 2_000;

/// Returns the causes of failures in these task hubs in the last minutes, the most frequent first. Leaves out task hubs that
/// cannot be searched, so that the rest of a page does not depend on them; `None` if nothing was found for that reason.
pub(crate) async fn causes(api: &ApiState, hubs: &[Hub], minutes: u32) -> Option<Vec<Cause>> {
    let of_hubs = hubs.iter().map(|hub| async move {
        let found = find(api, hub, minutes);
        let causes = api.recent_causes();
        causes.get_sparingly((hub.id, minutes), found).await
    });
    let found = join_all(of_hubs).await;
    let is_complete = found.iter().all(Result::is_ok);
    let mut causes: Vec<Cause> = found.into_iter().flatten().flatten().collect();
    causes.sort_by_key(|cause| Reverse((cause.count, cause.last)));
    causes.truncate(CAUSES_MAX);
    (is_complete || !causes.is_empty()).then_some(causes)
}

async fn find(api: &ApiState, hub: &Hub, minutes: u32) -> Result<Vec<Cause>, ApiError> {
    let to = api.now();
    let (now, nanos) = to.parts();
    let from = longhaul_http_types::Time::new(now - i64::from(minutes) * 60, nanos);
    let wanted = InstanceSearch {
        statuses: StatusSet::NONE.with(Status::Failed),
        ended: Span {
            from: Some(render::timestamp(from)),
            to: Some(render::timestamp(to)),
        },
        order: Order::Ended,
        // A failed child usually fails its parent for the same reason.
        parent: Parent::None,
        ..InstanceSearch::all_of(hub.id)
    };
    let mut counts = CauseCounts::default();
    let visited = search::visit(api.router(), &wanted, VISITED_MAX, |view| counts.add(view));
    let reached = visited.await?;
    let from = reached.map_or(from, |it| counts.keep_after(Order::Ended, it.at));
    // The result is cached, so its filters name the period by fixed times.
    let scope = format!("root:true ended>{from} ended<{to}");
    let mut causes = counts.causes(Some(&hub.name), &scope);
    causes.truncate(CAUSES_MAX);
    add_steps(api, hub.id, &mut causes).await;
    Ok(causes)
}
