//! Handles new expressions that were written for other cron dialects. Stored expressions keep the meaning that they had.
//!
//! | Dialect | Fields | Differs in |
//! |---|---|---|
//! | NCrontab, in Azure Functions | six | A day must match both day fields. |
//! | Quartz | six, with `?` | Sunday is 1 instead of 0. |
//! | Debian's cron | five | A day must match both day fields if one begins with `*`. |

use crate::Invalid;

const DAYS: [&str; 7] = [
    "SUNDAY",
    "MONDAY",
    "TUESDAY",
    "WEDNESDAY",
    "THURSDAY",
    "FRIDAY",
    "SATURDAY",
];

const MONTHS: [&str; 12] = [
    "JANUARY",
    "FEBRUARY",
    "MARCH",
    "APRIL",
    "MAY",
    "JUNE",
    "JULY",
    "AUGUST",
    "SEPTEMBER",
    "OCTOBER",
    "NOVEMBER",
    "DECEMBER",
];

/// Shortens the names of days and months, such as `Monday` or `Sept`, to the three letters that the parser of every release reads.
#[must_use]
pub fn abbreviate_names(cron: &str) -> String {
    let words = cron.split_inclusive(|it: char| !it.is_ascii_alphabetic());
    let words = words.map(|piece| {
        let word = piece.trim_end_matches(|it: char| !it.is_ascii_alphabetic());
        let upper = word.to_ascii_uppercase();
        let is_name = |word: &str| DAYS.iter().chain(&MONTHS).any(|it| it.starts_with(word));
        // A final L selects the last such weekday of the month.
        let is_last = upper.strip_suffix('L').is_some_and(|it| DAYS.contains(&it));
        match word.len() > 3 && (is_name(&upper) || is_last) {
            true => [&piece[..3], &piece[word.len() - usize::from(is_last)..]].concat(),
            false => piece.to_owned(),
        }
    });
    words.collect()
}

/// Checks that a valid expression means the same in all dialects that accept it.
///
/// # Errors
/// [`Invalid`] has an unambiguous spelling for each meaning.
pub fn check_unambiguous(cron: &str) -> Result<(), Invalid> {
    let fields = Vec::from_iter(cron.split_whitespace());
    let [time @ .., day, month, weekday] = &fields[..] else {
        return Ok(());
    };
    let spelled = |time: &[&str], day: &str, weekday: &str| {
        format!("\"{} {day} {month} {weekday}\"", time.join(" "))
    };
    let has_seconds = fields.len() == 6;
    let meanings =
        if has_seconds && *day == "?" && with_names(weekday, 0).as_deref() != Some(*weekday) {
            let meanings = [
                (1, "Sunday is 1, as in Quartz"),
                (0, "Monday is 1, as in Unix cron"),
            ];
            Vec::from_iter(meanings.into_iter().filter_map(|(sunday, meaning)| {
                let spelling = spelled(time, day, &with_names(weekday, sunday)?);
                Some(format!("{spelling} if {meaning}"))
            }))
        } else if is_restricted(day)
            && is_restricted(weekday)
            && !weekday.starts_with('+')
            && (has_seconds || day.starts_with('*'))
        {
            let both = spelled(time, day, &format!("+{weekday}"));
            let days = day.replacen("*/", "1-31/", 1);
            let either = match time {
                [_, _] => spelled(time, &days, weekday),
                ["0" | "00", time @ ..] => spelled(time, &days, weekday),
                _ => "two schedules".to_owned(),
            };
            vec![
                format!("{both} if a day must match both day fields"),
                format!("{either} if either field is enough"),
            ]
        } else {
            return Ok(());
        };
    let message = format!(
        "the cron expression is ambiguous: use {}",
        meanings.join(", or ")
    );
    let hint = "cron dialects disagree about this form, so choose the meaning that you intend";
    Err(Invalid::new("cron", message, hint))
}

fn is_restricted(field: &str) -> bool {
    !matches!(field.split(',').next(), Some("*" | "?"))
}

/// Replaces the numbers of weekdays with their names. Returns `None` if one is not valid when Sunday has this number.
fn with_names(field: &str, sunday: usize) -> Option<String> {
    let mut named = String::new();
    for piece in field.split_inclusive(|it: char| !it.is_ascii_digit()) {
        let digits = piece.trim_end_matches(|it: char| !it.is_ascii_digit());
        // Steps and ordinals stay numbers.
        if digits.is_empty() || named.ends_with(['/', '#']) {
            named += piece;
            continue;
        }
        let day = digits.parse::<usize>().ok()?.checked_sub(sunday)?;
        // From Sunday to Sunday, the numbers mean the whole week, and the names would mean one day.
        let is_whole_week = day == DAYS.len() && named.ends_with("SUN-");
        named += if is_whole_week {
            "SAT"
        } else {
            &DAYS[day % DAYS.len()][..3]
        };
        named += &piece[digits.len()..];
    }
    Some(named)
}
