//! Replaces the quotes of shells, chats and word processors by double quotes.

use super::BadFilter;
use super::words::{self, Word};

/// Length of `-last-error`, the longest name of a field.
const FIELD_BYTES_MAX: usize = 11;

/// Splits a text into words, with double quotes around each value that has other quotes. Within a value, as in
/// `error:can't`, these are ordinary characters.
pub(super) fn split(text: &str) -> Result<Vec<Word>, BadFilter> {
    let (mut words, mut rest) = (Vec::new(), text.trim_start());
    while !rest.is_empty() {
        let (word, after) = first_word(rest)?;
        words.push(word);
        rest = after.trim_start();
    }
    Ok(words)
}

/// Returns the word with which a text begins, and the text after it.
fn first_word(text: &str) -> Result<(Word, &str), BadFilter> {
    let (mut doubled, mut in_other_quotes, mut is_quoted) = (String::new(), Vec::new(), false);
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        if let Some(closers) = closers(character).filter(|_| !is_quoted && begins_value(&doubled)) {
            let split = split_at_closer(characters.as_str(), closers);
            let (value, rest) = split.ok_or_else(|| words::unclosed(text))?;
            doubled.push_str(&quoted(value));
            in_other_quotes.push(value.to_owned());
            characters = rest.chars();
            continue;
        }
        doubled.push(character);
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => doubled.extend(characters.next()),
            _ if !is_quoted && character.is_whitespace() => break,
            _ => {}
        }
    }
    let rest = characters.as_str();
    let word = Word {
        as_typed: text[..text.len() - rest.len()].trim_end().to_owned(),
        in_other_quotes,
        ..words::split(&doubled)?.remove(0)
    };
    Ok((word, rest))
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
        "error" | "last-error" | "custom" | "input" => value.ends_with("\","),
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
