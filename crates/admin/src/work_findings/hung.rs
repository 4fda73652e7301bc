//! Finds the workers whose slots are occupied by activities that the server no longer waits for.

use std::cmp::Reverse;
use std::time::Duration;

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;
use longhaul_work_reports::streams;

use super::{NAMES_MAX, warning};

/// How long slots may be occupied. Many activities end by themselves soon after a timeout or a termination.
const OCCUPIED_MAX: Duration = Duration::from_secs(60);

/// The same for a worker that can take no other activity.
const BLOCKED_MAX: Duration = Duration::from_secs(5);

/// Returns the findings about one task hub, beginning with the most serious.
pub(super) fn findings(work: &wire::Work, hub_id: u32, hub: &str) -> Vec<wire::Finding> {
    let of_hub = work.streams.iter().filter(|it| it.hub_id == hub_id);
    let mut found = Vec::from_iter(of_hub.filter_map(|it| finding(work, it, hub)));
    found.sort_by_key(|it| Reverse(it.severity == i32::from(wire::Severity::Warning)));
    found.truncate(NAMES_MAX);
    found
}

fn finding(work: &wire::Work, stream: &wire::WorkerStream, hub: &str) -> Option<wire::Finding> {
    let oldest = stream.oldest_occupied.first()?;
    let age = Duration::from_secs(oldest.age_ms / 1_000);
    let is_blocked =
        stream.released || streams::capacity(work, stream, WorkKind::Activity).window == 0;
    let (severity, age_max, effect) = match is_blocked {
        true => (
            wire::Severity::Warning,
            BLOCKED_MAX,
            "; it gets no other activities",
        ),
        false => (wire::Severity::Note, OCCUPIED_MAX, ""),
    };
    if age < age_max {
        return None;
    }
    let activities = match stream.occupied {
        1 => "1 activity".into(),
        count => phrase!("{count} activities", count),
    };
    let what = phrase!(
        "in task hub {hub}, worker {worker}{address} has not returned {activities} after a timeout, termination or release; the oldest, of \
         instance {instance}, is overdue by {age}{effect}",
        hub = Phrase::name(hub),
        worker = Phrase::name(streams::label(stream)),
        address = (!stream.address.is_empty())
            .then(|| Phrase::from(" at ") + Phrase::name(&stream.address)),
        activities,
        instance = Phrase::name(&oldest.instance),
        age = Phrase::value(humantime::format_duration(age)),
        effect,
    );
    let advice = "restart that worker, because the server cannot stop its activities; an activity that sends heartbeats is told to stop";
    Some(wire::Finding {
        severity: severity.into(),
        ..warning(hub, FindingKind::WorkerHung, what, advice)
    })
}

#[cfg(test)]
mod tests {
    use wire::Severity::{Note, Warning};

    use super::*;

    #[test]
    fn a_worker_is_named_sooner_if_it_can_take_nothing_else() {
        for (window, released, seconds, expected) in [
            (0, false, 4, None),
            (0, false, 5, Some(Warning)),
            (1, false, 59, None),
            (1, false, 60, Some(Note)),
            (1, true, 5, Some(Warning)),
        ] {
            let stream = wire::WorkerStream {
                worker_id: "encoder-2".to_owned(),
                windows: vec![9, window, 9],
                occupied: 2,
                oldest_occupied: vec![wire::OccupiedSlot {
                    instance: "video".to_owned(),
                    age_ms: seconds * 1_000,
                }],
                released,
                ..Default::default()
            };
            let work = wire::Work {
                streams: vec![stream],
                ..Default::default()
            };
            let found = findings(&work, 0, "media").pop();
            assert_eq!(found.as_ref().map(wire::Finding::severity), expected);
            assert!(found.is_none_or(|it| it.what.contains("worker encoder-2 has not returned 2")));
            assert_eq!(findings(&work, 1, "other"), []);
        }
    }
}
