//! Reads and edits encoded `TaskFailureDetails`, without the protobuf library.

use bytes::{Bytes, BytesMut};

use super::fields::Fields;
use super::wire::{put_bytes, put_message, put_string_value, put_text};

/// Maximum length of a chain of causes. Further causes are ignored.
const CAUSES_MAX: usize = 50;

/// Maximum size of [`shortened`] failure details, in bytes.
pub const SHORTENED_BYTES_MAX: usize = 4 << 10;

/// The type of the failure of a child that was not started, because a live instance has its id.
pub const ID_TAKEN: &str = "OrchestrationAlreadyExists";

/// The type of the cause of a failure for which the server has rejected a payload as too large.
pub const PAYLOAD_TOO_LARGE: &str = "Longhaul.PayloadTooLarge";

/// Returns whether a failure itself, and not one of its causes, has this type and this message.
#[must_use]
pub fn is(encoded: &[u8], error_type: &str, message: &str) -> bool {
    content(encoded, 1) == error_type.as_bytes() && content(encoded, 2) == message.as_bytes()
}

/// A failure without its causes. Fields that are absent or not valid UTF-8 are empty.
pub(crate) struct Outermost<'a> {
    pub(crate) error_type: &'a str,
    pub(crate) message: &'a str,
    pub(crate) stack: &'a str,
}

impl<'a> Outermost<'a> {
    pub(crate) fn of(encoded: &'a [u8]) -> Self {
        let text = |bytes: &'a [u8]| str::from_utf8(bytes).unwrap_or_default();
        Self {
            error_type: text(content(encoded, 1)),
            message: text(content(encoded, 2)),
            stack: text(content(content(encoded, 3), 1)),
        }
    }
}

/// Returns a copy of failure details without a cause, with this cause added.
#[must_use]
pub fn with_cause(encoded: &[u8], cause: &[u8]) -> Bytes {
    let mut out = BytesMut::from(encoded);
    put_bytes(&mut out, 4, cause);
    out.freeze()
}

/// Returns a copy of failure details. Of those with more than [`SHORTENED_BYTES_MAX`], it has only the beginnings of the type,
/// the message and the stack trace.
#[must_use]
pub fn shortened(encoded: &[u8]) -> Bytes {
    if encoded.len() <= SHORTENED_BYTES_MAX {
        return Bytes::copy_from_slice(encoded);
    }
    let beginning = |text: &[u8], bytes_max: usize| {
        let mut chunks = text[..text.len().min(bytes_max)].utf8_chunks();
        let valid = chunks.next().map_or("", |chunk| chunk.valid());
        let mark = if valid.len() < text.len() { "…" } else { "" };
        format!("{valid}{mark}")
    };
    let mut out = BytesMut::new();
    put_text(&mut out, 1, &beginning(content(encoded, 1), 256));
    put_text(&mut out, 2, &beginning(content(encoded, 2), 1 << 10));
    let stack = beginning(content(content(encoded, 3), 1), 2 << 10);
    put_string_value(&mut out, 3, (!stack.is_empty()).then_some(stack.as_bytes()));
    out.freeze()
}

/// Returns a copy of failure details with only the types and messages of the failure and of its innermost cause. Each of these texts
/// is cut after `text_bytes_max`. Damaged details are copied whole.
#[must_use]
pub fn without_traces(encoded: &[u8], text_bytes_max: usize) -> Bytes {
    let Some(cause) = innermost(encoded) else {
        return Bytes::copy_from_slice(encoded);
    };
    let put = |out: &mut BytesMut, (error_type, message): (&str, &str)| {
        for (field, text) in [(1, error_type), (2, message)] {
            let end = text.floor_char_boundary(text_bytes_max);
            put_text(out, field, &text[..end]);
        }
    };
    let (outermost, mut out) = (Outermost::of(encoded), BytesMut::new());
    put(&mut out, (outermost.error_type, outermost.message));
    if Fields::of(encoded).flatten().any(|it| it.number == 4) {
        put_message(&mut out, 4, |inner| put(inner, cause));
    }
    Bytes::copy_from_slice(&out)
}

/// Returns the content of a field; empty if it is absent.
fn content(message: &[u8], number: u32) -> &[u8] {
    let mut fields = Fields::of(message).flatten();
    let field = fields.find(|field| field.number == number);
    field.map(|field| field.content()).unwrap_or_default()
}

/// Returns whether the type or the message of a failure, or of one of its causes, contains `text` in any case.
#[must_use]
pub fn mentions(encoded: &[u8], text: &str) -> bool {
    let text = text.to_lowercase();
    let mut next = Some(encoded);
    for _ in 0..CAUSES_MAX {
        let Some(failure) = next.take() else {
            break;
        };
        for field in Fields::of(failure).flatten() {
            match field.number {
                1 | 2 => {
                    let said = String::from_utf8_lossy(field.content());
                    if said.to_lowercase().contains(&text) {
                        return true;
                    }
                }
                4 => next = Some(field.content()),
                _ => {}
            }
        }
    }
    false
}

/// Returns the type and the message of the last failure in the chain of causes. Returns `None` if it is damaged.
#[must_use]
pub fn innermost(encoded: &[u8]) -> Option<(&str, &str)> {
    let (mut kind, mut message) = ("", "");
    let mut next = Some(encoded);
    for _ in 0..CAUSES_MAX {
        let Some(failure) = next.take() else {
            break;
        };
        (kind, message) = ("", "");
        for field in Fields::of(failure) {
            let field = field.ok()?;
            match field.number {
                1 => kind = str::from_utf8(field.content()).ok()?,
                2 => message = str::from_utf8(field.content()).ok()?,
                4 => next = Some(field.content()),
                _ => {}
            }
        }
    }
    Some((kind, message))
}

#[cfg(test)]
mod tests {
    use longhaul_proto::sidecar::TaskFailureDetails;
    use prost::Message;

    use super::*;
    use crate::history::event::failure_details;

    #[test]
    fn details_without_traces_keep_the_failure_and_its_innermost_cause() {
        let details = |message: &str, trace: Option<&str>, cause| TaskFailureDetails {
            error_type: "E".to_owned(),
            error_message: message.to_owned(),
            stack_trace: trace.map(str::to_owned),
            inner_failure: Option::map(cause, Box::new),
            ..TaskFailureDetails::default()
        };
        let cut = |details: &TaskFailureDetails, bytes_max| {
            let cut = without_traces(&details.encode_to_vec(), bytes_max);
            TaskFailureDetails::decode(cut).expect("failure details")
        };
        let innermost = details("süß", Some("at Pay"), None);
        assert_eq!(cut(&innermost, usize::MAX), details("süß", None, None));
        let middle = details("middle", Some("at Charge"), Some(innermost));
        let outermost = details("outer", Some("at Order"), Some(middle));
        let expected = details("ou", None, Some(details("s", None, None)));
        assert_eq!(cut(&outermost, 2), expected);
    }

    #[test]
    fn long_failures_keep_their_beginnings() {
        let failure = |text: &str| TaskFailureDetails {
            error_type: "Timeout".to_owned(),
            error_message: text.to_owned(),
            stack_trace: Some(text.to_owned()),
            inner_failure: Some(Box::default()),
            ..TaskFailureDetails::default()
        };
        let short = failure("late").encode_to_vec();
        assert_eq!(shortened(&short), short);
        let cut = shortened(&failure(&"€".repeat(5_000)).encode_to_vec());
        assert!(cut.len() <= SHORTENED_BYTES_MAX);
        let expected = TaskFailureDetails {
            error_type: "Timeout".to_owned(),
            error_message: "€".repeat(341) + "…",
            stack_trace: Some("€".repeat(682) + "…"),
            ..TaskFailureDetails::default()
        };
        assert_eq!(TaskFailureDetails::decode(cut), Ok(expected));
    }

    #[test]
    fn a_failure_is_not_taken_for_its_cause() {
        let cause = failure_details(ID_TAKEN, "a");
        let failure = with_cause(&failure_details("TaskFailed", "a"), &cause);
        assert_eq!(innermost(&failure), Some((ID_TAKEN, "a")));
        assert!(is(&cause, ID_TAKEN, "a"));
        assert!(!is(&cause, ID_TAKEN, "b") && !is(&failure, ID_TAKEN, "a"));
    }

    #[test]
    fn types_and_messages_of_all_causes_are_searched() {
        let cause = TaskFailureDetails {
            error_type: "Timeout".to_owned(),
            error_message: "Gateway ÜBERLASTET".to_owned(),
            stack_trace: Some("at pay()".to_owned()),
            ..TaskFailureDetails::default()
        };
        let failure = TaskFailureDetails {
            error_type: "TaskFailed".to_owned(),
            error_message: "order 17".to_owned(),
            inner_failure: Some(Box::new(cause)),
            ..TaskFailureDetails::default()
        };
        let encoded = failure.encode_to_vec();
        for (text, is_there) in [
            ("taskfailed", true),
            ("ORDER 17", true),
            ("timeout", true),
            ("überlastet", true),
            ("pay()", false),
            ("order 18", false),
        ] {
            assert_eq!(mentions(&encoded, text), is_there, "{text}");
        }
        assert!(!mentions(b"\xff", "a"));
    }
}
