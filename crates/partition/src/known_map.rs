//! The partitions of the cluster, as far as a node knows them.

use longhaul_types::PartitionMap;
use tokio::sync::watch;

/// The longest map of partitions that a node has seen.
pub(crate) struct KnownMap(pub(crate) watch::Sender<PartitionMap>);

impl KnownMap {
    /// Takes a map that is longer than the known one.
    pub(crate) fn learn(&self, map: &PartitionMap) {
        if map.count() > self.0.borrow().count() {
            self.follow(map);
        }
    }

    /// Does the same with the map of a replica on this node. Tells the receivers in any case, because the node may wait for that
    /// replica to apply a split.
    pub(crate) fn follow(&self, map: &PartitionMap) {
        self.0.send_modify(|known| {
            if map.count() > known.count() {
                known.clone_from(map);
            }
        });
    }
}
