//! Parses the inputs, times and tags that a user gives on the command line.

use std::path::Path;

use clap::Args;
use longhaul_http_types::{Time, Zone};
use longhaul_types::{duration, excerpt};

use crate::exit_code::Failure;
use crate::text_file;

/// The input of an orchestration, an event or an entity operation.
#[derive(Debug, Clone, Default, Args)]
pub struct Input {
    /// JSON input; use `@FILE` to read a file, or `-` for standard input
    #[arg(long, value_name = "JSON", allow_hyphen_values = true)]
    input: Option<String>,

    /// Send the input unchanged, without checking that it is JSON
    #[arg(long, requires = "input")]
    raw: bool,
}

impl Input {
    /// Returns the text to send, or `None` if there is no input.
    pub(super) fn text(&self) -> Result<Option<String>, Failure> {
        let Some(given) = &self.input else {
            return Ok(None);
        };
        let file = given.strip_prefix('@').or((given == "-").then_some("-"));
        let text = match file.map(Path::new) {
            Some(file) if self.raw => text_file::unchanged(file)?,
            Some(file) => text_file::decoded(file)?,
            None => given.clone(),
        };
        if self.raw {
            return Ok(Some(text));
        }
        match serde_json::from_str::<serde::de::IgnoredAny>(&text) {
            Ok(_) => Ok(Some(text.trim().to_owned())),
            Err(error) => Err(Failure::mistyped(format!(
                "the input is not JSON: {error}; quote strings, as in --input '\"text\"', or use --raw to send the input unchanged"
            ))),
        }
    }
}

/// Parses a time with its zone, or a duration from now, such as `10m`.
pub(super) fn time(text: &str, now: Time) -> Result<Time, Failure> {
    let later = || duration::parse(text.trim_start_matches('+')).ok();
    let time = Zone::of_system().read_zoned(text);
    let time = time.or_else(|| later().map(|later| now.plus(later)));
    time.ok_or_else(|| {
        Failure::mistyped(format!(
            "`{}` is not a time with a zone; write '2026-12-18 11:00:00+01:00', 2026-12-18T10:00:00Z, or 10m for ten minutes from now",
            excerpt::of(text)
        ))
    })
}

/// Parses a tag, `key=value`.
pub(super) fn tag(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("write key=value")?;
    Ok((key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_are_json_unless_they_are_raw() {
        let text = |input: &str, raw| {
            let input = Some(input.to_owned());
            Input { input, raw }.text()
        };
        assert_eq!(text(" {\"a\": 1}\n", false), Ok(Some("{\"a\": 1}".into())));
        assert_eq!(text("hello", true), Ok(Some("hello".into())));
        let rejected = text("hello", false).expect_err("no JSON");
        assert!(rejected.message.contains("--raw"), "{}", rejected.message);
        assert_eq!(Input::default().text(), Ok(None));
    }

    #[test]
    fn times_are_points_or_durations_from_now() {
        let now: Time = "2026-12-18T12:00:00Z".parse().expect("a time");
        for (text, expected) in [
            ("2027-01-01T00:00:00Z", "2027-01-01T00:00:00.000Z"),
            ("2027-01-01 00:00:00.120 UTC", "2027-01-01T00:00:00.120Z"),
            ("2027-01-01 01:00:00+01:00", "2027-01-01T00:00:00.000Z"),
            ("1500ms", "2026-12-18T12:00:01.500Z"),
            ("10m", "2026-12-18T12:10:00.000Z"),
            ("+1h 30m", "2026-12-18T13:30:00.000Z"),
        ] {
            assert_eq!(
                time(text, now).map(|it| it.to_string()),
                Ok(expected.into())
            );
        }
        assert!(time("tomorrow", now).is_err());
        assert!(time("2027-01-01 00:00:00", now).is_err());
    }
}
