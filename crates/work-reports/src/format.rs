//! Formats durations and counts for explanations.

use std::time::Duration;

use longhaul_http_types::{Phrase, phrase};

/// Formats a duration, such as `12 s`, `3 min`, `2 h 5 min` or `4 days`.
#[must_use]
pub fn duration(duration: Duration) -> Phrase {
    let seconds = duration.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    match seconds {
        0 => "a moment".into(),
        1..120 => phrase!("{seconds} s", seconds),
        120..3_600 => phrase!("{minutes} min", minutes),
        3_600..86_400 if minutes % 60 == 0 => phrase!("{hours} h", hours),
        3_600..86_400 => phrase!("{hours} h {minutes} min", hours, minutes = minutes % 60),
        _ => count(days, "day", "days"),
    }
}

/// Formats the time until a deadline. Days are rounded to the nearest, so that a new 14-day timer is not due in 13.
#[must_use]
pub fn remaining(left: Duration) -> Phrase {
    const DAY: Duration = Duration::from_secs(86_400);
    match left >= DAY {
        true => duration(left.saturating_add(DAY / 2)),
        false => duration(left),
    }
}

/// Formats a count with the matching noun, such as `1 worker` or `3 workers`.
#[must_use]
pub fn count(count: u64, one: &'static str, many: &'static str) -> Phrase {
    match count {
        1 => phrase!("1 {one}", one),
        _ => phrase!("{count} {many}", count, many),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_days_until_a_deadline_are_rounded() {
        const DAY: u64 = 86_400;
        for (seconds, expected) in [
            (14 * DAY - 60, "14 days"),
            (13 * DAY + 60, "13 days"),
            (DAY - 60, "23 h 59 min"),
        ] {
            assert_eq!(remaining(Duration::from_secs(seconds)).plain(), expected);
        }
    }

    #[test]
    fn durations_have_a_fitting_precision() {
        for (seconds, expected) in [
            (0, "a moment"),
            (1, "1 s"),
            (119, "119 s"),
            (180, "3 min"),
            (7_200, "2 h"),
            (7_500, "2 h 5 min"),
            (86_400, "1 day"),
            (400_000, "4 days"),
        ] {
            assert_eq!(duration(Duration::from_secs(seconds)).plain(), expected);
        }
    }
}
