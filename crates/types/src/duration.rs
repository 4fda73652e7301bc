//! Parses the durations that people type: in flags, settings, requests and filters.
//!
//! A duration is a sum of numbers with units, such as `1h 30m` or `1.5 Days`. `humantime` knows the units. By itself, it
//! would read `5M` as five months and `1 30s` as 130 seconds.

use std::time::Duration;

use crate::excerpt;

/// The error for a text that is not clearly one duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidDuration(String);

/// A duration, with a warning if its text may mean another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    /// The duration.
    pub duration: Duration,
    /// Says how the text was read, and how to write it clearly.
    pub warning: Option<String>,
}

/// Parses a duration.
///
/// # Errors
/// The text is malformed or ambiguous. The message has the right form.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let (duration, parts) = sum(text).ok_or_else(|| malformed(text))?;
    match ambiguity(&parts) {
        Some(advice) => Err(ambiguous(text, advice)),
        None => Ok(duration),
    }
}

/// Parses a duration like [`parse`], but keeps the meaning that release 0.3 gave to an ambiguous text, because scripts and
/// configuration files may rely on it.
///
/// # Errors
/// The text is malformed, or it is ambiguous and no release has accepted it.
pub fn parse_compatibly(text: &str) -> Result<Reading, InvalidDuration> {
    let (duration, parts) = sum(text).ok_or_else(|| malformed(text))?;
    let advice = ambiguity(&parts);
    let was_refused =
        |part: &Part<'_>| part.unit != MONTHS && part.unit.contains(char::is_uppercase);
    if let Some(advice) = advice.filter(|_| parts.iter().any(was_refused)) {
        return Err(ambiguous(text, advice));
    }
    let warning = advice.map(|advice| {
        let (text, read) = (excerpt::quoted(text), humantime::format_duration(duration));
        format!("{text} is read as {read}; {advice}")
    });
    Ok(Reading { duration, warning })
}

/// The unit that `humantime` reads as months, and most people as minutes.
const MONTHS: &str = "M";

/// A number with its unit.
struct Part<'a> {
    number: &'a str,
    unit: &'a str,
}

fn sum(text: &str) -> Option<(Duration, Vec<Part<'_>>)> {
    let (mut sum, mut parts, mut rest) = (Duration::ZERO, Vec::new(), text.trim());
    if rest == "0" {
        return Some((sum, parts));
    }
    loop {
        let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
        let end = after.find(|it: char| !it.is_alphabetic());
        let (unit, after) = after.split_at(end.unwrap_or(after.len()));
        let part = match unit {
            MONTHS => format!("{number}{unit}"),
            _ => format!("{number}{}", unit.to_ascii_lowercase()),
        };
        sum = sum.checked_add(humantime::parse_duration(&part).ok()?)?;
        let number = number.trim();
        parts.push(Part { number, unit });
        rest = after;
        if rest.is_empty() {
            return Some((sum, parts));
        }
    }
}

/// Returns how to write the duration clearly, if it is not.
fn ambiguity(parts: &[Part<'_>]) -> Option<&'static str> {
    parts.iter().find_map(|part| {
        if part.unit == MONTHS {
            return Some("write m for minutes, such as 5m, or months, such as 5months");
        }
        let has_gap = part.number.contains(char::is_whitespace);
        has_gap.then_some("write each number without spaces and with a unit, such as 1m 30s")
    })
}

fn malformed(text: &str) -> InvalidDuration {
    let text = excerpt::quoted(text);
    InvalidDuration(format!(
        "{text} is not a duration; use a number and a unit, such as 30s, 2m, 1h30m or 7days"
    ))
}

fn ambiguous(text: &str, advice: &str) -> InvalidDuration {
    InvalidDuration(format!("{} is ambiguous; {advice}", excerpt::quoted(text)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn durations_are_read_as_people_write_them() {
        for (text, milliseconds) in [
            ("0", 0),
            ("500ms", 500),
            ("1m30s", 90_000),
            (" 3 min 4 s\n", 184_000),
            ("1.24 s", 1_240),
            ("30S", 30_000),
            ("2Min", 120_000),
            ("2H", 7_200_000),
            ("1\u{a0}Day", 86_400_000),
            ("1month", 2_630_016_000),
        ] {
            let expected = Duration::from_millis(milliseconds);
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused_with_the_right_form() {
        for (text, says) in [
            ("5M", "5m, or months"),
            ("1h30M", "5m, or months"),
            ("1 30s", "1m 30s"),
            ("", "such as 30s"),
            ("120", "such as 30s"),
            ("1m30", "such as 30s"),
            ("1,5m", "such as 30s"),
            ("-1s", "such as 30s"),
            ("PT2M", "such as 30s"),
            ("00:02:00", "such as 30s"),
            ("18446744073709551615s 1000000000ns", "such as 30s"),
            (&"1s x".repeat(10_000), "…\" is not"),
        ] {
            let refusal = parse(text).expect_err(text).to_string();
            assert!(refusal.contains(says) && refusal.len() < 400, "{refusal}");
        }
    }

    #[test]
    fn ambiguous_texts_of_earlier_releases_keep_their_meaning_with_a_warning() {
        let warning = |text| parse_compatibly(text).map(|it| it.warning.unwrap_or_default());
        assert!(warning("6M").is_ok_and(|it| it.starts_with("\"6M\" is read as 6months;")));
        assert!(warning("1 30s").is_ok_and(|it| it.contains("is read as 2m 10s;")));
        assert_eq!(warning("6months"), Ok(String::new()));
        assert!(warning("1H30M").is_err());
    }

    proptest! {
        #[test]
        fn printed_durations_are_read_back(seconds: u64, shift in 0..64_u32, nanos in 0..1_000_000_000_u32) {
            let duration = Duration::new(seconds >> shift, nanos);
            let printed = humantime::format_duration(duration).to_string();
            prop_assert_eq!(parse(&printed), Ok(duration));
            prop_assert_eq!(parse(&printed.replace(' ', "")), Ok(duration));
        }

        #[test]
        fn every_text_of_earlier_releases_keeps_its_meaning(
            text in "( ?[0-9]{1,3}( [0-9]|\\.[0-9])? ?(ms|µs|s|min|m|h|days|w|M|y) ?){1,3}",
        ) {
            let read = parse_compatibly(&text).map(|it| it.duration);
            prop_assert_eq!(read.ok(), humantime::parse_duration(&text).ok());
        }
    }
}
