//! Shortens the values that rejections and log lines quote, because a caller decides how long they are.

use std::borrow::Cow;

/// Maximum length of a quoted value, in characters. It is short because gRPC sends a message in a header.
const VALUE_CHARS_MAX: usize = 200;

/// Length in characters up to which [`message`] changes nothing.
const MESSAGE_CHARS_MAX: usize = 2_000;

/// Number of characters that [`message`] keeps at most at each end.
const MESSAGE_END_CHARS: usize = 400;

/// Returns the first `chars_max` characters of a text, with an ellipsis if there are more.
#[must_use]
pub fn beginning(text: &str, chars_max: usize) -> Cow<'_, str> {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

/// Returns as much of a value as a message may have.
#[must_use]
pub fn of(value: &str) -> Cow<'_, str> {
    beginning(value, VALUE_CHARS_MAX)
}

/// Returns the same in double quotes, with control characters escaped.
#[must_use]
pub fn quoted(value: &str) -> String {
    format!("{:?}", of(value))
}

/// Shortens a message into which a library has written a whole value. It keeps the beginning, and what follows the closing
/// quote, because that says what was expected.
#[must_use]
pub fn message(text: &str) -> Cow<'_, str> {
    if text.chars().nth(MESSAGE_CHARS_MAX).is_none() {
        return text.into();
    }
    let last = text.char_indices().rev().take(MESSAGE_END_CHARS);
    let closing = last.filter(|(_, it)| matches!(it, '"' | '`')).last();
    let end = closing.map_or("", |(at, _)| &text[at..]);
    format!("{}{end}", beginning(text, MESSAGE_END_CHARS)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_cut_between_characters() {
        assert_eq!(beginning("äöü", 2), "äö…");
        assert_eq!(beginning("äöü", 3), "äöü");
        assert_eq!(quoted("a\n"), r#""a\n""#);
        let long = "ä".repeat(1_000);
        assert_eq!(quoted(&long), format!("\"{}…\"", "ä".repeat(200)));
    }

    #[test]
    fn a_long_message_keeps_its_beginning_and_its_advice() {
        let with_key = |key: &str| format!("unknown field `{key}`, expected `rate` or `burst`");
        let ordinary = with_key(&"ä".repeat(1_000));
        assert_eq!(message(&ordinary), ordinary);
        let shortened = with_key(&format!("{}…", "ä".repeat(385)));
        assert_eq!(message(&with_key(&"ä".repeat(100_000))), shortened);
        assert_eq!(message(&"x".repeat(100_000)).chars().count(), 401);
    }
}
