//! Parses the durations that people type: in flags, settings, requests and filters.
//!
//! A duration is a sum of numbers with units, such as `1h 30m` or `1.5 Days`. `humantime` knows the units. By itself, it
//! would read `5M` as five months and `1 30s` as 130 seconds.

use std::time::Duration;

use crate::excerpt;

/// The error for a text that is not clearly one duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDuration {
    /// It is no duration at all. Has the quoted text.
    #[error("{0} is not a duration; use a number and a unit, such as 30s, 2m, 1h30m or 7days")]
    Malformed(String),
    /// People would read it in different ways.
    #[error("{text} is ambiguous; {advice}")]
    Ambiguous {
        /// The quoted text.
        text: String,
        /// How to write it clearly.
        advice: String,
    },
}

/// Parses a duration.
///
/// # Errors
/// The text is malformed or ambiguous. The message has the right form.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let quoted = || excerpt::quoted(text);
    let (duration, parts) = sum(text).ok_or_else(|| InvalidDuration::Malformed(quoted()))?;
    match parts.iter().find_map(Part::ambiguity) {
        Some(advice) => Err(InvalidDuration::Ambiguous {
            text: quoted(),
            advice,
        }),
        None => Ok(duration),
    }
}

/// Rejects an ambiguous duration in a value that may also be something else, such as a time or `never`.
///
/// # Errors
/// [`InvalidDuration::Ambiguous`].
pub fn check_unambiguous(text: &str) -> Result<(), InvalidDuration> {
    match parse(text) {
        Err(ambiguous @ InvalidDuration::Ambiguous { .. }) => Err(ambiguous),
        Ok(_) | Err(InvalidDuration::Malformed(_)) => Ok(()),
    }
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

impl Part<'_> {
    /// Returns how to write this part clearly, if it is not.
    fn ambiguity(&self) -> Option<String> {
        let digits = self.number.replace(char::is_whitespace, "");
        let (number, unit) = (excerpt::of(&digits), self.unit);
        if unit == MONTHS {
            return Some(format!(
                "write {number}m for minutes, or {number}months for months"
            ));
        }
        (digits != self.number)
            .then(|| format!("write {number}{unit}, or give each number a unit, as in 1m 30s"))
    }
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
    fn other_texts_are_rejected_with_the_right_form() {
        for (text, says) in [
            ("5M", "write 5m for minutes, or 5months for months"),
            ("1h30M", "write 30m for minutes, or 30months for months"),
            ("1 30s", "write 130s, or give each number a unit"),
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
            let rejection = parse(text).expect_err(text).to_string();
            assert!(
                rejection.contains(says) && rejection.len() < 400,
                "{rejection}"
            );
        }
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
        fn an_accepted_text_has_the_meaning_that_earlier_releases_gave_it(
            text in "( ?[0-9]{1,3}( [0-9]|\\.[0-9])? ?(ms|µs|s|min|m|h|days|w|M|y) ?){1,3}",
        ) {
            if check_unambiguous(&text).is_ok() {
                prop_assert_eq!(parse(&text).ok(), humantime::parse_duration(&text).ok());
            }
        }
    }
}
