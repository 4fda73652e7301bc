//! Schedules. The server runs cron schedules itself. Interval schedules are entities of the SDKs that signal themselves.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{ActionPermit, OrchestrationRow, Payload, Phrase, Time};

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
    /// Version of the orchestrations.
    pub version: Option<String>,
    /// Tags of the orchestrations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// Seconds between two runs; 0 for a cron schedule.
    pub interval_seconds: f64,
    /// Settings and state that only a cron schedule has. Absent for an interval schedule.
    pub cron: Option<CronSchedule>,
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
    /// Why the schedule doesn't start its runs as intended, most serious first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ScheduleProblem>,
    /// Changes that were accepted but haven't been applied yet, oldest first. The other fields don't
    /// reflect them, except for `actions`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queued_changes: Vec<ScheduleOperation>,
    /// Actions that the schedule allows once its queued changes are applied.
    pub actions: ScheduleActions,
    /// The most recent runs that still exist, newest first. Lists include them only on request, and
    /// then only the first ten. Pages with more than 25 schedules can omit manually started runs.
    pub runs: Option<Vec<OrchestrationRow>>,
    /// `true` if the worker keeps the schedule in its store for large payloads, which the server cannot
    /// read. Only the IDs and `modifiedAt` are known then: the status is `Uninitialized`, the
    /// orchestration is empty, and the interval is 0.
    pub external: Option<bool>,
}

/// Settings and state of a cron schedule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CronSchedule {
    /// Cron expression.
    pub expression: String,
    /// The expression in English.
    pub description: String,
    /// IANA time zone in which the expression is evaluated.
    pub time_zone: String,
    /// The policy for a run that is due while the previous one is still in progress.
    pub overlap: ScheduleOverlap,
    /// How late a run can still start, in seconds.
    pub catch_up_seconds: f64,
    /// The next five run times. Empty if the schedule is paused or has ended.
    pub upcoming: Vec<Time>,
    /// The same times with the UTC offsets that the server has used, such as `2027-01-04T06:00:00+01:00`.
    pub upcoming_local: Vec<String>,
    /// Number of runs that wait for earlier runs to finish, including those of backfills.
    #[serde(default)]
    pub queued: u64,
    /// Total number of runs that were skipped because the previous run was still in progress.
    pub skipped: u64,
    /// Total number of runs that were missed because of an outage, or dropped from the queue.
    pub missed: u64,
    /// The most recent ranges of skipped and missed runs, newest first.
    pub gaps: Vec<ScheduleGap>,
}

/// The policy of a cron schedule for a run that is due while the previous one is in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScheduleOverlap {
    /// Skip the new run.
    Skip,
    /// Start the new run anyway.
    Allow,
    /// Start the new run once all earlier ones have finished.
    Queue,
}

/// Consecutive due times for which a cron schedule started no run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleGap {
    /// First due time.
    pub first: Time,
    /// Last due time.
    pub last: Time,
    /// Number of due times.
    pub count: u64,
    /// `runsSkipped` or `runsMissed`.
    pub kind: ScheduleProblemKind,
    /// Why no run started, as a clause such as `the previous run was still in progress`.
    pub reason: String,
}

/// A reason why a schedule doesn't start its runs as intended, with a fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleProblem {
    /// Type of the problem.
    pub kind: ScheduleProblemKind,
    /// Description of the problem.
    pub what: String,
    /// `what`, split into parts. Display these instead, because the text can contain user-supplied
    /// values.
    pub what_parts: Phrase,
    /// How to solve the problem.
    pub advice: String,
    /// `advice`, split into parts.
    pub advice_parts: Phrase,
}

/// Type of a schedule's problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScheduleProblemKind {
    /// The schedule is active but has lost its timer, so it won't run again until it is repaired.
    Stopped,
    /// The next run is overdue, usually because no worker supports schedules.
    Overdue,
    /// Runs are due but can't start, for example because their instance IDs are invalid.
    CannotStart,
    /// Runs are created but stay pending, usually because no worker has the orchestration.
    RunsPending,
    /// A cron schedule that should run every due time has recently dropped runs.
    RunsDropped,
    /// Runs are queued behind an earlier run, and are late.
    RunsLate,
    /// Runs are being skipped because an earlier run is still in progress.
    RunsSkipped,
    /// An interval schedule, or a cron schedule that skips overlapping runs, has recently missed runs.
    RunsMissed,
    /// A cron schedule and an interval schedule have the same ID. Use their entity IDs to change
    /// them.
    DuplicateId,
}

impl ScheduleProblemKind {
    /// Returns a short label for tables and badges.
    pub fn label(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Overdue => "overdue",
            Self::CannotStart => "cannot start",
            Self::RunsPending => "runs pending",
            Self::RunsDropped => "dropped runs",
            Self::RunsLate => "running late",
            Self::RunsSkipped => "skipping runs",
            Self::RunsMissed => "missed runs",
            Self::DuplicateId => "duplicate ID",
        }
    }
}

/// A type of change to a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScheduleOperation {
    /// Create the schedule.
    Create,
    /// Update its settings.
    Update,
    /// Pause it.
    Pause,
    /// Resume it.
    Resume,
    /// Delete it.
    Delete,
}

/// The result of a request to change a schedule.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScheduleChange {
    /// ID of the entity that stores the schedule.
    pub instance_id: String,
    /// Outcome of the change.
    pub outcome: ScheduleOutcome,
    /// Why the change was rejected, or what it is waiting for.
    pub reason: Option<String>,
    /// Describes an effect of the change that may be unintended.
    pub warning: Option<String>,
    /// The schedule after the change, without its runs. Present if the change was applied and the
    /// schedule still exists.
    pub schedule: Option<Schedule>,
}

/// The outcome of a change to a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScheduleOutcome {
    /// The change is stored durably and will be processed later.
    Queued,
    /// The change has taken effect.
    Applied,
    /// The change was processed and failed, so the schedule is unchanged.
    Rejected,
}

/// A request to run the past due times of a cron schedule.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackfillRequest {
    /// Start of the range, inclusive.
    pub from: Time,
    /// End of the range, inclusive. Default: `from`. The range can contain up to 1,000 due times.
    pub to: Option<Time>,
    /// Whether to also run due times that have no instance but may have run already. By default, such a request fails.
    pub allow_repeats: Option<bool>,
}

/// The result of a backfill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Backfilled {
    /// Instance IDs of the runs that were queued, earliest first.
    pub instance_ids: Vec<String>,
    /// Number of due times that were left out, because they already have a run or are queued.
    pub existing: u64,
}

/// The upcoming times of a cron expression.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CronPreview {
    /// The expression in English.
    pub description: String,
    /// IANA time zone in which the expression was evaluated.
    pub time_zone: String,
    /// The next run times, in order.
    pub upcoming: Vec<Time>,
    /// The same times with the UTC offsets that the server has used, such as `2027-01-04T06:00:00+01:00`.
    pub upcoming_local: Vec<String>,
}

/// An optional setting that an update can remove from a cron schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ScheduleSetting {
    /// The orchestration input.
    Input,
    /// The orchestration version.
    Version,
    /// The start time.
    StartAt,
    /// The end time.
    EndAt,
}

/// Schedule settings. A new schedule needs either `cron` or `intervalSeconds`, and can't switch
/// between them later. In an update, omitted settings are unchanged.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ScheduleRequest {
    /// Schedule ID. Required for a new schedule, and not allowed in an update.
    pub id: Option<String>,
    /// Name of the orchestration to start. Required for a new schedule.
    pub orchestration: Option<String>,
    /// Seconds between two runs of an interval schedule, at least 1.
    pub interval_seconds: Option<f64>,
    /// Cron expression with five fields, or six if the first is seconds.
    pub cron: Option<String>,
    /// IANA time zone of a cron schedule, such as `Europe/Berlin`. Default: `UTC`.
    pub time_zone: Option<String>,
    /// Orchestration input, as JSON text. Interval schedules in .NET can only pass a string: a JSON
    /// string is passed as its value, and any other text is passed as it is.
    pub input_text: Option<String>,
    /// Orchestration version. Only for cron schedules.
    pub version: Option<String>,
    /// Orchestration tags. An update replaces all tags. Only for cron schedules.
    pub tags: Option<BTreeMap<String, String>>,
    /// The policy of a cron schedule for a run that is due while the previous one is in progress.
    /// Default: `queue`. Setting `skip` discards the late runs that are queued, but not those of backfills.
    pub overlap: Option<ScheduleOverlap>,
    /// How late a cron schedule can still start a run, after an outage or behind an earlier run, in
    /// seconds. Default: 24 hours.
    pub catch_up_seconds: Option<f64>,
    /// Instance ID for all runs of an interval schedule. A run is skipped if the previous one has
    /// not finished. Default: the schedule ID and the time.
    pub orchestration_instance_id: Option<String>,
    /// Time of an interval schedule's first run (default: one interval after creation), or the time
    /// before which a cron schedule starts no runs.
    pub start_at: Option<Time>,
    /// Time after which no runs start. An interval schedule then deletes itself.
    pub end_at: Option<Time>,
    /// Whether an interval schedule runs immediately if `startAt` has passed.
    pub start_immediately_if_late: Option<bool>,
    /// Settings to remove from a cron schedule. The SDKs can't remove settings from interval
    /// schedules.
    pub clear: Option<Vec<ScheduleSetting>>,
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
