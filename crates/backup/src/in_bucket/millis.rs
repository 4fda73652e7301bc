//! The times in a bucket.

use std::fmt;
use std::ops::{Add, Sub};
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_http_types::Time;
use longhaul_types::Timestamp;
use serde::{Deserialize, Serialize};

/// The last millisecond of the year 9999.
const LAST: u64 = 253_402_300_799_999;

/// Milliseconds since 1970. Arithmetic saturates.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Millis(pub u64);

impl Millis {
    /// Later than all other times.
    pub const MAX: Self = Self(u64::MAX);

    /// Returns the time, unless it is zero, which stands for none in objects and messages.
    #[must_use]
    pub fn unless_zero(millis: u64) -> Option<Self> {
        (millis > 0).then_some(Self(millis))
    }

    /// Returns how much later this is than `earlier`.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Add<Duration> for Millis {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(millis(duration)))
    }
}

impl Sub<Duration> for Millis {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(millis(duration)))
    }
}

impl From<Timestamp> for Millis {
    fn from(time: Timestamp) -> Self {
        Self(millis(time.since(Timestamp::EPOCH)))
    }
}

impl From<SystemTime> for Millis {
    fn from(time: SystemTime) -> Self {
        Self(millis(time.duration_since(UNIX_EPOCH).unwrap_or_default()))
    }
}

impl From<Millis> for Time {
    fn from(Millis(millis): Millis) -> Self {
        Self::new((millis / 1_000) as i64, (millis % 1_000) as u32 * 1_000_000)
    }
}

impl fmt::Display for Millis {
    /// Writes RFC 3339 in UTC, always with the same length.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = UNIX_EPOCH + Duration::from_millis(self.0.min(LAST));
        humantime::format_rfc3339_millis(time).fmt(f)
    }
}

impl FromStr for Millis {
    type Err = &'static str;

    /// Parses RFC 3339. A time without an offset is in UTC.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim().trim_end_matches("UTC").trim_end();
        let has_time_of_day = text.contains(':');
        let time = text.parse().or_else(|_| format!("{text}Z").parse::<Time>());
        let millis = time.ok().and_then(|it| it.milliseconds().try_into().ok());
        millis.filter(|_| has_time_of_day).map(Self).ok_or(
            "write a time such as '2026-12-25 09:14:00', which is in UTC, or 2026-12-25T10:14:00+01:00",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_write_them() {
        for text in [
            "2026-12-25 09:14:00",
            "2026-12-25 09:14",
            "2026-12-25 09:14:00 UTC",
            "2026-12-25T10:14:00+01:00",
            "2026-12-25T09:14:00.000Z",
        ] {
            let time: Millis = text.parse().expect(text);
            assert_eq!(time.to_string(), "2026-12-25T09:14:00.000Z");
        }
        for text in [
            "",
            "yesterday",
            "2026-12-25",
            "09:14",
            "1960-01-01 00:00:00",
        ] {
            assert!(text.parse::<Millis>().is_err(), "{text}");
        }
    }
}
