//! The position of a row among those of its class.

use std::sync::Arc;

use longhaul_engine::InstanceKey;
use longhaul_types::{HubId, InstanceId, Timestamp};

/// The rows of a class that take turns with others: those of a tenant, or of an instance with a fan-out. Empty for all other rows.
pub type Group = Arc<str>;

/// Identifies a work item: its instance or entity, and the number of an activity, or 0 for a turn or a batch.
pub type ItemId = (InstanceKey, u64);

/// The position of a row in its class. Positions sort like the rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Its group.
    pub group: Group,
    /// Since when its item has been ready, or when its instance was created, in real time.
    pub since: Timestamp,
    /// Its instance or entity.
    pub id: InstanceId,
    /// As in [`ItemId`].
    pub number: u64,
}

impl Position {
    /// Returns a bound before all rows of a class.
    #[must_use]
    pub fn first() -> Self {
        Self::before(Group::default())
    }

    /// Returns a bound before all rows of a group.
    #[must_use]
    pub fn before(group: Group) -> Self {
        Self::bound(group, Timestamp::MIN)
    }

    /// Returns a bound after all rows of a group, and before those of the next one.
    #[must_use]
    pub fn after(group: Group) -> Self {
        Self::bound(group, Timestamp::MAX)
    }

    fn bound(group: Group, since: Timestamp) -> Self {
        Self {
            group,
            since,
            id: InstanceId::trusted(""),
            number: 0,
        }
    }

    /// Returns the first position after this one.
    #[must_use]
    pub fn next(&self) -> Self {
        Self {
            number: self.number + 1,
            ..self.clone()
        }
    }

    /// Returns the item of the row.
    #[must_use]
    pub fn item(&self, hub: HubId) -> ItemId {
        (InstanceKey::new(hub, self.id.clone()), self.number)
    }
}
