//! Metrics of the process, read from the system whenever the page is rendered.

use std::fmt::Write;
use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};

use longhaul_process::Process;
use rustix::time::{ClockId, clock_gettime};

use super::log_queue::{self, Log};
use super::metric_table;

/// Number of panics since the process was started.
pub(super) static PANICS: AtomicU64 = AtomicU64::new(0);

/// Appends a metric with one sample.
fn family(page: &mut String, name: &str, value: impl std::fmt::Display) {
    let metric = metric_table::all().find(|metric| metric.name == name);
    let metric = metric.expect("a test checks that the table has every name");
    let (kind, help) = (metric.kind.name(), metric.help);
    let _ = write!(
        page,
        "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n\n"
    );
}

/// Appends the metrics of the process. Leaves out those that the system does not provide.
pub(super) fn render(page: &mut String) {
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    #[allow(clippy::cast_precision_loss)]
    let cpu_seconds = cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9;
    family(page, "longhaul_process_cpu_seconds_total", cpu_seconds);
    family(
        page,
        "longhaul_process_panics_total",
        PANICS.load(Ordering::Relaxed),
    );
    family(
        page,
        "longhaul_log_lines_dropped_total",
        log_queue::dropped(Log::Node),
    );
    family(
        page,
        "longhaul_audit_lines_dropped_total",
        log_queue::dropped(Log::Audit),
    );
    if let Some(bytes) = Process::own().rss_bytes() {
        family(page, "longhaul_process_resident_memory_bytes", bytes);
    }
    if let Ok(descriptors) = fs::read_dir("/proc/self/fd") {
        family(
            page,
            "longhaul_process_open_fds",
            // One of them belongs to this listing.
            descriptors.count().saturating_sub(1),
        );
    }
}
