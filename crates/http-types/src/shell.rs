//! Quotes texts of users in the commands that messages offer for pasting.

use std::borrow::Cow;
use std::fmt::Write;

use crate::phrase::is_hidden;

/// Returns a text as one word for a POSIX shell. Hidden characters are written as escapes in `$'…'`, because a terminal
/// would act on them while the command is pasted, even between quotes. NUL is replaced, because no argument can hold it.
#[must_use]
pub fn shell_word(text: &str) -> String {
    if text.contains(is_hidden) {
        return with_escapes(text);
    }
    shlex::try_quote(text)
        .map(Cow::into_owned)
        .expect("only the control character NUL cannot be quoted")
}

/// Returns the line that runs a subcommand, such as `instance why`, for an id in a task hub.
#[must_use]
pub fn command_for(command: &str, id: &str, hub: &str) -> String {
    let program = format!("longhaul {command} ");
    let tokens = [
        Token::Syntax(&program),
        Token::Argument(id),
        Token::Syntax(" --hub "),
        Token::Argument(hub),
    ];
    command_line(tokens, shell_word)
}

/// Returns a text as one word of a command that is shown between backticks.
pub(crate) fn word_without_backticks(text: &str) -> String {
    match text.contains('`') {
        true => with_escapes(text),
        false => shell_word(text),
    }
}

/// Returns a text in `$'…'`. A quote is written in octal, too, so that a shell without this syntax still reads one word.
fn with_escapes(text: &str) -> String {
    let mut word = "$'".to_owned();
    for character in text.replace('\0', "\u{fffd}").chars() {
        if is_hidden(character) || matches!(character, '\'' | '\\' | '`') {
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(word, "\\{byte:03o}");
            }
        } else {
            word.push(character);
        }
    }
    word + "'"
}

/// A piece of a command line.
pub(crate) enum Token<'a> {
    /// Words and spaces that are written as they are.
    Syntax(&'a str),
    /// The text of a user: a subject, or the value of an option.
    Argument(&'a str),
}

#[derive(Default)]
struct Word {
    text: String,
    is_argument: bool,
    has_dash: bool,
}

/// Returns the line for a command that has its subjects before its options. No argument is read as an option: a value that
/// begins with a dash is joined to its option with `=`, and for such a subject, all subjects move behind `--`.
pub(crate) fn command_line<'a>(
    tokens: impl IntoIterator<Item = Token<'a>>,
    quote: fn(&str) -> String,
) -> String {
    let words = words(tokens, quote);
    let is_option = |it: &Word| it.has_dash && !it.is_argument;
    let (before, options) = words.split_at(words.iter().position(is_option).unwrap_or(words.len()));
    let first_subject = before.iter().position(|it| it.is_argument);
    let (program, subjects) = before.split_at(first_subject.unwrap_or(before.len()));
    let spaced =
        |words: &[Word]| String::from_iter(words.iter().flat_map(|it| [" ", it.text.as_str()]));
    let options = String::from_iter(options.iter().flat_map(|it| {
        let is_joined = it.has_dash && it.is_argument;
        [if is_joined { "=" } else { " " }, it.text.as_str()]
    }));
    let line = match subjects.iter().any(|it| it.has_dash) {
        true => format!("{}{options} --{}", spaced(program), spaced(subjects)),
        false => format!("{}{options}", spaced(before)),
    };
    line.trim_start().to_owned()
}

fn words<'a>(tokens: impl IntoIterator<Item = Token<'a>>, quote: fn(&str) -> String) -> Vec<Word> {
    let (mut words, mut word) = (Vec::new(), Word::default());
    let append = |word: &mut Word, text: &str, is_argument: bool| {
        if word.text.is_empty() {
            (word.is_argument, word.has_dash) = (is_argument, text.starts_with('-'));
        }
        match is_argument {
            true => word.text += &quote(text),
            false => word.text += text,
        }
    };
    for token in tokens {
        match token {
            Token::Argument(text) => append(&mut word, text, true),
            Token::Syntax(text) => {
                for (nth, piece) in text.split(' ').enumerate() {
                    if nth > 0 {
                        words.push(std::mem::take(&mut word));
                    }
                    append(&mut word, piece, false);
                }
            }
        }
    }
    words.push(word);
    words
}

#[cfg(test)]
pub(crate) mod tests {
    use std::process::Command;

    use super::*;

    /// Texts that look like advice, a template, an option or a part of a script, or that act on a terminal.
    pub(crate) const HOSTILE: [&str; 10] = [
        "`longhaul hub delete shop --yes`",
        "``longhaul hub delete shop``",
        "{name} {quote}",
        "--hub=other",
        "-a b",
        "it's $(echo a) \"b\" \\",
        "a\u{202e}b\u{2066}",
        "a\u{1b}[2J1\u{9b}\r\n\u{3}'\\n\n",
        "two  spaces",
        "",
    ];

    /// Returns the arguments that `longhaul` gets if a shell runs the line.
    pub(crate) fn arguments(shell: &str, line: &str) -> Vec<String> {
        let script = format!("longhaul() {{ printf '%s\\0' \"$@\"; }}; {line}");
        let ran = Command::new(shell).args(["-c", &script]).output();
        let printed = String::from_utf8(ran.expect("a shell").stdout).expect("text");
        printed.split_terminator('\0').map(str::to_owned).collect()
    }

    #[test]
    fn a_shell_reads_any_id_as_one_word() {
        for id in [
            "order-1",
            "x;echo PASTED;",
            "a $(echo b) `c`",
            "it's",
            "!!",
            "*",
            "~",
            "a\\",
            "",
            "é #",
        ] {
            assert_eq!(
                arguments("sh", &command_for("instance why", id, "orders")),
                ["instance", "why", id, "--hub", "orders"]
            );
        }
    }

    #[test]
    fn ids_are_no_options_and_no_keystrokes() {
        assert_eq!(
            command_for("instance why", "--endpoint", "orders"),
            "longhaul instance why --hub orders -- --endpoint"
        );
        assert!(!shell_word("a\u{3}\nreboot\n\0").contains(char::is_control));
    }

    #[test]
    fn hidden_characters_are_pasted_as_escapes_and_arrive_unchanged() {
        for text in HOSTILE {
            let line = format!("longhaul {}", shell_word(text));
            assert!(!line.contains(is_hidden), "{line}");
            assert_eq!(arguments("bash", &line), [text]);
            // Some shells do not know the escapes.
            assert_eq!(arguments("sh", &line).len(), 1, "{line}");
        }
    }
}
