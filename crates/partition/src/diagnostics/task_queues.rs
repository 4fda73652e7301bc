//! The numbers of a partition's task queues and their tenants, and the holders of their limits.

use std::collections::BTreeMap;

use longhaul_dispatch::deadlocks::Scope;
use longhaul_dispatch::{
    Dispatcher, Holders, Orphans, StreamAddress, TaskQueueStats, TenantStats, UnreadTenants, report,
};
use longhaul_limiter::{Need, QueueName, Tenant};
use longhaul_types::{HubId, NodeId};

use super::handle::Diagnostics;
use crate::errors::ReadError;
use crate::limiters::LimiterStats;

/// The numbers of the task queues in a partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PartitionQueueStats {
    /// The task queues that have work here.
    pub queues: BTreeMap<(HubId, QueueName), TaskQueueStats>,
    /// Those among them with items that have outlived their instances.
    pub orphans: BTreeMap<(HubId, QueueName), Orphans>,
    /// The limiters that run here.
    pub limiters: Vec<LimiterStats>,
    /// Recent values of the tag for task queues that have named none.
    pub unknown: Vec<(HubId, String)>,
}

impl Diagnostics {
    /// Returns the numbers of the task queues of one hub or of all; `None` if another replica leads.
    #[must_use]
    pub fn task_queue_stats(&self, hub: Option<HubId>) -> Option<PartitionQueueStats> {
        let now = self.now();
        let (hanging_after, here) = (self.node().config.thresholds.hanging, self.node().id);
        let mut stats = self.read_task_queues(hub, now.at, |dispatcher, limiters| {
            let unknown = report::unknown_queues(dispatcher);
            PartitionQueueStats {
                unknown: unknown
                    .filter(|(of, _)| hub.is_none_or(|it| it == *of))
                    .collect(),
                queues: report::queue_stats(dispatcher, hub),
                orphans: report::orphans(dispatcher, hub, hanging_after, here),
                limiters,
            }
        })?;
        for oldest in stats
            .queues
            .values_mut()
            .filter_map(|it| it.oldest.as_mut())
        {
            *oldest = *oldest - now.ahead;
        }
        for Orphans { oldest, .. } in stats.orphans.values_mut() {
            oldest.since = oldest.since - now.ahead;
        }
        Some(stats)
    }

    /// Returns the numbers of a task queue's tenants, or of one of them. With many thousands of tenants, it leaves out the smallest.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn tenants(
        &self,
        hub: HubId,
        queue: &str,
        only: Option<&str>,
    ) -> Result<BTreeMap<Tenant, TenantStats>, ReadError> {
        let stats = self.read_leader(|leader, _| {
            let dispatcher = &leader.dispatcher;
            Ok((
                report::tenant_stats(dispatcher, hub, queue, only),
                UnreadTenants::find(dispatcher, hub, queue),
            ))
        });
        let (mut stats, unread) = stats.ok_or_else(|| self.not_leading())?;
        let (Some(unread), only) = (unread, only.map(Tenant::from)) else {
            return Ok(stats);
        };
        let count = move || unread.add_to(&mut stats, only.as_ref()).map(|()| stats);
        let counted = self.node().config.search_thread.run(count).await;
        Ok(counted.map_err(|_| ReadError::Unavailable("the partition has stopped"))??)
    }

    /// Returns up to `limit` holders of the limit for which work with a need waits.
    ///
    /// # Errors
    /// [`ReadError::NotLeader`].
    pub fn holders(&self, of: (HubId, &Scope, Need), limit: usize) -> Result<Holders, ReadError> {
        self.read_holders(|dispatcher, here| report::holders(dispatcher, of, limit, here))
    }

    /// Returns the oldest `limit` work items that a stream has.
    ///
    /// # Errors
    /// [`ReadError::NotLeader`].
    pub fn leased_to(&self, stream: &StreamAddress, limit: usize) -> Result<Holders, ReadError> {
        self.read_holders(|dispatcher, here| report::leased_to(dispatcher, stream, limit, here))
    }

    fn read_holders(
        &self,
        read: impl FnOnce(&Dispatcher, NodeId) -> Holders,
    ) -> Result<Holders, ReadError> {
        let (here, ahead) = (self.node().id, self.now().ahead);
        let holders = self.read_leader(|leader, _| Ok(read(&leader.dispatcher, here)));
        let mut holders = holders.ok_or_else(|| self.not_leading())?;
        for item in &mut holders.running {
            item.since = item.since - ahead;
        }
        Ok(holders)
    }
}
