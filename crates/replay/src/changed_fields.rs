//! Names the fields in which two inputs of a step differ, without revealing data.
//!
//! JSON does not tell the name of a field from the key of a map, such as a customer's name. So a key is named by default
//! only if two kinds of evidence say that it was written in the code:
//!
//! - An orchestration is deterministic, so all its data comes from what it has [`Received`]. That gives each key its
//!   [`Trust`].
//! - Code can derive a key beyond recognition, but instances with other data then have other keys. So no key is named
//!   without the [`Agreement`] of several instances.

mod agreement;
mod received;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::mem::discriminant;

use longhaul_types::excerpt;
use serde_json::{Map, Value};

pub(crate) use self::agreement::Agreement;
use self::received::Received;

/// Maximum number of the changed fields of an input that a report names.
const FIELDS_MAX: usize = 10;
/// Maximum number of changed keys that are examined, because each costs a search of the received text.
const KEYS_MAX: usize = 200;
/// An object with more keys is taken for a map.
const OBJECT_KEYS_MAX: usize = 100;
/// Maximum length of a key in a report, in characters.
const KEY_CHARS_MAX: usize = 80;
/// A key with more digits is taken for an ID rather than the name of a field.
const NAME_DIGITS_MAX: usize = 3;
/// Stands for a key that may be data.
const HIDDEN_KEY: &str = "*";

/// The old and the new input of a step; `None` for one that is not JSON.
pub(crate) type Inputs = [Option<Value>; 2];

type Object = Map<String, Value>;

/// How sure one instance makes us that a key was written in the code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trust {
    /// It is probably data.
    None,
    /// It was received as a key of a record, or its object looks like a map.
    Weak,
    /// Nothing suggests that it is data.
    Strong,
}

/// One level of the path to a changed value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Segment {
    Key(String, Trust),
    Element,
}

/// The paths at which the old and the new input of one instance's step differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ChangedInput {
    /// The name of the activity or sub-orchestration.
    step: String,
    paths: BTreeSet<Vec<Segment>>,
    keys_left: usize,
    /// The new input, until an [`Agreement`] takes it.
    new: Option<Value>,
}

impl ChangedInput {
    /// Compares two inputs. `received` is all text that the orchestration has received, or `None` if some of it is unknown.
    pub(crate) fn new(step: &str, [old, new]: &Inputs, received: Option<&str>) -> Self {
        let mut changed = Self {
            step: step.to_owned(),
            paths: BTreeSet::new(),
            keys_left: KEYS_MAX,
            new: new.clone(),
        };
        let received = received.map(Received::new);
        changed.collect(Vec::new(), [old.as_ref(), new.as_ref()], received.as_ref());
        changed
    }

    /// Describes the change with all keys, as in ``input of `Ship` changed in size, items[].card``.
    pub(crate) fn with_data(&self) -> String {
        self.described(|_, _| true)
    }

    /// Describes the change. A path ends with `*` at the first key that `is_named` rejects, given the path of its object.
    fn described(&self, is_named: impl Fn(&str, &str) -> bool) -> String {
        let shown = |segments: &Vec<Segment>| {
            let mut path = String::new();
            for segment in segments {
                path = match segment {
                    Segment::Element => element_path(&path),
                    Segment::Key(key, _) if is_named(&path, key) => {
                        let key = excerpt::beginning(key, KEY_CHARS_MAX);
                        key_path(&path, &key.replace(char::is_control, " "))
                    }
                    Segment::Key(..) => return key_path(&path, HIDDEN_KEY),
                };
            }
            path
        };
        let mut paths = BTreeSet::from_iter(self.paths.iter().map(shown));
        let has_hidden = paths.remove(&key_path("", HIDDEN_KEY));
        paths.remove("");
        let changed = format!("input of `{}` changed", excerpt::of(&self.step));
        if paths.is_empty() {
            return changed;
        }
        let named = paths.iter().map(|it| it.strip_prefix('.').unwrap_or(it));
        let mut named = Vec::from_iter(named.take(FIELDS_MAX));
        // A hidden key at the top says nothing by itself, but the list would look complete without it.
        named.extend(has_hidden.then_some(HIDDEN_KEY));
        named.extend((paths.len() > FIELDS_MAX || self.keys_left == 0).then_some("…"));
        format!("{changed} in {}", named.join(", "))
    }

    fn collect(
        &mut self,
        path: Vec<Segment>,
        values: [Option<&Value>; 2],
        received: Option<&Received>,
    ) {
        let below = |segment| Vec::from_iter(path.iter().cloned().chain([segment]));
        match values {
            [old, new] if old == new => {}
            [Some(Value::Object(old)), Some(Value::Object(new))] => {
                for key in BTreeSet::from_iter(old.keys().chain(new.keys())) {
                    let values = [old.get(key), new.get(key)];
                    if values[0] != values[1] && self.keys_left > 0 {
                        self.keys_left -= 1;
                        let trust = received.map_or(Trust::None, |it| trust(key, old, new, it));
                        self.collect(below(Segment::Key(key.clone(), trust)), values, received);
                    }
                }
            }
            [Some(Value::Array(old)), Some(Value::Array(new))] if old.len() == new.len() => {
                for (old, new) in old.iter().zip(new) {
                    self.collect(below(Segment::Element), [Some(old), Some(new)], received);
                }
            }
            _ => drop(self.paths.insert(path)),
        }
    }
}

/// Judges a key of an object, from the object's old and new version.
fn trust(key: &str, old: &Object, new: &Object, received: &Received) -> Trust {
    let is_data = |key: &str| !looks_like_name(key) || received.has_value_like(key);
    if old.len().max(new.len()) > OBJECT_KEYS_MAX || is_data(key) {
        return Trust::None;
    }
    // The values of a map have one type, unlike those of most records.
    if received.has_key_like(key) {
        let is_record = [old, new].iter().any(|object| {
            let mut kinds = object.values().filter(|it| !it.is_null()).map(discriminant);
            kinds
                .next()
                .is_some_and(|first| kinds.any(|it| it != first))
        });
        return if is_record { Trust::Weak } else { Trust::None };
    }
    let has_own_key = |a: &Object, b: &Object| a.keys().any(|it| !b.contains_key(it));
    let is_replaced = has_own_key(old, new) && has_own_key(new, old);
    let is_in_both = old.contains_key(key) && new.contains_key(key);
    let kind = new.get(key).or(old.get(key)).map(discriminant);
    let mut alike = old
        .iter()
        .chain(new)
        .filter(|(_, it)| Some(discriminant(*it)) == kind);
    let suggests_map = old.is_empty()
        || new.is_empty()
        || is_replaced && !is_in_both
        || alike.any(|(sibling, _)| is_data(sibling));
    if suggests_map {
        Trust::Weak
    } else {
        Trust::Strong
    }
}

fn looks_like_name(key: &str) -> bool {
    key.len() <= KEY_CHARS_MAX
        && key.starts_with(|it: char| it.is_ascii_alphabetic())
        && key
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_')
        && key.bytes().filter(u8::is_ascii_digit).count() <= NAME_DIGITS_MAX
}

fn key_path(object: &str, key: &str) -> String {
    format!("{object}.{key}")
}

fn element_path(array: &str) -> String {
    format!("{array}[]")
}
