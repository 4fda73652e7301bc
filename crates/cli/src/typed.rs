//! Parses the durations and times in flags.
//!
//! An ambiguous value that release 0.3 accepted keeps its meaning, because scripts may rely on it. A user at a terminal is asked
//! whether to continue, and a script gets a warning.

use std::time::Duration;

use longhaul_backup::in_bucket::Millis;
use longhaul_http_types::Zone;
use longhaul_types::duration::parse_compatibly;

use crate::session::Session;

/// Parses a duration.
///
/// # Errors
/// The right form, or that the user has not agreed.
pub fn duration(text: &str) -> Result<Duration, String> {
    let reading = parse_compatibly(text).map_err(|invalid| invalid.to_string())?;
    agree(reading.warning)?;
    Ok(reading.duration)
}

/// Returns a value unchanged that is parsed later, and may be a duration.
pub(crate) fn maybe_duration(text: &str) -> Result<String, String> {
    let reading = parse_compatibly(text.trim_start_matches('+')).ok();
    agree(reading.and_then(|it| it.warning))?;
    Ok(text.to_owned())
}

/// Parses the time that is to be restored.
pub(crate) fn time_to_restore(text: &str) -> Result<Millis, String> {
    let (time, warning) = read_time_to_restore(text, &Zone::of_system())?;
    agree(warning)?;
    Ok(time)
}

/// Reads a time without a zone in UTC. Returns a warning with it if it would be another time in the user's `zone`.
fn read_time_to_restore(text: &str, zone: &Zone) -> Result<(Millis, Option<String>), &'static str> {
    const FORM: &str = "write a time with its zone, such as '2026-12-25 10:14:00+01:00' or '2026-12-25 09:14:00 UTC'";
    let utc = Zone::default();
    let time = zone.read_zoned(text).or_else(|| utc.read(text));
    let time = time.ok_or(FORM)?;
    let warning = zone.read(text).filter(|local| *local != time).map(|local| {
        format!(
            "the time has no zone, so it is read as {}, which is {} in your time zone; for your local time, write '{}'",
            utc.write_with_millis(time),
            zone.write_with_millis(time),
            zone.write_with_millis(local),
        )
    });
    Ok((Millis::of(time).ok_or(FORM)?, warning))
}

fn agree(warning: Option<String>) -> Result<(), String> {
    let Some(warning) = warning else {
        return Ok(());
    };
    let agreed = Session::of_process().agree_blocking(&format!("warning: {warning}"));
    agreed.map_err(|failure| failure.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, zone: &str) -> Result<(String, Option<String>), &'static str> {
        let read = read_time_to_restore(text, &zone.parse().expect("a zone"));
        read.map(|(time, warning)| (time.to_string(), warning))
    }

    #[test]
    fn a_time_with_one_meaning_is_restored_without_a_warning() {
        for (text, zone) in [
            ("2026-12-25 09:14:00", "UTC"),
            ("2026-12-25 09:14", "Europe/London"),
            ("2026-12-25 09:14:00 UTC", "America/New_York"),
            ("2026-12-25 04:14:00.000-05:00", "UTC"),
            ("2026-12-25 04:14:00 EST", "America/New_York"),
            ("2026-12-25T10:14:00+01:00", "America/New_York"),
            ("2026-12-25T09:14:00.000Z", "America/New_York"),
        ] {
            let expected = ("2026-12-25T09:14:00.000Z".to_owned(), None);
            assert_eq!(read(text, zone), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_time_without_a_zone_stays_in_utc_and_both_readings_are_shown() {
        let (time, warning) = read("2026-12-25 09:14:00", "America/New_York").expect("valid");
        assert_eq!(time, "2026-12-25T09:14:00.000Z");
        let warning = warning.expect("the readings differ");
        assert!(warning.contains("is 2026-12-25 04:14:00.000-05:00 in your time zone"));
        assert!(warning.ends_with("write '2026-12-25 09:14:00.000-05:00'"));
    }

    #[test]
    fn other_times_are_refused() {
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
