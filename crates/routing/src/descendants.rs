//! Finds the [descendants](longhaul_engine::lineage) of a finished instance across all partitions, for a recursive purge.

use std::collections::HashSet;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use longhaul_engine::lineage::Kinship;
use longhaul_engine::{InstanceKey, InstanceView, Status};
use longhaul_partition::WaitFor;
use longhaul_types::{ExecutionId, Feature, InstanceId, NeedsUpgrade};
use tokio::time::Instant;

use crate::errors::ReadError;
use crate::router::Router;

/// Number of instances that are read concurrently.
const AT_ONCE: usize = 16;

/// Maximum time to wait for the descendants of a terminated instance, whose own terminations may still be at their workers.
const ENDING_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a tree of instances cannot be purged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TreeObstacle {
    /// This instance of the tree has not finished.
    Open(InstanceId),
    /// A node cannot tell whose child an instance is.
    NeedsUpgrade(NeedsUpgrade),
}

/// An instance whose children have yet to be read. It may have been replaced.
struct Branch {
    id: InstanceId,
    origin: Option<ExecutionId>,
    candidates: Vec<InstanceId>,
    /// Whether it or an ancestor was terminated.
    is_terminated: bool,
}

/// The findings under the ID of a child.
#[derive(Default)]
struct Found {
    child: Option<InstanceView>,
    branches: Vec<Branch>,
}

impl Router {
    /// Returns `root` and all instances that are proved to be its descendants, level by level. Waits no longer than `until` for
    /// descendants that are being terminated.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn finished_tree(
        &self,
        root: InstanceView,
        until: Option<Instant>,
    ) -> Result<Result<Vec<Vec<InstanceView>>, TreeObstacle>, ReadError> {
        if !root.status.is_terminal() {
            return Ok(Err(TreeObstacle::Open(root.key.id)));
        }
        let hub = root.key.hub;
        let own = self.client(&root.key).children(&root.key).await?.own;
        let mut branches = vec![Branch {
            id: root.key.id.clone(),
            origin: root.origin().cloned(),
            candidates: own.into_keys().collect(),
            is_terminated: root.status == Status::Terminated,
        }];
        // Clients that compute turns choose the links of their children, so these may form a cycle.
        let mut seen = HashSet::from([(root.key.id.clone(), root.origin().cloned())]);
        let mut levels = vec![vec![root]];
        while !branches.is_empty() {
            let mut lookups = Vec::new();
            for parent in &branches {
                for id in &parent.candidates {
                    lookups.push(self.below(parent, InstanceKey::new(hub, id.clone()), until));
                }
            }
            let mut lookups = stream::iter(lookups).buffered(AT_ONCE);
            let (mut level, mut next) = (Vec::new(), Vec::new());
            while let Some(found) = lookups.try_next().await? {
                match found {
                    Ok(Found { child, branches }) => {
                        level.extend(child);
                        next.extend(branches);
                    }
                    Err(obstacle) => return Ok(Err(obstacle)),
                }
            }
            drop(lookups);
            next.retain(|it| seen.insert((it.id.clone(), it.origin.clone())));
            levels.push(level);
            branches = next;
        }
        Ok(Ok(levels))
    }

    /// Looks for the child of `parent` under one ID.
    async fn below(
        &self,
        parent: &Branch,
        key: InstanceKey,
        until: Option<Instant>,
    ) -> Result<Result<Found, TreeObstacle>, ReadError> {
        let client = self.client(&key);
        let Some(mut view) = client.view(&key).await? else {
            return Ok(Ok(Found::default()));
        };
        let kinship = |view: &InstanceView| view.kinship(&parent.id, parent.origin.as_ref());
        if kinship(&view) == Kinship::Unproved && (view.ties.is_none() || parent.origin.is_none()) {
            return Ok(Err(TreeObstacle::NeedsUpgrade(NeedsUpgrade(
                Feature::Descendants,
            ))));
        }
        if parent.is_terminated && kinship(&view) == Kinship::Child && !view.status.is_terminal() {
            let latest = Instant::now() + ENDING_TIMEOUT;
            let latest = until.map_or(latest, |it| it.min(latest));
            if let Ok(ended) =
                tokio::time::timeout_at(latest, client.wait(&key, WaitFor::Ended)).await
            {
                view = ended?;
            }
        }
        let is_child = kinship(&view) == Kinship::Child;
        if is_child && !view.status.is_terminal() {
            return Ok(Err(TreeObstacle::Open(key.id)));
        }
        if !is_child && !view.ties.as_ref().is_some_and(|it| it.holds_replaced) {
            return Ok(Ok(Found::default()));
        }
        let candidates = client.children(&key).await?;
        let replaced = candidates.replaced.into_iter().filter(|it| {
            let kinship = parent
                .origin
                .as_ref()
                .map(|origin| it.ancestry.kinship(origin));
            it.parent == parent.id && kinship == Some(Kinship::Child)
        });
        let mut branches = Vec::from_iter(replaced.map(|it| Branch {
            id: key.id.clone(),
            origin: Some(it.origin),
            candidates: it.children,
            is_terminated: parent.is_terminated,
        }));
        branches.extend(is_child.then(|| Branch {
            id: key.id.clone(),
            origin: view.origin().cloned(),
            candidates: candidates.own.into_keys().collect(),
            is_terminated: parent.is_terminated || view.status == Status::Terminated,
        }));
        let child = is_child.then(|| view.in_short());
        Ok(Ok(Found { child, branches }))
    }
}
