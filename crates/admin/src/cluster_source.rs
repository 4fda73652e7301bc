//! The interface through which the Admin service reads and changes the cluster: the meta group, or a fake in tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Catalog, Command, Reply};
use longhaul_cluster::meta::{Meta, MetaStatus, TransferError, Unavailable};
use longhaul_replication::NodeId;
use longhaul_types::PartitionId;

/// Access to the catalog and the state of the cluster.
pub(crate) trait Cluster: Send + Sync + 'static {
    /// Returns this node's copy of the catalog, which may be out of date; `None` if it has none yet.
    fn copy(&self) -> Option<Arc<Catalog>>;

    /// Returns the newest catalog. Needs a majority.
    fn read(&self) -> BoxFuture<'static, Result<Arc<Catalog>, Unavailable>>;

    /// Proposes a change of the catalog.
    fn propose(&self, command: Command) -> BoxFuture<'static, Result<Reply, Unavailable>>;

    /// Returns the state of the cluster as this node sees it.
    fn status(&self) -> MetaStatus;

    /// Returns the state of the cluster as the leader of the meta group sees it.
    fn leader_status(&self) -> BoxFuture<'static, Result<MetaStatus, Unavailable>>;

    /// Transfers the leadership of a partition, and returns once the other node leads.
    fn transfer(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> BoxFuture<'static, Result<(), TransferError>>;
}

/// Returns the leader of each partition, as far as this node knows it.
pub(crate) type Leaders = Arc<dyn Fn() -> BTreeMap<PartitionId, Option<NodeId>> + Send + Sync>;

impl Cluster for Meta {
    fn copy(&self) -> Option<Arc<Catalog>> {
        self.catalog().borrow().clone()
    }

    fn read(&self) -> BoxFuture<'static, Result<Arc<Catalog>, Unavailable>> {
        let meta = self.clone();
        async move { Self::read(&meta).await }.boxed()
    }

    fn propose(&self, command: Command) -> BoxFuture<'static, Result<Reply, Unavailable>> {
        let meta = self.clone();
        async move { Self::propose(&meta, command).await }.boxed()
    }

    fn status(&self) -> MetaStatus {
        Self::status(self)
    }

    fn leader_status(&self) -> BoxFuture<'static, Result<MetaStatus, Unavailable>> {
        let meta = self.clone();
        async move { Self::leader_status(&meta).await }.boxed()
    }

    fn transfer(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> BoxFuture<'static, Result<(), TransferError>> {
        let meta = self.clone();
        async move { Self::transfer(&meta, partition, to).await }.boxed()
    }
}
