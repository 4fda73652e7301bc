//! Splits connection strings into keys and values, as `DbConnectionStringBuilder` of .NET does for the SDKs.
//!
//! ```text
//! Endpoint = http://localhost:8080 ; TaskHub = "a;b" ; ClientID =
//! ```
//!
//! Values may be in single or double quotes; a doubled quote inside them stands for one quote. `==` in a key stands for
//! one `=`. Keys are case-insensitive, and spaces around keys and values are ignored. The last value of a repeated key
//! is used.
//!
//! Source: `GetKeyValuePair` in `System/Data/Common/DbConnectionOptions.Common.cs` of the .NET runtime.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use crate::InvalidEndpoint;

/// Returns the values by key; keys are in lower case, values may be empty.
///
/// # Errors
/// [`InvalidEndpoint::NotKeyValue`] for a part without a key or without `=`, [`InvalidEndpoint::Quote`] for a misplaced
/// quote.
pub(crate) fn parse(text: &str) -> Result<BTreeMap<String, String>, InvalidEndpoint> {
    let mut values = BTreeMap::new();
    let mut chars = text.chars().peekable();
    loop {
        while chars.next_if(|&c| c == ';' || c.is_whitespace()).is_some() {}
        if chars.peek().is_none() {
            return Ok(values);
        }
        let key = key(&mut chars)?;
        let value = value(&key, &mut chars)?;
        values.insert(key, value);
    }
}

/// Reads a key, up to and including the `=`.
fn key(chars: &mut Peekable<Chars<'_>>) -> Result<String, InvalidEndpoint> {
    let mut key = String::new();
    while let Some(c) = chars.next() {
        if c == '=' && chars.next_if_eq(&'=').is_none() {
            let key = key.trim();
            if key.is_empty() {
                break;
            }
            return Ok(key.to_lowercase());
        }
        key.push(c);
    }
    // There was no `=`, so the loop read past the `;` that ends the part.
    let part = key.split(';').next().unwrap_or_default().trim();
    Err(InvalidEndpoint::NotKeyValue(part.to_owned()))
}

/// Reads a value, up to and including the `;`.
fn value(key: &str, chars: &mut Peekable<Chars<'_>>) -> Result<String, InvalidEndpoint> {
    let misplaced = || InvalidEndpoint::Quote(key.to_owned());
    while chars.next_if(|&c| c.is_whitespace()).is_some() {}
    let Some(quote) = chars.next_if(|c| matches!(c, '"' | '\'')) else {
        let value: String = chars.by_ref().take_while(|&c| c != ';').collect();
        let value = value.trim();
        return match value.ends_with(['"', '\'']) {
            true => Err(misplaced()),
            false => Ok(value.to_owned()),
        };
    };
    let mut value = String::new();
    loop {
        match chars.next().ok_or_else(misplaced)? {
            c if c != quote => value.push(c),
            _ if chars.next_if_eq(&quote).is_some() => value.push(quote),
            _ => break,
        }
    }
    while chars.next_if(|&c| c.is_whitespace()).is_some() {}
    match chars.next() {
        None | Some(';') => Ok(value),
        Some(_) => Err(misplaced()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pairs as `key=value`, separated by spaces.
    fn parsed(text: &str) -> Result<String, InvalidEndpoint> {
        let values = parse(text)?;
        let values = values.iter().map(|(key, value)| format!("{key}={value}"));
        Ok(values.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn parses_values_as_dotnet_does() {
        for (text, expected) in [
            ("A=1;b=2", "a=1 b=2"),
            (" ; A = x y ;; ", "a=x y"),
            (r#"A="1;2""#, "a=1;2"),
            (r#"A= "say ""a""" ;B='it''s'"#, r#"a=say "a" b=it's"#),
            (r#"A=x"y;B=" 1 ""#, r#"a=x"y b= 1 "#),
            ("A=1=2", "a=1=2"),
            ("A==B=1", "a=b=1"),
            ("A=1;a=2", "a=2"),
            ("A=1;B=;A=", "a= b="),
            (r#"A="""#, "a="),
            ("", ""),
        ] {
            assert_eq!(parsed(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn rejects_the_texts_that_dotnet_rejects() {
        let not_key_value = |part: &str| Err(InvalidEndpoint::NotKeyValue(part.to_owned()));
        for (text, expected) in [
            ("A=1;B", not_key_value("B")),
            ("=1", not_key_value("")),
            ("A=\"1", Err(InvalidEndpoint::Quote("a".to_owned()))),
            ("A='1'2", Err(InvalidEndpoint::Quote("a".to_owned()))),
            ("A=1'", Err(InvalidEndpoint::Quote("a".to_owned()))),
        ] {
            assert_eq!(parsed(text), expected, "{text}");
        }
    }
}
