//! The environment of a command: its output streams, the clock, the polling interval and the terminal.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_http_types::{Time, Zone};
use serde_json::Value;

use crate::clock::Clock;
use crate::document::Document;
use crate::exit_code::{Failure, FailureKind};
use crate::output::{NAME_FIELDS, Output};
use crate::terminal::Terminal;
use crate::text::{bar, lines, one_line};

/// The polling interval of a command that waits or watches.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The escape sequence that moves the cursor to the upper left corner and clears the screen.
const CLEARED: &str = "\x1b[H\x1b[2J";
/// The escape sequence that moves the cursor to the start of the line and clears the line.
const LINE_CLEARED: &str = "\r\x1b[K";

/// JSON fields that change with time alone: the time of a result, and how long a node has been up or down.
const CLOCKS: [&str; 2] = ["asOf", "since_ms"];

/// The environment of a command.
pub struct Session<'a> {
    results: Box<dyn Write + 'a>,
    progress: Box<dyn Write + 'a>,
    /// Whether standard output is a terminal.
    is_terminal: bool,
    pub(crate) terminal: Terminal,
    /// The time zone in which times are printed.
    pub(crate) zone: Zone,
    /// The fields that `-o name` looks for in an item.
    pub(crate) name_fields: &'static [&'static str],
    now: fn() -> Time,
    pub(crate) look_interval: Duration,
    /// The last progress message, which is not printed again.
    told: String,
    /// Whether standard error is a terminal, on which progress bars can be drawn.
    draws: bool,
    /// Whether the cursor is in a line with a progress bar, which must be cleared before the next output.
    drawn: bool,
    /// Reads a line from the user; `None` if standard input or standard error is no terminal.
    pub(crate) answers: Option<ReadLine>,
}

/// Reads one line and blocks until there is one.
pub(crate) type ReadLine = fn() -> io::Result<String>;

/// A result as a table and as JSON, from which all output formats are made.
pub(crate) struct Shown {
    pub(crate) table: Document,
    pub(crate) json: Value,
}

impl Session<'_> {
    /// Returns the session of this process.
    pub fn of_process() -> Self {
        Self {
            results: Box::new(io::stdout()),
            progress: Box::new(io::stderr()),
            is_terminal: io::stdout().is_terminal(),
            terminal: Terminal::of_process(),
            zone: Zone::of_system(),
            name_fields: NAME_FIELDS,
            now: || {
                let since = SystemTime::now().duration_since(UNIX_EPOCH);
                let since = since.unwrap_or_default();
                let seconds = i64::try_from(since.as_secs()).unwrap_or(i64::MAX);
                Time::new(seconds, since.subsec_nanos())
            },
            look_interval: LOOK_INTERVAL,
            told: String::new(),
            draws: io::stderr().is_terminal(),
            drawn: false,
            answers: (io::stdin().is_terminal() && io::stderr().is_terminal())
                .then_some(typed_line as ReadLine),
        }
    }

    /// Returns the current time, from which ages are computed.
    pub(crate) fn now(&self) -> Time {
        (self.now)()
    }

    /// Returns the current time, with the time zone in which times are printed.
    pub(crate) fn clock(&self) -> Clock {
        Clock {
            now: self.now(),
            zone: self.zone.clone(),
        }
    }

    /// Returns whether a result may leave out what a reader does not need. Pipes, files and the other formats get all of it.
    pub(crate) fn may_abridge(&self, output: Output) -> bool {
        self.terminal.width.is_some() && output == Output::Table
    }

    /// Prints the result in the format `output`.
    pub(crate) fn print<D: Into<Document>>(
        &mut self,
        output: Output,
        table: impl FnOnce() -> D,
        json: impl FnOnce() -> Value,
    ) -> Result<(), Failure> {
        self.write(&output.text_with_names(
            self.name_fields,
            self.terminal,
            || table().into(),
            json,
        ))
    }

    /// Prints a result of which both forms have been computed already.
    pub(crate) fn say(&mut self, output: Output, said: Shown) -> Result<(), Failure> {
        self.print(output, || said.table, || said.json)
    }

    /// Prints text unchanged.
    pub(crate) fn write(&mut self, text: &str) -> Result<(), Failure> {
        self.clear_bar();
        self.results.write_all(text.as_bytes())?;
        Ok(self.results.flush()?)
    }

    /// Prints the result of `look`. With `watch`, repeats that and prints the result when it has changed, until the
    /// process is interrupted.
    pub(crate) async fn show(
        &mut self,
        output: Output,
        watch: bool,
        look: impl AsyncFn(Clock) -> Result<Shown, Failure>,
    ) -> Result<(), Failure> {
        let mut last = None;
        loop {
            match look(self.clock()).await {
                Ok(seen) if !watch => return self.say(output, seen),
                Ok(Shown { table, mut json }) => {
                    let text = output.text_with_names(
                        self.name_fields,
                        self.terminal,
                        || table,
                        || json.clone(),
                    );
                    // A terminal shows how ages grow. A program gets a new result only for real changes.
                    let seen = if self.is_terminal {
                        text.clone()
                    } else {
                        remove_clocks(&mut json);
                        json.to_string()
                    };
                    if last.as_ref() != Some(&seen) {
                        match (&last, self.is_terminal) {
                            (_, true) => self.write(CLEARED)?,
                            (Some(_), false) => self.write(output.between())?,
                            (None, false) => {}
                        }
                        self.write(&text)?;
                        last = Some(seen);
                    }
                }
                // Retry, because another node will take over soon.
                Err(failure) if last.is_some() && failure.kind == FailureKind::Unreachable => {
                    self.tell(&failure.message);
                }
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(self.look_interval).await;
        }
    }

    /// Prints a progress message, unless it equals the last one.
    pub(crate) fn tell(&mut self, progress: impl Display) {
        let progress = lines(&progress.to_string());
        if progress != self.told {
            self.clear_bar();
            // Ignore a closed standard error: progress messages are optional.
            drop(writeln!(self.progress, "{progress}"));
            self.told = progress;
        }
    }

    /// Shows how much is done: as a progress bar on a terminal, otherwise as a message.
    pub fn tell_share(&mut self, done: u64, all: u64, progress: impl Display) {
        if !self.draws {
            return self.tell(progress);
        }
        let bar = bar(done, all);
        let progress = one_line(&progress.to_string());
        drop(write!(self.progress, "{LINE_CLEARED}{bar} {progress}"));
        self.drawn = true;
    }

    fn clear_bar(&mut self) {
        if std::mem::take(&mut self.drawn) {
            drop(write!(self.progress, "{LINE_CLEARED}"));
        }
    }

    /// Asks the user to confirm the action `what` by typing the name of its task hub.
    ///
    /// # Errors
    /// [`FailureKind::Rejected`] if the user types something else, there is no terminal, or `output` is a format for
    /// programs.
    pub(crate) async fn confirm(
        &mut self,
        what: &str,
        hub: &str,
        output: Output,
    ) -> Result<(), Failure> {
        if let Some(answers) = self.answers.filter(|_| self.can_ask(output)) {
            self.clear_bar();
            write!(self.progress, "To {what}, type the name of the task hub: ")?;
            // Read on another thread, so that Ctrl-C is handled meanwhile.
            let typed = tokio::task::spawn_blocking(answers).await;
            if typed.expect("reading does not panic")?.trim() == hub {
                return Ok(());
            }
        }
        Err(Failure::new(
            FailureKind::Rejected,
            format!("nothing was changed; to {what}, repeat the command with --yes"),
        ))
    }
}

impl Session<'_> {
    /// Returns whether there is a user at a terminal to ask.
    fn can_ask(&self, output: Output) -> bool {
        self.answers.is_some() && matches!(output, Output::Table | Output::Wide)
    }

    /// Says what an action does, and asks a user at a terminal whether to continue. The command must have the option `--yes`.
    ///
    /// # Errors
    /// [`FailureKind::Rejected`] if the user does not agree, or cannot be asked.
    pub(crate) async fn agree(&mut self, what: &str, output: Output) -> Result<(), Failure> {
        let answers = self.answers.filter(|_| self.can_ask(output));
        let answers = answers.ok_or_else(|| unconfirmed(what))?;
        self.ask_to_continue(what)?;
        let typed = tokio::task::spawn_blocking(answers).await;
        check_agreement(&typed.expect("reading does not panic")?)
    }

    /// Does the same outside of an async runtime.
    ///
    /// # Errors
    /// The user does not agree, or cannot be asked.
    pub fn agree_blocking(&mut self, what: &str) -> Result<(), Failure> {
        let answers = self.answers.ok_or_else(|| unconfirmed(what))?;
        self.ask_to_continue(what)?;
        check_agreement(&answers()?)
    }

    fn ask_to_continue(&mut self, what: &str) -> io::Result<()> {
        self.clear_bar();
        write!(self.progress, "{}. Continue? [y/N] ", one_line(what))
    }
}

fn unconfirmed(what: &str) -> Failure {
    let message =
        format!("nothing was changed: {what}; to continue anyway, repeat the command with --yes");
    Failure::new(FailureKind::Rejected, message)
}

fn check_agreement(typed: &str) -> Result<(), Failure> {
    match typed.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(FailureKind::Rejected, "nothing was changed")),
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.clear_bar();
    }
}

fn typed_line() -> io::Result<String> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    Ok(line)
}

/// Removes the fields that change with time alone, see [`CLOCKS`].
fn remove_clocks(seen: &mut Value) {
    match seen {
        Value::Array(items) => items.iter_mut().for_each(remove_clocks),
        Value::Object(fields) => {
            fields.retain(|name, _| !CLOCKS.contains(&name.as_str()));
            fields.values_mut().for_each(remove_clocks);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
impl<'a> Session<'a> {
    /// Returns a session that prints to memory and polls every millisecond. Its time is 18 December 2026, 12:00 UTC.
    pub(crate) fn of_test(results: &'a mut Vec<u8>, progress: &'a mut Vec<u8>) -> Self {
        Self {
            results: Box::new(results),
            progress: Box::new(progress),
            is_terminal: false,
            terminal: Terminal::default(),
            zone: Zone::default(),
            name_fields: NAME_FIELDS,
            now: || "2026-12-18T12:00:00Z".parse().expect("a time"),
            look_interval: Duration::from_millis(1),
            told: String::new(),
            draws: false,
            drawn: false,
            answers: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_asked_and_a_script_fails() {
        let cases: [(Option<ReadLine>, _, _); 3] = [
            (None, false, ""),
            (Some(|| Ok("Y\n".to_owned())), true, "odd. Continue? [y/N] "),
            (Some(|| Ok("\n".to_owned())), false, "odd. Continue? [y/N] "),
        ];
        for (answers, continues, said) in cases {
            let (mut results, mut progress) = (Vec::new(), Vec::new());
            let mut session = Session::of_test(&mut results, &mut progress);
            session.answers = answers;
            assert_eq!(session.agree_blocking("odd").is_ok(), continues);
            drop(session);
            assert_eq!(String::from_utf8_lossy(&progress), said);
        }
    }

    #[test]
    fn a_bar_is_redrawn_in_place_and_cleared_before_other_output() {
        let (mut results, mut progress) = (Vec::new(), Vec::new());
        let mut session = Session::of_test(&mut results, &mut progress);
        session.tell_share(1, 2, "half");
        session.draws = true;
        session.tell_share(1, 2, "half");
        session.tell("a line");
        session.tell_share(2, 2, "all");
        drop(session);
        let bars = [bar(1, 2), bar(2, 2)];
        let expected = format!(
            "half\n{LINE_CLEARED}{} half{LINE_CLEARED}a line\n{LINE_CLEARED}{} all{LINE_CLEARED}",
            bars[0], bars[1]
        );
        assert_eq!(String::from_utf8(progress), Ok(expected));
    }
}
