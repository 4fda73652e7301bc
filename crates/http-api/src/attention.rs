//! Shows which instances need attention, from what the leaders of their partitions know.

use std::cmp::Reverse;

use longhaul_engine::InstanceView;
use longhaul_engine::attention::{Flag, Summary};
use longhaul_engine::cause::Cause;
use longhaul_engine::history::retries;
use longhaul_http_types::{Attention, LastError, OrchestrationRow, RowAttention, Time};
use longhaul_proto::admin::v1::Work;
use longhaul_types::HubId;
use longhaul_work_reports::attention::{groups, reason};

use crate::render;
use crate::state::ApiState;

/// Maximum number of groups in a response.
const GROUPS_MAX: usize = 100;

/// Converts the part of a summary whose task hubs `name_of` names. If there are too many groups, it keeps the largest.
pub(crate) fn shown(
    summary: &Summary,
    work: &Work,
    as_of: Time,
    name_of: impl Fn(HubId) -> Option<String>,
) -> Attention {
    let named = summary
        .reasons
        .iter()
        .filter(|((hub, _), _)| name_of(*hub).is_some());
    let total = named.map(|(_, names)| names.total).sum();
    let mut groups = groups(summary, work, name_of);
    groups.sort_by_key(|group| Reverse(group.count));
    groups.truncate(GROUPS_MAX);
    groups.sort_by_key(|group| group.reason);
    Attention {
        as_of,
        total,
        complete: !summary.is_partial,
        groups,
    }
}

/// Converts instances to the rows of a list, each with its reason for attention and its last error.
pub(crate) async fn rows(api: &ApiState, views: &[InstanceView]) -> Vec<OrchestrationRow> {
    let live = views.iter().filter(|view| !view.status.is_terminal());
    let keys = Vec::from_iter(live.map(|view| view.key.clone()));
    let router = api.router();
    let (flags, errors) = tokio::join!(router.flags(&keys), router.last_errors(&keys));
    let row = |view: &InstanceView| OrchestrationRow {
        attention: flags.get(&view.key).map(of_row),
        last_error: errors.get(&view.key).map(last_error),
        ..render::row(view)
    };
    views.iter().map(row).collect()
}

fn last_error(error: &retries::LastError) -> LastError {
    let cause = Cause::of(&error.failure);
    LastError {
        step: error.step.to_string(),
        failures: error.failures,
        at: render::time(error.at),
        cause: cause.as_ref().map(Cause::in_short).unwrap_or_default(),
        error_type: cause.as_ref().and_then(render::error_type),
    }
}

fn of_row(flag: &Flag) -> RowAttention {
    let reason = reason(flag.reason);
    RowAttention {
        reason,
        name: flag.name.to_string(),
        text: reason.text(&flag.name).plain(),
        since: render::time(flag.since),
    }
}
