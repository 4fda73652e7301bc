//! Formats text for terminals: safe characters, durations and progress bars.

use std::borrow::Cow;
use std::time::Duration;

use bytesize::ByteSize;
use longhaul_http_types::Time;

/// Returns the text on one line, with control characters and line ends escaped, so that it is safe to print on a
/// terminal.
///
/// Names, ids and failures come from clients and workers. Without escapes, they could move the cursor, hide other rows
/// or look like additional rows.
pub(crate) fn one_line(text: &str) -> String {
    escaped(text, |_, _| false)
}

/// Escapes control characters like [`one_line`], but keeps line ends and tabs.
///
/// The escapes are those of JSON, so that a JSON document in the text keeps its meaning.
pub(crate) fn lines(text: &str) -> String {
    escaped(text, |c, next| {
        matches!(c, '\n' | '\t') || (c == '\r' && next == Some('\n'))
    })
}

fn escaped(text: &str, stays: impl Fn(char, Option<char>) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if !acts_on_terminals(c) || stays(c, chars.peek().copied()) {
            escaped.push(c);
            continue;
        }
        match c {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            c => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    escaped
}

/// Returns a JSON text with its characters as people write them. .NET and Python escape all but ASCII, and .NET some of
/// that, too. Other escapes stay, because they are part of the syntax, or because a terminal would act on the character.
pub(crate) fn readable(json: &str) -> Cow<'_, str> {
    if !json.trim_start().starts_with(['"', '{', '[']) || !json.contains("\\u") {
        return json.into();
    }
    let mut readable = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        readable.push_str(before);
        let len = match unescaped(escape) {
            Some((c, len)) if !acts_on_terminals(c) && !matches!(c, '"' | '\\') => {
                readable.push(c);
                len
            }
            _ => {
                let len = escape.chars().take(2).map(char::len_utf8).sum();
                readable.push_str(&escape[..len]);
                len
            }
        };
        rest = &escape[len..];
    }
    readable.push_str(rest);
    readable.into()
}

/// Number of bytes of an escape such as `\u00e4`.
const ESCAPE_BYTES: usize = 6;

/// Returns the character that one or two escapes at the beginning of the text stand for, and their length.
fn unescaped(text: &str) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let escape = text.get(at..at + ESCAPE_BYTES)?.strip_prefix("\\u")?;
        u16::from_str_radix(escape, 16).ok()
    };
    let first = unit(0)?;
    match char::from_u32(first.into()) {
        Some(c) => Some((c, ESCAPE_BYTES)),
        None => {
            let pair = [first, unit(ESCAPE_BYTES)?];
            let c = char::decode_utf16(pair).next()?.ok()?;
            Some((c, 2 * ESCAPE_BYTES))
        }
    }
}

/// Returns whether a terminal acts on the character instead of showing it: control characters, line separators, and
/// characters that change the writing direction.
fn acts_on_terminals(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Formats a size with its largest unit, such as `1.5 GiB`.
pub(crate) fn bytes(count: u64) -> String {
    ByteSize(count).display().iec().to_string()
}

/// Returns the two largest units of a duration, such as `1h 2m`.
pub(crate) fn coarse(duration: Duration) -> String {
    let text = humantime::format_duration(duration).to_string();
    text.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

/// Returns how long something took, such as `35 ms`, `1.2 s` or `1h 2m`.
pub(crate) fn lasted(begin: Time, end: Time) -> String {
    let milliseconds = (end.milliseconds() - begin.milliseconds()).unsigned_abs();
    match milliseconds {
        ..1_000 => format!("{milliseconds} ms"),
        1_000..60_000 => format!("{:.1} s", Duration::from_millis(milliseconds).as_secs_f64()),
        _ => coarse(Duration::from_secs(milliseconds / 1_000)),
    }
}

/// Returns how long ago `time` was, in whole seconds, or `in …` for a time in the future.
pub(crate) fn age(time: Time, now: Time) -> String {
    let milliseconds = now.milliseconds() - time.milliseconds();
    let seconds = Duration::from_secs(milliseconds.unsigned_abs() / 1_000);
    match milliseconds {
        ..=-1_000 => format!("in {}", coarse(seconds)),
        _ => coarse(seconds),
    }
}

/// Returns a progress bar for `done` of `all`.
pub(crate) fn bar(done: u64, all: u64) -> String {
    const WIDTH: u64 = 20;
    let filled = done.min(all).saturating_mul(WIDTH).checked_div(all);
    let filled = filled.unwrap_or(WIDTH);
    let drawn = (0..WIDTH).map(|nth| if nth < filled { '#' } else { '-' });
    format!("[{}]", drawn.collect::<String>())
}

/// Returns the first `chars_max` characters of a text, on one line.
pub(crate) fn cut(text: &str, chars_max: usize) -> String {
    let mut line: String = text
        .chars()
        .map(|c| if acts_on_terminals(c) { ' ' } else { c })
        .take(chars_max + 1)
        .collect();
    if line.chars().count() > chars_max {
        line.pop();
        line.push('…');
    }
    line
}

/// Returns the text, or a dash if it is missing or empty.
pub(crate) fn or_dash(text: Option<&str>) -> String {
    text.filter(|text| !text.is_empty())
        .unwrap_or("-")
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_have_two_units() {
        let now = Time::new(1_000_000, 0);
        for (seconds, expected) in [
            (1_000_000, "0s"),
            (999_990, "10s"),
            (996_399, "1h 1s"),
            (900_000, "1day 3h"),
            (1_000_061, "in 1m 1s"),
        ] {
            assert_eq!(age(Time::new(seconds, 0), now), expected);
        }
    }

    #[test]
    fn short_durations_are_precise() {
        for (milliseconds, expected) in [(35, "35 ms"), (1_250, "1.2 s"), (61_500, "1m 1s")] {
            let end = Time::new(0, 0).milliseconds() + milliseconds;
            let nanos = u32::try_from(end % 1_000).expect("small") * 1_000_000;
            assert_eq!(
                lasted(Time::new(0, 0), Time::new(end / 1_000, nanos)),
                expected
            );
        }
    }

    #[test]
    fn sizes_have_their_largest_binary_unit() {
        let shown = [0, 1_023, 1_024, 1 << 20, 3 << 29].map(bytes);
        assert_eq!(shown, ["0 B", "1023 B", "1.0 KiB", "1.0 MiB", "1.5 GiB"]);
    }

    #[test]
    fn bars_are_filled_by_share() {
        assert_eq!(bar(1, 4), "[#####---------------]");
        assert_eq!(bar(9, 4), format!("[{}]", "#".repeat(20)));
        assert_eq!(bar(0, 0), bar(4, 4));
    }

    #[test]
    fn payloads_are_shown_as_people_write_them() {
        for (json, shown) in [
            (r#""\u6771\u4eac""#, r#""東京""#),
            (r#"{"a":"\ud83d\ude00 \u003Cb\u003E"}"#, r#"{"a":"😀 <b>"}"#),
            (
                r#"["\u0022\u005c\n\u001b\u202e"]"#,
                r#"["\u0022\u005c\n\u001b\u202e"]"#,
            ),
            (r#""\\u6771""#, r#""\\u6771""#),
            (r#""\ud83d""#, r#""\ud83d""#),
            (r#""\u12"#, r#""\u12"#),
            (r"C:\u6771", r"C:\u6771"),
        ] {
            assert_eq!(readable(json), shown);
        }
    }

    #[test]
    fn long_texts_are_cut() {
        assert_eq!(cut("a\nb", 3), "a b");
        assert_eq!(cut("äöüß", 3), "äöü…");
    }

    #[test]
    fn names_cannot_act_on_the_terminal() {
        const NAME: &str = "a\x1b[2J\u{9b}31m\x07\r\nb\t\u{202e}ä";
        let shown = r"a\u001b[2J\u009b31m\u0007\r\nb\t\u202eä";
        assert_eq!(one_line(NAME), shown);
        assert_eq!(lines("a\r\n\tb\rc\x1b"), "a\r\n\tb\\rc\\u001b");
    }

    #[test]
    fn escaped_documents_stay_the_same() {
        let document = serde_json::json!({ "a\u{9b}": ["\x1b\u{7f}\n\u{202e}"] });
        let text = serde_json::to_string_pretty(&document).expect("plain values");
        let shown = lines(&text);
        assert!(!shown.contains(['\u{7f}', '\u{9b}', '\u{202e}']), "{shown}");
        assert_eq!(serde_json::from_str(&shown).ok(), Some(document));
    }
}
