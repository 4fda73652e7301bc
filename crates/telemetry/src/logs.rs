//! Writes logs to standard error, one line for each event, as text or JSON. Also keeps the last warnings for
//! diagnostics.

use std::collections::VecDeque;
use std::io::{self, IsTerminal};
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use anyhow::Context;
use longhaul_config::{LogFormat, LogLevel, Telemetry};
use parking_lot::Mutex;
use tracing::Level;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::filter::{FilterExt, Filtered, LevelFilter, Targets, combinator::Or};
use tracing_subscriber::fmt::writer::MakeWriterExt;
use tracing_subscriber::layer::{Layered, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, registry, reload};

use super::log_queue::{self, Log};
use super::process::PANICS;

/// The target of the audit log's lines. They are written at every log level.
pub const AUDIT_TARGET: &str = "longhaul::audit";

/// The subscriber that writes logs, to which a layer for spans can be added.
pub type WithLines = Layered<
    Filtered<Box<dyn Layer<Registry> + Send + Sync>, Or<Levels, Targets, Registry>, Registry>,
    Registry,
>;

/// The filter by level, which can be changed at run time.
type Levels = reload::Layer<EnvFilter, Registry>;

/// Changes the log levels of this process.
static LEVELS: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Number of warnings that are kept, and the maximum size of each.
const REMEMBERED_MAX: usize = 200;
const REMEMBERED_BYTES_MAX: usize = 4 << 10;

/// The last warnings and errors of this process.
static REMEMBERED: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

/// Installs the logs of this process, including panics, and the layer `spans`. Can be called once per process.
///
/// # Errors
/// The levels are invalid, or the process has another subscriber already.
pub fn install(
    config: &Telemetry,
    spans: Option<impl Layer<WithLines> + Send + Sync + 'static>,
) -> anyhow::Result<()> {
    let levels = &config.log_level.0;
    let filter = EnvFilter::try_new(directives(levels));
    let filter = filter.with_context(|| format!("log level {levels:?}"))?;
    let (filter, changes) = reload::Layer::new(filter);
    let terminal = io::stderr().is_terminal();
    let remembered = (|| Memory).with_max_level(Level::WARN);
    let audit =
        log_queue::open(Log::Audit, io::stderr()).with_filter(|line| line.target() == AUDIT_TARGET);
    let queues = audit.or_else(log_queue::open(Log::Node, io::stderr()));
    let lines = fmt::layer().with_writer(queues.and(remembered));
    let json = match config.log_format {
        LogFormat::Json => true,
        LogFormat::Text => false,
        LogFormat::Auto => !terminal,
    };
    let lines = if json {
        let lines = lines.json().flatten_event(true).with_current_span(false);
        lines.boxed()
    } else {
        let fields = fmt::format::debug_fn(|line, field, value| match field.name() {
            "message" => write!(line, "{}", escaped(value)),
            name => write!(line, "{name}={}", escaped(value)),
        });
        lines
            .compact()
            .fmt_fields(fields.delimited(" "))
            .with_ansi(terminal)
            .boxed()
    };
    let filter = filter.or(Targets::new().with_target(AUDIT_TARGET, Level::INFO));
    let installed = registry().with(lines.with_filter(filter)).with(spans);
    installed
        .try_init()
        .context("cannot install the logs of this process")?;
    LEVELS.get_or_init(|| changes);
    std::panic::set_hook(Box::new(|panic| {
        PANICS.fetch_add(1, Ordering::Relaxed);
        let trace = std::backtrace::Backtrace::capture();
        tracing::error!(%panic, %trace, "panic");
    }));
    Ok(())
}

/// Returns the value of a field with its control characters escaped, so that a text of a caller cannot begin a line.
fn escaped(value: &dyn std::fmt::Debug) -> String {
    let mut text = String::new();
    for character in format!("{value:?}").chars() {
        if character.is_control() {
            text.extend(character.escape_debug());
        } else {
            text.push(character);
        }
    }
    text
}

/// Changes the log levels, until the process ends or this is called again.
///
/// # Errors
/// The levels are invalid, or [`install`] was not called.
pub fn set_levels(levels: &str) -> Result<(), String> {
    let levels = LogLevel::parse(levels).map_err(|invalid| invalid.to_string())?;
    let filter = EnvFilter::try_new(directives(&levels.0));
    let filter = filter.map_err(|invalid| invalid.to_string())?;
    let changes = LEVELS
        .get()
        .ok_or("the log levels of this process cannot be changed")?;
    changes.reload(filter).map_err(|gone| gone.to_string())?;
    tracing::info!(levels = levels.0, "log levels changed");
    Ok(())
}

/// Returns the last warnings and errors that were logged, the oldest first.
pub fn last_warnings() -> Vec<String> {
    REMEMBERED.lock().iter().cloned().collect()
}

/// Writer that keeps each line in [`REMEMBERED`].
struct Memory;

impl io::Write for Memory {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let kept = &line[..line.len().min(REMEMBERED_BYTES_MAX)];
        let text = without_colours(String::from_utf8_lossy(kept).trim_end());
        let mut remembered = REMEMBERED.lock();
        if remembered.len() == REMEMBERED_MAX {
            remembered.pop_front();
        }
        remembered.push_back(text);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Removes escape sequences for colours, which begin with an escape character and `[`, and end with `m`.
fn without_colours(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let others = parts.map(|part| part.split_once('m').map_or("", |(_, text)| text));
    std::iter::once(first).chain(others).collect()
}

/// Returns the filter for `levels`.
///
/// Levels by module are added to `info`, because a filter without a level for all other modules would drop their lines,
/// even errors. The consensus library logs every step at `info`; unless `openraft` is named, only its errors are
/// logged, because Longhaul logs what operators need to know. Errors about calls to a group that has ended are left out:
/// each stop of a node and each move of a replica causes some, and their callers handle them.
fn directives(levels: &str) -> String {
    let mut parts = levels.split(',').map(str::trim);
    let has_level_of_all = parts.any(|part| part.parse::<LevelFilter>().is_ok());
    let of_all = if has_level_of_all { "" } else { "info," };
    let quiet = if levels.contains("openraft") {
        ""
    } else {
        ",openraft=error,openraft::raft::raft_inner=off"
    };
    format!("{of_all}{levels}{quiet}")
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::{Memory, REMEMBERED_MAX, directives, last_warnings, set_levels};

    const QUIET: &str = ",openraft=error,openraft::raft::raft_inner=off";

    #[test]
    fn levels_are_checked_before_anything_changes() {
        let rejected = set_levels("info,=loud").expect_err("no level");
        assert!(rejected.contains("log level"), "{rejected}");
    }

    #[test]
    fn only_the_last_warnings_are_remembered() {
        for nth in 0..=REMEMBERED_MAX {
            let line = format!("\x1b[33m WARN\x1b[0m number {nth}\n");
            Memory.write_all(line.as_bytes()).expect("written");
        }
        let last = last_warnings();
        assert_eq!(last.len(), REMEMBERED_MAX);
        assert_eq!(last[0], " WARN number 1");
    }

    #[test]
    fn consensus_library_logs_only_errors_unless_it_is_named() {
        assert_eq!(directives("debug"), format!("debug{QUIET}"));
        assert_eq!(directives("info,openraft=debug"), "info,openraft=debug");
    }

    #[test]
    fn levels_of_single_modules_silence_no_others() {
        assert_eq!(
            directives("longhaul_wal=debug"),
            format!("info,longhaul_wal=debug{QUIET}")
        );
        assert!(
            directives("warn,longhaul_gateway::auth=debug")
                .contains(",longhaul_gateway::auth=debug,")
        );
        assert_eq!(
            directives("off,longhaul_wal=debug"),
            format!("off,longhaul_wal=debug{QUIET}")
        );
    }
}
