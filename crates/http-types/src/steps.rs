//! The steps of an instance, each with its attempts.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{StepKind, Time};

/// The tag with the name under which an instance or a step is shown. Source: Azure's dashboard.
pub const DISPLAY_NAME_TAG: &str = "durabletask.displayName";

/// The steps of an instance's current execution.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Steps {
    /// Time at which the data was read.
    pub as_of: Time,
    /// ID of the execution.
    pub execution_id: String,
    /// The steps in the order of their first attempts.
    pub items: Vec<RunStep>,
    /// `index` of the step whose error caused the instance to fail. Absent if the instance has not
    /// failed, or failed in its own code.
    pub failed_step: Option<u64>,
}

/// A step and all its attempts. SDKs do not report retries, so a call with the same name and input
/// as a failed call counts as a retry.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunStep {
    /// Position of the step's first event in the history.
    pub index: u64,
    /// `eventId` of the event at `index`; absent if the orchestrator did not cause it.
    pub number: Option<i32>,
    /// Kind of step.
    pub kind: StepKind,
    /// Name of the activity, sub-orchestration, operation or event, or the entities of a lock. Empty for other kinds.
    pub name: String,
    /// Its number among the calls with this name, starting at 1. Pass it as `call` to rewind from this step. Absent if a rewind cannot
    /// start here.
    pub call: Option<u32>,
    /// Value of the step's `durabletask.displayName` tag.
    pub display_name: Option<String>,
    /// Beginning of the step's input.
    pub input: Option<String>,
    /// State of the step's last attempt.
    pub state: StepState,
    /// Time at which the timer or the next attempt is due.
    pub due_at: Option<Time>,
    /// The step's attempts, oldest first. There is always at least one.
    pub attempts: Vec<Attempt>,
}

/// State of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StepState {
    /// It has no result yet.
    Pending,
    /// It has failed, and a timer is running that seems to be the pause before its next attempt.
    BackingOff,
    /// It has a result.
    Completed,
    /// It has failed, and was not tried again.
    Failed,
    /// The instance has ended without its result.
    Abandoned,
}

/// One attempt of a step.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Attempt {
    /// Position of the event that scheduled the attempt.
    pub index: u64,
    /// `eventId` of the event at `index`.
    pub task_id: Option<i32>,
    /// Time at which the orchestrator scheduled the step.
    pub scheduled_at: Time,
    /// Time at which a worker received the activity, if it is known.
    pub started_at: Option<Time>,
    /// `true` if a worker may have received the activity before `startedAt`, in which case not all
    /// of the time until then was queue time.
    pub redelivered: Option<bool>,
    /// Position of the attempt's result event.
    pub result_index: Option<u64>,
    /// Time of the result event.
    pub ended_at: Option<Time>,
    /// Beginning of the innermost error, if the attempt failed.
    pub failure: Option<String>,
    /// ID of the worker that sent the activity's result, or its IP address if it sent no ID. Absent if it was not recorded.
    pub worker: Option<String>,
    /// Task queue of the activity. Absent if it was not recorded.
    pub queue: Option<String>,
    /// ID of the sub-orchestration or entity.
    pub instance_id: Option<String>,
}

/// The step where a failure originated.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedStep {
    /// ID of the instance that contains the step.
    pub instance_id: String,
    /// `index` of the step.
    pub index: u64,
    /// `number` of the step.
    pub number: Option<i32>,
    /// Kind of step. It is a sub-orchestration if the sub-orchestration failed in its own code or
    /// can no longer be read.
    pub kind: StepKind,
    /// Name of the activity, sub-orchestration or operation.
    pub name: String,
    /// Value of the step's `durabletask.displayName` tag.
    pub display_name: Option<String>,
    /// Beginning of the step's input.
    pub input: Option<String>,
    /// Number of attempts.
    pub attempts: u64,
    /// Beginning of the last attempt's innermost error.
    pub failure: Option<String>,
    /// The worker that ran the last attempt.
    pub worker: Option<String>,
}

/// A request to retry immediately.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RetryRequest {
    /// Whether to also fire a timer that follows a failure but does not match a retry policy's
    /// delays. The code may have handled that failure and be waiting for something else. Default:
    /// `false`.
    pub force: Option<bool>,
    /// Task ID of the running activity to redeliver, which may then run twice.
    /// Nothing else is retried. Requires `force`.
    pub task: Option<i32>,
    /// Whether to also have a worker replay the instance, even if it has no new events. This resumes
    /// an instance that stalled under code that has since been rolled back. Default: `false`.
    pub replay: Option<bool>,
    /// Whether to give up on the work that is held because of a code mismatch. Only that work is retried, and it fails if the
    /// worker's code still does not match. Cannot be combined with `force` or `replay`. Default: `false`.
    pub no_hold: Option<bool>,
}

/// A request to retry an entity's operations immediately.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EntityRetryRequest {
    /// Whether to give up on the operations that are held because of a code mismatch. They fail if the worker that gets them does
    /// not know the entity either. Default: `false`.
    pub no_hold: Option<bool>,
}

/// Result of a request to retry immediately.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Retried {
    /// ID of the instance or entity.
    pub instance_id: String,
    /// Number of steps whose retry delay was skipped.
    pub steps: u64,
    /// Number of parked work items that were offered to workers.
    pub parked: u64,
    /// Number of work items that were held because of a code mismatch and are delivered again. Absent if there were none.
    pub mismatched: Option<u64>,
    /// Number of running activities that were taken from their workers. Absent if there were none.
    pub redelivered: Option<u64>,
    /// `true` if these items fail on another mismatch, instead of being held again. Absent otherwise.
    pub no_hold: Option<bool>,
    /// `true` if a replay was requested and is now waiting for a worker. Absent otherwise.
    pub replay: Option<bool>,
}
