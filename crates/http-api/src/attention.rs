//! Shows which instances need attention, from what the leaders of their partitions know.

use std::cmp::Reverse;

use longhaul_engine::InstanceView;
use longhaul_engine::attention::{Flag, Reason, Summary};
use longhaul_http_types::{
    Attention, AttentionGroup, AttentionReason, OrchestrationRow, RowAttention, Time,
};
use longhaul_types::HubId;

use crate::filter;
use crate::render;
use crate::state::Dashboard;

/// Maximum number of groups in an answer.
const GROUPS_MAX: usize = 100;

/// Both types list the reasons in the same order.
pub(crate) fn reason(reason: Reason) -> AttentionReason {
    AttentionReason::ALL[reason as usize]
}

/// Returns the groups of the task hubs that `name_of` names, by reason, and the largest first.
pub fn groups(summary: &Summary, name_of: impl Fn(HubId) -> Option<String>) -> Vec<AttentionGroup> {
    let mut groups = Vec::new();
    for ((hub, of), names) in &summary.reasons {
        let (Some(hub), reason) = (name_of(*hub), reason(*of)) else {
            continue;
        };
        groups.extend(names.groups.iter().map(|(name, group)| AttentionGroup {
            hub: Some(hub.clone()),
            reason,
            name: name.to_string(),
            text: reason.text(name),
            remedy: reason.remedy(name),
            count: group.count,
            since: render::time(group.first.0),
            instance_id: group.first.1.as_str().to_owned(),
            q: filter::attention_term(reason, name),
        }));
    }
    groups.sort_by_key(|group| (group.reason, Reverse(group.count)));
    groups
}

/// Converts the part of a summary whose task hubs `name_of` names. If there are too many groups, it keeps the largest.
pub(crate) fn shown(
    summary: &Summary,
    as_of: Time,
    name_of: impl Fn(HubId) -> Option<String>,
) -> Attention {
    let named = summary
        .reasons
        .iter()
        .filter(|((hub, _), _)| name_of(*hub).is_some());
    let total = named.map(|(_, names)| names.total).sum();
    let mut groups = groups(summary, name_of);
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

/// Converts instances to the rows of a list, each with its reason for attention.
pub(crate) async fn rows(dashboard: &Dashboard, views: &[InstanceView]) -> Vec<OrchestrationRow> {
    let live = views.iter().filter(|view| !view.status.is_terminal());
    let keys = Vec::from_iter(live.map(|view| view.key.clone()));
    let flags = dashboard.router().flags(&keys).await;
    let row = |view: &InstanceView| OrchestrationRow {
        attention: flags.get(&view.key).map(of_row),
        ..render::row(view)
    };
    views.iter().map(row).collect()
}

fn of_row(flag: &Flag) -> RowAttention {
    let reason = reason(flag.reason);
    RowAttention {
        reason,
        name: flag.name.to_string(),
        text: reason.text(&flag.name),
        since: render::time(flag.since),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engine_and_the_api_list_the_same_reasons() {
        for it in Reason::ALL {
            assert_eq!(format!("{:?}", reason(it)), format!("{it:?}"));
        }
    }
}
