//! Sub-orchestrations: how they are started, what happens if their id is taken, and how their result reaches the
//! parent.

use super::Model;
use super::orchestrations::{Beginning, Instance};
use super::post::Says;
use crate::model::values::{Event, Failure, Id, Parent, Status, Text, What};

/// Link from a child to its parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ParentLink {
    pub(super) parent: Parent,
    /// The parent's number for this child. Every start of a child gets a new one.
    pub(super) number: u64,
    /// The parent's first execution.
    pub(super) origin: Id,
}

impl ParentLink {
    /// Returns the parent, its execution and the child's number.
    pub(super) fn as_child(&self) -> (Id, Id, u64) {
        (
            self.parent.instance.clone(),
            self.parent.execution.clone(),
            self.number,
        )
    }
}

/// A child that the parent waits for.
#[derive(Clone)]
pub(super) struct Waiting {
    pub(super) task: i32,
    pub(super) instance: Id,
}

/// A child that is about to start.
pub(super) struct NewChild {
    pub(super) beginning: Beginning,
    pub(super) link: ParentLink,
}

/// How a child ended.
#[derive(Clone)]
pub(super) enum ChildEnd {
    Completed(Text),
    Failed(Failure),
}

impl Instance {
    /// Returns the result that the parent gets. Unless the child has completed, this is a failure: the child's own, or
    /// one that the server creates.
    pub(super) fn result_for_parent(&self) -> ChildEnd {
        match self.status {
            Status::Completed => ChildEnd::Completed(self.output.clone()),
            _ => ChildEnd::Failed(self.failure.clone().unwrap_or(Failure::ByServer)),
        }
    }

    /// Returns whether it is the child that was started under this number.
    pub(super) fn is_child_of(&self, child: &(Id, Id, u64)) -> bool {
        self.parent
            .as_ref()
            .is_some_and(|link| link.as_child() == *child)
    }
}

/// Returns whether an orchestration instance may have this id: 1 to 100 characters, no control characters, no `@` at
/// the beginning.
pub(super) fn may_be_an_instance(id: &str) -> bool {
    let chars = id.chars().count();
    (1..=100).contains(&chars) && !id.starts_with('@') && !id.chars().any(char::is_control)
}

impl Model {
    /// Starts a child. An ended instance with the id is replaced, so that a child can be retried under one id. If a
    /// live instance has the id, there are two cases. If it was started before by the same action of the same
    /// execution, it reports under the new number. Otherwise, the parent's task fails, because it would wait forever.
    pub(super) fn start_child(&mut self, id: &str, child: NewChild) {
        let NewChild {
            mut beginning,
            link,
        } = child;
        let parent = link.parent.clone();
        let taken = self.instances.get(id).filter(|old| old.is_live());
        let Some(old) = taken else {
            beginning.parent = Some(link);
            self.replace(id, beginning);
            return;
        };
        let started_before = old.parent.as_ref().is_some_and(|it| {
            it.parent.instance == parent.instance
                && it.parent.execution == parent.execution
                && it.parent.task == parent.task
        });
        if started_before {
            if self.keeps_children() {
                self.relink(id, link);
            }
            return;
        }
        let says = Says::ChildEnded {
            execution: parent.execution,
            number: link.number,
            end: ChildEnd::Failed(Failure::IdTaken),
        };
        self.send(id, &parent.instance, says);
    }

    /// Fails the task of a child whose id is invalid.
    pub(super) fn reject_child(&mut self, parent: &str, of: i32) {
        let execution = self.instances[parent].execution.clone();
        let failure = Failure::ByServer;
        let failed = Event::inbound(What::ChildFailed { of, failure });
        self.tell(parent, Some(&execution), failed);
    }

    /// Delivers the result of a child to the execution that started it, once.
    pub(super) fn child_ended(&mut self, parent: &str, execution: &Id, number: u64, end: ChildEnd) {
        if !self.instances.contains_key(parent) {
            return;
        }
        self.close_child(parent, number, false);
        let instance = self.instance(parent);
        if instance.execution != *execution {
            return;
        }
        let Some(Waiting { task: of, .. }) = instance.children.remove(&number) else {
            return;
        };
        let what = match end {
            ChildEnd::Completed(result) => What::ChildCompleted { of, result },
            ChildEnd::Failed(failure) => What::ChildFailed { of, failure },
        };
        self.tell(parent, Some(execution), Event::inbound(what));
    }
}
