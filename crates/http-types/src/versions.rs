//! Open instances, activities and workers by version.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Time;

/// Orchestration versions that have open instances or appear in workers' work item filters.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Versions {
    /// Time at which the count began.
    pub as_of: Time,
    /// One row for each orchestration name and version, sorted by both. To see whether a version
    /// has drained, use `summary`.
    pub items: Vec<VersionRow>,
    /// Whether all instances in all partitions were counted. Only then does a missing row mean that
    /// an orchestration has no open instances in a version.
    pub complete: bool,
    /// Human-readable reason why the count is incomplete.
    pub incomplete_because: Option<String>,
    /// IDs of the nodes that did not respond. Their workers are not included.
    pub unreachable_nodes: Vec<u64>,
    /// The state of each version as a whole.
    pub summary: VersionSummary,
}

/// The remaining work of each version, across all orchestrations and activities. If the request
/// names an orchestration, only its instances and the activities that they scheduled are included.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionSummary {
    /// Versions that have work or appear in workers' work item filters, sorted by version.
    pub versions: Vec<VersionTotal>,
    /// Whether all instances and activities in all partitions were counted. Only then has a version
    /// that is not listed drained.
    pub complete: bool,
    /// Human-readable reason why the count is incomplete.
    pub incomplete_because: Option<String>,
}

/// The remaining work of one version. The counts are lower bounds unless the summary is `complete`.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionTotal {
    /// The version; absent for work without one.
    pub version: Option<String>,
    /// Whether this version has open instances or activities, and whether workers accept them all.
    pub state: VersionState,
    /// Number of pending, running and suspended instances, including sub-orchestrations.
    pub open: u64,
    /// Number of queued and running activities, including those of finished instances and those
    /// that a task queue holds back.
    pub activities: u64,
    /// These activities by name, sorted by name.
    pub activities_by_name: Vec<ActivityCount>,
    /// Creation time of the oldest open instance.
    pub oldest_created_at: Option<Time>,
    /// Number of connected workers that accept an orchestration or activity in this version.
    pub workers: u64,
    /// Number of those workers that accept any version. Their code may still reject this one.
    pub workers_of_any_version: u64,
    /// IDs of up to 10 of the workers.
    pub worker_ids: Vec<String>,
}

/// The queued and running activities with one name and version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActivityCount {
    /// Name of the activity.
    pub name: String,
    /// Number of activities.
    pub count: u64,
    /// Number of connected workers that accept them.
    pub workers: u64,
}

/// One version of an orchestration.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionRow {
    /// Name of the orchestration.
    pub name: String,
    /// The version; absent for instances without one.
    pub version: Option<String>,
    /// The state of this orchestration's instances alone. Even if it is `drained`, the version may
    /// have activities or other orchestrations left.
    pub state: VersionState,
    /// Number of pending, running and suspended instances, including sub-orchestrations. This is
    /// a lower bound unless the count is `complete`.
    pub open: u64,
    /// Creation time of the oldest open instance.
    pub oldest_created_at: Option<Time>,
    /// Number of connected workers that accept this version.
    pub workers: u64,
    /// Number of those workers that accept any version. Their code may still reject this one.
    pub workers_of_any_version: u64,
    /// IDs of up to 10 of the workers.
    pub worker_ids: Vec<String>,
}

/// Whether a version needs workers, and whether it has any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum VersionState {
    /// It has work, and workers accept all of it.
    Active,
    /// It has work that no worker accepts.
    NoWorker,
    /// No partition has work for it. A start or a rewind can add work again.
    Drained,
    /// No work was found, but the count is not complete.
    Unknown,
}
