//! The times in a bucket.

use std::fmt;
use std::ops::{Add, Sub};
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_http_types::{InvalidTime, Time};
use longhaul_types::Timestamp;
use serde::{Deserialize, Serialize};

/// How much the clocks of nodes may differ.
pub const CLOCK_SKEW: Duration = Duration::from_secs(60);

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

    /// Returns the time, unless it is before 1970.
    #[must_use]
    pub fn of(time: Time) -> Option<Self> {
        time.milliseconds().try_into().ok().map(Self)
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
    type Err = InvalidTime;

    /// Parses a time with its zone.
    fn from_str(text: &str) -> Result<Self, InvalidTime> {
        Self::of(text.parse()?).ok_or_else(|| InvalidTime(text.to_owned()))
    }
}
