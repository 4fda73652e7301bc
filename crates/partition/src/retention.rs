//! Deletes instances whose retention time has passed.

pub(crate) mod progress;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use longhaul_engine::command::PurgeTarget;
use longhaul_engine::query::{EndedFilter, StatusSet, TimePosition};
use longhaul_engine::{Command, InstanceKey, InstanceView, Reply};
use longhaul_replication::Leadership;
use longhaul_types::{HubId, RetentionPolicy};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use self::progress::Progress;
use crate::calls::ClientCalls;
use crate::config::DELETION_BATCH_MAX;
use crate::diagnostics::Diagnostics;
use crate::errors::ProposeError;

/// Number of partitions that are purged concurrently. Their commands share log syncs, and their disk reads overlap.
const CONCURRENCY: usize = 16;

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

/// Deletes the ended instances of a task hub whose retention time has passed, in those of the partitions that this node leads, unless
/// `keeper` still needs them. Returns how many were deleted.
pub(crate) async fn purge_aged(
    purgers: &[Purger<'_>],
    hub: HubId,
    policy: &RetentionPolicy,
    keeper: &dyn Keeper,
) -> Result<u64, ProposeError> {
    let purges = Vec::from_iter(purgers.iter().map(|it| it.purge_aged(hub, policy, keeper)));
    // An error in one partition does not stop the others.
    let outcomes: Vec<_> = stream::iter(purges)
        .buffer_unordered(CONCURRENCY)
        .collect()
        .await;
    outcomes.into_iter().sum()
}

/// The parts of a replica that retention uses.
pub(crate) struct Purger<'a> {
    pub(crate) progress: &'a Mutex<Progress>,
    pub(crate) leadership: &'a watch::Receiver<Leadership>,
    /// Finds the instances.
    pub(crate) diagnostics: &'a Diagnostics,
    /// Proposes to purge them.
    pub(crate) calls: &'a ClientCalls,
}

impl Purger<'_> {
    fn leads(&self) -> bool {
        self.leadership.borrow().is_leader
    }

    async fn purge_aged(
        &self,
        hub: HubId,
        policy: &RetentionPolicy,
        keeper: &dyn Keeper,
    ) -> Result<u64, ProposeError> {
        let now = self.diagnostics.node().clock.for_deletion();
        let has_expired = |view: &InstanceView| {
            let lifetime = view.completed_at.zip(policy.age(hub, view.status));
            lifetime.is_some_and(|(completed, age)| completed < now - age)
        };
        let mut deleted = 0;
        for status in StatusSet::ALL.terminal().iter() {
            if !self.leads() {
                break;
            }
            let Some(age) = policy.age(hub, status) else {
                continue;
            };
            let (progress, before) = (self.progress, now - age);
            let filter = progress.lock().filter(hub, status, before, Instant::now());
            if self.diagnostics.may_have_ended(&filter).await {
                deleted += self.purge_ended(&filter, keeper, &has_expired).await?;
            }
            progress.lock().advance(hub, status, before, Instant::now());
        }
        Ok(deleted)
    }

    /// Deletes the ended instances that match a filter, a few at a time, except those that `keeper` still needs. `is_selected` covers all
    /// filters of the same pass. Returns how many were deleted.
    ///
    /// # Errors
    /// [`ProposeError`]: some instances may have been deleted.
    pub(crate) async fn purge_ended(
        &self,
        filter: &EndedFilter,
        keeper: &dyn Keeper,
        is_selected: IsSelected<'_>,
    ) -> Result<u64, ProposeError> {
        let hub = filter.hub;
        let key_of = move |it: &TimePosition| InstanceKey::new(hub, it.id.clone());
        let (mut deleted, mut cursor) = (0, None);
        loop {
            let reads_payloads = self.diagnostics.purge_reads_payloads(hub);
            let (filter, after) = (filter.clone(), cursor.take());
            let batch = self.diagnostics.read_snapshot(move |snapshot| {
                let mut found = snapshot.ended(&filter, after.as_ref(), DELETION_BATCH_MAX)?;
                found.truncate(
                    snapshot.deletion_batch_len(found.iter().map(key_of), reads_payloads)?,
                );
                Ok((snapshot.outlines(found.iter().map(key_of))?, found.pop()))
            });
            let (batch, Some(last)) = batch.await? else {
                break;
            };
            cursor = Some(last);
            let needed = keeper.needed(&batch, is_selected).await;
            let unneeded = batch
                .into_iter()
                .zip(needed)
                .filter(|(_, is_needed)| !is_needed);
            let targets = Vec::from_iter(unneeded.map(|(view, _)| PurgeTarget {
                key: view.key,
                completed_at: view.completed_at,
            }));
            if targets.is_empty() {
                continue;
            }
            match self.calls.propose(Command::Purge { targets }).await? {
                Reply::Purged { count, .. } => deleted += u64::from(count),
                _ => break,
            }
        }
        Ok(deleted)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use longhaul_types::RetentionAges;

    use super::*;
    use crate::testing::{HUB, Node, creation, key, until};
    use crate::{Config, Partition};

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
                let is_committing = |it: &Partition| !it.shared.lock().calls.is_empty();
                until(|| hosted.iter().all(is_committing)).await;
                node.stall(false);
            }
        );
        assert_eq!(purged.unwrap(), INSTANCES);
    }
}
