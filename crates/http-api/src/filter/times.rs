//! Parses the times and days of a filter.

use longhaul_api::{Field, Time, Zone};
use longhaul_engine::query::Span;

use super::terms::bad;
use super::words::{Operator, Word};
use super::{BadFilter, Filter};
use crate::render::timestamp;

const HINT: &str =
    "write ended:yesterday, created>-1h, created:2026-12-01 or created>2026-12-01T10:00:00Z";

/// The reader's clock, by which relative times and days are understood.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    pub(crate) now: Time,
    pub(crate) zone: Zone,
}

/// A point in time, or a whole day.
enum Moment {
    Point(Time),
    Day(Time, Time),
}

impl Filter {
    pub(super) fn take_time(
        &mut self,
        field: Field,
        word: &Word,
        operator: Operator,
        clock: &Clock,
    ) -> Result<(), BadFilter> {
        let moment = moment(&word.value, clock)
            .ok_or_else(|| bad(word, "this is not a valid time", HINT))?;
        let (span, what) = match field {
            Field::Ended => (&mut self.ended, "ended"),
            _ => (&mut self.created, "created"),
        };
        let when = match (operator, moment) {
            (Operator::After, Moment::Point(from) | Moment::Day(from, _)) => {
                narrow(span, Some(from), None);
                " since"
            }
            (Operator::Before, Moment::Point(to) | Moment::Day(to, _)) => {
                narrow(span, None, Some(to));
                " before"
            }
            (Operator::Is, Moment::Day(from, to)) => {
                narrow(span, Some(from), Some(to));
                ""
            }
            (Operator::Is, Moment::Point(_)) => {
                return Err(bad(word, "compare times with < or >", HINT));
            }
        };
        let label = match word.value.strip_prefix('-') {
            Some(ago) => format!("{what}{when} {ago} ago"),
            None => format!("{what}{when} {}", word.value),
        };
        self.understood(field, &word.written, label);
        Ok(())
    }
}

/// Restricts a span to the part of it that is within new limits.
pub(super) fn narrow(span: &mut Span, from: Option<Time>, to: Option<Time>) {
    let (from, to) = (from.map(timestamp), to.map(timestamp));
    span.from = span.from.max(from);
    span.to = match (span.to, to) {
        (Some(before), Some(to)) => Some(before.min(to)),
        (before, to) => before.or(to),
    };
}

/// Parses a time: relative to now as in `-90m`, a day, or a timestamp.
fn moment(value: &str, Clock { now, zone }: &Clock) -> Option<Moment> {
    if let Some(ago) = value.strip_prefix('-') {
        let (digits, unit) = ago.split_at_checked(ago.len().checked_sub(1)?)?;
        let count: i64 = digits.parse().ok()?;
        let seconds = match unit {
            "s" => 1,
            "m" => 60,
            "h" => 3_600,
            "d" => 86_400,
            "w" => 7 * 86_400,
            _ => return None,
        };
        let (now, nanos) = now.parts();
        let point = now.checked_sub(count.checked_mul(seconds)?)?;
        return Some(Moment::Point(Time::new(point, nanos)));
    }
    let today = zone.date(*now);
    let day = match value.to_ascii_lowercase().as_str() {
        "today" => Some(today),
        "yesterday" => today.yesterday().ok(),
        _ if value.len() == "2026-12-01".len() => value.parse().ok(),
        _ => None,
    };
    match day {
        Some(day) => zone.day(day).map(|(from, to)| Moment::Day(from, to)),
        None => value.parse().ok().map(Moment::Point),
    }
}
