//! Current stats of the server and their series over the last hours.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Attention, Cause, HubSummary, Phrase, Time, WorkKind};

/// Rates, latencies, queue lengths and problems.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// Time at which the data was read.
    pub as_of: Time,
    /// The cluster's health findings.
    pub health: Health,
    /// Metrics for the last complete interval in the series.
    pub now: OverviewPoint,
    /// Metrics over the requested period.
    pub series: Series,
    /// Latencies of all work items in `series`.
    pub latencies: Option<Latencies>,
    /// Orchestrations and activities with the most failures in the requested period, at most 10.
    pub failing: Vec<FailingName>,
    /// Up to 10 causes of orchestration failures in the requested period, most frequent first. They
    /// come from stored instances, whereas `failing` resets when a node starts.
    pub causes: Option<Vec<Cause>>,
    /// The instances that need attention; absent if the partitions could not be queried.
    pub attention: Option<Attention>,
    /// Start of the available metrics, if later than the start of the requested period. Nodes keep
    /// metrics in memory for six hours.
    pub known_since: Option<Time>,
    /// The work item that has been queued for the longest time.
    pub oldest: Option<OldestWork>,
    /// Metrics for each task hub.
    pub hubs: Vec<HubSummary>,
    /// Metrics by orchestration name, busiest first, for up to 100 names with instances that are
    /// running or that finished in the requested period. Absent while any node runs a release that
    /// does not count by name.
    pub names: Option<Vec<NameSummary>>,
}

/// Latency percentiles over a whole period, in milliseconds. They are absent if it had no work items.
#[skip_serializing_none]
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Latencies {
    /// Queue time: 50th percentile.
    #[serde(rename = "dispatchP50Ms")]
    pub dispatch_p50_ms: Option<f64>,
    /// Queue time: 99th percentile.
    #[serde(rename = "dispatchP99Ms")]
    pub dispatch_p99_ms: Option<f64>,
    /// Execution time: 50th percentile.
    #[serde(rename = "turnaroundP50Ms")]
    pub turnaround_p50_ms: Option<f64>,
    /// Execution time: 99th percentile.
    #[serde(rename = "turnaroundP99Ms")]
    pub turnaround_p99_ms: Option<f64>,
}

/// Metrics for one orchestration name in one task hub.
///
/// Sub-orchestrations are counted under their own names. Finished instance counts and durations
/// reset when a node starts; see `knownSince`. An instance that is rewound and finishes again is
/// counted again.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NameSummary {
    /// Name of the task hub.
    pub hub: String,
    /// Orchestration name. Absent in the row that aggregates the task hub's names beyond
    /// `telemetry.orchestration_names_max`.
    pub name: Option<String>,
    /// Number of unfinished instances: pending, running or suspended.
    pub running: u64,
    /// Number of instances that completed in the period.
    pub completed: u64,
    /// Number of instances that failed in the period.
    pub failed: u64,
    /// Number of instances that were terminated or canceled in the period.
    pub terminated: u64,
    /// 50th percentile duration, from creation to end, of the instances that finished in the
    /// period, in milliseconds.
    #[serde(rename = "durationP50Ms")]
    pub duration_p50_ms: Option<f64>,
    /// 99th percentile duration, in milliseconds.
    #[serde(rename = "durationP99Ms")]
    pub duration_p99_ms: Option<f64>,
}

/// Metrics for one time interval.
#[skip_serializing_none]
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverviewPoint {
    /// Orchestrations created per second.
    pub started_per_second: f64,
    /// Orchestrations completed per second.
    pub completed_per_second: f64,
    /// Orchestrations failed or terminated per second.
    pub failed_per_second: f64,
    /// Work items completed by workers per second: turns, activities and entity batches.
    pub work_items_per_second: f64,
    /// Queue time, from ready to leased to a worker, in milliseconds: 50th percentile.
    #[serde(rename = "dispatchP50Ms")]
    pub dispatch_p50_ms: Option<f64>,
    /// Queue time in milliseconds: 99th percentile.
    #[serde(rename = "dispatchP99Ms")]
    pub dispatch_p99_ms: Option<f64>,
    /// Execution time, from leased to completed, in milliseconds: 50th percentile. It includes the time in the SDK's
    /// own queue.
    #[serde(rename = "turnaroundP50Ms")]
    pub turnaround_p50_ms: Option<f64>,
    /// Execution time in milliseconds: 99th percentile.
    #[serde(rename = "turnaroundP99Ms")]
    pub turnaround_p99_ms: Option<f64>,
    /// Number of work items waiting for a worker.
    pub queued: u64,
    /// Number of work items that are leased to workers.
    pub out: u64,
    /// Number of parked work items, which are retried only occasionally because they failed to
    /// complete too many times in a row.
    pub parked: u64,
    /// Number of connected worker streams.
    pub workers: u64,
}

/// Metrics over time. All arrays have the same length, with `null` for intervals that have no
/// measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Series {
    /// Start of the first interval.
    pub from: Option<Time>,
    /// Length of each interval, in seconds.
    pub step_seconds: u32,
    /// Orchestrations created per second.
    pub started: Vec<Option<f64>>,
    /// Orchestrations completed per second.
    pub completed: Vec<Option<f64>>,
    /// Orchestrations failed or terminated per second.
    pub failed: Vec<Option<f64>>,
    /// Work items completed by workers per second.
    pub work_items: Vec<Option<f64>>,
    /// Queue time in milliseconds: 50th percentile.
    #[serde(rename = "dispatchP50Ms")]
    pub dispatch_p50_ms: Vec<Option<f64>>,
    /// Queue time in milliseconds: 99th percentile.
    #[serde(rename = "dispatchP99Ms")]
    pub dispatch_p99_ms: Vec<Option<f64>>,
    /// Execution time in milliseconds: 50th percentile.
    #[serde(rename = "turnaroundP50Ms")]
    pub turnaround_p50_ms: Vec<Option<f64>>,
    /// Execution time in milliseconds: 99th percentile.
    #[serde(rename = "turnaroundP99Ms")]
    pub turnaround_p99_ms: Vec<Option<f64>>,
    /// Number of work items waiting for a worker.
    pub queued: Vec<Option<f64>>,
    /// Number of work items that are leased to workers.
    pub out: Vec<Option<f64>>,
}

/// Failures of one orchestration or activity, or of operations on entities that share a name.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailingName {
    /// Name of the task hub.
    pub hub: String,
    /// `orchestration`, `activity` or `entity`.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: String,
    /// Number of failures.
    pub count: u64,
    /// Time of the last failure.
    pub last: Option<Time>,
    /// ID of the instance or entity with the last failure.
    pub last_instance: Option<String>,
    /// Error message of the last failure.
    pub last_message: Option<String>,
    /// Number of these failures that are signals dropped by entities.
    pub dropped: Option<u64>,
}

/// The work item that has been queued for the longest time.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OldestWork {
    /// Name of the task hub.
    pub hub: String,
    /// Kind of work item.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: String,
    /// Version of the orchestration or activity.
    pub version: Option<String>,
    /// ID of the instance that it belongs to.
    pub instance_id: String,
    /// Time at which the work item was queued.
    pub since: Time,
}

/// Severity of a problem.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No problem.
    #[default]
    Ok,
    /// Information; nothing is at risk.
    Note,
    /// Everything works, but another failure would have an effect.
    Warning,
    /// Something does not work.
    Critical,
}

/// The cluster's health findings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Health {
    /// Severity of the worst problem.
    pub severity: Severity,
    /// The findings, most severe first.
    pub findings: Vec<Finding>,
}

/// A health check result that describes a cluster problem, with advice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Severity of the problem.
    pub severity: Severity,
    /// Machine-readable problem type, such as `node-down`.
    pub kind: String,
    /// Whether the cluster is unavailable because of the problem, or could be after losing another node. Never true for a problem of
    /// an application. Absent before release 0.6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affects_availability: Option<bool>,
    /// Description of the problem.
    pub what: String,
    /// `what`, split into parts. Display these instead, because the text can contain user-supplied
    /// values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub what_parts: Phrase,
    /// How to solve the problem.
    pub advice: String,
    /// `advice`, split into parts. Display these instead, because the text can contain
    /// user-supplied values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub advice_parts: Phrase,
    /// Name of the affected task hub; absent for a cluster-level problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hub: Option<String>,
}
