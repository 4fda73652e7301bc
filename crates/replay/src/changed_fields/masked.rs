//! Decides from the result of a search which keys the code writes by itself.

use std::collections::BTreeSet;

use serde_json::Value;

use super::mask::{is_short_number, substitute};

/// The input that a step gets without the data of its instance.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Masked {
    pub(super) input: Value,
    /// The inputs that it gets if a received object has an entry more or less.
    pub(super) variants: Vec<Value>,
    /// The words of values that had to stay, in lowercase.
    pub(super) kept_values: BTreeSet<String>,
    /// The received keys with a word that had to stay.
    pub(super) kept_keys: BTreeSet<String>,
    pub(super) substitutes: BTreeSet<String>,
}

impl Masked {
    /// Returns whether the code writes this key into the outermost objects of the input, below this many levels of arrays.
    pub(super) fn has_field(&self, arrays: usize, key: &str) -> bool {
        let fields = keys(&self.input, arrays);
        let is_fixed = self.variants.iter().all(|it| keys(it, arrays) == fields);
        fields.contains(key) && is_fixed && !self.may_be_data(key)
    }

    /// Returns whether a key of the input may come from a word in the history that the code was given.
    fn may_be_data(&self, key: &str) -> bool {
        // The code can encode a value that had to stay, or look up a key by it.
        let has_real_value = self.kept_values.iter().any(|it| !is_short_number(it));
        let lowercase = key.to_lowercase();
        (has_real_value && !self.kept_keys.contains(key))
            || self.kept_values.iter().any(|it| lowercase.contains(it))
            || lowercase.split('_').any(|it| self.substitutes.contains(it))
            || snake_case(key).split('_').any(|it| self.is_ambiguous(it))
    }

    /// Returns whether both a real word and the substitute of another begin with this part of a key. The key `gradeB` comes
    /// from the real `B`, and again from the substitute of `A`.
    fn is_ambiguous(&self, part: &str) -> bool {
        let occurs = |start: &str| self.substitutes.iter().any(|it| it.starts_with(start));
        !part.is_empty() && !is_short_number(part) && occurs(part) && occurs(&substitute(part))
    }
}

/// Returns the key in lowercase, with an underscore between its words and numbers.
fn snake_case(key: &str) -> String {
    let mut words = String::new();
    let mut before = '_';
    let mut rest = key.chars().peekable();
    while let Some(current) = rest.next() {
        let begins_word = current.is_ascii_uppercase()
            && (before.is_ascii_lowercase() || rest.peek().is_some_and(char::is_ascii_lowercase));
        if begins_word || current.is_ascii_digit() != before.is_ascii_digit() {
            words.push('_');
        }
        words.push(current.to_ascii_lowercase());
        before = current;
    }
    words
}

/// Returns the keys of the objects below this many levels of arrays.
fn keys(value: &Value, arrays: usize) -> BTreeSet<&str> {
    match (value, arrays) {
        (Value::Object(object), 0) => object.keys().map(String::as_str).collect(),
        (Value::Array(items), 1..) => items.iter().flat_map(|it| keys(it, arrays - 1)).collect(),
        _ => BTreeSet::new(),
    }
}
