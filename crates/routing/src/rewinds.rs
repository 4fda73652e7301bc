//! Follows a rewind through a tree of instances before it is made, across all partitions.
//!
//! The instances are read one after the other, so the result can be out of date if they change meanwhile.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_engine::history::Frames;
use longhaul_engine::{
    ChildFate, InstanceKey, PlannedChild, Restart, RewindPlan, Status, plan_rewind,
};
use longhaul_types::{Feature, InstanceId};

use crate::errors::ReadError;
use crate::router::Router;

/// Maximum number of children that are looked up for one rewind.
const CHILDREN_MAX: usize = 2_000;
/// Number of children that are looked up concurrently.
const AT_ONCE: usize = 16;
/// Maximum number of ancestors that are followed.
const ANCESTORS_MAX: usize = 50;

/// The children that a rewind reaches, at any depth.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Descendants {
    /// Those that were looked up, level by level.
    pub found: Vec<Descendant>,
    /// Number of further ones that are known, but were not looked up.
    pub unchecked: usize,
}

/// A child that a rewind reaches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descendant {
    /// Its parent.
    pub parent: InstanceId,
    /// The child.
    pub child: PlannedChild,
    /// The effect of the rewind on it.
    pub fate: ChildFate,
}

impl Router {
    /// Returns what becomes of the children in the plan for the instance `root`, and of the children of those that are rewound.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn rewound_descendants(
        &self,
        root: &InstanceKey,
        children: Vec<PlannedChild>,
    ) -> Result<Descendants, ReadError> {
        let mut all = Descendants::default();
        let mut rewound = VecDeque::new();
        let mut next = Some((root.clone(), children));
        while let Some((parent, mut children)) = next.take() {
            let room = CHILDREN_MAX - all.found.len();
            all.unchecked += children.len().saturating_sub(room);
            children.truncate(room);
            let lookups: Vec<_> = children
                .into_iter()
                .map(|child| self.descendant(&parent, child))
                .collect();
            let found: Vec<Descendant> = stream::iter(lookups)
                .buffered(AT_ONCE)
                .try_collect()
                .await?;
            let failed = found.iter().filter(|it| it.fate == ChildFate::Rewound);
            rewound.extend(failed.map(|it| InstanceKey::new(root.hub, it.child.instance.clone())));
            all.found.extend(found);
            if let Some(key) = rewound.pop_front() {
                let children = self.awaited_children(&key, None).await?;
                next = Some((key, children));
            }
        }
        Ok(all)
    }

    /// Returns the topmost ancestor whose rewind reaches a failed instance; `None` if that of its parent does not.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn topmost_failed_ancestor(
        &self,
        key: &InstanceKey,
    ) -> Result<Option<InstanceId>, ReadError> {
        let mut topmost = None;
        let mut view = self.client(key).view(key).await?;
        for _ in 0..ANCESTORS_MAX {
            let Some((child, Some(parent))) = view.map(|it| (it.clone(), it.parent)) else {
                break;
            };
            let parent = InstanceKey::new(key.hub, parent);
            view = self.client(&parent).view(&parent).await?;
            if view.as_ref().is_none_or(|it| it.status != Status::Failed) {
                break;
            }
            let is_reached = |it: &PlannedChild| {
                it.instance == child.key.id
                    && it.fate(&parent.id, Some(&child)) == ChildFate::Rewound
            };
            if !self
                .awaited_children(&parent, None)
                .await?
                .iter()
                .any(is_reached)
            {
                break;
            }
            topmost = Some(parent.id);
        }
        Ok(topmost)
    }

    /// Returns a child that a rewind would start again only because the cluster is not upgraded yet.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn child_lost_before_upgrade(
        &self,
        key: &InstanceKey,
        from: Option<&str>,
    ) -> Result<Option<InstanceId>, ReadError> {
        if self.has(Feature::RewindKeepsCompletedChildren) {
            return Ok(None);
        }
        let view = self.client(key).view(key).await?;
        if view.is_none_or(|it| it.status != Status::Failed) {
            return Ok(None);
        }
        let children = self.awaited_children(key, from).await?;
        let Descendants { found, unchecked } = self.rewound_descendants(key, children).await?;
        if unchecked > 0 {
            tracing::warn!(
                instance_id = key.id.as_str(),
                unchecked,
                "the upgrade is not finished, and not all sub-orchestrations of this rewind were checked: one that has \
                 completed after its own rewind starts again"
            );
        }
        let mut found = found.into_iter();
        let lost = found.find(|it| it.fate == ChildFate::StartsAgain(Restart::NeedsUpgrade));
        Ok(lost.map(|it| it.child.instance))
    }

    /// Returns what a rewind does by the rules that the cluster follows now: see [`plan_rewind`].
    #[must_use]
    pub fn plan_rewind(
        &self,
        events: &[Bytes],
        from: Option<&str>,
        late: &[i32],
    ) -> Option<RewindPlan> {
        plan_rewind(events, from, late, self.partitions().allowed_level())
    }

    async fn awaited_children(
        &self,
        key: &InstanceKey,
        from: Option<&str>,
    ) -> Result<Vec<PlannedChild>, ReadError> {
        let history = self.client(key).history(key).await?;
        let runs = history.into_iter().flat_map(|it| it.runs);
        let events: Vec<Bytes> = runs.flat_map(Frames::new).map_while(Result::ok).collect();
        let plan = self.plan_rewind(&events, from, &[]);
        Ok(plan.map(|it| it.children).unwrap_or_default())
    }

    async fn descendant(
        &self,
        parent: &InstanceKey,
        child: PlannedChild,
    ) -> Result<Descendant, ReadError> {
        let key = InstanceKey::new(parent.hub, child.instance.clone());
        let view = self.client(&key).view(&key).await?;
        Ok(Descendant {
            parent: parent.id.clone(),
            fate: child.fate(&parent.id, view.as_ref()),
            child,
        })
    }
}
