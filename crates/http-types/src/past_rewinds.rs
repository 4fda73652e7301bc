//! The rewinds of an instance, and the steps that they removed from its history.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::{Failure, Payload, Status, Time};

/// The recorded rewinds of an instance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PastRewinds {
    /// The rewinds whose removed events are kept, oldest first.
    pub items: Vec<PastRewind>,
    /// Number of earlier rewinds that were dropped. An instance keeps at most 20 rewinds, with 16 MiB of events.
    pub dropped: u32,
}

/// A rewind, and how the instance had ended before it.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PastRewind {
    /// Position among the rewinds of the instance, starting at 1.
    pub number: u32,
    /// Time of the rewind.
    pub at: Time,
    /// ID of the execution that the rewind replaced.
    pub execution_id: String,
    /// Status before the rewind.
    pub status: Status,
    /// Output before the rewind.
    pub output: Option<Payload>,
    /// Error before the rewind.
    pub failure: Option<Failure>,
    /// The removed activities, sub-orchestrations and entity operations, grouped by name in the order of their first call. Lists at
    /// most 50 names.
    pub steps: Vec<RemovedStep>,
    /// Number of removed calls whose names are not in `steps`.
    pub other_calls: u64,
    /// Number of removed events that are kept.
    pub events: u64,
    /// Number of earlier events that were dropped because the rewind removed more than 16 MiB.
    pub dropped_events: u64,
}

/// The calls of one name that a rewind removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemovedStep {
    /// Name of the activity, sub-orchestration or entity operation.
    pub name: String,
    /// Number of calls.
    pub calls: u64,
}
