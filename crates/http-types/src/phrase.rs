//! Texts for people in which the words of Longhaul and the texts of its users stay apart.
//!
//! Clients and workers choose names, ids, tags and error messages, and operators read them inside advice. A [`Phrase`] is
//! therefore a list of parts, each with its kind. The macro [`phrase!`](crate::phrase!) builds one like `format!`, but accepts
//! no `String`: its caller has to say whether that is a [name](Phrase::name) or a [quote](Phrase::quote).
//!
//! ```text
//! phrase!("no worker accepts {work}; see `longhaul instance why {id} --hub {hub}`", work = Phrase::name(work), id, hub)
//!          └─ text ─────────┘└ name ┘      └─ command, with each name as one argument ┘
//! ```

mod template;
#[cfg(test)]
mod tests;

use std::fmt::{Display, Write};
use std::ops::{Add, AddAssign};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::template::Piece;

/// Human-readable text, split into parts so that user-supplied text cannot be mistaken for advice
/// or a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Phrase(Vec<PhrasePart>);

/// One part of a human-readable text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PhrasePart {
    /// Kind of part. Treat an unknown kind like `quote`.
    pub kind: PartKind,
    /// The part's text, without markup. A name or quote can contain any character.
    pub text: String,
    /// The text that remains of a quote when it is redacted. The server does not send it.
    #[serde(skip)]
    redacted: Option<Phrase>,
}

/// Kind of part of a human-readable text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PartKind {
    /// Words of the server.
    Text,
    /// A name, id, version or tag that a user has chosen.
    Name,
    /// A command or a setting that the server advises. Names in it are quoted for a shell.
    Command,
    /// Words of a user or another program, such as the message of an error.
    #[serde(other)]
    Quote,
}

impl PartKind {
    /// Returns its name in JSON and in the Admin service.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Name => "name",
            Self::Command => "command",
            Self::Quote => "quote",
        }
    }

    fn named(name: &str) -> Self {
        let mut known = [Self::Text, Self::Name, Self::Command].into_iter();
        known.find(|it| it.name() == name).unwrap_or(Self::Quote)
    }
}

impl Phrase {
    /// Creates a name, id, version or tag that a user has chosen.
    #[must_use]
    pub fn name(name: impl Display) -> Self {
        Self::of(PartKind::Name, name.to_string())
    }

    /// Creates a quote: words of a user or another program, such as the message of an error.
    #[must_use]
    pub fn quote(words: impl Display) -> Self {
        Self::of(PartKind::Quote, words.to_string())
    }

    /// Creates a quote that [`Self::without_quotes`] replaces with `redacted`.
    #[must_use]
    pub fn quote_or(words: impl Display, redacted: Self) -> Self {
        Self(vec![PhrasePart {
            kind: PartKind::Quote,
            text: words.to_string(),
            redacted: Some(redacted),
        }])
    }

    /// Creates a value that Longhaul has formatted itself, such as a duration, a time or a rate.
    #[must_use]
    pub fn value(value: impl Display) -> Self {
        Self::of(PartKind::Text, unquoted(&value.to_string()))
    }

    /// Creates a list of names.
    #[must_use]
    pub fn names(names: impl IntoIterator<Item = impl Display>, separator: &'static str) -> Self {
        Self::join(names.into_iter().map(Self::name), separator)
    }

    /// Joins phrases or numbers.
    #[must_use]
    pub fn join(pieces: impl IntoIterator<Item = impl Piece>, separator: &'static str) -> Self {
        let mut joined = Self::default();
        for (nth, piece) in pieces.into_iter().enumerate() {
            if nth > 0 {
                joined += separator;
            }
            joined += piece;
        }
        joined
    }

    /// Joins phrases as in `a, b and c`.
    #[must_use]
    pub fn list(phrases: impl IntoIterator<Item = Self>) -> Self {
        let mut phrases = Vec::from_iter(phrases);
        let Some(last) = phrases.pop() else {
            return Self::default();
        };
        let first = (!phrases.is_empty()).then(|| Self::join(phrases, ", "));
        Self::join(first.into_iter().chain([last]), " and ")
    }

    /// Creates the phrase that a node has sent through the Admin service, from the kinds and texts of its parts.
    #[must_use]
    pub fn received<'a>(parts: impl IntoIterator<Item = impl Into<(&'a str, &'a str)>>) -> Self {
        let parts = parts
            .into_iter()
            .map(Into::into)
            .map(|(kind, text)| PhrasePart {
                kind: PartKind::named(kind),
                text: text.to_owned(),
                redacted: None,
            });
        Self(parts.collect())
    }

    /// Returns this phrase, or the plain text that came with it if it is empty, because parts are optional in the API.
    /// Nothing in such a text counts as a command.
    #[must_use]
    pub fn or_plain(&self, plain: &str) -> Self {
        match self.is_empty() {
            true => Self::of(PartKind::Text, plain.to_owned()),
            false => self.clone(),
        }
    }

    /// Returns the phrase with a placeholder for each quote.
    #[must_use]
    pub fn without_quotes(&self) -> Self {
        let part = |part: &PhrasePart| match part.kind {
            PartKind::Quote => part
                .redacted
                .clone()
                .unwrap_or_else(|| crate::redact::HIDDEN.into()),
            kind => Self::of(kind, part.text.clone()),
        };
        Self::join(self.0.iter().map(part), "")
    }

    /// Returns its parts.
    #[must_use]
    pub fn parts(&self) -> &[PhrasePart] {
        &self.0
    }

    /// Returns whether it has no parts.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the text for programs and logs. Its only backticks are those around commands. A name stands in double quotes,
    /// with the escapes of JSON, unless it is one ordinary word.
    #[must_use]
    pub fn plain(&self) -> String {
        match &self.0[..] {
            // Programs take the rest of such a line as the command.
            [before @ .., last] if last.kind == PartKind::Command && ends_with_colon(before) => {
                written(before, unquoted) + &last.text
            }
            all => written(all, unquoted),
        }
    }

    /// Returns the text for a terminal, which cannot show the kind of a part. It is like [`Self::plain`], but quotes stand
    /// in double quotes, too.
    #[must_use]
    pub fn for_terminal(&self) -> String {
        written(&self.0, |words| quoted(&words.replace('`', "'")))
    }

    fn of(kind: PartKind, text: String) -> Self {
        let mut phrase = Self::default();
        phrase.push(PhrasePart {
            kind,
            text,
            redacted: None,
        });
        phrase
    }

    fn push(&mut self, part: PhrasePart) {
        let is_text = part.kind == PartKind::Text;
        match self.0.last_mut() {
            _ if is_text && part.text.is_empty() => {}
            Some(last) if is_text && last.kind == PartKind::Text => last.text += &part.text,
            _ => self.0.push(part),
        }
    }
}

impl<T: Piece> AddAssign<T> for Phrase {
    fn add_assign(&mut self, more: T) {
        for part in more.to_phrase().0 {
            self.push(part);
        }
    }
}

impl<T: Piece> Add<T> for Phrase {
    type Output = Self;

    fn add(mut self, more: T) -> Self {
        self += more;
        self
    }
}

/// Returns whether a character is not seen as itself: it controls a terminal, changes the direction of the text around it,
/// or is blank without being a space. The joiners that scripts and emoji need are not among them.
pub(crate) fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}'
        )
        || matches!(
            character,
            '\u{115f}' | '\u{1160}' | '\u{200b}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
        )
}

fn ends_with_colon(parts: &[PhrasePart]) -> bool {
    let last = parts.last();
    last.is_some_and(|it| it.kind == PartKind::Text && it.text.ends_with(": "))
}

fn written(parts: &[PhrasePart], quote: fn(&str) -> String) -> String {
    let write = |PhrasePart { kind, text, .. }: &PhrasePart| match kind {
        PartKind::Text => text.clone(),
        PartKind::Name if is_one_word(text) => text.clone(),
        PartKind::Name => quoted(text),
        PartKind::Command if parts.len() == 1 => text.clone(),
        PartKind::Command => format!("`{text}`"),
        PartKind::Quote => quote(text),
    };
    parts.iter().map(write).collect()
}

fn is_one_word(name: &str) -> bool {
    let is_ordinary = |it: char| match it {
        '"' | '`' | '\\' => false,
        _ => it.is_ascii_graphic() || (it.is_alphanumeric() && !is_hidden(it)),
    };
    !name.is_empty() && name.chars().all(is_ordinary)
}

/// Returns a text as a string of JSON without backticks and hidden characters.
fn quoted(text: &str) -> String {
    let json = serde_json::Value::from(text).to_string();
    escaped(&json, |it| it == '`' || is_hidden(it))
}

/// Returns a text without backticks and hidden characters, but with its lines.
fn unquoted(text: &str) -> String {
    let must_escape = |it| is_hidden(it) && !matches!(it, '\n' | '\t');
    escaped(&text.replace("\r\n", "\n").replace('`', "'"), must_escape)
}

fn escaped(text: &str, must_escape: fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if must_escape(character) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}
