//! Writes times for people, and reads the times that they type or paste.
//!
//! A written time always names its zone, as `UTC` or as an offset. An abbreviation such as `CST` would mean other times on
//! other machines.

use jiff::Timestamp;
use jiff::civil::{self, DateTime};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{Offset, TimeZone};

use super::Zone;
use crate::Time;

impl Zone {
    /// Writes a time such as `2026-12-24 13:00:00+01:00` or `2026-12-24 12:00:00 UTC`.
    #[must_use]
    pub fn write(&self, time: Time) -> String {
        self.write_as(time, "%Y-%m-%d %H:%M:%S")
    }

    /// Writes the same with milliseconds.
    #[must_use]
    pub fn write_with_millis(&self, time: Time) -> String {
        self.write_as(time, "%Y-%m-%d %H:%M:%S%.3f")
    }

    fn write_as(&self, time: Time, directives: &str) -> String {
        // An offset in RFC 3339 has no seconds.
        let minutes = self.0.to_offset(time.into()).seconds() / 60;
        let offset = Offset::from_seconds(minutes * 60).expect("not larger than a valid offset");
        let zoned = Timestamp::from(time).to_zoned_datetime(offset.to_time_zone());
        let zone = if minutes == 0 { " UTC" } else { "%:z" };
        format!("{}{}", zoned.strftime(directives), zoned.strftime(zone))
    }

    /// Reads a date with a time of day. Unless the text names a zone, it is in this one.
    #[must_use]
    pub fn read(&self, text: &str) -> Option<Time> {
        match split(text) {
            Some((local, "")) => self.0.to_timestamp(local).ok().map(Time::from),
            _ => self.read_zoned(text),
        }
    }

    /// Reads a date with a time of day and a zone: `Z`, `UTC`, an offset, a name such as `Europe/Berlin`, or the
    /// abbreviation that this zone has at that time.
    #[must_use]
    pub fn read_zoned(&self, text: &str) -> Option<Time> {
        if let Ok(time) = text.trim().parse::<Timestamp>() {
            return Some(time.into());
        }
        let (local, name) = split(text)?;
        let time = match named(name) {
            Some(zone) => zone.to_timestamp(local).ok(),
            None => self.abbreviated(local, name),
        };
        time.map(Time::from)
    }

    /// Returns when the clocks of this zone show a time while it has an abbreviation. That also tells the two times apart
    /// that look alike when the clocks go back.
    fn abbreviated(&self, local: DateTime, name: &str) -> Option<Timestamp> {
        let times = self.0.to_ambiguous_timestamp(local);
        let mut times = [times.earlier(), times.later()].into_iter().flatten();
        times.find(|time| {
            let info = self.0.to_offset_info(*time);
            info.abbreviation() == name && info.offset().to_datetime(*time) == local
        })
    }
}

/// Reads a time of day such as `9:30` or `23:00:15.5`.
pub(super) fn time_of_day(text: &str) -> Option<civil::Time> {
    // The parser would ignore an offset, and it needs two digits for the hour.
    let (hour, rest) = text.split_once(':').filter(|(hour, _)| !hour.is_empty())?;
    let time = format!("{hour:0>2}:{rest}").parse().ok();
    time.filter(|_| text.chars().all(is_of_clock))
}

fn is_of_clock(character: char) -> bool {
    character.is_ascii_digit() || ":.,".contains(character)
}

/// Splits a text into the date with the time of day, and the name of the zone.
fn split(text: &str) -> Option<(DateTime, &str)> {
    let is_separator = |it: char| it.is_whitespace() || matches!(it, 'T' | 't');
    let (day, rest) = text.trim().split_once(is_separator)?;
    let rest = rest.trim_start();
    let (time, name) = rest.split_at(rest.find(|it| !is_of_clock(it)).unwrap_or(rest.len()));
    let day: civil::Date = day.parse().ok()?;
    Some((day.to_datetime(time_of_day(time)?), name.trim_start()))
}

/// Returns the zone with a name that means the same on every machine.
fn named(name: &str) -> Option<TimeZone> {
    let universal = ["Z", "UTC", "GMT", "Z UTC", "+0000 UTC"];
    if universal.iter().any(|it| it.eq_ignore_ascii_case(name)) {
        return Some(TimeZone::UTC);
    }
    let offset = name.strip_prefix("UTC").or(name.strip_prefix("GMT"));
    let offset = Some(offset.unwrap_or(name)).filter(|it| it.starts_with(['+', '-']));
    // The database also has zones with names such as `CET`, which is not `CET` in summer.
    let name = offset.or(name.contains('/').then_some(name))?;
    DateTimeParser::new().parse_time_zone(name).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    fn zone(name: &str) -> Zone {
        name.parse().expect("a zone")
    }

    fn at(text: &str) -> Time {
        Time::from(text.parse::<Timestamp>().expect("a time"))
    }

    #[test]
    fn written_times_name_their_zone() {
        let noon = at("2026-12-24T12:00:00.1239Z");
        for (name, written) in [
            ("UTC", "2026-12-24 12:00:00 UTC"),
            ("Europe/London", "2026-12-24 12:00:00 UTC"),
            ("Europe/Berlin", "2026-12-24 13:00:00+01:00"),
            ("America/St_Johns", "2026-12-24 08:30:00-03:30"),
        ] {
            assert_eq!(zone(name).write(noon), written);
        }
        let exact = zone("Asia/Kolkata").write_with_millis(noon);
        assert_eq!(exact, "2026-12-24 17:30:00.123+05:30");
    }

    #[test]
    fn zones_are_read_as_people_write_them() {
        let berlin = zone("Europe/Berlin");
        for (text, expected) in [
            ("2026-12-25T09:14:00Z", "2026-12-25T09:14:00Z"),
            (" 2026-12-25 9:14 utc\n", "2026-12-25T09:14:00Z"),
            ("2026-12-25\u{a0}09:14:00,5UTC", "2026-12-25T09:14:00.5Z"),
            ("2026-12-25 09:14:00 +0000 UTC", "2026-12-25T09:14:00Z"),
            ("2026-12-25 10:14:00 +0100", "2026-12-25T09:14:00Z"),
            ("2026-12-25 06:14:00 -03", "2026-12-25T09:14:00Z"),
            (
                "2026-12-25 10:14:00.007 UTC+01:00",
                "2026-12-25T09:14:00.007Z",
            ),
            ("2026-12-25 04:14 America/New_York", "2026-12-25T09:14:00Z"),
            ("2026-10-25 02:30:00 CEST", "2026-10-25T00:30:00Z"),
            ("2026-10-25 02:30:00 CET", "2026-10-25T01:30:00Z"),
        ] {
            assert_eq!(berlin.read_zoned(text), Some(at(expected)), "{text}");
            assert_eq!(berlin.read(text), Some(at(expected)), "{text}");
        }
        let local = "2026-12-25 10:14";
        assert_eq!(berlin.read(local), Some(at("2026-12-25T09:14:00Z")));
        assert_eq!(berlin.read_zoned(local), None);
    }

    #[test]
    fn other_times_are_not_guessed() {
        for text in [
            "",
            "2026-12-25",
            "09:14",
            "2026-12-25 9",
            "2026-12-25 09:14 PM",
            "2026-12-25 09:14 EST",
            "2026-07-25 09:14 CET",
            "2026-03-29 02:30 CET",
            "2026-12-25 09:14+01:00 NOT",
            "12/01/2026 09:14",
            "01.12.2026 09:14",
            "1798190040",
        ] {
            assert_eq!(zone("Europe/Berlin").read(text), None, "{text}");
        }
    }

    fn zones() -> impl Strategy<Value = Zone> {
        // Liberia's offset had seconds until 1972, and Lord Howe Island moves its clocks by half an hour.
        let names = [
            "UTC",
            "Europe/Berlin",
            "America/New_York",
            "Asia/Kathmandu",
            "Africa/Monrovia",
            "Australia/Lord_Howe",
        ];
        select(names.to_vec()).prop_map(zone)
    }

    proptest! {
        #[test]
        fn a_time_that_is_written_in_one_zone_is_read_back_in_every_other(
            (writer, reader) in (zones(), zones()),
            // The second range is the night in which Berlin has an hour twice.
            seconds in prop_oneof![0..4_000_000_000_i64, 1_792_886_400..1_792_893_600_i64, 0..60_000_000_i64],
            millis in 0..1_000_u32,
        ) {
            let (time, whole) = (Time::new(seconds, millis * 1_000_000), Time::new(seconds, 0));
            for (written, expected) in [
                (writer.write_with_millis(time), time),
                (writer.write(time), whole),
                (time.to_string(), time),
            ] {
                prop_assert_eq!(reader.read(&written), Some(expected), "{}", written);
                prop_assert_eq!(written.parse(), Ok(expected));
            }
        }
    }
}
