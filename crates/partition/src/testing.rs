//! A node that is its whole cluster, for tests of this crate and of others.

#[cfg(test)]
pub(crate) mod cluster;
#[cfg(test)]
mod fixtures;

use std::collections::BTreeSet;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_engine::outbox::Delivery;
use longhaul_replication::GroupLog;
use longhaul_storage::PartitionTables;
use std::sync::Arc;

#[cfg(test)]
pub(crate) use self::fixtures::*;
use crate::errors::ProposeError;
use crate::outbox::OutboxTransport;
use crate::partitions::{Partitions, ReplicaSetup, Setup, StartError, WeakPartitions};

/// Hosts every partition on one node, and waits until it leads them all.
///
/// # Errors
/// [`StartError`].
pub async fn start_single_node(
    setup: Setup,
    replicas: Vec<(PartitionTables, GroupLog)>,
) -> Result<Partitions, StartError> {
    let voters = BTreeSet::from([setup.node]);
    let partitions = Partitions::new(setup);
    let outbox_transport: Arc<dyn OutboxTransport> =
        Arc::new(LocalTransport(partitions.downgrade()));
    for (id, (tables, log)) in partitions.map().all().zip(replicas) {
        let replica = ReplicaSetup {
            tables,
            log,
            store: None,
            outbox_transport: outbox_transport.clone(),
        };
        partitions.host(id, replica).await?;
        partitions.found(id, voters.clone()).await?;
    }
    for partition in partitions.all_hosted() {
        let mut leadership = partition.leadership();
        let leads = leadership.wait_for(|leadership| leadership.is_leader).await;
        leads.map_err(|_| StartError::Stopped(partition.id()))?;
    }
    Ok(partitions)
}

/// Delivers messages to partitions that the same node leads.
pub struct LocalTransport(pub WeakPartitions);

impl OutboxTransport for LocalTransport {
    fn deliver(&self, delivery: Delivery) -> BoxFuture<'static, Result<u64, ProposeError>> {
        let target = self.0.upgrade().and_then(|it| it.hosted(delivery.target));
        async move {
            let target = target.ok_or(ProposeError::NotApplied("the node is stopping"))?;
            target.deliver(delivery).await
        }
        .boxed()
    }
}
