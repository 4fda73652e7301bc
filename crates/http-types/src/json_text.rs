//! An arbitrary JSON value that is kept as text, because a tree of it can take ninety times its size.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::Value;

/// A JSON value as compact text. Objects keep the order of their fields.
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
        let mut text = serde_json::Serializer::new(Vec::new());
        serde_transcode::transcode(deserializer, &mut text).map_err(de::Error::custom)?;
        let text = String::from_utf8(text.into_inner());
        text.map(Self).map_err(de::Error::custom)
    }
}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value: Value = serde_json::from_str(&self.0).map_err(ser::Error::custom)?;
        value.serialize(serializer)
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
    fn only_the_structure_counts_against_the_limit_of_a_tree() {
        let value = json!([{"text": "\\\"{[,,,]}\\"}, 1]);
        let json = JsonText::from(value.clone());
        assert_eq!(json.to_value(3), Some(value));
        assert_eq!(json.to_value(2), None);
    }
}
