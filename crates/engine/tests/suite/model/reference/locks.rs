//! Critical sections: several entities locked by one orchestration.
//!
//! A lock request goes from entity to entity, in ascending order and to each once, which prevents deadlocks. At each
//! entity, it waits in the queue. When it is at the head, the entity is locked and the request goes to the next one.
//! After the last one, the owner is told.

use std::collections::BTreeSet;

use super::Model;
use super::entities::{Entity, Queued};
use super::post::Says;
use super::slip::Slip;
use crate::model::values::{Event, Id, What};

/// A critical section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Section {
    pub(super) id: Id,
    /// The instance and the execution.
    pub(super) owner: (Id, Id),
    /// In the order in which they are locked.
    pub(super) entities: Vec<Id>,
}

/// A critical section as recorded in its owner.
#[derive(Default)]
pub(super) struct Inside {
    /// The entities that the owner has not left.
    entities: BTreeSet<Id>,
    /// Whether all entities are locked. Until then, some of them may be.
    pub(super) entered: bool,
}

/// Returns the id of an entity, `@name@key` with the name in lower case. `None` if the text is not one.
pub(super) fn entity_id(text: &str) -> Option<Id> {
    let (name, key) = text.strip_prefix('@')?.split_once('@')?;
    let id = format!("@{}@{key}", name.to_lowercase());
    (!name.is_empty() && id.chars().count() <= 100).then_some(id)
}

impl Model {
    /// Requests the locks of a critical section. A section without entities is entered immediately.
    pub(super) fn enter_section(&mut self, id: &str, section: Id, lock_set: &[Id]) {
        let entities: BTreeSet<Id> = lock_set.iter().filter_map(|it| entity_id(it)).collect();
        let execution = self.instances[id].execution.clone();
        let section = Section {
            id: section,
            owner: (id.to_owned(), execution.clone()),
            entities: entities.into_iter().collect(),
        };
        let Some(first) = section.entities.first().cloned() else {
            self.tell(id, Some(&execution), granted(section.id));
            return;
        };
        let inside = Inside {
            entities: section.entities.iter().cloned().collect(),
            entered: false,
        };
        self.instance(id)
            .sections
            .insert(section.id.clone(), inside);
        let position = 0;
        self.send(id, &first, Says::Lock { section, position });
    }

    pub(super) fn lock_wanted(&mut self, entity: &str, section: Section, position: usize) {
        let queued = Queued::Lock(section, position);
        self.entity(entity).queue.push_back(queued);
        self.let_in(entity);
    }

    /// Locks a free entity for the request at the head of its queue, and sends the request to the next entity.
    pub(super) fn let_in(&mut self, id: &str) {
        let entity = self.entity(id);
        if entity.lock.is_some() || !matches!(entity.queue.front(), Some(Queued::Lock(..))) {
            return;
        }
        let Some(Queued::Lock(section, position)) = entity.queue.pop_front() else {
            unreachable!("just seen");
        };
        entity.lock = Some(section.clone());
        let position = position + 1;
        match section.entities.get(position).cloned() {
            Some(next) => self.send(id, &next, Says::Lock { section, position }),
            None => {
                let owner = section.owner.0.clone();
                self.send(id, &owner, Says::Granted(section));
            }
        }
    }

    /// Handles the grant of a section. If the execution that requested it has ended, the locks are released again.
    pub(super) fn lock_granted(&mut self, owner: &str, section: Section) {
        let instance = self.instances.get_mut(owner);
        let instance = instance.filter(|it| it.is_live() && it.execution == section.owner.1);
        if let Some(inside) = instance.and_then(|it| it.sections.get_mut(&section.id)) {
            inside.entered = true;
            self.tell(owner, Some(&section.owner.1), granted(section.id));
        } else {
            self.release_all(owner, &section.id, &section.owner, &section.entities);
        }
    }

    /// EntityUnlockSent: the owner leaves one entity.
    pub(super) fn leave_entity(&mut self, id: &str, section: &str, target: &str) {
        let Some(entity) = entity_id(target) else {
            return;
        };
        let instance = self.instance(id);
        let execution = instance.execution.clone();
        if let Some(inside) = instance.sections.get_mut(section) {
            inside.entities.remove(&entity);
            if inside.entities.is_empty() {
                instance.sections.remove(section);
            }
        }
        let owner = (id.to_owned(), execution);
        self.release_all(id, section, &owner, &[entity]);
    }

    /// Leaves all critical sections of an execution that has ended or continued as new, and drops its lock requests.
    pub(super) fn leave_all_sections(&mut self, id: &str) {
        let instance = self.instance(id);
        let owner = (id.to_owned(), instance.execution.clone());
        let sections = std::mem::take(&mut instance.sections);
        if self.slips(Slip::LocksOutliveTheirOwner) {
            return;
        }
        for (section, inside) in sections {
            let entities: Vec<Id> = inside.entities.into_iter().collect();
            self.release_all(id, &section, &owner, &entities);
        }
    }

    fn release_all(&mut self, from: &str, section: &str, owner: &(Id, Id), entities: &[Id]) {
        for entity in entities {
            let says = Says::Unlock {
                section: section.to_owned(),
                owner: owner.clone(),
            };
            self.send(from, entity, says);
        }
    }

    /// Releases the entity if this section has locked it. If a lock request of the section waits here, the request is
    /// dropped, and the entities that it has locked so far are released, too, because an earlier release may have
    /// reached them before the request. Pending operations of the owner are run before everything else. Does nothing if
    /// the section has neither a lock nor a request.
    pub(super) fn unlock(&mut self, id: &str, section: &str, owner: &(Id, Id)) {
        let Some(entity) = self.entities.get_mut(id) else {
            return;
        };
        let is_this = |it: &Section| it.id == section && it.owner == *owner;
        let mut locked_before = Vec::new();
        entity.queue.retain(|queued| match queued {
            Queued::Lock(it, position) if is_this(it) => {
                locked_before.extend_from_slice(&it.entities[..*position]);
                false
            }
            _ => true,
        });
        if entity.lock.as_ref().is_some_and(is_this) {
            entity.free();
        }
        self.release_all(id, section, owner, &locked_before);
        self.let_in(id);
    }
}

impl Entity {
    fn free(&mut self) {
        self.lock = None;
        for operation in self.lane.drain(..).rev() {
            self.queue.push_front(Queued::Operation(operation));
        }
    }
}

fn granted(section: Id) -> Event {
    Event::inbound(What::LockGranted { section })
}
