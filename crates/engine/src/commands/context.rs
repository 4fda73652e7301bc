//! Context in which one command is applied: tables, time, effects so far, and messages that are not delivered yet.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use longhaul_types::{ExecutionId, Feature, Timestamp};

use super::delivery;
use super::rewind::{calls, late, withdrawn};
use crate::dispatch;
use crate::effects::{Effect, Outcome, Reply};
use crate::history::event;
use crate::instance::{InboxKind, InboxMessage};
use crate::invariants;
use crate::key::InstanceKey;
use crate::legacy::Legacy;
use crate::lists::queue;
use crate::message::{Message, MessageBody};
use crate::now::Now;
use crate::outstanding::cancellation_effect;
use crate::tables::{TableFault, Tables};

pub(crate) struct Context<'a> {
    pub(crate) tables: &'a mut dyn Tables,
    /// The time at which the command was proposed.
    pub(crate) now: Now,
    /// The real time at that moment: see [`Now::real`].
    pub(crate) real: Timestamp,
    pub(crate) effects: Vec<Effect>,
    /// The caller of [`crate::Command::By`], until an event has got it.
    pub(crate) caller: Option<Arc<str>>,
    /// Messages for this partition, delivered before the command ends.
    local: VecDeque<Message>,
    touched: Vec<InstanceKey>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(tables: &'a mut dyn Tables, now: Now) -> Self {
        Self {
            tables,
            now,
            real: now.real(),
            effects: Vec::new(),
            caller: None,
            local: VecDeque::new(),
            touched: Vec::new(),
        }
    }

    /// Delivers the queued messages of this partition. In debug builds, then checks the invariants of all changed
    /// records.
    pub(crate) fn finish(mut self, reply: Reply) -> Result<Outcome, TableFault> {
        while let Some(message) = self.local.pop_front() {
            delivery::deliver(&mut self, message)?;
        }
        if cfg!(debug_assertions) {
            for key in &self.touched {
                let checked = if key.id.is_entity() {
                    self.tables.entity(key)?.map(invariants::check_entity)
                } else {
                    self.tables.instance(key)?.map(invariants::check)
                };
                checked
                    .unwrap_or(Ok(()))
                    .unwrap_or_else(|violation| panic!("{key:?} after {reply:?}: {violation}"));
            }
        }
        Ok(Outcome {
            reply,
            effects: self.effects,
        })
    }

    /// Returns whether the partition follows the rules of a feature.
    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.tables.partition().level.has(feature)
    }

    /// Returns the old rules that the partition follows while it replays an old log.
    pub(crate) fn legacy(&self) -> Legacy {
        Legacy::of(self.tables)
    }

    /// Adds the caller to the first event of a command. The events of children get none, because those in other partitions could not.
    pub(crate) fn name_caller(&mut self, event: Bytes) -> Bytes {
        match self.caller.take() {
            Some(caller) => event::with_caller(&event, self.real, &caller),
            None => event,
        }
    }

    pub(crate) fn touch(&mut self, key: &InstanceKey) {
        if cfg!(debug_assertions) {
            self.touched.push(key.clone());
        }
    }

    /// Sends a message to an instance or entity: directly if this partition owns it, otherwise through the outbox.
    pub(crate) fn send(&mut self, target: InstanceKey, body: MessageBody) {
        let partition = self.tables.partition();
        let home = partition.map.partition_of(target.hub, &target.id);
        let message = Message { target, body };
        if home == partition.id {
            self.local.push_back(message);
            return;
        }
        let last = self.tables.partition_mut().sent.entry(home).or_default();
        *last += 1;
        let number = *last;
        self.tables.put_outbox(home, number, message);
        if !self.effects.contains(&Effect::OutboxGrew { target: home }) {
            self.effects.push(Effect::OutboxGrew { target: home });
        }
    }

    /// Puts a message that is not for a particular execution into the inbox of a live instance, such as a client's
    /// event. An instance that has ended may keep the message for a rewind.
    pub(crate) fn push_from_client(
        &mut self,
        key: &InstanceKey,
        kind: InboxKind,
        event: Bytes,
    ) -> Result<Reply, TableFault> {
        let real = self.real;
        let Some(instance) = self.tables.instance_mut(key)? else {
            return Ok(Reply::NotFound);
        };
        let message = InboxMessage {
            kind,
            execution: None,
            event,
        };
        if instance.status.is_terminal() {
            late::arrive(self, key, message)?;
        } else {
            instance.touch(real);
            queue::push_back(self.tables, key, message)?;
            self.offer_turn(key)?;
        }
        Ok(Reply::Done)
    }

    /// Puts a result into the inbox if the instance is live and still runs `execution`. Otherwise drops it, unless it is kept for a
    /// later rewind, or a rewound execution takes it over.
    pub(crate) fn push_result(
        &mut self,
        key: &InstanceKey,
        execution: &ExecutionId,
        event: Bytes,
    ) -> Result<(), TableFault> {
        let real = self.real;
        let Some(instance) = self.tables.instance_mut(key)? else {
            return Ok(());
        };
        if instance.execution != *execution {
            if !calls::take_result(instance, &event) {
                withdrawn::keep_result(instance, execution, event);
                return Ok(());
            }
            let current = instance.execution.clone();
            return self.push_result(key, &current, event);
        }
        let result = InboxMessage::result(execution.clone(), event);
        if instance.status.is_terminal() {
            return late::arrive(self, key, result);
        }
        instance.touch(real);
        queue::push_back(self.tables, key, result)?;
        self.offer_turn(key)
    }

    /// Adds an [`Effect::TurnReady`] if a turn of the instance can be offered to a worker, and asks for the next step of its
    /// cancellation.
    pub(crate) fn offer_turn(&mut self, key: &InstanceKey) -> Result<(), TableFault> {
        self.touch(key);
        if let Some(instance) = self.tables.instance(key)? {
            self.effects
                .extend(dispatch::turn_effect(key, instance, self.real));
            if instance.cancellation.is_some() {
                self.effects.extend(cancellation_effect(key, instance));
            }
        }
        Ok(())
    }
}
