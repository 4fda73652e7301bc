//! Key of an instance or entity inside a cluster.

use std::fmt;

use longhaul_types::{HashRange, HubId, InstanceId};

/// Identifies an instance or an entity by its task hub and its id. Orders by hub, then by id byte by byte.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceKey {
    /// The task hub.
    pub hub: HubId,
    /// The id within the hub.
    pub id: InstanceId,
}

impl InstanceKey {
    /// Creates the key of `id` in `hub`.
    #[must_use]
    pub fn new(hub: HubId, id: InstanceId) -> Self {
        Self { hub, id }
    }

    /// Returns its hash, which decides its partition.
    #[must_use]
    pub fn hashed(&self) -> HashRange {
        HashRange::of(self.hub, &self.id)
    }
}

impl fmt::Debug for InstanceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.hub.0, self.id)
    }
}
