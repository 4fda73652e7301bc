//! The metrics that have a task hub as a label.
//!
//! A recorder cannot forget a series. So each task hub has a recorder of its own, which is dropped when the task hub is deleted.

use std::collections::BTreeMap;
use std::fmt::Write;

use metrics_exporter_prometheus::PrometheusRecorder;
use parking_lot::Mutex;

use super::metric_table;
use super::metrics::recorder_with_buckets;

/// The recorders by the value of the label.
static RECORDERS: Mutex<BTreeMap<String, PrometheusRecorder>> = Mutex::new(BTreeMap::new());

/// The rendered series of the last [`replace`], by the value of the label.
static SNAPSHOTS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// Runs `record`, whose metrics all have this task hub as their label.
pub fn record(hub: &str, record: impl FnOnce()) {
    let mut recorders = RECORDERS.lock();
    let recorder = recorders
        .entry(hub.to_owned())
        .or_insert_with(recorder_with_buckets);
    metrics::with_local_recorder(recorder, record);
}

/// Runs `record` like [`record()`], and removes the series of the previous call. Use it for gauges whose label values come and go.
pub fn replace(hub: &str, record: impl FnOnce()) {
    let recorder = recorder_with_buckets();
    metrics::with_local_recorder(&recorder, record);
    let page = recorder.handle().render();
    SNAPSHOTS.lock().insert(hub.to_owned(), page);
}

/// Removes all series of a task hub.
pub fn forget(hub: &str) {
    RECORDERS.lock().remove(hub);
    SNAPSHOTS.lock().remove(hub);
}

/// Adds recorded samples to the histograms.
pub(super) fn fold() {
    for recorder in RECORDERS.lock().values() {
        recorder.handle().run_upkeep();
    }
}

/// Appends the series of all task hubs, grouped by metric.
pub(super) fn render(page: &mut String) {
    let mut pages: Vec<String> = RECORDERS
        .lock()
        .values()
        .map(|it| it.handle().render())
        .collect();
    pages.extend(SNAPSHOTS.lock().values().cloned());
    let mut samples: BTreeMap<&str, String> = BTreeMap::new();
    let mut name = "";
    for line in pages
        .iter()
        .flat_map(|page| page.lines())
        .filter(|line| !line.is_empty())
    {
        match line
            .strip_prefix("# TYPE ")
            .and_then(|rest| rest.split(' ').next())
        {
            Some(next) => name = next,
            None => samples.entry(name).or_default().extend([line, "\n"]),
        }
    }
    for metric in metric_table::all() {
        if let Some(samples) = samples.get(metric.name) {
            let (name, kind, help) = (metric.name, metric.kind.name(), metric.help);
            let _ = writeln!(
                page,
                "# HELP {name} {help}\n# TYPE {name} {kind}\n{samples}"
            );
        }
    }
}
