//! Says beforehand what a rewind does.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{Feature, InstanceId};

use super::Extent;
use super::children::{Calls, Reaction};
use super::from_step::name_of_step;
use super::past::Past;
use crate::FeatureLevel;
use crate::command::Undo;
use crate::history::read::{ChildCreated, Stored, read};
use crate::instance::Status;
use crate::view::InstanceView;

/// The work that a rewind of a failed instance repeats. An activity that still runs is among those that run again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RewindPlan {
    /// Places in the history of the activities that run again, in order.
    pub activities: Vec<usize>,
    /// The children without a result that stays, in the order of their action ids.
    pub children: Vec<PlannedChild>,
    /// Number of results of activities and children that are kept, without those that `children` may give.
    pub kept: usize,
    /// Names of the steps from which the instance can be rewound, in the order of their first calls.
    pub steps: Vec<Arc<str>>,
}

/// A child as far as its parent's history describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedChild {
    /// Action id.
    pub task_id: i32,
    /// Its id.
    pub instance: InstanceId,
    /// Its name.
    pub name: Arc<str>,
    call: CallState,
    level: FeatureLevel,
}

/// The state of the call that a parent has made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CallState {
    /// The rewind removes the call.
    Removed,
    /// It has no result.
    Open,
    /// Its child has failed.
    Failed,
    /// The same, but this level does not recognise the child.
    Unrecognised,
    /// The instance with its id stems from another call.
    Displaced,
}

/// The outcome for a child when its parent is rewound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildFate {
    /// It has failed, and is rewound, too.
    Rewound,
    /// It is live, and continues.
    Continues,
    /// It has completed, and gives its result.
    GivesResult,
    /// It was terminated after its parent had failed, and the parent learns of that now.
    GivesFailure,
    /// The call fails, because another instance that is live has the id.
    Blocked,
    /// It starts again from its beginning, so its steps that had succeeded run again.
    StartsAgain(Restart),
}

/// The reason why a child starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It does not exist.
    Purged,
    /// It was terminated.
    Terminated,
    /// Another instance has its id.
    Replaced,
    /// The rewind goes back to before its call.
    CalledAgain,
    /// The cluster lacks [`Feature::RewindKeepsCompletedChildren`].
    NeedsUpgrade,
}

impl PlannedChild {
    /// Returns what becomes of this child of `parent`, if `found` is the instance with its id.
    #[must_use]
    pub fn fate(&self, parent: &InstanceId, found: Option<&InstanceView>) -> ChildFate {
        let found = match (self.call, found) {
            (CallState::Removed, _) => return ChildFate::StartsAgain(Restart::CalledAgain),
            (_, None) => return ChildFate::StartsAgain(Restart::Purged),
            (_, Some(found)) => found,
        };
        let is_child = found.parent.as_ref() == Some(parent);
        let restart = match self.call {
            CallState::Open | CallState::Failed if is_child => {
                return self.fate_by_status(found.status);
            }
            CallState::Unrecognised if is_child && found.status == Status::Terminated => {
                Restart::Terminated
            }
            CallState::Unrecognised if is_child => Restart::NeedsUpgrade,
            _ => Restart::Replaced,
        };
        match found.status.is_terminal() {
            true => ChildFate::StartsAgain(restart),
            false => ChildFate::Blocked,
        }
    }

    fn fate_by_status(&self, status: Status) -> ChildFate {
        let reaction = Reaction::of(status, self.call == CallState::Failed, self.level);
        match (reaction, status) {
            (Reaction::Rewind, _) => ChildFate::Rewound,
            (Reaction::Continue, _) => ChildFate::Continues,
            (Reaction::ReportEnd, Status::Completed) => ChildFate::GivesResult,
            (Reaction::ReportEnd, _) => ChildFate::GivesFailure,
            (Reaction::StartAgain, Status::Completed) => {
                ChildFate::StartsAgain(Restart::NeedsUpgrade)
            }
            (Reaction::StartAgain, _) => ChildFate::StartsAgain(Restart::Terminated),
        }
    }
}

/// Returns what a rewind does to an instance with this history; `None` if the history lacks the step `from`. `late` has the
/// action ids of the activities that have succeeded too late for the history.
#[must_use]
pub fn plan(
    events: &[Bytes],
    from: Option<&str>,
    late: &[i32],
    level: FeatureLevel,
) -> Option<RewindPlan> {
    let extent = from.map_or(Extent::Failures(Undo::UnhandledFailures), Extent::FromStep);
    let undone = extent.undone(events, level)?.places;
    let mut seen = BTreeSet::new();
    let steps = events.iter().filter_map(|event| name_of_step(read(event)));
    let mut plan = RewindPlan {
        steps: steps.filter(|name| seen.insert(name.clone())).collect(),
        ..RewindPlan::default()
    };
    let planned = |child: ChildCreated, call| PlannedChild {
        task_id: child.id,
        instance: child.instance,
        name: child.name,
        call,
        level,
    };
    for (place, event) in events.iter().enumerate() {
        match (read(event), undone.contains(&place)) {
            (Stored::ChildCreated(child), true) => {
                plan.children.push(planned(child, CallState::Removed))
            }
            (Stored::TaskScheduled { .. }, true) => plan.activities.push(place),
            (Stored::TaskCompleted(_) | Stored::ChildCompleted(_), false) => plan.kept += 1,
            _ => {}
        }
    }
    let mut past = Past::of(events, undone);
    let closed = late
        .iter()
        .filter_map(|id| past.activities.get_mut(id)?.pop());
    plan.kept += closed.count();
    let open = past.activities.into_values().flatten();
    plan.activities
        .extend(open.map(|scheduled| scheduled.place));
    plan.activities.sort_unstable();
    let calls = Calls::of(events);
    let needs_link = !level.has(Feature::RewindKeepsCompletedChildren);
    for (child, has_failed) in past.children.into_values() {
        let call = match has_failed {
            false => CallState::Open,
            true if !calls.has_failure_of(&child) => CallState::Displaced,
            true if needs_link && !calls.is_linked(&child) => CallState::Unrecognised,
            true => CallState::Failed,
        };
        plan.children.push(planned(child, call));
    }
    plan.children.sort_by_key(|child| child.task_id);
    Some(plan)
}
