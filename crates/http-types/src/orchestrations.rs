//! Orchestration instances: search, details and changes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::json_text::JsonText;
use crate::{
    ActionPermit, ActivityHeartbeat, Cancellation, Failure, Heartbeat, LastError, Payload,
    RowAttention, Status, Time, WorkerRef,
};

/// One page of the instances that match a filter.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Orchestrations {
    /// Matching instances. The server examines a limited number of instances per page, so a page
    /// may contain few or no items and still have a `next` value.
    pub items: Vec<OrchestrationRow>,
    /// Value of `cursor` for the next page; absent on the last page.
    pub next: Option<String>,
    /// Time at which the data was read.
    pub as_of: Time,
    /// Time up to which instances were examined, in list order; present when `next` is.
    pub searched_to: Option<Time>,
    /// Order of the list: `-created`, `created`, `-ended` or `ended`.
    pub sort: Option<String>,
    /// The parsed filter, term by term.
    pub terms: Vec<Term>,
}

/// A filter term.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Term {
    /// Field that the term tests.
    pub field: Field,
    /// The term in filter syntax.
    pub text: String,
    /// The term as readable text.
    pub label: String,
    /// Present if the term may not have been interpreted as intended. Explains how to write it
    /// unambiguously. Batch jobs reject such a term.
    pub warning: Option<String>,
    /// Present if the term is an exclusion that matches none of the instances that the other terms select. Suggests a spelling
    /// that does, if there is one. Batch plans and new batch jobs check their first 32 exclusions. The first page of a list
    /// reports only likely misspellings.
    pub unmatched: Option<String>,
}

/// A field that filters can test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Field {
    /// Instance id.
    Id,
    /// Status of the instance.
    Status,
    /// Name of the orchestration.
    Name,
    /// Version of the orchestration.
    Version,
    /// A tag of the instance.
    Tag,
    /// Creation time.
    Created,
    /// Time at which the instance ended.
    Ended,
    /// Text in the error of a failed instance.
    Error,
    /// Text in the last error of a step that is being retried.
    #[serde(rename = "last-error")]
    LastError,
    /// Cause of a failed instance.
    Cause,
    /// Reason why the instance needs attention.
    Attention,
    /// Whether the instance has been canceled.
    Canceled,
    /// Time from the creation to the end, or until now.
    Duration,
    /// Text in the custom status.
    Custom,
    /// Text in the input.
    Input,
    /// Whether the instance has no parent.
    Root,
    /// Id of the parent instance.
    Parent,
}

/// An instance in a list.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OrchestrationRow {
    /// Instance ID.
    pub instance_id: String,
    /// Name of the orchestration.
    pub name: String,
    /// Version of the orchestration.
    pub version: Option<String>,
    /// Status of the instance.
    pub status: Status,
    /// Creation time.
    pub created_at: Time,
    /// Time of the last change.
    pub updated_at: Time,
    /// Time at which the instance ended.
    pub completed_at: Option<Time>,
    /// Earliest time at which the instance may start.
    pub scheduled_start: Option<Time>,
    /// Tags of the instance.
    pub tags: Option<BTreeMap<String, String>>,
    /// ID of the parent instance.
    pub parent: Option<String>,
    /// Beginning of the custom status.
    pub custom_status: Option<String>,
    /// Beginning of the error message, if the instance failed.
    pub failure: Option<String>,
    /// Beginning of the innermost error, if the instance failed. Without the `read` permission, only its type.
    pub cause: Option<String>,
    /// Type of that error. The server keeps it to redact `cause`, and does not send it.
    #[serde(skip)]
    pub error_type: Option<String>,
    /// Why the instance needs attention, if it does.
    pub attention: Option<RowAttention>,
    /// The most recent error of a step that the instance is retrying, from the first failure on.
    pub last_error: Option<LastError>,
    /// Present if the instance has been canceled, regardless of its status.
    pub cancellation: Option<Cancellation>,
}

/// An instance with its payloads.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Orchestration {
    /// The fields that also appear in instance lists.
    #[serde(flatten)]
    pub row: OrchestrationRow,
    /// Task hub of the instance.
    pub hub: String,
    /// ID of the current execution. Continue-as-new and restarts begin a new one.
    pub execution_id: String,
    /// Input of the orchestration.
    pub input: Option<Payload>,
    /// Output of the orchestration.
    pub output: Option<Payload>,
    /// Custom status, set by the orchestrator.
    pub custom_status_payload: Option<Payload>,
    /// Error of a failed instance.
    pub failure_details: Option<Failure>,
    /// The parent instance, its parent and so on, starting with the root.
    pub ancestors: Vec<Ancestor>,
    /// ID of the distributed trace.
    pub trace_id: Option<String>,
    /// When the current execution began, if the instance has continued as new. Absent if the
    /// history was too long to read.
    pub continued_at: Option<Time>,
    /// The most recent terminate, suspend, resume or rewind action. Absent if the history was too
    /// long to read.
    pub intervention: Option<Intervention>,
    /// Time at which retention deletes the instance.
    pub expires_at: Option<Time>,
    /// Partition that stores the instance.
    pub partition: u16,
    /// Number of events in the history.
    pub history_events: Option<u64>,
    /// Number of recorded rewinds, which the `rewinds` route lists. Absent if there are none.
    pub recorded_rewinds: Option<u32>,
    /// External events that a finished instance has not processed. Absent if there are none.
    pub late_events: Option<LateEvents>,
    /// The running activities that have sent a heartbeat, among the first 200 open ones. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub heartbeats: Vec<ActivityHeartbeat>,
    /// `true` on a development server that skips time while clients wait on the `completion` route. Otherwise absent.
    pub skips_time: Option<bool>,
    /// Actions that the instance currently allows.
    pub actions: Actions,
    /// CLI command that shows the instance.
    pub cli: String,
}

/// The external events that were waiting when an instance finished, or were sent to it afterward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LateEvents {
    /// Number of events that are kept for a rewind.
    pub kept: u64,
    /// Their numbers by name. Covers at most 20 names and 5,000 events per instance.
    #[serde(default)]
    pub names: BTreeMap<String, u64>,
}

impl LateEvents {
    /// Returns the sum of several sets of events; `None` if it is empty.
    pub fn sum(all: impl IntoIterator<Item = Self>) -> Option<Self> {
        let sum = all.into_iter().reduce(|mut sum, more| {
            sum.kept += more.kept;
            for (name, count) in more.names {
                *sum.names.entry(name).or_default() += count;
            }
            sum
        });
        sum.filter(|it| it.kept > 0)
    }
}

/// A change made to an instance from outside its code.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Intervention {
    /// The action that was taken.
    pub action: InterventionAction,
    /// Time of the request.
    pub at: Time,
    /// The user or API key that made the change; absent if the caller was not authenticated, or if
    /// the change was propagated from a parent.
    pub by: Option<String>,
    /// Beginning of the reason that the caller gave.
    pub reason: Option<String>,
}

/// The kind of an intervention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum InterventionAction {
    /// The instance was terminated.
    Terminated,
    /// It was suspended.
    Suspended,
    /// It was resumed.
    Resumed,
    /// It was rewound.
    Rewound,
}

/// An ancestor of an instance.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Ancestor {
    /// ID of the ancestor.
    pub instance_id: String,
    /// Name of its orchestration; absent if it was purged.
    pub name: Option<String>,
    /// Status of the ancestor; absent if it was purged.
    pub status: Option<Status>,
}

/// Actions that an instance currently allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Actions {
    /// Suspend the instance.
    pub suspend: ActionPermit,
    /// Resume the suspended instance, or withdraw a cancellation that is ignored or deferred.
    pub resume: ActionPermit,
    /// Cancel the instance, so that its code can clean up.
    #[serde(default)]
    pub cancel: ActionPermit,
    /// Terminate the instance.
    pub terminate: ActionPermit,
    /// Start the orchestration again with the same input.
    pub restart: ActionPermit,
    /// Rewind the failed instance to the state before its failure.
    pub rewind: ActionPermit,
    /// Rewind the failed, completed or terminated instance with `reopen`.
    #[serde(default)]
    pub reopen: ActionPermit,
    /// Send an external event to the instance.
    pub raise_event: ActionPermit,
    /// Delete the finished instance.
    pub purge: ActionPermit,
    /// Skip the delay before a step's next attempt, or offer parked work to workers.
    #[serde(default)]
    pub retry: ActionPermit,
}

/// Number of instances by status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatusCounts {
    /// Time of the count.
    pub as_of: Time,
    /// Total number of instances.
    pub total: u64,
    /// Number of instances by status. Statuses without instances are omitted.
    pub by_status: BTreeMap<Status, u64>,
}

/// Names in use, for autocompletion. They come from work item filters, queued work and recent
/// instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Names {
    /// Names of orchestrations.
    pub orchestrations: Vec<Name>,
    /// Names of activities.
    pub activities: Vec<Name>,
    /// Names of entities.
    pub entities: Vec<Name>,
}

/// A name in use, with its versions.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Name {
    /// The name.
    pub name: String,
    /// Known versions.
    pub versions: Option<Vec<String>>,
}

/// A request to start an orchestration.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StartRequest {
    /// Name of the orchestration.
    pub name: String,
    /// Instance ID; generated if absent.
    pub instance_id: Option<String>,
    /// Version of the orchestration.
    pub version: Option<String>,
    /// Input as any JSON value.
    #[schema(value_type = Option<Object>)]
    pub input: Option<JsonText>,
    /// Input as text, passed through unchanged. Use instead of `input`.
    pub input_text: Option<String>,
    /// Time at which the orchestration starts; immediately if absent.
    pub scheduled_start: Option<Time>,
    /// Tags of the instance.
    pub tags: Option<BTreeMap<String, String>>,
    /// Whether to replace an instance with the same ID if it has finished. By default, the request fails
    /// with `already_exists` for any existing instance.
    pub replace_finished: Option<bool>,
    /// Whether to replace an instance with the same ID even if it is running. Cannot be combined with
    /// `replaceFinished`.
    pub replace: Option<bool>,
}

/// ID of the instance that a request created or changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceRef {
    /// Instance ID.
    pub instance_id: String,
}

/// A request to send an external event.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RaiseEventRequest {
    /// Name of the event. `longhaul.cancel` cancels the instance, and needs the `manage` permission.
    pub name: String,
    /// Payload as any JSON value.
    #[schema(value_type = Option<Object>)]
    pub input: Option<JsonText>,
    /// Payload as text, passed through unchanged. Use instead of `input`.
    pub input_text: Option<String>,
    /// Whether a failed instance should keep the event until it is rewound. Otherwise, a request
    /// for a failed instance is rejected. Default: `false`.
    pub keep_for_rewind: Option<bool>,
}

/// A request with an optional reason.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReasonRequest {
    /// Reason, stored in the history.
    pub reason: Option<String>,
    /// Only for `rewind`: name of an activity or sub-orchestration. Its first call and all later steps run again. Default:
    /// only the steps that failed.
    pub from: Option<String>,
    /// With `rewind` and `from`: number of the call to start from, counting from 1. That call runs again, along with the steps that
    /// started after it finished. Steps that ran in parallel with it keep their results.
    pub call: Option<u32>,
    /// Like `call`, but selects the last call with that name that failed.
    pub failed_call: Option<bool>,
    /// With `rewind`: whether to drop the late events instead of delivering them. With `from`, also removes the external events that
    /// arrived after that step. Default: `false`.
    pub drop_events: Option<bool>,
    /// With `rewind`: whether to run only the failed steps again even if the code went on after the failure. Set this if those later
    /// steps undid nothing. Cannot be combined with `from`. Default: `false`.
    pub only_failed: Option<bool>,
    /// With `rewind`: whether completed and terminated instances can be rewound. A completed one also needs `from`. Default: `false`.
    pub reopen: Option<bool>,
    /// With `rewind`: reject the request unless this is still the instance's execution ID. Use it with `reopen`, so that a repeated
    /// request cannot reopen the instance twice.
    pub execution_id: Option<String>,
}

/// A request to terminate an instance.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminateRequest {
    /// Reason for terminating, which becomes the instance's output.
    pub reason: Option<String>,
    /// Whether to terminate its sub-orchestrations too. Default: `true`.
    pub recursive: Option<bool>,
}

/// A request to restart an instance.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestartRequest {
    /// Whether the new instance gets a new ID. Default: `true`. With `false`, it replaces the old
    /// instance, which must have ended. A run of a cron schedule always keeps its ID, which contains
    /// its due time, so `true` is rejected for it.
    pub new_instance_id: Option<bool>,
}

/// A request to purge an instance.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PurgeRequest {
    /// Whether to delete its sub-orchestrations too. Default: `false`.
    pub recursive: Option<bool>,
}

/// Result of a purge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Purged {
    /// ID of the purged instance.
    pub instance_id: String,
    /// Number of deleted instances, including this one.
    pub deleted: u64,
}

/// A sub-orchestration.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChildRow {
    /// ID of the sub-orchestration.
    pub instance_id: String,
    /// `eventId` of the history event that created it.
    pub task_id: i32,
    /// Name of the orchestration.
    pub name: String,
    /// Version of the orchestration.
    pub version: Option<String>,
    /// Status; absent if the sub-orchestration was purged or is not created yet.
    pub status: Option<Status>,
    /// Creation time.
    pub created_at: Option<Time>,
    /// Time at which it ended.
    pub completed_at: Option<Time>,
    /// Beginning of the error message, if it failed.
    pub failure: Option<String>,
    /// Whether it may have sub-orchestrations of its own.
    pub may_have_children: bool,
}

/// Pending work of an instance.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pending {
    /// Time at which the data was read.
    pub as_of: Time,
    /// The orchestrator's next turn, if one is due, followed by the activities, timers and
    /// sub-orchestrations that have no result yet.
    pub items: Vec<PendingItem>,
    /// Number of additional items that are not listed.
    pub more: Option<u64>,
}

/// An item of pending work.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PendingItem {
    /// Kind of item.
    pub kind: PendingKind,
    /// `eventId` of the history event that created it.
    pub task_id: Option<i32>,
    /// Name of the orchestration or activity.
    pub name: Option<String>,
    /// Version of the activity.
    pub version: Option<String>,
    /// State of the item.
    pub state: PendingState,
    /// Time at which it was queued, leased or first held.
    pub since: Option<Time>,
    /// `true` if the partition's leader changed while a worker held the item. In that case, the
    /// lease began before `since`.
    pub taken_over: Option<bool>,
    /// `true` if a worker may have received this activity before `since`, because the activity was
    /// requeued or was waiting when the partition's leader changed.
    pub redelivered: Option<bool>,
    /// Time at which the timer fires, or at which the item is offered to workers again.
    pub until: Option<Time>,
    /// Number of the current delivery attempt; absent for the first one.
    pub attempt: Option<u32>,
    /// Worker that holds the lease.
    pub worker: Option<WorkerRef>,
    /// The latest heartbeat of a running activity.
    pub heartbeat: Option<Heartbeat>,
    /// ID of the sub-orchestration.
    pub instance_id: Option<String>,
}

/// Kind of pending work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PendingKind {
    /// The next turn of the orchestrator.
    Turn,
    /// An activity.
    Activity,
    /// A timer.
    Timer,
    /// A sub-orchestration.
    Child,
}

/// State of pending work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PendingState {
    /// The work item waits for a worker.
    Queued,
    /// The work item is leased to a worker.
    AtWorker,
    /// A worker returned the work item or was lost. It is offered again later.
    Delayed,
    /// This happened too often in a row, so the work item is retried only rarely.
    Parked,
    /// The deployed code cannot run the work item, so it is held until a worker with matching code
    /// connects.
    Held,
    /// The timer is not due yet.
    Armed,
    /// The sub-orchestration has not ended.
    Running,
}
