//! A cron expression in a time zone, and the times at which it is due.

mod local_time;

use std::iter::successors;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::tz::{TimeZone, TimeZoneDatabase};

use self::local_time::LocalTime;
use crate::{Invalid, Second};

const EXPRESSION_BYTES_MAX: usize = 1_024;

const FORMAT: &str = "use five fields (minute, hour, day of month, month, day of week), such as \"0 6 * * MON-FRI\", or six \
                      with the second first";

/// The name of each field, and the hint for an invalid value.
const FIELDS: [(&str, &str); 6] = [
    (
        "second",
        "use 0 to 59, *, a list (0,30), a range (0-9) or a step (*/5 or 2-59/5)",
    ),
    (
        "minute",
        "use 0 to 59, *, a list (0,30), a range (0-9) or a step (*/5 or 2-59/5)",
    ),
    (
        "hour",
        "use 0 to 23, *, a list (6,18), a range (9-17) or a step (*/2 or 1-23/2)",
    ),
    (
        "day of the month",
        "use 1 to 31, *, a list (1,15), a range (1-7), a step (*/2), or L for the last day",
    ),
    (
        "month",
        "use 1 to 12, JAN to DEC, *, a list (1,7), a range (1-3) or a step (*/3)",
    ),
    (
        "day of the week",
        "use SUN to SAT, 0 to 7 (both are Sunday), *, a list (SAT,SUN) or a range (MON-FRI)",
    ),
];

/// A parsed cron expression with its time zone.
///
/// When the clocks change, an expression with fixed times of day is due once for each of them: when the gap ends if the time
/// does not exist, and at the first occurrence if it repeats. An expression with `*` or `/` in its second, minute or hour is due
/// each time the clock shows a matching time.
#[derive(Clone, Debug)]
pub struct Expression {
    cron: Cron,
    zone: TimeZone,
}

impl Expression {
    /// Parses an expression and the IANA name of its time zone.
    ///
    /// # Errors
    /// [`Invalid`] names the one that is wrong.
    pub fn parse(cron: &str, time_zone: &str) -> Result<Self, Invalid> {
        Ok(Self {
            cron: parse_cron(cron)?,
            zone: parse_zone(time_zone)?,
        })
    }

    /// Returns the due times after `time`, earliest first.
    pub fn after(&self, time: Second) -> impl Iterator<Item = Second> + '_ {
        let next = |time: &LocalTime| self.cron.find_next_occurrence(time, false).ok();
        let first = LocalTime::new(time, &self.zone).and_then(|it| next(&it));
        successors(first, next).map(|it| it.second())
    }

    /// Returns the due times up to and including `time`, latest first.
    pub(crate) fn until(&self, time: Second) -> impl Iterator<Item = Second> + '_ {
        let previous = |time: &LocalTime| self.cron.find_previous_occurrence(time, false).ok();
        let first = LocalTime::new(time.plus(1), &self.zone).and_then(|it| previous(&it));
        successors(first, previous).map(|it| it.second())
    }

    /// Describes the expression in English, such as "At 06:00, on Monday."
    #[must_use]
    pub fn describe(&self) -> String {
        self.cron.describe()
    }

    /// Formats a time with the UTC offset that the time zone has then, such as `2027-01-04T06:00:00+01:00`.
    #[must_use]
    pub fn local(&self, time: Second) -> String {
        LocalTime::new(time, &self.zone).map_or_else(|| time.to_string(), |it| it.to_string())
    }
}

fn parse_cron(text: &str) -> Result<Cron, Invalid> {
    let invalid = |reason: String, hint| {
        let message = format!("the cron expression is invalid: {reason}");
        Invalid::new("cron", message, hint)
    };
    if text.len() > EXPRESSION_BYTES_MAX {
        let reason = format!("it is longer than {EXPRESSION_BYTES_MAX} bytes");
        return Err(invalid(reason, "use ranges and steps instead of lists"));
    }
    if text.contains("TZ=") {
        let reason = "it contains a time zone".to_owned();
        return Err(invalid(reason, "set the time zone separately"));
    }
    let fields = text.split_whitespace().count();
    let is_nickname = fields == 1 && text.trim_start().starts_with('@');
    if !is_nickname && !(5..=6).contains(&fields) {
        let plural = if fields == 1 { "" } else { "s" };
        return Err(invalid(format!("it has {fields} field{plural}"), FORMAT));
    }
    let parser = CronParser::builder()
        .year(Year::Disallowed)
        .fixed_time_rule(FixedTimeRule::NoWildcard)
        .build();
    parser.parse(text).map_err(|error| {
        if is_nickname {
            return invalid(
                format!("{} is not supported", text.trim()),
                "use @hourly, @daily, @weekly, @monthly or @yearly, or an expression such as \"*/5 * * * *\"",
            );
        }
        // The library does not name the field, so each one is tried alone.
        let mut numbered = (FIELDS.len() - fields..).zip(text.split_whitespace());
        let wrong = numbered.find(|&(index, field)| {
            let mut alone = ["*"; FIELDS.len()];
            alone[index] = field;
            parser.parse(&alone.join(" ")).is_err()
        });
        match wrong {
            Some((index, field)) => {
                let (name, hint) = FIELDS[index];
                invalid(format!("{field:?} is not a valid {name}"), hint)
            }
            None => invalid(error.to_string(), FORMAT),
        }
    })
}

/// Uses the rules in the binary instead of the machine's, so that all nodes of a release know the same zones.
fn parse_zone(name: &str) -> Result<TimeZone, Invalid> {
    let zone = TimeZoneDatabase::bundled().get(name).ok();
    zone.filter(|it| !it.is_unknown()).ok_or_else(|| {
        Invalid::new(
            "timeZone",
            format!("{name:?} is not a known time zone"),
            "use an IANA name, such as Europe/Berlin, America/New_York or UTC",
        )
    })
}

#[cfg(test)]
mod tests;
