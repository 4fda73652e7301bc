//! Groups the instances that need attention, in the terms of the HTTP API.

use std::cmp::Reverse;

use longhaul_engine::attention::{Reason, Summary};
use longhaul_http_types::{AttentionGroup, AttentionReason, Time};
use longhaul_types::HubId;

/// Converts a reason. Both types list the reasons in the same order.
#[must_use]
pub fn reason(reason: Reason) -> AttentionReason {
    AttentionReason::ALL[reason as usize]
}

/// Returns the groups of the task hubs that `name_of` names, by reason, and the largest first.
pub fn groups(summary: &Summary, name_of: impl Fn(HubId) -> Option<String>) -> Vec<AttentionGroup> {
    let mut groups = Vec::new();
    for ((hub, of), names) in &summary.reasons {
        let (Some(hub), reason) = (name_of(*hub), reason(*of)) else {
            continue;
        };
        for (name, group) in &names.groups {
            let (text, remedy) = (reason.text(name), reason.remedy(name));
            groups.push(AttentionGroup {
                hub: Some(hub.clone()),
                reason,
                name: name.to_string(),
                text: text.plain(),
                text_parts: text,
                remedy: remedy.plain(),
                remedy_parts: remedy,
                count: group.count,
                since: Time::new(group.first.0.seconds, group.first.0.nanos),
                instance_id: group.first.1.as_str().to_owned(),
                q: filter_term(reason, name),
            });
        }
    }
    groups.sort_by_key(|group| (group.reason, Reverse(group.count)));
    groups
}

/// Returns the term of a filter that selects the instances with a reason and a name.
#[must_use]
pub fn filter_term(reason: AttentionReason, name: &str) -> String {
    let is_plain = !name.is_empty()
        && name
            .chars()
            .all(|it| it.is_alphanumeric() || "._-".contains(it));
    if is_plain {
        return format!("attention:{}={name}", reason.name());
    }
    let escaped = name.replace('\\', "\\\\").replace('"', "\\\"");
    format!("attention:{}=\"{escaped}\"", reason.name())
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
