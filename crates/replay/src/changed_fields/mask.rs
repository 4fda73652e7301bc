//! Replaces the words in a payload with others of the same form, so that dates, UUIDs and numbers still parse.

use serde_json::Value;

/// Maximum length of a number that is too short to identify anything, such as a count or a part of a date.
pub(super) const SHORT_NUMBER_DIGITS: usize = 2;

/// The place of a word in a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Value,
    Key,
}

/// Returns the payload with each run of letters and digits replaced by the result of `replace`.
pub(super) fn map_words(payload: &str, replace: &mut dyn FnMut(&str, Place) -> String) -> String {
    match serde_json::from_str(payload) {
        Ok(json) => map_json(json, replace).to_string(),
        Err(_) => map_text(payload, Place::Value, replace),
    }
}

fn map_json(json: Value, replace: &mut dyn FnMut(&str, Place) -> String) -> Value {
    match json {
        Value::Null | Value::Bool(_) => json,
        Value::Number(number) => {
            let text = map_text(&number.to_string(), Place::Value, replace);
            serde_json::from_str(&text).unwrap_or_default()
        }
        Value::String(text) if text.starts_with(['{', '[']) => map_words(&text, replace).into(),
        Value::String(text) => map_text(&text, Place::Value, replace).into(),
        Value::Array(items) => items.into_iter().map(|it| map_json(it, replace)).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(key, it)| (map_text(&key, Place::Key, replace), map_json(it, replace)))
            .collect(),
    }
}

fn map_text(text: &str, place: Place, replace: &mut dyn FnMut(&str, Place) -> String) -> String {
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

/// Returns a word of the same length and kinds of characters, but with other letters and numbers.
pub(super) fn substitute(word: &str) -> String {
    let chars = Vec::from_iter(word.chars());
    let runs = chars.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| match run {
        // These are valid as a month, day, hour, minute and second.
        ['1'] => "2".to_owned(),
        ['1', '1'] => "10".to_owned(),
        ['0'..='9', ..] if run.len() <= SHORT_NUMBER_DIGITS => "1".repeat(run.len()),
        // The separators of a timestamp.
        ['T' | 'Z'] if chars.len() > 1 => String::from_iter(run),
        _ => run.iter().map(|it| next_char(*it)).collect(),
    })
    .collect()
}

/// Returns another character of the same kind. Hexadecimal digits remain hexadecimal.
fn next_char(char: char) -> char {
    match char {
        '9' => '8',
        'f' => 'a',
        'F' => 'A',
        'z' => 'g',
        'Z' => 'G',
        _ if char.is_ascii() => char::from(char as u8 + 1),
        _ => 'x',
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_masked_payload_keeps_its_form() {
        #[rustfmt::skip]
        let cases = [
            (r#"{"to":["Zoe\nK\u00f6ln",true,null]}"#, r#"{"up":["Gpf\nLxmo",true,null]}"#),
            ("[0,1,11,-120.95,4111]", "[1,2,10,-231.11,5222]"),
            (r#""2027-11-30T23:59:00Z""#, r#""3138-10-11T11:11:11Z""#),
            (r#""9f3c8e4a-77ff""#, r#""1a1d1f1b-11aa""#),
            (r#""{\"a\":\"b\\nc\"}""#, r#""{\"b\":\"c\\nd\"}""#),
            ("no JSON", "op KTPO"),
        ];
        for (payload, masked) in cases {
            assert_eq!(map_words(payload, &mut |it, _| substitute(it)), masked);
        }
    }
}
