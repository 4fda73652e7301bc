//! Entities.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Payload, Time};

/// An entity.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Entity {
    /// `@name@key`.
    pub id: String,
    /// Name of the entity.
    pub name: String,
    /// Key of the entity, unique for its name.
    pub key: String,
    /// Time at which the entity last changed.
    pub modified_at: Time,
    /// Number of operations that wait for the entity.
    pub backlog: u64,
    /// Id of the orchestration that holds the entity's lock.
    pub locked_by: Option<String>,
    /// State of the entity. Lists have the beginning of it.
    pub state: Option<Payload>,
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
    pub input: Option<Value>,
    /// Input as text that is passed on unchanged, instead of `input`.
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

/// Result of a cleanup of entity storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cleaned {
    /// Number of entities that were removed.
    pub removed: u64,
    /// Number of locks that were released.
    pub released: u64,
}
