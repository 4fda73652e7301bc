//! The task hubs that hold work on a code mismatch, and the entities that have held work, as a node knows them.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_types::{HubId, Timestamp};
use parking_lot::RwLock;

/// The task hubs that hold work on a code mismatch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HoldPolicy {
    /// Whether task hubs without a setting of their own do.
    pub by_default: bool,
    /// The settings of the others.
    pub own: BTreeMap<HubId, bool>,
}

/// The names of the entities that have held work in any partition, each with the time when this node learned that.
pub(crate) type HeldEntities = BTreeMap<(HubId, Arc<str>), Timestamp>;

/// A node's knowledge about holds, which its partitions share.
#[derive(Debug, Default)]
pub(crate) struct CodeMismatches {
    pub(crate) policy: RwLock<HoldPolicy>,
    pub(crate) held_entities: RwLock<HeldEntities>,
}

impl HoldPolicy {
    /// Returns whether a task hub holds work.
    #[must_use]
    pub fn holds(&self, hub: HubId) -> bool {
        self.own.get(&hub).copied().unwrap_or(self.by_default)
    }

    /// Returns whether any task hub may.
    #[must_use]
    pub fn holds_any(&self) -> bool {
        self.by_default || self.own.values().any(|it| *it)
    }
}
