//! Values that are tables or lists of tables in the file. In the environment, they are written in TOML as well.

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::Value;
use toml::de::DeValue;

use super::value::quoted;

/// The type of a table that can be the value of a key.
pub(super) trait Table: Serialize + DeserializeOwned {
    /// The accepted values, for messages.
    const EXPECTED: &'static str;
}

/// A table, or `None` for `off`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionalTable<T>(pub Option<T>);

impl<T: Table> super::value::Value for OptionalTable<T> {
    const EXPECTED: &'static str = T::EXPECTED;

    fn from_text(text: &str) -> Option<Self> {
        match text.eq_ignore_ascii_case("off") {
            true => Some(Self(None)),
            false => parse(text).map(|it| Self(Some(it))),
        }
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        match value.as_str() {
            Some(text) => Self::from_text(text),
            None => read(value).map(|it| Self(Some(it))),
        }
    }

    fn to_toml(&self) -> String {
        match &self.0 {
            Some(table) => write(table),
            None => quoted("off"),
        }
    }
}

/// A list or a map of tables, which may be empty.
pub(super) trait Collection: Default + Serialize + DeserializeOwned {
    /// The accepted values, for messages.
    const EXPECTED: &'static str;
}

impl<T: Collection> super::value::Value for T {
    const EXPECTED: &'static str = <T as Collection>::EXPECTED;

    fn from_text(text: &str) -> Option<Self> {
        if text.is_empty() {
            Some(Self::default())
        } else {
            parse(text)
        }
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        read(value)
    }

    fn to_toml(&self) -> String {
        write(self)
    }
}

/// Converts a value of the file. Returns `None` if it does not have the form of `T`.
pub(super) fn read<T: DeserializeOwned>(value: &DeValue<'_>) -> Option<T> {
    plain(value)?.try_into().ok()
}

/// Parses a value from the environment, written as in the file.
pub(super) fn parse<T: DeserializeOwned>(text: &str) -> Option<T> {
    T::deserialize(toml::de::ValueDeserializer::parse(text).ok()?).ok()
}

/// Returns the value in TOML, on one line.
pub(super) fn write(value: &impl Serialize) -> String {
    let mut text = String::new();
    let serializer = toml::ser::ValueSerializer::new(&mut text);
    match value.serialize(serializer) {
        Ok(_) => text,
        Err(error) => unreachable!("settings can be written in TOML: {error}"),
    }
}

/// Returns the value without its positions in the file.
fn plain(value: &DeValue<'_>) -> Option<Value> {
    Some(match value {
        DeValue::String(text) => Value::String(text.to_string()),
        DeValue::Boolean(flag) => Value::Boolean(*flag),
        DeValue::Integer(number) => {
            Value::Integer(i64::from_str_radix(number.as_str(), number.radix()).ok()?)
        }
        DeValue::Array(items) => {
            let items = items.iter().map(|item| plain(item.as_ref()));
            Value::Array(items.collect::<Option<_>>()?)
        }
        DeValue::Table(fields) => {
            let fields = fields.iter().map(|(name, value)| {
                let value = plain(value.as_ref())?;
                Some((name.as_ref().to_string(), value))
            });
            Value::Table(fields.collect::<Option<_>>()?)
        }
        DeValue::Float(_) | DeValue::Datetime(_) => return None,
    })
}
