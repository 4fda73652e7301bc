//! RewindInstance: a failed instance continues from the point before its failure.
//!
//! The failures that ended the orchestration are removed from its history. Results and handled failures stay. The
//! orchestrator schedules failed activities again, and failed children are rewound, too.
//!
//! If the client asks to reopen the instance, a terminated one is accepted as well. It only loses its termination, and its
//! terminated children continue in the same way.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use longhaul_engine::FeatureLevel;

use super::Model;
use super::children::{ChildEnd, ParentLink, Waiting, may_be_an_instance};
use super::failures::{Undone, after_the_end, every_failure, undone};
use super::orchestrations::{Beginning, Instance, Pending};
use super::post::Says;
use super::slip::Slip;
use super::time::Timer;
use crate::model::values::{Event, Failure, Id, Reply, Request, Status, Text, What};

/// Message of a rewound parent to a child that it waits for.
pub(super) struct RewoundChild {
    reason: Text,
    /// Properties for starting the child again if it does not exist any more.
    beginning: Beginning,
    /// Link to the parent's new execution.
    link: ParentLink,
    /// The parent's execution before the rewind.
    old_execution: Id,
    /// The action's id before the rewind.
    old_task: i32,
    /// Whether the parent's history had the child's failure.
    failed: bool,
    /// Whether the child continues if it was terminated.
    reopen: bool,
}

impl Model {
    pub(crate) fn rewind(&mut self, id: &str, reason: Text, reopen: bool) -> Reply {
        let Some(instance) = self.instances.get(id) else {
            return Reply::NotFound;
        };
        match instance.status {
            Status::Failed => {}
            _ if !reopen => return Reply::NotFailed(instance.visible_status()),
            _ if instance.is_live() => return Reply::NotEnded(instance.visible_status()),
            Status::Terminated if instance.turns == 1 => return Reply::NeverRan,
            Status::Terminated => {}
            _ => return Reply::NeedsStep,
        }
        self.report(id, true);
        self.go_back(id, reason, reopen);
        self.settle();
        Reply::Done
    }

    /// Continues the instance under a new execution. A turn is due even without a message. The instance waits again for
    /// timers that have not fired, and for children without a result.
    fn go_back(&mut self, id: &str, reason: Text, reopen: bool) {
        let (now, execution, episode) = (self.now, self.made_up(), self.number());
        let undone = self.undone(&self.instances[id]);
        let keeps_children = self.keeps_children();
        let ends_suspension = self.level >= FeatureLevel::V0_5;
        let withdraws = self.reopens();
        let ends_termination = reopen && !self.slips(Slip::ReopeningKeepsTerminations);
        let instance = self.instance(id);
        let old_history = instance.history.clone();
        if withdraws {
            let removed = undone.indexes.iter().map(|index| &old_history[*index].what);
            instance.withdrawn.extend(removed.filter_map(as_message));
        }
        let failed_children = failed_children(&instance.history, &undone.indexes);
        let children = waited_for(&undone.without(&instance.history));
        let old_execution = std::mem::replace(&mut instance.execution, execution);
        instance.history = undone.rest(&instance.history);
        if ends_suspension {
            drop_open_suspensions(&mut instance.history);
        }
        if ends_termination {
            let is_termination = |it: &Event| matches!(it.what, What::ExecutionTerminated { .. });
            instance.history.retain(|it| !is_termination(it));
        }
        for event in &mut instance.history {
            if let What::ExecutionStarted(started) = &mut event.what {
                started.execution.clone_from(&instance.execution);
                started.parent = instance.parent.as_ref().map(|it| it.parent.clone());
            }
        }
        instance
            .history
            .push(Event::inbound(What::ExecutionRewound(reason.clone())));
        instance.status = Status::Running;
        instance.output = None;
        instance.failure = None;
        instance.completed = None;
        instance.updated = now;
        instance.episode = episode;
        let events = std::mem::take(&mut instance.inbox);
        instance.replay_pending = true;
        let made_after = self.number();
        for timer in unfired(&self.instances[id].history) {
            let number = self.number();
            self.instance(id).timers.insert(number, timer);
        }
        self.fire_if_due(id, made_after);
        self.deliver_late_events(id, events);
        for (action, created) in children {
            let failed = failed_children.contains(&action)
                && (!keeps_children || has_failed_itself(&old_history, &created));
            let ids = (action, undone.new_id(action));
            self.wait_again(id, ids, created, &old_execution, (&reason, reopen), failed);
        }
    }

    /// Merges the events that an instance has kept with the timers that have just fired. The events stay in order, and each
    /// timer comes before the first event that was sent after it was due.
    fn deliver_late_events(&mut self, id: &str, events: VecDeque<Pending>) {
        let inbox = &mut self.instance(id).inbox;
        let mut events = events.into_iter().peekable();
        for timer in std::mem::take(inbox) {
            let What::TimerFired { due, .. } = timer.event.what else {
                unreachable!("only timers have fired since the rewind");
            };
            while let Some(event) = events.next_if(|it| it.sent <= Some(due)) {
                inbox.push_back(event);
            }
            inbox.push_back(timer);
        }
        inbox.extend(events);
    }

    /// Returns whether an instance that has ended with this status keeps external events. Failed ones do since release 0.5, and all
    /// others since release 0.6.
    pub(super) fn keeps_events(&self, status: Status) -> bool {
        match status {
            Status::Failed => {
                self.level >= FeatureLevel::V0_5 && !self.slips(Slip::LateEventsAreForgotten)
            }
            _ => self.level >= FeatureLevel::V0_6 && !self.slips(Slip::OnlyFailuresKeepEvents),
        }
    }

    /// Returns whether the rules of release 0.4 for the children of a rewound parent hold.
    pub(super) fn keeps_children(&self) -> bool {
        self.level >= FeatureLevel::V0_4
    }

    /// Returns whether the rules of release 0.5 hold: instances can be reopened, and a rewind repeats no signals.
    pub(crate) fn reopens(&self) -> bool {
        self.level >= FeatureLevel::V0_5
    }

    /// Returns whether a decision repeats a signal or an event of the turn that failed, and forgets that one.
    pub(super) fn was_withdrawn(&mut self, id: &str, decided: &What) -> bool {
        let (withdrawn, message) = (&mut self.instance(id).withdrawn, as_message(decided));
        let index = withdrawn.iter().position(|it| Some(it) == message.as_ref());
        index.map(|it| withdrawn.remove(it)).is_some()
    }

    fn undone(&self, instance: &Instance) -> Undone {
        if instance.status != Status::Failed {
            return Undone::default();
        }
        let history = &instance.history;
        let follows_timers = self.is_upgraded() && !self.slips(Slip::RewindKeepsLastTimers);
        let mut undone = undone(history, follows_timers);
        if self.slips(Slip::RewindKeepsFailures) {
            let is_child = |index: &usize| matches!(history[*index].what, What::ChildFailed { .. });
            undone.indexes.retain(is_child);
        }
        if self.slips(Slip::RewindForgetsWhatWasHandled) {
            undone.indexes.extend(every_failure(history));
        }
        if self.slips(Slip::RewindLeavesGapsInIds) {
            undone.timers.clear();
        }
        if self.level > FeatureLevel::V0_5 {
            undone.indexes.extend(after_the_end(history));
        }
        undone
    }

    /// Returns the children that a rewind of the instance waits for again.
    fn children_after_rewind(&self, instance: &Instance) -> Vec<Id> {
        let kept = self.undone(instance).without(&instance.history);
        let children = waited_for(&kept);
        children.iter().map(|(_, it)| child_id(it)).collect()
    }

    fn wait_again(
        &mut self,
        id: &str,
        (old_task, task): (i32, i32),
        created: What,
        old_execution: &str,
        (reason, reopen): (&Text, bool),
        failed: bool,
    ) {
        let What::ChildCreated {
            instance: child,
            name,
            version,
            input,
            tags,
        } = created
        else {
            unreachable!("only children are waited for");
        };
        if !may_be_an_instance(&child) {
            self.reject_child(id, task);
            return;
        }
        let number = self.number();
        let parent = self.instance(id);
        let waiting = Waiting {
            task,
            instance: child.clone(),
        };
        parent.children.insert(number, waiting);
        let link = ParentLink {
            parent: parent.as_parent(id, task),
            origin: parent.origin.clone(),
            number,
        };
        let beginning = Beginning {
            name,
            version,
            input,
            start: None,
            tags,
            request: None,
            parent: Some(link.clone()),
        };
        let says = Says::Rewind(RewoundChild {
            reason: reason.clone(),
            beginning,
            link,
            old_execution: old_execution.to_owned(),
            old_task,
            failed,
            reopen,
        });
        self.send(id, &child, says);
    }

    /// Handles the rewind of the parent. A failed child is rewound, too, even if the parent had not received its
    /// failure. A live child is linked to the parent's new execution. A child that has ended without the parent's
    /// knowledge, or has completed, reports its end again. Otherwise, a child is started as usual.
    pub(super) fn rewind_child(&mut self, id: &str, child: RewoundChild) {
        let keeps_children = self.keeps_children();
        let Some(record) = self.instances.get_mut(id) else {
            self.replace(id, child.beginning);
            return;
        };
        let parent = &child.link.parent;
        let is_ours = record.parent.as_ref().is_some_and(|it| {
            let is_linked =
                it.parent.execution == child.old_execution && it.parent.task == child.old_task;
            let is_free =
                record.name == child.beginning.name && it.parent.execution != parent.execution;
            it.parent.instance == parent.instance
                && (is_linked || keeps_children && child.failed && is_free)
        });
        if is_ours && child.reopen {
            self.end_if_terminating(id);
        }
        let record = self.instance(id);
        let (live, status) = (record.is_live(), record.status);
        let is_revived = child.reopen && status == Status::Terminated;
        let is_known = live
            || status == Status::Failed
            || !child.failed
            || is_revived
            || keeps_children && status == Status::Completed;
        if is_ours && is_revived && record.turns == 1 {
            let events = std::mem::take(&mut record.inbox);
            self.replace(id, child.beginning);
            self.instance(id).inbox.extend(events);
        } else if is_ours && is_known {
            self.relink(id, child.link);
            match status {
                _ if is_revived || status == Status::Failed => {
                    self.go_back(id, child.reason, child.reopen);
                }
                _ if live => {}
                _ => self.tell_parent(id),
            }
        } else if live {
            let says = Says::ChildEnded {
                execution: parent.execution.clone(),
                number: child.link.number,
                end: ChildEnd::Failed(Failure::IdTaken),
            };
            let parent = parent.instance.clone();
            self.send(id, &parent, says);
        } else {
            self.replace(id, child.beginning);
        }
    }

    /// Returns whether a rewind of the instance includes children.
    pub(crate) fn waits_for_children(&self, id: &str) -> bool {
        let instance = self.instances.get(id);
        instance.is_some_and(|it| !self.children_after_rewind(it).is_empty())
    }

    /// Returns whether the model describes everything that a rewind of the instance causes. It does not if an instance
    /// has activities or calls without a result, critical sections, several starts of one child, or a child that the turn
    /// that failed has started.
    pub(crate) fn describes_rewind_of(&self, id: &str) -> bool {
        let (mut seen, mut open) = (BTreeSet::new(), vec![id.to_owned()]);
        while let Some(id) = open.pop() {
            let Some(instance) = self.instances.get(&id) else {
                continue;
            };
            let children = self.children_after_rewind(instance);
            let distinct: BTreeSet<&Id> = children.iter().collect();
            let mut removed = self.undone(instance).indexes.into_iter();
            let withdraws_child = self.reopens()
                && removed.any(|it| matches!(instance.history[it].what, What::ChildCreated { .. }));
            if distinct.len() < children.len()
                || !is_plain(instance)
                || withdraws_child
                || !seen.insert(id)
            {
                return false;
            }
            open.extend(children);
        }
        true
    }
}

/// Returns a signal or a sent event in a form that is equal for its repetition.
fn as_message(what: &What) -> Option<What> {
    match what {
        What::EventSent { .. } => Some(what.clone()),
        What::Operation(request) if request.caller.is_none() => Some(What::Operation(Request {
            id: String::new(),
            ..request.clone()
        })),
        _ => None,
    }
}

fn is_plain(instance: &Instance) -> bool {
    let history = instance.history.iter();
    let (mut tasks, mut calls) = (0, 0);
    for event in history {
        match &event.what {
            What::TaskScheduled { .. } => tasks += 1,
            What::TaskCompleted { .. } | What::TaskFailed { .. } => tasks -= 1,
            What::Operation(request) if request.caller.is_some() => calls += 1,
            What::OperationCompleted { .. } | What::OperationFailed { .. } => calls -= 1,
            What::LockRequested { .. } => return false,
            _ => {}
        }
    }
    tasks == 0 && calls == 0 && instance.tasks.is_empty()
}

fn child_id(what: &What) -> Id {
    match what {
        What::ChildCreated { instance, .. } => instance.clone(),
        _ => unreachable!("only children are waited for"),
    }
}

/// Returns the ids of actions whose child has failed, if that failure is undone.
fn failed_children(history: &[Event], undone: &BTreeSet<usize>) -> Vec<i32> {
    let undone = undone.iter().map(|index| &history[*index].what);
    let failed = undone.filter_map(|what| match what {
        What::ChildFailed { of, .. } => Some(*of),
        _ => None,
    });
    failed.collect()
}

/// Returns whether the last call that has started an instance with the child's id is equal to this one, and has failed.
fn has_failed_itself(history: &[Event], created: &What) -> bool {
    let call = |what: &What| match what {
        What::ChildCreated {
            instance,
            name,
            version,
            input,
            ..
        } => Some((
            instance.clone(),
            (name.clone(), version.clone(), input.clone()),
        )),
        _ => None,
    };
    let (id, wanted) = call(created).expect("only children are waited for");
    // The failures whose calls are further up, by action id.
    let mut failures = BTreeMap::new();
    for event in history.iter().rev() {
        if let What::ChildFailed { of, failure } = &event.what {
            failures.entry(*of).or_insert(failure);
        } else if let Some((instance, called)) = call(&event.what) {
            let failure = failures.remove(&event.id);
            if instance == id && failure != Some(&Failure::IdTaken) {
                return failure.is_some() && called == wanted;
            }
        }
    }
    false
}

/// Returns the children that were created and have no result, with the ids of their actions.
fn waited_for(history: &[Event]) -> Vec<(i32, What)> {
    let mut waiting: Vec<(i32, What)> = Vec::new();
    for event in history {
        match &event.what {
            What::ChildCreated { .. } => waiting.push((event.id, event.what.clone())),
            What::ChildCompleted { of, .. } | What::ChildFailed { of, .. } => {
                let created = waiting.iter().rposition(|(action, _)| action == of);
                created.map(|at| waiting.remove(at));
            }
            _ => {}
        }
    }
    waiting
}

/// Returns the timers that were created and have not fired.
fn unfired(history: &[Event]) -> Vec<Timer> {
    let mut timers: Vec<Timer> = Vec::new();
    for event in history {
        match event.what {
            What::TimerCreated { due } => timers.push(Timer {
                task: event.id,
                due,
            }),
            What::TimerFired { of, .. } => {
                let made = timers.iter().position(|timer| timer.task == of);
                made.map(|at| timers.remove(at));
            }
            _ => {}
        }
    }
    timers
}

/// Removes the suspensions after the last resumption, because a rewound instance is running.
fn drop_open_suspensions(history: &mut Vec<Event>) {
    let is_resumption = |it: &Event| matches!(it.what, What::ExecutionResumed(_));
    let mut rest = history.split_off(history.iter().rposition(is_resumption).unwrap_or(0));
    rest.retain(|it| !matches!(it.what, What::ExecutionSuspended(_)));
    history.append(&mut rest);
}
