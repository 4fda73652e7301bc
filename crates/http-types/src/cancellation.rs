//! Cancellation of instances: the request, its effect, and the record that it leaves.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Phrase, StepKind, Time};

/// A request to cancel an instance and its sub-orchestrations.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CancelRequest {
    /// Reason for canceling. The code receives it in the event `longhaul.cancel`, and it becomes the output of an instance that
    /// ends as `Terminated`.
    pub reason: Option<String>,
    /// Whether to fail the open calls even if the code has caught an earlier failure, and so may be compensating for it.
    /// Default: `false`.
    pub force: Option<bool>,
    /// Whether to return only the plan, without changing anything. Default: `false`.
    pub dry_run: Option<bool>,
}

/// The effect of a cancellation, according to the state of the instance just before the request.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CancelPlan {
    /// Instance ID.
    pub instance_id: String,
    /// Machine-readable effect.
    pub effect: CancelEffect,
    /// The effect as text, including any further step that it needs.
    pub summary: String,
    /// `summary`, split into parts. Display these instead, because the text can contain user-supplied values.
    #[serde(default, skip_serializing_if = "Phrase::is_empty")]
    pub summary_parts: Phrase,
    /// The calls that the instance is waiting for. Calls of sub-orchestrations are not included.
    pub calls: Vec<OpenCall>,
    /// Number of additional calls that are not listed.
    pub more: Option<u64>,
}

/// The way in which a cancellation affects an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CancelEffect {
    /// The instance has not started, so it ends immediately.
    Ends,
    /// Its calls fail once they have stopped running, and then its code can clean up.
    FailsCalls,
    /// It waits for something that cannot be interrupted, such as a lock. The cancellation takes effect afterward.
    Later,
    /// It waits only for timers and events, which cannot fail. Unless its code listens for the event `longhaul.cancel`, it stops
    /// without cleaning up, and needs attention.
    NeedsListener,
    /// Its code may be compensating for an earlier failure, so it keeps running. Use `force` to fail its calls anyway.
    Deferred,
    /// It has finished, so only the activities and sub-orchestrations that it has left are canceled. Its status stays the same.
    StopsLeftWork,
    /// It has already been canceled, so the request changes nothing, except that `force` reaches the sub-orchestrations that it is
    /// waiting for.
    Unchanged,
}

/// A call that an instance is waiting for.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenCall {
    /// Kind of call.
    pub kind: StepKind,
    /// Name of the activity, sub-orchestration or entity operation.
    pub name: String,
    /// ID of the sub-orchestration or entity.
    pub instance_id: Option<String>,
    /// The effect of the cancellation on this call.
    pub outcome: CallOutcome,
}

/// The way in which a cancellation affects a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CallOutcome {
    /// It is not running, so it fails right away and is not started.
    Dropped,
    /// It may be running, so it fails after it has returned.
    Awaited,
    /// The sub-orchestration is canceled too, and the call fails after it has finished.
    Canceled,
    /// It runs and keeps its result.
    Kept,
}

/// The cancellation of an instance.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cancellation {
    /// Progress of the cancellation.
    pub state: CancellationState,
    /// Time of the request.
    pub at: Time,
    /// The user or API key that made the request; absent if the caller was not authenticated.
    pub by: Option<String>,
    /// Beginning of the reason that the caller gave. Absent in search results, and without the `read` permission.
    pub reason: Option<String>,
}

/// Progress of a cancellation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CancellationState {
    /// The instance is waiting for its calls to stop running, or for something that cannot be interrupted.
    Stopping,
    /// Its code has been told, and is still running.
    CleaningUp,
    /// Its code may be compensating for an earlier failure, so it keeps running.
    Deferred,
    /// Its code did not react, so it gets no further turns.
    Ignored,
    /// The instance has finished. Its status tells how.
    Finished,
}
