//! Formats durations and counts for explanations.

use std::time::Duration;

/// Formats a duration, such as `12 s`, `3 min`, `2 h 5 min` or `4 days`.
pub(super) fn duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    match seconds {
        0 => "a moment".to_owned(),
        1..120 => format!("{seconds} s"),
        120..3_600 => format!("{minutes} min"),
        3_600..86_400 if minutes % 60 == 0 => format!("{hours} h"),
        3_600..86_400 => format!("{hours} h {} min", minutes % 60),
        _ => count(days, "day", "days"),
    }
}

/// Formats a count with the matching noun, such as `1 worker` or `3 workers`.
pub(super) fn count(count: u64, one: &str, many: &str) -> String {
    match count {
        1 => format!("1 {one}"),
        _ => format!("{count} {many}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(duration(Duration::from_secs(seconds)), expected);
        }
    }
}
