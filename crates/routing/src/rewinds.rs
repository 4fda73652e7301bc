//! Follows a rewind through a tree of instances before it is made, across all partitions.
//!
//! The instances are read one after the other, so the result can be out of date if they change meanwhile.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_engine::cause::Cause;
use longhaul_engine::history::Frames;
use longhaul_engine::history::read::{Stored, failure_of, read};
use longhaul_engine::{
    ChildFate, InstanceKey, PlannedChild, Restart, RewindPlan, Status, plan_rewind,
};
use longhaul_types::{Feature, InstanceId};

use crate::errors::ReadError;
use crate::router::Router;

/// Maximum number of children that are looked up for one rewind.
const CHILDREN_MAX: usize = 2_000;
/// Maximum number of the activities of descendants that are listed.
const ACTIVITIES_MAX: usize = 500;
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
    /// The first activities that run again in those that are rewound.
    pub activities: Vec<RepeatedActivity>,
    /// Number of all such activities.
    pub activity_count: usize,
    /// Number of the results that those keep, without the results that their children may give.
    pub kept: usize,
    /// Number of the external events that those have kept for the rewind.
    pub kept_events: u64,
    /// Number of the external events that they have dropped since they failed.
    pub dropped_events: u64,
}

/// An activity that runs again after a rewind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepeatedActivity {
    /// The instance that has scheduled it.
    pub instance: InstanceId,
    /// Action id.
    pub task_id: i32,
    /// Name.
    pub name: Arc<str>,
    /// Its own version.
    pub version: Option<Arc<str>>,
    /// The innermost error of its last attempt.
    pub failure: Option<Cause>,
}

impl RepeatedActivity {
    /// Returns the activities that run again by the plan for a history.
    pub fn all(
        instance: &InstanceId,
        events: &[Bytes],
        plan: &RewindPlan,
    ) -> impl Iterator<Item = Self> {
        let failed = events.iter().filter_map(|event| match read(event) {
            Stored::TaskFailed(id) => Some((id, failure_of(event)?)),
            _ => None,
        });
        let failures = BTreeMap::from_iter(failed);
        plan.activities
            .iter()
            .filter_map(move |place| match read(&events[*place]) {
                Stored::TaskScheduled {
                    id, name, version, ..
                } => Some(Self {
                    instance: instance.clone(),
                    task_id: id,
                    name,
                    version,
                    failure: failures.get(&id).and_then(|it| Cause::of(it)),
                }),
                _ => None,
            })
    }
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
                let inspection = self.client(&key).inspect(&key).await?;
                let late = inspection.map(|it| (it.late_activities, it.late_events));
                let (late, late_events) = late.unwrap_or_default();
                all.kept_events += late_events.kept;
                all.dropped_events += late_events.dropped;
                let events = self.events(&key).await?;
                let plan = self.plan_rewind(&events, None, &late).unwrap_or_default();
                let room = ACTIVITIES_MAX - all.activities.len();
                all.activities
                    .extend(RepeatedActivity::all(&key.id, &events, &plan).take(room));
                all.activity_count += plan.activities.len();
                all.kept += plan.kept;
                next = Some((key, plan.children));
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
        let Descendants {
            found, unchecked, ..
        } = self.rewound_descendants(key, children).await?;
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
        let plan = self.plan_rewind(&self.events(key).await?, from, &[]);
        Ok(plan.map(|it| it.children).unwrap_or_default())
    }

    async fn events(&self, key: &InstanceKey) -> Result<Vec<Bytes>, ReadError> {
        let history = self.client(key).history(key).await?;
        let runs = history.into_iter().flat_map(|it| it.runs);
        Ok(runs.flat_map(Frames::new).map_while(Result::ok).collect())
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
