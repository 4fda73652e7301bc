//! Schedules. SDKs implement them as entities that signal themselves.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{ActionPermit, Payload, Time};

/// A schedule.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// Id of the schedule.
    pub id: String,
    /// Id of the entity that stores the schedule.
    pub entity_id: String,
    /// Status of the schedule.
    pub status: ScheduleStatus,
    /// Name of the orchestration that the schedule starts.
    pub orchestration: String,
    /// Input of the orchestrations.
    pub orchestration_input: Option<Payload>,
    /// Instance id of the orchestrations, if it is fixed.
    pub orchestration_instance_id: Option<String>,
    /// Seconds between two runs.
    pub interval_seconds: f64,
    /// Time before which the schedule starts nothing.
    pub start_at: Option<Time>,
    /// Time after which the schedule starts nothing.
    pub end_at: Option<Time>,
    /// Whether a missed run is started immediately.
    pub start_immediately_if_late: Option<bool>,
    /// Time of creation.
    pub created_at: Option<Time>,
    /// Time of the last change.
    pub modified_at: Option<Time>,
    /// Time of the last run.
    pub last_run_at: Option<Time>,
    /// Time of the next run.
    pub next_run_at: Option<Time>,
    /// Actions that the schedule currently allows.
    pub actions: ScheduleActions,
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
