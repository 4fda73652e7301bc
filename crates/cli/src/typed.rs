//! Parses the durations and times in flags.

use std::time::Duration;

use longhaul_backup::in_bucket::Millis;
use longhaul_http_types::Zone;
use longhaul_types::duration::{self, InvalidDuration, check_unambiguous};

/// Parses a duration.
///
/// # Errors
/// The right form.
pub fn duration(text: &str) -> Result<Duration, String> {
    duration::parse(text).map_err(|invalid| invalid.to_string())
}

/// Returns a value unchanged that is parsed later, and may be a duration.
pub(crate) fn maybe_duration(text: &str) -> Result<String, InvalidDuration> {
    check_unambiguous(text.trim_start_matches('+'))?;
    Ok(text.to_owned())
}

/// Parses the time that is to be restored.
pub(crate) fn time_to_restore(text: &str) -> Result<Millis, String> {
    read_time_to_restore(text, &Zone::of_system())
}

/// Rejects a time without a zone, with its spellings for UTC and for the user's `zone`.
fn read_time_to_restore(text: &str, zone: &Zone) -> Result<Millis, String> {
    const FORM: &str = "write a time with its zone, such as '2026-12-25 10:14:00+01:00' or '2026-12-25 09:14:00 UTC'";
    if let Some(time) = zone.read_zoned(text) {
        return Millis::of(time).ok_or_else(|| FORM.to_owned());
    }
    let utc = Zone::default();
    let time = utc.read(text).ok_or(FORM)?;
    let or_local = zone.read(text).filter(|local| *local != time).map(|local| {
        format!(
            ", or '{}' for your local time",
            zone.write_with_millis(local)
        )
    });
    Err(format!(
        "the time has no zone; write '{}'{}",
        utc.write_with_millis(time),
        or_local.unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, zone: &str) -> Result<String, String> {
        let read = read_time_to_restore(text, &zone.parse().expect("a zone"));
        read.map(|time| time.to_string())
    }

    #[test]
    fn a_time_with_a_zone_is_restored() {
        for (text, zone) in [
            ("2026-12-25 09:14:00 UTC", "America/New_York"),
            ("2026-12-25 04:14:00.000-05:00", "UTC"),
            ("2026-12-25 04:14:00 EST", "America/New_York"),
            ("2026-12-25T10:14:00+01:00", "America/New_York"),
            ("2026-12-25T09:14:00.000Z", "America/New_York"),
        ] {
            let expected = "2026-12-25T09:14:00.000Z".to_owned();
            assert_eq!(read(text, zone), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_time_without_a_zone_is_rejected_with_spellings_that_are_accepted() {
        let (utc, local) = ("2026-12-25T09:14:00.000Z", "2026-12-25T14:14:00.000Z");
        for (zone, expected) in [("UTC", &[utc][..]), ("America/New_York", &[utc, local])] {
            let error = read("2026-12-25 09:14", zone).expect_err("no zone");
            let advised = error.split('\'').skip(1).step_by(2);
            let times = Vec::from_iter(advised.map(|it| read(it, zone).expect(it)));
            assert_eq!(times, expected, "{error}");
        }
    }

    #[test]
    fn other_times_are_rejected() {
        for text in [
            "",
            "yesterday",
            "2026-12-25",
            "09:14",
            "1960-01-01 00:00:00",
            "2026-12-25 04:14:00 EST",
        ] {
            assert!(read(text, "UTC").is_err(), "{text}");
        }
    }
}
