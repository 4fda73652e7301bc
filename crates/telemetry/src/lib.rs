//! Telemetry: logs on standard error, metrics as a page, and traces for a collector.

pub mod hub_metrics;
pub mod log_queue;
pub mod logs;
pub mod metric_table;
pub mod metrics;
mod process;
pub mod traces;

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the present time in seconds since 1970, for gauges of timestamps.
pub fn unix_seconds() -> f64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_secs_f64()
}
