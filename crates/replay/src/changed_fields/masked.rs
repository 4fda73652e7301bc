//! Decides from the result of a search which keys the code writes by itself.

use std::collections::BTreeSet;

use serde_json::Value;

use super::mask::{is_short_number, substitute};
use super::{HIDDEN_KEY, Segment};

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
    /// Returns the path with [`HIDDEN_KEY`] for each key that may be data, or that `is_field` rejects.
    pub(super) fn path(
        &self,
        segments: &[Segment],
        is_field: impl Fn(&str) -> bool,
    ) -> Vec<Segment> {
        // The values at the path so far, in the input and in each variant.
        let inputs = std::iter::once(&self.input).chain(&self.variants);
        let mut inputs = Vec::from_iter(inputs.map(|it| vec![it]));
        let mut path = Vec::new();
        for segment in segments {
            let is_named = match segment {
                Segment::Element => true,
                Segment::Key(key) => {
                    is_field(key.as_str()) && !self.may_be_data(key) && is_fixed(key, &inputs)
                }
            };
            for values in &mut inputs {
                *values = below(values, segment, is_named);
            }
            path.push(if is_named {
                segment.clone()
            } else {
                Segment::Key(HIDDEN_KEY.to_owned())
            });
        }
        path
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

/// Returns whether the objects of all inputs have the same keys, including this one.
fn is_fixed(key: &str, inputs: &[Vec<&Value>]) -> bool {
    let mut sets = inputs.iter().map(|it| keys(it));
    let first = sets.next().unwrap_or_default();
    first.contains(key) && sets.all(|it| it == first)
}

fn keys<'a>(values: &[&'a Value]) -> BTreeSet<&'a str> {
    let objects = values.iter().copied().filter_map(Value::as_object);
    objects
        .flat_map(|it| it.keys())
        .map(String::as_str)
        .collect()
}

/// Returns the values one level further down. A hidden key stands for all keys.
fn below<'a>(values: &[&'a Value], segment: &Segment, is_named: bool) -> Vec<&'a Value> {
    let values = values.iter().copied();
    match segment {
        Segment::Element => values.filter_map(Value::as_array).flatten().collect(),
        Segment::Key(key) if is_named => values.filter_map(|it| it.get(key.as_str())).collect(),
        Segment::Key(_) => {
            let objects = values.filter_map(Value::as_object);
            objects.flat_map(|it| it.values()).collect()
        }
    }
}
