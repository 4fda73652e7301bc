//! Builds phrases from the templates in the source code. Only templates are searched for backticks, and never the values that
//! are filled in.

use super::{PartKind, Phrase, PhrasePart};
use crate::shell::{self, Token};

/// Creates a [`Phrase`] like `format!` with named arguments, each of which is a [`Piece`]. `hub` is short for `hub = hub`.
///
/// Backticks in the template enclose a command. In it, each name becomes one argument for a shell, also if it looks like an
/// option. For that, a command must have its subjects before its options.
#[macro_export]
macro_rules! phrase {
    (@value $key:ident) => { $key };
    (@value $key:ident $value:expr) => { $value };
    ($template:literal $(, $key:ident $(= $value:expr)?)* $(,)?) => {{
        // The compiler checks that placeholders and arguments agree. `concat!` keeps it from capturing variables.
        let _ = format_args!(concat!($template) $(, $key = "")*);
        $crate::Phrase::from_template($template, &[$((
            stringify!($key),
            $crate::Piece::to_phrase(&$crate::phrase!(@value $key $($value)?)),
        )),*])
    }};
}

/// A value that may stand in a [`Phrase`] as it is: another phrase, a number, or a text of the source code.
#[diagnostic::on_unimplemented(
    message = "`{Self}` may hold the text of a user",
    note = "wrap it in `Phrase::name` or `Phrase::quote`; a duration, time or rate in `Phrase::value`"
)]
pub trait Piece {
    /// Returns the value as a phrase.
    fn to_phrase(&self) -> Phrase;
}

impl Piece for Phrase {
    fn to_phrase(&self) -> Phrase {
        self.clone()
    }
}

impl Piece for &'static str {
    fn to_phrase(&self) -> Phrase {
        Phrase::from(*self)
    }
}

impl<T: Piece> Piece for &T {
    fn to_phrase(&self) -> Phrase {
        T::to_phrase(self)
    }
}

impl<T: Piece> Piece for Option<T> {
    fn to_phrase(&self) -> Phrase {
        self.as_ref().map(T::to_phrase).unwrap_or_default()
    }
}

macro_rules! numbers_are_pieces {
    ($($number:ty),*) => {$(
        impl Piece for $number {
            fn to_phrase(&self) -> Phrase {
                Phrase::value(self)
            }
        }
    )*};
}

numbers_are_pieces!(u8, u16, u32, u64, usize, i32, i64);

impl From<&'static str> for Phrase {
    fn from(text: &'static str) -> Self {
        Self::from_template(text, &[])
    }
}

impl Phrase {
    /// Fills a template. [`phrase!`](crate::phrase!) calls it, and checks the arguments.
    #[doc(hidden)]
    #[must_use]
    pub fn from_template(template: &'static str, arguments: &[(&str, Self)]) -> Self {
        let mut phrase = Self::default();
        for (nth, section) in template.split('`').enumerate() {
            let section = filled(section, arguments);
            phrase += match nth % 2 {
                0 => section,
                _ => command(&section),
            };
        }
        phrase
    }
}

/// Replaces the placeholders. Other braces stay.
fn filled(section: &'static str, arguments: &[(&str, Phrase)]) -> Phrase {
    let ours = |text: &str| Phrase::of(PartKind::Text, text.to_owned());
    let mut pieces = section.split('{');
    let mut phrase = ours(pieces.next().unwrap_or_default());
    for piece in pieces {
        let placeholder = piece.split_once('}').and_then(|(key, rest)| {
            let (_, value) = arguments.iter().find(|(name, _)| *name == key)?;
            Some(value.clone() + ours(rest))
        });
        phrase += placeholder.unwrap_or_else(|| ours("{") + ours(piece));
    }
    phrase
}

fn command(words: &Phrase) -> Phrase {
    let tokens = words
        .0
        .iter()
        .map(|PhrasePart { kind, text, .. }| match kind {
            PartKind::Text | PartKind::Command => Token::Syntax(text),
            PartKind::Name | PartKind::Quote => Token::Argument(text),
        });
    let line = shell::command_line(tokens, shell::word_without_backticks);
    Phrase::of(PartKind::Command, line)
}
