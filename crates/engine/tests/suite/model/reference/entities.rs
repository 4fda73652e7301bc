//! Entities: a state, a queue of operations, and batches of them done by workers.
//!
//! An entity is not an instance: it has no status and no history. It needs no start, and exists for clients while it
//! has a state.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use longhaul_types::Timestamp;

use super::Model;
use super::locks::Section;
use super::orchestrations::Beginning;
use super::post::Says;
use super::slip::Slip;
use crate::model::values::{
    BatchResponse, EntityView, Event, Failure, Finish, Id, Reply, Request, Sent, Text, What,
};

/// One entity.
#[derive(Default)]
pub(super) struct Entity {
    pub(super) state: Text,
    pub(super) modified: Option<Timestamp>,
    pub(super) lock: Option<Section>,
    /// Operations of the lock's owner. They are run before all others.
    pub(super) lane: VecDeque<Operation>,
    pub(super) queue: VecDeque<Queued>,
    /// Operations that are not due yet.
    pub(super) scheduled: BTreeMap<u64, Operation>,
    /// Requests of clients, and when they were accepted.
    accepted: BTreeMap<Id, Timestamp>,
    /// Changes whenever a leased batch becomes stale.
    episode: u64,
}

/// An entry of an entity's queue.
pub(super) enum Queued {
    Operation(Operation),
    /// A lock request of a critical section, with the position of this entity in the section.
    Lock(Section, usize),
}

/// An operation, and the orchestration that sent it, if one did.
#[derive(Clone)]
pub(super) struct Operation {
    pub(super) request: Request,
    pub(super) sender: Option<(Id, Id)>,
}

/// A batch as a worker gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BatchItem {
    pub(crate) entity: Id,
    pub(crate) state: Text,
    pub(crate) operations: Vec<Request>,
    episode: u64,
}

/// How long a repeated request of a client is recognised.
const REPETITION: Duration = Duration::from_secs(600);

impl Operation {
    pub(super) fn request_due(&self) -> Timestamp {
        self.request
            .due
            .expect("only those with a time are scheduled")
    }
}

impl Entity {
    pub(super) fn view(&self, id: &str) -> Option<EntityView> {
        let operations = self.queue.iter();
        let operations = operations.filter(|it| matches!(it, Queued::Operation(_)));
        let waiting = self.lane.len() + operations.count();
        let shown = self.state.is_some()
            || self.lock.is_some()
            || !self.lane.is_empty()
            || !self.queue.is_empty();
        shown.then(|| EntityView {
            id: id.to_owned(),
            state: self.state.clone(),
            modified: self.modified.filter(|_| self.state.is_some()),
            waiting,
            locked_by: self.lock.as_ref().map(|lock| lock.owner.0.clone()),
        })
    }

    /// Returns the operations that a batch may hold: those of the lock's owner, or else those before the first lock
    /// request.
    fn ready(&self) -> Vec<&Operation> {
        if self.lock.is_some() {
            return self.lane.iter().collect();
        }
        let front = self.queue.iter().map_while(|queued| match queued {
            Queued::Operation(operation) => Some(operation),
            Queued::Lock(..) => None,
        });
        front.collect()
    }

    /// Returns the position of the caller's lock request in the queue.
    fn request_of(&self, caller: Option<&(Id, Id)>) -> Option<usize> {
        let mut queue = self.queue.iter();
        queue
            .position(|it| matches!(it, Queued::Lock(section, _) if Some(&section.owner) == caller))
    }

    fn take_first(&mut self) -> Operation {
        let operation = match self.lock {
            Some(_) => self.lane.pop_front(),
            None => match self.queue.pop_front() {
                Some(Queued::Operation(operation)) => Some(operation),
                _ => None,
            },
        };
        operation.expect("leased operations stay in front until completed")
    }
}

impl Model {
    pub(super) fn entity(&mut self, id: &str) -> &mut Entity {
        self.entities.entry(id.to_owned()).or_default()
    }

    /// SignalEntity. A request that was accepted within the last ten minutes is ignored.
    pub(crate) fn signal(&mut self, id: &str, request: Request) -> Reply {
        let (now, forgetful) = (self.now, self.slips(Slip::RepeatedSignalsCount));
        let entity = self.entity(id);
        let accepted = entity.accepted.get(&request.id);
        if accepted.is_some_and(|at| now.since(*at) <= REPETITION) && !forgetful {
            return Reply::Done;
        }
        entity.accepted.insert(request.id.clone(), now);
        let sender = None;
        self.operation_arrives(id, Operation { request, sender });
        self.settle();
        Reply::Done
    }

    /// Takes an operation. It is kept outside of the queue until it is due. An operation that is due within 100 ms is
    /// queued immediately, because clocks differ.
    pub(super) fn operation_arrives(&mut self, id: &str, operation: Operation) {
        let soon = self.now + Duration::from_millis(100);
        if operation.request.due.is_some_and(|due| due > soon) {
            let number = self.number();
            self.entity(id).scheduled.insert(number, operation);
        } else {
            self.enqueue(id, operation);
        }
    }

    /// Queues an operation: operations of the lock's owner in a lane of their own, all others in the queue. A call
    /// whose caller has a lock request in the queue goes before this request, because the caller could wait for it
    /// forever once it is inside.
    pub(super) fn enqueue(&mut self, id: &str, operation: Operation) {
        let overtakes = self.slips(Slip::LockRequestsAreOvertaken);
        let entity = self.entity(id);
        let owner = entity.lock.as_ref().map(|lock| &lock.owner);
        if owner.is_some() && owner == operation.sender.as_ref() {
            entity.lane.push_back(operation);
        } else if overtakes {
            entity.queue.push_front(Queued::Operation(operation));
        } else {
            let end = entity.queue.len();
            let index = entity.request_of(operation.request.caller.as_ref());
            let index = index.unwrap_or(end);
            entity.queue.insert(index, Queued::Operation(operation));
        }
    }

    /// Returns the entities that have operations to hand out.
    pub(crate) fn batches_due(&self) -> Vec<Id> {
        let all = self.entities.iter();
        all.filter(|(_, entity)| !entity.ready().is_empty())
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// Returns the next batch of an entity. Handing it out changes nothing.
    pub(crate) fn take_batch(&self, id: &str) -> Option<BatchItem> {
        let entity = self.entities.get(id)?;
        let ready = entity.ready();
        (!ready.is_empty()).then(|| BatchItem {
            entity: id.to_owned(),
            state: entity.state.clone(),
            operations: ready.into_iter().map(|it| it.request.clone()).collect(),
            episode: entity.episode,
        })
    }

    pub(crate) fn is_current_batch(&self, batch: &BatchItem) -> bool {
        let entity = self.entities.get(&batch.entity);
        entity.is_some_and(|it| it.episode == batch.episode)
    }

    /// CompleteEntityTask. The state becomes what the worker says, and operations without a result stay at the front.
    /// Callers get their results, once. Then the messages of the operations are sent, and then the next lock request in
    /// the queue is granted.
    pub(crate) fn respond_to_batch(
        &mut self,
        batch: &BatchItem,
        response: &BatchResponse,
    ) -> Reply {
        if !self.is_current_batch(batch) {
            return Reply::Stale;
        }
        self.entity(&batch.entity).state.clone_from(&response.state);
        self.commit_batch(batch, response.results.iter().cloned().map(said));
        for sent in &response.sent {
            self.send_from_entity(&batch.entity, sent);
        }
        self.let_in(&batch.entity);
        self.settle();
        Reply::Done
    }

    /// Gives up on a batch that no worker could run: callers get a failure, signals are dropped, and the state stays.
    pub(crate) fn give_up_batch(&mut self, batch: &BatchItem) -> Reply {
        if !self.is_current_batch(batch) {
            return Reply::Stale;
        }
        let failures = batch.operations.iter().map(|_| Err(Failure::ByServer));
        self.commit_batch(batch, failures);
        self.let_in(&batch.entity);
        self.settle();
        Reply::Done
    }

    fn commit_batch(
        &mut self,
        batch: &BatchItem,
        results: impl Iterator<Item = Result<Text, Failure>>,
    ) {
        let (now, episode) = (self.now, self.number());
        let loses = self.slips(Slip::PartialBatchesLoseTheRest);
        let entity = self.entity(&batch.entity);
        entity.modified = Some(now);
        entity.episode = episode;
        let mut responses = Vec::new();
        let mut left = batch.operations.len();
        for result in results.take(left) {
            left -= 1;
            let request = entity.take_first().request;
            if let Some((instance, execution)) = request.caller {
                responses.push((instance, execution, result_event(request.id, result)));
            }
        }
        if loses {
            (0..left).for_each(|_| drop(entity.take_first()));
        }
        for (instance, execution, event) in responses {
            self.send(
                &batch.entity,
                &instance,
                Says::OperationResult { execution, event },
            );
        }
    }

    /// Sends a signal or a start of an entity. It is dropped if the target's id is invalid.
    fn send_from_entity(&mut self, from: &str, sent: &Sent) {
        match sent {
            Sent::Signal {
                target,
                operation,
                input,
                due,
            } => {
                let id = self.made_up();
                let Some(target) = super::locks::entity_id(target) else {
                    return;
                };
                let request = Request {
                    id,
                    operation: operation.clone(),
                    input: input.clone(),
                    due: *due,
                    target: target.clone(),
                    caller: None,
                };
                let sender = None;
                let operation = Operation { request, sender };
                self.send(from, &target, Says::Operation(operation));
            }
            Sent::Start {
                instance,
                name,
                input,
                start,
            } => {
                let beginning = Beginning {
                    name: name.clone(),
                    version: None,
                    input: input.clone(),
                    start: *start,
                    tags: BTreeMap::new(),
                    request: None,
                    parent: None,
                };
                self.send(from, instance, Says::Start(beginning));
            }
        }
    }

    /// PurgeInstances with the id of an entity. Deletes its state, lock and operations, even if a batch is leased.
    /// Callers get a failure, because every call has a result, and the next lock request in the queue is granted.
    pub(crate) fn purge_entity(&mut self, id: &str) -> Reply {
        let (now, episode) = (self.now, self.number());
        let existing = self.entities.get_mut(id);
        let existing = existing.filter(|it| it.view(id).is_some() || !it.scheduled.is_empty());
        let Some(entity) = existing else {
            return Reply::Purged { count: 0, live: 0 };
        };
        let accepted = std::mem::take(&mut entity.accepted);
        let old = std::mem::replace(
            entity,
            Entity {
                accepted,
                episode,
                modified: Some(now),
                ..Entity::default()
            },
        );
        let (mut dropped, mut waiting) = (old.lane, VecDeque::new());
        for queued in old.queue {
            match queued {
                Queued::Operation(operation) => dropped.push_back(operation),
                lock @ Queued::Lock(..) => waiting.push_back(lock),
            }
        }
        entity.queue = waiting;
        dropped.extend(old.scheduled.into_values());
        for Operation { request, .. } in dropped {
            if let Some((instance, execution)) = request.caller {
                let event = result_event(request.id, Err(Failure::ByServer));
                self.send(id, &instance, Says::OperationResult { execution, event });
            }
        }
        self.let_in(id);
        self.settle();
        Reply::Purged { count: 1, live: 0 }
    }
}

fn said(finish: Finish) -> Result<Text, Failure> {
    match finish {
        Finish::Succeeded(output) => Ok(output),
        Finish::Failed(text) => Err(Failure::ByWorker(text)),
    }
}

fn result_event(request: Id, result: Result<Text, Failure>) -> Event {
    Event::inbound(match result {
        Ok(output) => What::OperationCompleted { request, output },
        Err(failure) => What::OperationFailed { request, failure },
    })
}
