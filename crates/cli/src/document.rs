//! Results for people: tables, labelled facts and text. They are laid out when they are printed, because that depends on
//! the terminal.

mod table;

use anstyle::{AnsiColor, Style};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

pub(crate) use self::table::Fit;
use self::table::Table;
use crate::terminal::Terminal;
use crate::text::{lines, one_line};

/// Columns and labels whose values have the colour of a state.
const STATES: [&str; 4] = ["STATUS", "STATE", "status", "state"];

/// Number of spaces before a line that continues the one above.
const INDENT: usize = 2;

/// Maximum number of lines of a payload or an error on a terminal.
const ABRIDGED_LINES_MAX: usize = 8;

/// A result for people.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Document(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    /// Rows of cells below a heading.
    Table(Table),
    /// Labelled facts, one per line. Those with an empty label continue the one before.
    Facts(Vec<(String, String)>),
    /// Facts whose texts are wrapped, and the labels of those that are abridged, too.
    Sentences(Vec<(String, String)>, &'static [&'static str]),
    /// A line of a log and its details, which stand below it if they have no room beside it.
    Entry(String, String),
    Text(String),
}

impl From<String> for Document {
    fn from(text: String) -> Self {
        Self(vec![Part::Text(text)])
    }
}

impl From<&str> for Document {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl Document {
    /// Creates a table.
    pub(crate) fn table(heading: &[&'static str], rows: Vec<Vec<String>>, fit: Fit) -> Self {
        Self::table_with_notes(heading, rows, Vec::new(), fit)
    }

    /// Creates a table with a line below each row, which is never cut.
    pub(crate) fn table_with_notes(
        heading: &[&'static str],
        rows: Vec<Vec<String>>,
        notes: Vec<String>,
        fit: Fit,
    ) -> Self {
        Self(vec![Part::Table(Table::new(heading, rows, notes, fit))])
    }

    /// Creates a list of labelled sentences, which are wrapped at the width of the terminal. Commands stay on one line.
    pub(crate) fn sentences<'a>(said: impl IntoIterator<Item = (&'a str, String)>) -> Self {
        Self::abridged(said, &[])
    }

    /// Creates such a list with payloads or errors under the labels `long`. On a terminal, these end after a few lines.
    pub(crate) fn abridged<'a>(
        said: impl IntoIterator<Item = (&'a str, String)>,
        long: &'static [&'static str],
    ) -> Self {
        let said = said
            .into_iter()
            .map(|(label, said)| (label.to_owned(), said));
        Self(vec![Part::Sentences(said.collect(), long)])
    }

    /// Creates a line of a log.
    pub(crate) fn entry(head: &str, details: &str) -> Self {
        Self(vec![Part::Entry(one_line(head), one_line(details))])
    }

    /// Creates a list of labelled facts. Empty ones are left out.
    pub fn facts<L: Into<String>>(facts: impl IntoIterator<Item = (L, String)>) -> Self {
        let facts = facts.into_iter().filter(|(_, said)| !said.is_empty());
        let facts = facts.map(|(label, said)| (label.into(), said));
        Self(vec![Part::Facts(facts.collect())])
    }

    /// Adds another document at the end.
    pub(crate) fn push(&mut self, more: impl Into<Self>) {
        self.0.extend(more.into().0);
    }

    /// Returns the text for a terminal, or for a file. Control characters are escaped, because names and failures come from
    /// clients and workers.
    pub(crate) fn laid_out(&self, terminal: &Terminal) -> String {
        let mut text = String::new();
        for part in &self.0 {
            match part {
                Part::Table(table) => table.lay_out(terminal, &mut text),
                Part::Facts(said) => facts(said, &[], None, terminal, &mut text),
                Part::Sentences(said, long) => {
                    facts(said, long, terminal.width, terminal, &mut text)
                }
                Part::Entry(head, details) => entry(head, details, terminal.width, &mut text),
                Part::Text(more) => text.push_str(&lines(more)),
            }
        }
        text
    }
}

fn entry(head: &str, details: &str, limit: Option<usize>, text: &mut String) {
    let line = format!("{head}  {details}");
    let line = line.trim_end();
    let Some(limit) = limit.filter(|limit| line.width() > *limit) else {
        return text.push_str(&format!("{line}\n"));
    };
    text.push_str(&format!("{}\n", head.trim_end()));
    // Below the second column.
    let indent = head.len() - head.trim_start().trim_start_matches(|c| c != ' ').len() + INDENT;
    for line in wrapped(details, limit.saturating_sub(indent)) {
        text.push_str(&format!("{:indent$}{line}\n", ""));
    }
}

/// Breaks a text into lines at spaces. A command stays whole, alone or between backticks, so that it can be copied.
/// [`Phrase::for_terminal`](longhaul_http_types::Phrase::for_terminal) leaves no backticks in the texts of users.
fn wrapped(text: &str, room: usize) -> Vec<String> {
    if text.starts_with("longhaul ") {
        return vec![text.to_owned()];
    }
    let mut is_quoted = false;
    let words = text.split(|c| {
        is_quoted ^= c == '`';
        c == ' ' && !is_quoted
    });
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.width() + 1 + word.width() <= room => {
                *line = format!("{line} {word}")
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Breaks the beginning of a text into lines, within words if it must.
fn abridged(text: &str, room: usize) -> Vec<String> {
    let (mut lines, mut rest) = (Vec::new(), text);
    while !rest.is_empty() && lines.len() < ABRIDGED_LINES_MAX {
        let mut width = 0;
        let beyond = rest.char_indices().find(|(at, c)| {
            width += c.width().unwrap_or(0);
            width > room && *at > 0
        });
        let end = beyond.map_or(rest.len(), |(at, _)| {
            rest[..at].rfind([' ', ',']).map_or(at, |gap| gap + 1)
        });
        lines.push(rest[..end].trim_end().to_owned());
        rest = rest[end..].trim_start();
    }
    lines.extend((!rest.is_empty()).then(|| "… -o json shows more".to_owned()));
    lines
}

fn facts(
    facts: &[(String, String)],
    long: &[&str],
    limit: Option<usize>,
    terminal: &Terminal,
    text: &mut String,
) {
    let width = facts
        .iter()
        .map(|(label, _)| label.len())
        .max()
        .unwrap_or(0);
    for (label, said) in facts {
        let is_long = long.contains(&label.as_str());
        let is_state = STATES.contains(&label.as_str());
        let label = terminal.painted(&format!("{label:width$}"), style_of(label));
        let mut said = one_line(said);
        if let Some(limit) = limit {
            let indent = width + INDENT;
            let break_up = if is_long { abridged } else { wrapped };
            said = break_up(&said, limit.saturating_sub(indent)).join(&format!("\n{:indent$}", ""));
        }
        let said = match is_state {
            true => terminal.painted(&said, style_of(&said)),
            false => said,
        };
        text.push_str(format!("{label}  {said}").trim_end());
        text.push('\n');
    }
}

const BOLD: Style = Style::new().bold();

/// Returns the colour of a state, a severity or the like. Other words have none.
pub(crate) fn style_of(word: &str) -> Style {
    let colour = match word.to_ascii_lowercase().as_str() {
        "completed" | "healthy" | "active" | "up" => AnsiColor::Green,
        "failed" | "aborted" | "failure" | "critical" | "down" | "stopped" | "overdue"
        | "cannot start" | "runs pending" | "dropped runs" => AnsiColor::Red,
        "terminated" | "canceled" | "suspended" | "attention" | "warning" | "draining"
        | "leaving" | "no worker" | "running late" | "skipping runs" | "missed runs"
        | "duplicate id" => AnsiColor::Yellow,
        "running" | "started" => AnsiColor::Cyan,
        _ => return Style::new(),
    };
    colour.on_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cells(cells: &[&str]) -> Vec<String> {
        cells.iter().map(|cell| (*cell).to_owned()).collect()
    }

    #[test]
    fn columns_are_aligned_by_what_a_terminal_shows() {
        let rows = vec![cells(&["東京", "a"]), cells(&["b", ""])];
        let table = Document::table(&["CITY", "X"], rows, Fit::default());
        let plain = table.laid_out(&Terminal::default());
        assert_eq!(plain, "CITY  X\n東京  a\nb\n");
    }

    #[test]
    fn sentences_are_wrapped_but_commands_are_not() {
        let advice = "remove the cause, then run `longhaul instance rewind order-17` again";
        let command = "longhaul instance list -q attention:any";
        let said = Document::sentences([("do", advice.to_owned()), ("", command.to_owned())]);
        let narrow = Terminal {
            width: Some(30),
            ..Terminal::default()
        };
        let expected = format!(
            "do  remove the cause, then run\n    `longhaul instance rewind order-17`\n    again\n    {command}\n"
        );
        assert_eq!(said.laid_out(&narrow), expected);
        assert_eq!(said.laid_out(&Terminal::default()).lines().count(), 2);
    }

    #[test]
    fn only_terminals_get_colours() {
        let table = Document::table(
            &["STATUS", "NAME"],
            vec![cells(&["Failed", "Failed"])],
            Fit::default(),
        );
        let painted = table.laid_out(&Terminal {
            colours: true,
            ..Terminal::default()
        });
        assert_eq!(painted.matches("\x1b[31m").count(), 1, "{painted:?}");
        assert!(!table.laid_out(&Terminal::default()).contains('\x1b'));
    }

    #[test]
    fn further_lines_stand_below_the_first() {
        let facts = [("a", "1"), ("long", "2"), ("", "3\n4"), ("none", "")];
        let facts = facts.map(|(label, said)| (label, said.to_owned()));
        let text = Document::facts(facts).laid_out(&Terminal::default());
        assert_eq!(text, "a     1\nlong  2\n      3\\n4\n");
    }

    #[test]
    fn names_cannot_act_on_the_terminal() {
        let rows = vec![cells(&["a\x1b[2J\r\nb", "c"])];
        let mut document = Document::table(&["ID", "NAME"], rows, Fit::default());
        document.push("d\x1b[2J\n".to_owned());
        let text = document.laid_out(&Terminal::default());
        let expected = "ID               NAME\na\\u001b[2J\\r\\nb  c\nd\\u001b[2J\n";
        assert_eq!(text, expected);
    }
}
