//! Deletes instances whose retention time has passed.

use futures::{StreamExt, stream};
use longhaul_engine::Status;
use longhaul_engine::query::{EndedFilter, Span, StatusSet};
use longhaul_types::{HubId, RetentionPolicy};

use crate::errors::ProposeError;
use crate::partition::Partition;
use crate::partitions::Partitions;

/// Number of partitions that are purged concurrently. Their commands share log syncs, and their disk reads overlap.
const CONCURRENCY: usize = 16;

impl Partitions {
    /// Deletes the ended instances of a task hub whose retention time has passed, in the partitions that this node
    /// leads. Returns how many were deleted.
    ///
    /// # Errors
    /// [`ProposeError`]: the next call deletes the instances that are left.
    pub async fn purge_aged(
        &self,
        hub: HubId,
        policy: &RetentionPolicy,
    ) -> Result<u64, ProposeError> {
        let hosted = self.all_hosted().into_iter();
        let purges = Vec::from_iter(hosted.map(|it| purge_partition(it, hub, policy)));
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
) -> Result<u64, ProposeError> {
    let mut deleted = 0;
    for status in StatusSet::ALL.terminal().iter() {
        if !partition.leadership().borrow().is_leader {
            break;
        }
        let Some(age) = policy.age(hub, status) else {
            continue;
        };
        let filter = aged(hub, status, partition.shared.clock.for_deletion() - age);
        if partition.may_have_ended(&filter).await {
            deleted += partition.purge_ended(&filter, || true).await?;
        }
    }
    Ok(deleted)
}

fn aged(hub: HubId, status: Status, before: longhaul_types::Timestamp) -> EndedFilter {
    EndedFilter {
        hub,
        statuses: StatusSet::NONE.with(status),
        completed: Span {
            from: None,
            to: Some(before),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use longhaul_engine::Command;
    use longhaul_types::RetentionAges;

    use super::*;
    use crate::Config;
    use crate::testing::{HUB, Node, creation, key, until};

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
        let (purged, ()) = tokio::join!(node.partitions.purge_aged(HUB, &policy), async {
            let is_committing = |it: &Partition| !it.shared.core.lock().calls.is_empty();
            until(|| hosted.iter().all(is_committing)).await;
            node.stall(false);
        });
        assert_eq!(purged.unwrap(), INSTANCES);
    }
}
