//! Connected workers, and the backlog of work items.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{FailingName, Time, WorkKind};

/// The workers of a task hub, on all nodes of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Workers {
    /// Time at which the data was read.
    pub as_of: Time,
    /// One entry for each worker stream.
    pub items: Vec<Worker>,
    /// IDs of the nodes that did not respond. Their workers are not included.
    pub unreachable_nodes: Vec<u64>,
}

/// The stream of a connected worker.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Worker {
    /// ID that the worker sent, or `stream-` followed by its stream number.
    pub id: String,
    /// ID of the node that the worker is connected to.
    pub node: u64,
    /// Name of that node.
    pub node_name: Option<String>,
    /// Network address and port of the worker.
    pub address: Option<String>,
    /// The worker's SDK and SDK version.
    pub sdk: Option<String>,
    /// Identity that the worker authenticated as; absent if the server requires no credentials.
    pub subject: Option<String>,
    /// Time at which the worker connected.
    pub connected_at: Option<Time>,
    /// Slots for concurrent work items.
    pub slots: SlotsByKind,
    /// Work that the worker accepts. If absent, it accepts all work.
    pub filters: Option<WorkerFilters>,
    /// Whether the worker has stopped receiving work items because its node is stopping or the
    /// worker is disconnecting.
    pub draining: Option<bool>,
    /// Number of the worker's activities that failed in the last hour, if it is among the 20
    /// workers with the most failures. Workers without an ID are counted by IP address.
    pub failures: Option<u64>,
    /// Slots of activities that the worker has not responded to, although the server no longer
    /// waits for them. They do not count as `used`. Absent if there are none.
    pub occupied: Option<OccupiedSlots>,
    /// Whether an operator has released the worker's items. It gets no new work until it has
    /// responded to all its activities, or is restarted.
    pub released: Option<bool>,
}

/// The slots of a worker whose activities have timed out, were terminated or were released, and
/// have not returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OccupiedSlots {
    /// Number of slots.
    pub count: u32,
    /// Time at which the server stopped waiting for the first of these activities.
    pub since: Time,
}

/// A slot whose activity has timed out, was terminated or was released, and has not returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OccupiedSlot {
    /// ID of the activity's instance.
    pub instance_id: String,
    /// Time at which the server stopped waiting for the activity.
    pub since: Time,
}

/// A request to give a worker's items to other workers.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseWorkerRequest {
    /// ID of the node that the worker is connected to. Required if several nodes have a worker with
    /// the same `stream-` ID.
    pub node: Option<u64>,
}

/// Result of releasing a worker's items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleasedWorker {
    /// ID of the worker.
    pub id: String,
    /// Number of its streams.
    pub streams: u64,
    /// Number of work items that were taken from it.
    pub items: u64,
}

/// A worker and its current work. The worker may have disconnected.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkerDetails {
    /// Time at which the data was read.
    pub as_of: Time,
    /// The worker's streams; empty if it is not connected.
    pub streams: Vec<Worker>,
    /// Up to 100 work items that the worker holds, oldest first. Absent if a partition could not be
    /// queried.
    pub running: Option<Vec<RunningWork>>,
    /// The 10 oldest occupied slots of each stream. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub occupied: Vec<OccupiedSlot>,
    /// The worker's activity failures in the last hour, if it is among the 20 workers with the most
    /// failures.
    pub failures: Option<FailingName>,
}

/// A work item that a worker holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunningWork {
    /// Name of the orchestration, activity or entity.
    pub name: String,
    /// ID of the work item's instance or entity.
    pub instance_id: String,
    /// Time at which the worker received it.
    pub since: Time,
}

/// Slots of a worker for concurrent work items, by kind of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SlotsByKind {
    /// Slots for orchestrator turns.
    pub orchestration: Slots,
    /// Slots for activities.
    pub activity: Slots,
    /// Slots for entity batches.
    pub entity: Slots,
}

/// Slots of a worker for one kind of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Slots {
    /// Number of slots in use.
    pub used: u32,
    /// Total number of slots.
    pub total: u32,
    /// Number of items that the worker can currently hold, if it has too few threads for all its
    /// slots, or if some of them are occupied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<u32>,
}

impl Slots {
    /// Returns the window if it keeps further items from the worker.
    #[must_use]
    pub fn full_window(self) -> Option<u32> {
        self.window.filter(|window| self.used >= *window)
    }
}

impl SlotsByKind {
    /// Returns the slots for one kind of work.
    #[must_use]
    pub fn of(&self, kind: WorkKind) -> Slots {
        match kind {
            WorkKind::Orchestration => self.orchestration,
            WorkKind::Activity => self.activity,
            WorkKind::Entity => self.entity,
        }
    }
}

/// Names that a worker accepts. If a list is empty, the worker receives no work of that kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorkerFilters {
    /// Accepted orchestrations.
    pub orchestrations: Vec<NameFilter>,
    /// Accepted activities.
    pub activities: Vec<NameFilter>,
    /// Accepted entities.
    pub entities: Vec<NameFilter>,
}

/// A name that a worker accepts.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NameFilter {
    /// The name.
    pub name: String,
    /// Accepted versions, with `""` for work without a version; all versions if absent.
    pub versions: Option<Vec<String>>,
}

/// Work items of a task hub that are queued, leased or delayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Backlog {
    /// Time at which the data was read.
    pub as_of: Time,
    /// One entry for each kind, name and version.
    pub items: Vec<BacklogRow>,
    /// IDs of the partitions whose leader did not respond. Their work items are not included.
    pub unreachable_partitions: Vec<u32>,
}

/// Work items of one kind, name and version.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BacklogRow {
    /// Kind of work items.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: String,
    /// Version of the orchestration or activity.
    pub version: Option<String>,
    /// Number of work items waiting for a worker.
    pub queued: u64,
    /// Number of additional work items held back by a limit or a pause; absent if there are none.
    pub held: Option<u64>,
    /// Number of work items that are leased to workers.
    pub out: u64,
    /// Number of work items that were abandoned or lost with a worker, and will be offered again
    /// later.
    pub delayed: u64,
    /// Number of delayed work items that are retried only occasionally, because they were abandoned
    /// or lost too many times in a row.
    pub parked: u64,
    /// Number of work items that are held because the deployed code cannot run them; absent if there
    /// are none. They also count as `out` while a worker tries them.
    pub held_on_mismatch: Option<u64>,
    /// Time at which the oldest work item was queued.
    pub oldest_since: Option<Time>,
    /// Number of connected workers that accept these work items.
    pub workers: u64,
}

/// The load on a task hub's workers, which autoscalers use to calculate how many are needed.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Load {
    /// Number of work items waiting for a worker, excluding parked and held items.
    pub pending: u64,
    /// Number of work items that are held because the deployed code cannot run them; absent if there
    /// are none.
    pub held_on_mismatch: Option<u64>,
    /// Number of work items that workers currently hold.
    pub active: u64,
    /// Average number of work items that workers held during the last 10 to 20 seconds and have
    /// since finished; at least 1 if there were any.
    #[serde(default)]
    pub recent: u64,
    /// The metric to scale on: the sum of `pending` and `active`, or `recent` if that is greater.
    /// It is at least 1 while work is held, so that a rollback starts a worker.
    pub total: u64,
    /// How long the oldest work item has been waiting, in seconds.
    pub oldest_seconds: Option<u64>,
    /// Number of connected workers.
    pub workers: u64,
    /// The query parameters that the server does not know, and has ignored. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored_parameters: Vec<String>,
}
