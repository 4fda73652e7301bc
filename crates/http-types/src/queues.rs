//! Task queues.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Phrase, Time, WorkerRef};

/// Task queue settings. In a request, only the included fields change, and `null` removes a
/// setting.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QueueSettings {
    /// Names of the activities in the task queue. A trailing `*` matches a prefix.
    pub activities: Option<Vec<String>>,
    /// Names of the orchestrations in the task queue, which also covers their activities.
    pub orchestrations: Option<Vec<String>>,
    /// Names of the entities in the task queue.
    pub entities: Option<Vec<String>>,
    /// Maximum dispatch rate for turns, activities and entity operations, such as `100/s`, `30/m`
    /// or `500/h`.
    pub rate: Option<String>,
    /// Maximum number of items dispatched in one burst. Default: 10% of the per-second rate, but at
    /// least 1.
    pub burst: Option<u32>,
    /// Maximum number of activities and entity batches running concurrently across the cluster.
    pub concurrency: Option<u32>,
    /// Maximum number of instances in progress.
    pub instances: Option<u32>,
    /// How to divide work into tenants, which are served in rotation: `tag:NAME`,
    /// `id-prefix:SEPARATOR` or `instance`.
    pub tenant: Option<String>,
    /// Maximum dispatch rate per tenant.
    #[serde(alias = "tenant_rate")]
    pub tenant_rate: Option<String>,
    /// Maximum number of activities and entity batches running concurrently per tenant.
    #[serde(alias = "tenant_concurrency")]
    pub tenant_concurrency: Option<u32>,
    /// Maximum number of instances in progress per tenant.
    #[serde(alias = "tenant_instances")]
    pub tenant_instances: Option<u32>,
    /// Settings for individual tenants, by tenant name.
    pub tenants: Option<BTreeMap<String, TenantSettings>>,
    /// Priority, from 1 (highest) to 5. Default: 3.
    pub priority: Option<u32>,
    /// How long an activity can run on a worker before it fails, such as `2m`.
    pub timeout: Option<String>,
    /// How long an activity can run without sending a heartbeat before it fails, such as `1m`.
    #[serde(alias = "heartbeat_timeout")]
    pub heartbeat_timeout: Option<String>,
    /// An activity fails once it has been lost or abandoned this many times in a row.
    #[serde(alias = "max_deliveries")]
    pub max_deliveries: Option<u32>,
    /// Whether its activities run and keep their results even if their instance is canceled. Default: `false`.
    pub uncancelable: Option<bool>,
}

/// Settings for one tenant, which override the task queue's per-tenant defaults.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TenantSettings {
    /// How many times this tenant is served for each time that another tenant is. Default: 1.
    pub weight: Option<u32>,
    /// Maximum dispatch rate for this tenant.
    pub rate: Option<String>,
    /// Maximum number of activities and entity batches running concurrently for this tenant.
    pub concurrency: Option<u32>,
    /// Maximum number of instances in progress for this tenant.
    pub instances: Option<u32>,
}

/// A task queue.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Queue {
    /// Name of the task queue.
    pub name: String,
    /// The task queue's settings.
    pub settings: QueueSettings,
    /// Present while the task queue is paused.
    pub pause: Option<Pause>,
    /// Number of work items held back by the task queue's limits or waiting for a worker.
    pub waiting: u64,
    /// Time at which the oldest waiting work item started waiting.
    pub oldest_since: Option<Time>,
    /// Number of activities and entity batches running on workers.
    pub running: u64,
    /// Number of instances that count toward a limit.
    pub instances: u64,
    /// Work items dispatched per second, measured over the last minute or hour if the rate limit
    /// uses that unit, and otherwise over the last five seconds.
    pub per_second: f64,
    /// Why work is waiting: `pause`, `hub-pause`, `limiter` (the limiter is not ready), `workers`,
    /// or a limit such as `concurrency` or `tenant-rate`.
    pub held_by: Option<String>,
    /// Present if some activities counted in `running` have outlived their instances.
    pub orphaned: Option<OrphanedActivities>,
}

/// Activities that are still running although their instances have finished or were purged or
/// replaced. They count toward the concurrency limit.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OrphanedActivities {
    /// Total count.
    pub count: u64,
    /// Name of the oldest orphaned activity.
    pub name: String,
    /// ID of the instance that scheduled that activity.
    pub instance_id: String,
    /// Time at which a worker received that activity.
    pub since: Option<Time>,
    /// The worker running that activity; absent while the worker reconnects.
    pub worker: Option<WorkerRef>,
}

/// Details of why and when a task queue or task hub was paused.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Pause {
    /// Time at which the pause began.
    pub since: Time,
    /// Reason that the operator gave.
    pub reason: Option<String>,
}

/// A request to pause a task queue or a task hub.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseRequest {
    /// Reason for the pause, shown to users who check why work is waiting.
    pub reason: Option<String>,
}

/// The task queues of a task hub.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Queues {
    /// Time at which the data was read.
    pub as_of: Time,
    /// Task queues, sorted by name.
    pub items: Vec<Queue>,
    /// Present while the whole task hub is paused.
    pub hub_pause: Option<Pause>,
    /// Partitions whose work is missing from the counts.
    pub unreachable_partitions: Vec<u32>,
}

/// The parameter of a change of task queues with which it is rejected if it lets paused work go. That rejection has it as its `field`.
pub const KEEP_PAUSES: &str = "keepPauses";

/// A request to replace the settings of several task queues. Existing pauses are unaffected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QueuesRequest {
    /// Settings by task queue name.
    pub queues: BTreeMap<String, QueueSettings>,
    /// Whether to delete all other task queues. Paused task queues are kept, along with the names
    /// that they match.
    #[serde(default)]
    pub prune: bool,
    /// Whether `prune` also deletes paused task queues.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prune_paused: bool,
    /// Whether to validate and list the changes without applying them.
    #[serde(default)]
    pub dry_run: bool,
}

/// Result of changing task queues, or of pausing or resuming work.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueuesChanged {
    /// Names of the task queues that were created.
    pub created: Vec<String>,
    /// Names of the task queues that were changed.
    pub changed: Vec<String>,
    /// Names of the task queues that were deleted.
    pub deleted: Vec<String>,
    /// Paused task queues that `prune` kept, so the request was not fully applied. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spared: Vec<String>,
    /// Partitions whose leaders did not confirm the change within 5 seconds. The change is still
    /// saved.
    pub unconfirmed_partitions: Vec<u32>,
    /// Possibly unintended effects of the change.
    pub notes: Vec<String>,
    /// Each entry of `notes`, split into parts. Display these instead, because notes can contain
    /// user-supplied text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub note_parts: Vec<Phrase>,
}

impl QueueSettings {
    /// Rewrites the error of a parser for these settings, so that it names the right form of a value.
    #[must_use]
    pub fn explain(error: &str) -> String {
        let text = r#"expected text in quotes, such as "100/s" for a rate or "2m" for a timeout"#;
        error
            .trim_end()
            .replace("u32", "a whole number")
            .replace("expected a string", text)
    }
}

/// The tenants of a task queue that have work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tenants {
    /// Up to 100 tenants, starting with those that have the most waiting items.
    pub items: Vec<Tenant>,
    /// Whether there are additional tenants.
    pub has_more: bool,
}

/// A tenant of a task queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Tenant {
    /// Tenant name; empty for work that has no tenant.
    pub name: String,
    /// The settings that apply to this tenant.
    pub settings: TenantSettings,
    /// Number of waiting work items.
    pub waiting: u64,
    /// Number of activities and entity batches running on workers.
    pub running: u64,
    /// Number of instances that count toward a limit.
    pub instances: u64,
}

/// A task queue's metrics over time. All arrays have the same length, with `null` for intervals
/// that have no measurement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueueSeries {
    /// Start of the first interval.
    pub from: Time,
    /// Length of each interval, in seconds.
    pub step_seconds: u32,
    /// Number of work items held back by the task queue's limits or waiting for a worker.
    pub waiting: Vec<Option<f64>>,
    /// Number of activities and entity batches running on workers.
    pub running: Vec<Option<f64>>,
    /// Work items dispatched per second, measured over one time unit of the rate limit, up to the
    /// end of the interval.
    pub per_second: Vec<Option<f64>>,
}
