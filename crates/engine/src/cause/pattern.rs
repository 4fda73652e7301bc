//! Splits an error into its fixed text and its values, and identifies groups of errors.

use std::fmt;
use std::str::FromStr;

use xxhash_rust::xxh3::xxh3_64;

use super::{Cause, SHORT_CHARS, codes, joined, shortened};

/// Number of hexadecimal digits in the hash of a [`CauseId`].
const HASH_DIGITS: usize = 12;

/// An error whose ids and numbers, the values, are separated from its fixed text. It ends after 200 characters of fixed
/// text, which is what a list shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    kind: String,
    /// The fixed text before each value, and the value.
    parts: Vec<(String, String)>,
    /// The fixed text after the last value.
    end: String,
}

/// The positions of the values that the errors of a group share, as bits. Only the first 32 values can be kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kept(pub u32);

/// Identifies the errors that have the same fixed text and the same kept values. It is written as `1f3a9c0e77b2`, or as
/// `1f3a9c0e77b2-5` if values are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CauseId {
    /// Hash of the fixed text and the kept values.
    pub hash: u64,
    /// The values that the hash includes.
    pub kept: Kept,
}

/// The text is not a [`CauseId`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this is not the id of a cause")]
pub struct InvalidCauseId;

impl Pattern {
    pub(super) fn of(cause: &Cause) -> Self {
        let mut pattern = Self {
            kind: shortened(&cause.kind),
            parts: Vec::new(),
            end: String::new(),
        };
        let message = cause.message.trim();
        let (mut done, mut chars) = (0, 0);
        while done < message.len() && chars <= SHORT_CHARS {
            let (before, rest) = message.split_at(done);
            let token = first_token(rest);
            done += token.len();
            if token.starts_with(char::is_whitespace) {
                chars += pattern.push_text(" ");
                continue;
            }
            let (start, end) = value_in(before, token, &message[done..]);
            chars += pattern.push_text(&token[..start]);
            chars += pattern.push_value(&token[start..end]);
            chars += pattern.push_text(&token[end..]);
        }
        // An error that consists of nothing but values would otherwise have no text.
        if !pattern.text(Kept::NONE).contains(char::is_alphabetic) {
            (pattern.parts, pattern.end) = (Vec::new(), shortened(message));
        }
        pattern
    }

    /// Appends fixed text. Returns the number of characters by which the pattern has grown.
    fn push_text(&mut self, text: &str) -> usize {
        let text = shortened(text);
        self.end.push_str(&text);
        text.chars().count()
    }

    /// Appends a value; several in a row are one. Returns the number of characters by which the pattern has grown.
    fn push_value(&mut self, value: &str) -> usize {
        if value.is_empty() {
            return 0;
        }
        let before = std::mem::take(&mut self.end);
        match self.parts.last_mut() {
            Some((_, last)) if before == " " => *last = shortened(&format!("{last} {value}")),
            _ => self.parts.push((before, shortened(value))),
        }
        1
    }

    /// Returns the number of values that can be kept.
    #[must_use]
    pub fn value_count(&self) -> usize {
        self.parts.len().min(u32::BITS as usize)
    }

    /// Returns the kept values.
    pub fn values(&self, kept: Kept) -> impl Iterator<Item = &str> {
        let parts = self.parts.iter().enumerate();
        parts.filter_map(move |(position, (_, value))| kept.has(position).then_some(&**value))
    }

    /// Returns the error as `Type: message`, with `…` for each value that is not kept.
    #[must_use]
    pub fn text(&self, kept: Kept) -> String {
        let mut message = String::new();
        for (position, (before, value)) in self.parts.iter().enumerate() {
            message.push_str(before);
            message.push_str(if kept.has(position) { value } else { "…" });
        }
        message.push_str(&self.end);
        shortened(&joined(&self.kind, &message))
    }

    /// Returns the type of the error; empty if the SDK has not passed it on.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// Returns the id of the errors that differ from this one only in values that are not kept.
    #[must_use]
    pub fn id(&self, kept: Kept) -> CauseId {
        let mut identity = self.text(Kept::NONE);
        for value in self.values(kept) {
            // Texts have no other whitespace than spaces.
            identity.push('\n');
            identity.push_str(value);
        }
        CauseId {
            hash: xxh3_64(identity.as_bytes()) >> (64 - 4 * HASH_DIGITS),
            kept,
        }
    }
}

/// Returns the word, the run of whitespace or the delimiter with which a text begins.
fn first_token(text: &str) -> &str {
    if text.starts_with(char::is_whitespace) {
        return &text[..text.len() - text.trim_start().len()];
    }
    let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let ends_word = |(at, character): &(usize, char)| match character {
        // The comma in `1,000` is part of the number.
        ',' => !(*at > 0 && is_digit(at - 1) && is_digit(at + 1)),
        _ => character.is_whitespace() || "\"'`;=()[]{}<>".contains(*character),
    };
    let end = text.char_indices().find(ends_word);
    // Delimiters have one byte.
    &text[..end.map_or(text.len(), |(at, _)| at.max(1))]
}

/// Returns the start and the end of the value in a token. They are equal if it has none.
fn value_in(before: &str, token: &str, after: &str) -> (usize, usize) {
    let is_punctuation = |character: char| !character.is_alphanumeric();
    let has_digit = |text: &str| text.contains(|character: char| character.is_ascii_digit());
    if !has_digit(token) {
        return (0, 0);
    }
    let end = token.trim_end_matches(is_punctuation).len();
    let start = token.len() - token.trim_start_matches(is_punctuation).len();
    let start = start + codes::fixed_len(before, token, start..end, after);
    match has_digit(&token[start..end]) {
        true => (start, end),
        false => (0, 0),
    }
}

impl Kept {
    /// No value.
    pub const NONE: Self = Self(0);

    /// Adds a position below [`Pattern::value_count`].
    #[must_use]
    pub fn with(self, position: usize) -> Self {
        Self(self.0 | 1 << position)
    }

    fn has(self, position: usize) -> bool {
        position < u32::BITS as usize && self.0 >> position & 1 == 1
    }
}

impl CauseId {
    /// Returns whether encoded `TaskFailureDetails` have this cause.
    #[must_use]
    pub fn matches(self, failure: &[u8]) -> bool {
        Cause::of(failure).is_some_and(|cause| cause.pattern().id(self.kept) == self)
    }
}

impl fmt::Display for CauseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:0HASH_DIGITS$x}", self.hash)?;
        match self.kept {
            Kept::NONE => Ok(()),
            Kept(bits) => write!(f, "-{bits:x}"),
        }
    }
}

impl FromStr for CauseId {
    type Err = InvalidCauseId;

    fn from_str(text: &str) -> Result<Self, InvalidCauseId> {
        let (hash, kept) = text.split_once('-').unwrap_or((text, "0"));
        if hash.len() != HASH_DIGITS || text.contains('+') {
            return Err(InvalidCauseId);
        }
        Ok(Self {
            hash: u64::from_str_radix(hash, 16).map_err(|_| InvalidCauseId)?,
            kept: Kept(u32::from_str_radix(kept, 16).map_err(|_| InvalidCauseId)?),
        })
    }
}
