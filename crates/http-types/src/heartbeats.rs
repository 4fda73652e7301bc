//! Heartbeats of running activities.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Time;

/// The latest heartbeat of a running activity.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Heartbeat {
    /// Time at which it arrived.
    pub at: Time,
    /// The progress that the activity last reported, as text of at most 1,024 bytes. Absent if it has reported none, or if the
    /// caller cannot read payloads.
    pub progress: Option<String>,
}

/// A running activity and its latest heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActivityHeartbeat {
    /// `eventId` of the history event that scheduled the activity.
    pub task_id: i32,
    /// Name of the activity.
    pub name: String,
    /// Its heartbeat.
    #[serde(flatten)]
    pub heartbeat: Heartbeat,
}
