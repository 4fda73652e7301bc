//! Finds settings that are valid, but probably do not have the intended effect.

use std::time::Duration;

use longhaul_http_types::{Phrase, phrase};
use longhaul_limiter::{
    Change, DEFAULT_QUEUE, Definition, HubQueues, Limits, QUEUE_TAG, Rate, TenantKey,
};
use longhaul_proto::admin::v1::WorkerStream;
use longhaul_types::WorkKind;
use longhaul_work_reports::streams::has_name;

/// A first item that may wait for longer than this is worth a note.
const FIRST_WAIT_MAX: Duration = Duration::from_secs(10);

/// Returns the notes that are new after a change.
pub(super) fn of(hub: &str, before: &HubQueues, change: &Change) -> Vec<Phrase> {
    let (hub, mut notes) = (Phrase::name(hub), Vec::new());
    for (name, after) in &change.queues {
        let Some(after) = after else { continue };
        let earlier = before.get(name).map(|it| &it.definition);
        let known = earlier.map(|it| of_queue(name, it)).unwrap_or_default();
        let new = of_queue(name, after)
            .into_iter()
            .filter(|it| !known.contains(it));
        let name = Phrase::name(name);
        notes.extend(new.map(|note| phrase!("task queue {name} {note}", name, note)));
        let resumes = after.pause.is_none() && earlier.is_some_and(|it| it.pause.is_some());
        if resumes && before.pause().is_some() {
            notes.push(phrase!(
                "task hub {hub} is still paused; resume it with `longhaul hub resume {hub}`",
                hub
            ));
        }
    }
    let paused = before.all().filter(|it| it.definition.pause.is_some());
    let resumes_hub = change.pause == Some(None);
    notes.extend(
        paused
            .filter(|_| resumes_hub)
            .map(|it| Phrase::from("task queue ") + Phrase::name(&it.name) + " is still paused"),
    );
    notes
}

/// Returns a note for each name that a change adds and no worker accepts. Without workers, nothing is known about the names.
pub(super) fn of_unknown_names(
    before: &HubQueues,
    change: &Change,
    streams: &[WorkerStream],
) -> Vec<Phrase> {
    let mut notes = Vec::new();
    for (queue, after) in change.queues.iter().filter(|_| !streams.is_empty()) {
        for kind in WorkKind::ALL {
            let earlier = before
                .get(queue)
                .map(|it| &it.definition.names[kind as usize]);
            let names = after.iter().flat_map(|it| &it.names[kind as usize]);
            let added = names
                .filter(|name| !name.contains('*') && earlier.is_none_or(|it| !it.contains(name)));
            let unknown =
                added.filter(|name| !streams.iter().any(|stream| has_name(stream, kind, name)));
            notes.extend(unknown.map(|name| {
                phrase!(
                    "task queue {queue} lists {name}, which no connected worker has; check its spelling",
                    queue = Phrase::name(queue),
                    name = Phrase::name(name)
                )
            }));
        }
    }
    notes
}

fn of_queue(name: &str, definition: &Definition) -> Vec<Phrase> {
    let Definition {
        names,
        limits,
        tenant_limits,
        ..
    } = definition;
    let mut notes = Vec::new();
    let counts_instances = has_limit(definition, |it| it.instances);
    if name != DEFAULT_QUEUE {
        let tag = Phrase::from(QUEUE_TAG) + "=" + Phrase::name(name);
        if names.iter().all(Vec::is_empty) {
            notes.push(phrase!(
                "lists no names, so it takes only work with the tag {tag}",
                tag
            ));
        } else if counts_instances && names[WorkKind::Orchestration as usize].is_empty() {
            notes.push(phrase!(
                "lists no orchestrations, so it counts only instances with the tag {tag}",
                tag
            ));
        }
    }
    notes.extend(without_effect(definition));
    notes.extend(definition.max_deliveries.and_then(of_deliveries));
    let with_comma = names.iter().flatten().filter(|it| it.contains(','));
    notes.extend(with_comma.map(Phrase::name).map(|name| {
        phrase!(
            "takes {name} as one name; to give several, write a list of them",
            name
        )
    }));
    let interval = |rate: Rate| Duration::from_secs(rate.per_second().recip().round() as u64);
    let slowest = limits
        .rate
        .into_iter()
        .chain(tenant_limits.rate)
        .map(interval)
        .max();
    if let Some(wait) = slowest.filter(|it| *it > FIRST_WAIT_MAX) {
        let wait = Phrase::value(humantime::format_duration(wait));
        notes.push(phrase!(
            "may hold back its first item for {wait}, because a rate begins without a saved burst",
            wait
        ));
    }
    notes
}

/// Returns whether the task queue or any of its tenants has this limit.
fn has_limit(definition: &Definition, limit: impl Fn(&Limits) -> Option<u32>) -> bool {
    let own = definition.tenants.values().map(|it| &it.limits);
    let mut all = [&definition.limits, &definition.tenant_limits]
        .into_iter()
        .chain(own);
    all.any(|it| limit(it).is_some())
}

/// Returns the notes about settings that have no effect on a kind of work that the task queue lists.
fn without_effect(definition: &Definition) -> Vec<Phrase> {
    let [orchestrations, activities, entities] =
        definition.names.each_ref().map(|it| !it.is_empty());
    // With activities in its lists, these settings are likely meant for those.
    let only_instances = orchestrations && !activities;
    let counts_instances = has_limit(definition, |it| it.instances);
    let limits_fan_outs = definition.tenant == Some(TenantKey::Instance);
    let may_mean_instances =
        has_limit(definition, |it| it.concurrency) && !counts_instances && !limits_fan_outs;
    let (times_out, counts_deliveries) =
        (definition.times_out(), definition.max_deliveries.is_some());
    let by_tag = matches!(definition.tenant, Some(TenantKey::Tag(_)));
    let notes = [
        (
            only_instances && may_mean_instances,
            "limits how many activities of its orchestrations run at a time; the setting instances limits the orchestrations themselves",
        ),
        (
            only_instances && times_out,
            "times out the activities of its orchestrations, and not their instances",
        ),
        (
            only_instances && counts_deliveries,
            "fails only activities that are delivered too often; a turn of an orchestration is parked instead",
        ),
        (
            entities && orchestrations && counts_instances,
            "does not count entities as instances; its concurrency limits how many of them run at a time",
        ),
        (
            entities && by_tag,
            "has all its entities in one tenant, because entities have no tags; a tenant by id-prefix comes from their keys",
        ),
        (
            entities && times_out,
            "does not time out operations of entities; the setting work_items.entity_lease_max offers them to another worker after a time",
        ),
        (
            entities && counts_deliveries,
            "does not fail operations of entities that are delivered too often; they are offered again one by one, and then parked",
        ),
    ];
    let notes = notes.into_iter().filter(|(applies, _)| *applies);
    notes.map(|(_, note)| Phrase::from(note)).collect()
}

fn of_deliveries(max: u32) -> Option<Phrase> {
    match max {
        1 => Some("fails all activities of a worker that is lost, also those that have not caused the loss".into()),
        2 => Some("runs the activities of a lost worker one at a time on each worker, because their second delivery is their last".into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use longhaul_limiter::Pause;
    use serde_json::{Value, json};

    use super::*;

    fn of(hub: &str, before: &HubQueues, change: &Change) -> Vec<String> {
        super::of(hub, before, change)
            .iter()
            .map(Phrase::plain)
            .collect()
    }

    use crate::queues::settings::patched;

    fn setting(name: &str, settings: &Value, pause: Option<Pause>) -> Change {
        let definition = Definition {
            pause,
            ..Definition::default()
        };
        let definition = patched(&definition, settings).expect("valid");
        Change {
            queues: [(name.into(), Some(definition))].into(),
            pause: None,
        }
    }

    #[test]
    fn a_doubtful_setting_gets_a_note_once() {
        for (name, settings, expected) in [
            ("bank", json!({"activities": ["Pay"], "rate": "6/m"}), None),
            ("default", json!({"instances": 1}), None),
            (
                "bank",
                json!({"orchestrations": ["Pay"], "instances": 1}),
                None,
            ),
            (
                "bank",
                json!({"activities": ["Pay"], "maxDeliveries": 1}),
                Some("have not caused the loss"),
            ),
            (
                "bank",
                json!({"activities": ["Pay"], "maxDeliveries": 2}),
                Some("one at a time"),
            ),
            (
                "bank",
                json!({"orchestrations": ["Pay"], "activities": ["Fee"], "timeout": "2m"}),
                None,
            ),
            (
                "bank",
                json!({"orchestrations": ["Pay"], "entities": ["account"], "instances": 1}),
                Some("does not count entities"),
            ),
            (
                "bnak",
                json!({"concurrency": 1}),
                Some("only work with the tag DTS_TaskQueue=bnak"),
            ),
            (
                "bank",
                json!({"activities": ["Pay"], "instances": 1}),
                Some("lists no orchestrations"),
            ),
            (
                "bank",
                json!({"activities": ["Pay,Refund"]}),
                Some("as one name"),
            ),
            (
                "bank",
                json!({"activities": ["Pay"], "rate": "2/h"}),
                Some("first item for 30m,"),
            ),
        ] {
            let (empty, change) = (HubQueues::default(), setting(name, &settings, None));
            let notes = of("shop", &empty, &change);
            assert_eq!(
                notes.len(),
                usize::from(expected.is_some()),
                "{settings}: {notes:?}"
            );
            assert!(
                notes
                    .iter()
                    .zip(expected)
                    .all(|(note, part)| note.contains(part)),
                "{notes:?}"
            );
            assert_eq!(of("shop", &empty.changed(change.clone()), &change), [""; 0]);
        }
    }

    /// The dispatcher's tests have the same table for the effects.
    #[test]
    fn a_setting_without_an_effect_on_a_kind_of_work_gets_a_note() {
        const NO_INSTANCES: &str = "lists no orchestrations";
        let by_id = |name: &str, value: Value| json!({"tenant": "id-prefix::", name: value});
        for (settings, expected) in [
            (json!({"concurrency": 1}), ["the setting instances", "", ""]),
            (json!({"rate": "1/s"}), [""; 3]),
            (json!({"rate": "1/s", "burst": 3}), [""; 3]),
            (json!({"instances": 1}), ["", NO_INSTANCES, NO_INSTANCES]),
            (by_id("tenantRate", json!("1/s")), [""; 3]),
            (json!({"tenant": "tag:customer"}), ["", "", "have no tags"]),
            (
                json!({"tenant": "instance", "tenantConcurrency": 1}),
                [""; 3],
            ),
            (
                by_id("tenantConcurrency", json!(1)),
                ["the setting instances", "", ""],
            ),
            (
                by_id("tenantInstances", json!(1)),
                ["", NO_INSTANCES, NO_INSTANCES],
            ),
            (
                by_id("tenants", json!({"acme": {"instances": 1}})),
                ["", NO_INSTANCES, NO_INSTANCES],
            ),
            (json!({"priority": 1}), [""; 3]),
            (
                json!({"timeout": "2m"}),
                ["not their instances", "", "entity_lease_max"],
            ),
            (
                json!({"maxDeliveries": 3}),
                ["parked instead", "", "one by one"],
            ),
        ] {
            for (list, part) in ["orchestrations", "activities", "entities"]
                .into_iter()
                .zip(expected)
            {
                let mut settings = settings.clone();
                settings[list] = json!(["job"]);
                let notes = of(
                    "shop",
                    &HubQueues::default(),
                    &setting("jobs", &settings, None),
                );
                let is_right = notes.len() == usize::from(!part.is_empty())
                    && notes.iter().all(|it| it.contains(part));
                assert!(is_right, "{settings}: {notes:?}");
            }
        }
    }

    #[test]
    fn a_resume_names_the_pause_that_remains() {
        let (settings, pause) = (json!({"activities": ["Pay"]}), Some(Pause::default()));
        let both = Change {
            pause: Some(pause.clone()),
            ..setting("bank", &settings, pause)
        };
        let both = HubQueues::default().changed(both);
        let of_hub = Change {
            pause: Some(None),
            ..Change::default()
        };
        assert_eq!(
            of("shop", &both, &of_hub),
            ["task queue bank is still paused"]
        );
        let notes = of("shop", &both, &setting("bank", &settings, None));
        assert_eq!(
            notes,
            ["task hub shop is still paused; resume it with `longhaul hub resume shop`"]
        );
    }
}
