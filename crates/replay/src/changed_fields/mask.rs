//! Replaces the words in a payload with others of the same form, so that dates, UUIDs and numbers still parse.

use std::ops::RangeInclusive;

use serde_json::Value;

/// Maximum length of a number that is too short to identify anything, such as a count or a part of a date.
const SHORT_NUMBER_DIGITS: usize = 2;
/// A short number is replaced by the next one in its range, so that it remains a month, day, hour or minute.
const RANGES: [RangeInclusive<u8>; 7] =
    [1..=9, 10..=12, 13..=23, 24..=28, 29..=31, 32..=59, 60..=99];
/// Maximum depth of JSON within JSON strings that is parsed. Each level doubles the backslashes when it is written again.
pub(super) const NESTING_MAX: u8 = 3;

/// The place of a word in a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Value,
    Key,
}

type Replace<'a> = &'a mut dyn FnMut(&str, Place) -> String;

/// Returns the payload with each run of letters and digits replaced by the result of `replace`.
pub(super) fn map_words(payload: &str, replace: Replace<'_>) -> String {
    map_nested(payload, 0, replace)
}

fn map_nested(payload: &str, depth: u8, replace: Replace<'_>) -> String {
    match serde_json::from_str(payload) {
        Ok(json) if depth < NESTING_MAX => map_json(json, depth + 1, replace).to_string(),
        _ => map_text(payload, Place::Value, replace),
    }
}

fn map_json(json: Value, depth: u8, replace: Replace<'_>) -> Value {
    match json {
        Value::Null | Value::Bool(_) => json,
        Value::Number(number) => {
            // With another letter for its exponent, `1e-9` would not be a number.
            let number = number.to_string();
            let parts = number.split('e');
            let parts = parts.map(|it| map_text(it, Place::Value, replace));
            let text = Vec::from_iter(parts).join("e");
            serde_json::from_str(&text).unwrap_or_default()
        }
        Value::String(text) if text.starts_with(['{', '[']) => {
            map_nested(&text, depth, replace).into()
        }
        Value::String(text) => map_text(&text, Place::Value, replace).into(),
        Value::Array(items) => items
            .into_iter()
            .map(|it| map_json(it, depth, replace))
            .collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(key, it)| {
                (
                    map_text(&key, Place::Key, replace),
                    map_json(it, depth, replace),
                )
            })
            .collect(),
    }
}

fn map_text(text: &str, place: Place, replace: Replace<'_>) -> String {
    let chars = Vec::from_iter(text.chars());
    let runs = chars.chunk_by(|a, b| a.is_alphanumeric() == b.is_alphanumeric());
    runs.map(
        |run| match (String::from_iter(run), run[0].is_alphanumeric()) {
            (word, true) => replace(&word, place),
            (separator, false) => separator,
        },
    )
    .collect()
}

/// Returns whether a word in lowercase has only short numbers, as `12` and the `31t23` of a timestamp do.
pub(super) fn is_short_number(word: &str) -> bool {
    let is_short = |it: &str| {
        (1..=SHORT_NUMBER_DIGITS).contains(&it.len()) && it.bytes().all(|it| it.is_ascii_digit())
    };
    word.splitn(2, 't').all(is_short)
}

/// Returns a word of the same length and kinds of characters, but with other letters and numbers. Different ASCII words get
/// different substitutes, so that IDs remain distinct.
pub(super) fn substitute(word: &str) -> String {
    let chars = Vec::from_iter(word.chars());
    let runs = chars.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| match run {
        ['0'..='9', ..] if run.len() <= SHORT_NUMBER_DIGITS => next_short_number(run),
        // A JSON number cannot begin with a zero.
        ['9', rest @ ..] => {
            String::from_iter(['1'].into_iter().chain(rest.iter().copied().map(next_char)))
        }
        ['0', rest @ ..] => {
            String::from_iter(['0'].into_iter().chain(rest.iter().copied().map(next_char)))
        }
        // The separators of a timestamp.
        ['T' | 'Z'] if chars.len() > 1 => String::from_iter(run),
        _ => run.iter().copied().map(next_char).collect(),
    })
    .collect()
}

fn next_short_number(digits: &[char]) -> String {
    let number = digits
        .iter()
        .fold(0, |sum, it| sum * 10 + (*it as u8 - b'0'));
    let next = match RANGES.iter().find(|it| it.contains(&number)) {
        Some(range) if number == *range.end() => *range.start(),
        Some(_) => number + 1,
        None => 0,
    };
    format!("{next:0width$}", width = digits.len())
}

/// Returns another character of the same kind. Hexadecimal digits remain hexadecimal.
fn next_char(char: char) -> char {
    match char {
        '9' => '0',
        'f' => 'a',
        'F' => 'A',
        'z' => 'g',
        'Z' => 'G',
        other if other.is_ascii() => char::from(other as u8 + 1),
        _ => 'x',
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn masked(payload: &str) -> String {
        map_words(payload, &mut |it, _| substitute(it))
    }

    #[test]
    fn a_masked_payload_keeps_its_form() {
        #[rustfmt::skip]
        let cases = [
            (r#"{"to":["Zoe\nK\u00f6ln",true,null]}"#, r#"{"up":["Gpf\nLxmo",true,null]}"#),
            ("[0,9,12,-120.95,9119]", "[0,1,10,-231.96,1220]"),
            (r#""2027-12-28T23:59:00Z""#, r#""3138-10-24T13:32:00Z""#),
            (r#""9f3c8e4a-77ff""#, r#""1a4d9f5b-78aa""#),
            (r#""{\"a\":\"b\\nc\"}""#, r#""{\"b\":\"c\\nd\"}""#),
            ("no JSON", "op KTPO"),
        ];
        for (payload, expected) in cases {
            assert_eq!(masked(payload), expected);
        }
    }

    #[test]
    fn different_numbers_get_different_substitutes() {
        let substitutes = BTreeSet::from_iter((0..2_000).map(|it| substitute(&it.to_string())));
        assert_eq!(substitutes.len(), 2_000);
    }

    #[test]
    fn deeply_nested_strings_do_not_grow() {
        let nest = |text: String, _| {
            let escaped = text.replace('\\', r"\u005c").replace('"', r"\u0022");
            format!(r#"["{escaped}"]"#)
        };
        let payload = (0..20).fold("zebrafish".to_owned(), nest);
        let masked = masked(&payload);
        assert!(masked.len() < 2 * payload.len() && !masked.contains("zebrafish"));
    }
}
