//! Prints reports as tables or in a format for programs.

use std::io::Write;
use std::process::ExitCode;

pub use longhaul_cli::Output;
use longhaul_cli::document::Document;
use longhaul_cli::terminal::Terminal;
use serde::Serialize;

/// The lines of a report in table format: labels and texts.
pub type Rows = Vec<(&'static str, String)>;

/// A report, or a part of one.
pub trait Measured: Serialize {
    /// Returns the measurements as lines of a table.
    fn rows(&self) -> Rows;

    /// Returns whether work was completed and no call failed. Benchmarks that end at their first failure keep the default.
    fn is_clean(&self) -> bool {
        true
    }
}

/// Prints a report in this format, and returns the exit code of its benchmark.
pub fn print(output: Output, report: &impl Measured) -> anyhow::Result<ExitCode> {
    let json = serde_json::to_value(report)?;
    let table = || Document::facts(report.rows());
    let text = output.text(Terminal::of_process(), table, || json);
    std::io::stdout().write_all(text.as_bytes())?;
    Ok(if report.is_clean() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Returns `part / whole` with three decimals, or `None` if `whole` is not positive.
pub fn ratio(part: f64, whole: f64) -> Option<f64> {
    (whole > 0.0).then(|| rounded(part / whole))
}

/// Rounds to three decimals, because no measurement here is more precise.
pub fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

/// Returns a duration in milliseconds, [`rounded`].
pub fn milliseconds(duration: std::time::Duration) -> f64 {
    rounded(duration.as_secs_f64() * 1e3)
}

/// Formats a ratio, or a dash if it could not be measured.
pub fn or_missing(ratio: Option<f64>) -> String {
    ratio.map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.3}"))
}

/// Formats a value with its unit, or a dash if it could not be measured.
pub fn or_dash(value: Option<f64>, unit: &str) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.1} {unit}"))
}

/// Formats a number of bytes in MiB.
pub fn mebibytes(bytes: Option<u64>) -> String {
    or_dash(bytes.map(|bytes| bytes as f64 / f64::from(1 << 20)), "MiB")
}

/// Formats a number of bytes in kB.
pub(super) fn kilobytes(bytes: Option<f64>) -> String {
    or_dash(bytes.map(|bytes| bytes / 1e3), "kB")
}
