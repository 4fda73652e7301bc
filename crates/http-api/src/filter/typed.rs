//! Reads a filter as people type it: with the habits of shells, chats and other products.
//!
//! | spelling | treatment | example |
//! |---|---|---|
//! | has one meaning | is rewritten into the plain syntax | `error:'card declined' AND name:Pay` |
//! | cannot be meant as the plain syntax reads it | is rejected | `error:a OR error:b`, `status: failed` |
//! | may be meant so | keeps that meaning in a search, with a warning; is rejected in a batch job | `input:red,green` |
//!
//! The `text` of each resulting term is in the plain syntax, which batch jobs store.

use longhaul_http_types::Field;
use longhaul_types::{duration, excerpt};

use super::terms::bad;
use super::words::{self, Operator, Word};
use super::{BadFilter, Clock, Filter, literals, quotes, times};
use crate::cause_alias::CauseAliases;

/// Maximum length of a filter, in bytes.
const BYTES_MAX: usize = 64 << 10;

/// Maximum number of terms in a filter.
const TERMS_MAX: usize = 1_000;

/// The fields that search for a text.
const TEXT_FIELDS: [&str; 4] = ["error", "last-error", "custom", "input"];

/// The warning for `status:canceled`, which is valid because the protocol has this status.
const NOT_A_STATUS: &str = "canceling an instance does not give it this status; to find such instances, write canceled:true";

impl Filter {
    /// Parses the filter text of a request.
    ///
    /// # Errors
    /// A [`BadFilter`] that names the invalid term, or the limit.
    pub(crate) fn parse(text: &str, clock: &Clock) -> Result<Self, BadFilter> {
        Self::parse_with(text, clock, None)
    }

    /// Parses the filter text of a request. With `aliases`, it may name causes by their aliases.
    ///
    /// # Errors
    /// A [`BadFilter`] that names the invalid term, or the limit.
    pub(crate) fn parse_with(
        text: &str,
        clock: &Clock,
        aliases: Option<CauseAliases>,
    ) -> Result<Self, BadFilter> {
        check_limit(text.len(), BYTES_MAX, "bytes")?;
        let words = quotes::split(text)?;
        check_limit(words.len(), TERMS_MAX, "terms")?;
        let (mut filter, mut before, mut rest) = (Self::default(), None, &words[..]);
        filter.aliases = aliases;
        while let Some((typed, after)) = rest.split_first() {
            rest = after;
            if is_one_of(typed, &["and", "&&", "&"]) && before.is_some() && !rest.is_empty() {
                continue;
            }
            let word = match rewritten(typed, &mut rest, clock) {
                Some(plain) => {
                    let joined = std::iter::once(typed).chain(&after[..after.len() - rest.len()]);
                    Word {
                        as_typed: Vec::from_iter(joined.map(|it| &*it.as_typed)).join(" "),
                        in_other_quotes: typed.in_other_quotes.clone(),
                        ..words::split(&plain)?.remove(0)
                    }
                }
                None => typed.clone(),
            };
            filter.take_checked(&word, (before.as_ref(), rest.first()), clock)?;
            before = Some(word);
        }
        Ok(filter)
    }

    /// Parses the filter text of a request that changes the matches. A warning would come too late, so it is an error.
    ///
    /// # Errors
    /// A [`BadFilter`] that names the invalid or ambiguous term, or the limit.
    pub(crate) fn parse_unambiguous(text: &str, clock: &Clock) -> Result<Self, BadFilter> {
        let mut filter = Self::parse(text, clock)?;
        for term in &mut filter.terms {
            // There is no other way to select this status.
            term.warning.take_if(|it| it.ends_with(NOT_A_STATUS));
        }
        match filter.terms.iter().find_map(|term| term.warning.as_ref()) {
            Some(warning) => Err(BadFilter {
                reason: format!("ambiguous term {warning}"),
                hint: "a batch job needs a filter that has only one meaning",
            }),
            None => Ok(filter),
        }
    }

    /// Adds a term, unless it cannot mean what it would select. `around` are the words before and after it.
    fn take_checked(
        &mut self,
        word: &Word,
        around: (Option<&Word>, Option<&Word>),
        clock: &Clock,
    ) -> Result<(), BadFilter> {
        let of_position = match word.field {
            None => check_without_field(word, around)?,
            Some(_) => check_for_value(word, around.1)?,
        };
        let earlier = (self.id.clone(), self.version.clone(), self.parent.clone());
        let had_status = self.terms.iter().any(|it| it.field == Field::Status);
        self.take(word, clock)?;
        if is_replaced(&earlier.0, &self.id)
            || is_replaced(&earlier.1, &self.version)
            || is_replaced(&earlier.2, &self.parent)
        {
            let hint = "an instance must match all terms; use one filter for each value";
            return Err(bad(word, "it contradicts an earlier term", hint));
        }
        let term = self.terms.last_mut().expect("it was just added");
        let leaves_none = self.statuses.as_ref().is_some_and(Vec::is_empty);
        let of_value = match term.field {
            Field::Status if had_status && leaves_none && !word.is_negated => Some(
                "no instance has this status and the earlier one; for either, write status:failed,terminated".to_owned(),
            ),
            Field::Status if word.value.eq_ignore_ascii_case("canceled") => {
                Some(NOT_A_STATUS.to_owned())
            }
            Field::Duration => {
                let checked = duration::check_unambiguous(&word.value);
                checked.map_err(|it| bad(word, &it.to_string(), times::DURATION_HINT))?;
                None
            }
            field => literals::check(field, word)?,
        };
        let warning = of_position.or(of_value);
        let as_typed = excerpt::of(&word.as_typed);
        term.warning = warning.map(|it| format!("`{as_typed}`: {it}"));
        Ok(())
    }
}

fn check_limit(count: usize, max: usize, unit: &str) -> Result<(), BadFilter> {
    if count <= max {
        return Ok(());
    }
    Err(BadFilter {
        reason: format!("a filter has at most {max} {unit}, this one has {count}"),
        hint: "select by a prefix or a tag, or divide the filter among several requests",
    })
}

fn is_replaced<T: PartialEq>(earlier: &Option<T>, now: &Option<T>) -> bool {
    earlier.is_some() && earlier != now
}

/// Returns whether a word is one of these, in any case and without quotes.
fn is_one_of(word: &Word, texts: &[&str]) -> bool {
    texts
        .iter()
        .any(|it| it.eq_ignore_ascii_case(&word.written))
}

/// Returns a word in the plain syntax, if it is in another one. Removes the words that belong to it from `rest`.
fn rewritten(word: &Word, rest: &mut &[Word], clock: &Clock) -> Option<String> {
    let (field, operator) = word.field.as_ref()?;
    let field = format!("{}{field}", if word.is_negated { "-" } else { "" });
    let after_field = word.written.strip_prefix(&field)?;
    if word.is_of(&TEXT_FIELDS) && *operator == Operator::Is && !word.is_any_last_error() {
        // These fields find their text anywhere.
        let text = after_field.get(1..)?.strip_prefix('*')?;
        return (!text.starts_with('*')).then(|| format!("{field}:{text}"));
    }
    if !word.is_of(&["created", "ended"]) {
        return None;
    }
    // A pasted time has up to three words: the day, the time of day, and the zone.
    for count in (1..=rest.len().min(2)).rev() {
        let more = Vec::from_iter(rest[..count].iter().map(|it| &*it.written));
        let time = format!("{} {}", word.value, more.join(" "));
        if clock.zone.read(&time).is_some() {
            let head = word.written.strip_suffix(&word.value)?;
            *rest = &rest[count..];
            return Some(format!("{head}{}", quotes::quoted(&time)));
        }
    }
    let next_day = times::day_after(&word.value, clock).filter(|_| after_field.starts_with("<="));
    next_day.map(|day| format!("{field}<{day}"))
}

/// Checks that a field has a value. Returns a warning if it has none, but a meaning.
fn check_for_value(word: &Word, next: Option<&Word>) -> Result<Option<String>, BadFilter> {
    let is_missing = word.bare.trim_matches(',').is_empty();
    let may_follow = is_missing && next.is_some_and(|it| it.field.is_none());
    // A script may write `name:$NAME` for an optional name.
    if word.is_of(&["name"]) && word.alternatives.is_empty() && !may_follow {
        return Ok(Some("it has no value, so it selects every name".to_owned()));
    }
    if word.is_of(&["name", "status", "version"]) && is_missing && !word.is_negated {
        let hint = "write it without a space after the colon, such as status:failed or name:Order";
        return Err(bad(word, "the value is missing", hint));
    }
    // The other fields reject an empty value by themselves.
    Ok(None)
}

/// Checks a word that the plain syntax reads as the beginning of an id. Returns a warning if it may be meant otherwise.
fn check_without_field(
    word: &Word,
    (before, next): (Option<&Word>, Option<&Word>),
) -> Result<Option<String>, BadFilter> {
    if is_one_of(word, &["or", "||", "|"]) && before.is_some() && next.is_some() {
        let hint = "commas separate alternatives, as in status:failed,terminated or name:Order,Refund; for other fields, use one filter for each";
        return Err(bad(word, "an instance must match all terms", hint));
    }
    if is_one_of(word, &["not", "!", "-"]) && next.is_some() {
        let hint = match is_one_of(word, &["not"]) {
            true => {
                "write - directly before the field, such as -error:declined; for IDs that begin with this word, write id:not*"
            }
            false => "write - directly before the field, without a space, such as -error:declined",
        };
        return Err(bad(word, "this does not negate the next term", hint));
    }
    let advice = if word.written.starts_with('-') {
        Some("to exclude something, name its field, as in -id:test* or -error:declined")
    } else if is_one_of(word, &["and", "or", "not"]) && before.or(next).is_some() {
        Some("an instance must match all terms")
    } else if looks_like_a_term(&word.value) {
        Some("write a term as status:failed, without quotes around it")
    } else {
        before.and_then(|before| continuation(before, word))
    };
    Ok(advice.map(|advice| {
        format!("this is read as an ID prefix; {advice}; if it is one, write id: before it and * after it")
    }))
}

/// Returns whether a text begins with the name of a common field and an operator.
fn looks_like_a_term(text: &str) -> bool {
    let field = text.split_once([':', '：', '=', '<', '>', '~']);
    field.is_some_and(|(field, _)| {
        let field = field.trim_start_matches('-').to_ascii_lowercase();
        ["status", "name", "error", "tag", "created", "ended"].contains(&&*field)
    })
}

/// Returns advice if a word without a field may belong to the value before it.
fn continuation(before: &Word, word: &Word) -> Option<&'static str> {
    let is_word = word.written.chars().all(char::is_alphabetic);
    let is_duration = duration::parse(&word.written).is_ok();
    let is_after_time = before.is_of(&["created", "ended"]);
    if before.bare.ends_with(',') {
        Some("write alternatives without spaces, such as name:Order,Refund")
    } else if before.is_of(&["duration"]) {
        is_duration.then_some("write a duration without spaces, such as duration>1h30m")
    } else if is_after_time && is_duration && before.value.starts_with('-') {
        Some("write a duration without spaces, such as created>-1h30m")
    } else if is_after_time {
        let is_zone = word.written.chars().all(|it| it.is_ascii_uppercase());
        ((is_zone && before.value.contains(':')) || is_one_of(word, &["am", "pm", "ago"]))
            .then_some("write a time as -1h, as 23:00, or with its day and offset, as 2026-12-01T23:00+01:00")
    } else {
        let is_text = before.is_of(&TEXT_FIELDS) && !before.bare.contains('"');
        (is_text && is_word).then_some("put a text with spaces in double quotes")
    }
}

#[cfg(test)]
mod tests;
