//! Tells which features the cluster may use while it is being upgraded node by node.
//!
//! A node stops if it cannot decode a log entry, because its state could otherwise differ from that of other nodes. So a new
//! command may only be proposed once the catalog shows that all nodes know it.

use longhaul_types::{Feature, NeedsUpgrade};

use crate::router::Router;

impl Router {
    /// Returns whether the catalog shows that all nodes have a feature.
    #[must_use]
    pub fn has(&self, feature: Feature) -> bool {
        self.partitions().allowed_level().has(feature)
    }

    /// Checks that the catalog shows that all nodes have a feature.
    ///
    /// # Errors
    /// [`NeedsUpgrade`].
    pub fn require(&self, feature: Feature) -> Result<(), NeedsUpgrade> {
        self.has(feature).then_some(()).ok_or(NeedsUpgrade(feature))
    }
}
