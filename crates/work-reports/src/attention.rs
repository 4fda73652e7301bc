//! Groups the instances that need attention, in the terms of the HTTP API.

use std::cmp::Reverse;

use longhaul_engine::attention::{Reason, Summary};
use longhaul_http_types::{AttentionGroup, AttentionReason, Phrase, Time};
use longhaul_proto::admin::v1::Work;
use longhaul_types::HubId;

use crate::advice;

/// Maximum number of versions that the remedy of a group names.
const VERSIONS_MAX: usize = 3;

/// Converts a reason. Both types list the reasons in the same order.
#[must_use]
pub fn reason(reason: Reason) -> AttentionReason {
    AttentionReason::ALL[reason as usize]
}

/// Returns the groups of the task hubs that `name_of` names, by reason, and the largest first. `work` shows whether a missing
/// worker is a matter of versions.
pub fn groups(
    summary: &Summary,
    work: &Work,
    name_of: impl Fn(HubId) -> Option<String>,
) -> Vec<AttentionGroup> {
    let mut groups = Vec::new();
    for ((hub_id, of), names) in &summary.reasons {
        let (Some(hub), reason) = (name_of(*hub_id), reason(*of)) else {
            continue;
        };
        for (name, group) in &names.groups {
            let (text, remedy) = (reason.text(name), remedy(reason, *hub_id, name, work));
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

/// Returns the remedy for a group. If workers have its name in other versions, that is the advice that `why` gives.
fn remedy(reason: AttentionReason, hub: HubId, name: &str, work: &Work) -> Phrase {
    if reason != AttentionReason::NoWorker {
        return reason.remedy(name);
    }
    let rows = work.waiting.iter();
    let rows = rows.filter(|it| it.hub_id == hub.0 && it.name == name);
    let advice = rows.filter_map(|it| advice::for_other_version(it, &work.streams));
    let advice = Phrase::join(advice.take(VERSIONS_MAX), "; ");
    match advice.is_empty() {
        true => reason.remedy(name),
        false => advice,
    }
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
    use longhaul_proto::admin::v1::{StreamFilter, StreamFilters, WaitingWork, WorkerStream};

    use super::*;

    #[test]
    fn the_remedy_names_the_version_if_workers_have_only_other_versions() {
        let worker = |hub_id, name: &str| WorkerStream {
            hub_id,
            filters: Some(StreamFilters {
                orchestrations: vec![StreamFilter {
                    name: name.to_owned(),
                    versions: vec!["2.0".to_owned()],
                }],
                ..StreamFilters::default()
            }),
            ..WorkerStream::default()
        };
        let waiting = [None, Some("1.0"), Some("2.0")].map(|version| WaitingWork {
            hub_id: 1,
            name: "Order".to_owned(),
            version: version.map(str::to_owned),
            queued: 1,
            ..WaitingWork::default()
        });
        let with = |worker| {
            let work = Work {
                streams: vec![worker],
                waiting: waiting.to_vec(),
                ..Work::default()
            };
            remedy(AttentionReason::NoWorker, HubId(1), "Order", &work).plain()
        };
        assert_eq!(
            with(worker(1, "order")),
            "run a worker that accepts Order without a version, and give new instances a version; \
             run a worker that has Order in version 1.0 until its instances have finished"
        );
        for other in [worker(1, "Refund"), worker(2, "Order")] {
            assert!(with(other).starts_with("start a worker that has registered Order"));
        }
    }

    #[test]
    fn the_engine_and_the_api_list_the_same_reasons() {
        for it in Reason::ALL {
            assert_eq!(format!("{:?}", reason(it)), format!("{it:?}"));
        }
    }
}
