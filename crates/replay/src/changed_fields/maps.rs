//! Recognizes inputs that are maps rather than records, so that their keys stay hidden even if the code supplies them.

use std::collections::BTreeSet;
use std::mem::discriminant;

use serde_json::{Map, Value};

use crate::history::History;

/// Returns whether the outermost keys of a step's new input may be data, such as the tenants in the program's configuration.
pub(super) fn may_be_map(old: Option<&Value>, new: &Value, history: &History) -> bool {
    let mut objects = Vec::new();
    find_objects(old.unwrap_or(&Value::Null), new, &mut objects);
    let keys = objects.iter().flat_map(|(_, new)| new.keys());
    let keys = BTreeSet::from_iter(keys.map(|it| it.to_lowercase()));
    let mut is_map = objects.iter().any(|(old, new)| changes_alike(old, new));
    // If one key is a value elsewhere, the others are values of the same kind.
    history.map_received(&mut |text, _| {
        let json = || serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
        is_map = is_map || has_string(&json(), &keys);
        String::new()
    });
    is_map
}

/// Adds the outermost objects of `new`, each with the old value at its place.
fn find_objects<'a>(
    old: &'a Value,
    new: &'a Value,
    found: &mut Vec<(&'a Value, &'a Map<String, Value>)>,
) {
    match new {
        Value::Object(object) => found.push((old, object)),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                find_objects(&old[index], item, found);
            }
        }
        _ => {}
    }
}

/// Returns whether an object has several values of one type that have all changed, as those from a loop do.
fn changes_alike(old: &Value, new: &Map<String, Value>) -> bool {
    let first = new.values().next().map(discriminant);
    let is_alike =
        |(key, it): (&String, &Value)| Some(discriminant(it)) == first && old.get(key) != Some(it);
    new.len() > 1 && new.iter().all(is_alike)
}

fn has_string(json: &Value, lowercase: &BTreeSet<String>) -> bool {
    match json {
        Value::String(text) => lowercase.contains(&text.to_lowercase()),
        Value::Array(items) => items.iter().any(|it| has_string(it, lowercase)),
        Value::Object(object) => object.values().any(|it| has_string(it, lowercase)),
        _ => false,
    }
}
