//! Names the fields in which two inputs of a step differ, without revealing data.
//!
//! JSON does not tell the name of a field from the key of a map, such as a customer's name. But an orchestration is
//! deterministic, so all its data comes from what it has received. A key that has nothing in common with that was
//! written in the code, and only such keys are named by default.

use std::collections::BTreeSet;

use longhaul_types::excerpt;
use serde_json::Value;

/// Maximum number of the changed fields of an input that a report names.
const FIELDS_MAX: usize = 10;
/// Maximum number of changed keys that are examined, because each costs a search of the received text.
const KEYS_MAX: usize = 200;
/// Maximum length of a key in a report, in characters.
const KEY_CHARS_MAX: usize = 80;
/// A key with more digits is taken for an ID rather than the name of a field.
const NAME_DIGITS_MAX: usize = 3;
/// Minimum length of a received word that makes a longer key data, as `ada` does with `user_ada`.
const WORD_BYTES_MIN: usize = 3;
/// Stands for a key that may be data.
const HIDDEN_KEY: &str = "*";

/// The old and the new input of a step; `None` for one that is not JSON.
pub(crate) type Inputs = [Option<Value>; 2];

/// Returns the changed fields with all their keys, as the end of a sentence such as ` in size, items[].card`.
pub(crate) fn all(inputs: &Inputs) -> String {
    listed(inputs, &|key| {
        excerpt::beginning(key, KEY_CHARS_MAX).replace(char::is_control, " ")
    })
}

/// Returns the same with `*` for each key that may be data. `received` is all text that the orchestration has received,
/// or `None` if some of it is unknown.
pub(crate) fn without_data(inputs: &Inputs, received: Option<&str>) -> String {
    let Some(received) = received.map(str::to_ascii_lowercase) else {
        return String::new();
    };
    let words = received.split(|it: char| !it.is_ascii_alphabetic());
    let words = BTreeSet::from_iter(words.filter(|it| it.len() >= WORD_BYTES_MIN));
    let has_received_word = |key: &str| {
        let mut ranges = (0..key.len()).flat_map(|from| (from..key.len()).map(move |to| from..=to));
        ranges.any(|range| words.contains(&key[range]))
    };
    let is_received = |key: &str| has_received_word(key) || received.contains(key);
    listed(inputs, &|key| {
        let is_code = looks_like_name(key) && !is_received(&key.to_ascii_lowercase());
        if is_code { key } else { HIDDEN_KEY }.to_owned()
    })
}

fn looks_like_name(key: &str) -> bool {
    key.len() <= KEY_CHARS_MAX
        && key.starts_with(|it: char| it.is_ascii_alphabetic())
        && key
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_')
        && key.bytes().filter(u8::is_ascii_digit).count() <= NAME_DIGITS_MAX
}

fn listed([old, new]: &Inputs, name_of: &dyn Fn(&str) -> String) -> String {
    let mut differences = Differences {
        name_of,
        paths: BTreeSet::new(),
        keys_left: KEYS_MAX,
    };
    differences.collect(String::new(), old.as_ref(), new.as_ref());
    let paths = differences.paths.iter();
    let paths = paths.map(|it| it.strip_prefix('.').unwrap_or(it));
    let mut paths = paths.filter(|it| !["", HIDDEN_KEY].contains(it));
    let mut named = Vec::from_iter(paths.by_ref().take(FIELDS_MAX));
    if named.is_empty() {
        return String::new();
    }
    // A hidden key at the top says nothing by itself, but the list would look complete without it.
    let has_hidden = differences.paths.contains(&format!(".{HIDDEN_KEY}"));
    named.extend(has_hidden.then_some(HIDDEN_KEY));
    named.extend((paths.next().is_some() || differences.keys_left == 0).then_some("…"));
    format!(" in {}", named.join(", "))
}

/// The paths at which two values differ.
struct Differences<'a> {
    name_of: &'a dyn Fn(&str) -> String,
    paths: BTreeSet<String>,
    keys_left: usize,
}

impl Differences<'_> {
    fn collect(&mut self, path: String, old: Option<&Value>, new: Option<&Value>) {
        match (old, new) {
            _ if old == new => {}
            (Some(Value::Object(old)), Some(Value::Object(new))) => {
                for key in BTreeSet::from_iter(old.keys().chain(new.keys())) {
                    let (old, new) = (old.get(key), new.get(key));
                    if old != new && self.keys_left > 0 {
                        self.keys_left -= 1;
                        self.collect(format!("{path}.{}", (self.name_of)(key)), old, new);
                    }
                }
            }
            (Some(Value::Array(old)), Some(Value::Array(new))) if old.len() == new.len() => {
                for (old, new) in old.iter().zip(new) {
                    self.collect(format!("{path}[]"), Some(old), Some(new));
                }
            }
            _ => drop(self.paths.insert(path)),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_of_the_code_are_named_and_received_keys_are_not() {
        let input = |number: u32| {
            let by = json!({ "ada": number, "jo@example.com": number });
            Some(json!({ "size": number, "same": 1, "items": [{ "card": number }], "by": by }))
        };
        let inputs = [input(1), input(2)];
        assert_eq!(
            without_data(&inputs, Some(r#"{"name": "Ada"}"#)),
            " in by.*, items[].card, size"
        );
        assert_eq!(
            without_data(&inputs, Some("ada size")),
            " in by.*, items[].card, *"
        );
        assert_eq!(without_data(&inputs, None), "");
        assert_eq!(
            all(&inputs),
            " in by.ada, by.jo@example.com, items[].card, size"
        );
    }

    #[test]
    fn keys_that_are_made_of_received_data_are_hidden() {
        let received =
            Some(r#"{"mail": "Zebrafish@example.com", "city": "K\u00f6ln", "to": "NL"}"#);
        for key in [
            "zebrafish",
            "ZEBRAFISH",
            "zebra",
            "user_zebrafish",
            "zebrafishTotal",
            "Köln",
            "nl",
            "c4111",
        ] {
            let inputs = [json!({ key: 1 }), json!({ key: 2 })].map(Some);
            assert_eq!(without_data(&inputs, received), "", "{key}");
        }
    }

    #[test]
    fn a_long_list_is_cut() {
        let many = serde_json::Map::from_iter(('a'..='z').map(|it| (it.to_string(), json!(1))));
        let inputs = [json!({}), many.into()].map(Some);
        assert_eq!(all(&inputs), " in a, b, c, d, e, f, g, h, i, j, …");
    }
}
