//! Deletes instances whose retention time has passed.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use longhaul_engine::query::{EndedFilter, Span, StatusSet};
use longhaul_engine::{InstanceView, Status};
use longhaul_types::{HubId, RetentionPolicy, Timestamp};
use tokio::time::Instant;

use crate::errors::ProposeError;
use crate::partition::Partition;
use crate::partitions::Partitions;

/// Number of partitions that are purged concurrently. Their commands share log syncs, and their disk reads overlap.
const CONCURRENCY: usize = 16;

/// A pass starts this long before the end of the previous one, to find instances whose completion was still being committed.
const OVERLAP: Duration = Duration::from_secs(10);

/// How often a pass starts at the beginning of the index anyway. Instances that were spared are behind the overlap, and a wrong clock can
/// put others there.
const FULL_SCAN_INTERVAL: Duration = Duration::from_secs(120);

/// Tells whether a cleanup selects a finished instance for deletion.
pub type IsSelected<'a> = &'a (dyn Fn(&InstanceView) -> bool + Sync);

/// Knows which finished instances are still needed. That can depend on their parents in other partitions.
pub trait Keeper: Sync {
    /// Returns whether each of these instances must be spared, in the same order.
    fn needed<'a>(
        &'a self,
        views: &'a [InstanceView],
        is_selected: IsSelected<'a>,
    ) -> BoxFuture<'a, Vec<bool>>;
}

/// A keeper that needs no instance.
#[cfg(test)]
pub(crate) struct NeedsNothing;

#[cfg(test)]
impl Keeper for NeedsNothing {
    fn needed<'a>(
        &'a self,
        views: &'a [InstanceView],
        _: IsSelected<'a>,
    ) -> BoxFuture<'a, Vec<bool>> {
        Box::pin(std::future::ready(vec![false; views.len()]))
    }
}

/// Remembers how far a partition has been purged, so that a pass does not scan the tombstones of all earlier passes.
#[derive(Default)]
pub(crate) struct Progress {
    /// By task hub and status number.
    purged_before: BTreeMap<(HubId, i32), Timestamp>,
    expires_at: Option<Instant>,
}

impl Progress {
    /// Returns the filter for a pass that purges the instances that ended before a time.
    fn filter(
        &mut self,
        hub: HubId,
        status: Status,
        before: Timestamp,
        now: Instant,
    ) -> EndedFilter {
        if self.expires_at.take_if(|at| *at <= now).is_some() {
            self.purged_before.clear();
        }
        let reached = self.purged_before.get(&(hub, status.to_wire()));
        EndedFilter {
            hub,
            statuses: StatusSet::NONE.with(status),
            completed: Span {
                from: reached.map(|it| before.min(*it) - OVERLAP),
                to: Some(before),
            },
        }
    }

    fn advance(&mut self, hub: HubId, status: Status, before: Timestamp, now: Instant) {
        self.expires_at.get_or_insert(now + FULL_SCAN_INTERVAL);
        self.purged_before.insert((hub, status.to_wire()), before);
    }
}

impl Partitions {
    /// Deletes the ended instances of a task hub whose retention time has passed, in the partitions that this node
    /// leads, unless `keeper` still needs them. Returns how many were deleted.
    ///
    /// # Errors
    /// [`ProposeError`]: the next call deletes the instances that are left.
    pub async fn purge_aged(
        &self,
        hub: HubId,
        policy: &RetentionPolicy,
        keeper: &dyn Keeper,
    ) -> Result<u64, ProposeError> {
        let led = self
            .all_hosted()
            .into_iter()
            .filter(|it| it.leadership().borrow().is_leader);
        let purges = Vec::from_iter(led.map(|it| purge_partition(it, hub, policy, keeper)));
        // An error in one partition does not stop the others.
        let outcomes: Vec<_> = stream::iter(purges)
            .buffer_unordered(CONCURRENCY)
            .collect()
            .await;
        outcomes.into_iter().sum()
    }
}

async fn purge_partition(
    partition: Partition,
    hub: HubId,
    policy: &RetentionPolicy,
    keeper: &dyn Keeper,
) -> Result<u64, ProposeError> {
    let now = partition.shared.clock.for_deletion();
    let has_expired = |view: &InstanceView| {
        let lifetime = view.completed_at.zip(policy.age(hub, view.status));
        lifetime.is_some_and(|(completed, age)| completed < now - age)
    };
    let mut deleted = 0;
    for status in StatusSet::ALL.terminal().iter() {
        if !partition.leadership().borrow().is_leader {
            break;
        }
        let Some(age) = policy.age(hub, status) else {
            continue;
        };
        let (progress, before) = (&partition.shared.retention, now - age);
        let filter = progress.lock().filter(hub, status, before, Instant::now());
        if partition.may_have_ended(&filter).await {
            deleted += partition.purge_ended(&filter, keeper, &has_expired).await?;
        }
        progress.lock().advance(hub, status, before, Instant::now());
    }
    Ok(deleted)
}

#[cfg(test)]
mod tests {
    use longhaul_engine::Command;
    use longhaul_types::RetentionAges;

    use super::*;
    use crate::Config;
    use crate::testing::{HUB, Node, creation, key, until};

    #[test]
    fn a_pass_continues_after_the_previous_one_until_a_full_scan_is_due() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let (mut progress, now) = (Progress::default(), Instant::now());
        progress.advance(HUB, Status::Completed, at(100), now);
        let mut start =
            |status, before, now| progress.filter(HUB, status, at(before), now).completed.from;
        assert_eq!(start(Status::Completed, 500, now), Some(at(90)));
        assert_eq!(start(Status::Completed, 50, now), Some(at(40)));
        assert_eq!(start(Status::Failed, 500, now), None);
        assert_eq!(
            start(Status::Completed, 500, now + FULL_SCAN_INTERVAL),
            None
        );
    }

    #[tokio::test(start_paused = true)]
    async fn partitions_do_not_wait_for_each_other() {
        const INSTANCES: u64 = 600;
        let node = Node::with_partitions(Config::default(), 4).await;
        let hosted = node.partitions.all_hosted();
        for id in (0..INSTANCES).map(|it| it.to_string()) {
            let key = key(&id);
            let owner = hosted.iter().find(|it| it.range().covers(key.hashed()));
            for command in [creation(&id), Command::ForceTerminate { key, reason: None }] {
                owner.unwrap().propose(command).await.unwrap();
            }
        }
        node.clock.set_ahead(1);
        node.stall(true);
        let policy = RetentionPolicy::of_every_hub(RetentionAges::same(Some(Duration::ZERO)));
        let (purged, ()) = tokio::join!(
            node.partitions.purge_aged(HUB, &policy, &NeedsNothing),
            async {
                let is_committing = |it: &Partition| !it.shared.core.lock().calls.is_empty();
                until(|| hosted.iter().all(is_committing)).await;
                node.stall(false);
            }
        );
        assert_eq!(purged.unwrap(), INSTANCES);
    }
}
