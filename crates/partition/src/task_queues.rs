//! Task queues in a partition: see [`longhaul_limiter`] for the rules, and [`longhaul_dispatch`] for the items.
//!
//! ```text
//!   job.rs       follows the definitions, lets time pass, and fails activities
//!   session.rs   a leader's session with the limiter of a task hub
//!   limiters.rs  the limiters that a leader runs for the whole cluster
//!   holders.rs   the holders of limits, and the searches for deadlocks
//! ```

mod holders;
pub(crate) mod job;
pub(crate) mod limiters;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use longhaul_dispatch::{Orphans, TaskQueueStats, TenantStats, UnreadTenants, report};
use longhaul_limiter::{Account, HubQueues, QueueName, Report, ReportResponse, SessionId, Tenant};
use longhaul_types::{HashRange, HubId, InstanceId};
pub use longhaul_waiting::Definitions;
use tokio::sync::watch;

pub use self::limiters::LimiterStats;
use crate::errors::ReadError;
use crate::partition::Partition;

/// Calls the limiter of a task hub. A call returns `None` if it has failed.
pub trait LimiterTransport: Send + Sync + 'static {
    /// As [`Partition::report_usage`].
    fn report(&self, hub: HubId, report: Report) -> BoxFuture<'static, Option<ReportResponse>>;

    /// As [`Partition::await_permits`].
    fn await_permits(&self, hub: HubId, session: SessionId) -> BoxFuture<'static, Option<()>>;
}

/// The task queues as a node knows them. Clones share them.
#[derive(Clone, Default)]
pub struct TaskQueues {
    definitions: watch::Sender<Arc<Definitions>>,
    /// Whether they have been set.
    are_known: Arc<AtomicBool>,
    transport: Arc<OnceLock<Arc<dyn LimiterTransport>>>,
    /// The accounts that have to be searched for a deadlock.
    searches: watch::Sender<BTreeSet<(HubId, Account)>>,
}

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

/// Returns the hash whose partition runs the limiter of a task hub. All nodes must agree on it.
#[must_use]
pub fn limiter_hash(hub: HubId) -> HashRange {
    HashRange::of(hub, &InstanceId::trusted("limiter"))
}

impl TaskQueues {
    /// Replaces the definitions.
    pub fn define(&self, definitions: Definitions) {
        let revisions =
            |all: &Definitions| Vec::from_iter(all.iter().map(|(hub, it)| (*hub, it.revision())));
        self.definitions.send_if_modified(|known| {
            let has_changed = revisions(known) != revisions(&definitions);
            has_changed
                .then(|| *known = Arc::new(definitions))
                .is_some()
        });
        self.are_known.store(true, Ordering::Release);
    }

    /// Returns the definitions of all hubs; `None` before the first [`TaskQueues::define`].
    pub(crate) fn known(&self) -> Option<Arc<Definitions>> {
        self.are_known.load(Ordering::Acquire).then(|| self.all())
    }

    /// Sets the way to the limiters. Only the first call has an effect. Until then, limited work waits.
    pub fn set_transport(&self, transport: Arc<dyn LimiterTransport>) {
        self.transport.get_or_init(|| transport);
    }

    /// Returns the definitions of all hubs.
    #[must_use]
    pub fn all(&self) -> Arc<Definitions> {
        self.definitions.borrow().clone()
    }

    /// Returns the definitions of a hub.
    #[must_use]
    pub fn of(&self, hub: HubId) -> Arc<HubQueues> {
        self.all().get(&hub).cloned().unwrap_or_default()
    }

    /// Waits until the definitions of a hub have this revision or a later one.
    pub async fn wait_for(&self, hub: HubId, revision: u64) {
        let has_it =
            |all: &Arc<Definitions>| all.get(&hub).map_or(0, |it| it.revision()) >= revision;
        // It fails only without the sender, which is part of `self`.
        drop(self.definitions.subscribe().wait_for(has_it).await);
    }
}

impl Partition {
    /// Waits until this leader follows a revision of a hub's task queues, or a later one.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn confirm_queues(&self, hub: HubId, revision: u64) -> Result<(), ReadError> {
        let task_queues = &self.shared.task_queues;
        task_queues.wait_for(hub, revision).await;
        self.barrier().await?;
        let defined = self.shared.with_leader(|leader, _, notifications| {
            leader.define(task_queues.all(), notifications);
            Ok(())
        });
        defined.ok_or_else(|| self.not_leading())
    }

    /// Returns the numbers of the task queues of one hub or of all; `None` if another replica leads.
    #[must_use]
    pub fn task_queue_figures(&self, hub: Option<HubId>) -> Option<PartitionQueueStats> {
        let now = self.shared.now();
        let (hanging_after, here) = (self.shared.config.patience.hanging, self.group.node());
        let mut figures = self.shared.with_leader(|leader, _, _| {
            leader.dispatcher.time_is(now.at);
            let unknown = report::unknown_queues(&leader.dispatcher);
            Ok(PartitionQueueStats {
                unknown: unknown
                    .filter(|(of, _)| hub.is_none_or(|it| it == *of))
                    .collect(),
                queues: report::queue_figures(&leader.dispatcher, hub),
                orphans: report::orphans(&leader.dispatcher, hub, hanging_after, here),
                limiters: leader.limiters.figures(hub),
            })
        })?;
        for oldest in figures
            .queues
            .values_mut()
            .filter_map(|it| it.oldest.as_mut())
        {
            *oldest = *oldest - now.ahead;
        }
        for Orphans { oldest, .. } in figures.orphans.values_mut() {
            oldest.since = oldest.since - now.ahead;
        }
        Some(figures)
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
        let figures = self.shared.with_leader(|leader, _, _| {
            let dispatcher = &leader.dispatcher;
            Ok((
                report::tenant_figures(dispatcher, hub, queue, only),
                UnreadTenants::find(dispatcher, hub, queue),
            ))
        });
        let (mut figures, unread) = figures.ok_or_else(|| self.not_leading())?;
        let (Some(unread), only) = (unread, only.map(Tenant::from)) else {
            return Ok(figures);
        };
        let count = move || unread.add_to(&mut figures, only.as_ref()).map(|()| figures);
        let counted = self.shared.config.search_thread.run(count).await;
        Ok(counted.map_err(|_| ReadError::Unavailable("the partition has stopped"))??)
    }
}
