//! Adds and removes entries of the objects in a payload, which shows whether the code takes keys from those objects.

use serde_json::{Map, Value};

use super::mask::NESTING_MAX;

/// The keys of added entries. One sorts first and one last, for code that picks an entry by its position.
const MADE_UP_KEYS: [&str; 2] = ["AAMADEUP", "zzmadeup"];

type Visit<'a> = &'a mut dyn FnMut(&mut Map<String, Value>);

/// A change to each object that has a certain key.
#[derive(Debug, Clone, Copy)]
pub(super) enum Edit {
    /// Copies the entry under this other key.
    Add(&'static str),
    Remove,
}

impl Edit {
    pub(super) const ALL: [Self; 3] = [
        Self::Add(MADE_UP_KEYS[0]),
        Self::Add(MADE_UP_KEYS[1]),
        Self::Remove,
    ];

    /// Returns the payload with this change to each object that has `key`.
    pub(super) fn apply(self, payload: &str, key: &str) -> String {
        map_objects(payload, &mut |object| match self {
            Self::Add(made_up) => {
                // Copying a copy would double the payload for each level at which the key occurs.
                let copy = object.get(key).map(without_copies);
                if let Some(value) = copy {
                    object.insert(made_up.to_owned(), value);
                }
            }
            Self::Remove => object.retain(|it, _| it != key),
        })
    }
}

fn without_copies(value: &Value) -> Value {
    let mut value = value.clone();
    visit_json(&mut value, 1, &mut |object| {
        object.retain(|it, _| !MADE_UP_KEYS.contains(&it.as_str()));
    });
    value
}

/// Returns the payload after `visit` has seen each of its objects, including those in JSON strings.
pub(super) fn map_objects(payload: &str, visit: Visit<'_>) -> String {
    map_nested(payload, 0, visit)
}

fn map_nested(payload: &str, depth: u8, visit: Visit<'_>) -> String {
    match serde_json::from_str::<Value>(payload) {
        Ok(mut json) if depth < NESTING_MAX => {
            visit_json(&mut json, depth + 1, visit);
            json.to_string()
        }
        _ => payload.to_owned(),
    }
}

fn visit_json(json: &mut Value, depth: u8, visit: Visit<'_>) {
    match json {
        Value::String(text) if text.starts_with(['{', '[']) => {
            *text = map_nested(text, depth, visit);
        }
        Value::Array(items) => {
            for item in items {
                visit_json(item, depth, visit);
            }
        }
        Value::Object(object) => {
            for value in object.values_mut() {
                visit_json(value, depth, visit);
            }
            visit(object);
        }
        _ => {}
    }
}
