//! Finds the characters that are syntax in another field or product, but would be part of the value here.

use longhaul_http_types::Field;
use longhaul_types::excerpt;

use super::terms::bad;
use super::words::Word;
use super::{BadFilter, exclusions};

const STARS: &str = "only IDs, names and the values of tags have a wildcard, and only at their end, as in \
                     name:Order*; put a value that has a * in double quotes";
const OPERATORS: &str =
    "write field:value, or -field:value to exclude its matches, as in -tag:team=pay";
const COMMAS: &str = "to exclude several values, repeat the term, as in -error:declined -error:timeout; put a value \
                      that has a comma in double quotes";

/// Checks the value of a term. Returns a warning if it may be meant otherwise than it is read.
///
/// # Errors
/// It cannot be meant as it would be read.
pub(super) fn check(field: Field, word: &Word) -> Result<Option<String>, BadFilter> {
    let is_text = matches!(
        field,
        Field::Error | Field::LastError | Field::Custom | Field::Input
    );
    let is_list = matches!(field, Field::Name | Field::Attention);
    let is_single = matches!(
        field,
        Field::Id | Field::Parent | Field::Version | Field::Tag
    );
    if !(is_text || is_list || is_single) {
        // The other fields accept nothing but their own words, numbers and times.
        return Ok(None);
    }
    check_operator(field, word)?;
    if is_text && (word.bare.contains("\":") || word.bare.contains("{\"")) {
        let hint = r#"put the text in single quotes, as in input:'"city":"Oslo"', or write \" within double quotes"#;
        return Err(bad(word, "its quotes would not be searched for", hint));
    }
    if word.goes_on && !has_wildcard(field, word) {
        return Err(bad(word, "this value cannot end with *", STARS));
    }
    for value in &word.in_other_quotes {
        check_in_other_quotes(field, word, value, is_list)?;
    }
    // A search may be for a literal comma or `*`, so these only get a warning. A negated term is rejected, because a mistake there
    // selects the instances that it was meant to exclude.
    if word.is_negated && !is_list && word.bare.contains(',') {
        let terms = exclusions::respelled(word, &[]).join(" ");
        let reason = match terms.is_empty() {
            true => "this field has no alternatives".to_owned(),
            false => format!(
                "this field has no alternatives; did you mean `{}`?",
                excerpt::of(&terms)
            ),
        };
        return Err(bad(word, &reason, COMMAS));
    }
    let may_be_literal = !word.is_negated && word.in_other_quotes.is_empty();
    for value in word.bare.split(|it| is_list && it == ',') {
        let value = value.strip_suffix('*').unwrap_or(value);
        let is_pattern = value.starts_with('*') || (value.contains('*') && !may_be_literal);
        if is_pattern && !is_text && field != Field::Tag {
            return Err(bad(word, "a * is not a wildcard here", STARS));
        }
        if !may_be_literal && is_surely_a_list(field, value) {
            return Err(bad(word, "this field has no alternatives", COMMAS));
        }
        let has_key = matches!(field, Field::Tag | Field::Attention);
        let mut parts = value.splitn(if has_key { 2 } else { 1 }, '=');
        if let Some(character) = parts.find_map(|part| foreign_character(part, is_text)) {
            return Ok(Some(part_of_value(word, character)));
        }
    }
    let mut values = word.in_other_quotes.iter();
    let foreign = values.find_map(|value| match is_text {
        // A part of a JSON document, or a sentence.
        true if value.contains('"') => None,
        true => foreign_character(&value.replace(',', ""), is_text),
        false => foreign_character(value, is_text),
    });
    let doubt = other_doubt(field, word, is_text).map(str::to_owned);
    Ok(foreign.map(|it| part_of_value(word, it)).or(doubt))
}

fn part_of_value(word: &Word, character: char) -> String {
    let or_else = match word.is_negated && ",;|".contains(character) {
        true => "; to exclude several values, repeat the term",
        false => "",
    };
    format!(
        "{character:?} is read as part of the value; if it is, put the value in double quotes{or_else}"
    )
}

/// Checks a value in other quotes than double ones. Shells and query languages have patterns and lists within these, so
/// only double quotes say that a `*` or a comma is an ordinary character.
fn check_in_other_quotes(
    field: Field,
    word: &Word,
    value: &str,
    is_list: bool,
) -> Result<(), BadFilter> {
    if value.starts_with('*') || value.ends_with('*') {
        let hint = "write a wildcard after the closing quote, as in name:'My flow'*; error, custom and input need none; put a value that has a * in double quotes";
        return Err(bad(word, "a * within quotes is not a wildcard", hint));
    }
    if is_list && value.contains(',') {
        let hint = "quote each alternative, as in name:'My flow','Refund'; put a value that has a comma in double quotes";
        return Err(bad(word, "a comma within quotes separates nothing", hint));
    }
    match !value.contains('"') && is_surely_a_list(field, value) {
        true => Err(bad(word, "this field has no alternatives", COMMAS)),
        false => Ok(()),
    }
}

fn check_operator(field: Field, word: &Word) -> Result<(), BadFilter> {
    let operator = word.written.find([':', '=']).map(|at| &word.written[at..]);
    let is_doubled = operator.is_some_and(|it| it.starts_with("==") || it.starts_with("=~"));
    let tag = word.bare.split_once('=').filter(|_| field == Field::Tag);
    let is_unequal = tag.is_some_and(|(key, _)| key.ends_with('!'));
    match word.field.is_some() && (is_doubled || is_unequal) {
        true => Err(bad(word, "there is no such operator", OPERATORS)),
        false => Ok(()),
    }
}

/// Returns whether a final `*` means any continuation in this term.
fn has_wildcard(field: Field, word: &Word) -> bool {
    match field {
        Field::Parent | Field::Version => false,
        Field::Tag => word.value.contains('='),
        _ => true,
    }
}

/// Returns whether the commas of a value cannot be part of it. Ids, tags and payloads may well have some, but a message has
/// a space after a comma between words.
fn is_surely_a_list(field: Field, value: &str) -> bool {
    let is_of_word = |it: char| it.is_alphabetic() || matches!(it, '"' | '*');
    let mut commas = value.match_indices(',');
    match field {
        Field::Version => value.contains(','),
        Field::Error | Field::LastError => commas.any(|(at, _)| {
            value[..at].ends_with(is_of_word) && value[at + 1..].starts_with(is_of_word)
        }),
        _ => false,
    }
}

/// Returns a character that other products read as a wildcard, a separator or an operator, or that is invisible.
fn foreign_character(value: &str, is_text: bool) -> Option<char> {
    let at_start = match is_text {
        true => "!~=^(",
        false => "!~=^<>([{",
    };
    let is_pattern = value.len() > 1 && value.starts_with('/') && value.ends_with('/');
    let first = value.chars().next();
    let first = first.filter(|it| at_start.contains(*it) || is_pattern);
    let is_invisible = |it| {
        matches!(
            it,
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
        )
    };
    first.or_else(|| {
        value
            .chars()
            .find(|it| "*?%,;|".contains(*it) || is_invisible(*it))
    })
}

fn other_doubt(field: Field, word: &Word, is_text: bool) -> Option<&'static str> {
    let is_tag = field == Field::Tag;
    if word.has_idle_escape {
        Some(r"a \ within double quotes is dropped; to search for one, write \\")
    } else if is_text && word.bare.ends_with(".*") {
        Some("the dot is read as part of the text; if it is, put the text in double quotes")
    } else if is_tag && word.bare.contains(':') && !word.value.contains('=') {
        Some("the colon is read as part of the name of the tag; for a value, write tag:team=pay")
    } else if is_tag
        && word
            .bare
            .find('=')
            .is_some_and(|at| at + 1 == word.bare.len())
    {
        Some("it means an empty value; for any value, leave out the =")
    } else if field == Field::Name && word.bare.starts_with('-') {
        Some("the - is read as part of the name; to exclude a name, write -name:Order")
    } else {
        None
    }
}
