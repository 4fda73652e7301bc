//! The reference model: what the server does, as an executable specification.
//!
//! The model is one process with plain maps that takes one step after another. It has no partitions, logs, leases,
//! retries or repeated deliveries, because the server needs those only to keep these rules. It also leaves out
//! everything that instances and workers cannot see.
//!
//! ```text
//! orchestrations.rs   instances: how they begin, their inbox, and when a turn is due
//! turns.rs            hands out turns and commits responses: actions, the end, the next generation
//! children.rs         sub-orchestrations and their results
//! descendants.rs      children that are no longer waited for
//! time.rs             timers, and operations that are not due
//! entities.rs         operations, batches, signals
//! locks.rs            critical sections
//! management.rs       suspend, resume, terminate, purge, restart
//! rewind.rs           rewinds of failed instances
//! failures.rs         the failures that a rewind undoes
//! post.rs             messages ("letters") between instances and entities
//! slip.rs             deliberate mistakes
//! ```
//!
//! Ids that the server generates are written `«7»`. The server may choose any text for them, but always the same one
//! for one id.

mod children;
mod descendants;
mod entities;
mod failures;
mod locks;
mod management;
mod orchestrations;
mod post;
mod rewind;
mod slip;
mod time;
mod turns;

use std::collections::BTreeMap;

use longhaul_engine::FeatureLevel;
use longhaul_types::Timestamp;

pub(crate) use entities::BatchItem;
use entities::Entity;
use orchestrations::Instance;
pub(crate) use post::Map;
use post::Post;
pub(crate) use slip::Slip;
pub(crate) use turns::{TaskItem, TurnItem};

use crate::model::values::{EntityView, Event, Id, InstanceView};

/// The whole state of the model.
pub(crate) struct Model {
    pub(crate) now: Timestamp,
    instances: BTreeMap<Id, Instance>,
    entities: BTreeMap<Id, Entity>,
    post: Post,
    numbers: u64,
    level: FeatureLevel,
    slip: Option<Slip>,
}

impl Model {
    pub(crate) fn new(now: Timestamp, map: Map, level: FeatureLevel, slip: Option<Slip>) -> Self {
        Self {
            now,
            instances: BTreeMap::new(),
            entities: BTreeMap::new(),
            post: Post::new(map),
            numbers: 0,
            level,
            slip,
        }
    }

    /// Returns whether the rules of release 0.3 hold.
    fn is_upgraded(&self) -> bool {
        self.level >= FeatureLevel::V0_3
    }

    fn slips(&self, slip: Slip) -> bool {
        self.slip == Some(slip)
    }

    /// Returns a number that was never used.
    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Returns the name of an id that the server generates.
    fn made_up(&mut self) -> Id {
        format!("«{}»", self.number())
    }

    pub(crate) fn instance_ids(&self) -> Vec<Id> {
        self.instances.keys().cloned().collect()
    }

    /// Returns all entities that have a record.
    pub(crate) fn entity_ids(&self) -> Vec<Id> {
        self.entities.keys().cloned().collect()
    }

    /// Returns an instance as GetInstance and QueryInstances show it.
    pub(crate) fn view(&self, id: &str) -> Option<InstanceView> {
        self.instances.get(id).map(|instance| instance.view(id))
    }

    /// Returns a history as StreamInstanceHistory shows it.
    pub(crate) fn history(&self, id: &str) -> Option<&[Event]> {
        self.instances.get(id).map(|it| it.history.as_slice())
    }

    /// Returns an entity as GetEntity and QueryEntities show it. An entity exists for clients while it has a state.
    /// Queries that include transient entities also show those that are locked or have a queue.
    pub(crate) fn entity_view(&self, id: &str) -> Option<EntityView> {
        self.entities.get(id).and_then(|entity| entity.view(id))
    }
}
