//! Timestamps of the API.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Zone;

/// A timestamp in RFC 3339 format, in UTC.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[schema(value_type = String, format = DateTime, examples("2026-12-18T01:45:00.123Z"))]
#[serde(try_from = "String", into = "String")]
pub struct Time(Timestamp);

/// The error for a text that is not a valid timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidTime(pub String);

impl fmt::Display for InvalidTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "`{}` is not a valid time; write 2026-12-18T01:45:00Z, with an offset if it is not UTC",
            self.0
        )
    }
}

impl std::error::Error for InvalidTime {}

impl Time {
    /// Creates a timestamp from seconds since 1970 and nanoseconds within that second. Values out of range become the
    /// nearest representable timestamp.
    #[must_use]
    pub fn new(seconds: i64, nanos: u32) -> Self {
        let nanos = i32::try_from(nanos.min(999_999_999)).expect("below one second");
        let nearest = match seconds {
            ..0 => Timestamp::MIN,
            _ => Timestamp::MAX,
        };
        Self(Timestamp::new(seconds, nanos).unwrap_or(nearest))
    }

    /// Returns whole seconds since 1970, rounded down, and the remaining nanoseconds.
    #[must_use]
    pub fn parts(self) -> (i64, u32) {
        let nanos = self.0.as_nanosecond();
        let second = 1_000_000_000;
        let seconds = i64::try_from(nanos.div_euclid(second)).expect("in range");
        let rest = u32::try_from(nanos.rem_euclid(second)).expect("below one second");
        (seconds, rest)
    }

    /// Returns the time that is later by a duration, or the latest one.
    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        Self(self.0.checked_add(duration).unwrap_or(Timestamp::MAX))
    }

    /// Returns the time that is earlier by a duration, or the earliest one.
    #[must_use]
    pub fn minus(self, duration: Duration) -> Self {
        Self(self.0.checked_sub(duration).unwrap_or(Timestamp::MIN))
    }

    /// Returns milliseconds since 1970.
    #[must_use]
    pub fn milliseconds(self) -> i64 {
        self.0.as_millisecond()
    }
}

impl From<Timestamp> for Time {
    fn from(time: Timestamp) -> Self {
        Self(time)
    }
}

impl From<Time> for Timestamp {
    fn from(Time(time): Time) -> Self {
        time
    }
}

impl FromStr for Time {
    type Err = InvalidTime;

    fn from_str(text: &str) -> Result<Self, InvalidTime> {
        let parsed = Zone::default().read_zoned(text);
        parsed.ok_or_else(|| InvalidTime(text.to_owned()))
    }
}

impl TryFrom<String> for Time {
    type Error = InvalidTime;

    fn try_from(text: String) -> Result<Self, InvalidTime> {
        text.parse()
    }
}

impl From<Time> for String {
    fn from(time: Time) -> Self {
        time.to_string()
    }
}

impl fmt::Display for Time {
    /// Writes at least milliseconds, because the texts of times within one second must sort in the order of the times.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = match self.0.subsec_nanosecond().unsigned_abs() {
            nanos if nanos % 1_000_000 == 0 => 3,
            nanos if nanos % 1_000 == 0 => 6,
            _ => 9,
        };
        write!(f, "{:.digits$}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_and_read() {
        for (seconds, nanos, text) in [
            (0, 0, "1970-01-01T00:00:00.000Z"),
            (1_797_558_300, 120_000_000, "2026-12-18T01:45:00.120Z"),
            (1_797_558_300, 1_000, "2026-12-18T01:45:00.000001Z"),
            (1_797_558_300, 1, "2026-12-18T01:45:00.000000001Z"),
            (-1, 500_000_000, "1969-12-31T23:59:59.500Z"),
        ] {
            let time = Time::new(seconds, nanos);
            assert_eq!(time.to_string(), text);
            assert_eq!(text.parse(), Ok(time));
            assert_eq!(time.parts(), (seconds, nanos), "{text}");
        }
        let offset: Time = "2026-12-18T03:45:00+02:00".parse().expect("a time");
        assert_eq!(offset, Time::new(1_797_558_300, 0));
        assert!("yesterday".parse::<Time>().is_err());
        assert!("2026-12-18 01:45:00".parse::<Time>().is_err());
        assert!(Time::new(i64::MAX, 0) > offset);
        assert_eq!(offset.plus(Duration::MAX), Time::new(i64::MAX, 0));
        assert_eq!(offset.minus(Duration::MAX), Time::new(i64::MIN, 0));
    }
}
