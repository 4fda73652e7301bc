//! Prints reports as tables or in a format for programs.

use std::io::Write;

pub(super) use longhaul_cli::Output;
use longhaul_cli::document::Document;
use longhaul_cli::terminal::Terminal;
use serde::Serialize;

/// The lines of a report in table format: labels and texts.
pub(super) type Rows = Vec<(&'static str, String)>;

/// Prints a report in this format.
pub(super) fn print<R: Serialize>(
    output: Output,
    report: &R,
    rows: impl FnOnce(&R) -> Rows,
) -> anyhow::Result<()> {
    let json = serde_json::to_value(report)?;
    let table = || Document::facts(rows(report));
    let text = output.text(Terminal::of_process(), table, || json);
    std::io::stdout().write_all(text.as_bytes())?;
    Ok(())
}

/// Returns `part / whole` with three decimals, or `None` if `whole` is not positive.
pub(super) fn ratio(part: f64, whole: f64) -> Option<f64> {
    (whole > 0.0).then(|| rounded(part / whole))
}

/// Rounds to three decimals, because no measurement here is more precise.
pub(super) fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

/// Returns the median round by this figure. `rounds` must not be empty.
pub(super) fn middle<R>(mut rounds: Vec<R>, figure: impl Fn(&R) -> Option<f64>) -> R {
    let figure = |round: &R| figure(round).unwrap_or_default();
    rounds.sort_by(|a, b| figure(a).total_cmp(&figure(b)));
    rounds.swap_remove(rounds.len() / 2)
}

/// Formats a ratio, or a dash if it could not be measured.
pub(super) fn or_missing(ratio: Option<f64>) -> String {
    ratio.map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.3}"))
}

/// Formats a value with its unit, or a dash if it could not be measured.
pub(super) fn or_dash(value: Option<f64>, unit: &str) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.1} {unit}"))
}

/// Formats a number of bytes in MiB.
pub(super) fn mebibytes(bytes: Option<u64>) -> String {
    or_dash(bytes.map(|bytes| bytes as f64 / f64::from(1 << 20)), "MiB")
}
