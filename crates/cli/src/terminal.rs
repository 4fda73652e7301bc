//! The properties of the terminal or file to which a command prints.

use std::io::{self, IsTerminal};

use anstyle::Style;

/// The terminal of a command, or the file to which its output goes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Terminal {
    /// Number of columns; `None` if lines can have any length.
    pub(crate) width: Option<usize>,
    pub(crate) colours: bool,
}

impl Terminal {
    /// Returns the terminal to which standard output goes. Files and pipes have neither a width nor colours.
    pub fn of_process() -> Self {
        if !io::stdout().is_terminal() {
            return Self::default();
        }
        // Source: https://no-color.org
        let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        Self {
            width: terminal_size::terminal_size().map(|(width, _)| usize::from(width.0)),
            colours: !is_set("NO_COLOR") && !is_dumb,
        }
    }

    /// Returns the text with the escape sequences of a style, if the terminal has colours.
    pub(crate) fn painted(&self, text: &str, style: Style) -> String {
        match self.colours && !style.is_plain() {
            true => format!("{style}{text}{style:#}"),
            false => text.to_owned(),
        }
    }
}
