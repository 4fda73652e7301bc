//! Critical sections: from the grant of an entity's lock until its release, only the owner holds the lock, only the
//! owner's operations run in the entity, and the owner cannot be terminated by force. In the end, no entity is locked
//! and none has operations left.

mod terminations;

use std::collections::{BTreeMap, BTreeSet};

use longhaul_types::Timestamp;

use self::terminations::Terminations;
use super::Invariant;
use crate::entities::sender_of;
use crate::history::{Entry, Operation, What};
use crate::trace_event::{ClientResponse, EntityView, Request, TraceEvent};

type Execution = (String, String);

#[derive(Default)]
pub(super) struct Sections {
    /// Entities that executions want to lock, by critical section.
    wanted: BTreeMap<(Execution, String), Vec<String>>,
    /// The execution that holds the lock of each entity.
    owners: BTreeMap<String, Execution>,
    /// Calls for a forced termination during which the instance was in a critical section all the time.
    forced: BTreeMap<u64, String>,
    /// Calls that replace an instance and have no response yet.
    replacing: BTreeMap<u64, String>,
    /// If no worker ends a terminated execution, the server does, and releases its locks.
    terminations: Terminations,
    /// Terminated executions that were seen to have lost a lock. They must have ended, so they get no further turn.
    released: BTreeSet<Execution>,
    views: BTreeMap<String, Option<EntityView>>,
}

impl Sections {
    fn granted(&mut self, owner: &Execution, new: &[Entry]) -> Result<(), String> {
        if self.released.contains(owner) {
            return Err(format!("{owner:?} has lost a lock, and still runs"));
        }
        // Earlier executions of the instance hold no locks any more, even if one of their turns was in transit for
        // long.
        self.owners
            .retain(|_, before| before.0 != owner.0 || before == owner);
        if self.replacing.values().any(|it| *it == owner.0) {
            return Ok(());
        }
        for entry in new {
            let What::LockGranted { section } = &entry.what else {
                continue;
            };
            let wanted = self.wanted.get(&(owner.clone(), section.clone()));
            let Some(entities) = wanted.cloned() else {
                continue;
            };
            for entity in entities {
                let before = self.owners.insert(entity.clone(), owner.clone());
                if let Some(before) = before.filter(|before| before != owner) {
                    let text = format!("{owner:?} has {entity}, and so has {before:?}");
                    self.lost_lock(before, text)?;
                }
            }
        }
        Ok(())
    }

    /// Checks that an entity runs only operations of the lock's owner.
    fn runs(&mut self, entity: &str, operations: &[Operation]) -> Result<(), String> {
        let Some((owner, execution)) = self.owners.get(entity).cloned() else {
            return Ok(());
        };
        let foreign = operations.iter().find(|operation| {
            let sender = sender_of(operation.tag()).map(|(sender, _)| sender);
            sender != Some(owner.as_str())
        });
        match foreign {
            Some(foreign) => {
                let text =
                    format!("{entity} is to run {foreign:?} and belongs to {owner} {execution}");
                self.lost_lock((owner, execution), text)
            }
            None => Ok(()),
        }
    }

    /// Fails with `text`, unless the server may have terminated the owner.
    fn lost_lock(&mut self, owner: Execution, text: String) -> Result<(), String> {
        if !self.terminations.may_have_reached(&owner) {
            return Err(text);
        }
        self.leave(&owner, |_| true);
        self.released.insert(owner);
        Ok(())
    }

    /// Returns whether the instance has a lock that no termination can have released.
    fn surely_has_lock(&self, instance: &str) -> bool {
        let mut owners = self.owners.values();
        owners.any(|it| it.0 == instance && !self.terminations.may_have_reached(it))
    }

    fn leave(&mut self, owner: &Execution, which: impl Fn(&str) -> bool) {
        self.owners
            .retain(|entity, it| it != owner || !which(entity));
        let free: BTreeSet<String> = self.forced.values().cloned().collect();
        let still = |instance: &str| self.owners.values().any(|(owner, _)| owner == instance);
        let left: Vec<String> = free.into_iter().filter(|it| !still(it)).collect();
        self.forced.retain(|_, instance| !left.contains(instance));
    }

    /// Forgets the locks of an instance that is being replaced.
    fn replaced(&mut self, instance: &str) {
        self.owners.retain(|_, (owner, _)| owner != instance);
        self.forced.retain(|_, it| it != instance);
    }

    fn at_rest(&self) -> Result<(), String> {
        let busy = self.views.iter().find(|(_, view)| {
            view.as_ref()
                .is_some_and(|view| view.locked_by.is_some() || view.backlog > 0)
        });
        match busy {
            Some((entity, view)) => Err(format!("{entity} has not come to rest: {view:?}")),
            None => Ok(()),
        }
    }
}

impl Invariant for Sections {
    fn name(&self) -> &'static str {
        "critical sections are their owner's alone, and end"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        self.terminations.observe(moment);
        match moment {
            TraceEvent::TurnDone {
                instance,
                execution,
                locks,
                unlocks,
                ends,
            } => {
                let owner = (instance.clone(), execution.clone());
                for (section, entities) in locks {
                    let key = (owner.clone(), section.clone());
                    self.wanted.insert(key, entities.clone());
                }
                self.leave(&owner, |entity| {
                    *ends || unlocks.iter().any(|it| it == entity)
                });
            }
            TraceEvent::TurnOut {
                instance,
                execution,
                new,
                ..
            } => return self.granted(&(instance.clone(), execution.clone()), new),
            TraceEvent::BatchOut {
                entity, operations, ..
            } => return self.runs(entity, operations),
            TraceEvent::Asked { call, request } => match request {
                Request::Force { instance }
                    if self.owners.values().any(|(owner, _)| owner == instance) =>
                {
                    self.forced.insert(*call, instance.clone());
                }
                Request::Start { instance, .. } => {
                    self.replaced(instance);
                    self.replacing.insert(*call, instance.clone());
                }
                _ => {}
            },
            TraceEvent::Responded {
                call,
                request: Request::Start { .. },
                response,
            } if *response != ClientResponse::Unknown => {
                self.replacing.remove(call);
            }
            TraceEvent::Responded {
                call,
                response: ClientResponse::Done,
                request: Request::Force { instance },
            } if self.forced.contains_key(call) && self.surely_has_lock(instance) => {
                return Err(format!("{instance} was ended inside a critical section"));
            }
            TraceEvent::EntitySeen { entity, view } => {
                self.views.insert(entity.clone(), view.clone());
                let locked_by = view.as_ref().and_then(|view| view.locked_by.as_ref());
                if let Some(owner) = self.owners.get(entity).cloned()
                    && locked_by != Some(&owner.0)
                {
                    let text = format!("{entity} belongs to {} and is {view:?}", owner.0);
                    return self.lost_lock(owner, text);
                }
            }
            TraceEvent::Rest { .. } => return self.at_rest(),
            _ => {}
        }
        Ok(())
    }
}
