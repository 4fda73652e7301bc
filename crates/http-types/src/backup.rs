//! The continuous backup.

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::Time;

/// The state of the continuous backup.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// The bucket; absent without a continuous backup.
    pub url: Option<String>,
    /// Everything that was acknowledged before this time is in the bucket; absent until the first bases are.
    pub safe_until: Option<Time>,
    /// The oldest time that can be restored, as of the last hour.
    pub restorable_from: Option<Time>,
    /// Size of all objects, as of the last hour.
    pub stored_bytes: Option<u64>,
    /// The most log that a node keeps only because it is not in the bucket.
    pub held_log_bytes: u64,
    /// The store's error, while requests fail.
    pub error: Option<String>,
    /// Whether the cluster accepts changes.
    pub seal: SealState,
}

/// Whether a cluster accepts changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum SealState {
    /// It does.
    Open,
    /// It does, but hands out no work, because it is being sealed.
    Draining,
    /// It does not, so that a standby can take over.
    Sealed,
    /// It never will, because another cluster has taken over.
    Superseded,
}
