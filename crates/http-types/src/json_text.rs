//! Arbitrary JSON values that are kept as text. A tree would round large numbers, and can take ninety times the size.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::Value;
use serde_json::value::RawValue;

/// A JSON value as compact text. Objects keep the order of their fields, and numbers stay as they were written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonText(String);

impl JsonText {
    /// Returns the value as a tree, or `None` if it has more than about `values_max` nested values.
    #[must_use]
    pub fn to_value(&self, values_max: usize) -> Option<Value> {
        let (mut values, mut in_string, mut is_escaped) = (0, false, false);
        for byte in self.0.bytes() {
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => in_string = !in_string,
                b'{' | b'[' | b',' if !in_string => values += 1,
                _ => {}
            }
        }
        (values <= values_max).then(|| serde_json::from_str(&self.0).ok())?
    }
}

impl From<JsonText> for String {
    fn from(json: JsonText) -> Self {
        json.0
    }
}

impl From<Value> for JsonText {
    fn from(value: Value) -> Self {
        Self(value.to_string())
    }
}

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        compact(raw.get()).map(Self).map_err(de::Error::custom)
    }
}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let raw: &RawValue = serde_json::from_str(&self.0).map_err(ser::Error::custom)?;
        raw.serialize(serializer)
    }
}

/// Removes whitespace and needless escapes from valid JSON.
fn compact(mut json: &str) -> serde_json::Result<String> {
    let mut text = String::with_capacity(json.len());
    loop {
        let (structure, rest) = json.split_at(json.find('"').unwrap_or(json.len()));
        text.extend(structure.split_ascii_whitespace());
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let Some(string) = strings.next() else {
            return Ok(text);
        };
        text += &serde_json::to_string(&string?)?;
        json = &rest[strings.byte_offset()..];
    }
}

/// A part of a JSON document, from which a payload can be taken without rounding its numbers. A part that does not exist is `null`.
#[derive(Clone, Copy, Debug)]
pub struct JsonPart<'a>(&'a str);

impl<'a> JsonPart<'a> {
    const NULL: Self = Self("null");

    /// Returns a whole document.
    #[must_use]
    pub fn of(json: &'a [u8]) -> Self {
        serde_json::from_slice(json).map_or(Self::NULL, |raw: &'a RawValue| Self(raw.get()))
    }

    /// Returns the field with this name.
    #[must_use]
    pub fn field(self, name: &str) -> Self {
        self.find(|it| it == name)
    }

    /// Returns a field whose name `is_wanted` accepts.
    #[must_use]
    pub fn find(self, is_wanted: impl Fn(&str) -> bool) -> Self {
        let fields: BTreeMap<String, &'a RawValue> =
            serde_json::from_str(self.0).unwrap_or_default();
        let found = fields.into_iter().find(|(name, _)| is_wanted(name));
        found.map_or(Self::NULL, |(_, raw)| Self(raw.get()))
    }

    /// Returns the elements of an array.
    #[must_use]
    pub fn items(self) -> Vec<Self> {
        let items: Vec<&'a RawValue> = serde_json::from_str(self.0).unwrap_or_default();
        items.into_iter().map(|raw| Self(raw.get())).collect()
    }

    /// Returns the part as compact text.
    #[must_use]
    pub fn text(self) -> String {
        compact(self.0).unwrap_or_else(|_| self.0.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn whitespace_and_needless_escapes_are_removed() {
        let json: JsonText =
            serde_json::from_str(r#"{ "b": [1, 2.5, null], "a": "\u00e9\n" }"#).expect("valid");
        assert_eq!(String::from(json), r#"{"b":[1,2.5,null],"a":"é\n"}"#);
        assert!(serde_json::from_str::<JsonText>("[1,").is_err());
    }

    #[test]
    fn numbers_stay_as_they_were_written() {
        let exact = r#"{"a \" b":[25000000000000000001,1.234567890123456789,1.50,-0,1E400]}"#;
        let spaced = exact.replace(',', " ,\n");
        let json: JsonText = serde_json::from_str(&spaced).expect("valid");
        assert_eq!(serde_json::to_string(&json).expect("valid"), exact);
        assert_eq!(String::from(json), exact);

        let document = JsonPart::of(spaced.as_bytes());
        assert_eq!(document.text(), exact);
        assert_eq!(document.field("a \" b").items()[3].text(), "-0");
        assert_eq!(document.field("other").field("inner").text(), "null");
    }

    #[test]
    fn only_the_structure_counts_against_the_limit_of_a_tree() {
        let value = json!([{"text": "\\\"{[,,,]}\\"}, 1]);
        let json = JsonText::from(value.clone());
        assert_eq!(json.to_value(3), Some(value));
        assert_eq!(json.to_value(2), None);
    }
}
