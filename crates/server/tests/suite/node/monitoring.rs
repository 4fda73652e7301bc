//! Checks that the alerts and dashboards in `deploy/monitoring` use only metrics that exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use http::StatusCode;

use crate::node::support::{Http, check_metrics_page, dashboard_port, get, new_dir, start_in};

/// Metrics that appear only after their first event, with TLS, with a bucket or on a standby, which this node does not have.
const LATER: [&str; 34] = [
    "longhaul_orchestrations_running",
    "longhaul_orchestrations_ended_total",
    "longhaul_orchestration_duration_seconds",
    "longhaul_queue_waiting",
    "longhaul_queue_running",
    "longhaul_queue_dispatched_total",
    "longhaul_queue_failed_total",
    "longhaul_queue_wait_seconds",
    "longhaul_partition_split_pause_seconds",
    "longhaul_replica_damaged",
    "longhaul_node_damaged",
    "longhaul_backup_safe_timestamp_seconds",
    "longhaul_backup_broken",
    "longhaul_backup_read_back_timestamp_seconds",
    "longhaul_backup_interval_seconds",
    "longhaul_backup_held_log_bytes",
    "longhaul_backup_held_log_max_bytes",
    "longhaul_backup_uploaded_bytes_total",
    "longhaul_backup_requests_total",
    "longhaul_backup_gaps_total",
    "longhaul_standby_lag_seconds",
    "longhaul_certificate_expiry_timestamp_seconds",
    "longhaul_certificate_warning_timestamp_seconds",
    "longhaul_activity_runs_total",
    "longhaul_activity_failures_total",
    "longhaul_instances_created_total",
    "longhaul_instances_ended_total",
    "longhaul_work_items_completed_total",
    "longhaul_work_items_returned_total",
    "longhaul_stale_completions_total",
    "longhaul_work_item_dispatch_latency_seconds",
    "longhaul_work_item_turnaround_seconds",
    "longhaul_timer_lateness_seconds",
    "longhaul_wal_stalled",
];

/// Returns every name in `text` that begins with `longhaul_`.
fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("longhaul_")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn monitored_metrics_exist() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    let (status, page) = get(dashboard_port(&node), Http::One, "/metrics").await;
    assert_eq!(status, StatusCode::OK);
    check_metrics_page(&page);
    let families = page.lines().filter_map(|line| {
        let family = line.strip_prefix("# TYPE ")?;
        Some(family.split_once(' ')?.0)
    });
    let known: BTreeSet<&str> = families.chain(LATER).collect();
    let monitoring = Path::new("../../deploy/monitoring");
    for file in ["alerts.yml", "longhaul.json"] {
        let text = fs::read_to_string(monitoring.join(file)).expect("readable");
        let asked = names(&text);
        assert!(asked.len() > 5, "{file}: {asked:?}");
        for name in asked {
            let family = name.strip_suffix("_bucket").unwrap_or(name);
            assert!(known.contains(family), "{file}: there is no {name}");
        }
    }
    node.stop().await;
}
