//! Decides which finished instances are still needed. Retention and purges by filter spare these; a purge by ID does not.
//!
//! The decision is made before the deletion is proposed. That is safe, because a finished instance only becomes needed again through a
//! rewind, and the deletion names the completion time that a rewind changes.

use std::collections::{BTreeSet, HashMap};
use std::fmt;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use longhaul_engine::lineage::Candidates;
use longhaul_engine::{InstanceKey, InstanceView, Status};
use longhaul_partition::{IsSelected, Keeper};
use longhaul_types::InstanceId;

use crate::errors::ReadError;
use crate::router::Router;

/// Number of parents that are read concurrently.
const AT_ONCE: usize = 16;

/// Maximum number of ancestors that are followed. It keeps a chain of orchestrations that start each other from growing without end.
const ANCESTORS_MAX: usize = 50;

/// The reason why a finished instance is still needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// It has activities that are queued or running.
    Activities,
    /// Its record leads from an ancestor to descendants that are still open.
    Descendants,
    /// This parent has not recorded its success, and would start it again in a rewind if it were missing.
    Parent(InstanceId),
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Activities => f.write_str("it still has queued or running activities"),
            Self::Descendants => f.write_str("it still has open sub-orchestrations"),
            Self::Parent(id) => write!(f, "its parent {:?} may still need it", id.as_str()),
        }
    }
}

/// One check of many instances, which reads each ancestor once.
struct Check<'a> {
    router: &'a Router,
    is_selected: IsSelected<'a>,
    /// The instances that links name; `None` if there is none with the ID.
    parents: HashMap<InstanceKey, Option<InstanceView>>,
    children: HashMap<InstanceKey, Candidates>,
}

impl Router {
    /// Returns why each of these instances must be spared, in the same order. `is_selected` tells whether the same cleanup also deletes a
    /// finished parent, which then needs no children.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn needs(
        &self,
        views: &[InstanceView],
        is_selected: IsSelected<'_>,
    ) -> Result<Vec<Option<Need>>, ReadError> {
        let finished = views.iter().filter(|it| it.status.is_terminal());
        let parents = BTreeSet::from_iter(finished.filter_map(parent_key));
        let reads = Vec::from_iter(parents.into_iter().map(|key| async move {
            let view = self.client(&key).view(&key).await?;
            Ok::<_, ReadError>((key, view.map(InstanceView::in_short)))
        }));
        let mut check = Check {
            router: self,
            is_selected,
            parents: stream::iter(reads)
                .buffer_unordered(AT_ONCE)
                .try_collect()
                .await?,
            children: HashMap::new(),
        };
        let mut needs = Vec::with_capacity(views.len());
        for view in views {
            needs.push(check.need(view).await?);
        }
        Ok(needs)
    }
}

impl Keeper for Router {
    fn needed<'a>(
        &'a self,
        views: &'a [InstanceView],
        is_selected: IsSelected<'a>,
    ) -> BoxFuture<'a, Vec<bool>> {
        let needed = async move {
            match self.needs(views, is_selected).await {
                Ok(needs) => needs.iter().map(Option::is_some).collect(),
                // A later pass finds them again. Meanwhile, an unreadable partition must not stop the retention of all others.
                Err(error) => {
                    tracing::debug!(%error, "cannot read the parents of expired instances; keeping those for now");
                    let may_be_needed =
                        |it: &InstanceView| it.parent.is_some() || own_need(it).is_some();
                    views.iter().map(may_be_needed).collect()
                }
            }
        };
        needed.boxed()
    }
}

impl Check<'_> {
    async fn need(&mut self, view: &InstanceView) -> Result<Option<Need>, ReadError> {
        if !view.status.is_terminal() {
            return Ok(None);
        }
        if let Some(need) = own_need(view) {
            return Ok(Some(need));
        }
        if view.has_left_work() && self.has_unfinished_ancestor(view).await? {
            return Ok(Some(Need::Descendants));
        }
        let is_kept = self.is_kept_by_parent(view).await?;
        Ok(view.parent.clone().filter(|_| is_kept).map(Need::Parent))
    }

    /// Returns whether an ancestor is open, or has failed or been terminated, so that it may yet be terminated recursively.
    async fn has_unfinished_ancestor(&mut self, view: &InstanceView) -> Result<bool, ReadError> {
        let mut next = self.parent(view).await?;
        for _ in 0..ANCESTORS_MAX {
            match next {
                Some(parent) if parent.status == Status::Completed => {
                    next = self.parent(&parent).await?
                }
                other => return Ok(other.is_some()),
            }
        }
        Ok(false)
    }

    async fn is_kept_by_parent(&mut self, view: &InstanceView) -> Result<bool, ReadError> {
        let mut child = view.clone();
        for _ in 0..ANCESTORS_MAX {
            let parent = self.parent(&child).await?;
            let Some(parent) = parent.filter(|it| it.status != Status::Completed) else {
                return Ok(false);
            };
            if !self.is_unresolved(&parent.key, &child.key.id).await? {
                return Ok(false);
            }
            let may_go = parent.status.is_terminal()
                && !parent.has_left_work()
                && own_need(&parent).is_none()
                && (self.is_selected)(&parent);
            if !may_go {
                return Ok(true);
            }
            child = parent;
        }
        Ok(true)
    }

    async fn parent(&mut self, child: &InstanceView) -> Result<Option<InstanceView>, ReadError> {
        let Some(key) = parent_key(child) else {
            return Ok(None);
        };
        if !self.parents.contains_key(&key) {
            let view = self.router.client(&key).view(&key).await?;
            self.parents
                .insert(key.clone(), view.map(InstanceView::in_short));
        }
        Ok(self.parents[&key]
            .clone()
            .filter(|it| child.may_be_child_of(it)))
    }

    async fn is_unresolved(
        &mut self,
        parent: &InstanceKey,
        child: &InstanceId,
    ) -> Result<bool, ReadError> {
        if !self.children.contains_key(parent) {
            let children = self.router.client(parent).children(parent).await?;
            self.children.insert(parent.clone(), children);
        }
        Ok(self.children[parent]
            .own
            .get(child)
            .is_some_and(|it| it.is_unresolved))
    }
}

/// Returns the need that follows from the instance alone.
fn own_need(view: &InstanceView) -> Option<Need> {
    let ties = view.ties.as_ref()?;
    match ties.activities {
        0 => ties.holds_replaced.then_some(Need::Descendants),
        _ => Some(Need::Activities),
    }
}

fn parent_key(view: &InstanceView) -> Option<InstanceKey> {
    Some(InstanceKey::new(view.key.hub, view.parent.clone()?))
}
