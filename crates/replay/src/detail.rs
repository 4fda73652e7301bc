//! The lines that explain a finding. Many contain real data, so each has a second form without it.

use longhaul_http_types::is_non_determinism_error;
use longhaul_types::excerpt;

/// The option that makes reports show real data.
pub(crate) const SHOW_DATA: &str = "--show-data";

/// Maximum length of an error of the program in a report, in characters.
const ERROR_CHARS_MAX: usize = 1_000;

/// One line of a finding, in its two forms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Detail {
    /// The default form. It has only our own words, and names from the code.
    redacted: Option<String>,
    /// The form for [`SHOW_DATA`].
    full: String,
}

impl Detail {
    /// Creates a line that contains no data.
    pub(crate) fn plain(text: String) -> Self {
        Self {
            redacted: Some(text.clone()),
            full: text,
        }
    }

    /// Creates a line that is left out by default.
    pub(crate) fn data(full: String) -> Self {
        Self {
            redacted: None,
            full,
        }
    }

    /// Creates a line that is replaced by default with `summary`, and the advice how to see `hidden`.
    pub(crate) fn summarized(full: String, summary: &str, hidden: &str) -> Self {
        Self {
            redacted: Some(format!("{summary} (add {SHOW_DATA} to see {hidden})")),
            full,
        }
    }

    /// Creates the line for an error of the worker. `kind` is its type, or empty.
    pub(crate) fn error(kind: &str, message: &str) -> Self {
        let error = match kind {
            "" => message.to_owned(),
            kind => format!("{kind}: {message}"),
        };
        let error = Vec::from_iter(error.split_whitespace()).join(" ");
        let summary = match (type_name(kind), is_non_determinism_error(&error)) {
            (Some(kind), true) if is_non_determinism_error(&kind) => kind,
            (_, true) => "a nondeterminism error".to_owned(),
            (kind, false) => kind.unwrap_or_else(|| "an error".to_owned()),
        };
        let error = excerpt::beginning(&error, ERROR_CHARS_MAX);
        Self::summarized(
            format!("The worker says: {error}"),
            &format!("The worker reports {summary}"),
            "the message",
        )
    }

    /// Returns whether this is an SDK's error about nondeterminism.
    pub(crate) fn is_non_determinism_error(&self) -> bool {
        is_non_determinism_error(&self.full)
    }

    /// Returns the text for a report; `None` if the line is left out.
    pub(crate) fn text(&self, shows_data: bool) -> Option<&str> {
        match shows_data {
            true => Some(&self.full),
            false => self.redacted.as_deref(),
        }
    }
}

/// Returns the type of an error, unless it is free text. Some SDKs let the code choose any text for it.
pub(crate) fn type_name(kind: &str) -> Option<String> {
    let is_name = kind.starts_with(|it: char| it.is_alphabetic() || "_*".contains(it))
        && kind
            .chars()
            .all(|it| it.is_alphanumeric() || "_*.:$+`<>".contains(it));
    is_name.then(|| excerpt::of(kind).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_reduced_to_its_type() {
        for (kind, message, expected) in [
            ("builtins.ValueError", "card 4111", "builtins.ValueError"),
            ("*errors.errorString", "card 4111", "*errors.errorString"),
            ("NonDeterminismError", "card 4111", "NonDeterminismError"),
            (
                "",
                "it does not follow its history",
                "a nondeterminism error",
            ),
            ("card 4111 declined", "", "an error"),
            ("4111", "", "an error"),
            ("", "card 4111", "an error"),
        ] {
            let expected =
                format!("The worker reports {expected} (add --show-data to see the message)");
            assert_eq!(Detail::error(kind, message).text(false), Some(&*expected));
        }
    }
}
