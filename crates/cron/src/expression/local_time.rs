//! Connects the cron library to our date library. Its own adapter is for another major version.

use std::cmp::Ordering;
use std::fmt;

use croner::{CivilDateTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp, ZonedDateTime, civil};

use crate::Second;

/// A point in time in a time zone.
#[derive(Clone, Debug)]
pub(super) struct LocalTime(ZonedDateTime);

impl LocalTime {
    /// Returns `None` outside the years 1970 to 9999.
    pub(super) fn new(Second(second): Second, zone: &TimeZone) -> Option<Self> {
        let at = Timestamp::from_second(second)
            .ok()
            .filter(|_| second >= 0)?;
        Some(Self(at.to_zoned_datetime(zone.clone())))
    }

    pub(super) fn second(&self) -> Second {
        Second(self.0.timestamp().as_second())
    }
}

impl fmt::Display for LocalTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.strftime("%Y-%m-%dT%H:%M:%S%:z"))
    }
}

impl CronDateTime for LocalTime {
    fn to_civil(&self) -> CivilDateTime {
        let at = &self.0;
        let parts = [at.month(), at.day(), at.hour(), at.minute(), at.second()];
        let [month, day, hour, minute, second] = parts.map(|it| u32::from(it.unsigned_abs()));
        CivilDateTime::from_ymd_hms_opt(at.year().into(), month, day, hour, minute, second)
            .expect("both libraries use the Gregorian calendar")
    }

    fn civil_weekday(&self) -> Weekday {
        let days = self.0.weekday().to_sunday_zero_offset();
        Weekday::from_days_from_sunday(days.unsigned_abs().into())
    }

    fn resolve_civil(&self, at: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let year = i16::try_from(at.year()).map_err(|_| CronError::InvalidDate)?;
        let parts = [at.month(), at.day(), at.hour(), at.minute(), at.second()];
        let [month, day, hour, minute, second] = parts.map(|it| it as i8);
        let at = civil::DateTime::new(year, month, day, hour, minute, second, 0)
            .map_err(|_| CronError::InvalidDate)?;
        let zone = self.0.time_zone();
        let with = |offset: Offset| match offset.to_timestamp(at) {
            Ok(instant) => Ok(Self(instant.to_zoned_datetime(zone.clone()))),
            Err(_) => Err(CronError::InvalidTime),
        };
        Ok(match zone.to_ambiguous_timestamp(at).offset() {
            AmbiguousOffset::Unambiguous { offset } => Resolution::Single(with(offset)?),
            AmbiguousOffset::Fold { before, after } => {
                Resolution::Ambiguous(with(before)?, with(after)?)
            }
            AmbiguousOffset::Gap { .. } => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        let sum = self.0.checked_add(SignedDuration::from_secs(seconds));
        sum.ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}
