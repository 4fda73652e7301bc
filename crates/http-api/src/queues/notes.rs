//! Finds settings that are valid, but probably do not have the intended effect.

use std::time::Duration;

use longhaul_http_types::{Phrase, phrase};
use longhaul_limiter::{Change, DEFAULT_QUEUE, Definition, HubQueues, QUEUE_TAG, Rate};
use longhaul_types::WorkKind;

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
                "task hub {hub} is still paused; `longhaul hub resume {hub}` ends that",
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

fn of_queue(name: &str, definition: &Definition) -> Vec<Phrase> {
    let Definition {
        names,
        limits,
        tenant_limits,
        ..
    } = definition;
    let mut notes = Vec::new();
    let counts_instances = limits.instances.or(tenant_limits.instances).is_some();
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
            ["task hub shop is still paused; `longhaul hub resume shop` ends that"]
        );
    }
}
