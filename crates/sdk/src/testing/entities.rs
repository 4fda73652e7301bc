//! Queues and locks of entities in the hub for tests.

use std::collections::VecDeque;

use super::instance::ExecutionId;
use super::scheduler::{Due, Scheduler};
use crate::Fault;
use crate::data::Payload;
use crate::entity::EntityEffect;
use crate::history::{EntityMessage, HistoryEvent};

#[derive(Default)]
pub(super) struct Entity {
    pub(super) state: Payload,
    owner: Option<ExecutionId>,
    queue: VecDeque<Request>,
}

pub(super) enum Request {
    Operation {
        message: EntityMessage,
        sender: Option<ExecutionId>,
        /// The id for the reply, unless it is a signal.
        request: Option<String>,
    },
    Lock {
        owner: ExecutionId,
        section: String,
        /// The entities to lock after this one.
        rest: VecDeque<String>,
    },
    Unlock(ExecutionId),
}

impl Entity {
    /// Takes the next request that may run. While the entity is locked, those are the operations of the owner.
    fn next(&mut self) -> Option<Request> {
        let index = self.queue.iter().position(|request| match request {
            Request::Operation { sender, .. } => self.owner.is_none() || *sender == self.owner,
            Request::Lock { .. } => self.owner.is_none(),
            Request::Unlock(_) => true,
        });
        self.queue.remove(index?)
    }
}

impl Scheduler {
    pub(super) fn send_operation(
        &mut self,
        message: EntityMessage,
        sender: Option<ExecutionId>,
        request: Option<String>,
    ) {
        let (at, entity) = (message.at.unwrap_or(self.now), message.entity.clone());
        self.schedule(
            at,
            Due::ForEntity(
                entity,
                Request::Operation {
                    message,
                    sender,
                    request,
                },
            ),
        );
    }

    /// Requests the lock of the next entity, or tells the owner that it has all.
    pub(super) fn lock_next(
        &mut self,
        owner: ExecutionId,
        section: String,
        mut rest: VecDeque<String>,
    ) {
        match rest.pop_front() {
            Some(next) => self.schedule(
                self.now,
                Due::ForEntity(
                    next,
                    Request::Lock {
                        owner,
                        section,
                        rest,
                    },
                ),
            ),
            None => self.deliver(
                &owner,
                HistoryEvent::Answered {
                    request: section,
                    outcome: Ok(None),
                },
            ),
        }
    }

    pub(super) fn release_locks(&mut self, owner: &ExecutionId) {
        let locked = self
            .entities
            .iter()
            .filter(|(_, it)| it.owner.as_ref() == Some(owner));
        for id in Vec::from_iter(locked.map(|(id, _)| id.clone())) {
            self.schedule(self.now, Due::ForEntity(id, Request::Unlock(owner.clone())));
        }
    }

    /// Queues a request, and runs all that can run.
    pub(super) fn run_entity(&mut self, id: &str, request: Request) -> Result<(), Fault> {
        self.entity(id).queue.push_back(request);
        while let Some(request) = self.entity(id).next() {
            match request {
                Request::Operation {
                    message,
                    sender,
                    request,
                } => self.operate(&message, sender.zip(request))?,
                Request::Lock {
                    owner,
                    section,
                    rest,
                } => {
                    if self.running(&owner).is_some() {
                        self.entity(id).owner = Some(owner.clone());
                        self.lock_next(owner, section, rest);
                    }
                }
                Request::Unlock(owner) => drop(self.entity(id).owner.take_if(|it| *it == owner)),
            }
        }
        Ok(())
    }

    fn operate(
        &mut self,
        message: &EntityMessage,
        caller: Option<(ExecutionId, String)>,
    ) -> Result<(), Fault> {
        let entity = self.entities.entry(message.entity.clone()).or_default();
        let operated = self
            .functions
            .operate(&mut entity.state, message, self.now)?;
        for effect in operated.effects {
            match effect {
                EntityEffect::Signal(message) => self.send_operation(message, None, None),
                EntityEffect::Start { instance, call } => self.start(instance, call, None),
            }
        }
        if let Some((caller, request)) = caller {
            let outcome = operated.outcome;
            self.deliver(&caller, HistoryEvent::Answered { request, outcome });
        }
        Ok(())
    }

    fn entity(&mut self, id: &str) -> &mut Entity {
        self.entities.entry(id.to_owned()).or_default()
    }
}
