//! Reads from a history what the execution was still waiting for when it ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{InstanceId, Timestamp};

use super::renumber::Renumbering;
use crate::entity::CriticalSection;
use crate::history::classic::{ToEntity, to_entity};
use crate::history::read::{ChildCreated, Stored, is_termination, read};

/// Pending work and critical sections according to a history.
#[derive(Debug, Default)]
pub(super) struct Past {
    /// Index of ExecutionStarted, its timestamp and the scheduled start.
    started: Option<(usize, Timestamp, Option<Timestamp>)>,
    /// Indexes of the events to remove. Their work is not pending, except for failed children, which are rewound.
    removed: BTreeSet<usize>,
    /// Activities without a result, by action id.
    pub(super) activities: BTreeMap<i32, Vec<Scheduled>>,
    /// Timers that have not fired, by action id.
    pub(super) timers: BTreeMap<i32, Timestamp>,
    /// Children without a result that stays, by action id, and whether the history has their failure.
    pub(super) children: BTreeMap<i32, (ChildCreated, bool)>,
    /// Calls and lock requests without a result, with their indexes, by id of the request or the critical section.
    pub(super) requests: BTreeMap<Arc<str>, (usize, Request)>,
    /// Critical sections that the orchestrator is inside, by id, with the entities that are still locked.
    pub(super) sections: BTreeMap<Arc<str>, Vec<InstanceId>>,
    /// How the action ids in the events differ from those of the failed execution.
    pub(super) renumbering: Renumbering,
    /// Entities that were unlocked in the turn that is being read.
    left: Vec<Left>,
}

/// An entity that was unlocked.
#[derive(Debug)]
struct Left {
    index: usize,
    section: Arc<str>,
    target: String,
}

/// An activity without a result.
#[derive(Debug)]
pub(super) struct Scheduled {
    /// Index of its TaskScheduled event.
    pub(super) index: usize,
    pub(super) name: Arc<str>,
    pub(super) version: Option<Arc<str>>,
}

/// A call or a lock request.
#[derive(Debug)]
pub(super) enum Request {
    Call {
        operation: String,
        scheduled: Option<Timestamp>,
        input: Option<Bytes>,
        target: String,
    },
    Lock {
        lock_set: Vec<String>,
    },
}

impl Past {
    /// Reads a history without the events at the indexes `undone`.
    pub(super) fn of(events: &[Bytes], undone: BTreeSet<usize>) -> Self {
        let mut past = Self {
            removed: undone,
            ..Self::default()
        };
        for (index, event) in events.iter().enumerate() {
            // A termination without a worker has no turn of its own, so the unlocks before it do not belong to the end.
            if is_termination(event) && past.removed.contains(&index) {
                past.leave();
            }
            past.take(index, read(event));
        }
        past.leave();
        past
    }

    fn take(&mut self, index: usize, event: Stored) {
        if self.removed.contains(&index) {
            if let Stored::ChildFailed(id) = event
                && let Some((_, failed)) = self.children.get_mut(&id)
            {
                *failed = true;
            }
            return;
        }
        match event {
            Stored::Started {
                at,
                scheduled_start,
            } => self.started = Some((index, at, scheduled_start)),
            Stored::TurnStarted => self.leave(),
            // SDKs unlock entities in the turn that ends the orchestration. The rewound orchestration does not end
            // there, so these events are removed, too.
            Stored::Completed => {
                self.removed.insert(index);
                let left = self.left.drain(..).map(|left| left.index);
                self.removed.extend(left);
            }
            Stored::TaskScheduled {
                id, name, version, ..
            } => {
                let open = self.activities.entry(id).or_default();
                open.push(Scheduled {
                    index,
                    name,
                    version,
                });
            }
            // A result belongs to the last TaskScheduled before it, because retries may reuse an id.
            Stored::TaskCompleted(id) | Stored::TaskFailed(id) => {
                self.activities.get_mut(&id).and_then(Vec::pop);
            }
            Stored::ChildCreated(child) => {
                self.children.insert(child.id, (child, false));
            }
            Stored::ChildCompleted(id) | Stored::ChildFailed(id) => {
                self.children.remove(&id);
            }
            Stored::TimerCreated(id, due) => {
                self.timers.insert(id, due);
            }
            Stored::TimerFired(id) => {
                self.timers.remove(&id);
            }
            Stored::OperationCalled {
                request_id,
                operation,
                scheduled,
                input,
                target,
            } => {
                let call = Request::Call {
                    operation,
                    scheduled,
                    input,
                    target,
                };
                self.requests.insert(request_id, (index, call));
            }
            Stored::LockRequested { section, lock_set } => {
                let lock = Request::Lock { lock_set };
                self.requests.insert(section, (index, lock));
            }
            Stored::OperationCompleted(id) | Stored::OperationFailed(id) => {
                self.requests.remove(&id);
            }
            Stored::Sent {
                target,
                name,
                input,
            } => {
                if target.starts_with('@')
                    && let Some(Ok(message)) = to_entity(&name, &input.unwrap_or_default())
                {
                    self.take_message(index, target, message);
                }
            }
            // An external event is the result of a request if it has the request's id as its name.
            Stored::LockGranted(id) | Stored::Raised(id) => {
                if let Some((_, Request::Lock { lock_set })) = self.requests.remove(&id) {
                    self.sections.insert(id, CriticalSection::order(&lock_set));
                }
            }
            Stored::Unlocked { section, target } => self.left.push(Left {
                index,
                section,
                target,
            }),
            Stored::OperationSignaled | Stored::Rewound | Stored::Other => {}
        }
    }

    /// Takes a message to an entity that an older client has sent as an external event.
    fn take_message(&mut self, index: usize, target: String, message: ToEntity) {
        match message {
            ToEntity::Released(released) => self.left.push(Left {
                index,
                section: released.id.unwrap_or_default().into(),
                target,
            }),
            ToEntity::Asked(asked) if asked.signal => {}
            ToEntity::Asked(asked) => {
                let request = match asked.lock_set() {
                    Some(lock_set) => Request::Lock { lock_set },
                    None => Request::Call {
                        operation: asked.op.unwrap_or_default(),
                        // Source: only signals can be scheduled.
                        scheduled: None,
                        input: asked.input.map(Into::into),
                        target,
                    },
                };
                self.requests.insert(asked.id.into(), (index, request));
            }
        }
    }

    /// Applies the unlocks of the turn that was read, because it did not end the execution.
    fn leave(&mut self) {
        for Left {
            section, target, ..
        } in self.left.drain(..)
        {
            let Ok(target) = InstanceId::parse_entity(&target) else {
                continue;
            };
            for (id, entities) in &mut self.sections {
                if section.is_empty() || *id == section {
                    entities.retain(|it| *it != target);
                }
            }
        }
        self.sections.retain(|_, entities| !entities.is_empty());
    }

    /// Removes the open activities whose events have no input, so that the orchestrator schedules them again.
    ///
    /// Source: clients of the Durable Task Framework may leave the inputs of activities out of the history.
    pub(super) fn remove_activities_without_input(&mut self, events: &[Bytes]) {
        let lacks_input = |it: &mut Scheduled| {
            matches!(
                read(&events[it.index]),
                Stored::TaskScheduled { input: None, .. }
            )
        };
        for open in self.activities.values_mut() {
            let removed = open.extract_if(.., lacks_input);
            self.removed.extend(removed.map(|it| it.index));
        }
    }

    /// Returns the events that stay. `started` writes the new ExecutionStarted.
    pub(super) fn kept<'a>(
        &'a self,
        events: &'a [Bytes],
        started: impl Fn(Timestamp, Option<Timestamp>) -> Bytes + 'a,
    ) -> impl Iterator<Item = Bytes> + 'a {
        let events = events.iter().enumerate();
        events.filter_map(move |(index, event)| self.keep(index, event, &started))
    }

    /// Does the same for the event at one index.
    pub(super) fn keep(
        &self,
        index: usize,
        event: &Bytes,
        started: &impl Fn(Timestamp, Option<Timestamp>) -> Bytes,
    ) -> Option<Bytes> {
        (!self.is_removed(index)).then(|| match self.started {
            Some((it, at, scheduled)) if it == index => started(at, scheduled),
            _ => event.clone(),
        })
    }

    pub(super) fn is_removed(&self, index: usize) -> bool {
        self.removed.contains(&index)
    }

    /// Returns whether [`Past::keep`] removes or replaces the event at an index.
    pub(super) fn changes(&self, index: usize) -> bool {
        self.is_removed(index) || self.started.is_some_and(|(it, ..)| it == index)
    }
}

#[cfg(test)]
mod tests;
