//! Results for people: tables, labelled facts and text. They are laid out when they are printed, because that depends on
//! the terminal.

use anstyle::{AnsiColor, Style};
use unicode_width::UnicodeWidthStr;

use crate::terminal::Terminal;
use crate::text::{lines, one_line};

/// Columns and labels whose values have the colour of a state.
const STATES: [&str; 4] = ["STATUS", "STATE", "status", "state"];

/// The narrowest width to which a column is cut.
const COLUMN_MIN: usize = 12;
/// Number of spaces between two columns.
const GAP: usize = 2;

/// A result for people.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Document(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    /// Rows of cells below a heading.
    Table(Vec<&'static str>, Vec<Vec<String>>),
    /// Labelled facts, one per line. Those with an empty label continue the one before.
    Facts(Vec<(String, String)>),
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
    pub(crate) fn table(heading: &[&'static str], rows: Vec<Vec<String>>) -> Self {
        Self(vec![Part::Table(heading.to_vec(), rows)])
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
                Part::Table(heading, rows) => table(heading, rows, terminal, &mut text),
                Part::Facts(said) => facts(said, terminal, &mut text),
                Part::Text(more) => text.push_str(&lines(more)),
            }
        }
        text
    }
}

fn table(heading: &[&str], rows: &[Vec<String>], terminal: &Terminal, text: &mut String) {
    let rows: Vec<Vec<String>> = rows
        .iter()
        .map(|row| row.iter().map(|cell| one_line(cell)).collect())
        .collect();
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        let widest = cells.map(|cell| cell.width()).max().unwrap_or(0);
        widest.max(heading[column].len())
    };
    let mut widths: Vec<usize> = (0..heading.len()).map(width).collect();
    if let Some(limit) = terminal.width {
        fit(&mut widths, limit);
    }
    let cells = heading.iter().map(|cell| ((*cell).to_owned(), BOLD));
    line(cells, &widths, terminal, text);
    for row in &rows {
        let cells = row.iter().zip(heading).map(|(cell, heading)| {
            let is_state = STATES.contains(heading);
            (
                cell.clone(),
                if is_state {
                    style_of(cell)
                } else {
                    Style::new()
                },
            )
        });
        line(cells, &widths, terminal, text);
    }
}

fn line(
    cells: impl Iterator<Item = (String, Style)>,
    widths: &[usize],
    terminal: &Terminal,
    text: &mut String,
) {
    let mut spaces = 0;
    for (column, (cell, style)) in cells.enumerate() {
        let is_last = column + 1 == widths.len();
        let cell = shortened(&cell, widths[column], is_last);
        if !cell.is_empty() {
            text.push_str(&" ".repeat(spaces));
            text.push_str(&terminal.painted(&cell, style));
            spaces = 0;
        }
        spaces += widths[column] - cell.width() + GAP;
    }
    text.push('\n');
}

/// Makes the widest columns narrower until the line fits.
fn fit(widths: &mut [usize], limit: usize) {
    loop {
        let line: usize = widths.iter().sum::<usize>() + GAP * (widths.len() - 1);
        let widest = widths.iter_mut().max();
        match widest {
            Some(widest) if line > limit && *widest > COLUMN_MIN => {
                *widest = widest
                    .saturating_sub(line - limit)
                    .max(*widest * 3 / 4)
                    .max(COLUMN_MIN);
            }
            _ => break,
        }
    }
}

/// Cuts a cell that is too wide. Ids differ at their ends, so these stay; sentences in the last column lose their ends.
fn shortened(cell: &str, width: usize, at_end: bool) -> String {
    if cell.width() <= width {
        return cell.to_owned();
    }
    let room = width - 1;
    let tail = if at_end { 0 } else { room / 2 };
    let begin = beginning(cell.chars(), room - tail);
    let end: Vec<char> = beginning(cell.chars().rev(), tail).chars().rev().collect();
    format!("{begin}…{}", end.into_iter().collect::<String>())
}

/// Returns as many characters as have room.
fn beginning(characters: impl Iterator<Item = char>, room: usize) -> String {
    let mut text = String::new();
    for character in characters {
        text.push(character);
        if text.width() > room {
            text.pop();
            break;
        }
    }
    text
}

fn facts(facts: &[(String, String)], terminal: &Terminal, text: &mut String) {
    let width = facts
        .iter()
        .map(|(label, _)| label.len())
        .max()
        .unwrap_or(0);
    for (label, said) in facts {
        let is_state = STATES.contains(&label.as_str());
        let label = terminal.painted(&format!("{label:width$}"), style_of(label));
        let said = one_line(said);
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
        "failed" | "failure" | "critical" | "down" => AnsiColor::Red,
        "terminated" | "canceled" | "suspended" | "attention" | "warning" | "draining"
        | "leaving" => AnsiColor::Yellow,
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
        let table = Document::table(&["CITY", "X"], rows);
        let plain = table.laid_out(&Terminal::default());
        assert_eq!(plain, "CITY  X\n東京  a\nb\n");
    }

    #[test]
    fn lines_fit_a_narrow_terminal() {
        let id = "order-2026-12-24-berlin-000017";
        let why = "the card was declined by the bank of the customer";
        let rows = vec![cells(&[id, "Failed", why])];
        let table = Document::table(&["INSTANCE", "STATUS", "CAUSE"], rows);
        let narrow = Terminal {
            width: Some(60),
            ..Terminal::default()
        };
        let text = table.laid_out(&narrow);
        assert!(text.lines().all(|line| line.width() <= 60), "{text}");
        let row = text.lines().nth(1).expect("a row");
        assert!(row.starts_with("order-2026"), "{row}");
        assert!(row.contains("000017  Failed  the card was"), "{row}");
        assert!(row.ends_with('…'), "{row}");
    }

    #[test]
    fn only_terminals_get_colours() {
        let table = Document::table(&["STATUS", "NAME"], vec![cells(&["Failed", "Failed"])]);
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
        let mut document = Document::table(&["ID", "NAME"], rows);
        document.push("d\x1b[2J\n".to_owned());
        let text = document.laid_out(&Terminal::default());
        let expected = "ID               NAME\na\\u001b[2J\\r\\nb  c\nd\\u001b[2J\n";
        assert_eq!(text, expected);
    }
}
