//! Ids of entities, and the context of their operations.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use crate::data::{Argument, Payload, encode_or_panic};
use crate::function::{Operation, Orchestration, name_of_type};
use crate::history::{EntityMessage, Invocation, Name};
use crate::program::Aliases;

/// The operation that deletes the state of an entity, unless the entity defines it otherwise. Source: the .NET SDK.
pub(crate) const DELETE: &str = "delete";

/// The id of an entity, `@name@key`. The name is that of its type, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntityId(pub(crate) String);

impl EntityId {
    /// Returns the id of the entity of type `E` with this key.
    pub fn of<E>(key: &str) -> Self {
        Self(format!("@{}@{key}", name_of_entity::<E>()))
    }

    /// Returns the name of the entity's type.
    pub fn name(&self) -> &str {
        self.0.split('@').nth(1).unwrap_or_default()
    }

    /// Returns the key.
    pub fn key(&self) -> &str {
        self.0.splitn(3, '@').nth(2).unwrap_or_default()
    }

    pub(crate) fn message(
        &self,
        operation: Name,
        input: Payload,
        at: Option<SystemTime>,
    ) -> EntityMessage {
        EntityMessage {
            entity: self.0.clone(),
            operation,
            input,
            at,
        }
    }
}

impl fmt::Display for EntityId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

pub(crate) fn name_of_entity<E>() -> String {
    name_of_type::<E>().to_lowercase()
}

/// Lets an operation signal entities, start orchestrations and delete its entity. These effects are committed together with
/// the new state, and only if the operation succeeds.
#[derive(Debug)]
pub struct EntityCtx {
    id: EntityId,
    now: SystemTime,
    aliases: Arc<Aliases>,
    pub(crate) effects: Vec<EntityEffect>,
    pub(crate) deletes: bool,
}

#[derive(Debug)]
pub(crate) enum EntityEffect {
    Signal(EntityMessage),
    Start { instance: String, call: Invocation },
}

impl EntityCtx {
    pub(crate) fn new(id: EntityId, now: SystemTime, aliases: Arc<Aliases>) -> Self {
        Self {
            id,
            now,
            aliases,
            effects: Vec::new(),
            deletes: false,
        }
    }

    /// Returns the id of the entity.
    pub fn id(&self) -> &EntityId {
        &self.id
    }

    /// Returns the time of the worker, or of the [`Hub`](crate::testing::Hub) in a test.
    pub fn now(&self) -> SystemTime {
        self.now
    }

    /// Sends an operation to the entity with this key, which may be this one.
    #[track_caller]
    pub fn signal<E, I, O, Shape>(
        &mut self,
        key: &str,
        operation: impl Operation<E, I, O, Shape>,
        input: impl Argument<I>,
    ) {
        let message = EntityId::of::<E>(key).message(
            self.aliases.of_operation(&operation),
            encode_or_panic(&input),
            None,
        );
        self.effects.push(EntityEffect::Signal(message));
    }

    /// Sends an operation that does not run before `at`.
    #[track_caller]
    pub fn signal_at<E, I, O, Shape>(
        &mut self,
        at: SystemTime,
        key: &str,
        operation: impl Operation<E, I, O, Shape>,
        input: impl Argument<I>,
    ) {
        let message = EntityId::of::<E>(key).message(
            self.aliases.of_operation(&operation),
            encode_or_panic(&input),
            Some(at),
        );
        self.effects.push(EntityEffect::Signal(message));
    }

    /// Starts an orchestration without a version. Has no effect while an instance with this id is running.
    #[track_caller]
    pub fn start<I, O>(
        &mut self,
        instance: &str,
        orchestration: impl Orchestration<I, O>,
        input: impl Argument<I>,
    ) {
        let name = self.aliases.of_orchestration(&orchestration);
        let call = Invocation::new(name, None, encode_or_panic(&input));
        let instance = instance.to_owned();
        self.effects.push(EntityEffect::Start { instance, call });
    }

    /// Deletes the state when the operation returns. The next operation begins with the default.
    pub fn delete(&mut self) {
        self.deletes = true;
    }
}
