//! Names the fields in which two inputs of a step differ, without revealing data.
//!
//! JSON does not tell the name of a field from the key of a map, such as a customer's name, and code can derive a key
//! from data beyond recognition. But an orchestration is deterministic, so all its data comes from its history. A key is
//! therefore named by default only if the code writes it by itself: it must also come from a history with other data, which
//! a [`Search`] finds, and [`Masked`] rules out that it comes from the words that had to stay. The key must also have changed
//! in every affected instance.
//!
//! Only the input's own fields are named. An object inside it may be a map that the code fills from its configuration, such as a
//! list of tenants, and no replay tells that from a record. So can the input itself, which [`maps`] looks for.

mod entries;
mod maps;
mod mask;
mod masked;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use longhaul_types::excerpt;
use serde_json::Value;

use self::masked::Masked;
pub(crate) use self::search::Search;
use crate::history::History;
use crate::verdict::Reply;

/// Maximum number of the changed fields of an input that a report names.
const FIELDS_MAX: usize = 10;
/// Maximum number of changed paths that are kept for a finding.
const PATHS_MAX: usize = 200;
/// Maximum size of a history that is kept for a search.
const HISTORY_BYTES_MAX: usize = 1 << 20;
/// Maximum length of a key in a report, in characters.
const KEY_CHARS_MAX: usize = 80;
/// A key with more digits is taken for an ID rather than the name of a field.
const NAME_DIGITS_MAX: usize = 3;
/// Stands for a key that may be data.
const HIDDEN_KEY: &str = "*";

/// The old and the new input of a step; `None` for one that is not JSON.
pub(crate) type Inputs = [Option<Value>; 2];

/// One level of the path to a changed value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Segment {
    Key(String),
    Element,
}

/// The paths at which the old and the new input of one instance's step differ.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ChangedInput {
    id: i32,
    /// The name of the activity or sub-orchestration.
    step: String,
    paths: BTreeSet<Vec<Segment>>,
    has_removed_key: bool,
    /// The keys of the paths that have changed in all instances with the same finding.
    shared_keys: BTreeSet<String>,
    /// The history before the step, until a search takes it.
    history: Option<History>,
    /// The step's input with other data, once a search has found it.
    masked: Option<Masked>,
}

impl ChangedInput {
    /// Compares two inputs of the step with this ID and name.
    pub(crate) fn new(history: &History, id: i32, step: &str, [old, new]: &Inputs) -> Self {
        let mut changed = Self {
            id,
            step: step.to_owned(),
            paths: BTreeSet::new(),
            has_removed_key: false,
            shared_keys: BTreeSet::new(),
            history: None,
            masked: None,
        };
        changed.collect(Vec::new(), [old.as_ref(), new.as_ref()]);
        if new
            .as_ref()
            .is_some_and(|new| maps::may_be_map(old.as_ref(), new, history))
        {
            changed.shared_keys.clear();
        }
        // The worker reads external payloads itself, so they cannot be masked.
        if !changed.shared_keys.is_empty() && !history.has_blobs {
            let before = history.before_step(id);
            changed.history = Some(before).filter(|it| it.bytes() <= HISTORY_BYTES_MAX);
        }
        changed
    }

    /// Hides the keys that have not changed in another instance with the same finding.
    pub(crate) fn compare_with(&mut self, other: &Self) {
        self.shared_keys.retain(|it| other.shared_keys.contains(it));
    }

    /// Returns the search that tells which keys can be named, unless there is none or it was returned before.
    pub(crate) fn begin_search(&mut self) -> Option<Search> {
        let history = self.history.take()?;
        Some(Search::new(history, self.id, self.step.clone()))
    }

    /// Ends the search with the reply to its [last turn](Search::last_turn).
    pub(crate) fn end_search(&mut self, search: Search, reply: &Reply) {
        self.masked = search.finish(reply);
    }

    /// Describes the change with all keys, as in ``input of `Ship` changed in size, items[].card``.
    pub(crate) fn with_data(&self) -> String {
        self.described(path)
    }

    /// Describes the change with only the outermost keys, and `*` for those that may be data.
    pub(crate) fn without_data(&self) -> String {
        let described = self.described(|segments| self.masked_path(segments));
        match self.has_removed_key {
            true => format!("{described}, and lacks a key that it had"),
            false => described,
        }
    }

    fn masked_path(&self, segments: &[Segment]) -> String {
        let elements = segments.iter().take_while(|it| **it == Segment::Element);
        let (arrays, rest) = segments.split_at(elements.count());
        let (Some(masked), [Segment::Key(key), ..]) = (&self.masked, rest) else {
            return String::new();
        };
        let is_field = self.shared_keys.contains(key)
            && looks_like_name(key)
            && masked.has_field(arrays.len(), key);
        let shown = if is_field { key } else { HIDDEN_KEY };
        format!("{}.{shown}", path(arrays))
    }

    fn described(&self, shown: impl Fn(&[Segment]) -> String) -> String {
        let mut paths = BTreeSet::from_iter(self.paths.iter().map(|it| shown(it)));
        let has_hidden = paths.remove(&format!(".{HIDDEN_KEY}"));
        paths.remove("");
        let changed = format!("input of `{}` changed", excerpt::of(&self.step));
        if paths.is_empty() {
            return changed;
        }
        let named = paths.iter().map(|it| it.strip_prefix('.').unwrap_or(it));
        let mut named = Vec::from_iter(named.take(FIELDS_MAX));
        // A hidden key at the top says nothing by itself, but the list would look complete without it.
        named.extend(has_hidden.then_some(HIDDEN_KEY));
        let is_cut = paths.len() > FIELDS_MAX || self.paths.len() >= PATHS_MAX;
        named.extend(is_cut.then_some("…"));
        format!("{changed} in {}", named.join(", "))
    }

    fn collect(&mut self, path: Vec<Segment>, values: [Option<&Value>; 2]) {
        let below = |segment| Vec::from_iter(path.iter().cloned().chain([segment]));
        match values {
            [old, new] if old == new => {}
            [Some(Value::Object(old)), Some(Value::Object(new))] => {
                for key in BTreeSet::from_iter(old.keys().chain(new.keys())) {
                    let values = [old.get(key), new.get(key)];
                    if values[0] != values[1] && self.paths.len() < PATHS_MAX {
                        self.shared_keys.insert(key.clone());
                        self.has_removed_key |= values[1].is_none();
                        self.collect(below(Segment::Key(key.clone())), values);
                    }
                }
            }
            [Some(Value::Array(old)), Some(Value::Array(new))] if old.len() == new.len() => {
                for (old, new) in old.iter().zip(new) {
                    self.collect(below(Segment::Element), [Some(old), Some(new)]);
                }
            }
            _ => drop(self.paths.insert(path)),
        }
    }
}

fn path(segments: &[Segment]) -> String {
    let shown = segments.iter().map(|segment| match segment {
        Segment::Element => "[]".to_owned(),
        Segment::Key(key) => {
            let key = excerpt::beginning(key, KEY_CHARS_MAX);
            format!(".{}", key.replace(char::is_control, " "))
        }
    });
    shown.collect()
}

fn looks_like_name(key: &str) -> bool {
    key.len() <= KEY_CHARS_MAX
        && key.starts_with(|it: char| it.is_ascii_alphabetic())
        && key
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_')
        && key.bytes().filter(u8::is_ascii_digit).count() <= NAME_DIGITS_MAX
}
