//! A node that is its whole cluster, and a look into its leaders, for tests of this crate and of others.

#[cfg(test)]
pub(crate) mod cluster;
#[cfg(test)]
mod fixtures;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::Item;
use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::instance::Activity;
use longhaul_engine::lists::map;
use longhaul_engine::outbox::Delivery;
use longhaul_engine::{TableFault, Tables};
use longhaul_limiter::{Report, ReportResponse, SessionId};
use longhaul_replication::GroupLog;
use longhaul_storage::PartitionTables;
use longhaul_types::{HubId, PartitionId, Timestamp};

#[cfg(test)]
pub(crate) use self::fixtures::*;
use crate::errors::ProposeError;
use crate::outbox::OutboxTransport;
use crate::partitions::{Partitions, ReplicaSetup, Setup, StartError, WeakPartitions};
use crate::{LimiterTransport, Partition};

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

/// Calls the limiter of a node's only partition.
pub struct LocalLimiter(pub WeakPartitions);

impl LocalLimiter {
    fn partition(&self) -> Option<Partition> {
        self.0.upgrade()?.hosted(PartitionId(0))
    }
}

impl LimiterTransport for LocalLimiter {
    fn report(&self, hub: HubId, report: Report) -> BoxFuture<'static, Option<ReportResponse>> {
        let partition = self.partition();
        async move { partition?.report_usage(hub, report).await.ok() }.boxed()
    }

    fn await_permits(&self, hub: HubId, session: SessionId) -> BoxFuture<'static, Option<()>> {
        let partition = self.partition();
        async move {
            partition?.await_permits(hub, session).await;
            Some(())
        }
        .boxed()
    }
}

/// Returns the work items that a leader keeps in memory, although they are written and no window has them. Its memory depends on how much
/// waits unless there are none.
///
/// # Errors
/// [`TableFault`] if the store is broken.
pub fn items_outside_windows(partition: &Partition) -> Result<Vec<Item>, TableFault> {
    // Not `with_leader`, whose wake-ups could hide a lost one.
    let mut core = partition.shared.read();
    let (tables, leader) = core.parts();
    let is_indexed = tables.index().is_some_and(|(_, state)| state.is_complete);
    let Some(leader) = leader.filter(|_| is_indexed) else {
        return Ok(Vec::new());
    };
    let (unwritten, mut found) = (tables.unwritten_keys(), Vec::new());
    for item in longhaul_dispatch::report::outside_windows(&leader.dispatcher) {
        if !unwritten.contains(item.key()) && has_row(tables, &item)? {
            found.push(item);
        }
    }
    Ok(found)
}

/// Returns whether the written record of an item has certainly given it a row. A scheduled start may still be an alarm.
fn has_row(tables: &mut PartitionTables, item: &Item) -> Result<bool, TableFault> {
    Ok(match item {
        Item::Turn(key) => tables
            .instance(key)?
            .is_some_and(|it| turn_ready(it, Timestamp::MIN)),
        Item::Activity(key, seq) => map::get::<Activity>(tables, key, *seq)?.is_some(),
        Item::Batch(key) => tables.entity(key)?.is_some_and(|it| it.batch_ready()),
    })
}
