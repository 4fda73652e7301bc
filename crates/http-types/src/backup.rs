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
    /// The newest time that the bucket can restore; absent until the first bases are there.
    pub safe_until: Option<Time>,
    /// When the cluster last read all that a restore needs, and found no damage.
    pub read_back_at: Option<Time>,
    /// Each partition has a base of this time or later.
    pub oldest_base_at: Option<Time>,
    /// The oldest time that can be restored, as of the last hour.
    pub restorable_from: Option<Time>,
    /// Size of all objects, as of the last hour.
    pub stored_bytes: Option<u64>,
    /// The most log that a node keeps only because it is not in the bucket.
    pub held_log_bytes: u64,
    /// The store's error while requests fail, or else the reason why the safe time does not advance.
    pub error: Option<String>,
    /// Whether the cluster accepts changes.
    pub seal: SealState,
}

/// An accepted request for new bases.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BaseRenewal {
    /// The renewal is complete when `oldestBaseAt` and `safeUntil` of the status have passed this time.
    pub requested_at: Time,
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
