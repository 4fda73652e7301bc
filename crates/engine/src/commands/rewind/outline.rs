//! Reduces a history event to the fields that decide what a rewind removes.
//!
//! Results, reasons and tags are left out. A long input is replaced by its digest, because attempts are matched by their inputs. Commands
//! in the log are applied to outlines, so other rules need a [`longhaul_types::Feature`].

use bytes::{Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_128;

use crate::history::classic;
use crate::history::fields::{Field, Fields, Value};
use crate::history::read::{Stored, raised_input, read};
use crate::history::wire::{put_message, put_string_value};

/// Size up to which an event or an input stays as it is, in bytes.
const SHORT_MAX: usize = 128;

/// Size up to which the type and the message of a failure stay, in bytes. The failures that a rewind recognizes are shorter.
const FAILURE_TEXT_MAX: usize = 512;

/// Returns the outline of an event. It is a copy, because a slice would keep a whole run in memory.
pub(super) fn of(event: &Bytes) -> Bytes {
    if event.len() <= SHORT_MAX || is_decided_by_payload(event) {
        return Bytes::copy_from_slice(event);
    }
    let mut out = BytesMut::new();
    for field in fields(event) {
        match field.value {
            // The other message of an event is its timestamp.
            Value::Bytes(body) if field.number > 2 => put_message(&mut out, field.number, |out| {
                fields(body).for_each(|it| put_outline(out, field.number, it));
            }),
            _ => out.extend_from_slice(field.whole),
        }
    }
    Bytes::copy_from_slice(&out)
}

/// Returns whether an event is an older client's request to an entity, or a failure in reply to one.
fn is_decided_by_payload(event: &Bytes) -> bool {
    match read(event) {
        Stored::Sent { target, .. } => target.starts_with('@'),
        Stored::Raised(_) => raised_input(event).is_some_and(classic::is_failure),
        _ => false,
    }
}

/// Writes what remains of a field in the body of an event. `kind` is the number of that body in `HistoryEvent`.
fn put_outline(out: &mut BytesMut, kind: u32, field: Field<'_>) {
    match (kind, field.number) {
        // The inputs of activities, children, sent events and operations.
        (6 | 16, 3) | (9 | 23 | 24, 4) => {
            let values = fields(field.content()).filter(|it| it.number == 1);
            match values.last().map(|it| it.content()) {
                Some(input) if input.len() > SHORT_MAX => {
                    let digest = xxh3_128(input).to_le_bytes();
                    put_string_value(out, field.number, Some(&digest));
                }
                _ => out.extend_from_slice(field.whole),
            }
        }
        // Failures of activities, children and operations.
        (8 | 11 | 26, 2) => put_message(out, field.number, |out| {
            for text in fields(field.content()) {
                if text.number <= 2 && text.content().len() <= FAILURE_TEXT_MAX {
                    out.extend_from_slice(text.whole);
                }
            }
        }),
        // Results and external events; reasons; the input and tags of the instance; traces and tags of activities and children.
        (7 | 10 | 17 | 25, 2) | (5 | 21 | 22 | 30, 1) | (3, 3 | 9) | (6, 4 | 5) | (9, 5 | 6) => {}
        _ => out.extend_from_slice(field.whole),
    }
}

fn fields(message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    Fields::of(message).map_while(Result::ok)
}

#[cfg(test)]
mod tests {
    use longhaul_types::Timestamp;

    use super::*;
    use crate::history::event;
    use crate::history::failure::{self, with_cause};
    use crate::history::read::failure_of;
    use crate::instance::Tags;

    const AT: Timestamp = Timestamp::EPOCH;
    const LONG: &[u8] = &[b'x'; 10_000];

    fn activity(input: &[u8], note: &str) -> Stored {
        let tags = Tags::from([("note".to_owned(), note.to_owned())]);
        let event = event::task_scheduled(1, AT, "Charge", None, Some(input), None, &tags);
        assert!(of(&event).len() < 2 * SHORT_MAX);
        read(&of(&event))
    }

    #[test]
    fn inputs_are_equal_in_outlines_only_if_they_were_before() {
        let long_note = "n".repeat(1_000);
        for len in [0, 10, SHORT_MAX, SHORT_MAX + 1, 9_999] {
            let outline = activity(&LONG[..len], "");
            assert_eq!(outline, activity(&LONG[..len], &long_note));
            assert_ne!(outline, activity(&LONG[..=len], ""));
        }
    }

    #[test]
    fn results_and_events_lose_only_their_payloads() {
        for event in [
            event::task_completed(AT, 3, Some(LONG)),
            event::child_completed(AT, 3, Some(LONG)),
            event::event_raised(AT, "approved", Some(LONG)),
            event::execution_rewound(AT, Some(LONG)),
        ] {
            assert_eq!(read(&of(&event)), read(&event));
            assert!(of(&event).len() < SHORT_MAX);
        }
    }

    #[test]
    fn a_failure_keeps_its_type_and_message() {
        let details = with_cause(&event::failure_details("Declined", "no funds"), LONG);
        let outline = of(&event::child_failed(AT, 3, &details));
        assert!(outline.len() < SHORT_MAX);
        let details = failure_of(&outline).unwrap();
        assert!(failure::is(&details, "Declined", "no funds"));
    }

    #[test]
    fn messages_of_older_clients_to_and_from_entities_stay_whole() {
        let reply = format!(r#"{{"exceptionType":"{}"}}"#, "x".repeat(1_000));
        for event in [
            event::event_sent(1, AT, "@account@a", "op", Some(LONG)),
            event::event_raised(AT, "request", Some(reply.as_bytes())),
        ] {
            assert_eq!(of(&event), event);
        }
    }
}
