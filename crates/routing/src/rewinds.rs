//! Checks, previews and advises the rewind of a tree of instances, across all partitions.
//!
//! The instances are read one after the other, so the result can be out of date if they change meanwhile.

mod hazards;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_engine::history::Frames;
use longhaul_engine::rewind::{
    self, Advice, Before, ChildOutcome, Compensation, Condition, Obstacle, OverdueTimer,
    ParentCall, PlannedChild, Repeat, Restart, RewindOptions, RewindPlan, Step, Subject, WorkKind,
};
use longhaul_engine::{Command, InstanceKey, InstanceView, Status};
use longhaul_types::{ExecutionId, Feature, InstanceId, NeedsUpgrade, Timestamp};

pub use self::hazards::{Compensations, Hazard};
use crate::errors::ReadError;
use crate::router::Router;

/// Maximum number of children that are looked up for one rewind.
const CHILDREN_MAX: usize = 2_000;
/// Maximum number of the actions, and of the timers, of descendants that are listed.
const LISTED_MAX: usize = 500;
/// Number of children that are looked up concurrently.
const AT_ONCE: usize = 16;
/// Maximum number of ancestors that are followed.
const ANCESTORS_MAX: usize = 50;
/// Maximum number of rewinds that are advised together.
const ADVISED_MAX: usize = 20;

/// The reason why a rewind is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewindRejection {
    /// The instance does not exist.
    NotFound,
    /// Not all nodes know the options.
    NeedsUpgrade(NeedsUpgrade),
    /// The options do not fit the instance.
    Obstacle(Obstacle),
    /// The instance is a child, and its parent already has its result or is about to get it. Rewinding the parent from `step` runs the
    /// child again.
    ParentHasResult {
        /// The parent.
        parent: InstanceId,
        /// The parent's status.
        status: Status,
        /// The parent's call of the instance.
        step: Box<Step>,
    },
    /// The rewind would give a wrong result.
    Unsafe(Box<Hazard>),
}

/// The effects of a rewind on an instance and its descendants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewindPreview {
    /// The execution that was read, for [`RewindOptions::if_execution`].
    pub execution: ExecutionId,
    /// The state of the instance.
    pub subject: Subject,
    /// The effects on the instance.
    pub plan: RewindPlan,
    /// The effects on its descendants.
    pub descendants: Descendants,
    /// The reason why the rewind is rejected as [`RewindRejection::Unsafe`].
    pub hazard: Option<Hazard>,
}

/// The children that a rewind reaches, at any depth.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Descendants {
    /// Those that were looked up, level by level.
    pub found: Vec<Descendant>,
    /// Number of further ones that are known, but were not looked up.
    pub unchecked: usize,
    /// The first actions that happen again in those that are rewound, are reopened or start over.
    pub repeats: Vec<(InstanceId, Repeat)>,
    /// Number of all such actions.
    pub repeat_count: usize,
    /// Number of the activities among all such actions.
    pub activity_count: usize,
    /// The first timers that fire at once in those.
    pub overdue_timers: Vec<(InstanceId, OverdueTimer)>,
    /// Those whose rewind [runs nothing](RewindPlan::runs_nothing).
    pub running_nothing: Vec<InstanceId>,
    /// The first one whose rewind ignores a compensation.
    compensated: Option<(InstanceId, Compensation)>,
    /// The first terminated one that starts over although it may have done work.
    terminated: Option<InstanceId>,
    /// Number of the results that those keep, without the results that their children may give.
    pub kept: usize,
    /// Number of the external events that those have kept for the rewind.
    pub kept_events: u64,
    /// Numbers of the first of these events, by name.
    pub event_names: BTreeMap<String, u64>,
}

/// A child that a rewind reaches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Descendant {
    /// Its parent.
    pub parent: InstanceId,
    /// The child.
    pub child: PlannedChild,
    /// The effect of the rewind on it.
    pub outcome: ChildOutcome,
    /// Whether its ID belongs to an instance that a client or a parent with another ID has started.
    pub is_id_taken: bool,
}

/// One of the rewinds that repair a tree of instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvisedRewind {
    /// The instance to rewind.
    pub instance: InstanceId,
    /// The way to rewind it.
    pub advice: Advice,
    /// Whether the tree has terminated instances, which would start over without [`RewindOptions::reopen`].
    pub reopen: bool,
}

/// The parent of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parent {
    /// Its id.
    pub instance: InstanceId,
    /// Its status.
    pub status: Status,
    /// Its call of the child.
    pub call: ParentCall,
}

impl Descendants {
    fn add_events(&mut self, child: &Subject) {
        self.kept_events += child.late_events.kept;
        for (name, count) in &child.leftovers.event_names {
            *self.event_names.entry(name.clone()).or_default() += count;
        }
    }

    fn add(&mut self, child: &PlannedChild, plan: &RewindPlan) {
        let id = || child.instance.clone();
        let repeats = plan.repeats.iter().cloned().map(|mut repeat| {
            repeat.condition = within(child.condition, repeat.condition);
            (id(), repeat)
        });
        self.repeats
            .extend(repeats.take(LISTED_MAX - self.repeats.len()));
        self.repeat_count += plan.repeats.len();
        let activities = plan
            .repeats
            .iter()
            .filter(|it| it.kind == WorkKind::Activity);
        self.activity_count += activities.count();
        let timers = plan.overdue_timers.iter().map(|timer| (id(), *timer));
        self.overdue_timers
            .extend(timers.take(LISTED_MAX - self.overdue_timers.len()));
        self.running_nothing.extend(plan.runs_nothing.then(id));
        self.kept += plan.kept;
    }
}

/// Returns the condition of an action in a child, which is only certain if the parent is certain to wait for that child.
fn within(child: Condition, action: Condition) -> Condition {
    match (child, action) {
        (Condition::Always, _) | (_, Condition::IfReachedLater | Condition::IfUnsuccessful) => {
            action
        }
        (_, Condition::Always | Condition::IfReached) => Condition::IfReached,
    }
}

/// Returns whether an instance would repeat work if it started over by this plan.
fn may_have_worked(view: &InstanceView, restart: &RewindPlan) -> bool {
    // The plan only knows the last generation.
    let has_past = view
        .ties
        .as_ref()
        .is_some_and(|it| it.origin != view.execution);
    has_past
        || !restart.children.is_empty()
        || restart.repeats.iter().any(|it| it.before != Before::Failed)
}

/// The options of a rewind that has passed the checks that the instance's partition cannot make. Every rewind needs them.
#[derive(Clone, Debug)]
pub struct CheckedRewind {
    options: RewindOptions,
    /// The execution that was checked.
    execution: ExecutionId,
}

impl CheckedRewind {
    /// Returns the command for the rewind, which creates `execution`. The partition rejects it if the instance is no longer the one
    /// that was checked.
    #[must_use]
    pub fn into_command(
        self,
        key: InstanceKey,
        execution: ExecutionId,
        reason: Option<Bytes>,
    ) -> Command {
        let options = Box::new(RewindOptions {
            if_execution: Some(self.execution),
            ..self.options
        });
        Command::RewindWith {
            key,
            execution,
            reason,
            options,
        }
    }
}

impl RewindPreview {
    /// Accepts the rewind with the options of this preview.
    ///
    /// # Errors
    /// [`RewindRejection::Unsafe`].
    pub fn accept(self, options: RewindOptions) -> Result<CheckedRewind, RewindRejection> {
        match self.hazard {
            Some(hazard) => Err(RewindRejection::Unsafe(Box::new(hazard))),
            None => Ok(CheckedRewind {
                options,
                execution: self.execution,
            }),
        }
    }
}

impl Router {
    /// Checks a rewind for a caller that has no preview of it, and knows nothing about compensations. The rewind creates `execution`.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn check_rewind(
        &self,
        key: &InstanceKey,
        execution: &ExecutionId,
        options: RewindOptions,
    ) -> Result<Result<CheckedRewind, RewindRejection>, ReadError> {
        let preview =
            self.preview_rewind(key, (&options, Compensations::Possible), Timestamp::EPOCH);
        Ok(match preview.await? {
            Ok(preview) => preview.accept(options),
            // Only the partition knows whether an earlier attempt of this request has succeeded. Otherwise it rejects the command,
            // because no instance has the new execution, even if it has failed in the meantime.
            Err(RewindRejection::NotFound | RewindRejection::Obstacle(_)) => Ok(CheckedRewind {
                options,
                execution: execution.clone(),
            }),
            Err(rejection) => Err(rejection),
        })
    }

    /// Returns what a rewind at the time `now` would do, or why it would be rejected. Instead of [`RewindRejection::Unsafe`], the
    /// preview has a hazard.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn preview_rewind(
        &self,
        key: &InstanceKey,
        (options, compensations): (&RewindOptions, Compensations),
        now: Timestamp,
    ) -> Result<Result<RewindPreview, RewindRejection>, ReadError> {
        if options.drop_kept_events
            && let Err(missing) = self.require(Feature::AcknowledgedEvents)
        {
            return Ok(Err(RewindRejection::NeedsUpgrade(missing)));
        }
        let Some((view, subject)) = self.rewind_subject(key).await? else {
            return Ok(Err(RewindRejection::NotFound));
        };
        if options.reopen
            && let Some(rejection) = self.rejection_of_parent(&view).await?
        {
            return Ok(Err(rejection));
        }
        let plan = match self.plan(&subject, options, now) {
            Ok(plan) => plan,
            Err(obstacle) => return Ok(Err(RewindRejection::Obstacle(obstacle))),
        };
        if options
            .if_execution
            .as_ref()
            .is_some_and(|it| *it != view.execution)
        {
            return Ok(Err(RewindRejection::Obstacle(Obstacle::ExecutionChanged)));
        }
        let descendants = self.descendants(&view, plan.children.clone(), now).await?;
        let mut preview = RewindPreview {
            execution: view.execution.clone(),
            subject,
            plan,
            descendants,
            hazard: None,
        };
        preview.hazard = self
            .hazard(view, &preview, (options, compensations))
            .await?;
        Ok(Ok(preview))
    }

    /// Returns the rewinds that repair a failed instance, in the order in which to make them. The last one is that of the instance.
    /// Those before it are for descendants that have handled a failure, which the rewind of their parent would not run again.
    ///
    /// The result is empty unless the instance has failed. It has at most 20 rewinds, so ask again after making those.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn advise_rewind(&self, key: &InstanceKey) -> Result<Vec<AdvisedRewind>, ReadError> {
        let mut advised = Vec::new();
        let mut next = VecDeque::from([(key.clone(), true)]);
        let (mut room, mut reopen) = (CHILDREN_MAX, false);
        while advised.len() < ADVISED_MAX
            && let Some((key, is_root)) = next.pop_front()
        {
            let Some((view, subject)) = self.rewind_subject(&key).await? else {
                continue;
            };
            let Some(advice) = rewind::advise(&subject) else {
                continue;
            };
            let plan = self.plan(&subject, &advice.options(), Timestamp::EPOCH);
            let mut children = plan.map(|it| it.children).unwrap_or_default();
            children.retain(|it| it.condition == Condition::Always);
            children.truncate(room);
            room -= children.len();
            let found = self.look_up(&view, children).await?;
            reopen |= found.iter().any(|it| {
                matches!(
                    it.outcome,
                    ChildOutcome::GivesFailure | ChildOutcome::StartsAgain(Restart::Terminated)
                )
            });
            let failed = found
                .into_iter()
                .filter(|it| it.outcome == ChildOutcome::Rewound);
            next.extend(failed.map(|it| (InstanceKey::new(key.hub, it.child.instance), false)));
            if is_root || !matches!(advice, Advice::Rewind | Advice::FixCode) {
                advised.push((key.id, advice));
            }
        }
        let advised = advised.into_iter().rev();
        Ok(advised
            .map(|(instance, advice)| AdvisedRewind {
                instance,
                advice,
                reopen,
            })
            .collect())
    }

    /// Returns the parent of an instance; `None` if it has none, or if the parent's history has no call of it.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn parent_of(&self, key: &InstanceKey) -> Result<Option<Parent>, ReadError> {
        match self.client(key).view(key).await? {
            Some(view) => self.parent_by_view(&view).await,
            None => Ok(None),
        }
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
            let Some(failed) = view.as_ref().filter(|it| it.status == Status::Failed) else {
                break;
            };
            let is_reached = |it: &PlannedChild| {
                it.instance == child.key.id
                    && it.condition == Condition::Always
                    && it.outcome(failed, Some(&child)) == ChildOutcome::Rewound
            };
            let children = self
                .planned_children(&parent, &RewindOptions::default())
                .await?;
            if !children.iter().any(is_reached) {
                break;
            }
            topmost = Some(parent.id);
        }
        Ok(topmost)
    }

    /// Reads the state on which the rewind of an instance depends, with the outline of its history; `None` if it does not exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn rewind_subject(
        &self,
        key: &InstanceKey,
    ) -> Result<Option<(InstanceView, Subject)>, ReadError> {
        let client = self.client(key);
        let Some(view) = client.view(key).await? else {
            return Ok(None);
        };
        let Some(inspection) = client.inspect(key).await? else {
            return Ok(None);
        };
        let runs = client
            .outline(key)
            .await?
            .into_iter()
            .flat_map(|it| it.runs);
        let subject = Subject {
            status: view.status,
            events: runs.flat_map(Frames::new).map_while(Result::ok).collect(),
            leftovers: inspection.leftovers,
            late_events: inspection.late_events,
        };
        Ok(Some((view, subject)))
    }

    /// Returns what a rewind does by the rules that the cluster follows now.
    fn plan(
        &self,
        subject: &Subject,
        options: &RewindOptions,
        now: Timestamp,
    ) -> Result<RewindPlan, Obstacle> {
        rewind::plan(subject, options, self.partitions().allowed_level(), now)
    }

    async fn parent_by_view(&self, child: &InstanceView) -> Result<Option<Parent>, ReadError> {
        let Some(instance) = child.parent.clone() else {
            return Ok(None);
        };
        let key = InstanceKey::new(child.key.hub, instance.clone());
        let found = self.rewind_subject(&key).await?;
        let found = found.filter(|(parent, _)| child.may_be_child_of(parent));
        Ok(found.and_then(|(_, parent)| {
            Some(Parent {
                instance,
                status: parent.status,
                call: rewind::parent_call(&parent, &child.key.id)?,
            })
        }))
    }

    /// Rejects to reopen a child whose new result could not reach its parent. A failed child can be rewound in any case.
    async fn rejection_of_parent(
        &self,
        view: &InstanceView,
    ) -> Result<Option<RewindRejection>, ReadError> {
        if !view.status.is_terminal() || view.status == Status::Failed {
            return Ok(None);
        }
        let parent = self.parent_by_view(view).await?;
        let parent = parent.filter(|it| it.call.has_result());
        Ok(parent.map(|it| RewindRejection::ParentHasResult {
            parent: it.instance,
            status: it.status,
            step: Box::new(it.call.step),
        }))
    }

    async fn planned_children(
        &self,
        key: &InstanceKey,
        options: &RewindOptions,
    ) -> Result<Vec<PlannedChild>, ReadError> {
        let subject = self.rewind_subject(key).await?;
        let plan = subject.and_then(|(_, it)| self.plan(&it, options, Timestamp::EPOCH).ok());
        Ok(plan.map(|it| it.children).unwrap_or_default())
    }

    /// Returns what becomes of the children in the plan for the instance `root`, and of the children of those that run again.
    async fn descendants(
        &self,
        root: &InstanceView,
        children: Vec<PlannedChild>,
        now: Timestamp,
    ) -> Result<Descendants, ReadError> {
        let mut all = Descendants::default();
        let (mut rewound, mut read) = (VecDeque::new(), VecDeque::new());
        let mut next = Some((root.clone().in_short(), children));
        while let Some((parent, mut children)) = next.take() {
            let room = CHILDREN_MAX - all.found.len();
            all.unchecked += children.len().saturating_sub(room);
            children.truncate(room);
            let found = self.look_up(&parent, children).await?;
            let runs_again = |it: &&Descendant| match it.outcome {
                ChildOutcome::StartsAgain(why) => {
                    matches!(
                        why,
                        Restart::CalledAgain | Restart::Terminated | Restart::Canceled
                    )
                }
                outcome => matches!(outcome, ChildOutcome::Rewound | ChildOutcome::Reopened),
            };
            let again = found.iter().filter(runs_again);
            rewound.extend(again.map(|it| (parent.clone(), it.clone())));
            all.found.extend(found);
            while next.is_none() {
                if read.is_empty() {
                    let group = rewound.drain(..rewound.len().min(AT_ONCE));
                    let reads =
                        Vec::from_iter(group.map(|(parent, it)| self.with_subject(parent, it)));
                    read.extend(try_join_all(reads).await?);
                }
                let Some((Descendant { child, outcome, .. }, subject)) = read.pop_front() else {
                    break;
                };
                if let Some((view, subject)) = subject {
                    let plan = match outcome {
                        ChildOutcome::StartsAgain(_) => rewind::plan_restart(&subject.events),
                        _ => {
                            all.add_events(&subject);
                            self.plan(&subject, &child.options(), now)
                                .unwrap_or_default()
                        }
                    };
                    if outcome == ChildOutcome::Rewound && all.compensated.is_none() {
                        let ignored = Compensation::ignored_by(&subject, &plan);
                        all.compensated = ignored.map(|it| (child.instance.clone(), it));
                    }
                    if outcome == ChildOutcome::StartsAgain(Restart::Terminated)
                        && may_have_worked(&view, &plan)
                    {
                        all.terminated.get_or_insert_with(|| child.instance.clone());
                    }
                    all.add(&child, &plan);
                    let mut children = plan.children;
                    for it in &mut children {
                        it.condition = within(child.condition, it.condition);
                    }
                    next = Some((view.in_short(), children));
                }
            }
        }
        Ok(all)
    }

    /// Reads the state of a descendant, unless its ID belongs to another instance by now.
    async fn with_subject(
        &self,
        parent: InstanceView,
        descendant: Descendant,
    ) -> Result<(Descendant, Option<(InstanceView, Subject)>), ReadError> {
        let key = InstanceKey::new(parent.key.hub, descendant.child.instance.clone());
        let subject = self.rewind_subject(&key).await?;
        Ok((
            descendant,
            subject.filter(|(view, _)| view.may_be_child_of(&parent)),
        ))
    }

    async fn look_up(
        &self,
        parent: &InstanceView,
        children: Vec<PlannedChild>,
    ) -> Result<Vec<Descendant>, ReadError> {
        let lookups = children.into_iter().map(|it| self.descendant(parent, it));
        let lookups: Vec<_> = lookups.collect();
        stream::iter(lookups).buffered(AT_ONCE).try_collect().await
    }

    async fn descendant(
        &self,
        parent: &InstanceView,
        child: PlannedChild,
    ) -> Result<Descendant, ReadError> {
        let key = InstanceKey::new(parent.key.hub, child.instance.clone());
        let view = self.client(&key).view(&key).await?;
        Ok(Descendant {
            parent: parent.key.id.clone(),
            outcome: child.outcome(parent, view.as_ref()),
            is_id_taken: view.is_some_and(|it| it.parent.as_ref() != Some(&parent.key.id)),
            child,
        })
    }
}
