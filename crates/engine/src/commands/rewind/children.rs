//! Decides what becomes of a child for which a rewound parent waits again.
//!
//! | the instance with the child's id | then |
//! |---|---|
//! | is the child, and has failed | it is rewound, too |
//! | is the child, and is live | it reports to the parent's new execution |
//! | is the child, and has completed, such as after its own rewind | it gives its result, and runs nothing |
//! | is the child, and was terminated | if the parent is reopened, it continues; otherwise it reports that if the parent has missed it, and else starts again |
//! | is another one, or none | the child is started as usual |
//!
//! A child is recognised by its link, which names an execution of the parent and an action. The link is out of date if the
//! child's failure has stayed in the history through an earlier rewind, or if the child was rewound by itself and so has blocked
//! the parent's next attempt. The parent's history then shows whose instance it is: see [`Calls`].

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_types::InstanceId;

use super::super::context::Context;
use super::super::{create, delivery, descendants, ending, terminate};
use super::late;
use crate::history::read::{ChildCreated, Stored, failure_of, read};
use crate::instance::{Instance, ParentLink, Status};
use crate::key::InstanceKey;
use crate::lineage::{Ancestry, Kinship};
use crate::message::RewindChild;
use crate::rewind::RewindOptions;
use crate::tables::TableFault;

/// The reaction of a child to the rewind of its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reaction {
    Rewind,
    Continue,
    ReportEnd,
    StartAgain,
}

impl Reaction {
    /// Returns the reaction of a child with this status. `failed` and `reopen` are the fields of [`RewindChild`].
    pub(super) fn of(status: Status, failed: bool, reopen: bool) -> Self {
        match status {
            Status::Failed => Self::Rewind,
            Status::Terminated if reopen => Self::Rewind,
            Status::Pending | Status::Running | Status::Suspended => Self::Continue,
            Status::Completed => Self::ReportEnd,
            Status::Terminated | Status::Canceled => match failed {
                true => Self::StartAgain,
                false => Self::ReportEnd,
            },
        }
    }
}

/// Handles the message of a rewound parent to the instance with the id of its child.
pub(crate) fn follow_parent(
    context: &mut Context<'_>,
    key: &InstanceKey,
    mut child: RewindChild,
) -> Result<(), TableFault> {
    let legacy = context.legacy();
    let parent = child.creation.parent.clone().expect("a child has a parent");
    let Some(existing) = context.tables.instance(key)? else {
        return create::insert(context, key.clone(), child.creation);
    };
    let may_be_owned = child.failed && !legacy.finds_children_only_by_link();
    if !is_meant(existing, &child, &parent, may_be_owned) {
        return delivery::start_child(context, key.clone(), child.creation, &parent);
    }
    if child.reopen {
        // The termination that ended the parent may still wait for the child's worker.
        terminate::end_if_waiting(context, key)?;
    }
    let existing = context.tables.instance(key)?.expect("just seen");
    let status = existing.status;
    if legacy.restarts_completed_children() && status == Status::Completed && child.failed {
        return delivery::start_child(context, key.clone(), child.creation, &parent);
    }
    let options = RewindOptions {
        reopen: child.reopen,
        drop_kept_events: child.drop_kept_events,
        ..RewindOptions::default()
    };
    // A canceled child may have undone its steps, and would only fail again if it continued.
    let is_canceled = child.failed && existing.cancellation.is_some() && !existing.never_ran();
    match Reaction::of(status, child.failed, child.reopen && !is_canceled) {
        Reaction::Rewind if existing.never_ran() => {
            // The parent's history may lack the input.
            child.creation.input.clone_from(&existing.input);
            late::start_again(context, key, late::Events::of(&options), |context| {
                delivery::start_child(context, key.clone(), child.creation, &parent)
            })
        }
        Reaction::Rewind => {
            let (execution, scope) = (child.creation.execution, (&options, child.undo));
            super::rewind(context, key, execution, Some(parent), child.reason, scope).map(drop)
        }
        Reaction::Continue => descendants::relink(context, key, Some(parent)),
        Reaction::ReportEnd => {
            let (output, failure) = (existing.output.clone(), existing.failure.clone());
            descendants::relink(context, key, Some(parent))?;
            ending::notify_parent(context, key, status, output.as_ref(), failure.as_ref())
        }
        Reaction::StartAgain => {
            delivery::start_child(context, key.clone(), child.creation, &parent)
        }
    }
}

/// Returns whether the instance is the child that the message is for. If the parent's history shows that it `may_be_owned`, its link
/// may be out of date.
fn is_meant(
    existing: &Instance,
    child: &RewindChild,
    parent: &ParentLink,
    may_be_owned: bool,
) -> bool {
    let is_unrelated = |link: &ParentLink| {
        let kinship = parent
            .origin
            .as_ref()
            .map(|it| Ancestry::of(link).kinship(it));
        link.instance != parent.instance || kinship == Some(Kinship::Unrelated)
    };
    let Some(link) = existing.parent.as_deref().filter(|it| !is_unrelated(it)) else {
        return false;
    };
    let task_id = child.previous_task_id.unwrap_or(parent.task_id);
    let is_linked = link.execution == child.previous && link.task_id == task_id;
    let is_owned = may_be_owned
        && existing.name == child.creation.name
        // Otherwise another action of the same rewind has taken it.
        && link.execution != parent.execution;
    is_linked || is_owned
}

/// The calls of children in a history.
#[derive(Default)]
pub(super) struct Calls {
    calls: Vec<Call>,
    /// The last call with each action id, as an index into `calls`.
    by_action: BTreeMap<i32, usize>,
    /// For each instance id, the last call that was not rejected. The instance stems from that call.
    by_instance: BTreeMap<InstanceId, usize>,
}

struct Call {
    child: ChildCreated,
    failure: Option<Failure>,
}

#[derive(Clone, Copy)]
enum Failure {
    /// The child has failed.
    OfChild,
    /// No child was started, because a live instance had the id.
    Rejection,
}

impl Calls {
    pub(super) fn of(events: &[Bytes]) -> Self {
        let mut all = Self::default();
        for event in events {
            match read(event) {
                Stored::ChildCreated(child) => {
                    all.by_action.insert(child.id, all.calls.len());
                    all.calls.push(Call {
                        child,
                        failure: None,
                    });
                }
                Stored::ChildFailed(id) => {
                    if let Some(call) = all.by_action.get(&id).map(|at| &mut all.calls[*at]) {
                        let is_rejection = failure_of(event)
                            .is_some_and(|it| delivery::is_rejection_of(&call.child.instance, &it));
                        call.failure = Some(if is_rejection {
                            Failure::Rejection
                        } else {
                            Failure::OfChild
                        });
                    }
                }
                _ => {}
            }
        }
        let started = all.calls.iter().enumerate();
        let started = started.filter(|(_, call)| !matches!(call.failure, Some(Failure::Rejection)));
        all.by_instance = started
            .map(|(at, call)| (call.child.instance.clone(), at))
            .collect();
        all
    }

    /// Returns whether the instance with the child's id stems from this call or an equal one, and the history has its failure.
    pub(super) fn has_failure_of(&self, child: &ChildCreated) -> bool {
        let origin = self.by_instance.get(&child.instance);
        origin.map(|at| &self.calls[*at]).is_some_and(|origin| {
            let it = &origin.child;
            origin.failure.is_some()
                && (&it.name, &it.version, &it.input) == (&child.name, &child.version, &child.input)
        })
    }
}
