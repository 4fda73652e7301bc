//! Shortens histories for readers that need their structure, but not their payloads.
//!
//! An outline has the same events at the same indexes, and they decode as usual:
//!
//! | part of an event | in the outline |
//! |---|---|
//! | a long input or result of a step | its beginning and a hash, so that equal payloads stay equal and others differ |
//! | a long failure of a step | the beginnings of its error and of the innermost cause |
//! | the tags of a large step | only those of the SDKs, such as the display name |
//! | the start and the end of the execution, and the reasons of operators | unchanged |
//!
//! An outline is only for reading. It must never be stored or sent to a worker.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_128;

use super::fields::{Field, Fields};
use super::read::{kind_of, raised_input};
use super::wire::{put_bytes, put_string_value};
use super::{Frames, classic, failure, frame};
use crate::cancel::events::is_notice;

/// Number of characters at the beginning of a payload that stay the same.
pub const PAYLOAD_CHARS: usize = 161;

/// Events and payloads of up to this many bytes stay whole.
const SHORT_BYTES: usize = 256;

/// Failures of up to this many bytes stay whole, and longer ones keep this much of each text.
const FAILURE_BYTES: usize = 1 << 10;

/// The beginning of the keys of the tags that SDKs define.
const SDK_TAGS: &[u8] = b"durabletask.";

/// A field of an event that can be large.
#[derive(Clone, Copy)]
enum Large {
    Payload,
    /// The input of an EventSent, which may be a message to an entity.
    Message,
    Failure,
    Tag,
}

/// Returns the outline of a run of framed events. It shares no memory with the run. A damaged run is read up to the damage.
#[must_use]
pub fn of(run: Bytes) -> Bytes {
    let mut out = BytesMut::new();
    for event in Frames::new(run).map_while(Result::ok) {
        match shortened(&event) {
            Some(short) => frame(&mut out, &short),
            None => frame(&mut out, &event),
        }
    }
    Bytes::copy_from_slice(&out)
}

/// Returns `None` if the event stays as it is.
fn shortened(event: &[u8]) -> Option<BytesMut> {
    if event.len() <= SHORT_BYTES
        || is_notice(event)
        || raised_input(event).is_some_and(classic::is_failure)
    {
        return None;
    }
    let (kind, mut out) = (kind_of(event), BytesMut::new());
    for field in Fields::of(event) {
        let field = field.ok()?;
        if field.number != kind {
            out.extend_from_slice(field.whole);
            continue;
        }
        let mut body = BytesMut::new();
        for part in Fields::of(field.content()) {
            put_shortened(&mut body, kind, part.ok()?);
        }
        put_bytes(&mut out, kind, &body);
    }
    Some(out)
}

/// Classifies a field by the field number of its event's kind in `HistoryEvent`, and by its own.
fn large(kind: u32, field: u32) -> Option<Large> {
    match (kind, field) {
        // TaskScheduled; the start of a child and requests to entities; their results, and EventRaised.
        (6, 3) | (9 | 23 | 24, 4) | (7 | 10 | 17 | 25, 2) => Some(Large::Payload),
        (16, 3) => Some(Large::Message),
        (8 | 11 | 26, 2) => Some(Large::Failure),
        (6, 5) | (9, 6) => Some(Large::Tag),
        _ => None,
    }
}

fn put_shortened(out: &mut BytesMut, kind: u32, field: Field<'_>) {
    // The text of a `StringValue`, or the key of a map entry.
    let text = || {
        let first = Fields::of(field.content())
            .flatten()
            .find(|it| it.number == 1);
        first.map(|it| it.content()).unwrap_or_default()
    };
    match large(kind, field.number) {
        Some(Large::Payload) => put_string_value(out, field.number, Some(&*payload(text()))),
        Some(Large::Message) => put_string_value(out, field.number, Some(&*message(text()))),
        Some(Large::Failure) if field.content().len() > FAILURE_BYTES => {
            let details = failure::without_traces(field.content(), FAILURE_BYTES);
            put_bytes(out, field.number, &details);
        }
        Some(Large::Tag) if !text().starts_with(SDK_TAGS) => {}
        _ => out.extend_from_slice(field.whole),
    }
}

fn payload(text: &[u8]) -> Cow<'_, [u8]> {
    let mut char_starts = (0..text.len()).filter(|at| text[*at] & 0xC0 != 0x80);
    match char_starts.nth(PAYLOAD_CHARS) {
        Some(end) if text.len() > SHORT_BYTES => {
            let hash = format!("{:032x}", xxh3_128(text));
            Cow::Owned([&text[..end], hash.as_bytes()].concat())
        }
        _ => Cow::Borrowed(text),
    }
}

/// Shortens only the input within a request of [`classic`], so that the request can still be parsed.
fn message(text: &[u8]) -> Cow<'_, [u8]> {
    let asked = serde_json::from_slice::<classic::Asked>(text);
    if !asked.is_ok_and(|it| it.op.is_some() || it.lock_set().is_some()) {
        return payload(text);
    }
    let Ok(mut request) = serde_json::from_slice::<serde_json::Value>(text) else {
        return Cow::Borrowed(text);
    };
    if let Some(serde_json::Value::String(input)) = request.get_mut("input") {
        *input = String::from_utf8_lossy(&payload(input.as_bytes())).into_owned();
    }
    Cow::Owned(request.to_string().into_bytes())
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::history_event::EventType;
    use longhaul_proto::sidecar::*;
    use longhaul_types::Timestamp;
    use prost::Message;

    use super::*;
    use crate::history::event;
    use crate::history::read::{Stored, read};

    fn outlined(event: &[u8]) -> Bytes {
        let mut run = BytesMut::new();
        frame(&mut run, event);
        let mut events = Frames::new(of(run.freeze()));
        events.next().expect("an event").expect("well-formed")
    }

    fn encoded(kind: EventType) -> Vec<u8> {
        let event = HistoryEvent {
            event_id: 3,
            timestamp: Some(prost_types::Timestamp::default()),
            event_type: Some(kind),
        };
        event.encode_to_vec()
    }

    /// Returns an event of each kind that a history can have many of, with this payload, failure and tags.
    fn steps(text: &str, failure: &TaskFailureDetails, tags: &[(&str, &str)]) -> Vec<EventType> {
        let (text, failure) = (|| Some(text.to_owned()), || Some(failure.clone()));
        let tags = || {
            let tags = tags.iter();
            tags.map(|it| (it.0.to_owned(), it.1.to_owned())).collect()
        };
        vec![
            EventType::TaskScheduled(TaskScheduledEvent {
                name: "Charge".to_owned(),
                input: text(),
                tags: tags(),
                ..Default::default()
            }),
            EventType::TaskCompleted(TaskCompletedEvent {
                task_scheduled_id: 2,
                result: text(),
            }),
            EventType::TaskFailed(TaskFailedEvent {
                task_scheduled_id: 2,
                failure_details: failure(),
            }),
            EventType::SubOrchestrationInstanceCreated(SubOrchestrationInstanceCreatedEvent {
                instance_id: "child".to_owned(),
                input: text(),
                tags: tags(),
                ..Default::default()
            }),
            EventType::SubOrchestrationInstanceCompleted(SubOrchestrationInstanceCompletedEvent {
                task_scheduled_id: 2,
                result: text(),
            }),
            EventType::SubOrchestrationInstanceFailed(SubOrchestrationInstanceFailedEvent {
                task_scheduled_id: 2,
                failure_details: failure(),
            }),
            EventType::EventSent(EventSentEvent {
                input: text(),
                ..Default::default()
            }),
            EventType::EventRaised(EventRaisedEvent {
                name: "Approved".to_owned(),
                input: text(),
            }),
            EventType::EntityOperationSignaled(EntityOperationSignaledEvent {
                input: text(),
                ..Default::default()
            }),
            EventType::EntityOperationCalled(EntityOperationCalledEvent {
                input: text(),
                ..Default::default()
            }),
            EventType::EntityOperationCompleted(EntityOperationCompletedEvent {
                request_id: "r".to_owned(),
                output: text(),
            }),
            EventType::EntityOperationFailed(EntityOperationFailedEvent {
                request_id: "r".to_owned(),
                failure_details: failure(),
            }),
        ]
    }

    #[test]
    fn steps_lose_only_the_bulk_of_their_payloads_failures_and_tags() {
        let long = "ü".repeat(5_000);
        let details = |stack_trace| TaskFailureDetails {
            error_type: "Declined".to_owned(),
            error_message: "no funds".to_owned(),
            stack_trace,
            ..Default::default()
        };
        let name = ("durabletask.displayName", "Pay");
        let whole = steps(
            &long,
            &details(Some(long.clone())),
            &[name, ("note", &*long)],
        );
        let hash = xxh3_128(long.as_bytes());
        let short = format!("{}{hash:032x}", "ü".repeat(PAYLOAD_CHARS));
        for (whole, short) in whole
            .into_iter()
            .zip(steps(&short, &details(None), &[name]))
        {
            assert_eq!(outlined(&encoded(whole)), encoded(short));
        }
    }

    #[test]
    fn payloads_that_differ_only_at_their_end_still_differ() {
        let long = |end: &str| "x".repeat(1_000) + end;
        assert_ne!(payload(long("a").as_bytes()), payload(long("b").as_bytes()));
        assert_eq!(&*payload(b"short"), b"short");
    }

    #[test]
    fn events_whose_payloads_are_interpreted_keep_their_meaning() {
        let (at, long) = (Timestamp::EPOCH, "x".repeat(1_000));
        let reply = classic::failure("Declined", &long);
        for event in [
            event::event_raised(at, "r", Some(reply.as_bytes())),
            event::event_raised(at, crate::cancel::EVENT, Some(long.as_bytes())),
            event::execution_suspended(at, Some(long.as_bytes())),
        ] {
            assert_eq!(outlined(&event), event);
        }
        let request = format!(r#"{{"op":"add","input":"{long}","id":"r"}}"#);
        let sent = event::event_sent(1, at, "@counter@1", "op", Some(request.as_bytes()));
        let Stored::Sent { input, .. } = read(&outlined(&sent)) else {
            panic!("still an EventSent");
        };
        let asked: classic::Asked = serde_json::from_slice(&input.unwrap()).expect("a request");
        assert_eq!((asked.op.as_deref(), &*asked.id), (Some("add"), "r"));
        assert_eq!(asked.input.unwrap().as_bytes(), &*payload(long.as_bytes()));
    }
}
