//! A cron expression in a time zone, and the times at which it is due.

mod dialects;
mod local_time;

use std::iter::successors;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::tz::{TimeZone, TimeZoneDatabase};

pub use self::dialects::{abbreviate_names, check_unambiguous};
use self::local_time::LocalTime;
use crate::{Invalid, Second};

const EXPRESSION_BYTES_MAX: usize = 1_024;

const FORMAT: &str = "use five fields (minute, hour, day of month, month, day of week), such as \"0 6 * * MON-FRI\", or six \
                      with the second first";

/// Lines of a Windows time zone name, a tab, and the IANA name.
const WINDOWS_ZONES: &str = include_str!("expression/windows_zones.txt");

/// The name of each field, its number of values, and the hint for an invalid value.
const FIELDS: [(&str, u32, &str); 6] = [
    (
        "second",
        60,
        "use 0 to 59, *, a list (0,30), an ascending range (0-9) or a step (*/5)",
    ),
    (
        "minute",
        60,
        "use 0 to 59, *, a list (0,30), an ascending range (0-9) or a step (*/5)",
    ),
    (
        "hour",
        24,
        "use 0 to 23, *, a list (6,18), ascending ranges (22-23,0-2) or a step (*/2)",
    ),
    (
        "day of the month",
        31,
        "use 1 to 31, *, a list (1,15), an ascending range (1-7), a step (*/2), or L for the last day",
    ),
    (
        "month",
        12,
        "use 1 to 12, JAN to DEC, *, a list (1,7), an ascending range (1-3) or a step (*/3)",
    ),
    (
        "day of the week",
        7,
        "use SUN to SAT, 0 to 7 (both are Sunday), *, a list (SAT,SUN) or an ascending range (MON-FRI)",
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
        // The library joins days of the month and days of the week with "and", although either one is enough.
        self.cron.describe().replace(", and on ", ", or on ")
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
    let is_nickname = text.trim_start().starts_with('@');
    if !is_nickname && !(5..=6).contains(&fields) {
        let plural = if fields == 1 { "" } else { "s" };
        return Err(invalid(format!("it has {fields} field{plural}"), FORMAT));
    }
    for (field, (name, values, _)) in text.split_whitespace().rev().zip(FIELDS.into_iter().rev()) {
        let mut steps = field
            .split(',')
            .filter_map(|it| it.split_once('/')?.1.parse::<u32>().ok());
        if let Some(step) = steps.find(|it| *it > values) {
            let reason = format!("a step of {step} is too large for the {name}");
            return Err(invalid(
                reason,
                "use the next larger field, because a step starts over when its field does",
            ));
        }
    }
    let parser = CronParser::builder()
        .year(Year::Disallowed)
        // Allows `5/15`, as Quartz and Kubernetes do.
        .sloppy_ranges(true)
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
                let (name, _, hint) = FIELDS[index];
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
        let mut known = windows_zones();
        match known.find(|(windows, _)| windows.eq_ignore_ascii_case(name)) {
            Some((_, iana)) => Invalid::new(
                "timeZone",
                format!("{name:?} is the Windows name of the time zone {iana}"),
                "use that IANA name instead",
            ),
            None => Invalid::new(
                "timeZone",
                format!("{name:?} is not a known time zone"),
                "use an IANA name, such as Europe/Berlin, America/New_York or UTC",
            ),
        }
    })
}

fn windows_zones() -> impl Iterator<Item = (&'static str, &'static str)> {
    WINDOWS_ZONES.lines().filter_map(|it| it.split_once('\t'))
}

#[cfg(test)]
mod tests;
