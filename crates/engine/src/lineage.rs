//! The definition of an instance's descendants, which termination, purge, rewind and retention share.
//!
//! An ID does not identify an instance, because IDs are reused. Neither does the current execution, which changes with every
//! continue-as-new and rewind. An instance is identified by its **origin**, which is its first execution. A **child** is an instance whose
//! [`ParentLink`] names that origin, and the descendants are the children and their descendants.
//!
//! The links point upward. To find its children, an instance has three lists of candidates:
//!
//! | List | Children |
//! |---|---|
//! | The history | All children of the current generation |
//! | [`Instance::children`] | Those whose results it awaits |
//! | [`Lineage::detached`] | The others that are open, from any generation |
//!
//! An instance is **open** until it has finished, has no activities left, and has no open children. A detached child is removed when it
//! reports that it is no longer open, so the list does not grow with the number of generations. Only a parent that has finished or is being
//! terminated keeps the entry, so that a purge still finds the child.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{ExecutionId, InstanceId};

use crate::history::read::{Stored, read};
use crate::instance::{Instance, ParentLink};
use crate::key::InstanceKey;
use crate::lists::{Map, map};
use crate::tables::{TableFault, Tables};
use crate::view::InstanceView;

/// The state that connects an instance to its relatives. Most instances need none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The first execution; `None` while that is the current one. For an instance from before release 0.6, this is the execution that it
    /// had at the upgrade.
    pub origin: Option<ExecutionId>,
    /// The children that are not awaited, by the numbers in their links. Includes those of the `replaced` instances.
    pub detached: Map<Detached>,
    /// Number of the instance's own detached children that are open.
    pub open: u64,
    /// Whether the parent waits for a report that the instance is no longer open.
    pub is_reported_open: bool,
    /// Earlier instances with this ID that still have open children, oldest first. They let a termination of their parents reach those.
    pub replaced: Vec<Replaced>,
}

/// A child whose result is not awaited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detached {
    /// Its ID.
    pub instance: InstanceId,
    /// The parent's execution that its link names.
    pub execution: ExecutionId,
    /// Its state, as far as the parent knows.
    pub state: DetachedState,
}

/// The state of a detached child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetachedState {
    /// It is open until its result arrives.
    Running,
    /// It has reported that it is open, and will report when it no longer is.
    Reported,
    /// It is no longer open.
    Closed,
}

/// An instance whose ID was taken by a new one while it had open children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replaced {
    /// Its origin.
    pub origin: ExecutionId,
    /// Its parent.
    pub parent: Arc<ParentLink>,
    /// The numbers of its children in [`Lineage::detached`].
    pub seqs: Range<u64>,
    /// Number of these children, which are all open.
    pub open: u64,
}

impl Lineage {
    /// Returns the numbers of the instance's own children.
    pub(crate) fn own_seqs(&self) -> Range<u64> {
        self.replaced.last().map_or(0, |it| it.seqs.end)..u64::MAX
    }

    /// Returns the number of open children, including those of replaced instances.
    pub(crate) fn all_open(&self) -> u64 {
        self.open + self.replaced.iter().map(|it| it.open).sum::<u64>()
    }
}

impl Instance {
    /// Returns the execution that identifies the instance for as long as it exists.
    #[must_use]
    pub fn origin(&self) -> &ExecutionId {
        let recorded = self.lineage.as_ref().and_then(|it| it.origin.as_ref());
        recorded.unwrap_or(&self.execution)
    }

    /// Returns the number of its detached children that are open.
    #[must_use]
    pub fn open_detached(&self) -> u64 {
        self.lineage.as_ref().map_or(0, |it| it.open)
    }

    /// Changes the lineage, and removes it once it is empty.
    pub(crate) fn edit_lineage<T>(&mut self, edit: impl FnOnce(&mut Lineage) -> T) -> T {
        let mut lineage = self.lineage.take().unwrap_or_default();
        let result = edit(&mut lineage);
        self.lineage = Some(lineage).filter(|it| **it != Lineage::default());
        result
    }
}

/// The evidence in a link that tells which instance with the parent's ID has started the child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ancestry {
    /// The parent's origin.
    Origin(ExecutionId),
    /// One of the parent's executions. Releases before 0.6 record nothing else.
    Execution(ExecutionId),
}

/// Whether one instance is the child of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kinship {
    /// It is.
    Child,
    /// It is not.
    Unrelated,
    /// Its link names the other's ID, but data from an earlier release proves no more than that.
    Unproved,
}

impl Ancestry {
    /// Returns the evidence in a link.
    #[must_use]
    pub fn of(link: &ParentLink) -> Self {
        match &link.origin {
            Some(origin) => Self::Origin(origin.clone()),
            None => Self::Execution(link.execution.clone()),
        }
    }

    /// Returns whether the link belongs to the instance with the parent's ID and this origin.
    #[must_use]
    pub fn kinship(&self, origin: &ExecutionId) -> Kinship {
        match self {
            Self::Origin(named) | Self::Execution(named) if named == origin => Kinship::Child,
            Self::Origin(_) => Kinship::Unrelated,
            Self::Execution(_) => Kinship::Unproved,
        }
    }
}

/// The part of an [`InstanceView`] that relates the instance to others, and counts the work that can outlive it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ties {
    /// Its origin.
    pub origin: ExecutionId,
    /// Identifies its parent, together with [`InstanceView::parent`].
    pub ancestry: Option<Ancestry>,
    /// Number of its activities that are queued or running.
    pub activities: u64,
    /// Number of its detached children that are open. All children of a finished instance are detached.
    pub open_children: u64,
    /// Whether its record holds [replaced](Lineage::replaced) instances.
    pub holds_replaced: bool,
}

impl Ties {
    pub(crate) fn of(instance: &Instance) -> Self {
        let lineage = instance.lineage.as_ref();
        Self {
            origin: instance.origin().clone(),
            ancestry: instance.parent.as_deref().map(Ancestry::of),
            activities: instance.activities.len() as u64,
            open_children: instance.open_detached(),
            holds_replaced: lineage.is_some_and(|it| !it.replaced.is_empty()),
        }
    }
}

impl InstanceView {
    /// Returns whether this instance is a child of the one with this ID and origin.
    #[must_use]
    pub fn kinship(&self, parent: &InstanceId, origin: Option<&ExecutionId>) -> Kinship {
        if self.parent.as_ref() != Some(parent) {
            return Kinship::Unrelated;
        }
        let ancestry = self.ties.as_ref().and_then(|it| it.ancestry.as_ref());
        match (ancestry, origin) {
            (Some(ancestry), Some(origin)) => ancestry.kinship(origin),
            _ => Kinship::Unproved,
        }
    }

    /// Returns whether this instance is a child of `parent`, or cannot be told from one. Use this to protect or continue a child, and
    /// [`Self::kinship`] to delete one.
    #[must_use]
    pub fn may_be_child_of(&self, parent: &Self) -> bool {
        self.kinship(&parent.key.id, parent.origin()) != Kinship::Unrelated
    }

    /// Returns its origin; `None` if the view comes from a node of release 0.5.
    #[must_use]
    pub fn origin(&self) -> Option<&ExecutionId> {
        self.ties.as_ref().map(|it| &it.origin)
    }

    /// Returns whether it has finished, but left activities or open children that a termination would stop.
    #[must_use]
    pub fn has_left_work(&self) -> bool {
        let has_work = |it: &Ties| it.activities > 0 || it.open_children > 0;
        self.status.is_terminal() && self.ties.as_ref().is_some_and(has_work)
    }
}

/// The IDs under which the instances of one record have started children. Other instances may have these IDs by now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidates {
    /// The IDs that the current instance has used.
    pub own: BTreeMap<InstanceId, Candidate>,
    /// The replaced instances.
    pub replaced: Vec<ReplacedCandidates>,
}

/// The state of a child according to its parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Whether it is detached and open.
    pub is_open: bool,
    /// Whether the current generation has called it and has not recorded a successful result, so that a rewind would ask it again.
    pub is_unresolved: bool,
}

/// A replaced instance with its open children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplacedCandidates {
    /// Its origin.
    pub origin: ExecutionId,
    /// The ID of its parent.
    pub parent: InstanceId,
    /// Identifies that parent.
    pub ancestry: Ancestry,
    /// The IDs of its children.
    pub children: Vec<InstanceId>,
}

impl Candidates {
    /// Returns the candidates that are in the record. [`Self::add_history`] adds the others.
    ///
    /// # Errors
    /// [`TableFault`] if the record or its rows cannot be read.
    pub fn of_record(tables: &mut dyn Tables, key: &InstanceKey) -> Result<Self, TableFault> {
        let mut all = Self::default();
        let Some(instance) = tables.instance(key)? else {
            return Ok(all);
        };
        let lineage = instance.lineage.as_deref();
        let (own, replaced) = lineage.map_or((0..0, Vec::new()), |it| {
            (it.own_seqs(), it.replaced.clone())
        });
        let withdrawn = instance.handover.iter().flat_map(|it| &it.withdrawn);
        all.add_history(withdrawn.map(|it| it.event.clone()));
        for (_, child) in map::range::<Detached>(tables, key, own)? {
            all.own.entry(child.instance).or_default().is_open |=
                child.state != DetachedState::Closed;
        }
        for it in replaced {
            let children = map::range::<Detached>(tables, key, it.seqs)?.into_iter();
            all.replaced.push(ReplacedCandidates {
                origin: it.origin,
                parent: it.parent.instance.clone(),
                ancestry: Ancestry::of(&it.parent),
                children: children.map(|(_, child)| child.instance).collect(),
            });
        }
        Ok(all)
    }

    /// Adds the children that these events of a history start.
    pub fn add_history(&mut self, events: impl IntoIterator<Item = Bytes>) {
        let mut unresolved = BTreeMap::new();
        for event in events {
            match read(&event) {
                Stored::ChildCreated(child) => {
                    self.own.entry(child.instance.clone()).or_default();
                    unresolved.insert(child.id, child.instance);
                }
                Stored::ChildCompleted(id) => drop(unresolved.remove(&id)),
                _ => {}
            }
        }
        for id in unresolved.into_values() {
            self.own.entry(id).or_default().is_unresolved = true;
        }
    }
}
