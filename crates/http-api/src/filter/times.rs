//! Parses the times, days and durations of a filter.

use longhaul_engine::query::Span;
use longhaul_engine::search::Condition;
use longhaul_http_types::{Field, Time, Zone};
use longhaul_types::duration;

use super::BadFilter;
use super::terms::{Parsed, Test, bad};
use super::words::{Operator, Word};
use crate::render::{self, timestamp};

const HINT: &str = "write ended:yesterday, created>-1h, ended>23:00, created:2026-12-01, created>2026-12-01T10:00 or created>2026-12-01T10:00:00Z";

pub(super) const DURATION_HINT: &str = "write duration>10s, duration<500ms or duration>1h30m";

/// The reader's clock, by which relative times, local times and days are understood.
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

/// Parses a term `created` or `ended`. Earlier terms have limited that time to `so_far`.
pub(super) fn time(
    field: Field,
    word: &Word,
    operator: Operator,
    clock: &Clock,
    so_far: Span,
) -> Result<Parsed, BadFilter> {
    let begin = so_far.from.filter(|_| operator == Operator::Before);
    let of_day = time_of_day(&word.value, clock, begin.map(render::time));
    let moment = of_day
        .map(Moment::Point)
        .or_else(|| moment(&word.value, clock));
    let moment = moment.ok_or_else(|| bad(word, "this is not a valid time", HINT))?;
    let (span, relation) = match (operator, moment) {
        (Operator::After, Moment::Point(from) | Moment::Day(from, _)) => {
            (span(Some(from), None), " since")
        }
        (Operator::Before, Moment::Point(to) | Moment::Day(to, _)) => {
            (span(None, Some(to)), " before")
        }
        (Operator::Is, Moment::Day(from, to)) => (span(Some(from), Some(to)), ""),
        (Operator::Is, Moment::Point(_)) => {
            return Err(bad(word, "compare times with < or >", HINT));
        }
    };
    let (condition, what) = match field {
        Field::Ended => (Condition::Ended(span), "ended"),
        _ => (Condition::Created(span), "created"),
    };
    let when = match (word.value.strip_prefix('-'), of_day) {
        (Some(ago), _) => format!("{ago} ago"),
        (None, Some(time)) => format!("{} {}", clock.zone.date(time), word.value),
        (None, None) => word.value.clone(),
    };
    Ok(Parsed::new(
        field,
        Test::Other(condition),
        format!("{what}{relation} {when}"),
    ))
}

/// Parses a term `duration`.
pub(super) fn duration(
    word: &Word,
    operator: Operator,
    clock: &Clock,
) -> Result<Parsed, BadFilter> {
    // A stored batch job may have an ambiguous form, such as `5M`, which must keep its meaning. `typed` rejects it in requests.
    let duration = duration::parse(&word.value)
        .or_else(|_| humantime::parse_duration(&word.value))
        .map_err(|_| bad(word, "this is not a valid duration", DURATION_HINT))?;
    let longer = Condition::LongerThan {
        duration,
        now: timestamp(clock.now),
    };
    let (condition, relation) = match operator {
        Operator::After => (longer, "longer"),
        Operator::Before => (longer.negated(), "shorter"),
        Operator::Is => return Err(bad(word, "compare durations with < or >", DURATION_HINT)),
    };
    let label = format!("{relation} than {}", word.value);
    Ok(Parsed::new(Field::Duration, Test::Other(condition), label))
}

pub(super) fn span(from: Option<Time>, to: Option<Time>) -> Span {
    Span {
        from: from.map(timestamp),
        to: to.map(timestamp),
    }
}

/// Restricts a span to the part of it that is within another one.
pub(super) fn narrow(span: &mut Span, Span { from, to }: Span) {
    span.from = span.from.max(from);
    span.to = match (span.to, to) {
        (Some(before), Some(to)) => Some(before.min(to)),
        (before, to) => before.or(to),
    };
}

/// Parses a time such as `23:00` as the last one that has passed. If it ends a period that would then be empty, as in
/// `ended>8:00 ended<10:00` at nine o'clock, it is today's.
fn time_of_day(value: &str, Clock { now, zone }: &Clock, begin: Option<Time>) -> Option<Time> {
    let date = zone.date(*now);
    let today = zone.at(date, value)?;
    let yesterday = zone.at(date.yesterday().ok()?, value)?;
    let is_today = today <= *now || begin.is_some_and(|begin| yesterday <= begin);
    Some(if is_today { today } else { yesterday })
}

/// Parses a time: relative to now as in `-90m`, a day, or a day with a time.
fn moment(value: &str, clock: &Clock) -> Option<Moment> {
    if let Some(ago) = value.strip_prefix('-') {
        return Some(Moment::Point(clock.now.minus(duration::parse(ago).ok()?)));
    }
    let point = || clock.zone.read(value).map(Moment::Point);
    day(value, clock)
        .map(|(from, to)| Moment::Day(from, to))
        .or_else(point)
}

/// Parses a day, and returns its beginning and its end.
fn day(value: &str, Clock { now, zone }: &Clock) -> Option<(Time, Time)> {
    let today = zone.date(*now);
    zone.day(match value.to_ascii_lowercase().as_str() {
        "today" => today,
        "yesterday" => today.yesterday().ok()?,
        _ if value.len() == "2026-12-01".len() => value.parse().ok()?,
        _ => return None,
    })
}

/// Returns the date of the next day, if the value is a day.
pub(super) fn day_after(value: &str, clock: &Clock) -> Option<String> {
    let (_, end) = day(value, clock)?;
    Some(clock.zone.date(end).to_string())
}
