//! Time zones, in which people name days and read times.

mod written;

use std::fmt;
use std::str::FromStr;

use jiff::civil::Date;
use jiff::fmt::temporal::{DateTimeParser, Pieces};
use jiff::tz::TimeZone;
use serde_with::{DeserializeFromStr, SerializeDisplay};

use crate::Time;

/// A time zone.
#[derive(Clone, Debug, PartialEq, Eq, DeserializeFromStr, SerializeDisplay)]
pub struct Zone(TimeZone);

/// The error for a text that does not name a time zone.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no time zone `{0}`; write a name such as Europe/Berlin, or an offset such as +02:00"
)]
pub struct UnknownZone(pub String);

impl Default for Zone {
    fn default() -> Self {
        Self(TimeZone::UTC)
    }
}

impl Zone {
    /// Returns the time zone of this machine, or of the variable `TZ`.
    #[must_use]
    pub fn of_system() -> Self {
        Self(TimeZone::system())
    }

    /// Returns the fixed UTC offset of a local time such as `2027-01-04T06:00:00+01:00`.
    #[must_use]
    pub fn of_local_time(text: &str) -> Option<Self> {
        let offset = Pieces::parse(text).ok()?.to_numeric_offset()?;
        Some(Self(offset.to_time_zone()))
    }

    /// Returns the beginning and the end of a day.
    #[must_use]
    pub fn day(&self, day: Date) -> Option<(Time, Time)> {
        let begin = |day: Date| {
            Some(Time::from(
                day.to_zoned_datetime(self.0.clone()).ok()?.timestamp(),
            ))
        };
        Some((begin(day)?, begin(day.tomorrow().ok()?)?))
    }

    /// Returns when the clocks show a time such as `9:30` or `23:00:15` on a day. If they do so twice, it is the first time,
    /// and a time that they skip is as much later as the gap is long.
    #[must_use]
    pub fn at(&self, day: Date, time: &str) -> Option<Time> {
        let time = written::time_of_day(time)?;
        self.0
            .to_timestamp(day.to_datetime(time))
            .ok()
            .map(Time::from)
    }

    /// Returns the day on which a time is.
    #[must_use]
    pub fn date(&self, time: Time) -> Date {
        self.0.to_datetime(time.into()).date()
    }
}

impl FromStr for Zone {
    type Err = UnknownZone;

    fn from_str(name: &str) -> Result<Self, UnknownZone> {
        let zone = DateTimeParser::new().parse_time_zone(name);
        zone.map(Self).map_err(|_| UnknownZone(name.to_owned()))
    }
}

/// Writes the name, or the present offset if the zone has none. Both can be parsed again.
impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.iana_name() {
            Some(name) => f.write_str(name),
            None => {
                let offset = self.0.to_offset(jiff::Timestamp::now()).seconds();
                let sign = if offset < 0 { '-' } else { '+' };
                let minutes = offset.unsigned_abs() / 60;
                write!(f, "{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_local_time_has_the_zone_of_its_offset() {
        for (text, offset) in [
            ("2027-01-04T06:00:00+01:00", Some("+01:00")),
            ("2027-01-04T06:00:00.5-09:30", Some("-09:30")),
            ("2027-01-04T06:00:00", None),
            ("+01:00", None),
        ] {
            let zone = Zone::of_local_time(text).map(|it| it.to_string());
            assert_eq!(zone.as_deref(), offset, "{text}");
        }
    }

    fn at(text: &str) -> Time {
        text.parse().expect("a time")
    }

    #[test]
    fn days_have_the_length_that_they_have_there() {
        let berlin: Zone = "Europe/Berlin".parse().expect("a zone");
        // The clocks go back in this night.
        let day = berlin.day("2026-10-25".parse().expect("a date"));
        let expected = (at("2026-10-24T22:00:00Z"), at("2026-10-25T23:00:00Z"));
        assert_eq!(day, Some(expected));
        assert_eq!(
            berlin.date(at("2026-12-23T23:30:00Z")).to_string(),
            "2026-12-24"
        );
    }

    #[test]
    fn local_times_follow_the_changes_of_the_clocks() {
        let berlin: Zone = "Europe/Berlin".parse().expect("a zone");
        for (day, time, expected) in [
            ("2026-12-01", "9:30", Some("2026-12-01T08:30:00Z")),
            ("2026-10-25", "02:30:15", Some("2026-10-25T00:30:15Z")),
            ("2026-03-29", "02:30", Some("2026-03-29T01:30:00Z")),
            ("2026-12-01", "24:00", None),
            ("2026-12-01", "23", None),
            ("2026-12-01", ":30", None),
            ("2026-12-01", "10:00+05:00", None),
        ] {
            let day = day.parse().expect("a date");
            assert_eq!(berlin.at(day, time), expected.map(at), "{time}");
        }
    }

    #[test]
    fn zones_are_named_or_have_an_offset() {
        for (name, written) in [
            ("Europe/Berlin", "Europe/Berlin"),
            ("UTC", "UTC"),
            ("+05:30", "+05:30"),
            ("-03:00", "-03:00"),
        ] {
            let zone: Zone = name.parse().expect(name);
            assert_eq!(zone.to_string(), written);
        }
        assert!("Europe/Nowhere".parse::<Zone>().is_err());
        assert!("".parse::<Zone>().is_err());
    }
}
