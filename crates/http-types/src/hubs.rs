//! Task hubs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Pause, Status, StatusCounts, Time};

/// Metrics for a task hub.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HubSummary {
    /// Name of the task hub.
    pub name: String,
    /// Number of work items waiting for a worker.
    pub queued: u64,
    /// Number of work items that are leased to workers.
    pub out: u64,
    /// Number of parked work items, which are retried only occasionally because they failed to
    /// complete too many times in a row.
    pub parked: u64,
    /// Number of work items held back by a limit or a pause, which `queued` does not include.
    #[serde(default)]
    pub held: u64,
    /// Number of connected worker streams.
    pub workers: u64,
    /// Number of instances by status, as of the last count; absent if they have not been counted yet.
    pub counts: Option<StatusCounts>,
}

/// A task hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Hub {
    /// Metrics for the task hub.
    #[serde(flatten)]
    pub summary: HubSummary,
    /// How long finished instances are kept.
    pub retention: Retention,
    /// Maximum size of one payload in this task hub.
    #[serde(rename = "payloadBytes", skip_serializing_if = "Option::is_none")]
    pub payload_bytes: Option<u64>,
    /// How the task hub handles work that the deployed code cannot run.
    #[serde(rename = "onCodeMismatch", skip_serializing_if = "Option::is_none")]
    pub on_code_mismatch: Option<OnCodeMismatch>,
    /// `true` if `onCodeMismatch` was set for this task hub. Absent if it comes from the nodes' configuration.
    #[serde(
        rename = "overridesOnCodeMismatch",
        skip_serializing_if = "Option::is_none"
    )]
    pub overrides_on_code_mismatch: Option<bool>,
    /// Whether task hubs can be created and deleted by a caller with the required permissions.
    pub manageable: bool,
    /// Present while the task hub is paused and dispatches no work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<Pause>,
    /// The task hub's clock. Present only on a development server that skips time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock: Option<HubClock>,
}

/// The clock that a task hub's orchestrations see on a development server that skips time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubClock {
    /// Current time of the task hub.
    pub now: Time,
    /// Milliseconds by which the clock is ahead of the real time.
    pub offset_ms: u64,
}

/// A request to move a task hub's clock forward.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClockAdvance {
    /// How far to move the clock, such as `47h` or `30days`.
    pub by: String,
    /// Whether to jump to the target immediately, even while work is in progress. By default, the clock stops at each timer
    /// until the task hub is idle.
    #[serde(default)]
    pub no_wait: bool,
    /// How much real time the request may take, such as `2min`. Default: 30 seconds.
    pub timeout: Option<String>,
}

/// The way in which a task hub handles nondeterminism, and unknown orchestrations, activities and entities.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnCodeMismatch {
    /// The work fails.
    Fail,
    /// The work is held until a worker with matching code runs it.
    Hold,
}

/// Retention of finished instances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Retention {
    /// The retention rules, described in a sentence.
    pub description: String,
    /// Retention period by final status. Instances whose status is not listed are kept until
    /// purged.
    pub by_status: BTreeMap<Status, RetentionAge>,
    /// Where the rules are defined.
    pub origin: String,
}

/// A retention period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetentionAge {
    /// Seconds between the end of an instance and its deletion.
    pub seconds: u64,
    /// The retention period as text, such as `30d`.
    pub text: String,
}

/// All task hubs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HubList {
    /// Task hubs, sorted by name.
    pub items: Vec<Hub>,
    /// Whether a task hub is created automatically when an application first uses its name.
    pub dynamic: bool,
}

/// A request to create a task hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HubCreation {
    /// Name of the new task hub. It can contain letters, digits, `-`, `_` and `.`.
    pub name: String,
}

/// A request to change a task hub's settings. Omitted settings are unchanged. The value `default`
/// reverts a setting to the nodes' configuration.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HubChange {
    /// Maximum size of one payload, such as `16MiB`.
    pub payload_limit: Option<String>,
    /// How long finished instances are kept, such as `7days`. Use `never` to keep them
    /// indefinitely.
    pub retention: Option<String>,
    /// How to handle work that the deployed code cannot run: `fail`, or `hold` to keep it until a worker with matching code
    /// connects. Changing to `fail` also delivers the held work again, and applies its failures.
    pub on_code_mismatch: Option<String>,
    /// Name of the task hub. Required if a shorter `retention` would delete instances immediately. Without it, the server counts
    /// them, and rejects the request.
    pub confirm: Option<String>,
}

/// Confirmation of a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Confirmation {
    /// Name of the task hub to delete, repeated to prevent mistakes.
    pub confirm: String,
}
