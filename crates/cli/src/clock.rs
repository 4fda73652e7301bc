//! Times as people read them: in their time zone, with the age.

use longhaul_http_types::{Time, Zone};

use crate::text;

/// The time of a result, and the reader's time zone.
#[derive(Debug, Clone)]
pub(crate) struct Clock {
    pub(crate) now: Time,
    pub(crate) zone: Zone,
}

impl Clock {
    /// Returns the time zone as a parameter of a request. It is empty for UTC, the default of the server.
    pub(crate) fn zone_parameter(&self) -> String {
        match self.zone == Zone::default() {
            true => String::new(),
            false => self.zone.to_string(),
        }
    }

    /// Returns how long ago a time was, such as `1h 2m`, or `in …` for a time in the future.
    pub(crate) fn age(&self, time: Time) -> String {
        text::age(time, self.now)
    }

    /// Returns a time with its time zone.
    pub(crate) fn time(&self, time: Time) -> String {
        self.zone.write(time)
    }

    /// Returns a time with its age.
    pub(crate) fn time_and_age(&self, time: Time) -> String {
        let ago = if time > self.now { "" } else { " ago" };
        format!("{} ({}{ago})", self.time(time), self.age(time))
    }

    /// Returns a time with milliseconds and its time zone, for lists of events.
    pub(crate) fn moment(&self, time: Time) -> String {
        self.zone.write_with_millis(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_of_the_reader() {
        let clock = Clock {
            now: "2026-12-24T12:00:00Z".parse().expect("a time"),
            zone: "Europe/Berlin".parse().expect("a zone"),
        };
        let at = |text: &str| text.parse::<Time>().expect("a time");
        let past = clock.time_and_age(at("2026-12-24T11:00:00Z"));
        assert_eq!(past, "2026-12-24 12:00:00+01:00 (1h ago)");
        let coming = clock.time_and_age(at("2026-12-24T12:05:00Z"));
        assert_eq!(coming, "2026-12-24 13:05:00+01:00 (in 5m)");
        let moment = clock.moment(at("2026-12-24T11:00:00.123456Z"));
        assert_eq!(moment, "2026-12-24 12:00:00.123+01:00");
    }
}
