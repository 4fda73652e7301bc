//! Batch jobs: the server applies one action to many instances.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{BatchRewinds, OrchestrationRow, Status, Term, Time};

/// An action that a batch job applies to each instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BatchAction {
    /// Suspend the instances.
    Suspend,
    /// Resume suspended instances.
    Resume,
    /// Cancel the instances, so that their code can clean up.
    Cancel,
    /// Terminate the instances.
    Terminate,
    /// Start ended instances again with the same inputs.
    Restart,
    /// Rewind failed instances to the state before their failure.
    Rewind,
    /// Delete ended instances.
    Purge,
    /// End the pauses of steps that fail again and again, and offer parked and held work.
    Retry,
}

impl BatchAction {
    /// Returns whether the action makes code run, so that the outcome for an instance is known only when it has finished.
    #[must_use]
    pub fn has_outcome(self) -> bool {
        matches!(self, Self::Cancel | Self::Restart | Self::Rewind)
    }

    /// Returns the name used in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Suspend => "suspend",
            Self::Resume => "resume",
            Self::Cancel => "cancel",
            Self::Terminate => "terminate",
            Self::Restart => "restart",
            Self::Rewind => "rewind",
            Self::Purge => "purge",
            Self::Retry => "retry",
        }
    }
}

/// A request to apply one action to many instances.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BatchRequest {
    /// Action to apply.
    pub action: BatchAction,
    /// Reason, stored in the history of each instance.
    pub reason: Option<String>,
    /// Whether the action also applies to sub-orchestrations. Default: `true` for `terminate`, `false` for `purge`.
    /// Other actions ignore it.
    pub recursive: Option<bool>,
    /// Filter that selects the instances, in the same syntax as for listing instances.
    pub q: Option<String>,
    /// Time of the list or plan that you reviewed. Relative times in the filter are measured from
    /// this time. Instances created later are not changed, and `restart`, `rewind` and `purge` also
    /// skip instances that finished later. Default and maximum: now.
    pub as_of: Option<Time>,
    /// The `eligible` count from the plan that you reviewed. The request is rejected if more
    /// instances are eligible now, or if there are too many matches to count.
    pub at_most: Option<u64>,
    /// Whether to exclude sub-orchestrations, unless the filter has a `root` or `parent` term.
    pub root: Option<bool>,
    /// Time zone for dates and local times in the filter, such as `Europe/Berlin`. Default: UTC.
    pub zone: Option<String>,
    /// For `restart`: whether to start new instances and keep the old ones and their histories.
    /// Default: `true`. If `false`, each finished instance is replaced.
    pub new_instance_ids: Option<bool>,
    /// For `rewind`: name of the activity or sub-orchestration from which all steps run again. Instances that have not
    /// called it are skipped.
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
    /// With `rewind`: whether completed and terminated instances can be rewound. A completed one also needs `from`. A filter must
    /// name the status, as in `status:terminated`. Default: `false`.
    pub reopen: Option<bool>,
    /// For `retry`: whether to give up on work that is held because of a code mismatch. Only that work is retried, and it fails if the
    /// worker's code still does not match. Instances without such work are skipped. Default: `false`.
    pub no_hold: Option<bool>,
    /// For `retry`: whether to fire every timer that follows a failure, even if it is not known to be a retry backoff. Steps that
    /// have failed only once or twice usually need this. For `cancel`: whether to fail the open calls even if the code may be
    /// compensating for an earlier failure. Default: `false`.
    pub force: Option<bool>,
    /// IDs of the instances, instead of a filter; at most 1,000.
    pub instance_ids: Option<Vec<String>>,
    /// Whether to return only a plan, without changing anything.
    pub dry_run: Option<bool>,
    /// Name of the task hub. Required with a filter, to confirm that the job runs in the intended hub.
    pub confirm: Option<String>,
}

/// Result of a dry run: the instances that a batch job would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BatchPlan {
    /// Time of the selection. A job with this `asOf` excludes instances that were created or
    /// finished after the plan.
    #[serde(rename = "asOf", skip_serializing_if = "Option::is_none")]
    pub as_of: Option<Time>,
    /// Number of instances that match.
    pub matches: u64,
    /// Whether all matches were counted. If `false`, `matches` and `eligible` are lower bounds.
    pub complete: bool,
    /// Number of matching instances whose current status allows the action.
    pub eligible: u64,
    /// Up to 10 matching instances: the newest if selected by a filter, otherwise the first listed.
    pub sample: Vec<OrchestrationRow>,
    /// The parsed filter, term by term.
    pub terms: Vec<Term>,
    /// Listed IDs that match no instance. Absent if there are none.
    #[serde(rename = "notFound", default, skip_serializing_if = "Vec::is_empty")]
    pub not_found: Vec<String>,
    /// For `rewind`: the steps that would run again, and warnings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rewinds: Option<BatchRewinds>,
}

/// A batch job.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Batch {
    /// ID of the job.
    pub id: String,
    /// Task hub of the instances.
    pub hub: String,
    /// The caller that created the job. The job runs with this caller's permissions.
    pub created_by: Option<String>,
    /// Action that the job applies.
    pub action: BatchAction,
    /// Reason given for the action.
    pub reason: Option<String>,
    /// Whether the action also applies to sub-orchestrations.
    pub recursive: Option<bool>,
    /// For `restart`: whether new instances are started, instead of replacing the old ones.
    pub new_instance_ids: Option<bool>,
    /// For `rewind`: name of the activity or sub-orchestration from which all steps run again. Instances that have not
    /// called it are skipped.
    pub from: Option<String>,
    /// For `rewind`: number of the call to start from.
    pub call: Option<u32>,
    /// For `rewind`: `true` if the job starts from the last failed call of `from`.
    pub failed_call: Option<bool>,
    /// For `rewind`: `true` if the job drops the late events, and those that arrived after the step `from`.
    pub drop_events: Option<bool>,
    /// For `rewind`: `true` if the job runs only the failed steps again even if the code went on after the failure.
    pub only_failed: Option<bool>,
    /// For `rewind`: `true` if the job also rewinds completed or terminated instances.
    pub reopen: Option<bool>,
    /// For `retry`: `true` if the job gives up on held work. Absent otherwise.
    pub no_hold: Option<bool>,
    /// For `retry`: `true` if the job fires every timer that follows a failure. For `cancel`: `true` if it also interrupts
    /// compensation. Absent otherwise.
    pub force: Option<bool>,
    /// Parsed filter that selects the instances; absent if they were listed by ID.
    pub terms: Option<Vec<Term>>,
    /// Number of instances that were listed by ID; absent if a filter selects them.
    pub instance_ids: Option<u64>,
    /// State of the job.
    pub state: BatchState,
    /// Time at which the job was created.
    pub created_at: Time,
    /// Time at which the job last made progress.
    pub updated_at: Time,
    /// Time at which the job ended.
    pub ended_at: Option<Time>,
    /// Number of matching instances when the job was created; absent if they were not all counted.
    pub expected: Option<u64>,
    /// Number of instances that were changed.
    pub done: u64,
    /// Number of instances that were skipped because their status did not allow the action.
    pub skipped: u64,
    /// Number of instances that were not changed because of an error. Instances that fail after the change are in `outcome`.
    pub failed: u64,
    /// Number of expected instances that no longer matched when the job reached them. Absent until
    /// the job completes, or if there are none.
    pub unmatched: Option<u64>,
    /// For `rewind`: number of sub-orchestrations in `unmatched` that had already been rewound
    /// along with a selected parent.
    pub with_parent: Option<u64>,
    /// `true` if the job may have changed more instances than `done` reports, because it was
    /// interrupted by a cancellation or a node stopping.
    pub interrupted: Option<bool>,
    /// Error that caused the job itself to fail.
    pub error: Option<String>,
    /// Current state of the instances, once a cancel, rewind or restart job has finished. Lists include it
    /// for the newest jobs, up to about 10,000 instances. Absent if the instances cannot be read
    /// within 2 seconds.
    pub outcome: Option<BatchOutcomeCounts>,
}

/// The instances that a batch job changed or started, counted by current status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchOutcomeCounts {
    /// Time at which the data was read.
    pub as_of: Time,
    /// Number of instances whose state is tracked. Only the first 10,000 are tracked.
    pub followed: u64,
    /// Number of tracked instances by current status.
    pub by_status: BTreeMap<Status, u64>,
    /// Number of tracked instances that have been purged.
    pub gone: u64,
}

/// State of a batch job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum BatchState {
    /// The job is processing instances.
    Running,
    /// The job has processed all instances.
    Completed,
    /// A user canceled the job.
    Canceled,
    /// The job itself failed, see `error`.
    Failed,
}

/// The batch jobs of a task hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BatchList {
    /// At most 100 jobs, newest first.
    pub items: Vec<Batch>,
}

/// The instances that a batch job did not change.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BatchFailures {
    /// The first 200 unchanged instances.
    pub items: Vec<BatchFailure>,
    /// Number of additional instances that are not listed.
    pub more: Option<u64>,
}

/// The current state of the instances that a batch job changed or started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchOutcome {
    /// Time at which the data was read.
    pub as_of: Time,
    /// Number of instances that the job has changed or started so far.
    pub changed: u64,
    /// `true` if the job may have changed additional instances. See the job's `interrupted` field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interrupted: Option<bool>,
    /// Number of these instances whose state is tracked. Only the first 10,000 are tracked.
    pub followed: u64,
    /// Number of tracked instances by current status.
    pub by_status: BTreeMap<Status, u64>,
    /// Number of tracked instances that have been purged.
    pub gone: u64,
    /// Up to 200 instances that have not completed, with failed instances listed first.
    pub items: Vec<OrchestrationRow>,
}

impl BatchOutcome {
    /// Returns the counts without the instances.
    #[must_use]
    pub fn counts(&self) -> BatchOutcomeCounts {
        BatchOutcomeCounts {
            as_of: self.as_of,
            followed: self.followed,
            by_status: self.by_status.clone(),
            gone: self.gone,
        }
    }
}

/// An instance that a batch job did not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchFailure {
    /// ID of the instance.
    pub instance_id: String,
    /// `true` if the status of the instance did not allow the action, `false` if the action failed.
    pub skipped: bool,
    /// Reason why the instance was not changed.
    pub reason: String,
}
