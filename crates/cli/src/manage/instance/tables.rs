//! Formats instances and histories as tables.

use longhaul_http_types::{
    ActivityHeartbeat, Failure, HistoryEvent, HistoryEventType, Intervention, InterventionAction,
    LastError, LateEvents, Orchestration, OrchestrationRow, Orchestrations, Payload, Phrase, Time,
    Why,
};

use super::super::rewind::event_names;
use super::cancel;
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::text::{cut, lasted, one_line, or_dash, readable};

/// The maximum number of characters in a cell with free text.
const CELL_MAX: usize = 60;
/// The maximum number of characters of a text that has its own line.
const LINE_MAX: usize = 2_000;
/// The maximum number of activities whose heartbeats are shown.
const HEARTBEATS_MAX: usize = 10;

/// `longhaul instance list`.
pub(super) fn list(found: &Orchestrations, wide: bool, clock: &Clock) -> Document {
    rows(&found.items, wide, clock)
}

/// Formats instances as a table with one line for each.
pub(in super::super) fn rows(items: &[OrchestrationRow], wide: bool, clock: &Clock) -> Document {
    let mut heading = vec!["INSTANCE", "NAME", "STATUS", "AGE", "LASTED"];
    let has_versions = wide
        || items
            .iter()
            .any(|row| row.version.as_ref().is_some_and(|it| !it.is_empty()));
    if has_versions {
        heading.push("VERSION");
    }
    if wide {
        heading.extend(["PARENT", "TAGS", "CUSTOM STATUS"]);
    }
    let has_failures = items.iter().any(|row| !problem(row).is_empty());
    if has_failures {
        heading.push("CAUSE");
    }
    let rows = items.iter().map(|row| {
        let mut cells = vec![
            row.instance_id.clone(),
            row.name.clone(),
            row.status.name().to_owned(),
            clock.age(row.created_at),
            row.completed_at
                .map_or("-".to_owned(), |end| lasted(row.created_at, end)),
        ];
        if has_versions {
            cells.push(or_dash(row.version.as_deref()));
        }
        if wide {
            cells.push(or_dash(row.parent.as_deref()));
            cells.push(or_dash(Some(&tags(row))));
            cells.push(cut(&or_dash(row.custom_status.as_deref()), CELL_MAX));
        }
        if has_failures {
            cells.push(problem(row));
        }
        cells
    });
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["LASTED", "AGE", "VERSION", "NAME"],
            names: &["NAME", "VERSION"],
            sentence: Some("CAUSE"),
        },
    )
}

fn heartbeat(activity: &ActivityHeartbeat, clock: &Clock) -> String {
    let ActivityHeartbeat {
        task_id,
        name,
        heartbeat,
    } = activity;
    let progress = heartbeat.progress.as_ref().map(|it| format!(": {it}"));
    let age = clock.age(heartbeat.at);
    one_line(&format!(
        "{name} (task {task_id}), {age} ago{}",
        progress.unwrap_or_default()
    ))
}

/// Returns why an instance needs attention and the error that it is retrying, or the cause of its failure, or else its cancellation.
fn problem(row: &OrchestrationRow) -> String {
    match (&row.attention, &row.last_error) {
        (Some(attention), Some(error)) if attention.name == error.step => {
            format!("{}: {}", attention.text, error.cause)
        }
        (Some(attention), _) => attention.text.clone(),
        (None, Some(error)) => format!("retrying {}: {}", error.step, error.cause),
        (None, None) => row
            .cause
            .clone()
            .or(row.failure.clone())
            .or_else(|| Some(cancel::in_short(row.cancellation.as_ref()?).to_owned()))
            .unwrap_or_default(),
    }
}

fn last_error(error: &LastError, clock: &Clock) -> String {
    let LastError {
        step,
        failures,
        cause,
        ..
    } = error;
    let at = clock.time_and_age(error.at);
    one_line(&format!("{cause}, in attempt {failures} of {step} at {at}"))
}

fn tags(row: &OrchestrationRow) -> String {
    let tags = row.tags.iter().flatten();
    let tags = tags.map(|(key, value)| format!("{key}={value}"));
    tags.collect::<Vec<_>>().join(" ")
}

/// Says which external events a finished instance has kept.
pub(super) fn late_events(events: &LateEvents) -> String {
    format!("{} kept for a rewind{}", events.kept, event_names(events))
}

/// `longhaul instance get`.
pub(super) fn one(instance: &Orchestration, why: Option<&Why>, clock: &Clock) -> Document {
    let row = &instance.row;
    let when = |time: Time| clock.time_and_age(time);
    let name = match &row.version {
        Some(version) => format!("{}, version {version}", row.name),
        None => row.name.clone(),
    };
    let mut said = vec![
        ("instance", row.instance_id.clone()),
        ("orchestration", name),
        ("task hub", instance.hub.clone()),
        ("status", row.status.name().to_owned()),
        ("created", when(row.created_at)),
    ];
    let mut add = |label, text: Option<String>| said.extend(text.map(|text| (label, text)));
    add("begins", row.scheduled_start.map(when));
    add(
        "continued",
        instance
            .continued_at
            .map(|at| format!("as new, last at {}", when(at))),
    );
    let cancellation = row.cancellation.as_ref();
    add(
        "canceled",
        cancellation.map(|it| cancel::details(it, clock)),
    );
    if let Some(intervention) = &instance.intervention {
        let (label, text) = intervened(intervention, clock);
        add(label, Some(text));
    }
    add("ended", row.completed_at.map(when));
    add("removed", instance.expires_at.map(when));
    add("parent", row.parent.clone());
    add("tags", Some(tags(row)).filter(|tags| !tags.is_empty()));
    add(
        "events",
        instance.history_events.map(|count| count.to_string()),
    );
    add(
        "late events",
        instance.late_events.as_ref().map(late_events),
    );
    let payload = |payload: &Option<Payload>| payload.as_ref().map(payload_text);
    add("input", payload(&instance.input));
    add("custom status", payload(&instance.custom_status_payload));
    for activity in instance.heartbeats.iter().take(HEARTBEATS_MAX) {
        add("heartbeat", Some(heartbeat(activity, clock)));
    }
    let more = instance.heartbeats.len().saturating_sub(HEARTBEATS_MAX);
    add(
        "heartbeat",
        (more > 0).then(|| format!("{more} more with -o json")),
    );
    add("output", payload(&instance.output));
    for (nth, cause) in causes(instance.failure_details.as_ref()).enumerate() {
        add(if nth == 0 { "failure" } else { "" }, Some(cause));
    }
    add(
        "last error",
        row.last_error.as_ref().map(|it| last_error(it, clock)),
    );
    let summary = why.map(|why| why.summary_parts.or_plain(&why.summary));
    add("why", summary.map(|it| it.for_terminal()));
    said.retain(|(_, text)| !text.is_empty());
    Document::abridged(said, &["input", "custom status", "output", "failure", ""])
}

/// Returns the label and the text of the last change from outside the instance's code.
fn intervened(intervention: &Intervention, clock: &Clock) -> (&'static str, String) {
    let label = match intervention.action {
        InterventionAction::Terminated => "terminated",
        InterventionAction::Suspended => "suspended",
        InterventionAction::Resumed => "resumed",
        InterventionAction::Rewound => "rewound",
    };
    let by = intervention
        .by
        .as_ref()
        .map(|it| Phrase::from(" by ") + Phrase::name(it));
    let reason = intervention
        .reason
        .as_ref()
        .map(|it| Phrase::from(": ") + Phrase::quote(it));
    let text = Phrase::value(clock.time_and_age(intervention.at)) + by + reason;
    (label, text.for_terminal())
}

pub(in super::super) fn payload_text(payload: &Payload) -> String {
    let text = cut(&readable(&payload.text), LINE_MAX);
    match payload.truncated {
        _ if payload.external == Some(true) => format!("{text} (stored externally)"),
        Some(true) => format!("{text} ({} bytes in all)", payload.bytes),
        _ => text,
    }
}

/// Returns a failure and its causes, one line each.
pub(in super::super) fn causes(failure: Option<&Failure>) -> impl Iterator<Item = String> {
    let chain = std::iter::successors(failure, |failure| failure.inner.as_deref());
    chain.enumerate().map(|(nth, failure)| {
        let began = if nth == 0 { "" } else { "caused by " };
        let message = cut(&failure.message, LINE_MAX);
        one_line(&format!("{began}{}: {message}", failure.kind))
    })
}

/// `longhaul instance history`: one line per event. An abridged one lacks the beginnings of turns.
pub(super) fn events(events: &[HistoryEvent], is_abridged: bool, clock: &Clock) -> Document {
    let mut text = Document::default();
    let width = clock.moment(clock.now).len();
    for event in events
        .iter()
        .filter(|it| !is_abridged || it.kind != HistoryEventType::OrchestratorStarted)
    {
        let time = event.timestamp.map(|time| clock.moment(time));
        let head = format!(
            "{:>5}  {:width$}  {:25}",
            event.index,
            or_dash(time.as_deref()),
            kind(event)
        );
        text.push(Document::entry(&head, &what(event, clock)));
    }
    text
}

fn kind(event: &HistoryEvent) -> String {
    let kind = serde_json::to_value(event.kind).expect("a text");
    kind.as_str().unwrap_or_default().to_owned()
}

/// Returns the details of an event: its number, names, ids, times, and the start of its payload or failure.
fn what(event: &HistoryEvent, clock: &Clock) -> String {
    let mut parts: Vec<String> = Vec::new();
    let number = event.scheduled_id.or(event.timer_id);
    let number = number.or((event.event_id >= 0).then_some(event.event_id));
    parts.extend(number.map(|number| format!("#{number}")));
    let texts = [
        &event.name,
        &event.version,
        &event.status,
        &event.instance_id,
        &event.entity_id,
        &event.operation,
    ];
    parts.extend(texts.into_iter().flatten().cloned());
    parts.extend(event.entities.iter().flatten().cloned());
    parts.extend(
        event
            .fire_at
            .map(|time| format!("at {}", clock.moment(time))),
    );
    if let (Some(started), Some(ended)) = (event.started_at, event.timestamp) {
        let took = ended.milliseconds() - started.milliseconds();
        parts.push(format!("(execution time: {took} ms)"));
    }
    if event.redelivered == Some(true) {
        parts.push("(may have run before)".to_owned());
    }
    let payload = event.input.as_ref().or(event.result.as_ref());
    let payload = payload.or(event.reason.as_ref());
    parts.extend(payload.map(|payload| cut(&readable(&payload.text), CELL_MAX)));
    let failure = event.failure.as_ref();
    parts.extend(failure.map(|it| cut(&format!("{}: {}", it.kind, it.message), CELL_MAX)));
    parts.join(" ")
}
