//! Metrics, collected in the process and rendered as a page in Prometheus' text format.
//!
//! Names follow OpenMetrics: the prefix `longhaul_`, base units, and `_total` on counters. A test checks the page for
//! this.

use std::sync::OnceLock;
use std::time::Duration;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use super::log_queue::{self, Log};
use super::{hub_metrics, metric_table, process, unix_seconds};

/// How often recorded samples are added to the histograms, so that they do not pile up in memory while the page is not
/// read.
const FOLD_INTERVAL: Duration = Duration::from_secs(5);

/// Buckets from the time of a fast commit on a local disk to that of a slow client.
const SECONDS_BUCKETS: [f64; 16] = [
    0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    10.0, 60.0,
];
/// Buckets for the durations of orchestrations, from 3 ms to 30 days.
const DURATION_BUCKETS: [f64; 19] = [
    0.003,
    0.01,
    0.03,
    0.1,
    0.3,
    1.0,
    3.0,
    10.0,
    30.0,
    60.0,
    300.0,
    900.0,
    3_600.0,
    14_400.0,
    43_200.0,
    86_400.0,
    259_200.0,
    604_800.0,
    2_592_000.0,
];
const DURATION: &str = "longhaul_orchestration_duration_seconds";
const BYTES_BUCKETS: [f64; 9] = [
    256.0,
    1_024.0,
    4_096.0,
    16_384.0,
    65_536.0,
    262_144.0,
    1_048_576.0,
    4_194_304.0,
    16_777_216.0,
];
const COUNT_BUCKETS: [f64; 11] = [
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1_024.0,
];

const STARTED: &str = "longhaul_process_start_time_seconds";

/// The page with all metrics of this process.
#[derive(Clone)]
pub struct MetricsPage(PrometheusHandle);

/// Error: the process has another recorder of metrics.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this process has another recorder of metrics")]
pub struct RecorderTaken;

impl MetricsPage {
    /// Returns the page of this process, which all its nodes share. The first call installs the recorder.
    ///
    /// # Errors
    /// Another recorder was installed before.
    pub fn of_process() -> Result<Self, RecorderTaken> {
        static PAGE: OnceLock<Option<MetricsPage>> = OnceLock::new();
        let page = PAGE.get_or_init(|| {
            let recorder = recorder_with_buckets();
            let page = MetricsPage(recorder.handle());
            metrics::set_global_recorder(recorder).ok()?;
            metric_table::describe_all();
            metrics::gauge!("longhaul_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
            metrics::gauge!(STARTED).set(unix_seconds());
            Some(page)
        });
        page.clone().ok_or(RecorderTaken)
    }

    /// Returns the page with the present values.
    #[must_use]
    pub fn render(&self) -> String {
        let mut page = self.0.render();
        hub_metrics::render(&mut page);
        process::render(&mut page);
        page
    }

    /// Adds recorded samples to the histograms every 5 s, and reports dropped log lines. Never returns.
    pub async fn fold_regularly(self) {
        let mut interval = tokio::time::interval(FOLD_INTERVAL);
        let mut reported = (0, 0);
        loop {
            interval.tick().await;
            self.0.run_upkeep();
            hub_metrics::fold();
            let dropped = (
                log_queue::dropped(Log::Node),
                log_queue::dropped(Log::Audit),
            );
            if std::mem::replace(&mut reported, dropped) != dropped {
                // If this line is dropped, too, it is repeated.
                let (lines, audit_lines) = dropped;
                tracing::warn!(
                    lines,
                    audit_lines,
                    "log lines were dropped since the start, because they were not read fast enough"
                );
            }
        }
    }
}

impl std::fmt::Debug for MetricsPage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MetricsPage")
    }
}

pub(super) fn recorder_with_buckets() -> metrics_exporter_prometheus::PrometheusRecorder {
    let suffix = |suffix: &str| Matcher::Suffix(suffix.to_owned());
    PrometheusBuilder::new()
        .set_buckets(&COUNT_BUCKETS)
        .and_then(|builder| builder.set_buckets_for_metric(suffix("_seconds"), &SECONDS_BUCKETS))
        .and_then(|builder| builder.set_buckets_for_metric(suffix("_bytes"), &BYTES_BUCKETS))
        .and_then(|builder| {
            builder.set_buckets_for_metric(Matcher::Full(DURATION.to_owned()), &DURATION_BUCKETS)
        })
        .expect("no list of buckets is empty")
        .build_recorder()
}
