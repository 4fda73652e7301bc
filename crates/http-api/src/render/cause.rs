//! Finds the innermost error of a failure, and what the errors of different instances have in common.

use longhaul_proto::sidecar::TaskFailureDetails;

use super::shortened;

/// How SDKs begin the message of the error with which an activity or a sub-orchestration fails its orchestration, up to
/// the message of the original error. Sources: the SDKs for Python and JavaScript, .NET and Java, Go.
const WRAPPINGS: [&str; 3] = [
    " failed: ",
    " failed with an unhandled exception: ",
    "task failed with an error: ",
];

/// Maximum length of a cause in lists and tables, in characters.
const SHORT_CHARS: usize = 200;

/// The innermost error of a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cause {
    /// Type of the error; empty if the SDK has not passed it on.
    pub(crate) kind: String,
    pub(crate) message: String,
}

impl Cause {
    /// Finds the cause in the chain of inner failures, and in messages that repeat those of other errors.
    pub(crate) fn of(failure: TaskFailureDetails) -> Self {
        let mut innermost = failure;
        while let Some(inner) = innermost.inner_failure.take() {
            innermost = *inner;
        }
        // Source: Python names the module of its own exceptions, too.
        let kind = innermost.error_type.trim_start_matches("builtins.");
        let original = unwrapped(&innermost.error_message);
        let is_wrapped = original.len() < innermost.error_message.len();
        Self {
            // The type is that of the wrapping error.
            kind: if is_wrapped {
                String::new()
            } else {
                kind.to_owned()
            },
            message: original.to_owned(),
        }
    }

    /// Returns the error as `Type: message`.
    pub(crate) fn text(&self) -> String {
        match (self.kind.as_str(), self.message.as_str()) {
            ("", message) => message.to_owned(),
            (kind, "") => kind.to_owned(),
            (kind, message) => format!("{kind}: {message}"),
        }
    }

    /// Returns the beginning of [`Cause::text`].
    pub(crate) fn in_short(&self) -> String {
        shortened(&self.text(), SHORT_CHARS)
    }

    /// Replaces ids and numbers by `…`, so that instances that fail for the same reason have the same text. An error
    /// that consists of nothing else, such as `404` or `E1234`, stays as it is.
    pub(crate) fn generalized(&self) -> Self {
        let mut words: Vec<String> = Vec::new();
        for word in self.message.split_whitespace() {
            let word = generalized(word);
            if word != "…" || words.last().is_none_or(|last| last != "…") {
                words.push(word);
            }
        }
        let message = words.join(" ");
        if self.kind.is_empty() && !has_letters(&message) {
            return self.clone();
        }
        Self {
            kind: self.kind.clone(),
            message,
        }
    }

    /// Returns the filter term that finds instances with this generalized cause.
    pub(crate) fn term(&self) -> String {
        let parts = self.message.split('…').map(str::trim);
        let longest = parts
            .filter(|part| has_letters(part))
            .max_by_key(|part| part.len());
        let mut texts = longest
            .into_iter()
            .chain([self.kind.trim(), self.message.trim()]);
        let Some(text) = texts.find(|text| !text.is_empty()) else {
            return "status:failed".to_owned();
        };
        format!(
            "error:\"{}\"",
            text.replace('\\', "\\\\").replace('"', "\\\"")
        )
    }
}

fn has_letters(text: &str) -> bool {
    text.contains(char::is_alphabetic)
}

/// Removes the wrappings from a message.
fn unwrapped(message: &str) -> &str {
    let mut rest = message;
    while let Some(inner) = WRAPPINGS.iter().find_map(|wrapping| {
        let (before, inner) = rest.split_once(wrapping)?;
        let is_task = wrapping.starts_with("task") || before.contains("#");
        (is_task && !inner.is_empty()).then_some(inner)
    }) {
        rest = inner;
    }
    rest
}

/// Replaces a word that contains a digit, except for its punctuation.
fn generalized(word: &str) -> String {
    if !word.contains(|character: char| character.is_ascii_digit()) {
        return word.to_owned();
    }
    let inner = word.trim_matches(|character: char| !character.is_alphanumeric());
    match word.split_once(inner) {
        Some((before, after)) if !inner.is_empty() => format!("{before}…{after}"),
        _ => "…".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(kind: &str, message: &str) -> Cause {
        Cause::of(TaskFailureDetails {
            error_type: kind.to_owned(),
            error_message: message.to_owned(),
            ..TaskFailureDetails::default()
        })
    }

    #[test]
    fn messages_of_wrapping_errors_are_removed() {
        for (kind, message, expected) in [
            (
                "builtins.ValueError",
                "card declined",
                "ValueError: card declined",
            ),
            (
                "TaskFailedError",
                "order-1495: Activity task #3 failed: card declined",
                "card declined",
            ),
            (
                "TaskFailedError",
                "a: Sub-orchestration task #1 failed: b: Activity task #3 failed: no route",
                "no route",
            ),
            (
                "Microsoft.DurableTask.TaskFailedException",
                "Task 'Pay' (#2) failed with an unhandled exception: Card declined.",
                "Card declined.",
            ),
            (
                "*errors.errorString",
                "task failed with an error: timeout",
                "timeout",
            ),
            (
                "IOError",
                "copy failed: disk full",
                "IOError: copy failed: disk full",
            ),
            ("E", "", "E"),
        ] {
            assert_eq!(cause(kind, message).text(), expected);
        }
    }

    #[test]
    fn inner_failures_come_before_messages() {
        let inner = TaskFailureDetails {
            error_type: "Timeout".to_owned(),
            error_message: "no answer".to_owned(),
            ..TaskFailureDetails::default()
        };
        let outer = TaskFailureDetails {
            error_message: "Task 'Pay' (#2) failed with an unhandled exception: no answer"
                .to_owned(),
            inner_failure: Some(Box::new(inner)),
            ..TaskFailureDetails::default()
        };
        assert_eq!(Cause::of(outer).text(), "Timeout: no answer");
    }

    #[test]
    fn errors_without_a_type_and_without_words_have_a_term() {
        for (message, term) in [
            ("404", r#"error:"404""#),
            ("E1234", r#"error:"E1234""#),
            ("-------- 7 no", r#"error:"no""#),
            (" ", "status:failed"),
        ] {
            assert_eq!(cause("", message).generalized().term(), term);
        }
    }

    #[test]
    fn ids_and_numbers_are_left_out() {
        for (message, text, term) in [
            (
                "card declined",
                "E: card declined",
                r#"error:"card declined""#,
            ),
            (
                "no stock for order-17, item 4 5 (code 404)",
                "E: no stock for …, item … (code …)",
                r#"error:"no stock for""#,
            ),
            (
                r#"bad "name""#,
                r#"E: bad "name""#,
                r#"error:"bad \"name\"""#,
            ),
            ("17", "E: …", r#"error:"E""#),
        ] {
            let cause = cause("E", message).generalized();
            assert_eq!((cause.text().as_str(), cause.term().as_str()), (text, term));
        }
    }
}
