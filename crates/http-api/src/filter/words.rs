//! Splits a filter text into terms.

use longhaul_types::excerpt;

use super::BadFilter;

/// A term, split into field, operator and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Word {
    /// The term in the plain syntax, including quotes.
    pub(super) written: String,
    /// The term before it was rewritten into the plain syntax. Messages quote this.
    pub(super) as_typed: String,
    /// The parts of the value that were typed in other quotes than double ones, without these.
    pub(super) in_other_quotes: Vec<String>,
    /// Whether the field begins with `-`. A word without a field is never negated, because ids may begin with `-`.
    pub(super) is_negated: bool,
    /// The text before the first operator outside of quotes, without a `-`, and the operator.
    pub(super) field: Option<(String, Operator)>,
    /// The value, without quotes and without a trailing `*`.
    pub(super) value: String,
    /// Whether the value had a trailing `*` outside of quotes, which matches any continuation.
    pub(super) goes_on: bool,
    /// The value, split at commas outside of quotes.
    pub(super) alternatives: Vec<Alternative>,
    /// The value as typed, with a single `"` in place of each part in quotes.
    pub(super) bare: String,
    /// Whether a `\` escapes a letter or a digit, as in a path of Windows.
    pub(super) has_idle_escape: bool,
}

impl Word {
    /// Returns whether its field is one of these.
    pub(super) fn is_of(&self, fields: &[&str]) -> bool {
        let field = self.field.as_ref();
        field.is_some_and(|(field, _)| fields.iter().any(|it| it.eq_ignore_ascii_case(field)))
    }

    /// Returns whether it is `last-error:*`, or its negation.
    pub(super) fn is_any_last_error(&self) -> bool {
        self.is_of(&["last-error"]) && self.bare == "*"
    }
}

/// One of several comma-separated values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Alternative {
    pub(super) value: String,
    pub(super) goes_on: bool,
}

/// The operator between a field and its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    /// `:` or `=`.
    Is,
    /// `>` or `>=`.
    After,
    /// `<`.
    Before,
}

/// Splits a text at whitespace outside of double quotes. Within quotes, `\` escapes the next character.
pub(super) fn split(text: &str) -> Result<Vec<Word>, BadFilter> {
    let mut words = Vec::new();
    let mut reader = Reader::default();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' if reader.is_quoted => {
                let next = characters.next();
                reader.written.push(character);
                reader.written.extend(next);
                reader.has_idle_escape |= next.is_some_and(char::is_alphanumeric);
                next.into_iter().for_each(|next| reader.put(next));
            }
            '"' => {
                reader.written.push(character);
                reader.is_quoted = !reader.is_quoted;
                reader.bare.extend(reader.is_quoted.then_some(character));
            }
            _ if !reader.is_quoted && character.is_whitespace() => words.extend(reader.finish()),
            _ => reader.take(character),
        }
    }
    if reader.is_quoted {
        return Err(unclosed(&reader.written));
    }
    words.extend(reader.finish());
    Ok(words)
}

/// Returns the error for a word whose quote is not closed.
pub(super) fn unclosed(written: &str) -> BadFilter {
    BadFilter {
        reason: format!("missing closing quote in `{}`", excerpt::of(written)),
        hint: "add a quote at the end of the value; put a value that begins with a quote in double quotes",
    }
}

#[derive(Default)]
struct Reader {
    written: String,
    field: Option<(String, Operator)>,
    value: String,
    alternatives: Vec<Alternative>,
    bare: String,
    has_idle_escape: bool,
    is_quoted: bool,
}

impl Reader {
    fn take(&mut self, character: char) {
        let begins = self.field.is_none() && !self.is_quoted && !self.written.starts_with('"');
        self.written.push(character);
        let operator = match character {
            ':' | '=' => Operator::Is,
            '>' => Operator::After,
            '<' => Operator::Before,
            _ => return self.put(character),
        };
        if begins {
            self.field = Some((std::mem::take(&mut self.value), operator));
            self.alternatives.clear();
            self.bare.clear();
        } else if character == '=' && self.value.is_empty() && self.is_comparison() {
            // `>=` is `>`.
        } else {
            self.put(character);
        }
    }

    fn is_comparison(&self) -> bool {
        let operator = self.field.as_ref().map(|(_, operator)| *operator);
        matches!(operator, Some(Operator::After | Operator::Before))
    }

    fn put(&mut self, character: char) {
        self.value.push(character);
        self.bare.extend((!self.is_quoted).then_some(character));
        if self.alternatives.is_empty() {
            self.alternatives.push(Alternative::default());
        }
        if character == ',' && !self.is_quoted {
            return self.alternatives.push(Alternative::default());
        }
        if let Some(last) = self.alternatives.last_mut() {
            last.value.push(character);
            last.goes_on = character == '*' && !self.is_quoted;
        }
    }

    fn finish(&mut self) -> Option<Word> {
        let Self {
            written,
            mut field,
            mut value,
            mut alternatives,
            bare,
            has_idle_escape,
            ..
        } = std::mem::take(self);
        if written.is_empty() {
            return None;
        }
        let goes_on = alternatives.last().is_some_and(|last| last.goes_on);
        if goes_on {
            value.pop();
        }
        for alternative in alternatives.iter_mut().filter(|it| it.goes_on) {
            alternative.value.pop();
        }
        let negated = field.as_mut().filter(|(name, _)| name.starts_with('-'));
        let is_negated = negated.map(|(name, _)| name.remove(0)).is_some();
        Some(Word {
            as_typed: written.clone(),
            in_other_quotes: Vec::new(),
            written,
            is_negated,
            field,
            value,
            goes_on,
            alternatives,
            bare,
            has_idle_escape,
        })
    }
}
