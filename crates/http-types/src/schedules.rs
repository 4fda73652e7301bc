//! Schedules. SDKs implement them as entities that signal themselves.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{ActionPermit, OrchestrationRow, Payload, Time};

/// A schedule.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// ID of the schedule.
    pub id: String,
    /// ID of the entity that stores the schedule.
    pub entity_id: String,
    /// Status of the schedule.
    pub status: ScheduleStatus,
    /// Name of the orchestration that the schedule starts.
    pub orchestration: String,
    /// Input of the orchestrations.
    pub orchestration_input: Option<Payload>,
    /// Instance ID of the orchestrations, if it is fixed.
    pub orchestration_instance_id: Option<String>,
    /// Seconds between two runs.
    pub interval_seconds: f64,
    /// The schedule starts no runs before this time.
    pub start_at: Option<Time>,
    /// The schedule starts no runs after this time.
    pub end_at: Option<Time>,
    /// Whether a missed run is started immediately.
    pub start_immediately_if_late: Option<bool>,
    /// Creation time.
    pub created_at: Option<Time>,
    /// Time of the last change.
    pub modified_at: Option<Time>,
    /// Time of the last run.
    pub last_run_at: Option<Time>,
    /// Time of the next run.
    pub next_run_at: Option<Time>,
    /// Actions that the schedule currently allows.
    pub actions: ScheduleActions,
    /// The most recent runs that still exist, newest first. Lists include them only on request, and
    /// then only scheduled runs.
    pub runs: Option<Vec<OrchestrationRow>>,
    /// `true` if the worker keeps the schedule in its store for large payloads, which the server cannot
    /// read. Only the IDs and `modifiedAt` are known then: the status is `Uninitialized`, the
    /// orchestration is empty, and the interval is 0.
    pub external: Option<bool>,
}

/// Schedule settings. In an update, omitted settings are unchanged; the SDKs cannot remove a
/// setting.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScheduleRequest {
    /// Schedule ID. Required for a new schedule, and not allowed in an update.
    pub id: Option<String>,
    /// Name of the orchestration to start. Required for a new schedule.
    pub orchestration: Option<String>,
    /// Seconds between two runs, at least 1. Required for a new schedule.
    pub interval_seconds: Option<f64>,
    /// Orchestration input: JSON for a Python worker, or any text for a .NET worker, whose
    /// orchestrations receive a string.
    pub input_text: Option<String>,
    /// Instance ID for all runs. A run is skipped if the previous one has not finished. Default:
    /// the schedule ID and the time.
    pub orchestration_instance_id: Option<String>,
    /// Time of the first run. Default: one interval after creation.
    pub start_at: Option<Time>,
    /// Time after which the schedule deletes itself.
    pub end_at: Option<Time>,
    /// Whether to run immediately if `startAt` has passed.
    pub start_immediately_if_late: Option<bool>,
}

/// Status of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum ScheduleStatus {
    /// The schedule starts orchestrations.
    Active,
    /// The schedule starts nothing until it is resumed.
    Paused,
    /// The schedule is being created or deleted.
    Uninitialized,
}

/// Actions that a schedule currently allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleActions {
    /// Stop starting orchestrations.
    pub pause: ActionPermit,
    /// Start orchestrations again.
    pub resume: ActionPermit,
    /// Delete the schedule.
    pub delete: ActionPermit,
}
