//! Entities.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::json_text::JsonText;
use crate::{Failure, Payload, Time};

/// Share of its limit from which the size of a state is a warning.
const NEAR_LIMIT_PERCENT: u64 = 80;

/// An entity.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Entity {
    /// Entity ID, in the form `@name@key`.
    pub id: String,
    /// Name of the entity.
    pub name: String,
    /// Entity key, unique among entities with the same name.
    pub key: String,
    /// Time at which the entity last changed.
    pub modified_at: Time,
    /// Number of operations waiting for the entity.
    pub backlog: u64,
    /// ID of the orchestration that holds the entity's lock.
    pub locked_by: Option<String>,
    /// The entity's state. Lists include only the beginning.
    pub state: Option<Payload>,
    /// Size of the state, compared with the limit; absent if the entity has no state.
    pub size: Option<StateSize>,
    /// Failed calls, and signals whose code threw an error. Not included in lists.
    pub failed: Option<FailedOperations>,
    /// Signals that had no effect because their outcome exceeded a limit, no worker could run them,
    /// or the entity sent them to an invalid ID. Not included in lists.
    pub dropped: Option<FailedOperations>,
}

/// The size of an entity's state, compared with the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StateSize {
    /// Size of the state in bytes.
    pub bytes: u64,
    /// The payload limit of the task hub in bytes. An operation that would exceed it fails.
    pub limit: u64,
    /// Whether the state has reached at least 80% of the limit.
    pub near_limit: bool,
}

impl StateSize {
    /// Compares a size with its limit.
    #[must_use]
    pub fn new(bytes: u64, limit: u64) -> Self {
        let size = Self {
            bytes,
            limit,
            near_limit: false,
        };
        Self {
            near_limit: size.percent() >= NEAR_LIMIT_PERCENT,
            ..size
        }
    }

    /// Returns the used share of the limit, rounded down.
    #[must_use]
    pub fn percent(self) -> u64 {
        self.bytes.saturating_mul(100) / self.limit.max(1)
    }
}

/// The number of failures since an entity was created or deleted, and the most recent failure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedOperations {
    /// Total count.
    pub count: u64,
    /// Time of the most recent failure.
    pub last_at: Time,
    /// Name of the operation that failed most recently.
    pub last_operation: String,
    /// The most recent error, truncated if it exceeds 4 KiB.
    pub last_error: Failure,
}

/// A request to signal an entity.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SignalRequest {
    /// Name of the operation.
    pub operation: String,
    /// Input as any JSON value.
    #[schema(value_type = Option<Object>)]
    pub input: Option<JsonText>,
    /// Input as text, passed through unchanged. Use instead of `input`.
    pub input_text: Option<String>,
    /// Time at which the signal is delivered; immediately if absent.
    pub scheduled_time: Option<Time>,
}

/// A request to clean up entity storage. Both steps are on by default.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CleanRequest {
    /// Whether to remove entities that have no state, no lock and no pending operations.
    pub remove_empty: Option<bool>,
    /// Whether to release locks held by orchestrations that have ended.
    pub release_orphaned_locks: Option<bool>,
}

/// Result of cleaning up entity storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cleaned {
    /// Number of entities that were removed.
    pub removed: u64,
    /// Number of locks that were released.
    pub released: u64,
}

/// A request to delete all entities with a given name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EntityDeletion {
    /// Entity name.
    pub name: String,
    /// The entity name again, as confirmation.
    pub confirm: String,
}

/// Result of deleting entities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EntitiesDeleted {
    /// Number of entities that were deleted.
    pub deleted: u64,
    /// Number of entities that were kept, because they are locked.
    pub locked: u64,
    /// Whether the request stopped before all entities were deleted. Repeat it to delete the rest.
    pub more: bool,
}
