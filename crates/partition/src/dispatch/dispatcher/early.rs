//! Offers turns before their messages are committed: see [`EarlyTurns`](crate::dispatch::early_turns::EarlyTurns).

use longhaul_engine::early::{came_true, expected_message};
use longhaul_engine::{Command, InstanceKey, TableFault, Tables};
use longhaul_types::HubId;

use super::Dispatcher;
use crate::dispatch::tracker::ItemState;
use crate::dispatch::{Class, Item};

impl Dispatcher {
    /// Records that a worker of the hub echoes no completion tokens. The hub gets no more early turns, because the next
    /// leader could not tell the answer to one from the answer to a turn of its own.
    pub(crate) fn note_worker_without_tokens(&mut self, hub: HubId) {
        self.without_tokens.insert(hub);
    }

    /// Offers the turns that begin with messages of these commands, which are about to be proposed as this entry.
    pub(crate) fn offer_early(
        &mut self,
        tables: &mut dyn Tables,
        entry: u64,
        commands: &[Command],
    ) -> Result<(), TableFault> {
        for command in commands {
            let Some(expected) = expected_message(tables, command)? else {
                continue;
            };
            let key = expected.key;
            if self.without_tokens.contains(&key.hub) {
                continue;
            }
            let is_first = !self.early.has(key);
            if is_first && self.tracker.place(&Item::Turn(key.clone())).is_some() {
                continue;
            }
            self.early.add(entry, expected);
            if is_first && let Some(instance) = tables.instance(key)? {
                let (name, version) = (instance.name.clone(), instance.version.clone());
                let class = Class::new(name, version, instance.history_dialect());
                self.offer_turn(key.clone(), class);
            }
        }
        Ok(())
    }

    /// Follows the end of a proposed entry, which may have been applied or not. Answers to early turns with its
    /// messages may be proposed if these are in the inboxes now. Otherwise the turns are void. Removes those that no
    /// worker has, and returns their instances, which may have other turns to offer.
    pub(crate) fn end_early(
        &mut self,
        tables: &mut dyn Tables,
        entry: u64,
    ) -> Result<Vec<InstanceKey>, TableFault> {
        let mut void = Vec::new();
        for (key, turn) in self.early.take(entry) {
            let committed = came_true(tables, &key, &turn.messages)?;
            turn.end(committed);
            if !committed && !self.void_lease(&key) {
                self.void_turn(&key);
                void.push(key);
            }
        }
        Ok(void)
    }

    /// Marks the lease of the instance's turn as void. Returns false if no worker holds one.
    ///
    /// The lease lasts until its answer arrives. If the next turn were leased before, an answer without a completion
    /// token would be taken for the answer to that turn.
    fn void_lease(&mut self, key: &InstanceKey) -> bool {
        let Some(ItemState::Leased { lease }) = self.tracker.place(&Item::Turn(key.clone())) else {
            return false;
        };
        let Some(lease) = self.leases.get_mut(&lease) else {
            return false;
        };
        let stream = lease.stream.as_ref();
        lease.void = stream.is_some_and(|it| !it.spec.capabilities.computes_turns);
        lease.void
    }
}
