//! Writes the filter that a batch job stores.
//!
//! Any node may run the next step of a job. One of release 0.3 knows fewer spellings of times and durations, so the others
//! are replaced.

use longhaul_http_types::Time;
use longhaul_types::duration;

use super::words::{self, Word};
use super::{BadFilter, Clock, Filter, times};

impl Filter {
    /// Returns a text with the same terms, which release 0.3 reads alike by the same clock.
    ///
    /// # Errors
    /// None for a filter that [`Filter::parse`] has returned.
    pub(crate) fn stored(&self, clock: &Clock) -> Result<String, BadFilter> {
        let words = words::split(&self.text())?.into_iter();
        let terms = words.map(|word| respelled(&word, clock).unwrap_or(word.written));
        Ok(Vec::from_iter(terms).join(" "))
    }
}

/// Returns a term in a spelling of release 0.3, if it has a later one.
fn respelled(word: &Word, clock: &Clock) -> Option<String> {
    let value = if word.is_of(&["duration"]) {
        respelled_duration(&word.value)?
    } else if word.is_of(&["created", "ended"]) {
        respelled_time(&word.value, clock)?
    } else {
        return None;
    };
    let operator = word.written.find(['<', '>'])?;
    Some(format!("{}{value}", &word.written[..=operator]))
}

fn respelled_duration(value: &str) -> Option<String> {
    let duration = duration::parse(value).ok()?;
    let printed = humantime::format_duration(duration).to_string();
    let was_refused = humantime::parse_duration(value).is_err();
    was_refused.then(|| printed.replace(' ', ""))
}

fn respelled_time(value: &str, clock: &Clock) -> Option<String> {
    let Some(time) = times::point(value, clock) else {
        // A day, or a time of day.
        return value.contains(',').then(|| value.replace(',', "."));
    };
    // No instance is older than 1970, and a negative year would be read as a duration.
    let time = time.max(Time::new(0, 0));
    (!was_accepted(value)).then(|| time.to_string())
}

/// Returns whether a valid time is surely one for release 0.3, too: one number with a letter as its unit, a day with a
/// local time, or RFC 3339.
fn was_accepted(value: &str) -> bool {
    if let Some(ago) = value.strip_prefix('-') {
        let count = ago.strip_suffix(['s', 'm', 'h', 'd', 'w']);
        return count.is_some_and(|it| it.parse::<u32>().is_ok());
    }
    let (_, time) = value.split_once(['T', 't', ' ']).unwrap_or_default();
    let shape = time.replace(|it: char| it.is_ascii_digit(), "0");
    match shape.trim_start_matches(['0', ':', '.']) {
        "" => shape.contains(':'),
        "Z" | "+00:00" | "-00:00" => shape.starts_with("00:"),
        _ => false,
    }
}
