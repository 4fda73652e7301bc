//! Reads the texts of encoded `TaskFailureDetails`, without the protobuf library.

use super::fields::Fields;

/// Maximum length of a chain of causes. Further causes are ignored.
const CAUSES_MAX: usize = 50;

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
