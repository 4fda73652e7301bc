//! Replaces the quotes of shells, chats and word processors by double quotes.

use super::{BadFilter, words};

/// Length of `-attention`, the longest name of a field.
const FIELD_BYTES_MAX: usize = 10;

/// Returns the text with double quotes around each value that has other quotes. Within a value, as in `error:can't`, these
/// are ordinary characters.
pub(super) fn doubled(text: &str) -> Result<String, BadFilter> {
    let (mut doubled, mut word_start, mut is_quoted) = (String::new(), 0, false);
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let word = &doubled[word_start..];
        if let Some(closers) = closers(character).filter(|_| !is_quoted && begins_value(word)) {
            let rest = characters.as_str();
            let unclosed = || words::unclosed(&format!("{word}{character}{rest}"));
            let (value, rest) = split_at_closer(rest, closers).ok_or_else(unclosed)?;
            doubled.push_str(&quoted(value));
            characters = rest.chars();
            continue;
        }
        doubled.push(character);
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => doubled.extend(characters.next()),
            _ if !is_quoted && character.is_whitespace() => word_start = doubled.len(),
            _ => {}
        }
    }
    Ok(doubled)
}

/// Returns a value in double quotes, so that none of its characters has a meaning.
pub(super) fn quoted(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the characters that end a value which begins with a quote.
fn closers(opener: char) -> Option<&'static str> {
    match opener {
        '\'' | '‘' | '’' | '‚' => Some("'‘’"),
        '“' | '”' | '„' => Some("“”\""),
        '«' | '»' => Some("«»"),
        '`' => Some("`"),
        _ => None,
    }
}

/// Returns whether a value begins after this part of a word.
fn begins_value(word: &str) -> bool {
    let mut bytes = word.bytes().take(FIELD_BYTES_MAX + 1);
    let Some(operator) = bytes.position(|it| b":=<>".contains(&it)) else {
        return matches!(word, "" | "-");
    };
    let (field, value) = (word[..operator].to_ascii_lowercase(), &word[operator + 1..]);
    let follows_separator = match field.trim_start_matches('-') {
        // Payloads and messages often have quotes after commas.
        "error" | "custom" | "input" => value.ends_with("\","),
        "tag" | "attention" => value.ends_with([',', '=']),
        _ => value.ends_with(','),
    };
    let follows_comparison = matches!(&word[operator..], ">=" | "<=");
    follows_separator || follows_comparison || matches!(value, "" | "*")
}

/// Splits a text at the first closing quote that ends a value. The apostrophe in `'can't pay'` does not.
fn split_at_closer<'a>(text: &'a str, closers: &str) -> Option<(&'a str, &'a str)> {
    let closers = text.match_indices(|it| closers.contains(it));
    let mut splits = closers.map(|(at, closer)| (&text[..at], &text[at + closer.len()..]));
    splits.find(|(_, rest)| {
        let next = rest.chars().next();
        next.is_none_or(|it| it.is_whitespace() || matches!(it, ',' | '*' | '='))
    })
}
