//! Offers turns before their message is committed: see [`longhaul_engine::early`].
//!
//! If another message is committed first, the lease lasts until its answer is found to be stale. If the next turn were leased
//! before, an answer without a completion token would be taken for the answer to that turn.

use longhaul_engine::early::{expected_message, may_reach};
use longhaul_engine::instance::InboxMessage;
use longhaul_engine::{Command, TableFault, Tables};
use longhaul_types::HubId;

use super::Dispatcher;
use crate::{Class, Item};

/// The message of an early turn.
#[derive(Debug)]
pub(super) struct EarlyMessage {
    /// Number of the entry with its command.
    entry: u64,
    pub(super) message: InboxMessage,
}

impl Dispatcher {
    /// Records that a worker of the hub echoes no completion tokens. The hub gets no more early turns, because the next
    /// leader could not tell the answer to one from the answer to a turn of its own.
    pub fn note_worker_without_tokens(&mut self, hub: HubId) {
        self.without_tokens.insert(hub);
    }

    /// Offers the turn that begins with the message of a command, unless one of the commands that are applied `before` it
    /// may reach the instance. Returns whether it has.
    pub fn offer_early<'a>(
        &mut self,
        tables: &mut dyn Tables,
        (entry, command): (u64, &Command),
        mut before: impl Iterator<Item = &'a Command>,
    ) -> Result<bool, TableFault> {
        let Some((key, message)) = expected_message(tables, command)? else {
            return Ok(false);
        };
        let has_turn = self.tracker.place(&Item::Turn(key.clone())).is_some();
        if has_turn || self.without_tokens.contains(&key.hub) {
            return Ok(false);
        }
        let instance = tables.instance(key)?;
        let Some(instance) = instance.filter(|it| !before.any(|other| may_reach(other, key, it)))
        else {
            return Ok(false);
        };
        let (name, version) = (instance.name.clone(), instance.version.clone());
        let class = Class::new(name, version, instance.history_dialect());
        let item = Item::Turn(key.clone());
        if self.is_limited(tables, &item, &class.name)? {
            return Ok(false);
        }
        let class = self.prioritize(tables, &item, class)?;
        self.early
            .insert(key.clone(), EarlyMessage { entry, message });
        self.offer_turn(key.clone(), class);
        Ok(true)
    }

    /// Follows the end of an entry, which may have been applied or not. From now on its turns are read from the inboxes.
    pub fn end_early(&mut self, entry: u64) {
        if !self.early.is_empty() {
            self.early.retain(|_, early| early.entry != entry);
        }
    }
}
