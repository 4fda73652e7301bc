//! Finds the innermost error of a failure, and what the errors of different instances have in common.
//!
//! ```text
//!   failure ──► Cause                         ──► Pattern                     ──► CauseId
//!               HTTP 503 for order 17 in eu-1     HTTP 503 for order … in …       hash, and which values it includes
//! ```
//!
//! The node that counts causes and the partitions that search for one compute the same [`CauseId`], so a filter finds
//! exactly the instances that were counted. Ids are in links and in batch jobs: a change of the patterns makes those find
//! nothing.

mod codes;
mod pattern;

pub use pattern::{CauseId, InvalidCauseId, Kept, Pattern};

use crate::history::failure;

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
pub struct Cause {
    /// Type of the error; empty if the SDK has not passed it on.
    pub kind: String,
    /// Message of the error.
    pub message: String,
}

impl Cause {
    /// Finds the cause of encoded `TaskFailureDetails` in the chain of inner failures, and in messages that repeat those of
    /// other errors. Returns `None` if the failure is damaged.
    #[must_use]
    pub fn of(encoded: &[u8]) -> Option<Self> {
        let (kind, message) = failure::innermost(encoded)?;
        Some(Self::new(kind, message))
    }

    /// Finds the cause of an error that has no inner failure.
    #[must_use]
    pub fn new(kind: &str, message: &str) -> Self {
        let original = unwrapped(message);
        let kind = match original.len() < message.len() {
            // The type is that of the wrapping error.
            true => "",
            // Source: Python names the module of its own exceptions, too.
            false => kind.trim_start_matches("builtins."),
        };
        Self {
            kind: kind.to_owned(),
            message: original.to_owned(),
        }
    }

    /// Returns the error as `Type: message`.
    #[must_use]
    pub fn text(&self) -> String {
        joined(&self.kind, &self.message)
    }

    /// Returns the beginning of [`Cause::text`].
    #[must_use]
    pub fn in_short(&self) -> String {
        shortened(&self.text())
    }

    /// Separates the ids and numbers from the text that instances share if they fail for the same reason.
    #[must_use]
    pub fn pattern(&self) -> Pattern {
        Pattern::of(self)
    }
}

fn joined(kind: &str, message: &str) -> String {
    match (kind, message) {
        ("", text) | (text, "") => text.to_owned(),
        _ => format!("{kind}: {message}"),
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(SHORT_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Removes the wrappings from a message.
fn unwrapped(message: &str) -> &str {
    let mut rest = message;
    while let Some(inner) = WRAPPINGS.iter().find_map(|wrapping| {
        let (before, inner) = rest.split_once(wrapping)?;
        let is_task = wrapping.starts_with("task") || before.contains('#');
        (is_task && !inner.is_empty()).then_some(inner)
    }) {
        rest = inner;
    }
    rest
}

#[cfg(test)]
mod tests;
